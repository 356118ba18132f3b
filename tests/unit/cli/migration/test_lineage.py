from coordsvc.cli.migration.lineage import Lineage


def lineage_of(*paths):
    lineage = Lineage()
    for path in paths:
        lineage.add(path)
    return lineage


def test_paths_are_found_below_ancestors_that_were_never_added():
    assert lineage_of("/a/b/c", "/ab").subtrees(["/a"]) == {"/a", "/a/b", "/a/b/c"}


def test_a_path_stays_while_it_leads_to_others():
    lineage = lineage_of("/", "/a", "/a/b")
    lineage.remove("/a")
    assert "/a/b" in lineage.subtrees(["/"])
    for path in ("/a/b", "/a", "/"):
        lineage.remove(path)
    assert lineage.subtrees(["/"]) == {"/"}

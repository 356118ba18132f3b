"""What a client knows of its cluster."""

import pytest

from coordsvc_client.cluster_view import ClusterView, OtherCluster
from coordsvc_client.wire import codes
from coordsvc_client.wire.framing import FrameError


def known(view):
    return view.name, view.node, view.leader, view.leader_address, view.servers


@pytest.fixture
def view():
    view = ClusterView()
    assert view.receive_welcome([7, "n1", "n2", "h2:1", "one", [], ["h1:1", "h2:1"]]) == 7
    return view


def test_the_first_welcome_tells_everything(view):
    assert known(view) == ("one", "n1", "n2", "h2:1", ("h1:1", "h2:1"))


@pytest.mark.parametrize(("rest", "own"), [(["h2:1"], "h2:1"), ([], ""), ([7], "")])
def test_each_welcome_tells_the_servers_own_address_or_that_it_is_not_known(view, rest, own):
    view.node_address = "h1:1"
    view.receive_welcome([8, "n2", "n2", "h2:1", "one", [], ["h1:1", "h2:1"], *rest])
    assert view.node_address == own


def test_nothing_is_believed_of_another_cluster(view):
    before = known(view)
    with pytest.raises(OtherCluster, match="cluster two, not one"):
        view.receive_welcome([9, "m1", "m1", "g1:1", "two", ["zero"], ["g1:1"]])
    assert known(view) == before


def test_a_refusal_is_not_from_another_cluster_before_one_is_known(view):
    warnings = []
    for each, text in ((ClusterView(), "a bad name"), (view, "another cluster")):
        each.warn = warnings.append
        each.receive_refusal(codes.BAD_ARGUMENTS, text)
    assert warnings == ["refused: another cluster"]


def test_a_cluster_is_followed_to_its_new_name(view):
    view.receive_welcome([9, "m1", "m1", "g1:1", "two", ["zero", "one"], ["g1:1"]])
    assert known(view) == ("two", "m1", "m1", "g1:1", ("g1:1",))


@pytest.mark.parametrize("rest", [[], [[]], ["h3:1"]])
def test_the_members_stay_known_where_news_names_none(view, rest):
    view.receive_news("n1", "h1:1", rest)
    assert known(view) == ("one", "n1", "n1", "h1:1", ("h1:1", "h2:1"))


@pytest.mark.parametrize(("rest", "cluster_id"), [([6], 6), ([0], 0), ([], 0), (["6"], 0)])
def test_each_welcome_tells_the_id_or_that_there_is_none(view, rest, cluster_id):
    view.id = 5
    view.receive_welcome([8, "n2", "n2", "h2:1", "one", [], ["h2:1"], "h2:1", *rest])
    assert view.id == cluster_id


@pytest.mark.parametrize(("rest", "cluster_id"), [([6], 6), ([0], 5), ([], 5), (["6"], 5)])
def test_the_id_stays_known_where_news_names_none(view, rest, cluster_id):
    view.id = 5
    view.receive_news("n1", "h1:1", [["h1:1"], *rest])
    assert view.id == cluster_id


@pytest.mark.parametrize("fields", [[], [7, "n1", "n2", "h2:1"], ["7", "n1", "n2", "h2:1", "one"]])
def test_a_welcome_of_no_known_shape_breaks_the_protocol(fields):
    with pytest.raises(FrameError):
        ClusterView().receive_welcome(fields)

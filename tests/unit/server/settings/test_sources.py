"""Which text an option gets, of flags, variables and files."""

import pytest

from coordsvc.server.settings.sources import choices_of


@pytest.fixture
def chosen(tmp_path):
    def choose(text="", flags=None, **environment):
        file, faults = tmp_path / "coordsvc.toml", []
        file.write_text(text)
        found = choices_of(flags or {}, environment, file, None, faults=faults, warnings=[])
        return {name: choice.text for name, choice in found.items()}, faults

    return choose


@pytest.mark.parametrize("nothing", ["", " "])
@pytest.mark.parametrize(
    ("name", "variable"),
    [("members", "COORDSVC_MEMBERS"), ("admin-token-file", "COORDSVC_ADMIN_TOKEN_FILE")],
)
def test_an_empty_variable_does_not_undo_the_file(chosen, name, variable, nothing):
    _, (fault,) = chosen(f'{name} = "x"', **{variable: nothing})
    assert fault.startswith(f"variable {variable} is empty, and would undo {name} of ")


def test_an_empty_variable_that_undoes_nothing_is_no_fault(chosen):
    assert chosen("", COORDSVC_MEMBERS="")[1] == []
    assert chosen('members = ""', COORDSVC_MEMBERS="")[1] == []
    texts, faults = chosen('members = "n1=a"', {"members": ""}, COORDSVC_MEMBERS="")
    assert (texts["members"], faults) == ("", [])


def test_a_list_in_the_file_is_joined_as_its_option_is_split(chosen):
    texts, faults = chosen(
        'super-users = ["CN=a,O=b", "bob"]\nzookeeper-words = ["ruok", "stat"]\n'
        'members = ["n1=a", "n2=b"]'
    )
    assert faults == []
    assert texts["super-users"] == "CN=a,O=b;bob"
    assert (texts["zookeeper-words"], texts["members"]) == ("ruok,stat", "n1=a,n2=b")


@pytest.mark.parametrize("text", ['data-dir = ["a", "b"]', 'members = [["n1=a"]]'])
def test_a_list_where_there_is_to_be_one_value_is_refused(chosen, text):
    _, (fault,) = chosen(text)
    assert "a list is not a value" in fault


def test_a_port_that_somebody_means_is_not_taken_for_what_kubernetes_adds(chosen):
    assert chosen(COORDSVC_CLIENT_PORT="tcp://10.0.0.1:2181")[1] == []
    _, (fault,) = chosen(COORDSVC_CLIENT_PORT="2182")
    assert fault.startswith("variable COORDSVC_CLIENT_PORT: unknown")

"""`coordctl members`."""

import json

import pytest

from coordsvc.cli import exits, members
from coordsvc.cli.shared import Failure
from tests.unit.cli.conftest import CLUSTER

PATH = "/v1/cluster/members"


@pytest.fixture
def web(web_of):
    return web_of(members)


def test_members_are_those_the_leader_sees(ctl, web):
    assert ctl("members").stdout == ctl("members", "list").stdout
    result = ctl("members")
    assert result.stdout.splitlines()[1].split() == [
        "n1", "follower", "yes", "9", "0", "0.4", "a:1", "a:2",
    ]  # fmt: skip
    assert result.stderr == "term 7  quorum 2  up 1  may lose 0\n"
    assert json.loads(ctl("members", "-o", "json").stdout) == CLUSTER
    assert json.loads(ctl("members", "-o", "jsonl").stdout)["id"] == "n1"


@pytest.mark.parametrize(
    ("up", "may_lose"), [([True, True, True], 1), ([True, False, True], 0), ([True, None, None], 0)]
)
def test_who_is_down_cannot_be_lost_again(ctl, monkeypatch, up, may_lose):
    roles = ("leader", "follower", "follower", "learner")
    rows = [
        {"id": "n", "role": role, "up": one} for role, one in zip(roles, [*up, True], strict=True)
    ]
    monkeypatch.setattr(members, "fetch", lambda *_asked: CLUSTER | {"members": rows})
    assert ctl("members").stderr.endswith(f"  may lose {may_lose}\n")


def test_who_is_late_cannot_stand_in_for_another(ctl, monkeypatch):
    lags = {"n1": 0, "n2": 2_999, "n3": 3_000}
    rows = [{"id": name, "role": "follower", "up": True, "lag_ms": lags[name]} for name in lags]
    monkeypatch.setattr(members, "fetch", lambda *_asked: CLUSTER | {"members": rows})
    assert ctl("members").stderr.endswith("  up 3  late n3  may lose 0\n")


def test_without_a_leader_nobody_knows_who_is_up(ctl, monkeypatch):
    monkeypatch.setattr(members, "fetch", lambda *_asked: CLUSTER | {"view": "local"})
    assert ctl("members").stderr == "term 7  quorum 2  no leader can be asked\n"


def test_who_was_removed_is_not_believed_while_others_reach_the_leader(ctl, monkeypatch):
    def fetch(options, _method, _path):
        first, *_ = options.http_endpoints
        if first == "down:1":
            raise Failure("silence", exits.UNREACHABLE)
        return CLUSTER | {"view": "leader" if first == "member:1" else "local"}

    monkeypatch.setattr(members, "fetch", fetch)
    result = ctl("members", "--http-endpoints", "removed:1,down:1,member:1")
    assert result.stderr == "term 7  quorum 2  up 1  may lose 0\n"


@pytest.mark.parametrize(
    ("words", "asked", "said"),
    [
        (["add", "n4=h:1"], ("POST", PATH, {"member": "n4=h:1", "votes": True}), "n4 is a member"),
        (["add", "n4=h", "--learner"], ("POST", PATH, {"member": "n4=h", "votes": False}), "n4"),
        (["promote", "n4"], ("POST", f"{PATH}/n4/promote", {}), "n4 votes now"),
        (["remove", "n 4/é"], ("DELETE", f"{PATH}/n%204%2F%C3%A9", None), "n 4/é is no member"),
        (["remove", "n4"], ("DELETE", f"{PATH}/n4", None), "n4 is no member"),
        (["replace", "n2"], ("POST", f"{PATH}/n2/replace", {}), "n2 learns"),
        (
            ["replace", "n2", "n4=h"],
            ("POST", f"{PATH}/n2/replace", {"member": "n4=h"}),
            "n4 learns, and takes the place of n2",
        ),
    ],
)
def test_each_change_is_one_request(ctl, web, words, asked, said):
    result = ctl("members", *words)
    assert (result.exit_code, web) == (0, [asked])
    assert said in result.stderr
    assert json.loads(ctl("members", *words, "-o", "json").stdout) == CLUSTER


def test_why_a_change_was_refused_is_said(ctl, monkeypatch):
    def refuse(*_arguments):
        raise Failure("of the 2 that would vote only 1 are up", exits.CONFLICT)

    monkeypatch.setattr(members, "fetch", refuse)
    result = ctl("members", "remove", "n2")
    assert result.exit_code == exits.CONFLICT
    assert "only 1 are up" in result.stderr

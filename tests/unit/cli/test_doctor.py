import json
import time
from email.utils import formatdate
from threading import Barrier, local

import pytest

from coordsvc.cli import doctor
from coordsvc.cli.exits import UNREACHABLE
from coordsvc.cli.shared import Failure

METRICS = """\
coordsvc_disk_alarm {alarm}
coordsvc_build_info{{cluster="c",node="{node}",version="0.1.0"}} 1.0
"""


@pytest.fixture
def site(monkeypatch):
    """Three members, of which all but n3 answer at the addresses they tell."""
    members = [
        {
            "id": f"n{n}",
            "role": "follower",
            "up": True,
            "lag": 0,
            "http_address": f"10.0.0.{n}:8181",
        }
        for n in (1, 2, 3)
    ]
    cluster = {"view": "leader", "leader": "n1", "term": 3, "quorum": 2, "members": members}
    pages = {f"10.0.0.{n}:8181": METRICS.format(node=f"n{n}", alarm=0) for n in (1, 2)}
    asked = []

    def page(options, path):
        (endpoint,) = options.http_endpoints
        asked.append((endpoint, path))
        if endpoint not in pages:
            raise Failure(f"no node can be asked: http://{endpoint}: refused", UNREACHABLE)
        return pages[endpoint], formatdate(usegmt=True)

    monkeypatch.setattr(doctor, "seen_by_leader", lambda _options: cluster)
    monkeypatch.setattr(doctor, "page", page)
    return cluster, pages, asked


def test_members_are_asked_where_they_say_that_they_answer(ctl, site):
    _cluster, _pages, asked = site
    result = ctl("doctor", "--http-endpoints", "10.0.0.1:8181")
    assert sorted(endpoint for endpoint, _path in asked) == [f"10.0.0.{n}:8181" for n in (1, 2, 3)]
    assert "n3, over HTTP: http://10.0.0.3:8181: refused" in result.stdout
    assert result.exit_code == 0


def test_those_that_do_not_answer_take_their_time_together(ctl, site, monkeypatch):
    _cluster, pages, _asked = site
    together = Barrier(2)

    def page(options, _path):
        (endpoint,) = options.http_endpoints
        if endpoint not in pages:
            together.wait(5)
            raise Failure("silence", UNREACHABLE)
        return pages[endpoint], formatdate(usegmt=True)

    del pages["10.0.0.2:8181"]
    monkeypatch.setattr(doctor, "page", page)
    seen = []
    monkeypatch.setattr(
        doctor, "seen_by_leader", lambda options: seen.append(options.http_endpoints) or _cluster
    )
    every = "10.0.0.3:8181,10.0.0.2:8181,10.0.0.1:8181"
    for endpoints in (every, "10.0.0.1:8181"):
        assert ctl("doctor", "--http-endpoints", endpoints).stdout.count("silence") == 2
    assert seen == [("10.0.0.1:8181",)] * 2  # nobody waits for the silent ones again


def test_the_time_to_reach_a_node_is_not_laid_to_its_clock(ctl, site, monkeypatch):
    _cluster, pages, _asked = site
    pages["10.0.0.3:8181"] = METRICS.format(node="n3", alarm=0)
    asker, began = local(), time.time()

    def page(options, _path):
        (endpoint,) = options.http_endpoints
        asker.now = time.time() + (60 if endpoint == "10.0.0.2:8181" else 0)
        return pages[endpoint], formatdate(asker.now, usegmt=True)

    monkeypatch.setattr(time, "time", lambda: getattr(asker, "now", began))
    monkeypatch.setattr(doctor, "page", page)
    assert "they agree" in ctl("doctor", "--http-endpoints", "10.0.0.1:8181").stdout


def test_something_that_is_wrong_is_exit_code_1(ctl, site):
    _cluster, pages, _asked = site
    pages["10.0.0.2:8181"] = METRICS.format(node="n2", alarm=1)
    result = ctl("doctor", "-o", "json")
    (room,) = (row for row in json.loads(result.stdout) if row["check"] == "disk room")
    assert (room["state"], room["text"][:3], result.exit_code) == ("fault", "n2:", 1)
    assert room["advice"]


def test_another_page_than_a_nodes_is_told(ctl, site):
    _cluster, pages, _asked = site
    pages["10.0.0.3:8181"] = "<html>a proxy</html>"
    pages["10.0.0.2:8181"] = METRICS.format(node="n9", alarm=0)
    told = ctl("doctor").stdout
    assert "n3, over HTTP: no metrics of a coordsvc node" in told
    assert "n2, over HTTP: 10.0.0.2:8181 is n9's" in told


def test_who_is_known_to_be_down_is_not_waited_for(ctl, site):
    cluster, _pages, asked = site
    cluster["members"][2]["up"] = False
    assert "Bring back n3" in ctl("doctor", "--http-endpoints", "10.0.0.1:8181").stdout
    assert len(asked) == 2

import time

import pytest

from coordsvc.cli.checkup import FAULT, OK, WARNING, Patient, examine, read

METRICS = """\
# HELP coordsvc_raft_has_leader Whether a leader is known here.
coordsvc_raft_has_leader 1.0
coordsvc_disk_alarm 0.0
coordsvc_wal_fsync_duration_seconds_bucket{le="0.005"} 980.0
coordsvc_wal_fsync_duration_seconds_bucket{le="0.01"} 995.0
coordsvc_wal_fsync_duration_seconds_bucket{le="+Inf"} 1000.0
coordsvc_wal_fsync_duration_seconds_count 1000.0
coordsvc_requests_seconds_bucket{op="SET",le="5.0"} 3.0
coordsvc_raft_peer_rtt_seconds{peer="n1"} 0.005106
coordsvc_build_info{cluster="dev",node="n2",version="0.1.0"} 1.0
process_open_fds 27.0
process_max_fds 100.0
"""
NODES = ("n1", "n2", "n3")


def member(name, **told):
    return {"id": name, "role": "follower", "up": True, "lag": 0, **told}


def patient(*, members=None, readings=None, silent=None, **cluster):
    """Return a cluster of three in good health, but for what is said."""
    seen = {"view": "leader", "leader": "n1", "term": 3, "quorum": 2, **cluster}
    seen["members"] = members or [member(name) for name in NODES]
    return Patient(seen, readings or [reading(name) for name in NODES], silent or {})


def reading(name, *, clock_s=0.0, **changed):
    text = METRICS.replace('node="n2"', f'node="{name}"')
    for metric, value in changed.items():
        text += f"{metric} {value}\n"
    return read(text, clock_s)


def found(examined, check):
    return dict(examine(examined))[check]


def wrong(examined):
    return {name: finding.state for name, finding in examine(examined) if finding.state != OK}


def test_metrics_are_read():
    told = read(METRICS, 0.5)
    assert (told.node, told.version, told.clock_s) == ("n2", "0.1.0", 0.5)
    assert told.numbers["raft_has_leader"] == 1.0
    more = '",python="3.14",version="0.9.0",zone="a"'
    later = read(METRICS.replace('",version="0.1.0"', more), 0)
    assert (later.node, later.version) == ("n2", "0.9.0")
    assert told.numbers["process_max_fds"] == 100.0
    assert told.slowest("wal_fsync_duration_seconds") == 0.01
    assert told.slowest("loop_lag_seconds") == 0.0


def test_in_good_health_nothing_is_to_be_done():
    assert wrong(patient()) == {}
    assert found(patient(), "log syncs").text == "99 of 100 within 10 ms"


def test_without_a_leader_only_the_nodes_are_judged():
    examined = patient(view="local", members=[member(name, up=None, lag=None) for name in NODES])
    assert wrong(examined) == {"leader": FAULT}
    assert "majority" not in dict(examine(examined))


def test_who_knows_no_leader_is_named():
    examined = patient(readings=[reading("n1"), reading("n3", coordsvc_raft_has_leader=0)])
    assert wrong(examined) == {"leader": WARNING}
    assert found(examined, "leader").text.startswith("n3 ")


def test_a_member_that_is_down_is_to_be_brought_back():
    examined = patient(members=[member("n1"), member("n2", up=False), member("n3")])
    assert found(examined, "majority").text == "2 of 3 that vote are up, and 0 of them may fail"
    assert "n2" in found(examined, "majority").advice


def test_a_member_that_answers_and_confirms_nothing_is_no_reserve():
    def with_others(**told):
        return patient(members=[member("n1"), member("n2", **told), member("n3", lag_ms=3_000)])

    assert wrong(with_others(lag_ms=2_999)) == {"majority": WARNING}
    assert "0 of them may fail; n3: over 3 s late" in found(with_others(), "majority").text
    assert wrong(with_others(up=False)) == wrong(with_others(lag_ms=9_000)) == {"majority": FAULT}


def test_one_and_four_members_are_not_the_best_numbers():
    alone = patient(members=[member("n1")], quorum=1)
    four = patient(members=[member(name) for name in (*NODES, "n4")], quorum=3)
    learner = patient(members=[*map(member, NODES), member("n4", role="learner")])
    assert wrong(alone) == wrong(four) == {"majority": WARNING}
    assert wrong(learner) == {}


def test_a_member_that_is_far_behind_is_no_reserve():
    late = patient(members=[member("n1"), member("n2"), member("n3", lag=10_001)])
    assert "n3" in found(late, "followers").text
    assert wrong(late) == {"followers": WARNING}
    gone = patient(members=[*map(member, NODES), member("n4", role="learner", up=False)])
    assert "n4" in found(gone, "followers").text
    assert wrong(gone) == {"followers": WARNING}


def test_what_a_node_says_of_itself_is_judged():
    for changed, expected in (
        ({"coordsvc_state_diverged": 1}, {"state": FAULT}),
        ({"coordsvc_state_divergences_total": 1}, {"state": WARNING}),
        ({"coordsvc_disk_alarm": 1}, {"disk room": FAULT}),
        ({"coordsvc_disk_refusal": 1}, {"disk room": FAULT}),
        ({"coordsvc_snapshot_failures_total": 2}, {"disk room": WARNING}),
        ({"coordsvc_wal_busy_seconds": 11}, {"log syncs": FAULT}),
        ({"process_open_fds": 81}, {"open files": WARNING}),
    ):
        assert wrong(patient(readings=[reading("n1"), reading("n2", **changed)])) == expected


def test_no_node_is_blamed_that_may_be_sound():
    examined = patient(readings=[reading("n1", coordsvc_state_diverged=1, coordsvc_disk_refusal=1)])
    assert "replace nothing" in found(examined, "state").advice
    assert found(examined, "disk room").text.startswith("one that was not asked:")


def test_slow_syncs_and_late_timers_are_told_with_whose_they_are():
    slow = read(METRICS.replace('le="0.01"', 'le="0.25"'), 0.0)
    assert found(patient(readings=[slow]), "log syncs").text == "99 of 100 within 250 ms"
    assert "n2" in found(patient(readings=[slow]), "log syncs").advice
    stalled = METRICS.replace("wal_fsync_duration", "loop_lag").replace(" 995.0", " 985.0")
    assert wrong(patient(readings=[read(stalled, 0.0)])) == {"processor": WARNING}
    assert "over 5 s" in found(patient(readings=[read(stalled, 0.0)]), "processor").text


def test_clocks_are_compared_with_one_another():
    apart = [reading("n1", clock_s=100.0), reading("n2", clock_s=103.0)]
    together = [reading("n1", clock_s=100.0), reading("n2", clock_s=101.9)]
    assert found(patient(readings=apart), "clocks").text.startswith("that of n2 is 3 s ahead")
    assert wrong(patient(readings=together)) == {}


def test_two_versions_are_an_upgrade_to_be_finished():
    newer = read(METRICS.replace("0.1.0", "0.2.0"), 0.0)
    assert wrong(patient(readings=[reading("n1"), newer])) == {"versions": WARNING}


def test_who_could_not_be_asked_is_told():
    examined = patient(silent={"n3": "refused"})
    assert found(examined, "not asked").text == "n3, over HTTP: refused"


def test_a_certificate_that_expires_is_told_in_time():
    assert found(patient(), "certificate").text == "none is in use"
    for days, state in ((30, OK), (13, WARNING), (-1, FAULT)):
        end_s = time.time() + 86_400 * days
        ends = {"coordsvc_certificate_expiry_timestamp_seconds": end_s}
        never = dict.fromkeys(ends, "+Inf")
        told = found(
            patient(readings=[reading("n1", **never), reading("n2", **ends)]), "certificate"
        )
        assert (told.state, "n2" in told.text) == (state, True)
        assert time.strftime("%Y-%m-%d", time.gmtime(end_s)) in told.text


@pytest.mark.parametrize(("known", "said"), [(1, "n1 is said to lead"), (0, "nothing is written")])
def test_a_leader_whose_http_is_closed_is_not_told_as_none(known, said):
    readings = [reading("n2", coordsvc_raft_has_leader=known)]
    assert said in dict(examine(patient(view="local", readings=readings)))["leader"].text

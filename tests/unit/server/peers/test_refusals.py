"""What the log says of links that were refused."""

from coordsvc.server.peers.refusals import REASON_CHARS_MAX, REFUSAL_MS, REFUSALS_MAX, Refusals
from tests.unit.server.ends import Listening


def test_a_flood_of_reasons_is_told_at_a_steady_rate_and_hides_no_member():
    refusals, log = Refusals(), Listening()
    for now in range(10 * REFUSAL_MS + 1):
        refusals.tell(log, None, f"made up at {now}", now)
    assert len(log.warnings) == REFUSALS_MAX + 10
    refusals.tell(log, "b", "its certificate", now)
    assert log.warnings[-1] == ("link refused", {"peer": "b", "reason": "its certificate"})


def test_one_that_was_left_out_is_told_when_it_comes_again():
    refusals, log = Refusals(), Listening()
    for number in range(REFUSALS_MAX + 1):
        refusals.tell(log, None, str(number), 0)
    refusals.tell(log, None, str(REFUSALS_MAX), REFUSAL_MS)
    assert [fields["reason"] for _, fields in log.warnings] == [*map(str, range(REFUSALS_MAX + 1))]


def test_only_so_many_are_remembered():
    refusals, log = Refusals(), Listening()
    for turn, number in enumerate([*range(REFUSALS_MAX), 0, REFUSALS_MAX, 0]):
        refusals.tell(log, None, str(number), turn * REFUSAL_MS)
    assert len(log.warnings) == REFUSALS_MAX + 2


def test_a_long_reason_is_cut():
    log = Listening()
    Refusals().tell(log, None, "x" * 20_000, 0)
    assert log.warnings[0][1]["reason"] == "x" * REASON_CHARS_MAX

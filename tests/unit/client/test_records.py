import pytest

from coordsvc_client.model import Event, EventKind, Stat
from coordsvc_client.records import event_of, stat_of
from coordsvc_client.watching import RESYNC
from coordsvc_client.wire import ops


@pytest.mark.parametrize("fields", [13, 20])
def test_a_stat_has_names_and_leaves_out_what_later_servers_add(fields):
    stat = stat_of(list(range(fields)))
    assert type(stat) is Stat
    assert stat == tuple(range(13))


def test_a_stat_that_is_too_short_is_refused():
    with pytest.raises(TypeError):
        stat_of([1, 2])


@pytest.mark.parametrize(
    ("number", "kind"),
    [(ops.CREATED, "created"), (ops.CHANGED, "changed"), (ops.DELETED, "deleted")],
)
def test_an_event_has_its_kind_and_its_stat_by_name(number, kind):
    event = event_of(number, "/a", 7, list(range(13)), b"x")
    assert event.kind is EventKind(kind)
    assert (event.path, event.revision, event.stat.version, event.data) == ("/a", 7, 5, b"x")


def test_a_resync_has_no_stat():
    assert event_of(RESYNC, "/a", 7, None, None) == Event(EventKind.RESYNC, "/a", 7)

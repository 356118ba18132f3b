"""What is measured on one cluster at a time, when a peer fails at it."""

from contextlib import ExitStack
from unittest.mock import MagicMock, Mock

import pytest

from tests.bench.alone import on_a_new_cluster
from tests.bench.driven import STANDSTILLS_MAX, PeersError


def starts_and_stops(peer: MagicMock) -> tuple[int, int]:
    return peer.__enter__.call_count, peer.__exit__.call_count


def test_a_peer_that_stands_still_while_it_is_filled_is_begun_anew_and_that_is_said() -> None:
    peer, say, fill = MagicMock(), Mock(), Mock(side_effect=[PeersError("timeout"), 7])
    peer.__exit__.return_value = None
    with ExitStack() as running:
        assert on_a_new_cluster(running, peer, fill, say) == 7
        assert starts_and_stops(peer) == (2, 1)
    assert starts_and_stops(peer) == (2, 2)
    say.assert_called_once_with("timeout; measured again")


def test_one_that_does_so_each_time_ends_the_run_and_is_stopped() -> None:
    peer = MagicMock()
    peer.__exit__.return_value = None
    with pytest.raises(PeersError, match="timeout"):
        on_a_new_cluster(ExitStack(), peer, Mock(side_effect=PeersError("timeout")), Mock())
    assert starts_and_stops(peer) == (STANDSTILLS_MAX + 1,) * 2

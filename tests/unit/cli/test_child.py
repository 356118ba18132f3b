"""A command starts as under a shell, whatever this process has done with its signals."""

import contextlib
import os
import signal
import time

import pytest

from coordsvc.cli.child import CannotRunError, Child


def code_of(*command, first=lambda: None):
    child = Child(command, {**os.environ, "": "some programs leave such a one"}, first)
    while (code := child.poll()) is None:
        time.sleep(0.002)
    assert child.poll() == code
    return code


def test_it_leads_a_group_and_its_exit_code_is_told():
    assert code_of("sh", "-c", 'kill -0 "-$$" && exit 126') == 126


@pytest.mark.parametrize(
    ("command", "code"), [("/no", 127), ("no-such", 127), ("", 127), ("/", 126)]
)
def test_what_cannot_be_run_is_told_from_any_exit_code(command, code):
    with pytest.raises(CannotRunError) as caught:
        code_of(command)
    assert caught.value.exit_code == code


@pytest.mark.parametrize("number", [signal.SIGPIPE, signal.SIGTERM])
def test_no_signal_is_blocked_or_ignored_for_pythons_sake(number):
    assert code_of("sh", "-c", f"kill -{number:d} $$") == -number
    assert signal.pthread_sigmask(signal.SIG_BLOCK, ()) == set()


def test_a_signal_at_its_very_beginning_is_not_for_our_handlers():
    before = signal.signal(signal.SIGTERM, lambda *_: None)
    try:
        assert code_of("true", first=lambda: signal.raise_signal(signal.SIGTERM)) == -signal.SIGTERM
    finally:
        signal.signal(signal.SIGTERM, before)


def test_a_broken_pipe_before_its_beginning_does_not_end_it():
    def tell_nobody():
        reading, writing = os.pipe()
        os.close(reading)
        with contextlib.suppress(BrokenPipeError):
            os.write(writing, b"anybody?")

    assert code_of("true", first=tell_nobody) == 0

"""What the interpreter does for the service and the client, counted: the same on any machine."""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable
from types import CodeType, FrameType
from typing import Self

import coordsvc
import coordsvc_client
from deploy.compile import rooms
from tests.bench.generator import ROOT

_PACKAGES = tuple(f"{folder}/" for folder in (*coordsvc.__path__, *coordsvc_client.__path__))
"""Whole paths: the folder of a clone, with tests and libraries in it, is named `coordsvc` too."""


def _is_ours(frame: FrameType) -> bool:
    return frame.f_code.co_filename.startswith(_PACKAGES)


class Calls:
    """Counts the calls of Python functions of the service and of the client. A context manager."""

    def __init__(self) -> None:
        self._of: Counter[CodeType] = Counter()

    @property
    def count(self) -> int:
        """How many there were."""
        return self._of.total()

    def interpreted(self, *, at_least: int) -> set[str]:
        """Return the functions that were called so often, and that no build compiles."""
        compiled = tuple(rooms(ROOT))
        return {
            code.co_qualname
            for code, count in self._of.items()
            if count >= at_least and not code.co_filename.endswith(compiled)
        }

    def __enter__(self) -> Self:
        sys.setprofile(self._called)
        return self

    def __exit__(self, *_: object) -> None:
        sys.setprofile(None)

    def _called(self, frame: FrameType, event: str, _argument: object) -> None:
        if event == "call" and _is_ours(frame):
            self._of[frame.f_code] += 1


class Instructions:
    """Counts what the interpreter carries out of the service and of the client."""

    def __init__(self) -> None:
        self.count = 0

    def __enter__(self) -> Self:
        sys._getframe().f_trace_opcodes = True  # 3.12 tells of none unless asked beforehand
        sys.settrace(self._called)
        return self

    def __exit__(self, *_: object) -> None:
        sys.settrace(None)

    def _called(
        self, frame: FrameType, _event: str, _argument: object
    ) -> Callable[..., object] | None:
        if not _is_ours(frame):
            return None
        frame.f_trace = self._stepped  # since 3.13, what follows has no effect without it
        frame.f_trace_lines = False
        frame.f_trace_opcodes = True
        return self._stepped

    def _stepped(self, _frame: FrameType, event: str, _argument: object) -> Callable[..., object]:
        self.count += event == "opcode"
        return self._stepped

"""The syntax of paths: check, split, parent, prefix. The rules are ZooKeeper's."""

from __future__ import annotations

import re
from typing import Final

from coordsvc.base import limits

ROOT: Final = "/"

# Control characters, surrogates and private use, specials, and everything beyond the basic
# plane: ZooKeeper sees those as surrogate pairs and refuses them too.
_FORBIDDEN: Final = re.compile(
    r"[\x00-\x1f\x7f-\x9f\ud800-\uf8ff\ufff0-\uffff\U00010000-\U0010ffff]"
)
_BAD_PART: Final = re.compile(r"//|/\.{1,2}(?:/|$)|/$")
_NUMBERED: Final = re.compile(r".*\d{10}")


def fault_of(path: str) -> str:
    """Return what is wrong with `path`, or the empty string if it names a node."""
    if not path.startswith("/"):
        return "a path starts with /"
    if path == ROOT or _is_simple(path):
        return ""
    if len(path) > limits.PATH_BYTES_MAX // 4 and len(path.encode()) > limits.PATH_BYTES_MAX:
        return f"a path has at most {limits.PATH_BYTES_MAX} bytes"
    if _FORBIDDEN.search(path):
        return "a path has no control, private-use or astral characters"
    if _BAD_PART.search(path):
        return "a path has no empty, . or .. part and does not end with /"
    if path.count("/") > limits.PATH_DEPTH_MAX:
        return f"a path has at most {limits.PATH_DEPTH_MAX} parts"
    return ""


def _is_simple(path: str) -> bool:
    """Tell of most paths, in a third of the time of a closer look, that nothing is wrong."""
    return (
        len(path) <= limits.PATH_DEPTH_MAX  # so it has not too many parts either
        and len(path) <= limits.PATH_BYTES_MAX
        and path.isascii()
        and path.isprintable()
        and "//" not in path
        and "/." not in path
        and path[-1] != "/"
    )


def parent_of(path: str) -> str:
    """Return the path of the node above; of the root, the root."""
    return path[: path.rfind("/")] or ROOT


def name_of(path: str) -> str:
    """Return the last part of `path`; of the root, the empty string."""
    return path[path.rfind("/") + 1 :]


def join(parent: str, name: str) -> str:
    """Return the path of the child `name` of `parent`."""
    return parent + name if parent == ROOT else f"{parent}/{name}"


def is_within(path: str, top: str) -> bool:
    """Tell whether `path` is `top` or lies below it."""
    return top in (ROOT, path) or path.startswith(top + "/")


def looks_sequential(path: str) -> bool:
    """Tell whether it ends in ten digits, as the path of a sequential node does."""
    return _NUMBERED.fullmatch(path) is not None

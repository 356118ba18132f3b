"""Where the text of each option comes from: flag, variable, file, zoo.cfg or default.

The first of these that has it counts.
"""

from __future__ import annotations

import difflib
import re
import tomllib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from coordsvc.server.settings import zoocfg
from coordsvc.server.settings.options import OPTIONS, VARIABLE_PREFIX, Option

DEFAULT: Final = "default"
FILE_VARIABLE: Final = "COORDSVC_CONFIG"

OTHER_VARIABLES: Final = frozenset(
    {
        FILE_VARIABLE,
        "COORDSVC_ENDPOINTS",
        "COORDSVC_HTTP_ENDPOINTS",
        "COORDSVC_TIMEOUT",
        "COORDSVC_OUTPUT",
        "COORDSVC_TOKEN",
        "COORDSVC_FENCE",
        "COORDSVC_LOCK",
        "COORDSVC_EVENT",
        "COORDSVC_PATH",
        "COORDSVC_REVISION",
        "COORDSVC_TEST_ADDR",
    }
)
"""Variables of the command-line tools and the client: not the server's, but not typos."""

_INJECTED: Final = re.compile(
    r"COORDSVC(_\w+)?_(SERVICE_(HOST|PORT)(_\w+)?=.*|PORT_\d+_\w+=.*|PORT=(tcp|udp|sctp)://.*)"
)
"""What Kubernetes puts into the environment beside a service of this name."""


@dataclass(frozen=True, slots=True)
class Choice:
    """The value of one option as text, and where it came from."""

    option: Option[object]
    text: str
    origin: str


def choices_of(
    flags: Mapping[str, str],
    environment: Mapping[str, str],
    file: Path | None,
    zoo_cfg: Path | None,
    *,
    faults: list[str],
    warnings: list[str],
) -> dict[str, Choice]:
    """Return the text of every option, by name; add to `faults` and `warnings` what is amiss."""
    if file is None and environment.get(FILE_VARIABLE):
        file = Path(environment[FILE_VARIABLE])
    written = (*_from_zoo_cfg(zoo_cfg, faults, warnings), *_from_file(file, faults))
    given = {choice.option.name: choice for choice in written}
    for choice in _from_environment(environment, faults):
        name = choice.option.name
        if name in given and name not in flags:
            faults.extend(_emptied(given[name], by=choice))
        given[name] = choice
    for option in OPTIONS:
        if option.name in flags:
            given[option.name] = Choice(option, flags[option.name], option.flag)
        given.setdefault(option.name, Choice(option, option.default, DEFAULT))
    assert flags.keys() <= given.keys(), "the command line knows only options of the table"
    return given


def _emptied(written: Choice, *, by: Choice) -> Iterator[str]:
    """Name an empty variable that would undo a file: as a rule it is a `${NAME}` nobody has set.

    Without its members a node is a cluster of its own, and without its token it asks for none.
    """
    if written.text.strip() and not by.text.strip():
        yield (
            f"variable {by.origin} is empty, and would undo {by.option.name} of {written.origin}: "
            "unset it, or take that out of the file"
        )


def _unknown(what: str, word: str, known: Iterable[str]) -> str:
    """Return the complaint about a word that is not known, with the nearest one that is."""
    near = difflib.get_close_matches(word, list(known), n=1, cutoff=0.6)
    return f"{what}: unknown" + (f"; did you mean {near[0]}?" if near else "")


def _from_environment(environment: Mapping[str, str], faults: list[str]) -> Iterator[Choice]:
    by_variable = {option.variable: option for option in OPTIONS}
    for variable, text in sorted(environment.items()):
        if variable in by_variable:
            yield Choice(by_variable[variable], text, variable)
        elif (
            variable.startswith(VARIABLE_PREFIX)
            and variable not in OTHER_VARIABLES
            and _INJECTED.fullmatch(f"{variable}={text}") is None
        ):
            faults.append(_unknown(f"variable {variable}", variable, by_variable))


def _from_zoo_cfg(file: Path | None, faults: list[str], warnings: list[str]) -> Iterator[Choice]:
    if file is None:
        return
    read = zoocfg.read(file)
    warnings += read.warnings
    faults += (f"{file}: {fault}" for fault in read.faults)
    by_name = {option.name: option for option in OPTIONS}
    for name, text in read.options.items():
        yield Choice(by_name[name], text, str(file))


def _from_file(file: Path | None, faults: list[str]) -> Iterator[Choice]:
    by_name = {option.name: option for option in OPTIONS}
    for key, value in _read_toml(file, faults).items():
        option = by_name.get(key)
        if option is None:
            faults.append(_unknown(f"key {key} in {file}", key.replace("_", "-"), by_name))
            continue
        try:
            yield Choice(option, _text_of(value, option.kind.separator), str(file))
        except ValueError as error:
            faults.append(f"{key} ({file}): {error}; accepted is {option.kind.accepts}")


def _read_toml(file: Path | None, faults: list[str]) -> dict[str, object]:
    if file is None:
        return {}
    try:
        return tomllib.loads(file.read_text(encoding="utf-8-sig"))  # some editors sign it
    except OSError as error:
        faults.append(f"{file}: cannot be read: {error.strerror}")
    except (tomllib.TOMLDecodeError, UnicodeDecodeError) as error:
        faults.append(f"{file}: not TOML: {error}")
    return {}


def _text_of(value: object, separator: str = "") -> str:
    """Return a value of the file as a flag would give it; a list only with a `separator`."""
    if isinstance(value, list) and separator:
        return separator.join(_text_of(part) for part in value)
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, str | int | float):
        return str(value)
    raise ValueError(f"a {type(value).__name__} is not a value")

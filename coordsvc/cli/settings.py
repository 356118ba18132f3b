"""Options of a node on the command line, made from the table; `coordsvc config`."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Iterable, Mapping
from pathlib import Path

import click

from coordsvc.base.errors import SetupError
from coordsvc.base.ports import SilentLogger
from coordsvc.cli.main import SETUP_EXIT
from coordsvc.cli.streams import tell
from coordsvc.server.certificates import Certificates
from coordsvc.server.settings.config import Resolved, resolve
from coordsvc.server.settings.options import OPTIONS, Option
from coordsvc.server.settings.sources import FILE_VARIABLE


def node_parameters() -> list[click.Parameter]:
    """Return `--config`, `--zoo-cfg` and the options of a node as parameters of a command."""
    config_file = click.Option(
        ["--config"],
        type=click.Path(path_type=Path, dir_okay=False),
        help=f"TOML file with any of these options as keys.  [{FILE_VARIABLE}]",
    )
    zoo_cfg = click.Option(
        ["--zoo-cfg"],
        type=click.Path(path_type=Path, dir_okay=False),
        help="ZooKeeper's zoo.cfg; counts less than all other sources.",
    )
    return [config_file, zoo_cfg, *(_parameter_of(option) for option in OPTIONS)]


def _parameter_of(option: Option[object]) -> click.Option:
    """Return the flag of `option`; its value stays text, or a truth for a switch."""
    switch = option.kind.is_switch
    return click.Option(
        [f"{option.flag}/--no-{option.name}" if switch else option.flag],
        default=None,
        type=bool if switch else str,
        metavar=None if switch else option.kind.metavar,
        help=f"{option.help}  [{option.variable}; default: {option.default or 'none'}]",
    )


def resolve_or_exit(
    config: Path | None, zoo_cfg: Path | None, given: Mapping[str, str | bool | None]
) -> Resolved:
    """Return the settings from the command line, the environment and the file.

    Faults are written to stderr and end the program with SETUP_EXIT.
    """
    flags = {
        name.replace("_", "-"): value if isinstance(value, str) else str(value).lower()
        for name, value in given.items()
        if value is not None
    }
    try:
        return resolve(flags=flags, environment=os.environ, file=config, zoo_cfg=zoo_cfg)
    except SetupError as error:
        for line in str(error).splitlines():
            tell(f"coordsvc: {line}")
        raise SystemExit(SETUP_EXIT) from None


@click.group()
def config() -> None:
    """Show or check the settings of a node: flag, then variable, then file, then default."""


@config.command(params=node_parameters())
@click.option("--origin", is_flag=True, help="Say where each value comes from.")
def show(
    origin: bool, config: Path | None, zoo_cfg: Path | None, **given: str | bool | None
) -> None:
    """Print the settings as a TOML file that can be used as one."""
    resolved = resolve_or_exit(config, zoo_cfg, given)
    _warn(resolved.warnings)
    for choice in resolved.choices:
        line = f"{choice.option.name} = {_toml_of(choice.text)}"
        click.echo(f"{line:<48} # {choice.origin}" if origin else line)


@config.command(params=node_parameters())
def check(config: Path | None, zoo_cfg: Path | None, **given: str | bool | None) -> None:
    """Check the settings; silent if a node can run with them, else exit 2 and name the faults.

    What of a zoo.cfg is not honoured is told as well.
    """
    resolved = resolve_or_exit(config, zoo_cfg, given)
    _warn(resolved.warnings)
    try:
        certificates = Certificates(resolved.settings, SilentLogger())
    except SetupError as error:
        tell(f"coordsvc: {error}")
        raise SystemExit(SETUP_EXIT) from None
    _warn(certificates.doubts())
    if certificates.first_end_s < time.time():
        _warn(["a certificate of this node has expired: nobody who checks it will connect"])


def _warn(warnings: Iterable[str]) -> None:
    for warning in warnings:
        tell(f"coordsvc: warning: {warning}")


def _toml_of(text: str) -> str:
    """Return `text` as a TOML value: plain numbers and truth bare, the rest as a string."""
    is_number = text.isdigit() and str(int(text)) == text
    return text if is_number or text in {"true", "false"} else json.dumps(text, ensure_ascii=False)

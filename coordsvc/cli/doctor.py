"""`coordctl doctor`: what is wrong with the cluster, and what to do about it."""

from __future__ import annotations

import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, replace
from email.utils import parsedate_to_datetime
from functools import partial
from typing import Final, cast

import click

from coordsvc.cli import checkup, output
from coordsvc.cli.answers import Fields
from coordsvc.cli.checkup import FAULT, Finding, Patient, Reading
from coordsvc.cli.cluster import NODE_WAIT_S
from coordsvc.cli.exits import OTHER
from coordsvc.cli.members import seen_by_leader
from coordsvc.cli.shared import Failure, Shared, parameters, shared
from coordsvc.cli.web import UNASKED, page

METRICS: Final = "/metrics"


@click.command(params=parameters())
def doctor() -> None:
    """Look for what is wrong, or soon may be, and say what to do; exit 1 if something is.

    Members are asked over HTTP. A warning alone is exit 0.
    """
    options = shared()
    brief = replace(options, timeout_s=min(options.timeout_s, NODE_WAIT_S))
    findings = list(checkup.examine(_patient(brief)))
    if options.output == "text":
        _print(findings)
    else:
        columns = ("state", "check", "text", "advice")
        rows = [{"check": name, **asdict(finding)} for name, finding in findings]
        output.print_rows(options.output, columns, rows)
    if any(finding.state == FAULT for _name, finding in findings):
        raise Failure("", OTHER)


def _print(findings: list[tuple[str, Finding]]) -> None:
    for name, finding in findings:
        output.print_line(f"{finding.state:<9}{name:<12}{output.printable(finding.text)}")
        if finding.advice:
            output.print_line(" " * 21 + output.printable(finding.advice))


def _patient(options: Shared) -> Patient:
    """Ask the leader about all, and each member about itself.

    A member is asked where --http-endpoints lead to it, else where it says that it answers.
    """
    told = _read_all(options, options.http_endpoints)
    readings = {found.node: found for found in told.values() if isinstance(found, Reading)}
    awake = tuple(endpoint for endpoint, found in told.items() if isinstance(found, Reading))
    cluster = seen_by_leader(replace(options, http_endpoints=awake or options.http_endpoints))
    members = {
        str(row["id"]): str(row["http_address"])
        for row in cast("list[Fields]", cluster["members"])
        if row["id"] not in readings and row["up"] is not False
    }
    told |= _read_all(options, [place for place in members.values() if place not in told])
    silent: dict[str, str] = {}
    for name, address in members.items():
        found = told[address]
        if isinstance(found, Reading) and found.node == name:
            readings[name] = found
        else:
            silent[name] = found if isinstance(found, str) else f"{address} is {found.node}'s"
    return Patient(cluster, list(readings.values()), silent)


def _read_all(options: Shared, endpoints: Sequence[str]) -> dict[str, Reading | str]:
    """Ask nodes at once, so that those that do not answer take their time together."""
    with ThreadPoolExecutor(len(endpoints) or 1) as pool:
        return dict(zip(endpoints, pool.map(partial(_read, options), endpoints), strict=True))


def _read(options: Shared, endpoint: str) -> Reading | str:
    """Return what the node at `endpoint` tells of itself, or why there is nothing."""
    try:
        text, date = page(replace(options, http_endpoints=(endpoint,)), METRICS)
        # The date is written last: before it, looking the name up may have taken seconds.
        return checkup.read(text, parsedate_to_datetime(date).timestamp() - time.time())
    except (Failure, ValueError) as failure:
        return str(failure).removeprefix(f"{UNASKED}: ")

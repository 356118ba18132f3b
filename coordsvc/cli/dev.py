"""`coordsvc dev`: a cluster on this machine, ready in about a second; and ways to break it."""

from __future__ import annotations

import os
import select
import shlex
import shutil
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from types import FrameType
from typing import Final

import click

from coordsvc.cli import localcluster
from coordsvc.cli.localcluster import TIMING, DevError, LocalCluster
from coordsvc.cli.localready import LOOK_S, leader_of, wait_until_back, wait_until_ready
from coordsvc.cli.shared import CLIENT_PORT, HTTP_PORT_ABOVE
from coordsvc_client.blocking import BlockingError
from coordsvc_client.dialing import DEFAULT_ENDPOINTS, ENDPOINTS_VARIABLE

FOLDER: Final = Path(".coordsvc")
NODES_MAX: Final = 9
PORT_MAX: Final = 65_535 - (NODES_MAX - 1)
PORT: Final = click.IntRange(1, PORT_MAX)


STOPPING: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class _Stopped(BaseException):
    """SIGINT, SIGTERM or SIGHUP has come."""


@click.group(invoke_without_command=True)
@click.option(
    "--data-dir",
    type=click.Path(path_type=Path, file_okay=False),
    default=FOLDER,
    show_default=True,
    help="Where the nodes keep their data and logs.",
)
@click.option("--fresh", is_flag=True, help="Start over with empty nodes.")
@click.option(
    "--nodes", type=click.IntRange(1, NODES_MAX), default=3, show_default=True, help="How many."
)
@click.option(
    "--base-port-client", type=PORT, default=2181, show_default=True, help="Client port of n1."
)
@click.option(
    "--base-port-peer", type=PORT, default=2281, show_default=True, help="Peer port of n1."
)
@click.option(
    "--base-port-http",
    type=PORT,
    help="HTTP port of n1.  [default: the client port + 6000, where coordctl looks for it]",
)
@click.option("--log-level", default="info", show_default=True, help="Of the nodes' logs.")
@click.pass_context
def dev(
    context: click.Context,
    *,
    data_dir: Path,
    fresh: bool,
    nodes: int,
    base_port_client: int,
    base_port_peer: int,
    base_port_http: int | None,
    log_level: str,
) -> None:
    """Run a cluster on this machine until Ctrl-C; or break the one that runs.

    kill, stop, pause, resume and restart take a node's name, or "leader".
    """
    context.obj = data_dir.absolute()
    if context.invoked_subcommand is not None:
        return
    plans = localcluster.plan(
        data_dir.absolute(),
        nodes=nodes,
        client_port=base_port_client,
        peer_port=base_port_peer,
        http_port=base_port_http or _http_port_beside(base_port_client),
    )
    cluster = LocalCluster(data_dir.absolute(), plans, [*TIMING, "--log-level", log_level])
    sys.exit(_run(cluster, shown_folder=data_dir, fresh=fresh))


def _http_port_beside(client_port: int) -> int:
    """Return where coordctl looks for HTTP, if there is such a port."""
    port = client_port + HTTP_PORT_ABOVE
    return port if port <= PORT_MAX else CLIENT_PORT + HTTP_PORT_ABOVE


def _run(cluster: LocalCluster, *, shown_folder: Path, fresh: bool) -> int:
    """Run `cluster` until a signal says stop; return the exit code."""
    for number in _stopping():
        signal.signal(number, _stop)
    began = time.monotonic()
    code = 1
    try:
        kept = "fresh" if fresh else "kept; --fresh to start over"
        count = len(cluster.nodes)
        click.echo(f"coordsvc dev · {count} nodes · data in {_shown(shown_folder)} ({kept})")
        with _undisturbed():
            cluster.start(fresh=fresh)
        leader_address = wait_until_ready(cluster)
        _announce(cluster, leader_address, time.monotonic() - began)
        _watch_over(cluster)
    except (DevError, OSError) as error:  # OSError: the folder cannot be used
        click.echo(f"coordsvc: {error}", err=True)
    except _Stopped:
        code = 0
    finally:
        _stop_cluster(cluster)
    return code


def _stopping() -> list[signal.Signals]:
    """Return the signals that stop us: of a terminal that is closed nohup wants to hear nothing."""
    ignored = signal.getsignal(signal.SIGHUP) is signal.SIG_IGN
    return [number for number in STOPPING if not (ignored and number is signal.SIGHUP)]


def _stop(_number: int, _frame: FrameType | None) -> None:
    raise _Stopped


@contextmanager
def _undisturbed() -> Iterator[None]:
    """Have signals wait: one that came while a node is being started would leave it to nobody."""
    came: list[int] = []
    before = {
        number: signal.signal(number, lambda number, _frame: came.append(number))
        for number in _stopping()
    }
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)
    if came:
        raise _Stopped


def _stop_cluster(cluster: LocalCluster) -> None:
    """Stop every node; a second Ctrl-C kills them."""
    try:
        cluster.stop()
    except _Stopped:
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        cluster.kill()


def _shown(folder: Path) -> str:
    return str(folder) if folder.is_absolute() else f"./{folder}"


def _announce(cluster: LocalCluster, leader_address: str, seconds: float) -> None:
    """Say where everything is; the last line says what to try."""
    places = [
        f"{node.plan.name}  {node.plan.client_address}"
        + ("  leader" if node.plan.client_address == leader_address else "")
        for node in cluster.nodes
    ]
    for start in range(0, len(places), 3):
        click.echo("  " + "    ".join(places[start : start + 3]))
    http = cluster.nodes[0].plan.http_address
    command = f"{_coordctl()} lock deploy{_endpoints_option(cluster)} -- echo it is mine"
    click.echo(f"ready in {seconds:.1f} s    console: http://{http}    try: {command}")


def _endpoints_option(cluster: LocalCluster) -> str:
    """Return what has coordctl find this cluster, if it would not by itself."""
    addresses = [node.plan.client_address for node in cluster.nodes]
    by_itself = os.environ.get(ENDPOINTS_VARIABLE) or DEFAULT_ENDPOINTS
    found = addresses[0] in by_itself.split(",")
    return "" if found else f" --endpoints {','.join(addresses)}"


def _coordctl() -> str:
    """Return how a person here calls coordctl: by its name if that finds it, else by its path."""
    beside = Path(sys.executable).parent / "coordctl"
    found = shutil.which("coordctl")
    if found and Path(found).resolve() == beside.resolve():
        return "coordctl"
    return os.path.relpath(beside)


def _watch_over(cluster: LocalCluster) -> None:
    """Report each death, and do what is asked through the pipe, for ever."""
    while True:
        select.select([cluster.control], [], [], LOOK_S)
        for action, node in cluster.requests():
            with _undisturbed():
                cluster.act(action, node)
            _tell(f"{node.plan.name}: {action} · now {node.state}")
        for node, code in cluster.deaths():
            _tell(
                f"{node.plan.name} ended with exit code {code}; see {node.plan.log_path}; "
                f"start it again: {_coordctl()} dev{_folder_option(cluster)} "
                f"restart {node.plan.name}"
            )


def _folder_option(cluster: LocalCluster) -> str:
    """Return what has the commands mean this cluster, if they would mean another."""
    is_meant = cluster.folder == FOLDER.absolute()
    return "" if is_meant else f" --data-dir {shlex.quote(str(cluster.folder))}"


def _tell(text: str) -> None:
    """Print a line, if anybody takes it: the nodes outlive that reader too."""
    with suppress(OSError):
        click.echo(text)


def _breaker(action: str, line: str) -> click.Command:
    """Return the command that has the running cluster do `action`."""

    def do(node: str) -> None:
        folder = click.get_current_context().find_object(Path)
        assert folder is not None, "the group has put it there"
        try:
            name = leader_of(folder) if node == "leader" else node
            state = localcluster.ask(folder, action, name)
            if action == "restart":
                wait_until_back(folder, name)
            click.echo(f"{name} is {state}")
        except (DevError, BlockingError, OSError) as error:
            raise click.ClickException(str(error)) from error

    return click.Command(
        action, callback=do, params=[click.Argument(["node"])], help=line, short_help=line
    )


for _action, _line in (
    ("kill", "Kill a node: SIGKILL, as if it had crashed."),
    ("stop", "Stop a node in order: SIGTERM."),
    ("pause", "Freeze a node: SIGSTOP, as if its machine hung."),
    ("resume", "Let a frozen node go on."),
    ("restart", "Start a node, after stopping it if it runs; return when it takes connections."),
):
    dev.add_command(_breaker(_action, _line))

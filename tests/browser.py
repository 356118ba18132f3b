"""A headless Chromium that a test steers, by the protocol of its developer tools."""

from __future__ import annotations

import asyncio
import json
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import aiohttp

from coordsvc.cli.heir import Heir

BROWSER = shutil.which("chromium") or shutil.which("google-chrome")
ALONE = (
    *("--headless", "--no-sandbox", "--disable-gpu", "--no-first-run"),
    *("--disable-background-networking", "--disable-component-update", "--disable-sync"),
)
PATIENCE_S = 60.0


class Tab:
    """One page."""

    def __init__(self, socket: aiohttp.ClientWebSocketResponse[bool]) -> None:
        self._socket = socket

    async def value(self, expression: str) -> object:
        """Return what a script comes to; promises are waited for."""
        how = {"expression": expression, "returnByValue": True, "awaitPromise": True}
        await self._socket.send_json({"id": 1, "method": "Runtime.evaluate", "params": how})
        answer = await self._socket.receive_json(timeout=PATIENCE_S)
        result = answer.get("result", {})  # there is none while a page is being replaced
        assert "exceptionDetails" not in result, result
        return result.get("result", {}).get("value")

    async def until(self, expression: str) -> None:
        """Return when a script comes to something true."""
        async with asyncio.timeout(PATIENCE_S):
            while not await self.value(f"Boolean({expression})"):
                await asyncio.sleep(0.02)

    async def text(self, selector: str) -> str:
        """Return the text within an element."""
        return str(await self.value(_text(selector)))

    async def until_shown(self, selector: str, text: str) -> None:
        """Return when `text` is within an element."""
        await self.until(f"{_text(selector)}?.includes({json.dumps(text)})")

    async def click(self, selector: str) -> None:
        """Click on an element, as soon as it is there."""
        await self.until(_element(selector))
        await self.value(f"{_element(selector)}.click()")


def _element(selector: str) -> str:
    return f"document.querySelector({json.dumps(selector)})"


def _text(selector: str) -> str:
    return f"{_element(selector)}?.textContent"


@asynccontextmanager
async def opened(address: str, profile: Path) -> AsyncIterator[Tab]:
    """Start a browser at `address`, which keeps its files in `profile`; kill it afterwards."""
    assert BROWSER is not None
    command = (BROWSER, *ALONE, "--remote-debugging-port=0", f"--user-data-dir={profile}", address)
    heir = Heir()
    process = await asyncio.create_subprocess_exec(
        *command, stderr=asyncio.subprocess.DEVNULL, process_group=heir.new_group()
    )
    try:
        async with aiohttp.ClientSession() as http:
            async with asyncio.timeout(PATIENCE_S):
                while not (steered_at := await _tab_in(http, profile)):
                    await asyncio.sleep(0.05)
            async with http.ws_connect(steered_at) as socket:
                yield Tab(socket)
    finally:
        heir.end_group()
        await process.wait()
        with suppress(FileNotFoundError):  # the one thing that it keeps outside of its profile
            shutil.rmtree((profile / "SingletonSocket").readlink().parent)


async def _tab_in(http: aiohttp.ClientSession, profile: Path) -> str:
    """Return where the page is steered; nothing before there is one."""
    told = profile / "DevToolsActivePort"
    port, whole, _ = (told.read_text() if told.exists() else "").partition("\n")
    if not whole:
        return ""
    async with http.get(f"http://127.0.0.1:{port}/json") as response:
        pages = [each for each in await response.json() if each["type"] == "page"]
    return str(pages[0]["webSocketDebuggerUrl"]) if pages else ""

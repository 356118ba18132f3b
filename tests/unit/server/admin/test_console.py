"""The web console: what it is made of, what its browser lets it do, and what it makes of names."""

from __future__ import annotations

import json
import re
import shutil
import subprocess

import pytest

from coordsvc.base.vocabulary import ops
from coordsvc.server.admin.console import FOLDER, TYPES
from tests import browser

FILES = {file.name: file.read_text(encoding="utf-8") for file in FOLDER.iterdir()}
SCRIPTS = {name: text for name, text in FILES.items() if name.endswith(".js")}
BYTES_MAX = 100_000
MARKUP = re.compile(r"innerHTML|outerHTML|insertAdjacentHTML|document\.write|DOMParser|eval\(")
ELSEWHERE = re.compile(r"https?://(?!www\.w3\.org/2000/svg)|@import|url\(")
ASKED = re.compile(r'["`]((?:v1/|commands/|readyz)[\w/]*)')
ROOMS = re.compile(r'\bat\("(\w+)"')


async def test_each_file_is_answered_as_what_it_is(node):
    for name, text in FILES.items():
        response = await node.http.get(f"/console/{name}")
        assert (response.status, await response.text()) == (200, text)
        assert response.content_type == TYPES[name[name.index(".") :]]
        assert response.headers["Cache-Control"] == "no-store", "an upgrade shows at once"
    for name in ("none.js", "..%2Fsite.py", "%2Fetc%2Fpasswd"):
        assert (await node.http.get(f"/console/{name}")).status == 404


async def test_the_page_may_run_its_own_files_and_nothing_else_may_run_anything(node):
    page, other = await node.http.get("/"), await node.http.get("/commands")
    policy = page.headers["Content-Security-Policy"]
    assert policy.startswith("default-src 'none'; script-src 'self';")
    assert "unsafe" not in policy
    assert "script-src" not in other.headers["Content-Security-Policy"]


async def test_what_the_page_links_and_asks_is_there(node):
    links = re.findall('(?:href|src)="(.*?)"', FILES["index.html"])
    assert {"v1/cluster", "v1/tree?children", "metrics", "commands"} <= set(links)
    asked = {place for text in SCRIPTS.values() for place in ASKED.findall(text)} - {"v1/"}
    rooms = {f"v1/{room}" for text in SCRIPTS.values() for room in ROOMS.findall(text)}
    assert asked >= {"v1/locks", "v1/sessions/", "readyz", "commands/monitor"}
    assert rooms == {"v1/tree", "v1/node", "v1/locks"}
    for place in (*links, *asked, *rooms):
        response = await node.http.get("/" + place.rstrip("/"))
        assert response.status != 404, place
    for text in SCRIPTS.values():
        assert set(re.findall(r'from "\./(.*?)"', text)) <= SCRIPTS.keys()


def test_it_is_small_and_needs_nothing_from_elsewhere():
    assert sum(len(text.encode()) for text in FILES.values()) <= BYTES_MAX
    assert not [name for name, text in FILES.items() if ELSEWHERE.search(text)]


def test_no_script_makes_markup_of_a_text():
    assert not [name for name, text in SCRIPTS.items() if MARKUP.search(text)]


@pytest.fixture(scope="module")
def evaluated(tmp_path_factory):
    """Return what functions of the page say, by Node.js."""
    if shutil.which("node") is None:
        pytest.skip("needs node")
    folder = tmp_path_factory.mktemp("page")
    shutil.copytree(FOLDER, folder, dirs_exist_ok=True)
    (folder / "package.json").write_text('{"type": "module"}')

    def evaluated(module, *expressions):
        script = (
            f"import * as it from {json.dumps(str(folder / module))};"
            f"console.log(JSON.stringify([{','.join(expressions)}]))"
        )
        command = ["node", "--input-type=module", "-e", script]
        return json.loads(subprocess.run(command, capture_output=True, check=True).stdout)

    return evaluated


def test_data_is_shown_as_it_is(evaluated):
    text = '{"a":12345678901234567890,"b":[1.0,{}],"c":"{\\"x\\": [,"}'
    shown, *rest = evaluated(
        "values.js",
        f"it.indented({json.dumps(text)})",
        "it.indented('[1,')",
        "it.indented('12')",
        "it.indented('['.repeat(3000) + ']'.repeat(3000))",
        "it.visible('a\\u202eb\\n\\u0000')",
        "it.hex(it.bytesOf({value: 'AP9B', encoding: 'base64'})).split(/ {2,}/)",
    )
    assert json.loads(shown) == json.loads(text)
    assert shown.splitlines()[1:4] == ['  "a": 12345678901234567890,', '  "b": [', "    1.0,"]
    assert rest == [None, None, None, "a\\u202eb\n\\u0000", ["000000", "00 ff 41", "..A"]]


def test_a_path_survives_addresses_and_shells(evaluated):
    path = "/it's $(rm) #?&%2F/ü "
    link, back, word = evaluated(
        "places.js",
        f"it.linkTo({json.dumps(path)})",
        f"it.pathIn(it.linkTo({json.dumps(path)}))",
        f"it.quoted({json.dumps(path)})",
    )
    assert link.isascii()
    assert back == path
    assert subprocess.check_output(["sh", "-c", f"printf %s {word}"], text=True) == path


def test_an_address_with_dots_names_no_node(evaluated):
    paths = ("/prod/../x", "/x/.", "/x/%2E%2E", "/x/...", "/.x/y..")
    named = evaluated("places.js", *(f"it.pathIn('#{path}')" for path in paths))
    assert named == ["/", "/", "/", "/x/...", "/.x/y.."]


def test_the_verdict_counts_who_may_fail(evaluated):
    def cluster(*up, leader="n1", view="leader", **last):
        members = [
            {"id": f"n{n}", "role": "follower", "up": one, "lag": 0} | (last if n == 3 else {})
            for n, one in enumerate(up, 1)
        ]
        quorum = len(up) // 2 + 1
        return json.dumps(
            {"leader": leader, "view": view, "quorum": quorum, "members": members, "node": "n1"}
        )

    disk = json.dumps("[+]leader ok\n[-]log the disk is slow\nnot ok\n")
    well, less, unknown, none, slow, late, stuck, waiting = evaluated(
        "verdict.js",
        f"it.verdict({cluster(True, True, True)}, '')",
        f"it.verdict({cluster(True, True, False)}, '')",
        f"it.verdict({cluster(True, True, None)}, '')",
        f"it.verdict({cluster(True, None, None, leader=None, view='local')}, '')",
        f"it.verdict({cluster(True, True, True)}, {disk})",
        f"it.verdict({cluster(True, True, True, lag=20_000)}, '')",
        f"it.verdict({cluster(True, True, True, lag_ms=3_000)}, '')",
        f"it.verdict({cluster(True, False, True, lag_ms=3_000)}, '')",
    )
    assert (well["level"], well["text"]) == (
        "well",
        "All 3 members are up. One may fail, and all goes on.",
    )
    assert (less["level"], less["text"]) == (
        "care",
        "2 of 3 members are up. If another fails, nothing can be changed.",
    )
    assert less["more"] == ["n3 has not been heard from for 3 s or more."]
    assert (unknown["level"], unknown["text"]) == (less["level"], less["text"])
    assert none["level"] == "bad"
    assert (slow["level"], slow["more"]) == ("care", ["n1 is not ready: the disk is slow."])
    assert (late["level"], late["more"]) == ("care", ["n3 is 20,000 entries behind."])
    assert stuck["more"] == ["n3 has not confirmed what was written 3 s or more ago."]
    assert stuck["text"] == late["text"]
    assert (waiting["level"], waiting["word"]) == ("bad", "Writes wait")
    assert late["text"] == "All 3 members are up. If another fails, nothing can be changed."


# From now on what is asked at an address with `held` in it waits for `go()`.
SLOW_NODE = """{
  const real = fetch;
  const waiting = [];
  Object.assign(window, { held: null, asked: [], waiting });
  window.fetch = async (place, options) => {
    asked.push(`${options.method ?? "GET"} ${place}`);
    if (held && place.includes(held)) await new Promise((go) => waiting.push(go));
    return real(place, options);
  };
  window.go = () => { held = null; waiting.splice(0).forEach((one) => one()); };
}"""
DOES, CANCEL = "dialog .danger", "dialog .choices [type=button]"
DATA = "#node-view .content"


@pytest.mark.slow
@pytest.mark.skipif(browser.BROWSER is None, reason="needs chromium")
class TestInABrowser:
    @pytest.fixture
    async def tab(self, node, tmp_path):
        (tmp_path / "browser").mkdir()
        async with browser.opened(str(node.http.make_url("/")), tmp_path / "browser") as tab:
            await tab.until_shown("#state", "Healthy")
            await tab.value(SLOW_NODE)
            yield tab

    @pytest.fixture
    async def locks(self, node, tab):
        """Have two locks held and shown; return the selectors of their buttons."""
        session = await node.open_session()
        for path in ("/a", "/b"):
            await node.acquire(path, session)
        await tab.until_shown("#locks", "/b")
        return [f"#locks tbody:nth-of-type({number}) button" for number in (1, 2)]

    async def test_hostile_names_and_data_are_shown_as_text(self, node, tab):
        hostile = "<img src=x onerror=document.title=1>"
        await node.create(f"/{hostile}", hostile.encode())
        await node.acquire("/lock", await node.open_session(hostile), note=hostile)
        await tab.value("location.hash = '#/%3Cimg%20src=x%20onerror=document.title=1%3E'")
        for place in ("#tree", "#node-title", "pre", "#changes", ".who", ".note", "#sessions"):
            await tab.until_shown(place, hostile)
        assert await tab.value("document.querySelectorAll('img').length") == 0

    async def test_a_lock_is_broken_after_a_linearizable_look(self, node, tab, locks):
        await tab.click(locks[0])
        await tab.click(DOES)
        await tab.until("!document.querySelector('dialog').open")
        asked = [each for each in await tab.value("asked") if "v1/locks/" in each]
        assert asked == ["GET v1/locks/a", "POST v1/locks/a/break"]
        assert list(node.machine.locks.by_path) == ["/b"]

    async def test_a_lock_on_the_root_is_broken(self, node, tab):
        await node.acquire("/", await node.open_session("rooted"))
        await tab.until_shown("#locks", "rooted")
        await tab.click("#locks button")
        await tab.click(DOES)
        await tab.until("!document.querySelector('dialog').open")
        assert not node.machine.locks.by_path

    async def test_a_lock_that_passes_on_after_that_look_is_left_alone(self, node, tab, locks):
        await node.acquire("/a", await node.open_session("next"))
        await tab.value("held = 'v1/locks/a/break'")
        await tab.click(locks[0])
        await tab.click(DOES)
        await tab.until("asked.includes('POST v1/locks/a/break')")
        await node.do(ops.BREAK, "/a", "")
        await tab.value("go()")
        await tab.until_shown("dialog .refusal", "does not hold")
        assert node.machine.locks.by_path["/a"].holders

    async def test_who_is_not_listed_is_counted_and_can_lose_a_lock(self, node, tab, monkeypatch):
        monkeypatch.setattr("coordsvc.server.admin.locks.LISTED_MAX", 1)
        session = await node.open_session()
        for shared in (True, True, True, False, False):
            await node.do(ops.ACQUIRE, "/l", shared, True, 0, "", session=session)
        await tab.until_shown("#locks", "1 more wait")
        assert "2 more share it" in await tab.text("#locks")
        await tab.click("#locks button")
        assert "tester and 2 more. tester gets it next; 2 wait" in await tab.text("dialog")
        await tab.click(DOES)
        await tab.until("!document.querySelector('dialog').open")
        assert len(node.machine.locks.by_path["/l"].queue) == 1

    @pytest.mark.parametrize("passes_on", [False, True])
    async def test_what_was_cancelled_does_nothing_later(self, node, tab, locks, passes_on):
        await tab.value("held = 'v1/locks/a'")
        for button in (locks[0], DOES, CANCEL, locks[1]):
            await tab.click(button)
        if passes_on:
            await node.do(ops.BREAK, "/a", "")
        await tab.value("go(); asked.length = 0")
        await tab.until("asked.filter((one) => one.includes('v1/cluster')).length >= 2")
        assert not [each for each in await tab.value("asked") if each.startswith("POST")]
        assert await tab.text("dialog[open] h2") == "Break /b?"

    @pytest.mark.parametrize("then", ["another session", "a lock", "another session, cancelled"])
    async def test_a_late_answer_asks_no_question(self, node, tab, locks, then):
        first = await node.open_session("first")
        await node.open_session("second")
        await tab.until_shown("#sessions", "second")
        await tab.value(f"held = 'v1/sessions/{first}'")
        await tab.click("#sessions tr:nth-last-child(2) button")
        await tab.until("waiting.length === 1")
        await tab.click(locks[0] if then == "a lock" else "#sessions tr:last-child button")
        await tab.until("document.querySelector('dialog').open")
        if then.endswith("cancelled"):
            await tab.click(CANCEL)
        await tab.value("go(); asked.length = 0")
        await tab.until("asked.filter((one) => one.includes('v1/cluster')).length >= 2")
        assert "first" not in await tab.text("dialog h2")

    async def test_a_token_that_no_header_takes_is_asked_for_again(self, tab, locks):
        await tab.value("import('./console/asking.js').then((it) => it.useToken('a\\u200b'))")
        await tab.click(locks[0])
        await tab.click(DOES)
        await tab.until_shown("dialog .refusal", ".")
        assert await tab.text("dialog .refusal") == "That is not the admin token."

    async def test_no_node_is_shown_with_the_data_of_the_last(self, node, tab):
        await node.create("/a", b"first")
        await tab.value("location.hash = '#/a'")
        await tab.until_shown(DATA, "first")
        await tab.value("held = 'v1/tree/b'; location.hash = '#/b'")
        await tab.until_shown("#node-title", "/b")
        assert await tab.text(DATA) == ""

    async def test_another_cluster_at_the_same_revision_shows_in_time(self, node, tab):
        await node.create("/a", b"old")
        await tab.value("location.hash = '#/a'")
        await tab.until_shown(DATA, "old")
        await tab.value("asked.length = 0")
        await tab.until("asked.filter((one) => one.includes('v1/cluster')).length >= 3")
        there = node.machine.tree.nodes["/a"]
        there.data, there.mtime = b"new", there.mtime + 1
        await tab.until_shown(DATA, "new")

"""Certificates that are replaced while a node runs."""

import asyncio
import shutil
import ssl
import time
from math import inf

import pytest

from coordsvc.base.errors import SetupError
from coordsvc.base.ports import SilentLogger
from coordsvc.server.certificates import DAY_S, SHARED_CA, SOON_S, Certificates, Renewed
from coordsvc.server.settings.config import resolve
from tests.certificates import authority, signed
from tests.unit.server.ends import Listening


@pytest.fixture
def files(tmp_path):
    one, two = tmp_path / "one", tmp_path / "two"
    one.write_text("a")
    two.write_text("a")
    return one, two


def renewed(files, log=None):
    """Make a text of both files, which have to be equal."""

    def make():
        one, two = (file.read_text() for file in files)
        if one != two:
            raise SetupError(f"{one} is not {two}")
        return one

    return Renewed(make, files, log or SilentLogger())


async def test_files_are_read_anew_once_they_have_changed_and_rest(files):
    made = renewed(files)
    await made.look()
    assert made.current == "a"
    for file in files:
        file.write_text("bb")
    await made.look()
    assert made.current == "a", "who writes them may not be done"
    await made.look()
    assert made.current == "bb"


async def test_one_file_after_the_other_is_no_cause_for_alarm(files):
    made = renewed(files, log := Listening())
    for file in files:
        file.write_text("bb")
        await made.look()
    await made.look()
    assert made.current == "bb"
    assert log.warnings == []


async def test_what_cannot_be_used_is_told_once_and_the_old_stays_in_force(files):
    made = renewed(files, log := Listening())
    files[0].write_text("bb")
    for _ in range(4):
        await made.look()
    assert made.current == "a"
    ((_, fields),) = log.warnings
    assert fields["reason"] == "bb is not a"
    files[1].write_text("bb")
    for _ in range(2):
        await made.look()
    assert made.current == "bb"


async def test_files_are_tried_again_when_only_their_rights_have_changed(files):
    made = Renewed(lambda: files[0].stat().st_mode & 0o777, files, SilentLogger())
    before = files[0].stat().st_ctime_ns
    while files[0].stat().st_ctime_ns == before:  # the clock of files is coarse
        files[0].chmod(0o440)
    for _ in range(2):
        await made.look()
    assert made.current == 0o440


async def test_one_that_has_expired_does_not_take_the_place_of_one_that_has_not(files, monkeypatch):
    made = renewed(files, log := Listening())
    monkeypatch.setattr("coordsvc.server.certificates.end_of", lambda _: time.time() - 1)
    for file in files:
        file.write_text("bb")
    for _ in range(2):
        await made.look()
    ((_, fields),) = log.warnings
    assert (made.current, made.end_s, fields["reason"]) == ("a", inf, f"{files[0]}: has expired")


async def test_a_link_to_another_folder_replaces_all_at_once(tmp_path):
    """As Kubernetes does it: times and sizes may be the same."""
    for name in "ab":
        (tmp_path / name).mkdir()
        (tmp_path / name / "file").write_text(name)
    current = tmp_path / "current"
    current.symlink_to("a")
    made = renewed((current / "file",) * 2)
    current.unlink()
    await made.look()
    current.symlink_to("b")
    for _ in range(2):
        await made.look()
    assert made.current == "b"


async def test_it_looks_by_itself(files):
    made = renewed(files)
    await made.close()
    made.start(every_s=0.001)
    for file in files:
        file.write_text("bb")
    async with asyncio.timeout(5):
        while made.current != "bb":
            await asyncio.sleep(0.001)
    await made.close()


def settings(**flags):
    given = {name.replace("_", "-"): str(value) for name, value in flags.items()}
    return resolve(flags=given, environment={}).settings


async def test_each_port_has_its_own(tmp_path):
    ca = authority(tmp_path)
    old, new = (signed(tmp_path, ca, name, f"/CN={name}") for name in ("old", "new"))
    both = tmp_path / "both.pem"
    both.write_bytes(old.certificate.read_bytes() + old.key.read_bytes())
    given = settings(
        tls_client_address="127.0.0.1:1",
        tls_certificate_file=both,
        peer_tls="required",
        peer_tls_certificate_file=old.certificate,
        peer_tls_key_file=old.key,
        peer_tls_ca_file=ca.certificate,
    )
    made = Certificates(given, SilentLogger())
    clients, members = made.clients, made.members
    assert clients.current.verify_mode == ssl.CERT_NONE
    assert members.current.accepts.verify_mode == ssl.CERT_REQUIRED
    assert members.current.dials.check_hostname
    before = members.current
    for file, by in zip(old, new, strict=True):
        shutil.copy(by, file)
    for _ in range(2):
        await members.look()
        await clients.look()
    assert members.current is not before


@pytest.mark.parametrize("is_shared", [True, False])
async def test_it_is_told_if_a_client_could_be_a_member(tmp_path, is_shared):
    ca, other = authority(tmp_path), authority(tmp_path, "other")
    pair = signed(tmp_path, ca, "a", "/CN=a")
    signers = tmp_path / "signers.pem"
    signers.write_bytes(other.certificate.read_bytes() + ca.certificate.read_bytes() * is_shared)
    given = settings(
        tls_client_address="127.0.0.1:1",
        tls_certificate_file=pair.certificate,
        tls_key_file=pair.key,
        tls_client_ca_file=signers,
        tls_client_certificates="required",
        peer_tls="required",
        peer_tls_certificate_file=pair.certificate,
        peer_tls_key_file=pair.key,
        peer_tls_ca_file=ca.certificate,
    )
    made = Certificates(given, log := Listening())
    made.start()
    await made.close()
    doubts = [fields["reason"] for event, fields in log.warnings if "doubtful" in event]
    assert doubts == [SHARED_CA] * is_shared


def test_without_tls_there_are_none():
    made = Certificates(settings(), SilentLogger())
    assert made.clients is made.members is made.http is made.peer_tls() is None
    assert made.first_end_s == inf


def test_a_node_does_not_begin_with_files_that_cannot_be_used(tmp_path):
    given = settings(
        peer_tls="optional", peer_tls_certificate_file=tmp_path / "no", peer_tls_ca_file=tmp_path
    )
    with pytest.raises(SetupError, match="no certificate with its key"):
        Certificates(given, SilentLogger())


async def test_http_takes_the_certificate_of_clients_or_of_members_unless_it_has_its_own(tmp_path):
    ca = authority(tmp_path)
    own, clients, members = (signed(tmp_path, ca, name, f"/CN={name}") for name in "abc")
    given = {}
    for prefix, pair in (("peer_tls", members), ("tls", clients), ("http_tls", own)):
        given |= {f"{prefix}_certificate_file": pair.certificate, f"{prefix}_key_file": pair.key}
        made = Certificates(
            settings(http_tls="true", http_tls_ca_file=ca.certificate, **given), log := Listening()
        )
        made.tell_of_ends(time.time())
        assert [fields["file"] for _, fields in log.warnings] == [str(pair.certificate)]


async def test_what_expires_soon_is_told_until_it_is_replaced(tmp_path, monkeypatch):
    ca = authority(tmp_path)
    pair = signed(tmp_path, ca, "old", "/CN=a")
    given = settings(http_tls="true", tls_certificate_file=pair.certificate, tls_key_file=pair.key)
    made = Certificates(given, log := Listening())
    end_s = made.first_end_s
    assert end_s == pytest.approx(time.time() + 2 * DAY_S, abs=600)
    for now_s in (end_s - SOON_S - 1, end_s - SOON_S + 1, end_s + 1):
        made.tell_of_ends(now_s)
    assert [event for event, _ in log.warnings] == [
        "certificate expires soon", "certificate has expired",
    ]  # fmt: skip
    monkeypatch.setattr("tests.certificates.DAYS", "90")
    for file, by in zip(pair, signed(tmp_path, ca, "new", "/CN=a"), strict=True):
        shutil.copy(by, file)
    for _ in range(2):
        await made.http.look()
    made.tell_of_ends(end_s)
    assert (made.first_end_s > end_s, len(log.warnings)) == (True, 2)


async def test_a_node_tells_when_it_starts(tmp_path):
    ca = authority(tmp_path)
    pair = signed(tmp_path, ca, "a", "/CN=a")
    given = settings(http_tls="true", tls_certificate_file=pair.certificate, tls_key_file=pair.key)
    made = Certificates(given, log := Listening())
    made.start()
    await asyncio.sleep(0)
    await made.close()
    assert [fields["days_left"] for _, fields in log.warnings] == [1]

"""When certificates expire, as openssl has it too."""

from __future__ import annotations

import ssl
import subprocess
from math import inf

import pytest

from coordsvc.server.tls.expiry import end_of
from tests.certificates import authority, signed


@pytest.mark.parametrize("days", ["1", "20000"])
def test_a_certificate_says_when_it_expires(tmp_path, monkeypatch, days):
    """From 2050 on it says so in another form."""
    monkeypatch.setattr("tests.certificates.DAYS", days)
    pair = signed(tmp_path, authority(tmp_path), "node", "/CN=node")
    command = ["openssl", "x509", "-noout", "-enddate", "-in", pair.certificate]
    told = subprocess.run(command, check=True, capture_output=True, text=True).stdout
    end_s = ssl.cert_time_to_seconds(told.strip().removeprefix("notAfter="))
    assert end_of(pair.certificate) == end_s
    chain = tmp_path / "chain.pem"
    chain.write_bytes(pair.key.read_bytes() + pair.certificate.read_bytes() + b"\xff\n")
    assert end_of(chain) == end_s


@pytest.mark.parametrize(
    "text", ["", "-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----"]
)
def test_what_is_no_certificate_never_expires(tmp_path, text):
    file = tmp_path / "node.pem"
    assert end_of(file) == inf
    file.write_text(text)
    assert end_of(file) == inf

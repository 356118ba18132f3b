"""Reads zoo.cfg and the files it names."""

from __future__ import annotations

import codecs
import socket
from pathlib import Path
from typing import Final

from coordsvc.base.errors import SetupError
from coordsvc.server.settings.zoocfg.properties import parse
from coordsvc.server.settings.zoocfg.translation import Translation, translate

MYID: Final = "myid"
ZOOKEEPER_DATA: Final = "version-2"
_MEMBER_KEYS: Final = ("server.", "group.", "weight.")


def read(file: Path) -> Translation:
    """Read a zoo.cfg, its dynamic file, and myid.

    Raises:
        SetupError: a file cannot be read.

    """
    pairs = parse(_text_of(file))
    dynamic = pairs.get("dynamicConfigFile")
    faults: list[str] = []
    if dynamic is not None:
        faults = [
            f"{name} belongs into the file that dynamicConfigFile names"
            for name in pairs
            if name.startswith(_MEMBER_KEYS)
        ]
        pairs |= parse(_text_of(Path(dynamic)))
        pairs.pop("version", None)
    folder = Path(pairs["dataDir"]) if "dataDir" in pairs else None
    my_id = _my_id_in(folder) if folder is not None else None
    result = translate(pairs, my_id=my_id, hostname=socket.gethostname())
    result.faults[:0] = faults
    if folder is not None and (folder / ZOOKEEPER_DATA).exists():
        result.warn(
            f"{folder / ZOOKEEPER_DATA} holds the data of a ZooKeeper server, which are not read: "
            "copy them from a running ZooKeeper"
        )
    return result


def _text_of(file: Path) -> str:
    try:
        return _decoded(file.read_bytes())
    except OSError as error:
        raise SetupError(f"{file}: cannot be read: {error.strerror}") from error
    except UnicodeDecodeError as error:
        raise SetupError(f"{file}: is not text: {error}") from error


def _decoded(data: bytes) -> str:
    """Return UTF-8, or else Latin-1, in which Java reads such files; UTF-16 is neither."""
    try:
        return data.decode()
    except UnicodeDecodeError:
        if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
            raise
        return data.decode("latin-1")


def _my_id_in(folder: Path) -> str | None:
    file = folder / MYID
    return _text_of(file).strip() if file.exists() else None

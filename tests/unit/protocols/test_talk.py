"""What the runtime sends for: a conversation in any language."""

import inspect

import pytest

from coordsvc.protocols.native.conversation import NativeConversation
from coordsvc.protocols.talk import Talk
from coordsvc.protocols.zookeeper.conversation import ZooKeeperConversation
from coordsvc.replica.ports import Client


@pytest.mark.parametrize("language", [NativeConversation, ZooKeeperConversation])
def test_each_language_has_it(language):
    mine = inspect.signature(language.data_to_send)
    assert mine == inspect.signature(Talk.data_to_send)
    assert {Talk, Client} < set(language.__mro__), "compiled, it would be called by name"
    conversation, connection, *ports = language.__mro__
    own = {*vars(conversation), *vars(connection)}
    for port in ports:
        inherited = {name for name in vars(port) if not name.startswith("_")} - own
        assert not inherited, "these would do nothing, and nobody be told"
    assert connection.__name__ == "Connection"
    assert "told" in connection.__slots__
    assert not language.__dictoffset__, "each connection would have a dictionary"
    assert language.__hash__ is object.__hash__, "a conversation is itself and equals no other"

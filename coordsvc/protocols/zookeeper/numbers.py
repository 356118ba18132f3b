"""The numbers of ZooKeeper's protocol: operations, errors, event types, permissions."""

from __future__ import annotations

from typing import Final

# Operations.
CREATE: Final = 1
DELETE: Final = 2
EXISTS: Final = 3
GET_DATA: Final = 4
SET_DATA: Final = 5
GET_ACL: Final = 6
SET_ACL: Final = 7
GET_CHILDREN: Final = 8
SYNC: Final = 9
PING: Final = 11
GET_CHILDREN2: Final = 12
CHECK: Final = 13
MULTI: Final = 14
CREATE2: Final = 15
RECONFIG: Final = 16
CHECK_WATCHES: Final = 17
REMOVE_WATCHES: Final = 18
CREATE_CONTAINER: Final = 19
CREATE_TTL: Final = 21
MULTI_READ: Final = 22
AUTH: Final = 100
SET_WATCHES: Final = 101
SASL: Final = 102
GET_EPHEMERALS: Final = 103
GET_ALL_CHILDREN_NUMBER: Final = 104
SET_WATCHES2: Final = 105
ADD_WATCH: Final = 106
WHO_AM_I: Final = 107
CLOSE_SESSION: Final = -11
ERROR: Final = -1
"""The type of a result in a multi that failed, and of its end."""

OP_NAMES: Final = {
    value: name.lower()
    for name, value in sorted(globals().items())
    if name.isupper() and type(value) is int and name != "ERROR"
}

# Transaction ids with a meaning of their own.
XID_EVENT: Final = -1
XID_PING: Final = -2
XID_AUTH: Final = -4

# Errors.
OK: Final = 0
SYSTEM_ERROR: Final = -1
RUNTIME_INCONSISTENCY: Final = -2
MARSHALLING_ERROR: Final = -5
UNIMPLEMENTED: Final = -6
BAD_ARGUMENTS: Final = -8
NEW_CONFIG_NO_QUORUM: Final = -13
RECONFIG_IN_PROGRESS: Final = -14
NO_NODE: Final = -101
NO_AUTH: Final = -102
BAD_VERSION: Final = -103
NO_CHILDREN_FOR_EPHEMERALS: Final = -108
NODE_EXISTS: Final = -110
NOT_EMPTY: Final = -111
SESSION_EXPIRED: Final = -112
INVALID_ACL: Final = -114
AUTH_FAILED: Final = -115
SESSION_MOVED: Final = -118
NOT_READ_ONLY: Final = -119
NO_WATCHER: Final = -121
RECONFIG_DISABLED: Final = -123
QUOTA_EXCEEDED: Final = -125

ERROR_NAMES: Final = {
    value: name.lower()
    for name, value in sorted(globals().items())
    if type(value) is int and value < 0 and not name.startswith(("XID_", "ERROR", "CLOSE_"))
}

# Types of events.
NODE_CREATED: Final = 1
NODE_DELETED: Final = 2
NODE_DATA_CHANGED: Final = 3
NODE_CHILDREN_CHANGED: Final = 4
SYNC_CONNECTED: Final = 3
"""The state in every event."""

# Flags of create.
PERSISTENT: Final = 0
EPHEMERAL: Final = 1
PERSISTENT_SEQUENTIAL: Final = 2
EPHEMERAL_SEQUENTIAL: Final = 3
CONTAINER: Final = 4
PERSISTENT_TTL: Final = 5
PERSISTENT_SEQUENTIAL_TTL: Final = 6

# Modes of addWatch, and types of removeWatches and checkWatches.
ADD_PERSISTENT: Final = 0
ADD_PERSISTENT_RECURSIVE: Final = 1
WATCHER_CHILDREN: Final = 1
WATCHER_DATA: Final = 2
WATCHER_ANY: Final = 3
WATCHER_PERSISTENT: Final = 4
WATCHER_PERSISTENT_RECURSIVE: Final = 5

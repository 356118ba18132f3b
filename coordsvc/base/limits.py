"""Every bound in the system, with its reason, and how they relate.

Some are not Final, because the simulator makes them small: a compiler writes what is Final into
the code, where nobody can make it smaller.
"""

from __future__ import annotations

from typing import Final

KIB: Final = 1024
MIB: Final = 1024 * KIB

# What one request may carry.
DATA_BYTES_MAX: Final = 1 * MIB  # of one node: small files, not a blob store
PATH_BYTES_MAX: Final = 4 * KIB
PATH_DEPTH_MAX: Final = 128  # recursion and events cost per level
FRAME_BYTES_MAX: Final = 4 * MIB  # of one client frame: a full transaction
FRAME_VALUES_MAX: Final = 131_072  # in one native request: the largest transaction has 119,000
TXN_OPS_MAX: Final = 1024
MULTI_OPS_MAX: Final = 32_768  # of a ZooKeeper multi, which its frame bounds to about as many
GUARDS_MAX: Final = 16
NOTE_BYTES_MAX: Final = 1 * KIB
CLIENT_NAME_BYTES_MAX: Final = 256
PASSWORD_BYTES_MAX: Final = 64
TTL_MS_MAX: Final = 2**40 - 1  # ZooKeeper's

# What one answer may carry.
PAGE_ITEMS_MAX: Final = 10_000
PAGE_BYTES_MAX: Final = 1 * MIB  # of a listing with data; at least one item is always sent
DELETE_NODES_MAX: Final = 10_000  # of all recursive deletes of an entry: it must stay short
DELETE_NODES_MAX_ONCE: Final = 100_000  # before version 6 of the state machine
CHANGES_WITH_PARENTS_MAX: Final = 10_000  # no missing parent is made by an entry with more

# The tree.
NODES_MAX: Final = 10_000_000  # some 5 GB of memory with small data, and minutes to start
NODES_UNSHARDED_MAX = 1_250_000  # a dict of so many is enlarged in a fraction of a second

# Sessions.
SESSION_TIMEOUT_MS_MIN: Final = 1_000
SESSION_TIMEOUT_MS_MAX: Final = 3_600_000
SESSIONS_MAX: Final = 100_000
EPHEMERALS_AT_ONCE_MAX = 10_000  # of a session that ends; of more, a portion goes with each tick
OWNED_CLOSED_AT_ONCE_MAX = 8  # ephemerals and claims of a session whose close never waits
OWNED_BEING_CLOSED_MAX = 4_000  # of the other sessions of one member, while their closes are logged
REPLIES_PER_SESSION_MAX: Final = 4_096  # remembered answers; the client's window is far smaller
REQUESTS_IN_FLIGHT_MAX: Final = 2_048  # of one connection; the next one is refused as overloaded

# Locks.
LOCK_QUEUE_MAX: Final = 10_000
LOCK_DELAY_MS_MAX: Final = 3_600_000
CLAIMS_PER_SESSION_MAX: Final = 10_000  # held or waited for

# What goes by itself.
CONTAINER_IDLE_MS: Final = 2_000  # how long an unused container stays
DUE_PER_TICK_MAX: Final = 1_000  # nodes and locks that one tick deals with; the rest comes next

# Cursors of paged listings, of one replica.
CURSORS_MAX: Final = 64
CURSOR_NAMES_MAX: Final = 2_000_000  # of all but the longest: some 16 MiB of references
CURSOR_CHANGES_MAX: Final = 10_000  # that a sorted list follows, before another is sorted

# Watches.
WATCHES_PER_CONNECTION_MAX: Final = 10_000
PATH_WATCHES_PER_CONNECTION_MAX: Final = 500_000  # ZooKeeper's have no bound, and are small
QUOTA_TEXT_BYTES_MAX = 256  # read for each write below a quota; four numbers take half
HISTORY_EVENTS_MAX = 10_000  # kept for watchers that come back
HISTORY_BYTES_MAX: Final = 16 * MIB  # of the data those events carry
STILL_NODES_MAX = 2_000  # of a subtree, looked at for a watch from before those events
TOLD_PER_ENTRY_MAX: Final = 100_000  # times that one entry's events are told: a fifth of a second
OUTBOX_BYTES_MAX: Final = 8 * MIB  # unsent bytes of one connection before its watches are cut
ANSWER_BYTES_PER_TURN_MAX: Final = 256 * KIB  # for one ZooKeeper client: names take long to list
LONG_ANSWER_BYTES_PER_TURN_MAX: Final = 512 * KIB  # for all clients of one language: up to 10 ms
BACKLOG_BYTES_PER_TURN_MAX: Final = 128 * KIB  # of ZooKeeper requests that piled up: 500 small ones
LISTINGS_BYTES_MAX: Final = 16 * MIB  # of names that are kept packed for ZooKeeper clients
LOOKS_MAX: Final = 50_000  # at locks, sessions and past events, for one connection at once

# Raft.
MEMBERS_MAX: Final = 31  # voters and learners
APPEND_BYTES_MAX: Final = 1 * MIB  # of one AppendRequest
APPEND_ENTRIES_MAX: Final = 8_192  # of one AppendRequest: what they cost beside their data
APPEND_CATCH_UP_ENTRIES = 1_024  # by so many one gains on the log: about 1 ms
APPENDS_IN_FLIGHT_MAX: Final = 256  # to one follower
APPENDS_IN_FLIGHT_BYTES_MAX: Final = 4 * MIB  # to one follower, before its answer
BATCH_BYTES_MAX: Final = 1 * MIB  # of one write to the log
PROPOSALS_BYTES_MAX: Final = 64 * MIB  # not yet committed; beyond it writes are refused
UNTHROTTLED_BYTES_MAX: Final = 16 * MIB  # of those, of ZooKeeper clients; more is not read yet
PASSED_ON_BYTES_MAX = 2 * MIB  # of those, at the leader or on the way to it; the rest wait
PASSED_ON_COMMANDS_MAX = 4_096  # likewise: so many bytes of tiny ones take seconds to apply
APPLIED_LAG_MAX = 10_000  # decided entries; a member with more to apply is not ready
PEER_FRAME_BYTES_MAX: Final = 16 * MIB
SNAPSHOT_CHUNK_BYTES = 256 * KIB
SNAPSHOT_CHUNKS_AT_ONCE_MAX: Final = 4  # from a busy leader: as much as one AppendRequest

# Disk.
SEGMENT_BYTES: Final = 16 * MIB
RECORD_BYTES_MAX: Final = 16 * MIB
SNAPSHOTS_KEPT: Final = 2
LOG_ENTRIES_KEPT_BEHIND: Final = 10_000  # on disk after a snapshot, and in memory; if short
LOG_BYTES_KEPT_BEHIND: Final = 16 * MIB  # in memory, of the data of entries that all have
SNAPSHOT_EVERY_BYTES: Final = 64 * MIB  # of log since the last one
LOG_BYTES_HELD_MAX: Final = 256 * MIB  # kept longer for a follower that is being caught up
SNAPSHOT_EVERY_ENTRIES: Final = 100_000
SNAPSHOT_QUIET_ENTRIES: Final = 5_000  # when little happens: a start applies so many in 40 ms
DISK_RESERVE_BYTES: Final = 64 * MIB  # with less room left, nothing that grows is taken

assert DATA_BYTES_MAX + PATH_BYTES_MAX < FRAME_BYTES_MAX
# A command is as long as a frame at most, or twice that: the ACLs of a ZooKeeper multi are written
# out. Who sends it is said in less than 128 KiB. So it always fits one peer frame, and one record.
assert APPEND_BYTES_MAX + 2 * FRAME_BYTES_MAX + 128 * KIB < PEER_FRAME_BYTES_MAX
assert BATCH_BYTES_MAX + 2 * FRAME_BYTES_MAX + 128 * KIB < RECORD_BYTES_MAX <= SEGMENT_BYTES
assert REQUESTS_IN_FLIGHT_MAX < REPLIES_PER_SESSION_MAX

"""The internal table of prepared transactions, and the encoding of its rows (docs/internals/formats.md).

The table is an ordinary one to the redo log, checkpoints and backups. No account has a privilege on it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

import msgpack

from aurora_mysql.catalog.model import INTERNAL_DATABASE, Column, ColumnType, Index, IndexPart, Table
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.xa.branch import MAX_PART_BYTES
from aurora_mysql.errors import VolumeFormatError
from aurora_mysql.redo.codec import decode_body, encode_changes, encode_commit
from aurora_mysql.redo.record import Commit, TableChange
from aurora_mysql.redo.values import pack_value, unpack_value

XA_TABLE_KEY = (INTERNAL_DATABASE, "xa_prepared")
XID_COLUMN = Column("xid", ColumnType("varbinary", 2 * MAX_PART_BYTES + 1), nullable=False)
#: Earlier releases read only the first format, which has no pieces.
_INLINE_FORMAT, _FORMAT = 1, 2
#: Keeps the redo record inside a row in one part.
_UNSPLIT_BYTES = 1 << 62
_LOCKS_PER_STEP = 1000

#: A resource of the lock manager, and the mode in which it is held.
HeldLock = tuple[tuple[Any, ...], LockMode]


@dataclass(frozen=True, slots=True)
class PreparedState:
    """The write set and the locks of a prepared transaction."""

    changes: Sequence[TableChange]
    locks: Sequence[HeldLock]
    #: A large transaction has this many pieces (pieces.py) instead of `changes`, and locks only on whole tables.
    piece_count: int = 0
    #: The ids of its tables with hidden keys, each with a key that is above those of its new rows.
    hidden_keys: Sequence[tuple[int, int]] = ()
    #: Replication has prepared this large transaction, and doesn't wait for its locks.
    shares_locks: bool = False


def define_xa_table(table_id: int) -> Table:
    columns = (
        XID_COLUMN,
        Column("format_id", ColumnType("bigint"), nullable=False),
        Column("state", ColumnType("longblob"), nullable=False),
    )
    return Table(table_id, *XA_TABLE_KEY, columns, (Index("PRIMARY", (IndexPart("xid"),), unique=True),))


def encode_record(changes: Sequence[TableChange], pause: Callable[[], None] = lambda: None) -> tuple[bytes, int]:
    """Return an unsplit redo record and its size before compression."""
    commit = Commit(changes=changes)
    (record,) = encode_commit(commit, encode_changes(changes, pause), part_bytes=_UNSPLIT_BYTES)
    return record, commit.size_bytes


def decode_record(record: bytes) -> Commit:
    return decode_body(record[1], record[2:])


def encode_state(state: PreparedState, pause: Callable[[], None]) -> tuple[bytes, int]:
    """Return the encoded state and its size before compression. `pause` is called between the steps."""
    record, size_bytes = encode_record(state.changes, pause)
    locks = []
    for start in range(0, len(state.locks), _LOCKS_PER_STEP):
        pause()
        locks.append(msgpack.packb(state.locks[start : start + _LOCKS_PER_STEP], default=_pack_key_value))
    is_large = state.piece_count or state.shares_locks
    large = (state.piece_count, state.hidden_keys, state.shares_locks) if is_large else ()
    fields = (_FORMAT if large else _INLINE_FORMAT, record, locks, *large)
    return msgpack.packb(fields), size_bytes + sum(map(len, locks))


def decode_state(data: bytes, pause: Callable[[], None]) -> tuple[PreparedState, int]:
    """Return a state and its size before compression. Raises VolumeFormatError if a newer version wrote it."""
    version, *fields = msgpack.unpackb(data)
    if version not in (_INLINE_FORMAT, _FORMAT):
        raise VolumeFormatError(f"a prepared transaction has format {version}; this version knows {_FORMAT}")
    record, packed_locks, *large = fields
    locks: list[HeldLock] = []
    for packed in packed_locks:
        pause()
        locks += msgpack.unpackb(packed, ext_hook=unpack_value, use_list=False)
    commit = decode_record(record)
    return PreparedState(commit.changes, locks, *large), commit.size_bytes + sum(map(len, packed_locks))


def _pack_key_value(value: object) -> msgpack.ExtType:
    # A statement may lock a key that no column could store. An equal Decimal names the same lock.
    return pack_value(Decimal(value) if isinstance(value, int) else value)

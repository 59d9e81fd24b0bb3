"""The names of the resources that can be locked, as Python and the core exchange them.

A name is a tuple of a kind and its values. Prepared XA transactions store these tuples, so the kinds must not change.
"""

from __future__ import annotations

from typing import Final, Literal

#: The normalized values of a primary key or of a unique index.
LockedKey = tuple[object, ...]


class LockKind:
    """The first item of a name. `Kind` in `core/native/src/locks/name.rs` lists the same kinds."""

    GLOBAL: Final = "global"
    SCHEMA: Final = "schema"
    NAMED: Final = "n"
    METADATA: Final = "m"
    TABLE: Final = "t"
    ROW: Final = "r"
    UNIQUE: Final = "u"
    #: Only the core creates these names, to list a table's gap locks.
    GAPS: Final = "g"
    INSERT_QUEUE: Final = "q"


UserLock = tuple[Literal["n"], str]
Resource = (
    tuple[Literal["global"]]
    | tuple[Literal["schema"]]
    | tuple[Literal["schema"], int | str]
    | tuple[Literal["schema"], str, str]
    | UserLock
    | tuple[Literal["m", "t", "g", "q"], int]
    | tuple[Literal["r"], int, LockedKey]
    | tuple[Literal["u"], int, str, LockedKey]
)

#: FLUSH TABLES WITH READ LOCK takes this lock.
GLOBAL_READ_LOCK: Final[Resource] = (LockKind.GLOBAL,)
#: This lock lets one schema change run at a time.
SCHEMA_LOCK: Final[Resource] = (LockKind.SCHEMA,)


def name_row_lock(table_id: int, key: LockedKey) -> Resource:
    """Name the lock on the row that has this primary key."""
    return LockKind.ROW, table_id, key


def name_unique_lock(table_id: int, index_name: str, values: LockedKey) -> Resource:
    """Name the lock on a value of a unique index."""
    return LockKind.UNIQUE, table_id, index_name, values


def name_table_lock(table_id: int) -> Resource:
    """Name the lock on all rows of a table."""
    return LockKind.TABLE, table_id


def name_metadata_lock(table_id: int) -> Resource:
    """Name the lock on a table's definition."""
    return LockKind.METADATA, table_id


def name_insert_queue_lock(table_id: int) -> Resource:
    """Name the lock that serializes the statements that read a table and then insert into it."""
    return LockKind.INSERT_QUEUE, table_id


def name_schema_change_lock(table_id: int) -> Resource:
    """Name the lock that serializes the schema changes of one table."""
    return LockKind.SCHEMA, table_id


def name_database_lock(database: str) -> Resource:
    """Name the lock that reserves the name of a database."""
    return LockKind.SCHEMA, database


def name_new_table_lock(database: str, name: str) -> Resource:
    """Name the lock that reserves the name of a new table or view."""
    return LockKind.SCHEMA, database, name


def name_user_lock(name: str) -> UserLock:
    """Name the lock of GET_LOCK, or one of PostgreSQL's advisory locks."""
    return LockKind.NAMED, name

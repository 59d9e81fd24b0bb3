"""System tables for transactions and locks: INNODB_TRX, data_locks, data_lock_waits and metadata_locks."""

from __future__ import annotations

import datetime as dt
import time
from typing import Any

from aurora_mysql.catalog.model import Catalog, ColumnType, Table
from aurora_mysql.catalog.values.converters import to_text
from aurora_mysql.core.lock_names import LockKind, Resource
from aurora_mysql.core.types import WRITE_MODES, LockEntry
from aurora_mysql.engine.client_session import NoSession
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.locks.report import count_held, list_locks, list_waits
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.visibility import check_can_see_sessions
from aurora_mysql.sql.statements.show.scan import Scan
from aurora_mysql.sql.statements.show.system_table_builders import (
    DATETIME,
    INFORMATION_SCHEMA,
    INT,
    LONGTEXT,
    PERFORMANCE_SCHEMA,
    SYS,
    UBIGINT,
    text,
    to_datetime,
)

_GAP_MODES = {"G": "X,GAP", "I": "X,INSERT_INTENTION"}
_METADATA_WAIT = "Waiting for table metadata lock"
#: MySQL's process list state for a wait, by the kind of the resource.
_WAITING_STATES = {
    LockKind.METADATA: _METADATA_WAIT,
    LockKind.SCHEMA: _METADATA_WAIT,
    LockKind.GLOBAL: "Waiting for global read lock",
    LockKind.NAMED: "User lock",
}


def list_waiting_states(engine: Engine) -> dict[int, str]:
    """Return the state of each session that waits for a lock other than InnoDB's, by session id."""
    requests = (wait.request for wait in list_waits(engine.locks))
    return {one.session_id: state for one in requests if (state := _WAITING_STATES.get(one.resource[0]))}


def find_session(engine: Engine, session_id: int) -> Any:
    """Return the session that holds a lock, or a stand-in if it has ended."""
    return engine.locks.sessions.get(session_id) or NoSession()


@INFORMATION_SCHEMA.table("innodb_trx", [
    ("trx_id", UBIGINT), "trx_state", ("trx_started", DATETIME), ("trx_requested_lock_id", text(126)),
    ("trx_wait_started", DATETIME), ("trx_weight", UBIGINT), ("trx_mysql_thread_id", UBIGINT),
    ("trx_query", text(1024)), "trx_operation_state", ("trx_tables_in_use", UBIGINT),
    ("trx_tables_locked", UBIGINT), ("trx_lock_structs", UBIGINT), ("trx_lock_memory_bytes", UBIGINT),
    ("trx_rows_locked", UBIGINT), ("trx_rows_modified", UBIGINT), ("trx_concurrency_tickets", UBIGINT),
    "trx_isolation_level", ("trx_unique_checks", INT), ("trx_foreign_key_checks", INT),
    ("trx_last_foreign_key_error", text(256)), ("trx_adaptive_hash_latched", INT),
    ("trx_adaptive_hash_timeout", UBIGINT), ("trx_is_read_only", INT),
    ("trx_autocommit_non_locking", INT), ("trx_schedule_weight", UBIGINT),
])  # fmt: skip
def _transactions(scan: Scan) -> list[Row]:
    engine, rows, now_s = scan.services.engine, list[Row](), time.time()
    engine.native.refresh_activity()
    requests = {wait.request.owner_id: wait.request for wait in list_waits(engine.locks)}
    for transaction in engine.transactions:
        session_id, isolation, is_read_only, _, age_s = transaction.describe()
        session, request = find_session(engine, session_id), requests.get(transaction.id)
        counts, written = count_held(engine.locks, transaction.id), transaction.rows_written
        rows.append(
            (
                transaction.id, "RUNNING" if request is None else "LOCK WAIT", to_datetime(int(now_s - age_s)),
                request and _lock_id(request), request and to_datetime(int(now_s - (request.waited_s or 0))),
                written + counts.all, session.connection_id, session.shown_info, None, 0,
                counts.tables, counts.all, 0, counts.rows, written, 0,
                isolation.replace("-", " "), 1, 1, None, 0, 0, int(is_read_only), 0, None,
            )
        )  # fmt: skip
    return rows


def _lock_id(entry: LockEntry) -> str:
    return f"{entry.owner_id}:{abs(hash(entry.resource)) % 10**12}"


def describe_resource(resource: Resource, catalog: Catalog) -> tuple[Table | None, str, str | None, str | None]:
    """Return (table, RECORD or TABLE, index name, key values) for a locked resource."""
    if len(resource) < 2:
        return None, "RECORD", None, None
    table = catalog.tables_by_id.get(resource[1]) if isinstance(resource[1], int) else None
    if resource[0] in (LockKind.TABLE, LockKind.METADATA, LockKind.SCHEMA) or table is None:
        return table, "TABLE", None, None
    if resource[0] == LockKind.UNIQUE:
        return table, "RECORD", str(resource[2]), _format_key(resource[3])
    index = table.key_index.name if table.key_index is not None else "GEN_CLUST_INDEX"
    return table, "RECORD", index, _format_key(resource[2]) if len(resource) > 2 else None


def _format_key(values: object) -> str:
    if not isinstance(values, tuple):
        return str(values)
    return ", ".join("NULL" if v is None else f"'{v}'" if isinstance(v, str) else to_text(v) for v in values)


def _is_data_lock(entry: LockEntry, catalog: Catalog) -> bool:
    """Return True for a lock that MySQL would keep in InnoDB: one on the rows, keys or gaps of a table."""
    return (
        entry.resource[0] not in (LockKind.METADATA, LockKind.SCHEMA)
        and describe_resource(entry.resource, catalog)[0] is not None
    )


def name_mode(entry: LockEntry) -> str:
    """Return the mode of a lock as InnoDB would name it, which has only shared and exclusive locks on records."""
    if entry.resource[0] != LockKind.ROW or entry.mode in _GAP_MODES:
        return _GAP_MODES.get(entry.mode, entry.mode)
    return "X" if entry.mode in WRITE_MODES else "S"


@PERFORMANCE_SCHEMA.table("data_locks", [
    "ENGINE", ("ENGINE_LOCK_ID", text(128)), ("ENGINE_TRANSACTION_ID", UBIGINT), ("THREAD_ID", UBIGINT),
    ("EVENT_ID", UBIGINT), "OBJECT_SCHEMA", "OBJECT_NAME", "PARTITION_NAME", "SUBPARTITION_NAME", "INDEX_NAME",
    ("OBJECT_INSTANCE_BEGIN", UBIGINT), "LOCK_TYPE", "LOCK_MODE", "LOCK_STATUS", ("LOCK_DATA", text(8192)),
])  # fmt: skip
def _data_locks(scan: Scan) -> list[Row]:
    engine, rows = scan.services.engine, list[Row]()
    for entry in list_locks(engine.locks):
        table, kind, index, data = describe_resource(entry.resource, engine.catalog)
        if table is None or not _is_data_lock(entry, engine.catalog):
            continue
        mode = name_mode(entry)
        mode = mode if kind == "TABLE" or entry.mode in _GAP_MODES else f"{mode},REC_NOT_GAP"
        rows.append(
            (
                "INNODB", _lock_id(entry), entry.owner_id, find_session(engine, entry.session_id).connection_id, 0,
                table.database, table.name, None, None, index, entry.owner_id, kind, mode,
                "GRANTED" if entry.waited_s is None else "WAITING", data,
            )
        )  # fmt: skip
    return rows


@PERFORMANCE_SCHEMA.table("data_lock_waits", [
    "ENGINE", ("REQUESTING_ENGINE_LOCK_ID", text(128)), ("REQUESTING_ENGINE_TRANSACTION_ID", UBIGINT),
    ("REQUESTING_THREAD_ID", UBIGINT), ("REQUESTING_EVENT_ID", UBIGINT), ("REQUESTING_OBJECT_INSTANCE_BEGIN", UBIGINT),
    ("BLOCKING_ENGINE_LOCK_ID", text(128)), ("BLOCKING_ENGINE_TRANSACTION_ID", UBIGINT),
    ("BLOCKING_THREAD_ID", UBIGINT), ("BLOCKING_EVENT_ID", UBIGINT), ("BLOCKING_OBJECT_INSTANCE_BEGIN", UBIGINT),
])  # fmt: skip
def _lock_waits(scan: Scan) -> list[Row]:
    def describe(entry: LockEntry) -> Row:
        connection_id = find_session(scan.services.engine, entry.session_id).connection_id
        return _lock_id(entry), entry.owner_id, connection_id, 0, entry.owner_id

    return [
        ("INNODB", *describe(request), *describe(blocker))
        for request, blockers in list_waits(scan.services.engine.locks)
        for blocker in blockers
        if _is_data_lock(request, scan.catalog)
    ]


@PERFORMANCE_SCHEMA.table("metadata_locks", [
    "OBJECT_TYPE", "OBJECT_SCHEMA", "OBJECT_NAME", "COLUMN_NAME", ("OBJECT_INSTANCE_BEGIN", UBIGINT), "LOCK_TYPE",
    "LOCK_DURATION", "LOCK_STATUS", "SOURCE", ("OWNER_THREAD_ID", UBIGINT), ("OWNER_EVENT_ID", UBIGINT),
])  # fmt: skip
def _metadata_locks(scan: Scan) -> list[Row]:
    engine, tables, rows = scan.services.engine, scan.catalog.tables_by_id, list[Row]()
    for entry in list_locks(engine.locks):
        if entry.resource[0] == LockKind.NAMED:
            kind, database, name, duration = "USER LEVEL LOCK", None, entry.resource[1], "EXPLICIT"
        elif (
            entry.resource[0] == LockKind.METADATA and (table := tables.get(entry.resource[1])) and not table.is_rebuild
        ):
            kind, database, name, duration = "TABLE", table.database, table.name, "TRANSACTION"
        else:
            continue
        rows.append(
            (
                kind, database, name, None, entry.owner_id, "EXCLUSIVE" if entry.mode == "X" else "SHARED_WRITE",
                duration, "GRANTED" if entry.waited_s is None else "PENDING", "",
                find_session(engine, entry.session_id).connection_id, 0,
            )
        )  # fmt: skip
    return rows


@SYS.table("innodb_lock_waits", [
    ("wait_started", DATETIME), ("wait_age", ColumnType("time")), ("wait_age_secs", UBIGINT),
    ("locked_table", LONGTEXT), "locked_table_schema", "locked_table_name", "locked_index", "locked_type",
    ("waiting_trx_id", UBIGINT), ("waiting_pid", UBIGINT), ("waiting_query", LONGTEXT), ("waiting_lock_id", text(128)),
    "waiting_lock_mode", ("blocking_trx_id", UBIGINT), ("blocking_pid", UBIGINT), ("blocking_query", LONGTEXT),
    ("blocking_lock_id", text(128)), "blocking_lock_mode", "sql_kill_blocking_query", "sql_kill_blocking_connection",
])  # fmt: skip
def _waiting_sessions(scan: Scan) -> list[Row]:
    check_can_see_sessions(scan.catalog, scan.ctx)
    engine, rows = scan.services.engine, list[Row]()
    engine.native.refresh_activity()
    for request, blockers in list_waits(engine.locks):
        table, kind, index, _ = describe_resource(request.resource, engine.catalog)
        blocked, age_s = find_session(engine, request.session_id), request.waited_s or 0
        for blocker in blockers:
            blocking = find_session(engine, blocker.session_id)
            rows.append(
                (
                    to_datetime(int(time.time() - age_s)), dt.timedelta(seconds=int(age_s)), int(age_s),
                    None if table is None else f"`{table.database}`.`{table.name}`",
                    None if table is None else table.database, None if table is None else table.name, index, kind,
                    request.owner_id, blocked.connection_id, blocked.shown_info, _lock_id(request), name_mode(request),
                    blocker.owner_id, blocking.connection_id, blocking.shown_info, _lock_id(blocker),
                    name_mode(blocker), f"KILL QUERY {blocking.connection_id}", f"KILL {blocking.connection_id}",
                )
            )  # fmt: skip
    return rows

"""Build the report of SHOW ENGINE INNODB STATUS: lock waits, the latest deadlock and log positions."""

from __future__ import annotations

import time
from collections.abc import Iterator

from aurora_mysql.core.lock_names import LockKind
from aurora_mysql.core.types import LockEntry
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.locks.report import count_held, get_latest_deadlock, list_waits
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.statements.show.information_schema.locks import describe_resource, find_session, name_mode
from aurora_mysql.sql.statements.show.information_schema.status import measure_history_length
from aurora_mysql.sql.statements.show.system_table_builders import to_datetime

_RULE_CHARS = 37
_LOCK_KINDS = {
    LockKind.METADATA: "metadata lock",
    LockKind.TABLE: "table lock",
    LockKind.ROW: "record lock",
    LockKind.UNIQUE: "record lock",
    LockKind.GAPS: "gap lock",
}


def innodb_status(services: InstanceServices) -> str:
    """Return the report, with InnoDB's section layout."""
    engine = services.engine
    engine.native.refresh_activity()
    services.statements.flush()
    lines = ["", "=" * _RULE_CHARS, f"{to_datetime(time.time()):%F %T} INNODB MONITOR OUTPUT", "=" * _RULE_CHARS]
    deadlock = get_latest_deadlock(engine.locks)
    if deadlock is not None:
        lines += [*_heading("LATEST DETECTED DEADLOCK"), f"{to_datetime(deadlock.time_s):%F %T}"]
        for number, request in enumerate(deadlock.cycle, 1):
            lines.append(f"*** ({number}) TRANSACTION {request.owner_id} WAITING FOR {describe_lock(engine, request)}")
        victim = [request.owner_id for request in deadlock.cycle].index(deadlock.victim_id) + 1
        lines.append(f"*** WE ROLL BACK TRANSACTION ({victim})")
    lines += [*_heading("TRANSACTIONS"), f"Trx id counter {engine.locks.native.allocate_owner_id() + 1}"]
    lines.append(f"History list length {measure_history_length(services)}")
    lines += ["LIST OF TRANSACTIONS FOR EACH SESSION:", *_transaction_lines(engine)]
    locks = engine.locks.statistics
    lines += [
        *_heading("LOCKS"),
        f"{len(engine.locks)} locked resources, {locks.waits} lock waits, {locks.timeouts} timeouts, "
        f"{locks.deadlocks} deadlocks",
        *_heading("LOG"),
        f"Log sequence number          {engine.visible_lsn}",
        f"Log applied up to            {engine.applied_lsn}",
        f"Last checkpoint at           {engine.apply_queue.checkpointed_lsn}",
        f"{sum(batch.count for batch in engine.apply_queue.pending)} commits "
        f"({engine.apply_queue.pending_rows} rows) wait for the applier",
        *_heading("BUFFER POOL AND MEMORY"),
        f"{engine.apply_queue.pending_rows} rows newer than the columns; {engine.row_store.hits} hits, "
        f"{engine.row_store.misses} misses",
        "-" * _RULE_CHARS,
        "END OF INNODB MONITOR OUTPUT",
        "=" * _RULE_CHARS,
        "",
    ]
    return "\n".join(lines)


def _transaction_lines(engine: Engine) -> Iterator[str]:
    requests = {wait.request.owner_id: wait.request for wait in list_waits(engine.locks)}
    for transaction in engine.transactions:
        session_id, isolation, is_read_only, _, age_s = transaction.describe()
        session, request = find_session(engine, session_id), requests.get(transaction.id)
        yield f"---TRANSACTION {transaction.id}, ACTIVE {int(age_s)} sec" + (" read only" if is_read_only else "")
        if request is not None:
            yield f"LOCK WAIT {int(request.waited_s or 0)} sec"
        lock_count = count_held(engine.locks, transaction.id).all
        yield f"{lock_count} lock struct(s), undo log entries {transaction.rows_written}"
        yield f"MySQL thread id {session.connection_id}, {isolation}, user {session.user.user}"
        if session.shown_info:
            yield str(session.shown_info)
        if request is not None:
            yield f"------- TRX HAS BEEN WAITING FOR {describe_lock(engine, request)}"
            yield "------------------"


def describe_lock(engine: Engine, request: LockEntry, *, shows_key: bool = True) -> str:
    table, _, index, data = describe_resource(request.resource, engine.catalog)
    kind = _LOCK_KINDS.get(request.resource[0], "lock")
    where = "" if table is None else f" of table `{table.database}`.`{table.name}`"
    where += (f" index {index}" if index else "") + (f" key {data}" if data and shows_key else "")
    return f"{kind}{where} mode {name_mode(request)}"


def _heading(text: str) -> list[str]:
    return ["-" * len(text), text, "-" * len(text)]

"""Finds the sessions that are running or waiting at this moment, in Python and in the core, from any thread."""

from __future__ import annotations

import time
from typing import NamedTuple

from aurora_mysql.core.types import NativeRecord, NativeState
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.waits import Wait
from aurora_mysql.errors import ER
from aurora_mysql.load_history.model import MAX_EXAMPLE_BYTES
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_record import RunningStatement, StatementRecord
from aurora_mysql.sql.context.statistics.native_statistics import expand_record
from aurora_mysql.sql.context.statistics.statement_recorder import describe_running

_NATIVE_WAITS: dict[NativeState, Wait] = {
    "running": Wait.CPU,
    "lock_wait": Wait.ROW_LOCK,
    "page_wait": Wait.DISK_READ,
    "commit_queued": Wait.COMMIT,
    "committing": Wait.COMMIT,
}
#: A session can have these waits although Python runs no statement for it.
_WAITS_WITHOUT_STATEMENT = (Wait.PLANNING, Wait.COMMIT)


class SampledSession(NamedTuple):
    """A running or waiting session. `id` is its `session_id`, and `record` is None if it has no statement yet.

    `account` and `database` are the client's, also while a stored program runs with its definer's.
    """

    id: int
    wait: Wait
    user: str
    host: str
    account: tuple[str, str]
    database: str
    record: StatementRecord | None


def sample_sessions(services: InstanceServices) -> list[SampledSession]:
    """Return the active sessions. The kind of a lock wait is not known yet, because only the lock manager has it."""
    samples = services.engine.native.core.take_samples()
    # The states are copied first, because the event loop continues while this thread describes them.
    active = [
        (ctx, ctx.usage.wait, ctx.statement.running)
        for ctx in services.processes.copy_sessions()
        if ctx.statement.running is not None or ctx.usage.wait in _WAITS_WITHOUT_STATEMENT
    ]
    native = (_describe_native(services.engine, number, state, NativeRecord(*it)) for number, state, it in samples)
    return [*native, *(_describe_python(*states) for states in active)]


def _describe_native(engine: Engine, session_id: int, state: NativeState, native: NativeRecord) -> SampledSession:
    record = expand_record(native)
    is_throttled = state == "commit_queued" and (log := engine.log) is not None and log.pipeline.is_throttled
    wait, account = (
        Wait.THROTTLING if is_throttled else _NATIVE_WAITS[state],
        (record.account.user, record.account.host),
    )
    return SampledSession(session_id, wait, record.user, record.host, account, record.database, record)


def _describe_python(ctx: SessionContext, wait: Wait, running: RunningStatement | None) -> SampledSession:
    record = None
    if running is not None:
        record = describe_unfinished(ctx, running)
    elif wait is Wait.COMMIT and (last := ctx.last_statement) is not None:
        # The core has handed a slow commit over to the event loop.
        record = last._replace(latency_s=max(0.0, time.time() - last.started_s))
    user, database = ctx.client.login_user or ctx.user.user, ctx.database if record is None else record.database
    return SampledSession(ctx.session_id, wait, user, ctx.client.login_host, ctx.login_account, database, record)


def describe_unfinished(ctx: SessionContext, running: RunningStatement) -> StatementRecord:
    """Return the record of a running statement, whose text and digest reveal no password even if it proves invalid."""
    record = describe_running(ctx, running)
    if record.python_reason is PythonReason.NOT_CACHED:  # only the statement's end shows the real reason
        record = record._replace(python_reason=None)
    if running.shape is not None:  # it has been parsed before
        return record
    short = record.shorten(MAX_EXAMPLE_BYTES)
    masked = short._replace(errno=ER.PARSE_ERROR).text
    return record if masked == short.text else record._replace(sql=masked, params=())

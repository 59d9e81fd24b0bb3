"""The tables of information_schema with the history of load: AURORA_LOAD and its blockers and deadlocks."""

from __future__ import annotations

import asyncio
import datetime as dt
import time
from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain, islice

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.load_history.history_file import HOUR, MINUTE, round_down
from aurora_mysql.load_history.model import Period
from aurora_mysql.load_history.summary import MAX_RETENTION_S, Grid, Histories
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.visibility import check_can_see_sessions
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.show.system_table_builders import (
    DATETIME,
    DATETIME_US,
    DOUBLE,
    INFORMATION_SCHEMA,
    LONGTEXT,
    UBIGINT,
    text,
    to_datetime,
)

#: Returns the rows of one period. The second argument is the session's time zone.
_ListPeriod = Callable[[Period, dt.tzinfo], Iterator[Row]]

#: A table has the newest rows up to this number.
MAX_ROWS = 100_000
#: The tables have minutes for at least this long, and hours before that.
_MINUTES_S = 24 * HOUR


def _list_load(period: Period, zone: dt.tzinfo) -> Iterator[Row]:
    start, length_s = to_datetime(period.start_s, zone), period.end_s - period.start_s
    for (instance, wait, key, database, user, host, blocker_key), seconds in period.seconds.items():
        statement, blocker = period.statements.get(key), period.blockers.get(blocker_key)
        known = (None,) * 4 if statement is None else (
            key, statement.text, statement.python_reason or None, statement.duckdb_reason or None
        )  # fmt: skip
        blocking_id = None if blocker is None else blocker.connection_id
        yield start, length_s, instance, wait, float(seconds), user, host, database or None, *known, blocking_id


def _list_blockers(period: Period, zone: dt.tzinfo) -> Iterator[Row]:
    blocked_s = period.sum_by(lambda activity: activity.blocker)
    for key, it in period.blockers.items():
        yield (
            to_datetime(it.first_seen_s, zone), to_datetime(it.last_seen_s, zone), it.instance, it.connection_id,
            it.user, it.host, it.database or None, it.lock, float(blocked_s[key]), it.state, it.state_s,
            it.transaction_age_s, it.statement or None, it.blocked_by or None,
        )  # fmt: skip


def _list_deadlocks(period: Period, zone: dt.tzinfo) -> Iterator[Row]:
    for time_s, instance, participants in period.deadlocks:
        detected = to_datetime(time_s, zone)
        for it in participants:
            yield (
                detected,
                instance,
                it.connection_id,
                it.user,
                it.host,
                it.lock,
                it.statement or None,
                int(it.is_victim),
            )


def _read_rows(
    histories: Histories, list_rows: _ListPeriod, ctx: SessionContext, problems: dict[str, str]
) -> list[Row]:
    """Return the newest rows of all instances, and one more than MAX_ROWS if there are more. KILL ends this."""
    now_s = int(time.time())
    boundary_s = round_down(now_s - _MINUTES_S, HOUR)
    # Each grid is read at once, so short ones keep the memory small while the rows come newest first.
    minutes = (
        Grid(start_s, start_s + HOUR, MINUTE) for start_s in range(round_down(now_s, HOUR), boundary_s - 1, -HOUR)
    )
    week_s = 7 * 24 * HOUR
    hours = (Grid(end_s - week_s, end_s, HOUR) for end_s in range(boundary_s, now_s - MAX_RETENTION_S, -week_s))
    instances = histories.list_instances()

    def read(grid: Grid) -> Iterator[Row]:
        if ctx.kill_query:
            raise mysql_error(ER.QUERY_INTERRUPTED)
        periods = sorted(histories.read(instances, grid, problems), key=lambda period: -period.start_s)
        return chain.from_iterable(list_rows(period, ctx.settings.tzinfo) for period in periods)

    return list(islice(chain.from_iterable(map(read, chain(minutes, hours))), MAX_ROWS + 1))


async def _load_rows(list_rows: _ListPeriod, ctx: SessionContext, services: InstanceServices) -> list[Row]:
    check_can_see_sessions(services.engine.catalog, ctx)
    if services.load_histories is None:
        return []
    problems: dict[str, str] = {}
    # One read at a time bounds the memory, and leaves the other threads free.
    async with services.load_read_lock:
        rows = await asyncio.to_thread(_read_rows, services.load_histories, list_rows, ctx, problems)
    for instance, problem in problems.items():
        ctx.warn("Warning", ER.UNKNOWN_ERROR, f"Data of {instance} is missing: {problem}")
    if len(rows) > MAX_ROWS:
        ctx.warn(
            "Warning", ER.UNKNOWN_ERROR, f"Only the newest {MAX_ROWS} rows are shown; `aurora-mysql load` reads all"
        )
    return rows[:MAX_ROWS]


_CLIENT = (("USER", text(256)), ("HOST", text(256)))
INFORMATION_SCHEMA.add("aurora_load", [
    ("PERIOD_START", DATETIME), ("PERIOD_SECONDS", UBIGINT), ("SERVER_ID", text(100)), "WAIT",
    ("SESSION_SECONDS", DOUBLE), *_CLIENT, ("DB", text(256)), "DIGEST", ("DIGEST_TEXT", LONGTEXT),
    "PYTHON_REASON", "DUCKDB_REASON", ("BLOCKING_ID", UBIGINT),
], load=partial(_load_rows, _list_load))  # fmt: skip
INFORMATION_SCHEMA.add("aurora_load_blockers", [
    ("FIRST_SEEN", DATETIME), ("LAST_SEEN", DATETIME), ("SERVER_ID", text(100)),
    ("CONNECTION_ID", UBIGINT), *_CLIENT, ("DB", text(256)), ("LOCKED", text(256)),
    ("BLOCKED_SECONDS", DOUBLE), "STATE", ("STATE_SECONDS", DOUBLE), ("TRANSACTION_SECONDS", DOUBLE),
    ("STATEMENT", LONGTEXT), ("BLOCKING_ID", UBIGINT),
], load=partial(_load_rows, _list_blockers))  # fmt: skip
INFORMATION_SCHEMA.add("aurora_load_deadlocks", [
    ("DETECTED", DATETIME_US), ("SERVER_ID", text(100)), ("CONNECTION_ID", UBIGINT), *_CLIENT,
    ("WANTED", text(256)), ("STATEMENT", LONGTEXT), ("IS_VICTIM", UBIGINT),
], load=partial(_load_rows, _list_deadlocks))  # fmt: skip

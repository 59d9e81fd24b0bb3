"""CREATE, ALTER and DROP EVENT."""

from __future__ import annotations

import dataclasses
import datetime as dt
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Any, TypedDict

from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.catalog.stored_programs import Event
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.access.grant_rules import check_system_definer
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.parse.grammar.statements import check_expression
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.result import Ok, Result, Value
from aurora_mysql.sql.routines.program import event_program, remaining_body
from aurora_mysql.sql.routines.variables import Variables
from aurora_mysql.sql.statements.ddl.plan import DdlPlan, DdlRun, capture_creation
from aurora_mysql.sql.statements.ddl.programs.event_schedule import (
    MAX_LATE_US,
    UNITS,
    UNSUPPORTED_UNITS,
    is_expired,
    parse_event_interval,
)
from aurora_mysql.sql.statements.ddl.table_builder import check_identifier
from aurora_mysql.sql.udf.temporal_text import parse_datetime

_CLAUSES = ("ON", "ENABLE", "DISABLE", "COMMENT", "DO", "STARTS", "ENDS", "RENAME")


@dataclass(slots=True)
class EventSpec:
    """The parsed clauses, with expressions as SQL text. `changes` holds ready values for fields of the event."""

    at: str = ""
    every: str = ""
    unit: str = ""
    starts: str = ""
    ends: str = ""
    changes: dict[str, Any] = field(default_factory=dict)
    rename: tuple[str, str] | None = None

    @property
    def has_schedule(self) -> bool:
        return bool(self.at or self.every)


def plan_event(cur: TokenCursor, plan_ctx: PlanContext, operation: str, definer: str) -> Plan:
    """Plan CREATE or ALTER EVENT, with `cur` positioned after the keyword EVENT. Raises 1064."""
    if_not_exists = operation == "CREATE" and cur.accept_word("IF", "NOT", "EXISTS")
    database, name = cur.expect_program_name()
    start = cur.position
    spec = _parse_clauses(cur, alter=operation == "ALTER")
    if operation == "ALTER" and cur.position == start:
        raise cur.syntax_error()
    plan_ctx.require("EVENT", database or plan_ctx.database)
    if spec.rename is not None:
        plan_ctx.require("EVENT", spec.rename[0] or plan_ctx.database)
    if operation != "CREATE":
        return DdlPlan(plan_ctx, lambda run: _alter(run, database, name, spec, definer))
    if "body" not in spec.changes:
        raise cur.syntax_error()
    return DdlPlan(plan_ctx, lambda run: _create(run, database, name, spec, definer, if_not_exists))


def _parse_clauses(cur: TokenCursor, *, alter: bool) -> EventSpec:
    spec = EventSpec()
    if cur.accept_word("ON", "SCHEDULE"):
        if cur.accept_word("AT"):
            spec.at = _read_expression(cur, _CLAUSES)
        else:
            cur.expect_word("EVERY")
            spec.every = _read_expression(cur, UNITS + UNSUPPORTED_UNITS)
            spec.unit = cur.expect_any(*UNITS, *UNSUPPORTED_UNITS)
            if cur.accept_word("STARTS"):
                spec.starts = _read_expression(cur, _CLAUSES)
            if cur.accept_word("ENDS"):
                spec.ends = _read_expression(cur, _CLAUSES)
    elif not alter:
        raise cur.syntax_error()
    if cur.accept_word("ON", "COMPLETION"):
        spec.changes["preserve"] = not cur.accept_word("NOT")
        cur.expect_word("PRESERVE")
    if alter and cur.accept_word("RENAME", "TO"):
        spec.rename = cur.expect_program_name()
    if cur.accept_word("ENABLE"):
        spec.changes["status"] = "ENABLED"
    elif cur.accept_word("DISABLE"):
        spec.changes["status"] = "DISABLED"
        if cur.accept_word("ON"):
            cur.expect_any("SLAVE", "REPLICA")
            spec.changes["status"] = "SLAVESIDE_DISABLED"
    if cur.accept_word("COMMENT"):
        spec.changes["comment"] = cur.expect_string()
    if cur.accept_word("DO"):
        spec.changes["body"] = remaining_body(cur)
    else:
        cur.expect_end()
    return spec


def _read_expression(cur: TokenCursor, ends: Collection[str]) -> str:
    """Return the SQL text up to the first of the keywords `ends` that is outside parentheses."""
    start, depth = cur.position, 0
    while (token := cur.peek()) is not None:
        if depth == 0 and (
            token.text == ";" or (token.kind == "word" and token.upper in ends and cur.position > start)
        ):
            break
        depth += {"(": 1, ")": -1}.get(token.text, 0) if token.kind == "op" else 0
        cur.position += 1
    if cur.position == start:
        raise cur.syntax_error()
    source = cur.text_between(start, cur.position)
    check_expression(source)
    return source


def _read_statement_time_us(run: DdlRun) -> int:
    """Return the statement's start, which is also its NOW() unless the session has set `timestamp`."""
    return round((run.ctx.statement.start_time or dt.datetime.now(dt.UTC)).timestamp() * 1_000_000)


async def _evaluate(run: DdlRun, source: str) -> Value:
    assert run.services.run_inner is not None
    return await Variables(run.services.run_inner, run.ctx).evaluate(source)


async def _evaluate_time_us(run: DdlRun, source: str, clause: str) -> int:
    """Evaluate a datetime in the session's time zone and return Unix microseconds. Raises 1525, 1543."""
    value = await _evaluate(run, source)
    tz = run.ctx.settings.tzinfo
    timestamp = parse_datetime(str(value), tz) if value is not None else None
    if timestamp is None:
        if clause == "ENDS":
            raise mysql_error(ER.EVENT_ENDS_BEFORE_STARTS)
        raise mysql_error(ER.WRONG_VALUE, clause, "NULL" if value is None else value)
    return int(timestamp.replace(tzinfo=tz).timestamp()) * 1_000_000


class _Schedule(TypedDict, total=False):
    """The fields of an `Event` that its schedule clause sets."""

    at_us: int
    interval_value: str
    interval_unit: str
    starts_us: int
    ends_us: int
    time_zone: str


async def _evaluate_schedule(run: DdlRun, spec: EventSpec, now_us: int) -> _Schedule:
    """Evaluate the schedule clause into fields of the event. Raises 1235, 1525, 1542, 1543."""
    time_zone = run.ctx.settings.time_zone
    if spec.at:
        at_us = await _evaluate_time_us(run, spec.at, "AT")
        return {"at_us": at_us, "interval_value": "", "interval_unit": "", "starts_us": 0, "ends_us": 0,
                "time_zone": time_zone}  # fmt: skip
    value = await _evaluate(run, spec.every)
    amount = "" if value is None else str(value)
    parse_event_interval(amount, spec.unit)
    # A replicated statement has the source's time in `timestamp`.
    now_s = int(run.ctx.variables.get("timestamp") or now_us // 1_000_000)
    starts_us = await _evaluate_time_us(run, spec.starts, "STARTS") if spec.starts else now_s * 1_000_000
    ends_us = await _evaluate_time_us(run, spec.ends, "ENDS") if spec.ends else 0
    if spec.ends and ends_us < starts_us:
        raise mysql_error(ER.EVENT_ENDS_BEFORE_STARTS)
    return {"at_us": 0, "interval_value": amount, "interval_unit": spec.unit, "starts_us": starts_us,
            "ends_us": ends_us, "time_zone": time_zone}  # fmt: skip


async def _create(run: DdlRun, database: str, name: str, spec: EventSpec, definer: str, if_not_exists: bool) -> Result:
    if not _is_skipped(run, database, name, if_not_exists):
        creation = capture_creation(run, definer, run.resolve_schema(database), _read_statement_time_us(run))
        schedule = await _evaluate_schedule(run, spec, creation.created_us)  # it may be slow, so it precedes the lock
        async with run.lock_schema(database):
            if not _is_skipped(run, database, name, if_not_exists):
                event = Event(run.resolve_schema(database), name, **spec.changes, **schedule, creation=creation)
                return await _store(run, event, spec)
    return run.note(ER.EVENT_ALREADY_EXISTS, name)


def _is_skipped(run: DdlRun, database: str, name: str, if_not_exists: bool) -> bool:
    """Return True if the name is taken and the statement has IF NOT EXISTS. Raises 1049 and 1537."""
    is_taken = (run.get_writable_schema(database).name, check_identifier(name)) in run.engine.catalog.events
    if is_taken and not if_not_exists:
        raise mysql_error(ER.EVENT_ALREADY_EXISTS, name)
    return is_taken


async def _store(run: DdlRun, event: Event, spec: EventSpec, old_key: tuple[str, str] | None = None) -> Result:
    """Commit a new event, or an altered one in the place of `old_key`."""
    event_program(event, is_new="body" in spec.changes)
    if event.status == "ENABLED" and run.ctx.origin_server_id:
        # The scheduler must not run an event of a replication source, whose effects arrive as rows.
        event = dataclasses.replace(event, status="SLAVESIDE_DISABLED")
    elif event.status == "ENABLED" and spec.has_schedule and is_expired(event):
        if not event.preserve:
            if old_key is not None:
                raise mysql_error(ER.EVENT_CANNOT_ALTER_IN_THE_PAST)
            return run.note(ER.EVENT_CANNOT_CREATE_IN_THE_PAST)
        event = dataclasses.replace(event, status="DISABLED")
        run.note(ER.EVENT_EXEC_TIME_IN_THE_PAST)
    key = (event.database, event.name)
    await run.commit(CatalogDelta(events={old_key or key: None, key: event}))
    return Ok(warnings=len(run.ctx.warnings))


async def _alter(run: DdlRun, database: str, name: str, spec: EventSpec, definer: str) -> Result:
    schema, now_us = run.get_writable_schema(database).name, _read_statement_time_us(run)
    schedule = await _evaluate_schedule(run, spec, now_us) if spec.has_schedule else {}
    if spec.changes == {"status": "ENABLED"} and not schedule and (time_s := run.ctx.variables.get("timestamp")):
        # This is how a switchover or a cutover continues the schedule of another server.
        now_us = min(int(time_s) * 1_000_000, now_us + MAX_LATE_US)
    async with run.lock_schema(schema, (spec.rename and spec.rename[0]) or schema):
        key = (run.get_writable_schema(schema).name, name)
        catalog = run.engine.catalog
        if (event := catalog.events.get(key)) is None:
            raise mysql_error(ER.EVENT_DOES_NOT_EXIST, name)
        check_system_definer(catalog, run.ctx, event.creation.definer)
        if spec.rename is not None:
            target = run.get_writable_schema(spec.rename[0] or schema).name
            event = dataclasses.replace(event, database=target, name=check_identifier(spec.rename[1]))
            if (event.database, event.name) in catalog.events:
                raise mysql_error(ER.EVENT_ALREADY_EXISTS, event.name)
        base = capture_creation(run, definer, schema, now_us) if "body" in spec.changes else event.creation
        creation = dataclasses.replace(base, definer=definer, created_us=event.creation.created_us, changed_us=now_us)
        return await _store(run, dataclasses.replace(event, **spec.changes, **schedule, creation=creation), spec, key)


async def drop_event(run: DdlRun, database: str, name: str, if_exists: bool) -> Result:
    key = (run.resolve_schema(database), name)
    async with run.lock_schema():
        if key not in run.engine.catalog.events:
            if not if_exists:
                raise mysql_error(ER.EVENT_DOES_NOT_EXIST, name)
            return run.note(ER.SP_DOES_NOT_EXIST, "Event", name)
        check_system_definer(run.engine.catalog, run.ctx, run.engine.catalog.events[key].creation.definer)
        await run.commit(CatalogDelta(events={key: None}))
    return Ok()

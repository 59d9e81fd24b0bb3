"""SHOW EVENTS, SHOW CREATE EVENT and information_schema.EVENTS."""

from __future__ import annotations

import datetime as dt
from collections.abc import Iterator
from typing import Any

from aurora_mysql.catalog.model import ColumnType, Event
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.ddl.columns import quote_string
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.statements.show.plan import ShowPlan, parse_filter
from aurora_mysql.sql.statements.show.program_attributes import account_text, charset_columns, utc_datetime
from aurora_mysql.sql.statements.show.system_table_builders import datetime_type, integer, longtext
from aurora_mysql.sql.udf.temporal import zone

Row = tuple[Any, ...]
_STATUS = {"ENABLED": "ENABLE", "DISABLED": "DISABLE", "SLAVESIDE_DISABLED": "DISABLE ON SLAVE"}


def _event_datetime(us: int, event: Event) -> dt.datetime | None:
    """Convert a schedule timestamp to a datetime in the event's time zone. Return None for 0 (unset)."""
    if not us:
        return None
    return dt.datetime.fromtimestamp(us // 1_000_000, zone(event.time_zone) or dt.UTC).replace(tzinfo=None)


def _interval(event: Event) -> str | None:
    if not event.interval_unit:
        return None
    return f"'{event.interval_value}'" if "_" in event.interval_unit else event.interval_value


def create_event_text(event: Event) -> str:
    """Return the statement that SHOW CREATE EVENT prints."""
    if event.interval_unit:
        schedule = f"EVERY {_interval(event)} {event.interval_unit} STARTS '{_event_datetime(event.starts_us, event)}'"
        if event.ends_us:
            schedule += f" ENDS '{_event_datetime(event.ends_us, event)}'"
    else:
        schedule = f"AT '{_event_datetime(event.at_us, event)}'"
    comment = f" COMMENT {quote_string(event.comment)}" if event.comment else ""
    return (
        f"CREATE DEFINER={account_text(event.creation.definer)} EVENT {backtick(event.name)} ON SCHEDULE {schedule} "
        f"ON COMPLETION {'' if event.preserve else 'NOT '}PRESERVE {_STATUS[event.status]}{comment} DO {event.body}"
    )


def plan_show_create_event(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan SHOW CREATE EVENT, with the cursor after those keywords. Raises 1539."""
    database, name = cur.expect_name()
    cur.expect_end()
    database = database or plan_ctx.database
    if not database:
        raise mysql_error(1046)
    if not Visibility(plan_ctx.catalog, plan_ctx.ctx).can_see_events(database):
        raise mysql_error(1044, plan_ctx.ctx.user.user, plan_ctx.ctx.user.host, database)
    event = plan_ctx.catalog.events.get((database, name))
    if event is None:
        raise mysql_error(1539, name)
    columns: list[str | tuple[str, ColumnType]] = [
        "Event", "sql_mode", "time_zone", ("Create Event", longtext()), "character_set_client", "collation_connection",
        "Database Collation",
    ]  # fmt: skip
    creation = event.creation
    row = (event.name, creation.sql_mode, event.time_zone, create_event_text(event), *charset_columns(creation))
    return ShowPlan(plan_ctx.services, columns, lambda ctx, s: [row])


def plan_show_events(cur: TokenCursor, plan_ctx: PlanContext, _: str) -> Plan:
    """Plan SHOW EVENTS, with the cursor after those keywords. Raises 1046, 1044."""
    database = (cur.expect_ident() if cur.accept_any("FROM", "IN") else "") or plan_ctx.database
    if not database:
        raise mysql_error(1046)
    plan_ctx.require("EVENT", database)
    columns: list[str | tuple[str, ColumnType]] = [
        "Db", "Name", "Definer", "Time zone", "Type", ("Execute at", datetime_type()), "Interval value",
        "Interval field", ("Starts", datetime_type()), ("Ends", datetime_type()), "Status", ("Originator", integer()),
        "character_set_client", "collation_connection", "Database Collation",
    ]  # fmt: skip

    def rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
        return [
            (
                e.database, e.name, e.creation.definer, e.time_zone, "RECURRING" if e.interval_unit else "ONE TIME",
                _event_datetime(e.at_us, e), _interval(e), e.interval_unit or None, _event_datetime(e.starts_us, e),
                _event_datetime(e.ends_us, e), e.status, 1, *charset_columns(e.creation),
            )
            for e in _visible_events(ctx, services)
            if e.database == database
        ]  # fmt: skip

    return parse_filter(cur, ShowPlan(plan_ctx.services, columns, rows), 1)


def _visible_events(ctx: SessionContext, services: InstanceServices) -> Iterator[Event]:
    catalog = services.engine.catalog
    visibility = Visibility(catalog, ctx)
    for key in sorted(catalog.events):
        if visibility.can_see_events(key[0]):
            yield catalog.events[key]


def event_rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    """Return the rows of information_schema.EVENTS. LAST_EXECUTED covers only runs on this instance."""
    rows = []
    for e in _visible_events(ctx, services):
        executed_us = services.event_runs.get((e.database, e.name), 0)
        c = e.creation
        rows.append(
            (
                "def", e.database, e.name, c.definer, e.time_zone, "SQL", e.body,
                "RECURRING" if e.interval_unit else "ONE TIME", _event_datetime(e.at_us, e), _interval(e),
                e.interval_unit or None, c.sql_mode, _event_datetime(e.starts_us, e), _event_datetime(e.ends_us, e),
                e.status, "PRESERVE" if e.preserve else "NOT PRESERVE", utc_datetime(c.created_us),
                utc_datetime(c.changed_us),
                _event_datetime(executed_us, e), e.comment, 1, *charset_columns(c),
            )
        )  # fmt: skip
    return rows

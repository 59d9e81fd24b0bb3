"""SHOW statements and information_schema tables for procedures, functions, triggers and events."""

from __future__ import annotations

import datetime as dt
from collections.abc import Iterator

from aurora_mysql.catalog.collations.charsets import CHARSETS
from aurora_mysql.catalog.engine_versions import MYSQL_84
from aurora_mysql.catalog.model import Catalog, ColumnType
from aurora_mysql.catalog.stored_programs import Creation, Event, Routine, Trigger
from aurora_mysql.catalog.trigger_names import find_trigger
from aurora_mysql.catalog.type_names import INTEGER_DIGITS
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.ddl.columns import parse_type, quote_string
from aurora_mysql.sql.parse.ddl.printer import backtick, quote_account, type_text
from aurora_mysql.sql.parse.mode_rewrite import quote_for_mode
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.parse.tokens.sql_mode import parse_sql_mode
from aurora_mysql.sql.result_types import display_length
from aurora_mysql.sql.routines.declarations import parse_parameters
from aurora_mysql.sql.routines.rds_schema import RDS_PROCEDURES, find_rds_procedure
from aurora_mysql.sql.routines.written_text import shown_text
from aurora_mysql.sql.statements.show.plan import ShowPlan
from aurora_mysql.sql.statements.show.scan import Scan
from aurora_mysql.sql.statements.show.system_table_builders import (
    BIGINT,
    DATETIME,
    INFORMATION_SCHEMA,
    INT,
    LONGTEXT,
    UBIGINT,
    Heading,
    text,
    to_datetime,
)
from aurora_mysql.sql.type_rules.program_variables import with_own_collation
from aurora_mysql.sql.udf.temporal import zone

_CHARSET_HEADINGS = ("character_set_client", "collation_connection", "Database Collation")
_TRIGGER_TIME = ColumnType("datetime", scale=2)
_TRIGGER_EVENTS = ("INSERT", "UPDATE", "DELETE")
_EVENT_STATUS = {
    "ENABLED": "ENABLE",
    "DISABLED": "DISABLE",
    "SLAVESIDE_DISABLED": "DISABLE ON SLAVE",
    "REPLICA_SIDE_DISABLED": "DISABLE ON REPLICA",
}


def create_routine_text(routine: Routine) -> str:
    """Return the statement that SHOW CREATE PROCEDURE or FUNCTION prints."""
    head = f"CREATE DEFINER={_definer_text(routine.creation)} {routine.kind} {backtick(routine.name)}"
    lines = f"{quote_for_mode(head, parse_sql_mode(routine.creation.sql_mode))}({shown_text(routine.parameters)})"
    if routine.returns:
        charset = parse_type(TokenCursor.from_sql(routine.returns)).charset
        implied = "" if charset is None else f" COLLATE {CHARSETS[charset].default_collation}"
        lines += f" RETURNS {routine.returns.removesuffix(implied)}"
    lines += "\n"
    if routine.access != "CONTAINS SQL":
        lines += f"    {routine.access}\n"
    if routine.deterministic:
        lines += "    DETERMINISTIC\n"
    if routine.security == "INVOKER":
        lines += "    SQL SECURITY INVOKER\n"
    if routine.comment:
        lines += f"    COMMENT {quote_string(routine.comment)}\n"
    return lines + shown_text(routine.body)


def create_trigger_text(trigger: Trigger) -> str:
    """Return the statement that SHOW CREATE TRIGGER prints."""
    return (
        f"CREATE DEFINER={_definer_text(trigger.creation)} TRIGGER {backtick(trigger.name)} {trigger.timing} "
        f"{trigger.event} ON {backtick(trigger.table)} FOR EACH ROW {shown_text(trigger.body)}"
    )


def plan_show_create_program(kind: str, cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan SHOW CREATE PROCEDURE, FUNCTION, TRIGGER or EVENT, with the cursor at the name. Raises 1305, 1360, 1539."""
    database, name = cur.expect_program_name()
    cur.expect_end()
    database = database or plan_ctx.database
    if not database:
        raise mysql_error(ER.NO_DB_ERROR)
    if kind == "EVENT":
        return _plan_show_create_event(database, name, plan_ctx)
    if kind == "TRIGGER":
        trigger = find_trigger(plan_ctx.catalog.triggers, database, name)
        if trigger is None:
            raise mysql_error(ER.TRG_DOES_NOT_EXIST)
        if not Visibility(plan_ctx.catalog, plan_ctx.ctx).can_see_triggers(database, trigger.table):
            raise mysql_error(ER.SPECIFIC_ACCESS_DENIED_ERROR, "TRIGGER")
        created = _trigger_datetime(trigger, dt.UTC)  # MySQL uses the system's time zone here
        c = trigger.creation
        row: Row = (trigger.name, c.sql_mode, create_trigger_text(trigger), *_charset_columns(c), created)
        columns: list[Heading] = [
            "Trigger", "sql_mode", ("SQL Original Statement", LONGTEXT), *_CHARSET_HEADINGS, ("Created", _TRIGGER_TIME),
        ]  # fmt: skip
        return ShowPlan(plan_ctx.services, columns, lambda scan: [row])
    routine = plan_ctx.catalog.routine(database, kind, name) or find_rds_procedure(database, kind, name)
    visibility = Visibility(plan_ctx.catalog, plan_ctx.ctx)
    if routine is None or not visibility.can_see_routine(routine):
        raise mysql_error(ER.SP_DOES_NOT_EXIST, kind, name)
    definition = create_routine_text(routine) if visibility.can_see_routine_body(routine) else None
    row = (routine.name, routine.creation.sql_mode, definition, *_charset_columns(routine.creation))
    columns = [kind.capitalize(), "sql_mode", (f"Create {kind.capitalize()}", LONGTEXT), *_CHARSET_HEADINGS]
    return ShowPlan(plan_ctx.services, columns, lambda scan: [row])


def _visible_routines(scan: Scan) -> Iterator[Routine]:
    built_in = {("mysql", "PROCEDURE", name): routine for name, routine in RDS_PROCEDURES.items()}
    for _, routine in sorted({**scan.catalog.routines, **built_in}.items()):
        if scan.name_filter.may_match_database(routine.database) and scan.visibility.can_see_routine(routine):
            yield routine


def _visible_triggers(scan: Scan) -> Iterator[Trigger]:
    for key in sorted(scan.catalog.triggers_of):
        if scan.name_filter.may_match(*key) and scan.visibility.can_see_triggers(*key):
            yield from sorted(scan.catalog.triggers_of[key], key=lambda t: _TRIGGER_EVENTS.index(t.event))


def plan_routine_status(kind: str, cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan SHOW PROCEDURE STATUS or SHOW FUNCTION STATUS, with the cursor after those keywords."""
    columns: list[Heading] = [
        "Db", "Name", "Type", ("Definer", text(288)), ("Modified", DATETIME), ("Created", DATETIME),
        "Security_type", ("Comment", LONGTEXT), *_CHARSET_HEADINGS,
    ]  # fmt: skip

    def describe(r: Routine, scan: Scan) -> Row:
        c = r.creation
        created, changed = _time_columns(c, scan)
        return r.database, r.name, r.kind, c.definer, changed, created, r.security, r.comment, *_charset_columns(c)

    def rows(scan: Scan) -> list[Row]:
        return [describe(routine, scan) for routine in _visible_routines(scan) if routine.kind == kind]

    return ShowPlan(plan_ctx.services, columns, rows).parse_filter(cur, 1)


def plan_show_triggers(database: str, cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan SHOW TRIGGERS, with the cursor at the filter. LIKE applies to the table name."""
    columns: list[Heading] = [
        "Trigger", "Event", "Table", ("Statement", LONGTEXT), "Timing", ("Created", _TRIGGER_TIME),
        ("sql_mode", text(512)), ("Definer", text(288)), *_CHARSET_HEADINGS,
    ]  # fmt: skip

    def rows(scan: Scan) -> list[Row]:
        return [
            (t.name, t.event, t.table, shown_text(t.body), t.timing, *_trigger_columns(t, scan))
            for t in _visible_triggers(scan)
            if t.database == database
        ]

    return ShowPlan(plan_ctx.services, columns, rows).parse_filter(cur, 2, is_binary=True)


def _trigger_columns(trigger: Trigger, scan: Scan) -> Row:
    """Return the columns CREATED to DATABASE_COLLATION of TRIGGERS, which SHOW TRIGGERS also has."""
    c = trigger.creation
    return _trigger_datetime(trigger, scan.ctx.settings.tzinfo), c.sql_mode, c.definer, *_charset_columns(c)


# --- information_schema ----------------------------------------------------------------------------------------


def _type_columns(column_type: ColumnType | None) -> tuple[str | int | None, ...]:
    """Return the columns that describe a type, from DATA_TYPE to DTD_IDENTIFIER."""
    if column_type is None:
        return ("", None, None, None, None, None, None, None, None)
    name = column_type.name
    characters = octets = precision = scale = digits = None
    if column_type.charset is not None or name in ("binary", "varbinary") or name.endswith("blob"):
        octets = display_length(column_type)
        characters = column_type.length if column_type.length is not None else octets
    if name in INTEGER_DIGITS:
        precision, scale = INTEGER_DIGITS[name] + (name == "bigint" and column_type.unsigned), 0
    elif name == "decimal":
        precision, scale = column_type.length or 10, column_type.scale or 0
    elif name in ("float", "double"):
        precision = 12 if name == "float" else 22
    elif name in ("datetime", "timestamp", "time"):
        digits = column_type.scale or 0
    return (
        name, characters, octets, precision, scale, digits, column_type.charset, column_type.collation,
        type_text(column_type),
    )  # fmt: skip


@INFORMATION_SCHEMA.table("routines", [
    "SPECIFIC_NAME", "ROUTINE_CATALOG", "ROUTINE_SCHEMA", "ROUTINE_NAME", "ROUTINE_TYPE", "DATA_TYPE",
    ("CHARACTER_MAXIMUM_LENGTH", BIGINT), ("CHARACTER_OCTET_LENGTH", BIGINT), ("NUMERIC_PRECISION", INT),
    ("NUMERIC_SCALE", INT), ("DATETIME_PRECISION", INT), "CHARACTER_SET_NAME", "COLLATION_NAME", "DTD_IDENTIFIER",
    "ROUTINE_BODY", ("ROUTINE_DEFINITION", LONGTEXT), ("EXTERNAL_NAME", INT), "EXTERNAL_LANGUAGE", "PARAMETER_STYLE",
    "IS_DETERMINISTIC", "SQL_DATA_ACCESS", "SQL_PATH", "SECURITY_TYPE", ("CREATED", DATETIME),
    ("LAST_ALTERED", DATETIME), "SQL_MODE", "ROUTINE_COMMENT", "DEFINER", "CHARACTER_SET_CLIENT",
    "COLLATION_CONNECTION", "DATABASE_COLLATION",
], is_filtered=True)  # fmt: skip
def _routines(scan: Scan) -> list[Row]:
    rows = []
    for r in _visible_routines(scan):
        body = shown_text(r.body) if scan.visibility.can_see_routine_body(r) else None
        returns = parse_type(TokenCursor.from_sql(r.returns)) if r.returns else None
        c = r.creation
        rows.append(
            (
                r.name, "def", r.database, r.name, r.kind, *_type_columns(returns), "SQL", body, None, "SQL", "SQL",
                "YES" if r.deterministic else "NO", r.access, None, r.security, *_time_columns(c, scan),
                c.sql_mode, r.comment, c.definer, *_charset_columns(c),
            )
        )  # fmt: skip
    return rows


@INFORMATION_SCHEMA.table("parameters", [
    "SPECIFIC_CATALOG", "SPECIFIC_SCHEMA", "SPECIFIC_NAME", ("ORDINAL_POSITION", UBIGINT), "PARAMETER_MODE",
    "PARAMETER_NAME", "DATA_TYPE", ("CHARACTER_MAXIMUM_LENGTH", BIGINT), ("CHARACTER_OCTET_LENGTH", BIGINT),
    ("NUMERIC_PRECISION", INT), ("NUMERIC_SCALE", BIGINT), ("DATETIME_PRECISION", INT), "CHARACTER_SET_NAME",
    "COLLATION_NAME", "DTD_IDENTIFIER", "ROUTINE_TYPE",
], is_filtered=True)  # fmt: skip
def _parameters(scan: Scan) -> list[Row]:
    """Return the rows of information_schema.PARAMETERS. A function's return value has position 0."""
    rows: list[Row] = []
    for r in _visible_routines(scan):
        entries: list[tuple[int, str | None, str | None, ColumnType]] = []
        if r.returns:
            entries.append((0, None, None, parse_type(TokenCursor.from_sql(r.returns))))
        try:
            parameters = parse_parameters(r.parameters, r.kind, r.creation.database_collation)
        except MySQLError:
            continue  # Created under a sql_mode with quoting rules that this parser call does not apply.
        entries += [(n, p.mode, p.name, with_own_collation(p.type)) for n, p in enumerate(parameters, start=1)]
        for position, mode, name, column_type in entries:
            rows.append(("def", r.database, r.name, position, mode, name, *_type_columns(column_type), r.kind))
    return rows


@INFORMATION_SCHEMA.table("triggers", [
    "TRIGGER_CATALOG", "TRIGGER_SCHEMA", "TRIGGER_NAME", "EVENT_MANIPULATION", "EVENT_OBJECT_CATALOG",
    "EVENT_OBJECT_SCHEMA", "EVENT_OBJECT_TABLE", ("ACTION_ORDER", INT), "ACTION_CONDITION",
    ("ACTION_STATEMENT", LONGTEXT), "ACTION_ORIENTATION", "ACTION_TIMING", "ACTION_REFERENCE_OLD_TABLE",
    "ACTION_REFERENCE_NEW_TABLE", "ACTION_REFERENCE_OLD_ROW", "ACTION_REFERENCE_NEW_ROW", ("CREATED", _TRIGGER_TIME),
    "SQL_MODE", "DEFINER", "CHARACTER_SET_CLIENT", "COLLATION_CONNECTION", "DATABASE_COLLATION",
], is_filtered=True)  # fmt: skip
def _triggers(scan: Scan) -> list[Row]:
    return [
        (
            "def", t.database, t.name, t.event, "def", t.database, t.table, t.position, None, shown_text(t.body),
            "ROW", t.timing, None, None, "OLD", "NEW", *_trigger_columns(t, scan),
        )
        for t in _visible_triggers(scan)
    ]  # fmt: skip


def _event_datetime(us: int, event: Event) -> dt.datetime | None:
    """Convert a schedule timestamp to a datetime in the event's time zone. Return None for 0 (unset)."""
    return to_datetime(us // 1_000_000, zone(event.time_zone) or dt.UTC) if us else None


def _interval(event: Event) -> str | None:
    if not event.interval_unit:
        return None
    return f"'{event.interval_value}'" if "_" in event.interval_unit else event.interval_value


def _get_shown_status(event: Event, ctx: SessionContext, catalog: Catalog) -> str:
    has_new_terms = catalog.engine_version >= MYSQL_84 and ctx.get_variable("terminology_use_previous") == "NONE"
    return "REPLICA_SIDE_DISABLED" if has_new_terms and event.status == "SLAVESIDE_DISABLED" else event.status


def create_event_text(event: Event, status: str) -> str:
    """Return the statement that SHOW CREATE EVENT prints."""
    if event.interval_unit:
        schedule = f"EVERY {_interval(event)} {event.interval_unit} STARTS '{_event_datetime(event.starts_us, event)}'"
        if event.ends_us:
            schedule += f" ENDS '{_event_datetime(event.ends_us, event)}'"
    else:
        schedule = f"AT '{_event_datetime(event.at_us, event)}'"
    comment = f" COMMENT {quote_string(event.comment)}" if event.comment else ""
    return (
        f"CREATE DEFINER={_definer_text(event.creation)} EVENT {backtick(event.name)} ON SCHEDULE {schedule} "
        f"ON COMPLETION {'' if event.preserve else 'NOT '}PRESERVE {_EVENT_STATUS[status]}{comment} "
        f"DO {event.body}"
    )


def _plan_show_create_event(database: str, name: str, plan_ctx: PlanContext) -> Plan:
    if not Visibility(plan_ctx.catalog, plan_ctx.ctx).can_see_events(database):
        raise mysql_error(ER.DBACCESS_DENIED_ERROR, plan_ctx.ctx.user.user, plan_ctx.ctx.user.host, database)
    event = plan_ctx.catalog.events.get((database, name))
    if event is None:
        raise mysql_error(ER.EVENT_DOES_NOT_EXIST, name)
    columns: list[Heading] = ["Event", "sql_mode", "time_zone", ("Create Event", LONGTEXT), *_CHARSET_HEADINGS]
    creation = event.creation
    definition = create_event_text(event, _get_shown_status(event, plan_ctx.ctx, plan_ctx.catalog))
    row = (event.name, creation.sql_mode, event.time_zone, definition, *_charset_columns(creation))
    return ShowPlan(plan_ctx.services, columns, lambda scan: [row])


def plan_show_events(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan SHOW EVENTS, with the cursor after those keywords. Raises 1046, 1044."""
    database = (cur.expect_database() if cur.accept_any("FROM", "IN") else "") or plan_ctx.database
    if not database:
        raise mysql_error(ER.NO_DB_ERROR)
    plan_ctx.require("EVENT", database)
    columns: list[Heading] = [
        "Db", "Name", "Definer", "Time zone", "Type", ("Execute at", DATETIME), "Interval value",
        "Interval field", ("Starts", DATETIME), ("Ends", DATETIME), "Status", ("Originator", INT),
        *_CHARSET_HEADINGS,
    ]  # fmt: skip

    def rows(scan: Scan) -> list[Row]:
        return [
            (
                e.database, e.name, e.creation.definer, e.time_zone, *_schedule_columns(e),
                _event_datetime(e.starts_us, e), _event_datetime(e.ends_us, e),
                _get_shown_status(e, scan.ctx, scan.catalog), 1, *_charset_columns(e.creation),
            )
            for e in _visible_events(scan)
            if e.database == database
        ]  # fmt: skip

    return ShowPlan(plan_ctx.services, columns, rows).parse_filter(cur, 1)


def _visible_events(scan: Scan) -> list[Event]:
    return [event for key, event in sorted(scan.catalog.events.items()) if scan.visibility.can_see_events(key[0])]


def _schedule_columns(event: Event) -> Row:
    """Return the columns EVENT_TYPE to INTERVAL_FIELD of EVENTS, which SHOW EVENTS also has."""
    kind = "RECURRING" if event.interval_unit else "ONE TIME"
    return kind, _event_datetime(event.at_us, event), _interval(event), event.interval_unit or None


@INFORMATION_SCHEMA.table("events", [
    "EVENT_CATALOG", "EVENT_SCHEMA", "EVENT_NAME", "DEFINER", "TIME_ZONE", "EVENT_BODY", ("EVENT_DEFINITION", LONGTEXT),
    "EVENT_TYPE", ("EXECUTE_AT", DATETIME), "INTERVAL_VALUE", "INTERVAL_FIELD", "SQL_MODE", ("STARTS", DATETIME),
    ("ENDS", DATETIME), "STATUS", "ON_COMPLETION", ("CREATED", DATETIME), ("LAST_ALTERED", DATETIME),
    ("LAST_EXECUTED", DATETIME), "EVENT_COMMENT", ("ORIGINATOR", INT), "CHARACTER_SET_CLIENT", "COLLATION_CONNECTION",
    "DATABASE_COLLATION",
])  # fmt: skip
def _events(scan: Scan) -> list[Row]:
    """Return the rows of information_schema.EVENTS. LAST_EXECUTED covers only runs on this instance."""
    rows = []
    for e in _visible_events(scan):
        executed_us = scan.services.event_runs.get((e.database, e.name), 0)
        c = e.creation
        rows.append(
            (
                "def", e.database, e.name, c.definer, e.time_zone, "SQL", e.body, *_schedule_columns(e), c.sql_mode,
                _event_datetime(e.starts_us, e), _event_datetime(e.ends_us, e),
                _get_shown_status(e, scan.ctx, scan.catalog), "PRESERVE" if e.preserve else "NOT PRESERVE",
                *_time_columns(c, scan), _event_datetime(executed_us, e), e.comment, 1, *_charset_columns(c),
            )
        )  # fmt: skip
    return rows


def _trigger_datetime(trigger: Trigger, time_zone: dt.tzinfo) -> dt.datetime:
    """Return the time of a trigger's creation, in hundredths of a second."""
    seconds, us = divmod(trigger.creation.created_us, 1_000_000)
    return to_datetime(seconds, time_zone).replace(microsecond=us - us % 10_000)


def _definer_text(creation: Creation) -> str:
    user, _, host = creation.definer.rpartition("@")
    return quote_account(user, host)


def _time_columns(creation: Creation, scan: Scan) -> list[dt.datetime]:
    """Return the times of a program's creation and last change, in the session's time zone."""
    return [to_datetime(us // 1_000_000, scan.ctx.settings.tzinfo) for us in (creation.created_us, creation.changed_us)]


def _charset_columns(creation: Creation) -> tuple[str, str, str]:
    return creation.charset, creation.collation, creation.database_collation

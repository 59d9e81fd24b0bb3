"""SHOW statements and information_schema tables for procedures, functions and triggers."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from aurora_mysql.catalog.model import ColumnType, Routine, Trigger
from aurora_mysql.catalog.type_names import INTEGER_DIGITS
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.ddl.columns import parse_type, quote_string
from aurora_mysql.sql.parse.ddl.printer import backtick, type_text
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.result_types import display_length
from aurora_mysql.sql.routines.parser import parse_parameters
from aurora_mysql.sql.routines.rds_schema import RDS_PROCEDURES, find_rds_procedure
from aurora_mysql.sql.statements.show.events import plan_show_create_event
from aurora_mysql.sql.statements.show.plan import ShowPlan
from aurora_mysql.sql.statements.show.program_attributes import account_text, charset_columns, utc_datetime
from aurora_mysql.sql.statements.show.system_table_builders import datetime_type, longtext, text

Row = tuple[Any, ...]


def create_routine_text(routine: Routine) -> str:
    """Return the statement that SHOW CREATE PROCEDURE or FUNCTION prints."""
    lines = (
        f"CREATE DEFINER={account_text(routine.creation.definer)} {routine.kind} {backtick(routine.name)}"
        f"({routine.parameters})"
    )
    if routine.returns:
        lines += f" RETURNS {routine.returns}"
    lines += "\n"
    if routine.access != "CONTAINS SQL":
        lines += f"    {routine.access}\n"
    if routine.deterministic:
        lines += "    DETERMINISTIC\n"
    if routine.security == "INVOKER":
        lines += "    SQL SECURITY INVOKER\n"
    if routine.comment:
        lines += f"    COMMENT {quote_string(routine.comment)}\n"
    return lines + routine.body


def create_trigger_text(trigger: Trigger) -> str:
    """Return the statement that SHOW CREATE TRIGGER prints."""
    return (
        f"CREATE DEFINER={account_text(trigger.creation.definer)} TRIGGER {backtick(trigger.name)} {trigger.timing} "
        f"{trigger.event} ON {backtick(trigger.table)} FOR EACH ROW {trigger.body}"
    )


def plan_show_create_program(kind: str, cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan SHOW CREATE PROCEDURE, FUNCTION, TRIGGER or EVENT, with the cursor at the name. Raises 1305, 1360, 1539."""
    if kind == "EVENT":
        return plan_show_create_event(cur, plan_ctx)
    database, name = cur.expect_name()
    cur.expect_end()
    database = database or plan_ctx.database
    if not database:
        raise mysql_error(1046)
    if kind == "TRIGGER":
        trigger = plan_ctx.catalog.triggers.get((database, name))
        if trigger is None:
            raise mysql_error(1360)
        if not Visibility(plan_ctx.catalog, plan_ctx.ctx).can_see_triggers(database, trigger.table):
            raise mysql_error(1227, "TRIGGER")
        created = utc_datetime(trigger.creation.created_us)
        row: Row = (
            trigger.name, trigger.creation.sql_mode, create_trigger_text(trigger),
            *charset_columns(trigger.creation), created,
        )  # fmt: skip
        columns: list[str | tuple[str, ColumnType]] = [
            "Trigger", "sql_mode", ("SQL Original Statement", longtext()), "character_set_client",
            "collation_connection", "Database Collation", ("Created", datetime_type(2)),
        ]  # fmt: skip
        return ShowPlan(plan_ctx.services, columns, lambda ctx, s: [row])
    routine = plan_ctx.catalog.routine(database, kind, name) or find_rds_procedure(database, kind, name)
    visibility = Visibility(plan_ctx.catalog, plan_ctx.ctx)
    if routine is None or not visibility.can_see_routine(routine):
        raise mysql_error(1305, kind, name)
    definition = create_routine_text(routine) if visibility.can_see_routine_body(routine) else None
    row = (routine.name, routine.creation.sql_mode, definition, *charset_columns(routine.creation))
    columns = [
        kind.capitalize(), "sql_mode", (f"Create {kind.capitalize()}", longtext()), "character_set_client",
        "collation_connection", "Database Collation",
    ]  # fmt: skip
    return ShowPlan(plan_ctx.services, columns, lambda ctx, s: [row])


def _visible_routines(ctx: SessionContext, services: InstanceServices) -> Iterator[tuple[Routine, bool]]:
    """Yield each routine that the session may see, and whether it may also see the body."""
    catalog = services.engine.catalog
    visibility = Visibility(catalog, ctx)
    built_in = {("mysql", "PROCEDURE", name): routine for name, routine in RDS_PROCEDURES.items()}
    for _, routine in sorted({**catalog.routines, **built_in}.items()):
        if visibility.can_see_routine(routine):
            yield routine, visibility.can_see_routine_body(routine)


def _visible_triggers(ctx: SessionContext, services: InstanceServices) -> Iterator[Trigger]:
    catalog = services.engine.catalog
    visibility = Visibility(catalog, ctx)
    for key in sorted(catalog.triggers_of):
        if visibility.can_see_triggers(*key):
            yield from catalog.triggers_of[key]


def routine_status(kind: str, ctx: SessionContext, services: InstanceServices) -> list[Row]:
    """Return the rows of SHOW PROCEDURE STATUS or SHOW FUNCTION STATUS."""
    return [
        (
            r.database, r.name, r.kind, r.creation.definer, utc_datetime(r.creation.changed_us),
            utc_datetime(r.creation.created_us), r.security, r.comment, *charset_columns(r.creation),
        )
        for r, _ in _visible_routines(ctx, services)
        if r.kind == kind
    ]  # fmt: skip


TRIGGER_COLUMNS: list[str | tuple[str, ColumnType]] = [
    "Trigger", "Event", "Table", ("Statement", longtext()), "Timing", ("Created", datetime_type(2)),
    ("sql_mode", text(512)), ("Definer", text(288)), "character_set_client", "collation_connection",
    "Database Collation",
]  # fmt: skip


def trigger_rows(database: str, ctx: SessionContext, services: InstanceServices) -> list[Row]:
    """Return the rows of SHOW TRIGGERS."""
    return [
        (
            t.name, t.event, t.table, t.body, t.timing, utc_datetime(t.creation.created_us), t.creation.sql_mode,
            t.creation.definer, *charset_columns(t.creation),
        )
        for t in _visible_triggers(ctx, services)
        if t.database == database
    ]  # fmt: skip


# --- information_schema ----------------------------------------------------------------------------------------


def _type_columns(column_type: ColumnType | None) -> tuple[Any, ...]:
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


def routine_rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    """Return the rows of information_schema.ROUTINES."""
    rows = []
    for r, with_body in _visible_routines(ctx, services):
        body = r.body if with_body else None
        returns = parse_type(TokenCursor.from_sql(r.returns)) if r.returns else None
        c = r.creation
        rows.append(
            (
                r.name, "def", r.database, r.name, r.kind, *_type_columns(returns), "SQL", body, None, "SQL", "SQL",
                "YES" if r.deterministic else "NO", r.access, None, r.security, utc_datetime(c.created_us),
                utc_datetime(c.changed_us), c.sql_mode, r.comment, c.definer, *charset_columns(c),
            )
        )  # fmt: skip
    return rows


def parameter_rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    """Return the rows of information_schema.PARAMETERS. A function's return value has position 0."""
    rows: list[Row] = []
    for r, _ in _visible_routines(ctx, services):
        entries: list[tuple[int, str | None, str | None, ColumnType]] = []
        if r.returns:
            entries.append((0, None, None, parse_type(TokenCursor.from_sql(r.returns))))
        try:
            parameters = parse_parameters(r.parameters, r.kind)
        except MySQLError:
            continue  # Created under a sql_mode with quoting rules that this parser call does not apply.
        entries += [(n, p.mode, p.name, p.type) for n, p in enumerate(parameters, start=1)]
        for position, mode, name, column_type in entries:
            data_type, *rest, dtd = _type_columns(column_type)
            rows.append(("def", r.database, r.name, position, mode, name, data_type, *rest, dtd, r.kind))
    return rows


def information_trigger_rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    """Return the rows of information_schema.TRIGGERS."""
    return [
        (
            "def", t.database, t.name, t.event, "def", t.database, t.table, t.position, None, t.body, "ROW", t.timing,
            None, None, "OLD", "NEW", utc_datetime(t.creation.created_us), t.creation.sql_mode, t.creation.definer,
            *charset_columns(t.creation),
        )
        for t in _visible_triggers(ctx, services)
    ]  # fmt: skip

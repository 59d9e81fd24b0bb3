"""The procedures mysql.rds_set_configuration and mysql.rds_show_configuration."""

from __future__ import annotations

from aurora_mysql.catalog.model import CatalogDelta, ColumnType, routine_level
from aurora_mysql.catalog.values.text_format import to_text
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.sql.admin.action import ActionPlan
from aurora_mysql.sql.admin.set_statement import RDS_SETTING_PREFIX, evaluate
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Result, ResultSet, Value
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.syntax.lexer import TokenCursor

#: The number of parameters of each procedure.
RDS_PROCEDURES = {"rds_set_configuration": 2, "rds_show_configuration": 0}
#: Aurora MySQL has this one setting.
_RETENTION = "binlog retention hours"
RETENTION_KEY = RDS_SETTING_PREFIX + _RETENTION
_MAX_RETENTION_H = 90 * 24
_DESCRIPTION = "The hours for which to keep binary logs. NULL means binlog_expire_logs_seconds."


def plan_configuration_call(name: str, cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan the tokens after the name of one of :data:`RDS_PROCEDURES`. Raises 1064 or 1318."""
    plan_ctx.require("EXECUTE", "mysql", routine_level("PROCEDURE", name))
    arguments = parse_arguments(cur)
    cur.expect_end()
    if len(arguments) != RDS_PROCEDURES[name]:
        raise mysql_error(1318, "PROCEDURE", f"mysql.{name}", RDS_PROCEDURES[name], len(arguments))
    engine, key = plan_ctx.engine, RETENTION_KEY
    columns = [from_type(heading, ColumnType("varchar", 100)) for heading in ("name", "value", "description")]

    async def show(ctx: SessionContext) -> Result:
        hours = engine.catalog.globals.get(key)
        return ResultSet(columns, [(_RETENTION, None if hours is None else str(hours), _DESCRIPTION)])

    async def assign(ctx: SessionContext) -> None:
        setting, value = [await evaluate(text, plan_ctx.services, ctx) for text in arguments]
        hours = _validate(setting, value)
        async with engine.with_table_exclusive(ctx, ()):
            if hours != engine.catalog.globals.get(key):
                await engine.commit_schema(ctx, CatalogDelta(globals={key: hours}), ())

    return ActionPlan(assign, schema=True) if arguments else ActionPlan(show, columns=columns)


def parse_arguments(cur: TokenCursor) -> list[str]:
    """Return the text of each argument. The parentheses are optional if there is none."""
    if not cur.accept_op("(") or cur.accept_op(")"):
        return []

    def parse_argument() -> str:
        start = cur.position
        while not cur.peek_op(",", ")"):
            if cur.peek_op("("):
                cur.skip_parentheses()
            else:
                cur.next()
        if cur.position == start:
            raise cur.syntax_error()
        return cur.text_between(start, cur.position)

    arguments = cur.parse_list(parse_argument)
    cur.expect_op(")")
    return arguments


def _validate(setting: Value, value: Value) -> int | None:
    """Return the hours to store. Raises 1644, as a procedure's SIGNAL does."""
    if setting is None or to_text(setting).lower() != _RETENTION:
        raise MySQLError(1644, "45000", f"Unknown configuration name; the only one is '{_RETENTION}'")
    if value is None:
        return None
    text = to_text(value).strip()
    if not (text.isascii() and text.isdigit() and len(text) < 10 and 1 <= int(text) <= _MAX_RETENTION_H):
        raise MySQLError(1644, "45000", f"'{_RETENTION}' must be NULL or between 1 and {_MAX_RETENTION_H}")
    return int(text)

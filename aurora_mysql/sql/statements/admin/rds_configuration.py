"""The procedures mysql.rds_set_configuration and mysql.rds_show_configuration."""

from __future__ import annotations

from aurora_mysql.catalog.model import Catalog, CatalogDelta, ColumnType
from aurora_mysql.catalog.values.text_format import to_text
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import RDS_SETTING_PREFIX, RETENTION_KEY
from aurora_mysql.sql.result import Result, ResultSet, Value
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.statements.admin.action import ActionPlan
from aurora_mysql.sql.statements.admin.set_statement import evaluate

#: Aurora MySQL has this one setting.
_RETENTION = RETENTION_KEY.removeprefix(RDS_SETTING_PREFIX)
_MAX_RETENTION_H = 90 * 24
_DESCRIPTION = "The hours for which to keep binary logs. NULL means binlog_expire_logs_seconds."


def list_settings(catalog: Catalog) -> list[tuple[Value, ...]]:
    """Return the rows of mysql.rds_configuration: name, value and description."""
    hours = catalog.globals.get(RETENTION_KEY)
    return [(_RETENTION, None if hours is None else str(hours), _DESCRIPTION)]


def plan_show_configuration(arguments: list[str], plan_ctx: PlanContext) -> Plan:
    columns = [from_type(heading, ColumnType("varchar", 100)) for heading in ("name", "value", "description")]

    async def run(ctx: SessionContext) -> Result:
        return ResultSet(columns, list_settings(plan_ctx.engine.catalog))

    return ActionPlan(run, columns=columns)


def plan_set_configuration(arguments: list[str], plan_ctx: PlanContext) -> Plan:
    engine = plan_ctx.engine

    async def run(ctx: SessionContext) -> None:
        setting, value = [await evaluate(text, plan_ctx.services, ctx) for text in arguments]
        hours = _validate(setting, value)
        async with engine.with_table_exclusive(ctx, ()):
            if hours != engine.catalog.globals.get(RETENTION_KEY):
                await engine.commit_schema(ctx, CatalogDelta(globals={RETENTION_KEY: hours}), ())

    return ActionPlan(run, schema=True)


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

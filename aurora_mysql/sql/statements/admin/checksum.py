"""CHECKSUM TABLE: an order-independent checksum of a table's rows.

Equal tables have equal checksums. The values differ from MySQL's, which depend on its row format.
"""

from __future__ import annotations

from aurora_mysql.catalog.model import Catalog, ColumnType, Table
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.result import Result, ResultSet
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.statements.admin.action import ActionPlan
from aurora_mysql.sql.statements.admin.internal_query import fetch_internal_rows


def plan_checksum(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan the tokens after CHECKSUM. QUICK returns NULL, as InnoDB stores no checksums."""
    cur.expect_any("TABLE", "TABLES")
    names = cur.parse_list(cur.expect_name)
    quick = cur.accept_any("QUICK", "EXTENDED") == "QUICK"
    cur.expect_end()
    for database, table in names:
        if not (database or plan_ctx.database):
            raise mysql_error(ER.NO_DB_ERROR)
        plan_ctx.require_on_table("SELECT", database or plan_ctx.database, table)
    number = ColumnType("bigint", unsigned=True)
    columns = [from_type("Table", ColumnType("varchar", 512)), from_type("Checksum", number)]

    async def run(ctx: SessionContext) -> Result:
        catalog = ctx.overlay_temporary_tables(plan_ctx.engine.catalog)
        rows: list[tuple[str, int | None]] = []
        for database, name in names:
            schema = database or plan_ctx.database
            table = catalog.table(schema, name)
            if table is None:
                ctx.warn("Error", ER.NO_SUCH_TABLE, mysql_error(ER.NO_SUCH_TABLE, schema, name).message)
            value = None if table is None or quick else await _checksum(plan_ctx, catalog, table, ctx)
            rows.append((f"{schema}.{name}", value))
        return ResultSet(columns, rows)

    return ActionPlan(run, columns=columns)


async def _checksum(plan_ctx: PlanContext, catalog: Catalog, table: Table, ctx: SessionContext) -> int:
    names = [backtick(column.name) for column in table.user_columns]
    parts = ", ".join(f"IF({name} IS NULL, 'N', CONCAT(LENGTH({name}), ':', {name}))" for name in names)
    full = f"{backtick(table.database)}.{backtick(table.name)}"
    sql = f"SELECT COALESCE(SUM(CRC32(CONCAT({parts}))), 0) % 4294967296 FROM {full}"
    inner = PlanContext(
        catalog, table.database, ctx, plan_ctx.engine, plan_ctx.services, sql, needs=RequiredPrivileges()
    )
    return int((await fetch_internal_rows(inner, ctx, sql))[0][0])

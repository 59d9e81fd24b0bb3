"""Plan the table maintenance statements, which report their outcome as rows."""

from __future__ import annotations

from aurora_mysql.catalog.duckdb_schema import has_old_keys
from aurora_mysql.catalog.model import ColumnType, Table
from aurora_mysql.engine.duplicate_rows import describe_duplicates
from aurora_mysql.engine.verify import find_mismatched_keys
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.access.privileges import accounts_of, has_privilege
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.required_privileges import ANY_TABLE_PRIVILEGE
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.result import Result, ResultSet
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.statements.admin.action import ActionPlan
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.maintenance.analyze import analyze_table
from aurora_mysql.sql.statements.maintenance.histograms.statements import (
    list_auto_updated,
    plan_histograms,
    update_histograms,
)
from aurora_mysql.sql.statements.transactions import statements


async def _check_rows(plan_ctx: PlanContext, ctx: SessionContext, table: Table) -> list[str]:
    """Return the findings of CHECK TABLE ... EXTENDED."""
    duplicates = await describe_duplicates(plan_ctx.engine, ctx, table)
    differing = await find_mismatched_keys(plan_ctx.engine, ctx, table)
    return [*duplicates, *(f"Memory and DuckDB differ at key {key}" for key in differing)]


def _describe_missing(services: InstanceServices, keyword: str, database: str, name: str) -> list[tuple[str, str]]:
    """Return the type and text of the messages about a name that does not refer to a table."""
    catalog = services.engine.catalog
    if database not in catalog.databases and database not in services.system_tables.by_database:
        return [("Error", mysql_error(ER.BAD_DB_ERROR, database).message), ("error", "Corrupt")]
    is_view = keyword != "CHECK" and (database, name) in catalog.views
    error = (
        mysql_error(ER.WRONG_OBJECT, database, name, "BASE TABLE")
        if is_view
        else mysql_error(ER.NO_SUCH_TABLE, database, name)
    )
    return [("Error", error.message), ("status", "Operation failed")]


def plan_maintenance(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan ANALYZE, OPTIMIZE, CHECK or REPAIR TABLE.

    The storage needs no maintenance, so these commit the open transaction and look up the tables. ANALYZE and OPTIMIZE
    also update the statistics. CHECK ... EXTENDED looks for duplicates in unique keys and compares the row store with
    DuckDB.
    """
    keyword = cur.tokens[0].upper
    is_local = cur.accept_any("LOCAL", "NO_WRITE_TO_BINLOG")
    cur.expect_any("TABLE", "TABLES")
    names = cur.parse_list(cur.expect_name)
    catalog = plan_ctx.catalog
    accounts = accounts_of(catalog, plan_ctx.ctx)
    optimizes_locally = is_local and keyword == "OPTIMIZE"
    for database, table in names:
        if optimizes_locally and has_privilege(catalog, accounts, "OPTIMIZE_LOCAL_TABLE", "", ""):
            plan_ctx.require("OPTIMIZE_LOCAL_TABLE")
            continue
        for privilege in (ANY_TABLE_PRIVILEGE,) if keyword == "CHECK" else ("SELECT", "INSERT"):
            plan_ctx.require_on_table(privilege, database or plan_ctx.database, table)
    text = ColumnType("varchar", 512)
    columns = [from_type(name, text) for name in ("Table", "Op", "Msg_type", "Msg_text")]
    if keyword == "ANALYZE" and cur.peek_any("UPDATE", "DROP"):
        return plan_histograms(cur, plan_ctx, names, columns)
    compares = keyword == "CHECK" and "EXTENDED" in cur.rest().upper()
    for database, table in names if compares else ():
        plan_ctx.require_on_table("SELECT", database or plan_ctx.database, table)  # its output reveals keys
    finds_old_keys = keyword == "CHECK" and "UPGRADE" in cur.rest().upper()
    while cur.accept_any("QUICK", "FAST", "MEDIUM", "EXTENDED", "CHANGED", "USE_FRM") or cur.accept_word(
        "FOR", "UPGRADE"
    ):
        pass
    cur.expect_end()
    tables = filter(None, (catalog.table(database or plan_ctx.database, table) for database, table in names))
    updates_histograms = keyword == "ANALYZE" and plan_ctx.engine.is_writer and any(map(list_auto_updated, tables))

    async def run(ctx: SessionContext) -> Result:
        qualified = {(database or ctx.database, table) for database, table in names}
        if keyword in ("ANALYZE", "OPTIMIZE") and not qualified <= ctx.temporary.tables.keys():
            plan_ctx.engine.check_write(ctx)
        await statements.commit(ctx)
        rows: list[tuple[str, str, str, str]] = []
        for database, table in names:
            schema = database or ctx.database
            if not schema:
                raise mysql_error(ER.NO_DB_ERROR)
            full, op = f"{schema}.{table}", keyword.lower()
            definition = ctx.overlay_temporary_tables(plan_ctx.engine.catalog).table(schema, table)
            if definition is None:
                rows += [(full, op, *row) for row in _describe_missing(plan_ctx.services, keyword, schema, table)]
            elif ctx.table_locks and not definition.temporary and (schema, table) not in ctx.table_locks:
                rows.append((full, op, "Error", mysql_error(ER.TABLE_NOT_LOCKED, table).message))
                rows.append((full, op, "status", "Operation failed"))
            elif definition.id in plan_ctx.engine.crashed:
                rows.append((full, op, "Error", mysql_error(ER.CRASHED_ON_USAGE, table).message))
                rows.append((full, op, "error", "Corrupt"))
            elif compares and (findings := await _check_rows(plan_ctx, ctx, definition)):
                rows += [(full, op, "Error", finding) for finding in findings]
                rows.append((full, op, "error", "Corrupt"))
            elif keyword == "REPAIR":
                rows.append((full, op, "note", "The storage engine for the table doesn't support repair"))
            else:
                if keyword != "CHECK":
                    await analyze_table(definition, plan_ctx.services, ctx)
                if updates_histograms:
                    await update_histograms(DdlRun(ctx, plan_ctx.engine, plan_ctx.services, schema), definition)
                if finds_old_keys and has_old_keys(definition):
                    rows.append((full, op, "note", "Table has old collation keys; ALTER TABLE ... FORCE updates them"))
                if keyword == "OPTIMIZE":
                    note = "Table does not support optimize, doing recreate + analyze instead"
                    rows.append((full, op, "note", note))
                rows.append((full, op, "status", "OK"))
        return ResultSet(columns, rows)

    return ActionPlan(run, schema=updates_histograms, columns=columns)

"""Plan the table maintenance statements, which report their outcome as rows."""

from __future__ import annotations

import time

import duckdb

from aurora_mysql.catalog.duckdb_schema import has_old_keys, list_inexact_columns
from aurora_mysql.catalog.model import ColumnType, Table
from aurora_mysql.engine.duplicate_rows import describe_duplicates
from aurora_mysql.engine.verify import NotComparedError, check_row_store, find_mismatched_keys
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.access.privileges import accounts_of, has_privilege
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.required_privileges import ANY_TABLE_PRIVILEGE
from aurora_mysql.sql.context.services import InstanceServices, TableAnalysis
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.result import Result, ResultSet
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.statements.admin.action import ActionPlan
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.maintenance.histograms.statements import (
    list_auto_updated,
    plan_histograms,
    update_histograms,
)
from aurora_mysql.sql.statements.transactions import statements


async def _analyze_table(table: Table, services: InstanceServices, ctx: SessionContext) -> None:
    """Store the numbers of rows and distinct index values in `services`. The session must have no open transaction.

    Only information_schema, SHOW and the statistics tables read the result. Query plans don't depend on it.
    """
    engine = services.engine
    tx = engine.begin(ctx, autocommit=True)
    try:
        rows = await services.cardinalities.analyze(tx, table)
    except duckdb.Error as error:
        raise map_duckdb_error(error) from error
    finally:
        await tx.rollback()
    stored_rows = engine.local_indexes.stored_rows[table.storage_name]
    existing = engine.catalog.tables_by_id
    services.analyses = {table_id: kept for table_id, kept in services.analyses.items() if table_id in existing}
    services.analyses[table.id] = TableAnalysis(rows, stored_rows, time.time_ns() // 1000)


async def _check_rows(plan_ctx: PlanContext, ctx: SessionContext, table: Table) -> list[tuple[str, str]]:
    """Return the messages of CHECK TABLE ... EXTENDED, or none if all is well."""
    findings, status = list(await describe_duplicates(plan_ctx.engine, ctx, table)), ("error", "Corrupt")
    findings += await check_row_store(plan_ctx.engine, ctx, table)
    try:
        differing = await find_mismatched_keys(plan_ctx.engine, ctx, table)
        findings += [f"Memory and DuckDB differ at key {key}" for key in differing]
    except NotComparedError:
        status = status if findings else ("status", "Operation failed")
        findings.append("The row store was not compared with DuckDB, because of many recent writes; try again later")
    return [*(("Error", finding) for finding in findings), status] if findings else []


def _describe_missing(services: InstanceServices, keyword: str, database: str, name: str) -> list[tuple[str, str]]:
    """Return the type and text of the messages about a name that does not refer to a table."""
    catalog = services.engine.catalog
    if database not in catalog.databases and database not in services.system_tables.by_database:
        return [("Error", mysql_error(ER.BAD_DB_ERROR, database).message), ("error", "Corrupt")]
    if keyword != "CHECK" and (database, name) in catalog.views:
        error = mysql_error(ER.WRONG_OBJECT, database, name, "BASE TABLE")
    else:
        error = mysql_error(ER.NO_SUCH_TABLE, database, name)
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

    async def maintain(ctx: SessionContext, schema: str, name: str) -> list[tuple[str, str]]:
        """Process one table, and return the type and text of each message."""
        table = ctx.overlay_temporary_tables(plan_ctx.engine.catalog).table(schema, name)
        if table is None:
            return _describe_missing(plan_ctx.services, keyword, schema, name)
        if ctx.table_locks and not table.temporary and (schema, name) not in ctx.table_locks:
            return [("Error", mysql_error(ER.TABLE_NOT_LOCKED, name).message), ("status", "Operation failed")]
        if table.id in plan_ctx.engine.crashed:
            return [("Error", mysql_error(ER.CRASHED_ON_USAGE, name).message), ("error", "Corrupt")]
        if compares and (messages := await _check_rows(plan_ctx, ctx, table)):
            return messages
        if keyword == "REPAIR":
            return [("note", "The storage engine for the table doesn't support repair")]
        if keyword != "CHECK":
            await _analyze_table(table, plan_ctx.services, ctx)
        if updates_histograms:
            await update_histograms(DdlRun(ctx, plan_ctx.engine, plan_ctx.services, schema), table)
        if finds_old_keys and (has_old_keys(table) or list_inexact_columns(table)):
            return [("note", "Table has old collation keys; ALTER TABLE ... FORCE updates them"), ("status", "OK")]
        if keyword == "OPTIMIZE":
            return [("note", "Table does not support optimize, doing recreate + analyze instead"), ("status", "OK")]
        return [("status", "OK")]

    async def run(ctx: SessionContext) -> Result:
        qualified = [(database or ctx.database, table) for database, table in names]
        if keyword in ("ANALYZE", "OPTIMIZE") and not all(key in ctx.temporary.tables for key in qualified):
            plan_ctx.engine.check_write(ctx)
        await statements.commit(ctx)
        rows = []
        for schema, name in qualified:
            if not schema:
                raise mysql_error(ER.NO_DB_ERROR)
            rows += [(f"{schema}.{name}", keyword.lower(), *message) for message in await maintain(ctx, schema, name)]
        return ResultSet(columns, rows)

    return ActionPlan(run, schema=updates_histograms, columns=columns)

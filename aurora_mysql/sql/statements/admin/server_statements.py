"""KILL, FLUSH, DO, USE, ALTER INSTANCE, and table maintenance."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection

from aurora_mysql.catalog.duckdb_schema import has_old_keys
from aurora_mysql.catalog.model import Catalog, ColumnType, Table
from aurora_mysql.catalog.values.text_format import to_text
from aurora_mysql.engine.duplicate_rows import describe_duplicates
from aurora_mysql.engine.verify import find_mismatched_keys
from aurora_mysql.errors import ConfigError, mysql_error, unsupported
from aurora_mysql.sql.access import privileges
from aurora_mysql.sql.access.grant_rules import is_system_session
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.required_privileges import ANY_TABLE_PRIVILEGE
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.variables.log_variables import GENERAL, LOG_NAMES, SLOW
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.result import Result, ResultSet
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.statements.admin.action import ActionPlan
from aurora_mysql.sql.statements.admin.analyze import analyze_table
from aurora_mysql.sql.statements.admin.histograms.statements import plan_histograms
from aurora_mysql.sql.statements.admin.set_statement import evaluate
from aurora_mysql.sql.statements.transactions import statements, table_locks
from aurora_mysql.sql.udf.numeric import leading_number

#: FLUSH options that have their own privilege, narrower than RELOAD.
_FLUSH_PRIVILEGES = {
    "TABLES": "FLUSH_TABLES",
    "TABLE": "FLUSH_TABLES",
    "STATUS": "FLUSH_STATUS",
    "USER_RESOURCES": "FLUSH_USER_RESOURCES",
    "OPTIMIZER_COSTS": "FLUSH_OPTIMIZER_COSTS",
}
_FLUSHABLE = ("PRIVILEGES", "TABLES", "TABLE", "STATUS", "LOGS", "HOSTS", "USER_RESOURCES", "OPTIMIZER_COSTS")
#: The words that may precede LOGS, each with the logs that it flushes here.
_LOG_KINDS = {"BINARY": (), "ENGINE": (), "ERROR": (), "RELAY": (), "GENERAL": (GENERAL,), "SLOW": (SLOW,)}


def find_session(services: InstanceServices, connection_id: int) -> SessionContext:
    """Return the session that a KILL names. Raises 1094."""
    target = services.processes.get(connection_id)
    if target is None:
        raise mysql_error(1094, connection_id)
    return target


def may_kill(catalog: Catalog, ctx: SessionContext, target: SessionContext) -> bool:
    """Return True if KILL is allowed. Another account's session takes CONNECTION_ADMIN, and maybe SYSTEM_USER."""
    if (target.user.user, target.user.host) == (ctx.user.user, ctx.user.host):
        return True
    is_admin = privileges.has_privilege(catalog, privileges.accounts_of(catalog, ctx), "CONNECTION_ADMIN", "", "")
    return is_admin and (is_system_session(catalog, ctx) or not is_system_session(catalog, target))


def plan_kill(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    whole_connection = cur.accept_any("QUERY", "CONNECTION") != "QUERY"
    text = cur.rest().rstrip("; ")
    if not text:
        raise cur.syntax_error()

    async def run(ctx: SessionContext) -> None:
        value = await evaluate(text, plan_ctx.services, ctx)
        target = find_session(plan_ctx.services, int(leading_number(to_text(value))[0]) if value is not None else 0)
        if not may_kill(plan_ctx.engine.catalog, ctx, target):
            raise mysql_error(1095, target.connection_id)
        target.interrupt(whole_connection=whole_connection)

    return ActionPlan(run)


def plan_flush(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.accept_any("LOCAL", "NO_WRITE_TO_BINLOG")
    words: set[str] = set()
    logs: set[str] = set()
    read_lock = rotates_binlog = False
    named: list[tuple[str, str]] = []
    while True:
        log_kind = cur.accept_any(*_LOG_KINDS)
        if log_kind and not cur.peek_any("LOGS"):
            raise cur.syntax_error()
        word = cur.accept_any(*_FLUSHABLE)
        if word is None:
            raise unsupported("this FLUSH") if not cur.at_end else cur.syntax_error()
        if word in ("TABLES", "TABLE"):
            if not cur.at_end and not cur.peek_any("WITH", "FOR"):
                named += cur.parse_list(cur.expect_name)
                if duplicates := [name for name, count in Counter(named).items() if count > 1]:
                    raise mysql_error(1066, duplicates[0][1])
            if cur.accept_word("WITH"):
                cur.expect_word("READ", "LOCK")
                read_lock = True
            elif cur.accept_word("FOR"):
                cur.expect_word("EXPORT")
                read_lock = True
        elif word == "LOGS":
            logs.update(_LOG_KINDS[log_kind] if log_kind else LOG_NAMES)
            rotates_binlog |= log_kind in (None, "BINARY")
        words.add(word)
        plan_ctx.require(_FLUSH_PRIVILEGES.get(word, "RELOAD"))
        if not cur.accept_op(","):
            break
    cur.expect_end()

    async def run(ctx: SessionContext) -> None:
        await statements.commit(ctx)
        if read_lock and named:
            requests = [(database or ctx.database, table, "READ") for database, table in named]
            await table_locks.lock_tables(plan_ctx.engine, ctx, requests)
        elif read_lock:
            await table_locks.acquire_global_read_lock(plan_ctx.engine, ctx)
        if logs:
            await flush_logs(plan_ctx, ctx, logs)
        if rotates_binlog and (binlog := plan_ctx.services.active_binlog) is not None:
            await binlog.rotate(ctx)
        if words & {"PRIVILEGES", "USER_RESOURCES"}:
            plan_ctx.services.logins.reset_hourly_counts()
        if "PRIVILEGES" in words:
            plan_ctx.services.logins.reset_failures()
        # The other options have no cache to flush: privileges and tables always come from the catalog.
        if "STATUS" in words:
            plan_ctx.services.cluster.reset_status()

    return ActionPlan(run)


async def flush_logs(
    plan_ctx: PlanContext, ctx: SessionContext, names: Collection[str], *, rotate: bool = False
) -> None:
    query_logs = plan_ctx.services.query_logs
    if query_logs is not None and not await query_logs.flush(names, rotate=rotate):
        ctx.warn("Warning", 1105, "The logs are still being written; the request will be completed afterwards")


def plan_do(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    text = cur.rest().rstrip("; ")
    if not text:
        raise cur.syntax_error()

    async def run(ctx: SessionContext) -> None:
        await evaluate(text, plan_ctx.services, ctx)

    return ActionPlan(run)


def plan_use(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    name, engine = cur.expect_ident(), plan_ctx.engine
    cur.expect_end()

    async def run(ctx: SessionContext) -> None:
        use_database(engine.catalog, ctx, name)

    return ActionPlan(run, cacheable=True)


def use_database(catalog: Catalog, ctx: SessionContext, name: str) -> None:
    """Make `name` the current database. Raises 1049, 1044."""
    if name.lower() in ("information_schema", "performance_schema"):
        ctx.database = name.lower()
        return
    if not Visibility(catalog, ctx).can_use(name):
        raise mysql_error(1044, ctx.user.user, ctx.login_host or ctx.user.host, name)
    if name not in catalog.databases and name.lower() not in ("mysql", "sys"):
        raise mysql_error(1049, name)
    ctx.database = name


async def _check_rows(plan_ctx: PlanContext, ctx: SessionContext, table: Table) -> list[str]:
    """Return the findings of CHECK TABLE ... EXTENDED."""
    duplicates = await describe_duplicates(plan_ctx.engine, ctx, table)
    differing = await find_mismatched_keys(plan_ctx.engine, ctx, table)
    return [*duplicates, *(f"Memory and DuckDB differ at key {key}" for key in differing)]


def _describe_missing(services: InstanceServices, keyword: str, database: str, name: str) -> list[tuple[str, str]]:
    """Return the type and text of the messages about a name that is no table."""
    catalog = services.engine.catalog
    if database not in catalog.databases and database not in services.system_tables.by_database:
        return [("Error", mysql_error(1049, database).message), ("error", "Corrupt")]
    is_view = keyword != "CHECK" and (database, name) in catalog.views
    error = mysql_error(1347, database, name, "BASE TABLE") if is_view else mysql_error(1146, database, name)
    return [("Error", error.message), ("status", "Operation failed")]


def plan_maintenance(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan ANALYZE, OPTIMIZE, CHECK or REPAIR TABLE.

    The storage needs no maintenance, so these commit the open transaction and look up the tables. ANALYZE and OPTIMIZE
    also update the statistics. CHECK ... EXTENDED looks for duplicates in unique keys and compares the row store with
    DuckDB.
    """
    keyword = cur.tokens[0].upper
    cur.accept_any("LOCAL", "NO_WRITE_TO_BINLOG")
    cur.expect_any("TABLE", "TABLES")
    names = cur.parse_list(cur.expect_name)
    for database, table in names:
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

    async def run(ctx: SessionContext) -> Result:
        qualified = {(database or ctx.database, table) for database, table in names}
        if keyword in ("ANALYZE", "OPTIMIZE") and not qualified <= ctx.temporary.tables.keys():
            plan_ctx.engine.check_write(ctx)
        await statements.commit(ctx)
        rows: list[tuple[str, str, str, str]] = []
        for database, table in names:
            schema = database or ctx.database
            if not schema:
                raise mysql_error(1046)
            full, op = f"{schema}.{table}", keyword.lower()
            definition = ctx.overlay_temporary_tables(plan_ctx.engine.catalog).table(schema, table)
            if definition is None:
                rows += [(full, op, *row) for row in _describe_missing(plan_ctx.services, keyword, schema, table)]
            elif ctx.table_locks and not definition.temporary and (schema, table) not in ctx.table_locks:
                rows.append((full, op, "Error", mysql_error(1100, table).message))
                rows.append((full, op, "status", "Operation failed"))
            elif definition.id in plan_ctx.engine.crashed:
                rows.append((full, op, "Error", mysql_error(1194, table).message))
                rows.append((full, op, "error", "Corrupt"))
            elif compares and (findings := await _check_rows(plan_ctx, ctx, definition)):
                rows += [(full, op, "Error", finding) for finding in findings]
                rows.append((full, op, "error", "Corrupt"))
            elif keyword == "REPAIR":
                rows.append((full, op, "note", "The storage engine for the table doesn't support repair"))
            else:
                if keyword != "CHECK":
                    await analyze_table(definition, plan_ctx.services, ctx)
                if finds_old_keys and has_old_keys(definition):
                    rows.append((full, op, "note", "Table has old collation keys; ALTER TABLE ... FORCE updates them"))
                if keyword == "OPTIMIZE":
                    note = "Table does not support optimize, doing recreate + analyze instead"
                    rows.append((full, op, "note", note))
                rows.append((full, op, "status", "OK"))
        return ResultSet(columns, rows)

    return ActionPlan(run, columns=columns)


def plan_alter_instance(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan the words after ALTER INSTANCE. The statement affects only the instance that runs it, writer or reader.

    Raises:
        MySQLError: 1235 for any other action. The plan raises 1227 without CONNECTION_ADMIN, and 3888 if the files
            cannot be used.
    """
    if not cur.accept_word("RELOAD", "TLS"):
        raise unsupported("ALTER INSTANCE other than RELOAD TLS")
    if cur.accept_word("FOR", "CHANNEL") and cur.expect_ident().lower() != "mysql_main":
        raise unsupported("TLS channels other than mysql_main")
    if cur.accept_word("NO", "ROLLBACK"):
        raise unsupported("NO ROLLBACK ON ERROR")
    cur.expect_end()
    services = plan_ctx.services

    async def reload(ctx: SessionContext) -> None:
        catalog = services.engine.catalog
        if not privileges.has_privilege(catalog, privileges.accounts_of(catalog, ctx), "CONNECTION_ADMIN", "", ""):
            raise mysql_error(1227, "CONNECTION_ADMIN")
        if services.certificate is None or services.certificate.context is None:
            raise mysql_error(3888, "TLS is not enabled")
        try:
            await services.certificate.reload()
        except ConfigError as error:
            raise mysql_error(3888, str(error)) from error

    return ActionPlan(reload)

"""KILL, FLUSH, DO, USE and ALTER INSTANCE."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from functools import partial

from aurora_mysql.catalog.engine_versions import MYSQL_84
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.catalog.name_case import fold_name
from aurora_mysql.catalog.values.text_format import to_text
from aurora_mysql.errors import ER, ConfigError, mysql_error, unsupported
from aurora_mysql.sql.access.grant_rules import SYSTEM_USER, require_any
from aurora_mysql.sql.access.privileges import has_global_privilege, name_client
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.variables.log_variables import GENERAL, LOG_NAMES, SLOW
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.statements.admin.action import ActionPlan
from aurora_mysql.sql.statements.admin.set_statement import DoPlan, evaluate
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
        raise mysql_error(ER.NO_SUCH_THREAD, connection_id)
    return target


def may_kill(catalog: Catalog, ctx: SessionContext, target: SessionContext) -> bool:
    """Return True if KILL is allowed. Another account's session takes CONNECTION_ADMIN, and maybe SYSTEM_USER."""
    if (target.user.user, target.user.host) == (ctx.user.user, ctx.user.host):
        return True
    has = partial(has_global_privilege, catalog)
    return has(ctx, "CONNECTION_ADMIN") and (has(ctx, SYSTEM_USER) or not has(target, SYSTEM_USER))


def plan_kill(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    whole_connection = cur.accept_any("QUERY", "CONNECTION") != "QUERY"
    text = cur.rest().rstrip("; ")
    if not text:
        raise cur.syntax_error()

    async def run(ctx: SessionContext) -> None:
        value = await evaluate(text, plan_ctx.services, ctx)
        target = find_session(plan_ctx.services, int(leading_number(to_text(value))[0]) if value is not None else 0)
        if not may_kill(plan_ctx.engine.catalog, ctx, target):
            raise mysql_error(ER.KILL_DENIED_ERROR, target.connection_id)
        target.interrupt(whole_connection=whole_connection)

    return ActionPlan(run)


def plan_flush(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.accept_any("LOCAL", "NO_WRITE_TO_BINLOG")
    words: set[str] = set()
    log_kinds: set[str | None] = set()
    read_lock = False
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
                    raise mysql_error(ER.NONUNIQ_TABLE, duplicates[0][1])
            if cur.accept_word("WITH"):
                cur.expect_word("READ", "LOCK")
                read_lock = True
            elif cur.accept_word("FOR"):
                cur.expect_word("EXPORT")
                read_lock = True
        elif word == "LOGS":
            log_kinds.add(log_kind)
        words.add(word)
        if word == "PRIVILEGES":
            reported = "FLUSH_PRIVILEGES" if plan_ctx.catalog.engine_version >= MYSQL_84 else "RELOAD"
            require_any(plan_ctx, (reported, "", ""), ("FLUSH_PRIVILEGES", "", ""))
        else:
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
        if logs := {name for kind in log_kinds for name in (_LOG_KINDS[kind] if kind else LOG_NAMES)}:
            await flush_logs(plan_ctx, ctx, logs)
        if "ENGINE" in log_kinds:
            await plan_ctx.engine.apply_queue.flush(plan_ctx.engine.visible_lsn)
        if log_kinds & {None, "BINARY"} and (binlog := plan_ctx.services.active_binlog) is not None:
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
        ctx.warn(
            "Warning", ER.UNKNOWN_ERROR, "The logs are still being written; the request will be completed afterwards"
        )


def plan_do(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    text = cur.rest().rstrip("; ")
    if not text:
        raise cur.syntax_error()
    return DoPlan(plan_ctx.services, text)


def plan_use(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    name, engine = cur.expect_ident(), plan_ctx.engine
    cur.expect_end()

    async def run(ctx: SessionContext) -> None:
        use_database(engine.catalog, ctx, name)

    return ActionPlan(run, cacheable=True)


def use_database(catalog: Catalog, ctx: SessionContext, name: str) -> None:
    """Make `name` the current database. Raises 1049, 1044."""
    ctx.database = resolve_database(catalog, ctx, name)


def resolve_database(catalog: Catalog, ctx: SessionContext, name: str) -> str:
    """Return the stored name of a database that the session may use. Raises 1049, 1044."""
    name = fold_name(name, catalog)
    if name.lower() in ("information_schema", "performance_schema"):
        return name.lower()
    if not Visibility(catalog, ctx).can_use(name):
        raise mysql_error(ER.DBACCESS_DENIED_ERROR, *name_client(ctx), name)
    if name not in catalog.databases and name.lower() not in ("mysql", "sys"):
        raise mysql_error(ER.BAD_DB_ERROR, name)
    return name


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
        if not has_global_privilege(services.engine.catalog, ctx, "CONNECTION_ADMIN"):
            raise mysql_error(ER.SPECIFIC_ACCESS_DENIED_ERROR, "CONNECTION_ADMIN")
        if services.certificate is None or services.certificate.context is None:
            raise mysql_error(ER.DA_SSL_LIBRARY_ERROR, "TLS is not enabled")
        try:
            await services.certificate.reload()
        except ConfigError as error:
            raise mysql_error(ER.DA_SSL_LIBRARY_ERROR, str(error)) from error

    return ActionPlan(reload)

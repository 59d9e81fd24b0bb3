"""Parse SHOW and DESCRIBE statements and dispatch them to their planners."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from aurora_mysql.catalog.collations.charsets import CHARSETS
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.privileges import accounts_of, expand_roles, granted_roles, mandatory_roles
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.statements.admin.accounts import parse_account, parse_account_list
from aurora_mysql.sql.statements.admin.grants import grants_text
from aurora_mysql.sql.statements.show import programs, tables
from aurora_mysql.sql.statements.show.accounts import list_privileges
from aurora_mysql.sql.statements.show.information_schema.instance import (
    collation_rows,
    engine_rows,
    list_plugins,
    process_rows,
)
from aurora_mysql.sql.statements.show.information_schema.status import status_rows
from aurora_mysql.sql.statements.show.information_schema.system import variable_rows
from aurora_mysql.sql.statements.show.innodb_status import innodb_status
from aurora_mysql.sql.statements.show.plan import ShowPlan, like_matcher, parse_limit
from aurora_mysql.sql.statements.show.scan import ListRows, Scan
from aurora_mysql.sql.statements.show.system_table_builders import (
    BIGINT,
    DOUBLE,
    INT,
    LONGTEXT,
    UBIGINT,
    UINT,
    Heading,
    no_rows,
    text,
)

_Planner = Callable[[TokenCursor, PlanContext], Plan]
_NAME_AND_VALUE = ("Variable_name", ("Value", text(1024)))
#: The keywords that may follow GLOBAL or SESSION, and those that may follow FULL or EXTENDED.
_AFTER_SCOPE = ("VARIABLES", "STATUS")
_AFTER_FULL = ("TABLES", "COLUMNS", "FIELDS", "INDEX", "INDEXES", "KEYS", "PROCESSLIST", "TRIGGERS")


def plan_show(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan the tokens after SHOW."""
    full = cur.accept_word("FULL")
    extended = cur.accept_word("EXTENDED")
    full = full or cur.accept_word("FULL")
    scoped = None if full or extended else cur.accept_any("GLOBAL", "SESSION", "LOCAL")
    if (full or extended or scoped) and not cur.peek_any(*(_AFTER_SCOPE if scoped else _AFTER_FULL)):
        raise cur.syntax_error()
    if word := cur.accept_any(*_AFTER_SCOPE):
        scope = "GLOBAL" if scoped == "GLOBAL" else "SESSION"
        rows = partial(variable_rows if word == "VARIABLES" else status_rows, scope)
        return ShowPlan(plan_ctx.services, _NAME_AND_VALUE, rows).parse_filter(cur)
    if cur.accept_word("TABLES"):
        return tables.plan_show_tables(cur, plan_ctx, full=full)
    if cur.accept_any("COLUMNS", "FIELDS"):
        return tables.columns_plan(plan_ctx, tables.parse_target(cur), full=full).parse_filter(cur)
    if cur.accept_word("PROCESSLIST"):
        return _processlist(cur, plan_ctx, full)
    for words, planner in _BY_WORDS.items():
        if cur.accept_word(*words):
            return planner(cur, plan_ctx)
    raise cur.syntax_error()


def plan_describe(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan DESCRIBE, DESC or EXPLAIN of a table."""
    cur.expect_any("DESCRIBE", "DESC", "EXPLAIN")
    name = cur.expect_name()
    pattern = None
    if not cur.at_end and not cur.peek_op(";"):
        pattern = cur.accept_string() or cur.expect_ident()
    cur.expect_end()
    plan = tables.columns_plan(plan_ctx, name, full=False)
    if pattern is not None:
        plan.like = 0, like_matcher(pattern)
    return plan


def _diagnostics(ctx: SessionContext, kind: str) -> list[Row]:
    return [(w.level, w.errno, w.message) for w in ctx.warnings if kind == "WARNINGS" or w.level == "Error"]


def _count(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.skip_parentheses()
    kind = cur.expect_any("WARNINGS", "ERRORS")
    cur.expect_end()
    columns = [("@@session.warning_count" if kind == "WARNINGS" else "@@session.error_count", UBIGINT)]
    return ShowPlan(plan_ctx.services, columns, lambda scan: [(len(_diagnostics(scan.ctx, kind)),)], cacheable=True)


def _warnings(kind: str, cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    offset, count = parse_limit(cur)
    cur.expect_end()

    def rows(scan: Scan) -> list[Row]:
        return _diagnostics(scan.ctx, kind)[: scan.ctx.get_variable("max_error_count")][offset : offset + count]

    columns = ("Level", ("Code", UINT), ("Message", text(512)))
    return ShowPlan(plan_ctx.services, columns, rows, cacheable=True)


def _databases(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    if plan_ctx.services.variables.get("skip_show_database", plan_ctx.ctx):
        plan_ctx.require("SHOW DATABASES")
    columns = [tables.append_pattern("Database", cur)]
    plan = ShowPlan(plan_ctx.services, columns, lambda scan: [(name,) for name in scan.list_databases()])
    return plan.parse_filter(cur, is_binary=True)


def _processlist(cur: TokenCursor, plan_ctx: PlanContext, full: bool) -> Plan:
    cur.expect_end()

    def rows(scan: Scan) -> list[Row]:
        return [(*r[:-1], r[-1] if full or r[-1] is None else r[-1][:100]) for r in process_rows(scan)]

    columns = (("Id", UBIGINT), "User", "Host", "db", "Command", ("Time", INT), "State", ("Info", LONGTEXT))
    return ShowPlan(plan_ctx.services, columns, rows)


def _static_planner(columns: Sequence[Heading], rows: ListRows = no_rows, *, privilege: str = "") -> _Planner:
    def make(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
        if privilege:
            plan_ctx.require(privilege)
        plan = ShowPlan(plan_ctx.services, columns, rows)
        while cur.accept_any("FROM", "IN", "FOR", "LIMIT", "OFFSET"):
            cur.accept_any("QUERY", "CHANNEL")
            cur.next()
            if cur.accept_op(","):
                cur.next()
        return plan.parse_filter(cur)

    return make


def _grants(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan SHOW GRANTS [FOR account [USING role, ...]].

    Only the form without FOR lists the mandatory roles, so a dump of accounts doesn't turn them into ordinary grants.
    That form and FOR CURRENT_USER include the privileges of the active roles.
    """
    grantee, using = (plan_ctx.ctx.user.user, plan_ctx.ctx.user.host), None
    has_for = cur.accept_word("FOR")
    is_session = not has_for or cur.peek_word("CURRENT_USER")
    if has_for:
        grantee = parse_account(cur, plan_ctx)
        using = parse_account_list(cur, plan_ctx) if cur.accept_word("USING") else None
    cur.expect_end()
    tables.check_can_see_account(plan_ctx, grantee)
    if grantee not in plan_ctx.catalog.users:
        raise mysql_error(ER.NONEXISTING_GRANT, *grantee)

    def rows(scan: Scan) -> list[Row]:
        mandatory = frozenset[tuple[str, str]]() if has_for else mandatory_roles(scan.catalog)
        granted = granted_roles(scan.catalog, grantee)
        for role in using or ():
            if role not in granted:
                raise mysql_error(ER.ROLE_NOT_GRANTED, *role, *grantee)
        active = accounts_of(scan.catalog, scan.ctx) - {grantee} if is_session else ()
        roles = expand_roles(scan.catalog, using) if using is not None else active
        return [(line,) for line in grants_text(scan.catalog, grantee, roles, mandatory & scan.catalog.users.keys())]

    return ShowPlan(plan_ctx.services, [(f"Grants for {grantee[0]}@{grantee[1]}", text(1024))], rows)


def _innodb_status(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.expect_end()
    plan_ctx.require("PROCESS")
    columns = ("Type", ("Name", text(512)), ("Status", LONGTEXT))
    return ShowPlan(plan_ctx.services, columns, lambda scan: [("InnoDB", "", innodb_status(scan.services))])


def _volume_status(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.expect_end()

    def rows(scan: Scan) -> list[Row]:
        status = scan.services.cluster.volume_status() or {}
        copies = list(status.get("copies", ()))
        azs = {c.get("az") for c in copies}
        result: list[Row] = [("Disks", str(len(copies))), ("Nodes", str(len(azs)))]
        for number, copy in enumerate(copies):
            result.append((f"Disk_{number}", str(copy.get("state", ""))))
            result.append((f"Disk_{number}_latency_ms", "" if copy["latency_ms"] is None else str(copy["latency_ms"])))
        for name, value in status.get("usage", {}).items():
            result.append((f"Volume_{name}", str(value)))
        return result

    return ShowPlan(plan_ctx.services, _NAME_AND_VALUE, rows)


def _open_tables(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    database = tables.parse_from_clause(cur) or plan_ctx.database

    def rows(scan: Scan) -> list[Row]:
        return [(one.database, one.name, 0, 0) for one in scan.list_tables() if database in ("", one.database)]

    columns = ("Database", "Table", ("In_use", BIGINT), ("Name_locked", BIGINT))
    return ShowPlan(plan_ctx.services, columns, rows).parse_filter(cur, 1)


def _profile(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    if cur.peek_any("ALL", "BLOCK", "CONTEXT", "CPU", "IPC", "MEMORY", "PAGE", "SOURCE", "SWAPS"):
        raise unsupported("SHOW PROFILE of a type")
    return _static_planner(["Status", ("Duration", ColumnType("decimal", 9, 6))])(cur, plan_ctx)


def _no_code(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    raise mysql_error(ER.FEATURE_DISABLED, "SHOW PROCEDURE|FUNCTION CODE", "--with-debug")


def _triggers(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    return programs.plan_show_triggers(tables.parse_listed_database(cur, plan_ctx), cur, plan_ctx)


_LOG_EVENTS = ("Log_name", ("Pos", BIGINT), "Event_type", ("Server_id", BIGINT), ("End_log_pos", BIGINT), "Info")


#: The planners by the words after SHOW, with commas between alternatives.
_PLANNERS: dict[str, _Planner] = {
    "CREATE": tables.plan_show_create,
    "COUNT": _count,
    "WARNINGS": partial(_warnings, "WARNINGS"),
    "ERRORS": partial(_warnings, "ERRORS"),
    "DATABASES, SCHEMAS": _databases,
    "TABLE STATUS": tables.plan_table_status,
    "INDEX, INDEXES, KEYS": tables.plan_index,
    "OPEN TABLES": _open_tables,
    "GRANTS": _grants,
    "TRIGGERS": _triggers,
    "EVENTS": programs.plan_show_events,
    "PROCEDURE CODE, FUNCTION CODE": _no_code,
    "PROCEDURE STATUS": partial(programs.plan_routine_status, "PROCEDURE"),
    "FUNCTION STATUS": partial(programs.plan_routine_status, "FUNCTION"),
    "VOLUME STATUS": _volume_status,
    "ENGINE INNODB STATUS": _innodb_status,
    "ENGINE INNODB MUTEX, ENGINE PERFORMANCE_SCHEMA STATUS": _static_planner(
        ["Type", "Name", "Status"], privilege="PROCESS"
    ),
    "ENGINES, STORAGE ENGINES": _static_planner(
        ["Engine", "Support", "Comment", "Transactions", "XA", "Savepoints"], engine_rows
    ),
    "PRIVILEGES": _static_planner(["Privilege", "Context", "Comment"], list_privileges),
    "PLUGINS": _static_planner(
        ["Name", "Status", "Type", "Library", "License"],
        lambda scan: [(name, "ACTIVE", kind, None, "GPL") for name, kind in list_plugins(scan.services)],
    ),
    "RELAYLOG EVENTS": _static_planner(_LOG_EVENTS, privilege="REPLICATION SLAVE"),
    "PROFILE": _profile,
    "PROFILES": _static_planner([("Query_ID", BIGINT), ("Duration", DOUBLE), "Query"]),
    "CHARACTER SET, CHARSET": _static_planner(
        ["Charset", "Description", "Default collation", ("Maxlen", UBIGINT)],
        lambda scan: [(c.name, c.description, c.default_collation, c.max_bytes) for c in CHARSETS.values()],
    ),
    "COLLATION": _static_planner(
        ["Collation", "Charset", ("Id", UBIGINT), "Default", "Compiled", ("Sortlen", UBIGINT), "Pad_attribute"],
        collation_rows,
    ),
}
_BY_WORDS = {tuple(start.split()): planner for starts, planner in _PLANNERS.items() for start in starts.split(", ")}

"""Parse SHOW and DESCRIBE statements and dispatch them to their planners."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from aurora_mysql.catalog.collations.charsets import CHARSETS
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.privileges import accounts_of, expand_roles, granted_roles, mandatory_roles
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.services import InstanceServices, Rows
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.statements.admin.accounts import parse_account, parse_account_list
from aurora_mysql.sql.statements.admin.grants import grants_text
from aurora_mysql.sql.statements.show import programs, tables
from aurora_mysql.sql.statements.show.filters import like_matcher
from aurora_mysql.sql.statements.show.information_schema.instance import (
    collation_rows,
    engine_rows,
    list_plugins,
    process_rows,
)
from aurora_mysql.sql.statements.show.information_schema.objects import database_names
from aurora_mysql.sql.statements.show.information_schema.status import status_rows
from aurora_mysql.sql.statements.show.information_schema.system import variable_rows
from aurora_mysql.sql.statements.show.innodb_status import innodb_status
from aurora_mysql.sql.statements.show.plan import ShowPlan, parse_filter, parse_limit
from aurora_mysql.sql.statements.show.privileges import list_privileges
from aurora_mysql.sql.statements.show.system_table_builders import (
    Heading,
    bigint,
    integer,
    longtext,
    no_rows,
    text,
)

_Planner = Callable[[TokenCursor, PlanContext], Plan]
_BIG = bigint(False)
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
        rows = (variable_rows if word == "VARIABLES" else status_rows)("GLOBAL" if scoped == "GLOBAL" else "SESSION")
        return parse_filter(cur, ShowPlan(plan_ctx.services, _NAME_AND_VALUE, rows))
    if cur.accept_word("TABLES"):
        return tables.plan_show_tables(cur, plan_ctx, full=full)
    if cur.accept_any("COLUMNS", "FIELDS"):
        return tables.plan_columns(cur, plan_ctx, full=full)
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
        plan.set_like(0, like_matcher(pattern))
    return plan


def _diagnostics(ctx: SessionContext, kind: str) -> list[Row]:
    return [(w.level, w.errno, w.message) for w in ctx.warnings if kind == "WARNINGS" or w.level == "Error"]


def _count(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.skip_parentheses()
    kind = cur.expect_any("WARNINGS", "ERRORS")
    cur.expect_end()
    columns = [("@@session.warning_count" if kind == "WARNINGS" else "@@session.error_count", bigint())]
    return ShowPlan(plan_ctx.services, columns, lambda ctx, s: [(len(_diagnostics(ctx, kind)),)], cacheable=True)


def _warnings(kind: str, cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    offset, count = parse_limit(cur)
    cur.expect_end()

    def rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
        return _diagnostics(ctx, kind)[: ctx.get_variable("max_error_count")][offset : offset + count]

    columns = ("Level", ("Code", ColumnType("int", unsigned=True)), ("Message", text(512)))
    return ShowPlan(plan_ctx.services, columns, rows, cacheable=True)


def _databases(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    if plan_ctx.services.variables.get("skip_show_database", plan_ctx.ctx):
        plan_ctx.require("SHOW DATABASES")
    columns = [tables.append_pattern("Database", cur)]
    plan = ShowPlan(plan_ctx.services, columns, lambda ctx, s: [(name,) for name in database_names(ctx, s)])
    return parse_filter(cur, plan, is_binary=True)


def _processlist(cur: TokenCursor, plan_ctx: PlanContext, full: bool) -> Plan:
    cur.expect_end()

    def rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
        return [(*r[:-1], r[-1] if full or r[-1] is None else r[-1][:100]) for r in process_rows(ctx, services)]

    columns: list[Heading] = [
        ("Id", bigint()), "User", "Host", "db", "Command", ("Time", integer()), "State", ("Info", longtext()),
    ]  # fmt: skip
    return ShowPlan(plan_ctx.services, columns, rows)


def _static_planner(columns: Sequence[Heading], rows: Rows = no_rows, *, privilege: str = "") -> _Planner:
    def make(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
        if privilege:
            plan_ctx.require(privilege)
        plan = ShowPlan(plan_ctx.services, columns, rows)
        while cur.accept_any("FROM", "IN", "FOR", "LIMIT", "OFFSET"):
            cur.accept_any("QUERY", "CHANNEL")
            cur.next()
            if cur.accept_op(","):
                cur.next()
        return parse_filter(cur, plan)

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

    def rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
        catalog = services.engine.catalog
        mandatory = frozenset[tuple[str, str]]() if has_for else mandatory_roles(catalog)
        granted = granted_roles(catalog, grantee)
        for role in using or ():
            if role not in granted:
                raise mysql_error(ER.ROLE_NOT_GRANTED, *role, *grantee)
        active = accounts_of(catalog, ctx) - {grantee} if is_session else ()
        roles = expand_roles(catalog, using) if using is not None else active
        return [(line,) for line in grants_text(catalog, grantee, roles, mandatory & catalog.users.keys())]

    return ShowPlan(plan_ctx.services, [(f"Grants for {grantee[0]}@{grantee[1]}", text(1024))], rows)


def _innodb_status(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.expect_end()
    plan_ctx.require("PROCESS")

    def rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
        return [("InnoDB", "", innodb_status(services))]

    return ShowPlan(plan_ctx.services, ["Type", ("Name", text(512)), ("Status", longtext())], rows)


def _volume_status(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.expect_end()

    def rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
        status = services.cluster.volume_status()
        copies = [] if status is None else list(status.get("copies", ()))
        azs = {c.get("az") for c in copies}
        result: list[Row] = [("Disks", str(len(copies))), ("Nodes", str(len(azs)))]
        for number, copy in enumerate(copies):
            result.append((f"Disk_{number}", str(copy.get("state", ""))))
            result.append((f"Disk_{number}_latency_ms", "" if copy["latency_ms"] is None else str(copy["latency_ms"])))
        for name, value in ({} if status is None else status.get("usage", {})).items():
            result.append((f"Volume_{name}", str(value)))
        return result

    return ShowPlan(plan_ctx.services, _NAME_AND_VALUE, rows)


def _open_tables(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    database = tables.parse_from_clause(cur) or plan_ctx.database

    def rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
        catalog = services.engine.catalog
        visibility = Visibility(catalog, ctx)
        return [
            (d, t, 0, 0)
            for d, t in sorted(catalog.tables)
            if (not database or d == database) and visibility.can_see_table(d, t)
        ]

    return parse_filter(
        cur, ShowPlan(plan_ctx.services, ["Database", "Table", ("In_use", _BIG), ("Name_locked", _BIG)], rows), 1
    )


def _profile(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    if cur.peek_any("ALL", "BLOCK", "CONTEXT", "CPU", "IPC", "MEMORY", "PAGE", "SOURCE", "SWAPS"):
        raise unsupported("SHOW PROFILE of a type")
    return _static_planner(["Status", ("Duration", ColumnType("decimal", 9, 6))])(cur, plan_ctx)


def _no_code(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    raise mysql_error(ER.FEATURE_DISABLED, "SHOW PROCEDURE|FUNCTION CODE", "--with-debug")


def _routine_status(kind: str, cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    plan = ShowPlan(plan_ctx.services, programs.ROUTINE_COLUMNS, partial(programs.routine_status, kind))
    return parse_filter(cur, plan, 1)


def _triggers(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    database = tables.parse_listed_database(cur, plan_ctx)
    rows = ShowPlan(plan_ctx.services, programs.TRIGGER_COLUMNS, lambda ctx, s: programs.trigger_rows(database, ctx, s))
    # LIKE applies to the table name.
    return parse_filter(cur, rows, 2, is_binary=True)


_LOG_EVENTS = ("Log_name", ("Pos", _BIG), "Event_type", ("Server_id", _BIG), ("End_log_pos", _BIG), "Info")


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
    "PROCEDURE STATUS": partial(_routine_status, "PROCEDURE"),
    "FUNCTION STATUS": partial(_routine_status, "FUNCTION"),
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
        lambda ctx, s: [(name, "ACTIVE", kind, None, "GPL") for name, kind in list_plugins(s)],
    ),
    "RELAYLOG EVENTS": _static_planner(_LOG_EVENTS, privilege="REPLICATION SLAVE"),
    "PROFILE": _profile,
    "PROFILES": _static_planner([("Query_ID", _BIG), ("Duration", ColumnType("double")), "Query"]),
    "CHARACTER SET, CHARSET": _static_planner(
        ["Charset", "Description", "Default collation", ("Maxlen", bigint())],
        lambda ctx, s: [(c.name, c.description, c.default_collation, c.max_bytes) for c in CHARSETS.values()],
    ),
    "COLLATION": _static_planner(
        ["Collation", "Charset", ("Id", bigint()), "Default", "Compiled", ("Sortlen", bigint()), "Pad_attribute"],
        collation_rows,
    ),
}
_BY_WORDS = {tuple(start.split()): planner for starts, planner in _PLANNERS.items() for start in starts.split(", ")}

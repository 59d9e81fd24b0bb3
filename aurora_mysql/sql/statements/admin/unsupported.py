"""Statements for MySQL features that this server lacks: HANDLER, plugins, HELP and others.

Each behaves as in a MySQL server where the feature is unused or unavailable, or raises 1235.
"""

from __future__ import annotations

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.bind.clauses.from_clause import lookup_for_read
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.parse.trees import make_table_node
from aurora_mysql.sql.result import Result, ResultSet
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.statements.admin.action import ActionPlan


def plan_help(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan HELP as if the help tables were empty, so clients report that nothing was found."""
    if cur.accept_string() is None:
        cur.expect_ident_or_keyword()
    cur.expect_end()
    columns = [from_type("name", ColumnType("varchar", 64)), from_type("is_it_category", ColumnType("varchar", 1))]

    async def run(_: SessionContext) -> Result:
        return ResultSet(columns, [])

    return ActionPlan(run, columns=columns)


def refuse_handler(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Reject HANDLER, as MySQL does for storage engines that don't support it."""
    database, name = cur.expect_name()
    if not cur.accept_any("OPEN"):
        raise mysql_error(ER.UNKNOWN_TABLE, name, "HANDLER")
    lookup_for_read(make_table_node(database, name), plan_ctx.database, plan_ctx)
    raise mysql_error(ER.ILLEGAL_HA, name)


def plan_shutdown(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.expect_end()
    plan_ctx.require("SHUTDOWN")

    async def run(_: SessionContext) -> None:
        raise unsupported("SHUTDOWN")

    return ActionPlan(run)


def refuse_restart(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.expect_end()
    raise mysql_error(ER.RESTART_SERVER_FAILED)


def refuse_resource_groups(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    raise unsupported("resource groups")


def refuse_kind(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Raise 1235 with the words that identified the statement."""
    raise unsupported(" ".join(token.upper for token in cur.tokens[: cur.position]))


def refuse_statement(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Raise 1235 with the statement's first two words."""
    raise unsupported(" ".join(cur.sql.upper().split()[:2]))

"""Call the planner that the table in :mod:`aurora_mysql.sql.parse.statement_kinds` names for a statement."""

from __future__ import annotations

from collections.abc import Callable
from pkgutil import resolve_name

from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.parse.statement_kinds import TABLE, find_kind
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.parse.tokens.statement import Statement

_PLANNERS: dict[str, Callable[[Statement | TokenCursor, PlanContext], Plan]] = {
    kind.planner: resolve_name(f"aurora_mysql.sql.statements.{kind.planner}") for kind in TABLE if kind.planner
}


def plan_text(statement: Statement, plan_ctx: PlanContext) -> Plan:
    """Plan a statement that has a hand-written parser.

    Raises:
        MySQLError: 1064 for an unknown statement, 1235 for an unsupported one.
    """
    kind, words = find_kind(statement.type, statement.tokens)
    if kind.takes_statement:
        return _PLANNERS[kind.planner](statement, plan_ctx)
    cur = TokenCursor.from_sql(statement.text, folds_names=plan_ctx.catalog.lower_case_table_names)
    if not kind.planner:
        raise cur.syntax_error()
    cur.expect_word(*words)
    return _PLANNERS[kind.planner](cur, plan_ctx)

"""Route replication statements and procedures to their planners."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.statements.admin.rds_procedures import execute_privilege, parse_arguments
from aurora_mysql.sql.statements.replication import replica_statements, source_statements
from aurora_mysql.sql.statements.replication.replica_procedures import PROCEDURES

_PLANNERS = replica_statements.PLANNERS | source_statements.PLANNERS
_MAX_WORDS = max(map(len, _PLANNERS))


def try_plan_replication(words: Sequence[str], text: str, plan_ctx: PlanContext) -> Plan | None:
    """Plan the statement that starts with the upper-case `words`, or return None if it is not about replication."""
    if words[0] == "CALL":
        return _try_plan_call(_open_cursor(text, 1), plan_ctx)
    for count in range(min(len(words), _MAX_WORDS), 1, -1):
        if (planner := _PLANNERS.get(tuple(words[:count]))) is not None:
            return planner(_open_cursor(text, count), plan_ctx)
    return None


def _open_cursor(text: str, position: int) -> TokenCursor:
    cur = TokenCursor.from_sql(text)
    cur.position = position
    return cur


def _try_plan_call(cur: TokenCursor, plan_ctx: PlanContext) -> Plan | None:
    database, name = cur.expect_name()
    planner = PROCEDURES.get(name.lower())
    if planner is None or (database or plan_ctx.database).lower() != "mysql":
        return None
    plan_ctx.require(*execute_privilege(name))
    return planner(parse_arguments(name.lower(), cur), plan_ctx)

"""SIGNAL, RESIGNAL and GET DIAGNOSTICS outside a stored program."""

from __future__ import annotations

from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.lexer import syntax_error
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.routines.conditions import build_signal, read_diagnostics, report_unhandled
from aurora_mysql.sql.routines.nodes import Diagnostics, Signal
from aurora_mysql.sql.routines.parser import BodyParser
from aurora_mysql.sql.routines.variables import Variables
from aurora_mysql.sql.statements.admin.action import ActionPlan


def plan_diagnostics(statement: Statement, plan_ctx: PlanContext) -> Plan:
    """Plan SIGNAL, RESIGNAL or GET DIAGNOSTICS.

    Raises:
        MySQLError: 1064, 1327 for a reference to a local variable, 1646.
    """
    body = BodyParser(statement.text.rstrip("; "), "PROCEDURE", [], ansi_quotes=plan_ctx.settings.ansi_quotes).parse()
    if not isinstance(body, Signal | Diagnostics):  # The first word was the label of a block or loop.
        raise syntax_error(statement.text, 0)

    async def run(ctx: SessionContext) -> None:
        assert plan_ctx.services.run_inner is not None
        variables = Variables(plan_ctx.services.run_inner, ctx, ctx.transaction)
        if isinstance(body, Signal):
            report_unhandled(await build_signal(body, variables), ctx)
        else:
            await read_diagnostics(body, variables)

    return ActionPlan(run)

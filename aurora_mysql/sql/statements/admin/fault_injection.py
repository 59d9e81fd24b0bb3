"""ALTER SYSTEM: Aurora's fault injection statements, with which administrators rehearse failures."""

from __future__ import annotations

from collections.abc import Callable

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.context.cluster_view import ClusterView
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.statements.admin.action import ActionPlan

#: Seconds per INTERVAL unit. Months, quarters and years have fixed lengths.
_UNITS_S = {
    "SECOND": 1,
    "MINUTE": 60,
    "HOUR": 3600,
    "DAY": 86_400,
    "WEEK": 7 * 86_400,
    "MONTH": 30 * 86_400,
    "QUARTER": 91 * 86_400,
    "YEAR": 365 * 86_400,
}


def plan_alter_system(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan ``CRASH [INSTANCE | DISPATCHER | NODE]`` or ``SIMULATE n PERCENT fault FOR INTERVAL n unit``.

    The fault is one of:
        DISK {FAILURE | CONGESTION BETWEEN a AND b MILLISECONDS} [IN DISK i | NODE i]
        READ REPLICA FAILURE [TO ALL | TO "name"]
    """
    plan_ctx.require("SUPER")
    inject = _parse_fault(cur)

    async def run(ctx: SessionContext) -> None:
        inject(plan_ctx.services.cluster)

    return ActionPlan(run)


def _parse_fault(cur: TokenCursor) -> Callable[[ClusterView], None]:
    if cur.accept_word("CRASH"):
        cur.accept_any("INSTANCE", "DISPATCHER", "NODE")  # one process is all three
        cur.expect_end()
        return lambda cluster: cluster.crash()
    cur.expect_word("SIMULATE")
    percent = cur.expect_integer()
    cur.expect_word("PERCENT")
    if not 0 <= percent <= 100:
        raise mysql_error(ER.WRONG_ARGUMENTS, "SIMULATE")
    if cur.accept_word("READ"):
        cur.expect_word("REPLICA", "FAILURE")
        reader: str | None = None
        if cur.accept_word("TO") and not cur.accept_word("ALL"):
            reader = cur.accept_string() or cur.expect_ident()
        seconds = _interval_s(cur)
        return lambda cluster: cluster.simulate_reader_fault(percent, seconds, reader)
    cur.expect_word("DISK")
    delay_ms: tuple[float, float] | None = None
    if cur.accept_word("CONGESTION"):
        cur.expect_word("BETWEEN")
        min_ms = cur.expect_integer()
        cur.expect_word("AND")
        delay_ms = (min_ms, cur.expect_integer())
        cur.expect_word("MILLISECONDS")
        if delay_ms[1] < delay_ms[0]:
            raise mysql_error(ER.WRONG_ARGUMENTS, "SIMULATE")
    else:
        cur.expect_word("FAILURE")
    disk = node = None
    if cur.accept_word("IN"):
        if cur.accept_word("DISK"):
            disk = cur.expect_integer()
        else:
            cur.expect_word("NODE")
            node = cur.expect_integer()
    seconds = _interval_s(cur)
    return lambda cluster: cluster.simulate_disk_fault(percent, seconds, delay_ms=delay_ms, disk=disk, node=node)


def _interval_s(cur: TokenCursor) -> int:
    """Parse the final ``FOR INTERVAL n unit`` and return it in seconds."""
    cur.expect_word("FOR", "INTERVAL")
    amount = cur.expect_integer()
    unit = cur.expect_any(*_UNITS_S)
    cur.expect_end()
    return amount * _UNITS_S[unit]

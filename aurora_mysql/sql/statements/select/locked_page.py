"""Plans ``SELECT ... FROM (SELECT ... LIMIT n FOR UPDATE) page LEFT JOIN ...``, which ORMs send to load collections.

Other locking subqueries run before their statement. This one is read first, once and completely in any plan, so one row
program can take the same locks.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from sqlglot import exp

from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.bind.output import RETURNED
from aurora_mysql.sql.compiler.queries import bind_statement, compile_statement
from aurora_mysql.sql.context.plan import Plan, PlanContext, ReadOnlyPlan
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.rows.locks import LockPlan
from aurora_mysql.sql.lower.rows.program import RowProgram
from aurora_mysql.sql.parse.meta_keys import INTO_NAMES
from aurora_mysql.sql.result import Result, ResultColumn, ResultSet, Value
from aurora_mysql.sql.run.locking_runner import try_run_with_locks
from aurora_mysql.sql.statements.select.locking import choose_lock_rules, lock_clause_of, mark_unlocked_tables
from aurora_mysql.sql.statements.select.materialized_subqueries import MaterializingPlan, materialize
from aurora_mysql.sql.statements.select.planner import plan_select
from aurora_mysql.sql.statements.select.result_clauses import counts_all_rows
from aurora_mysql.sql.statements.select.side_effects import has_effects
from aurora_mysql.sql.statements.transactions.statements import reads_lock

_OUTER_CLAUSES = frozenset(("expressions", "from_", "joins", "order", "locks"))


@dataclass
class LockedPageQuery(ReadOnlyPlan):
    """See :class:`aurora_mysql.sql.context.plan.Plan`. `general` runs if the row executor gives up."""

    services: InstanceServices
    locks: LockPlan
    general: MaterializingPlan
    columns: list[ResultColumn] | None
    cacheable: bool

    @property
    def program(self) -> RowProgram | None:
        return self.locks.program

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        assert tx is not None and self.columns is not None
        if (found := await try_run_with_locks(self.locks, self.services, ctx, tx, params)) is not None:
            ctx.found_rows = found.total
            return ResultSet(self.columns, found.rows)
        try:
            result = await self.general.run(ctx, tx, params)
        finally:
            self.general.tables[0].release(ctx)
        assert isinstance(result, ResultSet)
        result.columns = self.columns
        return result


def try_plan_locked_page(tree: exp.Expression, plan_ctx: PlanContext) -> Plan | None:
    """Return None unless `tree` has this form. Raises as :func:`plan_select` does."""
    page = _find_page(tree)
    if page is None or has_effects(tree, plan_ctx) or has_effects(page, plan_ctx) or counts_all_rows(tree):
        return None
    RETURNED.set(tree, True)
    locks_all = reads_lock(plan_ctx.services, plan_ctx.ctx)
    rules = replace(
        choose_lock_rules(tree, lock_clause_of(tree), locks_all=locks_all),
        first_derived=choose_lock_rules(page, lock_clause_of(page), locks_all=locks_all),
    )
    bound = mark_unlocked_tables(bind_statement(plan_ctx.track_temporary(tree.copy()), plan_ctx), rules)
    whole = compile_statement(bound, locks=rules)
    general = MaterializingPlan([materialize(page, plan_ctx, plan_select)], plan_select(tree, plan_ctx))
    if whole.locks is None or whole.stored_calls:
        return general
    return LockedPageQuery(plan_ctx.services, whole.locks, general, whole.columns, whole.cacheable)


def _find_page(tree: exp.Expression) -> exp.Select | None:
    clauses = {name for name, value in tree.args.items() if value}
    if not isinstance(tree, exp.Select) or "from_" not in clauses or clauses - _OUTER_CLAUSES or INTO_NAMES.get(tree):
        return None
    page = tree.args["from_"].this.this
    if not isinstance(page, exp.Select) or not (page.args.get("locks") and page.args.get("limit")):
        return None
    if any(one.args.get("locks") and one is not tree and one is not page for one in tree.find_all(exp.Query)):
        return None
    # Any other item would be named by its text.
    has_names = all(isinstance(item, exp.Alias | exp.Column | exp.Star) for item in page.expressions)
    return page if has_names and all(join.side == "LEFT" for join in tree.args.get("joins") or ()) else None

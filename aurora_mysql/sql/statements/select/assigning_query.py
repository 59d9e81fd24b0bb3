"""Runs ``SELECT @v := value`` as an ordinary query, if nothing in the statement can see its variables change.

Only the assignments of the last row then matter. `stateful_plan.py` runs the other queries with assignments.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass
from functools import partial

from sqlglot import exp

from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.bind.stateful import ASSIGNED_AT_END
from aurora_mysql.sql.context.plan import Plan, PlanContext, ReadOnlyPlan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.aggregates import contains_window
from aurora_mysql.sql.parse.into_targets import list_targets
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.result import Result, ResultColumn, ResultSet, Value
from aurora_mysql.sql.statements.select.side_effects import Effects, has_effects, is_assignment
from aurora_mysql.sql.statements.select.stateful_plan import may_drop_or_move_rows
from aurora_mysql.sql.type_rules.result_coercion import parse_shown_decimals, to_user_variables
from aurora_mysql.util.closing_stream import ClosingStream, close

#: Without these clauses, each row that the select list computes is sent, and in that order.
_LATE_CLAUSES = ("group", "having", "distinct", "order", "limit", "offset", "windows")

_Rows = Sequence[Sequence[Value]]


@dataclass
class AssigningQuery(ReadOnlyPlan):
    """See :class:`Plan`. `targets` has the position of each assigned column, and the name of its variable."""

    query: Plan
    targets: Sequence[tuple[int, str]]
    columns: list[ResultColumn] | None
    cacheable: bool

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        result = await self.query.run(ctx, tx, params)
        assert isinstance(result, ResultSet)
        if isinstance(rows := result.rows, Sequence):
            self._assign(ctx, rows)
        else:
            result.rows = ClosingStream(self._stream(ctx, rows), partial(close, rows))
        return result

    async def _stream(self, ctx: SessionContext, batches: AsyncIterator[_Rows]) -> AsyncIterator[_Rows]:
        async for batch in batches:
            self._assign(ctx, batch)
            yield batch

    def _assign(self, ctx: SessionContext, rows: _Rows) -> None:
        if rows and self.columns:
            values = to_user_variables(parse_shown_decimals(rows[-1], self.columns), self.columns)
            for position, name in self.targets:
                ctx.user_variables[name] = values[position]


def try_plan_assigning_query(
    tree: exp.Expression, plan_ctx: PlanContext, planner: Callable[[exp.Expression, PlanContext], Plan]
) -> AssigningQuery | None:
    """Plan a client's query whose only effects are select items that assign a variable. `tree` stays unchanged."""
    if not isinstance(tree, exp.Select) or not (targets := _list_targets(tree, plan_ctx)):
        return None
    query, warnings = plan_ctx.track_temporary(tree.copy()), plan_ctx.ctx.warnings
    for position, _ in targets:
        ASSIGNED_AT_END.set(query.expressions[position].unalias(), True)
    if has_effects(query, plan_ctx):
        return None
    warning_count = len(warnings)
    plan = planner(query, plan_ctx)
    if plan_ctx.assigns_hidden_digits:
        del warnings[warning_count:]
        return None
    return AssigningQuery(plan, targets, plan.columns, plan.cacheable)


def _list_targets(select: exp.Select, plan_ctx: PlanContext) -> list[tuple[int, str]]:
    """Return the positions and the variables of the items that assign, or nothing if their order could be seen."""
    items = [item.unalias() for item in select.expressions]
    targets = [(position, item.this.name.lower()) for position, item in enumerate(items) if is_assignment(item)]
    if not targets or any(item.is_star for item in items) or any(map(contains_window, items)):
        return []
    if list_targets(select) or select.args.get("into") or select.args.get("operation_modifiers"):
        return []
    names = frozenset(name for _, name in targets)
    uses = [node for node in list_nodes(select) if isinstance(node, exp.Parameter) and node.name.lower() in names]
    has_late_clause = any(map(select.args.get, _LATE_CLAUSES))
    if len(uses) > len(targets) or (has_late_clause and may_drop_or_move_rows(select, Effects(plan_ctx, names, False))):
        return []
    return targets

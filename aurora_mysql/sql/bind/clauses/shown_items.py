"""Selects the text of an IF or CASE of DECIMALs in place of its number (see `BranchScale`).

MySQL shows the scale of the chosen branch unless the value passes through a temporary table, whose column has the scale
of the whole expression. A view or derived table that it merges is no such table.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from sqlglot import exp

from aurora_mysql.sql.bind.output import EXACT, RETURNED
from aurora_mysql.sql.bound_tree.analysis import is_random
from aurora_mysql.sql.bound_tree.conversions import make_text
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.queries import BoundSelect, Select
from aurora_mysql.sql.plan.dependencies import VOLATILE
from aurora_mysql.sql.plan.joins import AccessPlanner


def _is_returned(node: exp.Expression) -> bool:
    """Return True if the rows of the outermost query go to the client directly, and not to variables or a buffer."""
    modifiers = [str(modifier).upper() for modifier in node.args.get("operation_modifiers") or []]
    return bool(RETURNED.get(node)) and not EXACT.get(node) and "SQL_BUFFER_RESULT" not in modifiers


def select_shown_texts(
    select: BoundSelect, written: Sequence[Expr], node: exp.Select, planner: AccessPlanner
) -> BoundSelect:
    """Return `select` with the `shown_texts` of its `written` items."""
    positions = [at for at, e in enumerate(written) if e.branch_scale is not None and e.branch_scale.is_shown]
    is_merged = select.is_derived and not select.materialized and node.args.get("from_") is not None
    if not positions or not (is_merged or (select.is_top and _is_returned(node))):
        return select
    items = list(select.items)
    # The text repeats the conditions, which must agree with those of the number.
    shown = [at for at in positions if not is_random(written[at]) and not _is_materialized(items[at], select, planner)]
    for at in shown:
        if is_merged:
            items.append(make_text(written[at]))
        else:
            items[at] = make_text(written[at])
    return replace(select, items=items, shown_texts=shown)


def _is_materialized(item: Expr, select: Select, planner: AccessPlanner) -> bool:
    """Return True if MySQL would store the item in a temporary table. Its optimizer may choose another plan."""
    if select.distinct or select.windows:
        return True
    if select.groups is not None:
        keys, is_aggregated = select.groups.keys, (select.block, 0) in planner.dependencies.find(item)
        if is_aggregated or select.groups.is_rollup:
            return False
        return planner.plan(select).count_sorted(keys) < len(keys)
    if not select.order:
        return False
    plan = planner.plan(select)
    inputs = planner.dependencies.find_all((term.value for term in select.order), plan.merged)
    first = next((source for source, _ in plan.loops.list_reads()), None)
    is_from_first_table = all(source is first for source, _ in inputs)
    return VOLATILE in inputs or not (is_from_first_table or plan.count_sorted(select.order) == len(select.order))

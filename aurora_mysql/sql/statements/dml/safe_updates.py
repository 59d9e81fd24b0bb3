"""Refuses an UPDATE or DELETE that sql_safe_updates forbids."""

from __future__ import annotations

from itertools import chain

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.clauses.from_clause import resolve_table
from aurora_mysql.sql.bind.target_rows import TargetRows
from aurora_mysql.sql.bound_tree.sources import TableSource
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.plan.joins import AccessPlanner, Loop
from aurora_mysql.sql.statements.select.locking import reads_no_rows


def check_safe_join(ast: exp.Expression, rows: TargetRows) -> None:
    """Raise 1175 for a multi-table statement, unless some join order finds the rows of each target by an index."""
    if not rows.queries.context.settings.sql_safe_updates or reads_no_rows(ast, rows.queries.context.plan_ctx):
        return
    planner, select = rows.queries.planner, rows.query
    reference, aliases = planner.plan(select), {target.alias for target in rows.targets}
    has_orders = reference.count_one_row_loops() < len(reference.loops.loops)
    for plan in chain([reference], planner.list_join_orders(select) if has_orders else ()):
        loops = [loop for source, loop in plan.loops.list_reads() if plan.roots[source].alias in aliases]
        if all(_has_indexed_condition(loop, planner) for loop in loops):
            return
    raise mysql_error(ER.UPDATE_WITHOUT_KEY_IN_SAFE_MODE)


def _has_indexed_condition(loop: Loop, planner: AccessPlanner) -> bool:
    source, search = loop.source, loop.search
    assert isinstance(source, TableSource) and search is not None
    if any(one.is_restricted for one in (search, *search.others)):
        return True
    leading = [{(source, source.table.position.get(name))} for name in _list_leading_columns(source.table)]
    return any(set(planner.dependencies.find(test)) in leading for test in loop.filters)


def _list_leading_columns(table: Table) -> set[str]:
    """Return the first column of each index. MySQL also searches it for `id <> 0`, which we leave to a scan."""
    return {index.parts[0].column.lower() for index in table.indexes}


def check_safe_update(tree: exp.Expression, plan_ctx: PlanContext) -> None:
    """Raise 1175 for a single-table UPDATE or DELETE that has neither an indexed condition nor a LIMIT."""
    source, where, limit = tree.this, tree.args.get("where"), tree.args.get("limit")
    is_multi_table = source.args.get("joins") or tree.args.get("tables") or tree.args.get("using")
    if is_multi_table or not isinstance(source, exp.Table) or limit is not None or reads_no_rows(tree, plan_ctx):
        return
    if where is None:
        raise mysql_error(ER.UPDATE_WITHOUT_KEY_IN_SAFE_MODE)
    leading = _list_leading_columns(resolve_table(source, plan_ctx))
    if not any(column.name.lower() in leading for column in where.find_all(exp.Column)):
        raise mysql_error(ER.UPDATE_WITHOUT_KEY_IN_SAFE_MODE)

"""Selects the text of an IF or CASE of DECIMALs in place of its number (see `lower_duckdb/branch_text.py`).

MySQL shows the scale of the chosen branch unless the value passes through a temporary table, whose column has the scale
of the whole expression. A view or derived table that it merges is no such table.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from sqlglot import exp

from aurora_mysql.sql.bind.operations.nodes import get_shown_text
from aurora_mysql.sql.bind.output import Query
from aurora_mysql.sql.bind.subqueries import EXACT
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.query_tree import Select
from aurora_mysql.sql.lower.duckdb.duckdb_forms import is_random
from aurora_mysql.sql.lower.duckdb.expression import BranchText, TypedSql
from aurora_mysql.sql.lower.duckdb.order_terms import split_term
from aurora_mysql.sql.lower.duckdb.scope import RelationColumn
from aurora_mysql.sql.plan.dependencies import VOLATILE
from aurora_mysql.sql.plan.joins import AccessPlanner
from aurora_mysql.sql.type_rules import types

#: A key in the meta of a query whose rows are the statement's result.
RETURNED = "returned"
#: The SQL and the tree of some items' texts, by the position of the item.
Texts = dict[int, tuple[str, tree.Expr]]


def is_returned(node: exp.Expression) -> bool:
    """Return True if the rows of the outermost query go to the client directly, and not to variables or a buffer."""
    modifiers = [str(modifier).upper() for modifier in node.args.get("operation_modifiers") or []]
    return bool(node.meta.get(RETURNED)) and not node.meta.get(EXACT) and "SQL_BUFFER_RESULT" not in modifiers


def find_shown_texts(items: Sequence[TypedSql], select: Select, planner: AccessPlanner) -> Texts:
    """Return the texts of the items that show the scale of their branch."""
    return {
        position: (e.branch_text.shown, get_shown_text(e))
        for position, e in enumerate(items)
        # The text repeats the conditions, which must agree with those of the number.
        if e.branch_text is not None and e.branch_text.shown and not is_random(e.sql)
        if not _is_materialized(select.items[position], select, planner)
    }


def _is_materialized(item: tree.Expr, select: Select, planner: AccessPlanner) -> bool:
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


def select_texts(query: Query, texts: Texts, item_sqls: list[str], terms: list[str], *, are_hidden: bool) -> list[str]:
    """Put `texts` into `item_sqls` and the bound query, as further items or in place of their numbers.

    Return the sort terms, which still refer to the numbers.
    """
    assert isinstance(query.bound, Select)
    items, numbers = list(query.bound.items), {}
    for position, (sql, text) in texts.items():
        if are_hidden:
            query.text_positions[position] = len(items)
            items.append(text)
            item_sqls.append(f"{sql} AS c{len(items)}")
        else:
            name = f" AS c{position + 1}"
            numbers[str(position + 1)] = item_sqls[position].removesuffix(name)
            items[position], item_sqls[position] = text, sql + name
    query.bound = replace(query.bound, items=tuple(items))
    return [numbers.get(key, key) + direction for key, direction in map(split_term, terms)]


def read_branch_text(e: TypedSql, column: RelationColumn) -> TypedSql:
    """Give `e`, the value of `column`, the text that its merged view or derived table selects in a hidden column."""
    relation, position = column.relation, column.text_position
    if relation is None or position is None or e.bound is None:
        return e
    sql = f"{relation.sql_alias}.c{position + 1}"
    text = tree.ColumnRef(types.STRING, source=relation.source, position=position)
    e.branch_text = BranchText(sql, sql, tree.BranchValue(e.type, (e.bound,), shown=text, stored=text))
    return e

"""Binds UNION, EXCEPT, INTERSECT and VALUES."""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bind.clauses.order import apply_order_and_limit, order_by_row_number
from aurora_mysql.sql.bind.connection_collation import derive_key_type
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.metadata import set_origin
from aurora_mysql.sql.bind.output import bind_item, describe_item, read_columns, unify_columns
from aurora_mysql.sql.bind.protocols import Binder, QueryBinder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.conversions import BranchConversion, needs_cast
from aurora_mysql.sql.bound_tree.queries import (
    BoundSelect,
    BoundValues,
    ConvertedQuery,
    DerivedUnion,
    SetOperation,
    SetOperator,
)
from aurora_mysql.sql.bound_tree.query_base import OutputColumn, Query
from aurora_mysql.sql.bound_tree.sources import DerivedSource
from aurora_mysql.sql.parse.default_keyword import is_default
from aurora_mysql.sql.parse.parentheses import row_items, unwrap

#: The UNION of a derived table keeps the order of at most this many branches.
_MAX_ORDERED_BRANCHES = 64
_OPERATORS: dict[type, SetOperator] = {exp.Union: "union", exp.Except: "except", exp.Intersect: "intersect"}
#: The columns of each branch.
_Sides = Sequence[Sequence[OutputColumn]]


def bind_set_operation(queries: QueryBinder, node: exp.SetOperation, parent: Scope | None) -> Query:
    context, keeps_order = queries.context, queries.keeps_order(node)
    context.has_set_operation = True
    # Long UNIONs come as deep left-leaning trees: the left spine is walked without recursion.
    spine = [node]
    while isinstance(left := spine[-1].this, exp.SetOperation) and not left.args.get("with_"):
        spine.append(left)
    levels = spine[::-1]
    nodes = [left, *(level.expression for level in levels)]
    for modifier in (word for one in nodes[1:] for word in unwrap(one).args.get("operation_modifiers") or ()):
        if modifier.name in ("SQL_BUFFER_RESULT", "SQL_CALC_FOUND_ROWS", "HIGH_PRIORITY"):
            context.warn_extension(mysql_error(ER.CANT_USE_OPTION_HERE, modifier.name))
    if queries.exports_order(node) and _is_short_plain_union(spine):
        return _unite_derived(context, levels, [queries.ordered_query(one, parent) for one in nodes])
    if keeps_order:
        queries.ordered.update(id(unwrap(one)) for one in (*nodes, *spine))
    branches = [queries.query(one, parent) for one in nodes]
    sides = [branch.columns for branch in branches]
    if _is_uniform_union(spine):
        return apply_order_and_limit(queries, _combine(context, node, branches, sides, keeps_order), node, parent)
    # Cast the first branch directly to the common type. Casting pair by pair would lose digits.
    columns = unify_sides(context, sides)
    for column, own in zip(columns, sides[0], strict=True):
        column.nullable = own.nullable
    query = convert_branch(branches[0], columns)
    for level, branch in zip(levels, branches[1:], strict=True):
        combined = _combine(context, level, [query, branch], [columns, branch.columns], keeps_order)
        query = apply_order_and_limit(queries, combined, level, parent)
        columns = query.columns
    return query


def unify_sides(context: BindContext, sides: _Sides) -> list[OutputColumn]:
    first = sides[0]
    if any(len(side) != len(first) for side in sides):
        raise mysql_error(ER.WRONG_NUMBER_OF_COLUMNS_IN_SELECT)
    return [unify_columns(context.plan_ctx, c.name, [side[at] for side in sides]) for at, c in enumerate(first)]


def _combine(
    context: BindContext, node: exp.SetOperation, branches: list[Query], sides: _Sides, keeps_order: bool
) -> Query:
    columns = unify_sides(context, sides)
    if node.key != "union" or node.args.get("distinct"):
        _collate_keys(context, columns)
    for at, column in enumerate(columns if node.key != "union" else ()):
        column.nullable = all(side[at].nullable for side in (sides if node.key == "intersect" else sides[:1]))
    return SetOperation(
        columns=columns,
        operator=_OPERATORS[type(node)],
        branches=[convert_branch(branch, columns) for branch in branches],
        distinct_count=len(branches) if node.args.get("distinct") else 0,
        keeps_order=keeps_order,
    )


def _unite_derived(context: BindContext, levels: list[exp.SetOperation], branches: list[Query]) -> Query:
    columns = unify_sides(context, [branch.columns for branch in branches])
    # DISTINCT also applies to the branches before it.
    count = max((at + 2 for at, level in enumerate(levels) if level.args.get("distinct")), default=0)
    if count:
        _collate_keys(context, columns)
    converted = [convert_branch(branch, columns) for branch in branches]
    return DerivedUnion(columns=columns, operator="union", branches=converted, distinct_count=count, has_sort_keys=True)


def _collate_keys(context: BindContext, columns: Sequence[OutputColumn]) -> None:
    for column in columns:
        column.type = derive_key_type(context.settings, column.type)


def unite_all(context: BindContext, branches: Sequence[Query]) -> Query:
    columns = unify_sides(context, [branch.columns for branch in branches])
    return SetOperation(columns=columns, operator="union", branches=[convert_branch(one, columns) for one in branches])


def bind_values(queries: QueryBinder, node: exp.Values, parent: Scope | None) -> Query:
    scope = Scope(parent=parent)
    rows = [_bind_row(queries.binder, row, scope) for row in node.expressions]
    if any(len(row.columns) != len(rows[0].columns) for row in rows):
        raise mysql_error(ER.WRONG_VALUE_COUNT_ON_ROW, 2)
    columns = unify_sides(queries.context, [row.columns for row in rows])
    values = BoundValues(columns=columns, operator="union", branches=[convert_branch(row, columns) for row in rows])
    return apply_order_and_limit(queries, values, node, parent)


def _bind_row(binder: Binder, node: exp.Expression, scope: Scope) -> BoundSelect:
    cells = row_items(node)
    if cells and len(cells) == 1 and row_items(cells[0]) is not None:
        cells = row_items(cells[0])
    if cells is None:
        raise mysql_error(ER.PARSE_ERROR, "VALUES", 1)
    if not cells:
        raise mysql_error(ER.TABLE_VALUE_CONSTRUCTOR_MUST_HAVE_COLUMNS)
    if any(map(is_default, cells)):
        raise mysql_error(ER.TABLE_VALUE_CONSTRUCTOR_CANNOT_HAVE_DEFAULT)
    items = [binder.bind(cell, scope) for cell in cells]
    columns = [describe_item(f"column_{position}", e) for position, e in enumerate(items)]
    for e, column in zip(items, columns, strict=True):
        set_origin(column, e, None, is_materialized=True)
    return BoundSelect(columns=columns, items=tuple(map(bind_item, items, columns, strict=False)))


def convert_branch(query: Query, columns: list[OutputColumn]) -> Query:
    """Return the rows of a branch with values of the types of `columns`."""
    pairs = enumerate(zip(query.columns, columns, strict=True))
    changed = [at for at, (own, target) in pairs if needs_cast(own.type, target.type) or own.needs_padding(target)]
    if not changed:
        return query
    source = DerivedSource("", query, len(columns))
    items = read_columns(source, query.columns)
    for at in changed:
        is_padded = query.columns[at].needs_padding(columns[at])
        items[at] = BranchConversion(columns[at].type, (items[at],), column=columns[at], is_padded=is_padded)
    return ConvertedQuery(columns=columns, sources=source, input_order=(order_by_row_number(source),), items=items)


def _is_short_plain_union(spine: list[exp.SetOperation]) -> bool:
    return len(spine) < _MAX_ORDERED_BRANCHES and all(
        isinstance(node, exp.Union) and not any(map(node.args.get, ("order", "limit", "offset"))) for node in spine
    )


def _is_uniform_union(spine: list[exp.SetOperation]) -> bool:
    """Return True if the chain `spine` (last operation first) is a uniform UNION that can be regrouped freely."""
    return len(spine) > 2 and all(
        isinstance(node, exp.Union) and bool(node.args.get("distinct")) == bool(spine[0].args.get("distinct"))
        and (node is spine[0] or not any(node.args.get(key) for key in ("order", "limit", "offset")))
        for node in spine
    )  # fmt: skip

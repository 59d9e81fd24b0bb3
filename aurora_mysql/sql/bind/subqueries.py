"""Translate subqueries in expressions: scalar subqueries, EXISTS, IN, ANY and ALL."""

from __future__ import annotations

from collections.abc import Callable

from sqlglot import exp

from aurora_mysql.errors import mysql_error, unsupported
from aurora_mysql.sql.bind.output import Query, mark_merged
from aurora_mysql.sql.bind.protocols import QueryTranslator
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.query_tree import Select
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.lower.duckdb import operators
from aurora_mysql.sql.lower.duckdb.comparison_keys import sort_key
from aurora_mysql.sql.lower.duckdb.expression import WARN, TypedSql, as_json, is_long
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.parse.parentheses import row_items, unwrap
from aurora_mysql.sql.type_rules import types

#: Keys in a query node's meta: its column names are never visible; its value is only compared.
NAMELESS, COMPARED = "nameless", "compared"
#: A key in the meta of a query or of a select item: its quotients keep the digits that a client would not see.
EXACT = "exact"
#: The longest subquery SQL that may be written twice.
_MAX_REPEATED_LENGTH = 10_000


def operand(selects: QueryTranslator, node: exp.Expression, scope: Scope) -> TypedSql:
    query = unwrap(node)
    if isinstance(query, exp.Select):
        query.meta[COMPARED] = True
    return selects.translator.expr(node, scope)


def scalar(selects: QueryTranslator, node: exp.Expression, scope: Scope) -> TypedSql:
    inner = unwrap(node)
    inner.meta[NAMELESS] = True
    # MySQL rounds a quotient only where it passes through a temporary table.
    inner.meta[EXACT] = not any(inner.args.get(part) for part in ("group", "distinct", "windows"))
    query = selects.query(node, scope)
    if len(query.columns) != 1:
        raise mysql_error(1241, 1)
    column = query.columns[0]
    t = column.type.as_subquery_result()
    if unwrap(node).meta.get("ignore"):
        alone = f"CASE WHEN my_is_one_row(count(*), {WARN}) THEN first(c1) END"
        return TypedSql(f"(SELECT {alone} FROM ({query.sql}) AS {selects.builder.alias('v')})", t)
    if _is_conditional(node) and _may_have_several_rows(query.bound):
        # DuckDB runs a subquery for every row, so only the use of its value may fail.
        found = f"(SELECT {{n: count(*), v: first(c1)}} FROM ({query.sql}) AS {selects.builder.alias('v')})"
        checked = "CASE WHEN found_['n'] > 1 THEN error('AURORA:1242:') ELSE found_['v'] END"
        return TypedSql(f"list_transform([{found}], lambda found_: {checked})[1]", t)
    return TypedSql(f"({query.sql})", t, collated=column.collated)


def _is_conditional(node: exp.Expression) -> bool:
    """Return True if an enclosing expression may not need the value of `node`."""
    parent = node.parent
    while isinstance(parent, exp.Subquery) or not (parent is None or isinstance(parent, exp.Query)):
        is_choice = isinstance(parent, exp.Anonymous) and call_name(parent) in ("coalesce", "ifnull", "elt")
        if isinstance(parent, exp.Case | exp.If | exp.Or) or is_choice:
            return True
        parent = parent.parent
    return False


def _may_have_several_rows(query: tree.Query) -> bool:
    if not isinstance(query, Select):
        return True
    return query.sources is not None and (query.groups is None or bool(query.groups.keys))


def exists(selects: QueryTranslator, node: exp.Expression, scope: Scope) -> TypedSql:
    unwrap(node).meta[NAMELESS] = True
    return TypedSql(f"EXISTS ({selects.query(node, scope).sql})", types.BOOL)


def _separate_operands(selects: QueryTranslator, a: TypedSql, c: TypedSql, op: str) -> tuple[str, str]:
    """Return the operands of a comparison, each without a reference to the other, which is in another query."""
    first, second = operators.comparison_operands(selects.builder, a, c, op)
    if "json" in (a.type.kind, c.type.kind) and second == "0":  # `first` compares both documents.
        return sort_key(TypedSql(as_json(a), types.JSON)), sort_key(TypedSql(as_json(c), types.JSON))
    return first, second


def quantified(selects: QueryTranslator, op: str, node: exp.Binary, scope: Scope) -> TypedSql:
    """Translate ``a op ANY (query)`` or ``a op ALL (query)``."""
    side = node.expression
    inner = unwrap(side.this)
    left = row_items(node.this)
    if left is not None:
        if op == "=" and isinstance(side, exp.Any):
            return row_in(selects, left, inner, scope)
        if op == "<>" and isinstance(side, exp.All):
            return TypedSql(f"(NOT {row_in(selects, left, inner, scope).sql})", types.BOOL)
        raise mysql_error(1241, 1)
    query = _subquery_operand(selects, inner, scope, 1)
    alias = selects.builder.alias("v")
    a = selects.translator.expr(node.this, scope)
    c = TypedSql(f"{alias}.c1", query.columns[0].type, collated=query.columns[0].collated)
    first, second = _separate_operands(selects, a, c, op)
    keyword = "ANY" if isinstance(side, exp.Any) else "ALL"
    return TypedSql(f"({first} {op} {keyword} (SELECT {second} FROM ({query.sql}) AS {alias}))", types.BOOL)


def compare_row(
    selects: QueryTranslator, op: str, left: list[exp.Expression], node: exp.Expression, scope: Scope
) -> TypedSql:
    """Translate ``(a, b) op (query)``. A query without rows counts as a row of NULLs."""
    node.meta[NAMELESS] = True
    query = selects.query(node, scope)
    if len(query.columns) != len(left):
        raise mysql_error(1241, len(left))
    alias = selects.builder.alias("v")
    pairs = _pair_with_columns(selects, left, query, alias, scope)
    # Earlier versions accepted several rows for an equality, which then holds if one of them matches.
    allows_several = op in ("=", "<=>") and node.args.get("limit") is None
    return _compare_once(
        selects,
        op,
        pairs,
        lambda row: (
            f"COALESCE((SELECT list({row}) FROM ({query.sql}) AS {alias}), [NULL])"
            if allows_several
            else f"[(SELECT {row} FROM ({query.sql}) AS {alias})]"
        ),
    )


def _pair_with_columns(
    selects: QueryTranslator, left: list[exp.Expression], query: Query, alias: str, scope: Scope
) -> list[tuple[TypedSql, TypedSql]]:
    return [
        (selects.translator.expr(item, scope), TypedSql(f"{alias}.c{i}", column.type, collated=column.collated))
        for i, (item, column) in enumerate(zip(left, query.columns, strict=True), 1)
    ]


def row_in(selects: QueryTranslator, left: list[exp.Expression], node: exp.Expression, scope: Scope) -> TypedSql:
    """Translate ``left IN (query)``."""
    query = _subquery_operand(selects, node, scope, len(left))
    alias = selects.builder.alias("v")
    pairs = _pair_with_columns(selects, left, query, alias, scope)
    if len(pairs) == 1:
        first, second = _separate_operands(selects, *pairs[0], "=")
        return TypedSql(f"({first} IN (SELECT {second} FROM ({query.sql}) AS {alias}))", types.BOOL)
    if len(query.sql) > _MAX_REPEATED_LENGTH or any(is_long(a.sql) or "SELECT " in a.sql for a, _ in pairs):
        return _compare_once(selects, "=", pairs, lambda row: f"(SELECT list({row}) FROM ({query.sql}) AS {alias})")
    same = " AND ".join(operators.compare(selects.builder, "=", a, c).sql for a, c in pairs)
    rows = f"EXISTS (SELECT 1 FROM ({query.sql}) AS {alias} WHERE"
    return TypedSql(
        f"CASE WHEN {rows} {same}) THEN TRUE WHEN {rows} ({same}) IS NULL) THEN NULL ELSE FALSE END", types.BOOL
    )


def _compare_once(
    selects: QueryTranslator, op: str, pairs: list[tuple[TypedSql, TypedSql]], list_rows: Callable[[str], str]
) -> TypedSql:
    """Test whether `op` holds for any row of a subquery, without repeating either side, which may contain more tests.

    `list_rows` receives the SQL of one row of the subquery, and returns that of the list of all its rows.
    """
    names = [f"v{i}" for i in range(len(pairs))]
    values = ", ".join(f"{name}: {a.sql}" for name, (a, _) in zip(names, pairs, strict=True))
    columns = ", ".join(f"{name}: {c.sql}" for name, (_, c) in zip(names, pairs, strict=True))
    # Fields are read with brackets, because in a grouped query DuckDB takes a name after a dot for a column.
    sides = [
        (
            a
            if a.is_literal
            else TypedSql(
                f"row_['{name}']",
                a.type,
                explicit=a.explicit,
                is_date_string=a.is_date_string,
                may_be_time=a.may_be_time,
            ),
            TypedSql(f"other_['{name}']", c.type, collated=c.collated),
        )
        for name, (a, c) in zip(names, pairs, strict=True)
    ]
    holds = operators.compare_rows(selects.builder, op, sides)
    each = f"lambda other_: CASE {holds} WHEN TRUE THEN 2 WHEN FALSE THEN 0 ELSE 1 END"
    best = f"CASE list_max(list_transform(row_['others'], {each})) WHEN 2 THEN TRUE WHEN 1 THEN NULL ELSE FALSE END"
    others = list_rows(f"{{{columns}}}")
    return TypedSql(f"list_transform([{{{values}, others: {others}}}], lambda row_: {best})[1]", types.BOOL)


def _subquery_operand(selects: QueryTranslator, node: exp.Expression, scope: Scope, width: int) -> Query:
    if isinstance(node, exp.Select | exp.SetOperation) and node.args.get("limit") is not None:
        raise unsupported("LIMIT & IN/ALL/ANY/SOME subquery")
    mark_merged(node)
    unwrap(node).meta[NAMELESS] = True
    query = selects.query(node, scope)
    if len(query.columns) != width:
        raise mysql_error(1241, width)
    return query

"""Translate ORDER BY to DuckDB sort keys."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.sql.bind.clauses.grouping import only_full_group_by
from aurora_mysql.sql.bind.clauses.row_order import Order
from aurora_mysql.sql.bind.operations.conversions import make_order_term
from aurora_mysql.sql.bind.operations.nodes import get_bound
from aurora_mysql.sql.bind.protocols import ScalarTranslator
from aurora_mysql.sql.bound_tree.tree import OrderTerm
from aurora_mysql.sql.functions.aggregates import call_name, position_of
from aurora_mysql.sql.lower.duckdb.comparison_keys import sort_key
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.scope import Relation, RelationColumn, Scope
from aurora_mysql.sql.parse.bare_calls import is_bare_call
from aurora_mysql.sql.parse.parentheses import unwrap_scalar

#: DuckDB's time to plan a sort is quadratic in its columns: about 0.1 s for this many.
MAX_SORTED_COLUMNS = 1_000


def order_terms(
    translator: ScalarTranslator,
    order: exp.Expression,
    scope: Scope,
    items: list[tuple[TypedSql, str]],
    hidden: list[str] | None = None,
) -> Order:
    """Return the sort keys of ORDER BY. For DISTINCT, keys that must be selected in addition go to `hidden`."""
    terms: list[str] = []
    bound: list[OrderTerm] = []
    for ordered in order.expressions:
        node = unwrap_scalar(ordered.this if isinstance(ordered, exp.Ordered) else ordered)
        position = position_of(translator, node, len(items), "order clause")
        if position is None and isinstance(node, exp.Column) and not node.table and not is_bare_call(node):
            matches = [i for i, (_, n) in enumerate(items) if n.lower() == node.name.lower()]
            if len({items[i][0].sql for i in matches}) > 1:
                raise mysql_error(1052, node.name, "order clause")
            position = matches[0] if matches else None
        if position is None:
            e = translator.expr(node, scope)
            if e.is_literal or isinstance(node.unnest(), exp.Boolean | exp.Null):
                continue
            same = [i for i, (x, _) in enumerate(items) if x.sql == e.sql]
            position = same[0] if same else None
        else:
            e = items[position][0]
        if e.is_literal:
            continue
        key = sort_key(e)
        bound.append(make_order_term(get_bound(e), descends=bool(ordered.args.get("desc"))))
        if hidden is not None:
            if position is None:
                key = _distinct_key(translator, node, scope, items, len(terms) + 1) or add_hidden_key(key, hidden)
                terms.append(f"{key} {'DESC NULLS LAST' if ordered.args.get('desc') else 'ASC NULLS FIRST'}")
                continue
            inner = TypedSql(f"distinct_rows.c{position + 1}", e.type, collated=e.collated)
            key = str(position + 1) if key == e.sql else sort_key(inner)
        elif position is not None and key == e.sql:
            key = str(position + 1)
        terms.append(f"{key} {'DESC NULLS LAST' if ordered.args.get('desc') else 'ASC NULLS FIRST'}")
    return Order(tuple(bound), tuple(terms))


def try_sort_before_projection(
    item_sqls: list[str], expressions: list[TypedSql], rest: str, terms: list[str], relations: list[Relation]
) -> str | None:
    """Return SQL that sorts a single table's rows before it computes the select items.

    Return None if an item would lose that order (a subquery, a window), or if a sort key is a computed item.
    """
    if len(relations) != 1 or relations[0].table is None or any("SELECT " in t or " OVER " in t for t in item_sqls):
        return None
    keys = []
    for term in terms:
        position, _, direction = term.partition(" ")
        if position.isdigit() and expressions[int(position) - 1].origin is None:
            return None
        keys.append(f"{expressions[int(position) - 1].sql} {direction}" if position.isdigit() else term)
    return f"SELECT {', '.join(item_sqls)} FROM (SELECT *{rest} ORDER BY {', '.join(keys)}) AS {relations[0].sql_alias}"


def _distinct_key(
    translator: ScalarTranslator, node: exp.Expression, scope: Scope, items: list[tuple[TypedSql, str]], number: int
) -> str:
    """Return a sort key over the select items of a DISTINCT query, or '' if it needs other columns or a subquery.

    Raises:
        MySQLError: 3065 if it needs other columns and ONLY_FULL_GROUP_BY is set.
    """
    if node.find(exp.Query):
        return ""
    names = {name.lower() for _, name in items}
    columns = [
        RelationColumn(label, f"distinct_rows.c{i}", e.type, collated=e.collated)
        for i, (e, name) in enumerate(items, 1)
        for label in (name, f"#{i}")
    ]

    def selected(part: exp.Expression) -> exp.Expression:
        if not isinstance(part, exp.Column) or is_bare_call(part):
            return part
        if not part.table and part.name.lower() in names and scope.find(part.name, "", "") is None:
            return part  # inside an expression, a column takes precedence over an alias
        text = translator.expr(part, scope).sql
        position = next((i for i, (e, _) in enumerate(items, 1) if e.sql == text), 0)
        return exp.column(exp.to_identifier(f"#{position}", quoted=True))

    output_scope = Scope(
        database=translator.builder.plan_ctx.database, relations=[Relation("", "", "distinct_rows", columns)]
    )
    try:
        return sort_key(translator.expr(node.transform(selected), output_scope))
    except MySQLError as error:
        if error.errno not in (1054, 1111):
            raise
        if only_full_group_by(translator.builder.plan_ctx) and call_name(node) != "any_value":
            raise mysql_error(3065, number, node.sql(dialect="mysql")) from None
        return ""


def add_hidden_key(key: str, hidden: list[str]) -> str:
    """Add `key` as a hidden select item of a DISTINCT query, and return its name."""
    hidden.append(f"{key} AS o{len(hidden) + 1}")
    return f"distinct_rows.o{len(hidden)}"

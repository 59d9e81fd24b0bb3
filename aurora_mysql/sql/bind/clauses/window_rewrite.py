"""Rewrite a comparison with a correlated aggregate subquery to use a window function.

    FROM line, part WHERE line.part = part.id AND part.kind = 'x'
                      AND line.price < (SELECT AVG(price) FROM line WHERE line.part = part.id)

The subquery reads the same rows that the outer query has for that part, so it becomes ``AVG(price) OVER (PARTITION BY
part.id)`` and `line` is read once instead of twice. (Zuzarte et al., WinMagic: Subquery Elimination Using Window
Aggregation, SIGMOD 2003.)
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.functions.aggregates import call_name, is_aggregate
from aurora_mysql.sql.lower.duckdb.scope import Relation, RelationColumn, Scope
from aurora_mysql.sql.parse.parentheses import conjuncts, unwrap

_COMPARISONS = (exp.EQ, exp.NEQ, exp.LT, exp.LTE, exp.GT, exp.GTE)
_AGGREGATES = frozenset(("avg", "sum", "min", "max", "count"))
#: Predicates that are usually selective. Windows over all groups of a large table cost more than a second scan.
_SELECTIVE = (exp.EQ, exp.In, exp.Like)
#: Nodes that may be non-deterministic or have side effects.
_CALLS = (exp.Anonymous, exp.Dot, exp.Parameter)
_ALLOWED_CLAUSES = frozenset(("expressions", "from_", "joins", "where"))


@dataclass(frozen=True, slots=True)
class WindowRewrite:
    """A planned rewrite: the windowed `aggregate` replaces one side of `comparison`; `rest` are the other conjuncts."""

    comparison: exp.Expression
    aggregate: exp.Expression
    at_left: bool
    rest: list[exp.Expression]


@dataclass(slots=True)
class _SubqueryTables:
    """Maps the subquery's table names to the outer query's relations over the same tables."""

    relations: dict[str, Relation]
    outer: Scope

    def column(self, node: exp.Column) -> RelationColumn | None:
        """Resolve a column of the subquery to the corresponding column of the outer query."""
        if not isinstance(node.this, exp.Identifier):
            return None
        if node.table and not node.db and node.table.lower() in self.relations:
            return self.relations[node.table.lower()].find(node.name)
        matches = [] if node.table else [c for r in self.relations.values() if (c := r.find(node.name)) is not None]
        if len(matches) > 1:
            return None
        return matches[0] if matches else self.outer.find(node.name, node.table, node.db)


def try_window_rewrite(node: exp.Select, scope: Scope, plan_ctx: PlanContext) -> WindowRewrite | None:
    """Return the rewrite if WHERE has exactly one such comparison and no other subquery, else None.

    Raises:
        MySQLError: 1052 for an ambiguous name.
    """
    where = node.args.get("where")
    joins = node.args.get("joins") or []
    if where is None or len(scope.relations) != len(joins) + 1 or not all(map(_is_inner, joins)):
        return None
    tables = [_table(source, scope, plan_ctx) for source in (node.args["from_"].this, *(join.this for join in joins))]
    if any(table is None or table.key_index is None for table in tables):
        return None
    conditions = conjuncts(where)
    with_subquery = [c for c in conditions if c.find(exp.Query) is not None]
    if len(with_subquery) != 1 or not isinstance(with_subquery[0], _COMPARISONS):
        return None
    (comparison,) = with_subquery
    sides = [unwrap(side) for side in (comparison.this, comparison.expression)]
    queries = [side for side in sides if side.find(exp.Query) is not None]
    if len(queries) != 1 or not isinstance(queries[0], exp.Select):
        return None
    query = queries[0]
    rest = [c for c in conditions if c is not comparison]
    conditions = [*rest, *(join.args["on"] for join in joins if join.args.get("on"))]
    if any(c.find(*_CALLS) is not None for c in conditions):
        return None
    aggregate = _try_windowed_item(query, conditions, scope, plan_ctx)
    return None if aggregate is None else WindowRewrite(comparison, aggregate, query is sides[0], rest)


def _try_windowed_item(
    query: exp.Select, conditions: list[exp.Expression], scope: Scope, plan_ctx: PlanContext
) -> exp.Expression | None:
    """Return the select item of `query` as a window expression over the outer rows that meet `conditions`, or None."""
    if len(query.expressions) != 1 or any(value for key, value in query.args.items() if key not in _ALLOWED_CLAUSES):
        return None
    subquery_tables = _match_tables(query, scope, plan_ctx)
    if subquery_tables is None:
        return None
    shared_ids = {id(relation) for relation in subquery_tables.relations.values()}
    others = [relation for relation in scope.relations if id(relation) not in shared_ids]
    inner_conditions = conjuncts(query.args.get("where"))
    inner_conditions += [join.args["on"] for join in query.args.get("joins") or [] if join.args.get("on")]
    inner_equalities = {_equality_key(condition, subquery_tables.column) for condition in inner_conditions}
    outer_equalities, selective = set(), False
    for condition in conditions:
        columns = [scope.find(c.name, c.table, c.db) for c in condition.find_all(exp.Column)]
        if any(c is not None and id(c.relation) in shared_ids for c in columns):
            outer_equalities.add(_equality_key(condition, lambda c: scope.find(c.name, c.table, c.db)))
        elif isinstance(condition, _SELECTIVE) and columns:
            selective = True
    # Comparisons with literals never match: another execution may have different literals in the two places.
    if not others or not selective or None in outer_equalities or outer_equalities != inner_equalities:
        return None
    keys = [column for relation in others for column in _key(relation)]
    return _add_windows(query.expressions[0], subquery_tables, keys)


def _match_tables(query: exp.Select, scope: Scope, plan_ctx: PlanContext) -> _SubqueryTables | None:
    source, joins = query.args.get("from_"), query.args.get("joins") or []
    if source is None or not all(map(_is_inner, joins)):
        return None
    relations: dict[str, Relation] = {}
    for table in (source.this, *(join.this for join in joins)):
        base_table = _table(table, scope, plan_ctx)
        same = [
            r for r in scope.relations if base_table is not None and r.table is not None and r.table.id == base_table.id
        ]
        name = "" if base_table is None else (table.alias or table.name).lower()
        if len(same) != 1 or name in relations or any(r is same[0] for r in relations.values()):
            return None
        relations[name] = same[0]
    return _SubqueryTables(relations, scope)


def _table(node: exp.Expression, scope: Scope, plan_ctx: PlanContext) -> Table | None:
    if not isinstance(node, exp.Table) or not isinstance(node.this, exp.Identifier):
        return None
    if any(node.args.get(part) for part in ("joins", "partition", "hints")):
        return None
    if not node.db and scope.find_cte(node.name) is not None:
        return None
    return plan_ctx.catalog_of(node).tables.get((node.db or scope.database, node.name))


def _is_inner(join: exp.Join) -> bool:
    kind = str(join.args.get("kind") or "").upper()
    return kind in ("", "INNER", "CROSS") and not any(join.args.get(part) for part in ("side", "method", "using"))


def _equality_key(condition: exp.Expression, resolve: Callable[[exp.Column], RelationColumn | None]) -> str | None:
    """Return a canonical string for an equality of two columns, or None for any other condition."""
    if not isinstance(condition, exp.EQ):
        return None
    sides = []
    for side in (condition.this, condition.expression):
        column = resolve(side) if isinstance(side, exp.Column) else None
        if column is None:
            return None
        sides.append(column.sql)
    return " = ".join(sorted(sides))


def _key(relation: Relation) -> list[RelationColumn]:
    assert relation.table is not None
    matches = [relation.find(name) for name in relation.table.key_columns]
    return [column for column in matches if column is not None]


def _add_windows(
    item: exp.Expression, subquery_tables: _SubqueryTables, keys: list[RelationColumn]
) -> exp.Expression | None:
    """Return the item with its aggregates partitioned by `keys`. Return None if it has bare or string columns."""
    item = item.this.copy() if isinstance(item, exp.Alias) else item.copy()
    top = exp.Paren(this=item)
    nodes: Iterator[Any] = item.walk()
    calls = [node for node in nodes if is_aggregate(node)]
    call_ids = set(map(id, calls))
    for column in list(item.find_all(exp.Column)):
        resolved = subquery_tables.column(column)
        if (
            resolved is None
            or not (resolved.type.numeric or resolved.type.temporal)
            or call_ids.isdisjoint(map(id, _ancestors(column)))
        ):
            return None
        column.replace(_column_node(resolved))
    for call in calls:
        nested = not call_ids.isdisjoint(map(id, _ancestors(call)))
        if nested or call_name(call) not in _AGGREGATES or call.find(exp.Distinct) is not None:
            return None
        call.replace(exp.Window(this=call.copy(), partition_by=[_column_node(key) for key in keys]))
    return top.this if calls else None


def _ancestors(node: Any) -> Iterator[Any]:
    ancestor = node.parent
    while ancestor is not None:
        yield ancestor
        ancestor = ancestor.parent


def _column_node(column: RelationColumn) -> exp.Column:
    relation = column.relation
    assert relation is not None
    names = [exp.to_identifier(name, quoted=True) for name in (column.name, relation.alias, relation.database)]
    return exp.Column(this=names[0], table=names[1], db=names[2])

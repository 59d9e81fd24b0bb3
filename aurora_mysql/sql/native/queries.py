"""Plans a SELECT block."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from sqlglot import exp

from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.native.access import Ordering
from aurora_mysql.sql.native.coercion import make_key
from aurora_mysql.sql.native.expressions import CompiledQuery, ExpressionCompiler
from aurora_mysql.sql.native.joins import plan_join, plan_locked_table, plan_only_table
from aurora_mysql.sql.native.operands import TEXT, Data, Operand, Source, require, require_only
from aurora_mysql.sql.native.scope import Scope, find_table, make_table_source, read_column
from aurora_mysql.sql.query.locking import LockClause

_CLAUSES = ("expressions", "distinct", "from_", "joins", "where", "group", "having", "order", "limit", "offset")
_MAX_JOINED_TABLES = 12


def plan_query(node: exp.Expression, scope: Scope, lock: LockClause | None = None) -> CompiledQuery:
    """Plan a block in its own empty `scope`. Only the outermost block may have a `lock`."""
    require(type(node) is exp.Select, PythonReason.CLAUSE)
    require_only(node, *_CLAUSES, *(["locks"] if lock else []))
    compiler = ExpressionCompiler(scope, None if lock else _plan_subquery)
    conditions = _add_sources(node, compiler) + compiler.compile_conjuncts(node.args.get("where"))
    scope.aggregates = []
    scope.items = [named for item in node.expressions for named in _compile_item(item, compiler)]
    grouping = {"keys": _compile_group_keys(node, compiler), "aggregates": scope.aggregates, "needs_one_row": False}
    having = compiler.compile_conjuncts(node.args.get("having"))
    order = _compile_order(node, compiler)
    is_grouped = bool(grouping["keys"] or scope.aggregates)

    only = scope.sources[0] if len(scope.sources) == 1 and scope.sources[0].table is not None else None
    if lock is not None:
        # In these cases, Python may lock only some of the named rows.
        require(
            only and not (is_grouped or having or node.args.get("offset") or node.args.get("distinct")),
            PythonReason.CLAUSE,
        )
        loops = [plan_locked_table(scope.builder, scope.sources[0], conditions, lock)]
    elif only is None:
        require(scope.sources or not conditions, PythonReason.CLAUSE)
        loops = plan_join(scope.builder, scope.sources, conditions)
    elif is_grouped:
        loop, grouping["needs_one_row"] = plan_only_table(
            scope.builder, only, conditions, _order_for_extreme(node, scope)
        )
        loops = [loop]
    else:
        loop, is_ordered = plan_only_table(scope.builder, only, conditions, _describe_ordering(node, only, order))
        loops, order = [loop], [] if is_ordered else order
    data = {
        "sources": loops,
        "grouping": grouping if is_grouped else None,
        "having": [condition.data for condition in having],
        "items": [item.data for _, item in scope.items],
        **_describe_keys(scope, order, is_distinct=bool(node.args.get("distinct"))),
        **{clause: _compile_count(node.args.get(clause), compiler) for clause in ("limit", "offset")},
    }
    return CompiledQuery(data, scope.items, frozenset(scope.outer_sources))


def _plan_subquery(node: exp.Expression, scope: Scope) -> CompiledQuery:
    query = plan_query(node, scope)
    return (
        query if query.outer_sources else replace(query, data=query.data | {"cache_id": next(scope.builder.cache_ids)})
    )


def _add_sources(node: exp.Expression, compiler: ExpressionCompiler) -> list[Operand]:
    """Add the tables of FROM to the scope, and return the conditions of the inner joins."""
    scope, joins, conditions = compiler.scope, node.args.get("joins") or [], []
    require(len(joins) < _MAX_JOINED_TABLES, PythonReason.TOO_LARGE)
    if node.args.get("from_"):
        scope.sources.append(_make_source(node.args["from_"].this, scope))
    for join in joins:
        require_only(join, "this", "on", "side", "kind")
        require(join.side in ("", "LEFT") and join.kind in ("", "INNER", "CROSS", "OUTER"), PythonReason.CLAUSE)
        scope.sources.append(_make_source(join.this, scope))
        on = compiler.compile_conjuncts(join.args.get("on"))
        if join.side:
            require(on, PythonReason.CLAUSE)
            scope.sources[-1].left_join = on
        else:
            conditions += on
    return conditions


def _make_source(node: exp.Expression, scope: Scope) -> Source:
    builder = scope.builder
    if not isinstance(node, exp.Subquery):
        return make_table_source(builder, find_table(builder, node), node.alias_or_name)
    require_only(node, "this", "alias")
    # Without LIMIT, MySQL either drops a derived table's ORDER BY or moves it to the outer query.
    require(
        not node.alias_column_names and (node.this.args.get("limit") or not node.this.args.get("order")),
        PythonReason.CLAUSE,
    )
    query = _plan_subquery(node.this, Scope(builder))
    names, types = [name for name, _ in query.items], [item.type for _, item in query.items]
    # The coercibility of a literal depends on whether MySQL merges the derived table.
    types = [replace(one, kind="opaque") if one == TEXT else one for one in types]
    return Source(node.alias, names, types, builder.allocate_slots(len(names)), query=query.data)


def _compile_item(item: exp.Expression, compiler: ExpressionCompiler) -> Iterator[tuple[str, Operand]]:
    """Yield the lower-case name and the value of each column of a select item."""
    scope = compiler.scope
    if not (isinstance(item, exp.Star | exp.Column) and item.is_star):
        value = item.this if isinstance(item, exp.Alias) else item
        name = item.alias_or_name if isinstance(item, exp.Alias | exp.Column) else item.alias
        yield name.lower(), compiler.compile(value)
        return
    sources = scope.find_sources(item.text("table"), item.text("db"))
    require(sources, PythonReason.CLAUSE)
    for source in sources:
        for position, name in enumerate(source.names):
            if source.table is None or not source.table.columns[position].invisible:
                yield name, read_column(scope.builder, source, position)


def _compile_group_keys(node: exp.Expression, compiler: ExpressionCompiler) -> list[Data]:
    group = node.args.get("group")
    if group is None:
        return []
    require_only(group, "expressions")
    keys = [compiler.compile(key) for key in group.expressions]
    require(all(key.sources for key in keys), PythonReason.CLAUSE)  # A literal is a position in the select list.
    return [make_key(compiler.scope.builder, key, is_ordered=False).data for key in keys]


def _compile_order(node: exp.Expression, compiler: ExpressionCompiler) -> list[tuple[Operand, bool]]:
    """Return each value of ORDER BY, and whether it is descending."""
    order = []
    for ordered in node.args["order"].expressions if node.args.get("order") else ():
        key = ordered.this
        items = compiler.scope.find_items(key.name) if isinstance(key, exp.Column) and not key.table else []
        value = items[0] if len(items) == 1 else compiler.compile(key)
        if not isinstance(key, exp.Null):
            require(value.sources, PythonReason.CLAUSE)  # A literal is a position in the select list.
            order.append((value, bool(ordered.args.get("desc"))))
    return order


def _describe_ordering(node: exp.Expression, source: Source, order: Sequence[tuple[Operand, bool]]) -> Ordering:
    columns = [(value.column[1], descends) for value, descends in order if value.column and value.column[0] is source]
    return Ordering(columns if len(columns) == len(order) else None, is_limited=bool(node.args.get("limit")))


def _order_for_extreme(node: exp.Expression, scope: Scope) -> Ordering:
    """Return the order in which the first row decides a lone MIN or MAX of a column. Other aggregates have none."""
    source, aggregates = scope.sources[0], scope.aggregates or []
    assert source.table is not None
    if len(aggregates) == len(scope.items) == 1 and not node.args.get("group"):
        function, argument = aggregates[0]["function"], aggregates[0]["argument"]
        for position, column in enumerate(source.table.columns):
            # NULL sorts first, so it would hide the minimum.
            is_first = function == "max" or (function == "min" and not column.nullable)
            if is_first and argument == {"Slot": source.first_slot + position}:
                return Ordering([(position, function == "max")], is_limited=True)
    return Ordering(None, is_limited=False)


def _describe_keys(scope: Scope, order: Sequence[tuple[Operand, bool]], *, is_distinct: bool) -> dict[str, Data]:
    """Return the keys of DISTINCT and ORDER BY, which share those that they have in common."""
    keys = [make_key(scope.builder, item, is_ordered=True).data for _, item in scope.items] if is_distinct else []
    distinct_keys, numbers = len(keys), []
    for value, descends in order:
        key = make_key(scope.builder, value, is_ordered=True).data
        if key not in keys:
            keys.append(key)
        numbers.append((keys.index(key), descends))
    return {"keys": keys, "distinct_keys": distinct_keys, "order": numbers}


def _compile_count(clause: exp.Expression | None, compiler: ExpressionCompiler) -> Data:
    if clause is None:
        return None
    require_only(clause, "expression")
    require(isinstance(clause.expression, exp.Literal), PythonReason.CLAUSE)
    return compiler.compile(clause.expression).data

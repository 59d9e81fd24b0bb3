"""Bind QUERY nodes and subqueries. DuckDB runs the forms that are missing here, such as windows and EXCEPT."""

from __future__ import annotations

import datetime as dt
import os
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial

from aurora_mysql.catalog.model import Table
from aurora_mysql.core.programs import opcodes
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.bind import conditions, functions, values
from aurora_mysql.postgresql.bind.aggregates import bind_aggregate
from aurora_mysql.postgresql.bind.comparisons import FALSE, NULL, TRUE, make_sort_key
from aurora_mysql.postgresql.bind.scope import Binding, Handler, RowScope
from aurora_mysql.postgresql.bind.value_types import Bound, NoOpcode, ValueType
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.paging import list_tie_clauses, list_union_branches
from aurora_mysql.postgresql.statement import Statement
from aurora_mysql.postgresql.translate.call_counts import (
    find_only_source,
    has_counted_calls,
    is_correlated,
    reads_all_input,
)
from aurora_mysql.postgresql.translate.context import DUCKDB_ONLY_VARIABLE
from aurora_mysql.postgresql.translate.subqueries import find_outer_nodes
from aurora_mysql.postgresql.translate.varying_code import may_leave_effects_without_tables
from aurora_mysql.postgresql.tree import ALL, ANY, EXISTS, RTE_CTE, RTE_RELATION, RTE_SUBQUERY, SCALAR, WITH_TIES, Node
from aurora_mysql.sql.bound_tree.calls import Cast
from aurora_mysql.sql.bound_tree.conversions import make_text_sort_key
from aurora_mysql.sql.bound_tree.expressions import ColumnRef, Expr
from aurora_mysql.sql.bound_tree.groups import Groups, OrderTerm
from aurora_mysql.sql.bound_tree.operators import Case, Coalesce
from aurora_mysql.sql.bound_tree.predicates import Comparison, is_null, negate
from aurora_mysql.sql.bound_tree.queries import Select, SetOperation
from aurora_mysql.sql.bound_tree.query_base import OutputColumn
from aurora_mysql.sql.bound_tree.relations import ROW_NUMBER, Source
from aurora_mysql.sql.bound_tree.sources import DerivedSource, Join, TableSource, list_sources
from aurora_mysql.sql.bound_tree.subqueries import Exists, InQuery, Scalar
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB
from aurora_mysql.sql.plan.dependencies import VOLATILE
from aurora_mysql.sql.type_rules.types import BOOL, INT, from_column_type

_OTHER_FORMS = (
    "hasWindowFuncs", "hasTargetSRFs", "hasDistinctOn", "hasRecursive", "hasModifyingCTE", "groupingSets",
    "rowMarks",
)  # fmt: skip
#: JoinType.
_INNER, _FULL, _RIGHT = 0, 2, 3
#: This bounds the time of binding, also where CTEs name each other repeatedly.
_MAX_TABLES = 64


def start_binding(statement: Statement, builtins: Builtins, zone: dt.tzinfo | None) -> RowScope:
    """Return the scope around a statement, which has no columns."""
    if os.environ.get(DUCKDB_ONLY_VARIABLE):
        raise NeedsDuckDB
    return RowScope(Binding(statement, builtins, zone, _HANDLERS))


def list_targets(query: Node, clause: str = "targetList") -> list[Node]:
    return [entry["expr"] for entry in query.get(clause) or () if not entry["resjunk"]]


def list_stored(source: TableSource) -> list[Expr]:
    """Return the columns of a stored row."""
    columns = enumerate(source.table.columns)
    return [ColumnRef(from_column_type(column.type), source=source, position=at) for at, column in columns]


def add_row(scope: RowScope, index: int, relation_oid: int, row: Sequence[Expr]) -> None:
    """Have the range table entry at `index` stand for a stored row of a table."""
    relation = scope.binding.statement.schema.relations[relation_oid]
    table = relation.source
    assert isinstance(table, Table)

    def read(number: int) -> Bound:
        attribute = relation.attributes[number]
        return values.read_stored(scope.binding, table.columns[attribute.position], attribute, row[attribute.position])

    scope.columns.update({(index, number): partial(read, number) for number in relation.attributes})


def enter_query(parent: RowScope, query: Node) -> tuple[RowScope, Select]:
    """Bind FROM and WHERE. Return the scope of the other clauses, and the query for :func:`finish_query`."""
    if any(query.get(name) for name in _OTHER_FORMS) or query["limitOption"] == WITH_TIES:
        raise NeedsDuckDB
    if query.get("limitCount") and not reads_all_input(query) and not find_only_source(query):
        # The sources are filled first. Only DuckDB notices whether their functions have then run for unread rows.
        binding = parent.binding
        if may_leave_effects_without_tables(query["rtable"], binding.builtins, binding.statement.schema.catalog):
            raise NeedsDuckDB
    scope = parent.enter(query)
    sources: Join | Source | None = _bind_union(scope) if query.get("setOperations") else None
    for item in query["jointree"]["fromlist"] or ():
        added = _bind_item(scope, item)
        sources = added if sources is None else Join(sources, added)
    select = Select(block=scope.block, sources=sources, where=scope.bind_conditions(query["jointree"]["quals"]))
    ordered = filter(_is_sorted, list_sources(sources))
    return scope, replace(select, input_order=tuple(_make_read_term(source, ROW_NUMBER) for source in ordered))


def _is_sorted(source: Source) -> bool:
    query = source.query if isinstance(source, DerivedSource) else None
    return isinstance(query, Select) and (bool(query.order) or any(map(_is_sorted, list_sources(query.sources))))


def _make_read_term(source: Source, position: int, descends: bool = False) -> OrderTerm:
    own_type = from_column_type(source.table.columns[position].type) if isinstance(source, TableSource) else INT
    column = ColumnRef(own_type, source=source, position=position)
    return OrderTerm(column, make_text_sort_key(column), descends)


def _add_read_order(scope: RowScope, select: Select) -> Select:
    """Break the ties of a paged query by its sorted subqueries, and then by the order of its reference plan."""
    planner, indexes = scope.binding.planner, {source: at for at, source in (scope.derived | scope.tables).items()}
    order: list[tuple[Source, int, bool]] = [
        (one, ROW_NUMBER, False)
        for one in scope.derived.values()
        if _is_sorted(one) and one not in scope.nullable and not scope.get_entry(indexes[one])["lateral"]
    ]
    order = list(dict.fromkeys(order + planner.plan(select).list_natural_order()))
    scope.binding.statement.paging.set_order(scope.query, [(indexes[one], at, descends) for one, at, descends in order])
    return replace(select, input_order=tuple(_make_read_term(*term) for term in order))


def finish_query(scope: RowScope, select: Select, items: Sequence[Expr]) -> Select:
    """Bind the other clauses. `items` must be bound already, because they may have aggregates."""
    query = scope.query

    def bind_keys(clauses: Sequence[Node] | None) -> Iterator[tuple[Node, Expr]]:
        targets = scope.find_targets(clauses)
        return ((one, make_sort_key(scope.bind(targets[one["tleSortGroupRef"]]["expr"]))) for one in clauses or ())

    order = tuple(term for clause, key in bind_keys(query["sortClause"]) for term in _list_order(scope, clause, key))
    keys, distinct = (
        tuple(OrderTerm(key, key) for _, key in bind_keys(query[name])) for name in ("groupClause", "distinctClause")
    )
    ties = list_tie_clauses(query) if query in scope.binding.statement.paging else []
    order += tuple(OrderTerm(key, key) for _, key in bind_keys(ties))
    having, offset = scope.bind_conditions(query["havingQual"]), _bind_count(scope, query["limitOffset"])
    if not (keys or scope.aggregates) and (having or query["hasAggs"]):
        raise NeedsDuckDB
    select = replace(
        select,
        groups=Groups(keys, tuple(scope.aggregates)) if keys or scope.aggregates else None,
        having=having,
        items=tuple(items),
        distinct=distinct,
        order=order,
        offset=offset and Coalesce(INT, (offset, FALSE)),
        limit=_bind_count(scope, query["limitCount"]),
    )
    return _add_read_order(scope, select) if ties is None else select


def bind_query(parent: RowScope, query: Node) -> tuple[Select, list[Bound]]:
    scope, select = enter_query(parent, query)
    try:
        items = scope.bind_all(list_targets(query))
        return finish_query(scope, select, [item.expr for item in items]), items
    except NoOpcode:
        raise NeedsDuckDB from None


def _list_order(scope: RowScope, clause: Node, key: Expr) -> Iterator[OrderTerm]:
    operator = scope.binding.builtins.operators[clause["sortop"]]
    if operator not in ("<", ">"):
        raise NeedsDuckDB
    # The row executor sorts NULL first.
    if clause["nulls_first"] == (operator == ">") and _may_be_null(scope, key):
        test = is_null(key)
        yield OrderTerm(test, test, clause["nulls_first"])
    yield OrderTerm(key, key, operator == ">")


def _may_be_null(scope: RowScope, key: Expr) -> bool:
    if not isinstance(key, ColumnRef) or not isinstance(key.source, TableSource):
        return True
    return key.source in scope.nullable or key.source.table.columns[key.position].nullable


def _bind_count(scope: RowScope, node: Node | None) -> Expr | None:
    if node is None:
        return None
    if any(find_outer_nodes(node)):
        raise NeedsDuckDB
    return Cast(INT, (scope.bind(node).expr,), opcode=opcodes.Postgresql.NOT_NEGATIVE)


def _bind_item(scope: RowScope, node: Node) -> Join | Source:
    if node["node"] == "JOINEXPR":
        if node["jointype"] == _FULL:
            raise NeedsDuckDB
        left, right = _bind_item(scope, node["larg"]), _bind_item(scope, node["rarg"])
        kept, optional = (right, left) if node["jointype"] == _RIGHT else (left, right)
        scope.nullable.update(list_sources(optional) if node["jointype"] != _INNER else ())
        return Join(kept, optional, scope.bind_conditions(node["quals"]), is_outer=node["jointype"] != _INNER)
    index = node["rtindex"]
    entry = scope.get_entry(index)
    if entry["rtekind"] == RTE_RELATION:
        return _bind_table(scope, index, entry)
    if entry["rtekind"] == RTE_SUBQUERY:
        select, items = bind_query(scope, entry["subquery"])
        source, columns = _derive(_pass_limit(scope, index, select), items)
    elif entry["rtekind"] == RTE_CTE:
        owner = scope.get_ancestor(entry["ctelevelsup"])
        cte = next(cte for cte in owner.query["cteList"] if cte["ctename"] == entry["ctename"])
        source, columns = _derive(*bind_query(owner, cte["ctequery"]))
        if VOLATILE in scope.binding.planner.dependencies.find(source.query):
            raise NeedsDuckDB  # each reference would compute its own values
    else:
        raise NeedsDuckDB
    scope.add_columns(index, columns)
    scope.derived[index] = source
    return source


def _pass_limit(scope: RowScope, index: int, select: Select) -> Select:
    """Give a query's LIMIT to its only source, which is filled first and would call functions for further rows."""
    query = scope.query
    if select.limit is not None or query["limitOffset"] or not query["limitCount"] or find_only_source(query) != index:
        return select
    if not has_counted_calls(scope.get_entry(index)["subquery"], scope.binding.builtins):
        return select
    return replace(select, limit=_bind_count(scope, query["limitCount"]))


def _bind_union(scope: RowScope) -> DerivedSource:
    """Bind UNION ALL as a source. The query's other clauses know its columns as those of the first branch."""
    operation = scope.query["setOperations"]
    if not (indexes := list_union_branches(scope.query)) or len(indexes) > _MAX_TABLES:
        raise NeedsDuckDB
    branches = [bind_query(scope, scope.get_entry(index)["subquery"]) for index in indexes]
    pairs = zip(operation["colTypes"] or (), operation["colTypmods"] or (), strict=True)
    own_types = [scope.binding.find_type(*pair) for pair in pairs]
    if not all(all(map(_is_unchanged, items, own_types, strict=False)) for _, items in branches):
        raise NeedsDuckDB
    columns = [OutputColumn("", own.sql_type) for own in own_types]
    union = SetOperation(columns=columns, operator="union", branches=[select for select, _ in branches])
    source = scope.derived[indexes[0]] = DerivedSource("", union, len(columns))
    references = (ColumnRef(own.sql_type, source=source, position=at) for at, own in enumerate(own_types))
    scope.add_columns(indexes[0], list(map(Bound, references, own_types, strict=False)))
    return source


def _is_unchanged(item: Bound, target: ValueType) -> bool:
    """Return True if a branch's values need no conversion to the union's type."""
    source = item.type
    if source.oid == target.oid:
        return source.name != "char" or source.typmod == target.typmod
    return any(source.oid in oids and target.oid in oids for oids in (types.INTEGERS, (types.TEXT, types.VARCHAR)))


def _bind_table(scope: RowScope, index: int, entry: Node) -> TableSource:
    binding = scope.binding
    relation = binding.statement.schema.relations.get(entry["relid"])
    if (
        relation is None
        or not isinstance(relation.source, Table)
        or entry["tablesample"]
        or len(binding.tables) > _MAX_TABLES
    ):
        raise NeedsDuckDB
    alias = str(entry["alias"]["aliasname"]) if entry["alias"] else relation.name
    source = scope.tables[index] = TableSource(alias, relation.source)
    binding.tables.append(source)
    add_row(scope, index, relation.oid, list_stored(source))
    return source


def _derive(select: Select, items: Sequence[Bound]) -> tuple[DerivedSource, list[Bound]]:
    source = DerivedSource("", select, len(items))
    return source, [
        Bound(ColumnRef(one.expr.type, source=source, position=at), one.type) for at, one in enumerate(items)
    ]


def _bind_sublink(scope: RowScope, node: Node) -> Bound:
    kind, (select, items) = node["subLinkType"], bind_query(scope, node["subselect"])
    dependencies = scope.binding.planner.dependencies
    if not is_correlated(node["subselect"]) and VOLATILE in dependencies.find(select):
        dependencies.add_constant_subquery(select)
    if kind == EXISTS:
        return conditions.make_condition(scope, Exists(BOOL, query=select))
    if kind == SCALAR:
        return Bound(Scalar(items[0].expr.type, query=select), items[0].type)
    if kind not in (ALL, ANY):
        raise NeedsDuckDB
    source, columns = _derive(select, items)
    test = scope.with_operands(columns).bind(node["testexpr"]).expr
    if VOLATILE in scope.binding.planner.dependencies.find_all((test, select)):
        raise NeedsDuckDB
    decisive = test if kind == ANY else negate(test)
    searches = [Select(sources=source, where=(one,)) for one in (decisive, is_null(test))]
    if kind == ANY and isinstance(test, Comparison) and test.operator == "=" and test.args[1] is columns[0].expr:
        searched = InQuery(
            BOOL,
            operation="in_query",
            query=select,
            operator="=",
            test=test,
            source=source,
            searches=searches,
            subject=test.args[0],
            values=select,
            collation=test.collation,
        )
        return conditions.make_condition(scope, searched)
    is_found, is_unknown = (Exists(BOOL, query=search) for search in searches)
    result = Case(BOOL, (is_found, TRUE, is_unknown, NULL, FALSE))
    return conditions.make_condition(scope, negate(result) if kind == ALL else result)


_HANDLERS: dict[str, Handler] = {
    **values.HANDLERS,
    **functions.HANDLERS,
    **conditions.HANDLERS,
    "AGGREF": bind_aggregate,
    "SUBLINK": _bind_sublink,
}

"""Translate a QUERY node.

Each step of a query becomes a SELECT of its own: grouping, the select list with its windows, DISTINCT, and ORDER BY
with LIMIT. A step refers only to columns of the one before it, so DuckDB never has to match two expressions.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.paging import is_grouped
from aurora_mysql.postgresql.translate import aggregates, conditions, expressions, subqueries
from aurora_mysql.postgresql.translate.comparisons import format_order, list_sort_keys, make_equality_key
from aurora_mysql.postgresql.translate.context import Translation
from aurora_mysql.postgresql.translate.from_clause import find_leading_array, translate_rows
from aurora_mysql.postgresql.translate.scope import Handler, Projection, Select, SqlScope
from aurora_mysql.postgresql.translate.set_functions import translate_any_function
from aurora_mysql.postgresql.translate.set_operations import translate_ctes
from aurora_mysql.postgresql.translate.tables import translate_stored_column
from aurora_mysql.postgresql.translate.ties import list_ties
from aurora_mysql.postgresql.translate.values import Value, fail_if
from aurora_mysql.postgresql.translate.windows import translate_window_function
from aurora_mysql.postgresql.tree import WITH_TIES, Node

_HANDLERS: dict[str, Handler] = {
    **expressions.HANDLERS,
    **conditions.HANDLERS,
    **aggregates.HANDLERS,
    **subqueries.HANDLERS,
    "FUNCEXPR": translate_any_function,
    "WINDOWFUNC": translate_window_function,
    "STORED": translate_stored_column,
}
_REFUSED_FIELDS = {
    "rowMarks": ("a locking clause in this place", "Lock the rows in a statement of its own."),
    "hasModifyingCTE": ("a write in WITH", "Run the write as a statement of its own."),
}
#: DuckDB refuses a much larger LIMIT or OFFSET.
_MAX_ROW_COUNT = 2**60


def make_root_scope(translation: Translation) -> SqlScope:
    return SqlScope(translation, _HANDLERS, translate_query)


def translate_query(parent: SqlScope, query: Node) -> Select:
    for field, (feature, hint) in _REFUSED_FIELDS.items():
        if query.get(field):
            raise unsupported(feature, hint)
    scope = parent.enter(query)
    prefix = translate_ctes(scope)
    clauses = translate_rows(scope)
    if is_grouped(query):
        scope = replace(scope, grouping=aggregates.start_grouping(scope))
    projection = Projection(scope.translation)
    columns, keys = _translate_targets(scope, projection)
    ties = list_ties(scope, projection, keys)
    if scope.grouping:
        having = f" WHERE {scope.translate_sql(query['havingQual'])}" if query["havingQual"] else ""
        clauses = f" FROM {aggregates.finish_grouping(query, scope.grouping, clauses)}{having}"
    if not any(query.get(field) for field in ("distinctClause", "sortClause", "limitCount", "limitOffset")):
        inherited = () if scope.grouping or query.get("hasTargetSRFs") else scope.input_order
        order = ties or [(projection.add_sql(key), direction) for key, direction in inherited]
        if order and find_leading_array(scope):
            return _add_step(scope, Select(projection.to_source(clauses), columns, order), format_order(order), prefix)
        return Select(projection.to_source(clauses, prefix), columns, order)
    order = list_sort_keys(scope.translation, _list_sort_clauses(query), keys)
    select = Select(projection.to_source(clauses), columns, order + ties)
    if query["distinctClause"]:
        select = _remove_duplicates(scope, select, keys, keeps_first=query["hasDistinctOn"] or bool(ties))
    return _add_step(scope, select, _format_order_and_limit(scope, select), prefix)


def _list_sort_clauses(query: Node) -> list[Node]:
    """Return ORDER BY and the rest of DISTINCT ON. PostgreSQL always sorts by both, and applications rely on that."""
    clauses: dict[int, Node] = {}
    for clause in (*(query["sortClause"] or ()), *(query["distinctClause"] if query["hasDistinctOn"] else ())):
        clauses.setdefault(clause["tleSortGroupRef"], clause)
    return list(clauses.values())


def _translate_targets(scope: SqlScope, projection: Projection) -> tuple[list[Value], dict[int, Value]]:
    """Return the result columns, and by their reference numbers the values that clauses refer to."""
    columns, keys = [], {}
    for target in scope.query.get("targetList") or ():
        reference = target.get("ressortgroupref")
        if target.get("resjunk") and not reference:
            continue
        value = scope.translate_target(target)
        value = projection.add(value) if reference and value.is_constant else projection.add_inputs(value)
        if reference:
            keys[reference] = value
        if not target.get("resjunk"):
            columns.append(value)
    return columns, keys


def _add_step(scope: SqlScope, select: Select, clauses: str, prefix: str = "", quantifier: str = "") -> Select:
    step = Projection(scope.translation)
    columns = [step.add_inputs(column) for column in select.columns]
    order = [(step.add_sql(key), direction) for key, direction in select.order]
    return Select(step.to_source(f" FROM {select.source}{clauses}", prefix, quantifier), columns, order)


def _remove_duplicates(scope: SqlScope, select: Select, values: Mapping[int, Value], *, keeps_first: bool) -> Select:
    references = scope.find_targets(scope.query["distinctClause"])
    keys = ", ".join(make_equality_key(scope.translation, values[reference]) for reference in references)
    if not keeps_first:
        return _add_step(scope, select, "", quantifier=f"DISTINCT ON ({keys}) ")
    return _add_step(scope, select, f" QUALIFY row_number() OVER (PARTITION BY {keys}{format_order(select.order)}) = 1")


def _format_order_and_limit(scope: SqlScope, select: Select) -> str:
    order = format_order(select.order)
    offset = _translate_count(scope, scope.query["limitOffset"], "OFFSET", "2201X")
    limit = _translate_count(scope, scope.query["limitCount"], "LIMIT", "2201W")
    offset_clause = f" OFFSET {offset}" if offset else ""
    if limit and scope.query["limitOption"] == WITH_TIES:
        return f" QUALIFY rank() OVER ({order}) <= {offset or 0} + {limit} AND {limit} > 0{order}{offset_clause}"
    return order + (f" LIMIT {limit}" if limit else "") + offset_clause


def _translate_count(scope: SqlScope, node: Node | None, clause: str, sqlstate: str) -> str:
    if node is None:
        return ""
    count, message = scope.translation.to_duckdb(scope.translate(node)), f"{clause} must not be negative"
    if not count.is_constant:
        return f"(SELECT {fail_if('n < 0', count.with_sql('n'), sqlstate, message).sql} FROM (SELECT {count.sql} AS n))"
    if count.text is not None and int(count.text) < 0:
        raise PgError(sqlstate, message)
    return "" if count.text is None else str(min(int(count.text), _MAX_ROW_COUNT))

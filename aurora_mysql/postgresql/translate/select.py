"""Translate a QUERY node.

Each step of a query becomes a SELECT of its own: grouping, the select list with its windows, DISTINCT, and ORDER BY
with LIMIT. A step refers only to columns of the one before it, so DuckDB never has to match two expressions.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.paging import is_grouped
from aurora_mysql.postgresql.translate import aggregates, conditions, expressions, subqueries
from aurora_mysql.postgresql.translate.call_counts import (
    calls_nextval,
    find_only_source,
    has_counted_calls,
    is_correlated,
    is_one_row,
    reads_all_input,
)
from aurora_mysql.postgresql.translate.comparisons import format_order, list_sort_keys, make_equality_key
from aurora_mysql.postgresql.translate.context import EARLY_CALLS, Translation
from aurora_mysql.postgresql.translate.from_clause import find_leading_array, translate_rows
from aurora_mysql.postgresql.translate.ordered_calls import compute_in_order
from aurora_mysql.postgresql.translate.scope import UNKNOWN_ROWS, Handler, Projection, Select, SqlScope
from aurora_mysql.postgresql.translate.set_functions import translate_any_function
from aurora_mysql.postgresql.translate.set_operations import translate_ctes
from aurora_mysql.postgresql.translate.tables import translate_stored_column
from aurora_mysql.postgresql.translate.ties import list_ties
from aurora_mysql.postgresql.translate.values import Value, fail_if
from aurora_mysql.postgresql.translate.varying_code import may_leave_effects
from aurora_mysql.postgresql.translate.windows import translate_window_function
from aurora_mysql.postgresql.tree import WITH_TIES, Node, walk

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
    translation = parent.translation
    outer, translation.has_early_calls = translation.has_early_calls, False
    select = _translate_steps(parent, query)
    # Only a query further out knows how many of these rows are read.
    is_open = parent.wanted_rows == UNKNOWN_ROWS and (
        translation.has_early_calls or _has_effects(translation, _list_late_targets(query))
    )
    translation.has_early_calls = outer or is_open
    return select


def _translate_steps(parent: SqlScope, query: Node) -> Select:
    for field, (feature, hint) in _REFUSED_FIELDS.items():
        if query.get(field):
            raise unsupported(feature, hint)
    scope = parent.enter(query)
    sources = replace(scope, wanted_rows=_count_source_rows(parent, query))
    prefix = translate_ctes(sources)
    is_one_group = is_grouped(query) and not query["groupClause"]
    clauses = translate_rows(sources, () if is_one_group else parent.guards)
    if is_grouped(query):
        scope = replace(scope, grouping=aggregates.start_grouping(scope))
    projection = Projection(scope.translation)
    has_late_calls = _has_late_calls(parent, query)
    columns, keys = _translate_targets(scope, projection, postpones=has_late_calls)
    ties = list_ties(scope, projection, keys)
    if scope.grouping:
        conditions = [*parent.guards * is_one_group, *map(scope.translate_sql, filter(None, [query["havingQual"]]))]
        having = f" WHERE {' AND '.join(conditions)}" if conditions else ""
        clauses = f" FROM {aggregates.finish_grouping(query, scope.grouping, clauses)}{having}"
    if not any(query.get(field) for field in ("distinctClause", "sortClause", "limitCount", "limitOffset")):
        inherited = () if scope.grouping or query.get("hasTargetSRFs") else scope.input_order
        order = ties or [(projection.add_sql(key), direction) for key, direction in inherited]
        select = _refuse_unread_rows(scope, Select(projection.to_source(clauses), columns, order), parent.wanted_rows)
        if has_late_calls:
            return _call_late(scope, select, parent.wanted_rows, prefix)
        if order and find_leading_array(scope):
            return _add_step(scope, select, format_order(order), prefix)
        if scope.translation.has_early_calls:
            return _add_step(scope, select, "", prefix)
        return Select(projection.to_source(clauses, prefix), columns, order)
    order = list_sort_keys(scope.translation, _list_sort_clauses(query), keys)
    select = Select(projection.to_source(clauses), columns, order + ties)
    if query["hasTargetSRFs"] and order and not query["distinctClause"] and query["limitOption"] != WITH_TIES:
        select = _keep_order_of_sets(scope, select)
    if query["distinctClause"]:
        select = _remove_duplicates(scope, select, keys, keeps_first=query["hasDistinctOn"] or bool(ties))
    select = _refuse_unread_rows(scope, select, parent.wanted_rows)
    if has_late_calls:
        return _call_late(scope, select, parent.wanted_rows, prefix)
    return _add_step(scope, select, _format_order_and_limit(scope, select), prefix)


def _count_source_rows(parent: SqlScope, query: Node) -> int | None:
    """Return `wanted_rows` for the sources of a query, if they have calls for which that matters."""
    has_limit = query.get("limitCount") and not query["limitCount"].get("constisnull")
    if (parent.wanted_rows is None and not has_limit) or reads_all_input(query):
        return None
    if not has_counted_calls([query["rtable"], query["cteList"], query["jointree"]], parent.translation.builtins):
        return None
    if not find_only_source(query) or parent.wanted_rows == UNKNOWN_ROWS:
        return UNKNOWN_ROWS
    scope = parent.enter(query)
    offset, limit = _translate_counts(scope)
    if not (offset + limit or "0").isdigit():
        return UNKNOWN_ROWS
    counts = [count for count in (parent.wanted_rows, int(limit) if limit else None) if count is not None]
    return min(counts) and min(counts) + int(offset or 0) if counts else None


def _has_late_calls(parent: SqlScope, query: Node) -> bool:
    """Return True if the select list has counted calls, which PostgreSQL makes after the sort for each row it reads."""
    builtins, targets = parent.translation.builtins, _list_late_targets(query)
    if not has_counted_calls(targets, builtins):
        return False
    if query["limitCount"] or parent.wanted_rows is not None:
        subqueries = [node["subselect"] for node in walk(targets) if node["node"] == "SUBLINK"]
        correlated = [one for one in subqueries if one["rtable"] and is_correlated(one)]
        parent.translation.has_early_calls |= _has_effects(parent.translation, correlated)
    return True


def _has_effects(translation: Translation, root: object) -> bool:
    """Return True if further calls are refused. Those of a function that only takes a sequence's value leave a gap."""
    builtins = translation.builtins
    return calls_nextval(root, builtins) or may_leave_effects(root, builtins, translation.statement.schema.catalog)


def _list_late_targets(query: Node) -> list[Node]:
    targets = () if is_one_row(query) else query.get("targetList") or ()
    return [target for target in targets if not target.get("ressortgroupref")]


def _refuse_unread_rows(scope: SqlScope, select: Select, wanted_rows: int | None) -> Select:
    """Fail at the first row that is not read, if DuckDB makes a call with effects for it and PostgreSQL would not."""
    if not scope.translation.has_early_calls:
        return select
    offset, limit = _translate_counts(scope) if "limitCount" in scope.query else ("", "")
    counts = [*filter(None, [limit]), *([] if wanted_rows in (None, UNKNOWN_ROWS) else [str(wanted_rows)])]
    if not counts:
        return select
    is_unread = f"row_number() OVER () - coalesce({offset or 0}, 0) > least({', '.join(counts)})"
    numbered = _add_step(scope, select._replace(order=[*select.order, (f"CAST({is_unread} AS INTEGER)", "")]), "")
    flag = numbered.order[-1][0]
    check = fail_if(f"{flag} = 1", Value(types.INT4, flag), "0A000", EARLY_CALLS).sql
    return _add_step(scope, numbered._replace(order=numbered.order[:-1]), f" WHERE {check} IS DISTINCT FROM 1")


def _call_late(scope: SqlScope, select: Select, wanted_rows: int | None, prefix: str) -> Select:
    """Sort and limit the rows, compute their volatile columns, and only then skip those of OFFSET."""
    offset, limit = _translate_counts(scope)
    clauses = order = format_order(select.order)
    if limit and scope.query["limitOption"] == WITH_TIES:
        clauses = f" QUALIFY rank() OVER ({order}) <= {offset or 0} + {limit} AND {limit} > 0{order}"
    elif limit or wanted_rows not in (None, UNKNOWN_ROWS):
        count = limit if wanted_rows in (None, UNKNOWN_ROWS) else f"least({limit or 'NULL'}, {wanted_rows})"
        clauses += f" LIMIT CASE WHEN {count} = 0 THEN 0 ELSE CAST({count} AS BIGINT) + coalesce({offset or 0}, 0) END"
    rows = Projection(scope.translation)
    columns = [rows.postpone(column) for column in select.columns]
    keys = [(rows.add_sql(key), direction) for key, direction in select.order]
    called = compute_in_order(
        scope.translation, Select(rows.to_source(f" FROM {select.source}{clauses}"), columns, keys)
    )
    return _add_step(scope, called, format_order(called.order) + (f" OFFSET {offset}" if offset else ""), prefix)


def _list_sort_clauses(query: Node) -> list[Node]:
    """Return ORDER BY and the rest of DISTINCT ON. PostgreSQL always sorts by both, and applications rely on that."""
    clauses: dict[int, Node] = {}
    for clause in (*(query["sortClause"] or ()), *(query["distinctClause"] if query["hasDistinctOn"] else ())):
        clauses.setdefault(clause["tleSortGroupRef"], clause)
    return list(clauses.values())


def _translate_targets(
    scope: SqlScope, projection: Projection, *, postpones: bool
) -> tuple[list[Value], dict[int, Value]]:
    """Return the result columns, and by their reference numbers the values that clauses refer to."""
    columns, keys = [], {}
    for target in scope.query.get("targetList") or ():
        reference = target.get("ressortgroupref")
        if target.get("resjunk") and not reference:
            continue
        value = scope.translate_target(target)
        if postpones and not reference:
            value = projection.postpone(value)
        else:
            value = projection.add(value) if reference and value.is_constant else projection.add_inputs(value)
        if reference:
            keys[reference] = value
        if not target.get("resjunk"):
            columns.append(value)
    return columns, keys


def _add_step(scope: SqlScope, select: Select, clauses: str, prefix: str = "", quantifier: str = "") -> Select:
    step = Projection(scope.translation)
    columns = [step.postpone(column) for column in select.columns]
    order = [(step.add_sql(key), direction) for key, direction in select.order]
    return Select(step.to_source(f" FROM {select.source}{clauses}", prefix, quantifier), columns, order)


def _keep_order_of_sets(scope: SqlScope, select: Select) -> Select:
    """Keep the results of a set-returning function in their order, since PostgreSQL usually calls it after the sort."""
    return _add_step(scope, select._replace(order=[*select.order, ("row_number() OVER ()", " ASC")]), "")


def _remove_duplicates(scope: SqlScope, select: Select, values: Mapping[int, Value], *, keeps_first: bool) -> Select:
    references = scope.find_targets(scope.query["distinctClause"])
    keys = ", ".join(make_equality_key(scope.translation, values[reference]) for reference in references)
    if not keeps_first:
        return _add_step(scope, select, "", quantifier=f"DISTINCT ON ({keys}) ")
    return _add_step(scope, select, f" QUALIFY row_number() OVER (PARTITION BY {keys}{format_order(select.order)}) = 1")


def _format_order_and_limit(scope: SqlScope, select: Select) -> str:
    order = format_order(select.order)
    offset, limit = _translate_counts(scope)
    offset_clause = f" OFFSET {offset}" if offset else ""
    if limit and scope.query["limitOption"] == WITH_TIES:
        return f" QUALIFY rank() OVER ({order}) <= {offset or 0} + {limit} AND {limit} > 0{order}{offset_clause}"
    return order + (f" LIMIT {limit}" if limit else "") + offset_clause


def _translate_counts(scope: SqlScope) -> tuple[str, str]:
    offset = _translate_count(scope, scope.query["limitOffset"], "OFFSET", "2201X")
    return offset, _translate_count(scope, scope.query["limitCount"], "LIMIT", "2201W")


def _translate_count(scope: SqlScope, node: Node | None, clause: str, sqlstate: str) -> str:
    if node is None:
        return ""
    count, message = scope.translation.to_duckdb(scope.translate(node)), f"{clause} must not be negative"
    if not count.is_constant:
        return f"(SELECT {fail_if('n < 0', count.with_sql('n'), sqlstate, message).sql} FROM (SELECT {count.sql} AS n))"
    if count.text is not None and int(count.text) < 0:
        raise PgError(sqlstate, message)
    return "" if count.text is None else str(min(int(count.text), _MAX_ROW_COUNT))

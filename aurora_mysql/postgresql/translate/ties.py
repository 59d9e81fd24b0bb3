"""Translate the sort keys that complete the order of a paged query. They sort as the row executor's do."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from aurora_mysql.catalog.duckdb_schema import duckdb_collation
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.rows.irregular_values import Irregular
from aurora_mysql.postgresql.paging import list_tie_clauses
from aurora_mysql.postgresql.translate.comparisons import make_tie_key
from aurora_mysql.postgresql.translate.scope import Projection, SqlScope
from aurora_mysql.postgresql.translate.values import Value
from aurora_mysql.postgresql.tree import walk
from aurora_mysql.sql.bound_tree.relations import ROW_NUMBER
from aurora_mysql.sql.lower.duckdb.comparison_keys import sort_key, strip_collation
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.type_rules.types import from_column_type

_ASCENDING, _DESCENDING = " ASC NULLS FIRST", " DESC NULLS LAST"


def list_ties(scope: SqlScope, projection: Projection, values: Mapping[int, Value]) -> list[tuple[str, str]]:
    """Return keys over `projection` with their directions. `values` are the targets by their reference numbers."""
    if scope.query not in scope.translation.statement.paging:
        return []
    if (clauses := list_tie_clauses(scope.query)) is not None:
        return [(make_tie_key(scope.translation, values[one["tleSortGroupRef"]]), _ASCENDING) for one in clauses]
    if not scope.query["sortClause"] and scope.query["limitCount"] and _is_volatile(scope):
        return []  # a sort would have the function's effects for all rows
    return [(projection.add_sql(key), direction) for key, direction in _list_read_order(scope)]


def _is_volatile(scope: SqlScope) -> bool:
    functions = (scope.translation.builtins.functions.get(node.get("funcid", 0)) for node in walk(scope.query))
    return any(function is not None and function.is_volatile for function in functions)


def _list_read_order(scope: SqlScope) -> Iterator[tuple[str, str]]:
    order = scope.translation.statement.paging.get_order(scope.query)
    if order is None:
        others = dict.fromkeys(index for index, _ in scope.columns if index not in scope.table_aliases)
        keys = [(index, at, False) for index in scope.table_aliases for at in _get_table(scope, index).key_positions]
        order = [(index, ROW_NUMBER, False) for index in others] + keys
    for index, position, descends in order:
        if position != ROW_NUMBER:
            yield _make_stored_key(scope, index, position), _DESCENDING if descends else _ASCENDING
        elif scope.source_orders.get(index):
            yield from scope.source_orders[index]
        else:  # rows without a key differ only in their values
            columns = [read() for (owner, _), read in scope.columns.items() if owner == index]
            yield from ((column.sql, _ASCENDING) for column in columns if not column.needs_mirror)


def _get_table(scope: SqlScope, index: int) -> Table:
    table = scope.translation.statement.schema.relations[scope.get_entry(index)["relid"]].source
    assert isinstance(table, Table)
    return table


def _make_stored_key(scope: SqlScope, index: int, position: int) -> str:
    """Return a key that sorts as an index does, and so in the column's MySQL collation."""
    table, tx, sql = (
        _get_table(scope, index),
        scope.translation.ctx.transaction,
        f"{scope.table_aliases[index]}.c{position}",
    )
    assert tx is not None
    stored = table.columns[position].type
    sql_type = replace(from_column_type(stored), declared=None)
    if sql_type.zero and tx.engine.irregular_values.get(table.id) & Irregular.DATES:
        sql_type = replace(sql_type, zero=2)
    return sort_key(TypedSql(strip_collation(sql) if duckdb_collation(stored) else sql, sql_type))

"""Validate unique indexes, CHECK constraints and new foreign keys against the rows that an ALTER TABLE produces."""

from __future__ import annotations

from collections.abc import Sequence

import duckdb

from aurora_mysql.catalog.duckdb_schema import (
    key_column_name,
    key_expression,
    needs_collation_key,
    prefix_expression,
    quote,
)
from aurora_mysql.catalog.model import Catalog, Check, ForeignKey, Index, IndexPart, Table
from aurora_mysql.catalog.values.converters import render_key
from aurora_mysql.catalog.values.multi_valued import is_multi_valued
from aurora_mysql.engine.rows.duckdb_values import fetch_all
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.parse.ddl.printer import format_foreign_key
from aurora_mysql.sql.parse.ddl.stored_expressions import referenced_columns
from aurora_mysql.sql.statements.ddl.altered_table import AlteredTable
from aurora_mysql.sql.statements.ddl.foreign_keys import find_parent
from aurora_mysql.sql.statements.ddl.rows.classification import values_may_change


def select_checks_to_validate(altered: AlteredTable) -> list[Check]:
    """Return the enforced checks that are new, or that read a column whose values may change."""
    changing: set[str] = set()
    for source, column in altered.pair_columns():
        if source is not None and (values_may_change(source, column) or source.generated != column.generated):
            changing.add(column.name.lower())
    if changing:
        changing |= {column.name.lower() for column in altered.table.columns if column.generated is not None}
    new = {name.lower() for name in altered.new_checks}
    return [
        check
        for check in altered.table.checks
        if check.enforced and (check.name.lower() in new or changing & referenced_columns(check.expression))
    ]


def refuse_duplicates(
    cursor: duckdb.DuckDBPyConnection, table: Table, indexes: Sequence[Index], relation: str, among: str = ""
) -> None:
    """Raise 1062 if two rows of `relation` have the same entry in one of `indexes`.

    With the relation `among`, only its entries are searched for. Both relations have the table's physical columns.
    """
    for index in indexes:
        keys = [f"k{number}" for number in range(len(index.parts))]
        entries, wanted = (_select_entries(table, index, one) for one in (relation, among))
        if among:
            entries += f" SEMI JOIN {wanted} USING ({', '.join(keys)})"
        groups, present = ", ".join(keys), " AND ".join(f"{key} IS NOT NULL" for key in keys)
        # The values for the message would double the memory that the grouping needs, so they are fetched afterwards.
        repeated = f"SELECT {groups} FROM {entries} WHERE {present} GROUP BY ALL HAVING count(*) > 1"
        if not cursor.execute(f"SELECT 1 FROM ({repeated}) LIMIT 1").fetchall():
            continue
        repeated += " ORDER BY ALL LIMIT 1"
        values = ", ".join(f"v{number}" for number in range(len(keys)))
        sql = f"SELECT {values} FROM {_select_entries(table, index, relation)} SEMI JOIN ({repeated}) USING ({groups})"
        if found := fetch_all(cursor.execute(f"{sql} LIMIT 2")):
            raise mysql_error(
                ER.DUP_ENTRY, render_key(index.truncate_to_prefixes(found[0])), f"{table.name}.{index.name}"
            )


def _select_entries(table: Table, index: Index, relation: str) -> str:
    items = (
        f"t.{quote(part.column)} AS v{number}, {_build_key_sql(table, index, part)} AS k{number}"
        for number, part in enumerate(index.parts)
    )
    return f"(SELECT {', '.join(items)} FROM {relation} t)"


def _build_key_sql(table: Table, index: Index, part: IndexPart) -> str:
    column = table.columns[table.position[part.column.lower()]]
    if is_multi_valued(column.type):
        return f"unnest(json_extract_string(t.{quote(column.name)}, '$[*]'))"
    if part.length is None and index.unique:
        return f"t.{quote(key_column_name(table, column.name))}"
    value = f"t.{quote(column.name)}" if part.length is None else prefix_expression(column, part.length, "t")
    return key_expression(table, column, value) if needs_collation_key(column) else value


def list_new_parents(catalog: Catalog, altered: AlteredTable) -> list[Table]:
    """Return the other tables that :func:`refuse_orphans` reads."""
    table = altered.table
    parents = (find_parent(table, fk, catalog) for fk in table.foreign_keys if fk.name in altered.new_foreign_keys)
    return [parent for parent in parents if parent is not None and parent is not table]


def refuse_orphans(cursor: duckdb.DuckDBPyConnection, catalog: Catalog, altered: AlteredTable, source: str) -> None:
    """Raise 1452 if a row of the relation `source` has no parent under a new foreign key."""
    table = altered.table
    for fk in table.foreign_keys:
        if fk.name in altered.new_foreign_keys and (parent := find_parent(table, fk, catalog)) is not None:
            parents = source if parent is table else parent.physical_name
            if cursor.execute(_build_orphan_query(table, fk, source, parents)).fetchall():
                raise mysql_error(ER.NO_REFERENCED_ROW_2, format_foreign_key(table, fk))


def _build_orphan_query(table: Table, fk: ForeignKey, children: str, parents: str) -> str:
    pairs, present = [], []
    for child_name, parent_name in zip(fk.columns, fk.ref_columns, strict=True):
        column = table.columns[table.position[child_name.lower()]]
        left, right = f"c.{quote(child_name)}", f"p.{quote(parent_name)}"
        present.append(f"{left} IS NOT NULL")
        if needs_collation_key(column):
            left, right = (key_expression(table, column, side) for side in (left, right))
        pairs.append(f"{left} = {right}")
    return (
        f"SELECT 1 FROM {children} c WHERE {' AND '.join(present)} AND NOT EXISTS "
        f"(SELECT 1 FROM {parents} p WHERE {' AND '.join(pairs)}) LIMIT 1"
    )

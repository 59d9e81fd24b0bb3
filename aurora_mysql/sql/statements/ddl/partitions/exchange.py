"""Execute ALTER TABLE ... EXCHANGE PARTITION. Rows are not stored by partition, so they move between the two tables."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace

from aurora_mysql.catalog.duckdb_schema import key_collations
from aurora_mysql.catalog.model import HIDDEN_KEY, CatalogDelta, Index, Table
from aurora_mysql.catalog.values.converters import render_key
from aurora_mysql.engine.auto_increment import find_next_value
from aurora_mysql.engine.ddl_lock import AlterTurn
from aurora_mysql.engine.keys import Key, TableKeys, unique_key_function
from aurora_mysql.engine.rows.changes import CHANGE_ROWS, deletion
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.redo.record import Row, RowsBefore, TableChange, diff_rows
from aurora_mysql.sql.parse.ddl.partitions import PartitionAction
from aurora_mysql.sql.parse.ddl.stored_expressions import unquote_keywords
from aurora_mysql.sql.result import Ok, Result
from aurora_mysql.sql.statements.ddl.partitions.alter import select_rows
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.ddl.rows.batches import query


def plan_exchange(run: DdlRun, table: Table, action: PartitionAction) -> tuple[Table, str]:
    """Return the other table, and the condition for the rows of the partition or subpartition.

    Raises:
        MySQLError: 1505, 1732, 1733, 1734, 1735, 1736, 1740.
    """
    if run.find_temporary_table(*action.other) is not None:
        raise mysql_error(ER.PARTITION_EXCHANGE_TEMP_TABLE, action.other[1])
    assert action.names is not None
    other, partitioning, name = run.get_table(*action.other), table.partitioning, action.names[0]
    if other is table:
        raise mysql_error(ER.NONUNIQ_TABLE, other.name)
    if partitioning is None:
        raise mysql_error(ER.PARTITION_MGMT_ON_NONPARTITIONED)
    if other.partitioning is not None:
        raise mysql_error(ER.PARTITION_EXCHANGE_PART_TABLE, other.name)
    if other.foreign_keys or (other.database, other.name) in run.engine.catalog.referencing:
        raise mysql_error(ER.PARTITION_EXCHANGE_FOREIGN_KEY, other.name)
    if (path := partitioning.find_path(name)) is None:
        raise mysql_error(ER.UNKNOWN_PARTITION, name, table.name)
    if partitioning.sub_method and path.sub_position is None:
        raise mysql_error(ER.PARTITION_INSTEAD_OF_SUBPARTITION)
    if _describe(table) != _describe(other):
        raise mysql_error(ER.TABLES_DIFFERENT_METADATA)
    if (condition := partitioning.path_condition(path)) is None:
        raise unsupported("exchanging KEY partitions")
    return other, condition


def list_rekeyed_indexes(table: Table, source: Table) -> list[Index]:
    """Return the unique indexes in which rows from `source` may collide, because its keys have another version."""
    return [
        index
        for index in table.unique_indexes
        if key_collations(table, index.columns) != key_collations(source, index.columns)
    ]


async def exchange_partition(run: DdlRun, turn: AlterTurn, table: Table, action: PartitionAction) -> Result:
    """Swap the rows under the tables' locks. Raises 1737 if one doesn't fit the partition, also WITHOUT VALIDATION."""
    other, condition = plan_exchange(run, table, action)
    async with run.engine.schema.with_alter_turn(run.ctx, other) as other_turn:
        for one_turn in (turn, other_turn) if table.id < other.id else (other_turn, turn):
            await one_turn.lock_table()
        plan_exchange(run, table, action)  # a new foreign key may reference the other table
        if await select_rows(run, other, f"NOT ({condition}) LIMIT 1"):
            raise mysql_error(ER.ROW_DOES_NOT_MATCH_PARTITION)
        leaving, entering = await select_rows(run, table, condition), await select_rows(run, other, "TRUE")
        await asyncio.to_thread(_refuse_duplicates, table, other, entering)
        await asyncio.to_thread(_refuse_duplicates, other, table, leaving)
        tables, changes = {}, []
        for one, old_rows, new_rows in ((table, leaving, entering), (other, entering, leaving)):
            first_key = await _find_free_key(run, one)
            tables[one.database, one.name], more = await asyncio.to_thread(
                _replace_rows, one, old_rows, new_rows, first_key
            )
            changes += more
        await run.commit(CatalogDelta(tables=tables), changes=changes)
    return Ok()


def _refuse_duplicates(table: Table, source: Table, rows: Sequence[Row]) -> None:
    """Raise 1062 if the keys of `table` don't tell two rows from `source` apart."""
    for index in list_rekeyed_indexes(table, source):
        compute_key, seen = unique_key_function(table, index), set[Key]()
        for row in rows:
            if (key := compute_key(row)) in seen:
                values = index.truncate_to_prefixes(tuple(row[table.position[name.lower()]] for name in index.columns))
                raise mysql_error(ER.DUP_ENTRY, render_key(values), f"{table.name}.{index.name}")
            if key is not None:
                seen.add(key)


def _describe(table: Table) -> object:
    """Return what must be equal in the two tables."""
    columns = [
        (c.name.lower(), c.type, c.nullable, unquote_keywords(c.generated or ""), c.generated and c.generated_stored)
        for c in table.columns
    ]
    indexes = {index.name.lower(): (index.parts, index.unique, index.kind) for index in table.indexes}
    return columns, indexes, sorted(unquote_keywords(check.expression) for check in table.checks if check.enforced)


async def _find_free_key(run: DdlRun, table: Table) -> int:
    """Return a hidden key above the stored ones, or 0 if the table has none."""
    if HIDDEN_KEY not in table.position:
        return 0
    return 1 + int((await query(run, table, f"SELECT max({HIDDEN_KEY}) FROM {table.physical_name}"))[0][0] or 0)


def _replace_rows(
    table: Table, old_rows: Sequence[Row], new_rows: Sequence[Row], first_key: int
) -> tuple[Table, list[TableChange]]:
    """Return the table with a counter above `new_rows`, and the changes that put them in the place of `old_rows`."""
    keys, width = TableKeys(table), len(table.columns)
    rows = [row[:width] for row in new_rows]
    if first_key:
        at = table.position[HIDDEN_KEY]
        rows = [(*row[:at], key, *row[at + 1 :]) for key, row in enumerate(rows, first_key)]
    removed = {keys.row_key(row): row[:width] for row in old_rows}
    before = [None if (old := removed.pop(keys.row_key(row), None)) is None else diff_rows(old, row) for row in rows]
    parts = (slice(start, start + CHANGE_ROWS) for start in range(0, len(rows), CHANGE_ROWS))
    upserts = [TableChange(table.id, rows[part], (), RowsBefore(before[part])) for part in parts]
    if (column := table.auto_increment_column) is not None:
        next_value = find_next_value(column, [row[table.position[column.name.lower()]] for row in rows])
        table = replace(table, auto_increment=max(table.auto_increment, next_value))
    return table, [*deletion(table, list(removed.values())), *upserts]

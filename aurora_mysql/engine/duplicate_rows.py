"""Find rows that share a unique value. Earlier versions could store them when an AUTO_INCREMENT counter was too low.

The row store can't load a table with such keys, so DuckDB serves it. Redo identifies a row by its key, so a write to
one of them would remove the others, and is refused.
"""

from __future__ import annotations

from aurora_mysql.catalog.duckdb_schema import (
    key_column_name,
    key_expression,
    needs_collation_key,
    prefix_expression,
    quote,
)
from aurora_mysql.catalog.model import HIDDEN_KEY, Index, IndexPart, Table
from aurora_mysql.catalog.values.text_format import render_key
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.unique_values import find_duplicated_keys

#: Maximum number of rows reported per unique key.
MAX_ROWS = 100
_INTERNAL_KEY = Index("(internal row id)", (IndexPart(HIDDEN_KEY),), unique=True)


async def describe_duplicates(engine: Engine, ctx: ClientSession, table: Table) -> list[str]:
    """Return one message for each row of `table` that shares its value in a unique key with another row.

    Raises:
        MySQLError: as a SELECT would.
    """
    if table.temporary:
        return []
    indexes = [index for index in table.indexes if index.unique] + ([] if table.key_index else [_INTERNAL_KEY])
    positions = [table.position[column.name.lower()] for column in table.user_columns]
    messages = []
    tx = engine.begin(ctx, isolation="REPEATABLE-READ")
    try:
        for index in indexes:
            for row in (await run_query(tx, _duplicates_query(table, index), tables=[table])).rows:
                entry = render_key(
                    index.truncate_to_prefixes([row[table.position[name.lower()]] for name in index.columns])
                )
                values = ", ".join(render_key([row[position]]) for position in positions)
                messages.append(f"Duplicate entry '{entry}' for key '{table.name}.{index.name}' in row ({values})")
        if messages:
            await find_duplicated_keys(tx, table, any_size=True)  # so that writes leave these rows alone
    finally:
        await tx.rollback()
    return messages


def _part_expression(table: Table, part: IndexPart) -> str:
    if part.length is None:
        return f"t.{quote(key_column_name(table, part.column))}"
    column = table.columns[table.position[part.column.lower()]]
    prefix = prefix_expression(column, part.length, "t")
    return key_expression(table, column, prefix) if needs_collation_key(column) else prefix


def _duplicates_query(table: Table, index: Index) -> str:
    keys = [_part_expression(table, part) for part in index.parts]
    named = ", ".join(f"{key} AS k{number}" for number, key in enumerate(keys))
    same = " AND ".join(f"{key} = d.k{number}" for number, key in enumerate(keys))
    columns = ", ".join(f"t.{quote(column.name)}" for column in table.columns)
    source = f"{table.physical_name} t"
    return (
        f"SELECT {columns} FROM {source} JOIN (SELECT {named} FROM {source} GROUP BY ALL HAVING count(*) > 1) d "
        f"ON {same} ORDER BY {', '.join(keys)}, {columns} LIMIT {MAX_ROWS}"
    )

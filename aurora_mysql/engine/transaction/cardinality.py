"""Counts the distinct values of index prefixes in DuckDB, for SHOW INDEX and information_schema.

Each instance counts a table when a statement first asks for the figures, so they need neither storage nor redo.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from operator import itemgetter

import duckdb

from aurora_mysql.catalog.duckdb_schema import duckdb_collation, quote
from aurora_mysql.catalog.model import Index, IndexPart, Table
from aurora_mysql.engine.rows.duckdb_values import fetch_all
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.run_reads import query_committed
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row

#: DuckDB samples blocks of this many consecutive rows.
_BLOCK_ROWS = 2048
_QUICK_SAMPLE_ROWS, _ANALYZE_SAMPLE_ROWS = 8 * _BLOCK_ROWS, 100 * _BLOCK_ROWS
#: Python counts this many rows in less time than DuckDB needs to plan the query that would count them.
_MAX_FETCHED_ROWS = 1000
#: As in InnoDB, the figures are outdated when this share of the rows has changed.
_OUTDATED_SHARE = 0.1
#: A statement starts no further count after the first time, and abandons its count after the second.
_REFRESH_BUDGET_S, _REFRESH_TIMEOUT_S = 0.1, 2.0
#: The figures of dropped and temporary tables are discarded when there are more than this.
_MAX_UNLISTED_TABLES = 1000

_Prefix = tuple[IndexPart, ...]


@dataclass(frozen=True, slots=True)
class Counts:
    """The figures of one definition of a table. `changed_rows` is the table's counter in `TableChanges` at the time."""

    table: Table
    rows: int
    distinct: Mapping[_Prefix, int]
    changed_rows: int
    time_s: float


class Cardinalities:
    """The last counts of an instance's tables. They belong to the event loop."""

    def __init__(self) -> None:
        self._counts: dict[int, Counts] = {}

    def get(self, table: Table, index: Index, length: int) -> int | None:
        """Return the distinct values of the first `length` parts of `index`, or None if the table was not counted."""
        if (counts := self._counts.get(table.id)) is None:
            return None
        return counts.distinct.get(index.parts[:length], counts.rows) if index.kind == "BTREE" else counts.rows

    async def analyze(self, tx: Transaction, table: Table) -> int:
        """Count a table from a large sample, under its metadata lock. Return the exact number of its rows."""

        async def fetch(sql: str) -> list[Row]:
            return (await run_query(tx, sql, tables=[table], latest=True)).rows

        return await self._count(tx, table, fetch, _ANALYZE_SAMPLE_ROWS)

    async def refresh(self, tx: Transaction, tables: Iterable[Table], expiry_s: float) -> None:
        """Count the tables with missing or outdated figures, without locks and for a limited time.

        After `expiry_s`, any change makes the figures outdated.
        """
        due = [table for table in tables if tx.engine.is_current(table) and self._is_outdated(tx, table, expiry_s)]
        due.sort(key=lambda table: self._counts[table.id].time_s if table.id in self._counts else 0)
        if due:
            # The timeout needs a task, and a cached statement starts outside one.
            await asyncio.create_task(self._count_within_budget(tx, due))

    async def _count_within_budget(self, tx: Transaction, tables: Iterable[Table]) -> None:
        async def fetch(table: Table, sql: str) -> list[Row]:
            return await query_committed(tx, lambda cursor: fetch_all(cursor.execute(sql)), [table])

        deadline_s = time.monotonic() + _REFRESH_BUDGET_S
        with suppress(TimeoutError):  # the statement shows the earlier figures
            async with asyncio.timeout(_REFRESH_TIMEOUT_S):
                for table in tables:
                    with suppress(duckdb.CatalogException, duckdb.BinderException):  # it was just dropped or altered
                        await self._count(tx, table, partial(fetch, table), _QUICK_SAMPLE_ROWS)
                    if time.monotonic() >= deadline_s:
                        await tx.engine.table_sizes.rows(table)  # the remaining tables show their row counts
                        break

    def _is_outdated(self, tx: Transaction, table: Table, expiry_s: float) -> bool:
        if (counts := self._counts.get(table.id)) is None or counts.table.indexes != table.indexes:
            return True
        changed = tx.engine.row_store.changes.get_changed_rows(table.id) - counts.changed_rows
        return changed > (0 if time.monotonic() - counts.time_s >= expiry_s else counts.rows * _OUTDATED_SHARE)

    async def _count(
        self, tx: Transaction, table: Table, fetch: Callable[[str], Awaitable[list[Row]]], sample_rows: int
    ) -> int:
        engine, changes = tx.engine, tx.engine.row_store.changes
        changed_rows, prefixes, distinct = changes.get_changed_rows(table.id), _list_prefixes(table), {}
        await engine.apply_queue.wait(changes.last_lsn(table.id), [table])
        parts = list(dict.fromkeys(prefix[-1] for prefix in prefixes))
        # DuckDB would read all rows of a view to sample it. But only the view's name leads to the runs.
        source, names = table.storage_name, table.stored_columns
        if not tx.uses_columnar_copy or engine.columnar_copies.may_drop:
            source, names = table.physical_name, tuple(column.name for column in table.columns)
        hashes = {part: _write_hash(table, names, part) for part in parts}
        first = await fetch(f"SELECT {', '.join(hashes.values()) or 1} FROM {source} LIMIT {_MAX_FETCHED_ROWS + 1}")
        is_small = len(first) <= _MAX_FETCHED_ROWS
        rows: int = len(first) if is_small else (await fetch(f"SELECT count(*) FROM {source}"))[0][0]
        if is_small:
            distinct = {one: len(set(map(itemgetter(*map(parts.index, one)), first))) for one in prefixes}
        elif prefixes and rows > 1:
            for number, *found in await fetch(_build_query(source, hashes, prefixes, sample_rows / rows)):
                distinct[prefixes[number]] = _extrapolate(rows, *found)
        existing = engine.catalog.tables_by_id
        if len(self._counts) > len(existing) + _MAX_UNLISTED_TABLES:
            self._counts = {table_id: kept for table_id, kept in self._counts.items() if table_id in existing}
        self._counts[table.id] = Counts(table, rows, distinct, changed_rows, time.monotonic())
        return rows


def _list_prefixes(table: Table) -> list[_Prefix]:
    """Return the leading parts of the indexes in which rows can be equal. NULLs count as equal, as in InnoDB."""
    nullable = {column.name for column in table.columns if column.nullable}
    prefixes = [
        index.parts[:length]
        for index in table.indexes
        if index.kind == "BTREE"
        for length in range(1, len(index.parts) + 1)
        if not (index.unique and length == len(index.parts) and nullable.isdisjoint(index.columns))
    ]
    return list(dict.fromkeys(prefixes))


def _build_query(source: str, hashes: Mapping[IndexPart, str], prefixes: list[_Prefix], share: float) -> str:
    """Return a query of a `share` of the rows, for each prefix's number and the arguments of :func:`_extrapolate`."""
    names = {part: f"p{number}" for number, part in enumerate(hashes)}
    values = ", ".join(f"{hashes[part]} AS {name}" for part, name in names.items())
    source += f" TABLESAMPLE {share * 100:.9f}% (system, 1)" if share < 1 else ""
    sample = f"SELECT (row_number() OVER () - 1) // {_BLOCK_ROWS} AS block, {values} FROM {source}"
    counts = [
        f"SELECT {number}, sum(n), count(*), count_if(blocks = 1), sum(blocks) FROM ("
        "SELECT count(*) AS n, least(count(*), max(block) - min(block) + 1) AS blocks "
        f"FROM sampled GROUP BY {', '.join(names[part] for part in prefix)})"
        for number, prefix in enumerate(prefixes)
    ]
    return f"WITH sampled AS MATERIALIZED ({sample}) {' UNION ALL '.join(counts)}"


def _write_hash(table: Table, names: Sequence[str], part: IndexPart) -> str:
    """Return the SQL for a number that stands for a value, and for those that its collation considers equal."""
    position = table.position[part.column.lower()]
    value = quote(names[position]) + (f"[1:{part.length}]" if part.length else "")
    if collation := duckdb_collation(table.columns[position].type):
        value = f"lower(strip_accents({value}))" if "NOACCENT" in collation else f"lower({value})"
    return f"hash({value})"


def _extrapolate(rows: int, sampled_rows: int, values: int, rare_values: int, occurrences: int) -> int:
    """Estimate the distinct values among all `rows` with the Duj1 estimator of Haas and Stokes.

    Neighbouring rows often share a value, so a value has at most one occurrence in each block. A rare value has one.
    """
    if not values:
        return rows
    return min(rows, round(values / (1 - (1 - sampled_rows / rows) * rare_values / occurrences)))

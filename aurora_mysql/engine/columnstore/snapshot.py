"""Snapshots: a DuckDB cursor at a known LSN, overlaid with the rows that DuckDB does not have yet.

DuckDB detects write conflicts optimistically, so a session's uncommitted rows must never be written to the applier's
tables. An *overlay* is instead a TEMP VIEW on the session's cursor that shadows the physical table: the base table
without the overlaid keys, plus the overlaid rows from Arrow. Queries need no rewriting to use it, and rolling back the
DuckDB transaction removes it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import duckdb_collation, duckdb_type, quote, stored_names
from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.engine.columnstore.arrow_slots import ArrowSlots
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.delta import Delta, build_net_rows, match_keys
from aurora_mysql.engine.columnstore.scan_source import RowSource
from aurora_mysql.engine.columnstore.statement_cache import parse_cached
from aurora_mysql.engine.keys import Key, TableKeys, make_picker
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.engine.rows.duckdb_values import fetch_all
from aurora_mysql.engine.rows.large_overlay import LargeOverlay
from aurora_mysql.engine.rows.temporary_tables import TemporaryRows
from aurora_mysql.redo.record import Commit, Row
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

_APPLIED = "SELECT lsn FROM vol.main.aurora_applied"
_COPIED_BATCH_ROWS = 16_384
#: Comparing each row with up to this many integer keys is faster than a join, and DuckDB skips it for most row groups.
_MAX_COMPARED_KEYS = 8


@dataclass(slots=True)
class QueryResult:
    """A fetched result: DuckDB's column names and type names, and rows of Python values."""

    names: list[str]
    types: list[str]
    rows: list[Row]


def describe(cursor: duckdb.DuckDBPyConnection) -> tuple[list[str], list[str]]:
    """Return the column names and type names of the cursor's current result."""
    description = cursor.description or []
    return [d[0] for d in description], [str(d[1]) for d in description]


def _select_collated(layout: ArrowLayout) -> str:
    """Return the select list for Arrow rows. Translated queries rely on the columns' collations, and Arrow has none."""
    collations = {column.name: duckdb_collation(column.type) for column in layout.table.columns}
    return ", ".join(
        f"{item} COLLATE {collation} AS {item}" if (collation := collations.get(column)) else item
        for column, item in zip([*layout.names, *layout.hidden_names], layout.selected, strict=True)
    )


def _overlay_delta(slots: ArrowSlots, delta: Delta, source: str) -> str:
    """Return a relation that has the rows of the relation `source` with the changes of `delta`."""
    layout = ArrowLayout(delta.table)
    keys = slots.put(f"aurora_delta_keys_{delta.table.id}", delta.keys)
    rows = slots.put(f"aurora_delta_rows_{delta.table.id}", delta.rows)
    keys, rows = delta.add_stored(keys, rows)
    names = ", ".join(f"b.{quote(name)}" for name in [*layout.names, *layout.hidden_names])
    kept = f"SELECT {names} FROM {source} b ANTI JOIN {keys} k ON {match_keys('b', layout.key_names)}"
    return f"({kept} UNION ALL SELECT {_select_collated(layout)} FROM {build_net_rows(rows, keys, layout.key_names)})"


def put_rows(slots: ArrowSlots, layout: ArrowLayout, rows: pa.Table) -> str:
    """Return a relation that has physical `rows`, to be read in place of their table."""
    return f"(SELECT {_select_collated(layout)} FROM {slots.put(f'aurora_base_{layout.table.id}', rows)})"


def put_source(slots: ArrowSlots, layout: ArrowLayout, source: RowSource) -> str:
    """Return a relation that has the physical rows of `source`, to be read in place of their table."""
    return f"(SELECT {_select_collated(layout)} FROM {slots.put_source(f'aurora_runs_{layout.table.id}', source)})"


def install_overlay(
    slots: ArrowSlots,
    table: Table,
    layout: ArrowLayout,
    images: dict[Key, Row | None],
    base: TemporaryRows | None = None,
    source: str = "",
    large: LargeOverlay | None = None,
) -> None:
    """Overlay `images` (None if deleted) on the table, on temporary rows `base` or on the relation `source`, in the
    open transaction of the slots' cursor. The rows of `large` are newer than those."""
    name = table.physical_name
    names, selected = [*layout.names, *layout.hidden_names], _select_collated(layout)
    source = source or f"vol.main.{name}"
    if base is not None:
        source = put_rows(slots, layout, base.arrow())
    query = f"SELECT {', '.join(f'b.{quote(n)}' for n in names)} FROM {source} b"
    keys = [f"b.{quote(n)}" for n in layout.key_names]
    compares = 0 < len(images) <= _MAX_COMPARED_KEYS and len(keys) == 1 and pa.types.is_integer(layout.key_types[0])
    if compares:
        query += " WHERE " + " AND ".join(f"{keys[0]} <> {key}" for key in layout.keys(list(images))[0].to_pylist())
    elif images:
        match = " AND ".join(f"{key} = k.k{number}" for number, key in enumerate(keys))
        query += f" ANTI JOIN {slots.put(f'aurora_keys_{table.id}', layout.keys(list(images)))} k ON ({match})"
    if rows := [row for row in images.values() if row is not None]:
        query += f" UNION ALL SELECT {selected} FROM {slots.put(f'aurora_rows_{table.id}', layout.rows(rows))}"
    if large is not None:
        changed = slots.put(f"aurora_large_keys_{table.id}", large.keys.to_relation())
        written = slots.put(f"aurora_large_rows_{table.id}", large.rows.to_relation())
        query = f"SELECT b.* FROM ({query}) b ANTI JOIN {changed} k ON {match_keys('b', layout.key_names)}"
        query += f" UNION ALL SELECT {selected} FROM {written}"
    # Each query binds the view anyway. SQL with keys in it is not worth caching.
    sql = f"CREATE OR REPLACE TEMP VIEW {name} WITH (DEFER_BINDING) AS {query}"
    slots.cursor.execute(sql if compares else parse_cached(slots.cursor, sql))


class AddedValue(NamedTuple):
    """The value that ADD COLUMN gave to the existing rows, as DuckDB SQL and as the value of a row."""

    sql: str
    value: object


def read_added_values(cursor: duckdb.DuckDBPyConnection, table: Table, old: Table) -> dict[str, AddedValue]:
    """Return by stored name the values of the columns that `table` has gained in place since the definition `old`.

    DuckDB keeps each as its column's default, which no later statement changes. `cursor` must see the newest state.
    """
    described = cursor.execute("SELECT name, dflt_value FROM pragma_table_info($1)", [f"vol.main.{table.storage_name}"])
    defaults, expressions = dict(described.fetchall()), {}
    for column, name in zip(table.columns, table.stored_columns, strict=True):
        if name not in old.stored_columns:
            collation = duckdb_collation(column.type)
            cast = f"CAST({defaults[name] or 'NULL'} AS {duckdb_type(column.type)})"
            expressions[name] = f"{cast} COLLATE {collation}" if collation else cast
    (values,) = fetch_all(cursor.execute(f"SELECT {', '.join(expressions.values())}"))
    return {name: AddedValue(sql, value) for (name, sql), value in zip(expressions.items(), values, strict=True)}


@dataclass(slots=True)
class Overlay:
    """An installed overlay. It is current while `version` matches those of the write set and the temporary table."""

    version: tuple[int, int] | None


@dataclass(slots=True)
class Snapshot:
    """A transaction's consistent read view, which shows exactly the commits up to `lsn`.

    The DuckDB transaction on `cursor` is at `base_lsn`, and `pending` keeps the commits in between alive. `broken`
    means that an error or a KILL ended the DuckDB transaction. `base_lsn` can exceed `lsn` after reopening, or if
    DuckDB was one schema change ahead. `newer_tables` have changed in between, and can be read only from copies.
    `sources` has the relations of those copies, and of the tables that were altered in place after `catalog`.
    `deltas` has the changes up to `base_lsn` that the tables in the DuckDB transaction lack.
    `lacking` has the tables that can't be read, each with the LSN that DuckDB must reach for a snapshot that can.
    """

    lsn: Lsn
    base_lsn: Lsn
    cursor: duckdb.DuckDBPyConnection
    pending: Sequence[Commit]
    catalog: Catalog
    slots: ArrowSlots
    deltas: Mapping[str, Delta]
    overlays: dict[int, Overlay] = field(default_factory=dict)
    broken: bool = False
    newer_tables: frozenset[int] = frozenset()
    sources: dict[int, str] = field(default_factory=dict)
    lacking: Mapping[int, Lsn] = field(default_factory=dict)
    _images: dict[int, dict[Key, Row | None]] = field(default_factory=dict)

    def get_lacking_lsn(self, tables: Iterable[Table]) -> Lsn:
        """Return the highest LSN that `lacking` has for `tables`, or 0."""
        return max([self.lacking.get(table.id, ZERO_LSN) for table in tables], default=ZERO_LSN)

    def get_source(self, table: Table) -> str:
        """Return the relation that has the table's rows, apart from its :meth:`images`. Call on a worker thread."""
        source, delta = f"vol.main.{table.physical_name}", self.deltas.get(table.storage_name)
        return self.sources.get(table.id) or (source if delta is None else _overlay_delta(self.slots, delta, source))

    def use_source(self, table: Table, relation: str, images: dict[Key, Row | None]) -> None:
        """Read a table from another relation, to which `images` must be added."""
        self.sources[table.id], self._images[table.id] = relation, images

    def find_earlier_definition(self, table: Table) -> Table | None:
        """Return this snapshot's definition of a table that was altered in place later, or None for any other table."""
        same_rows = (old for old in self.catalog.tables_by_id.values() if old.storage_name == table.storage_name)
        old = next(same_rows, None)
        return None if table.stored is None or old is None or old.is_rebuild else old

    def follow_alter(self, table: Table, old: Table, added: Mapping[str, AddedValue]) -> None:
        """Make `table` readable from the rows of its earlier definition `old` and the columns `added` since.

        Call on a worker thread.
        """
        names, values = [*old.stored_columns, *added], tuple(one.value for one in added.values())
        pick = make_picker([names.index(name) for name in table.stored_columns])
        images = {key: row and pick((*row, *values)) for key, row in self.images(TableKeys(old)).items()}
        source, items = f"vol.main.{table.storage_name}", {name: one.sql for name, one in added.items()}
        if (delta := self.deltas.get(table.storage_name)) is not None:
            source = self.get_source(delta.table)
            items |= {stored: f"o.{quote(name)}" for name, stored in stored_names(delta.table).items()}
        selected = [
            f"{items.get(stored, quote(stored))} AS {quote(name)}" for name, stored in stored_names(table).items()
        ]
        self.use_source(table, f"(SELECT {', '.join(selected)} FROM {source} o)", images)

    def images(self, keys: TableKeys) -> dict[Key, Row | None]:
        """Return the table's committed rows that are visible in this snapshot but missing from DuckDB."""
        images = self._images.get(keys.table.id)
        if images is None:
            images = self._images[keys.table.id] = collect_images(keys, self.pending, self.base_lsn, self.lsn)
        return images


def collect_images(keys: TableKeys, commits: Iterable[Commit], after_lsn: Lsn, up_to_lsn: Lsn) -> dict[Key, Row | None]:
    """Return the net effect on one table of the commits in (after_lsn, up_to_lsn]."""
    images: dict[Key, Row | None] = {}
    table_id = keys.table.id
    for commit in commits:
        if not after_lsn < commit.lsn <= up_to_lsn:
            continue
        for change in commit.changes:
            if change.table_id == table_id:
                for values in change.deletes:
                    images[keys.values_key(values)] = None
                for row in change.upserts:
                    images[keys.row_key(row)] = row
    return images


def open_snapshot(store: ColumnStore, lsn: Lsn, pending: Iterable[Commit], catalog: Catalog) -> Snapshot:
    """Open a snapshot at `lsn`, on a worker thread. `pending` has the commits that DuckDB may not have yet."""
    cursor = store.borrow()
    try:
        base_lsn, deltas = _begin(store, cursor)
    except duckdb.Error:
        store.release(cursor, reusable=False)
        raise
    return Snapshot(
        lsn, base_lsn, cursor, [c for c in pending if base_lsn < c.lsn <= lsn], catalog, store.get_slots(cursor), deltas
    )


def _begin(store: ColumnStore, cursor: duckdb.DuckDBPyConnection) -> tuple[Lsn, Mapping[str, Delta]]:
    """Begin a transaction, and return its LSN and its deltas.

    DuckDB takes its snapshot at the first table access, so reading `aurora_applied` both pins it and gives its LSN.
    """
    cursor.execute(parse_cached(cursor, "BEGIN"))
    with store.delta_lock:
        return Lsn(cursor.execute(parse_cached(cursor, _APPLIED)).fetchall()[0][0]), store.deltas


def reopen_snapshot(store: ColumnStore, snapshot: Snapshot) -> None:
    """Restart the DuckDB transaction of a broken snapshot, without overlays. Call on a worker thread."""
    cursor = snapshot.cursor
    cursor.execute(parse_cached(cursor, "ROLLBACK"))
    store.get_slots(cursor).clear()
    snapshot.overlays.clear()
    snapshot.sources.clear()
    snapshot.base_lsn, snapshot.deltas = _begin(store, cursor)
    snapshot.broken = False


def restore_table(snapshot: Snapshot, reserve: Snapshot, table: Table) -> None:
    """Copy a table from an older snapshot of the same read view into `snapshot`. Call on a worker thread.

    The copy is a temporary table of DuckDB, which spills to disk and ends with the snapshot's transaction.
    """
    cursor, source, copy = snapshot.cursor, f"vol.main.{table.physical_name}", f"temp.main.aurora_old_{table.id}"
    columns = ", ".join(map(quote, stored_names(table)))
    rows = reserve.cursor.sql(f"SELECT {columns} FROM {reserve.get_source(table)}").to_arrow_reader(_COPIED_BATCH_ROWS)
    try:
        cursor.execute(f"CREATE OR REPLACE TEMP TABLE {copy} AS SELECT {columns} FROM {source} LIMIT 0")
        cursor.from_arrow(rows).insert_into(copy)
    finally:
        rows.close()
    snapshot.use_source(table, copy, reserve.images(TableKeys(table)))


def end_snapshot(store: ColumnStore, snapshot: Snapshot) -> None:
    end_cursor(store, snapshot.cursor)


def end_cursor(store: ColumnStore, cursor: duckdb.DuckDBPyConnection) -> None:
    """Roll back a cursor's transaction, and return the cursor to the pool. Call on a worker thread."""
    try:
        cursor.execute(parse_cached(cursor, "ROLLBACK"))
        store.get_slots(cursor).clear()
    except duckdb.Error:
        # The cursor is in an unknown state (interrupted, or the database closed), so it isn't used again.
        store.release(cursor, reusable=False)
    else:
        store.release(cursor)

"""Answers the row writer's lookups in tables outside the row store with one query for many rows.

The writer asks for one value at a time. The values that it will ask for next are predicted from the statement's input,
and for a cascade from the children that were fetched. A wrong prediction costs a query, and never changes an answer.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from itertools import islice
from weakref import WeakSet

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.keys import Key, make_picker
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction import row_batch
from aurora_mysql.engine.transaction.row_batch import RowBatch
from aurora_mysql.engine.transaction.row_reads import get_stored
from aurora_mysql.engine.transaction.row_search import RowSearch
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.statements.row_writer.description import Lookup
from aurora_mysql.sql.statements.row_writer.foreign_keys import list_unread_columns

#: Fewer rows are looked up one by one, which can use an index.
MIN_ROWS = 16
#: A statement fetches no further batch while its others take this much memory.
_MAX_TOTAL_BYTES = 96 << 20

#: Rows before and after their changes. For an update, the two lists correspond.
Images = tuple[Sequence[Row], Sequence[Row]]


@dataclass(slots=True)
class _Expected:
    """The values that one search will probably be asked for, in order, and the batch that has some of them."""

    values: dict[Key, Row]
    numbers: dict[Key, int]
    max_rows: int
    #: No batch starts before this value, so that values which recur don't cause a scan each.
    next_start: int = 0
    batch: RowBatch | None = None
    children: Level | None = None


@dataclass(slots=True)
class Level:
    """The rows of one table that a statement, or one level of its cascades, is about to change."""

    table: Table
    row_count: int
    predict: Callable[[], Awaitable[Images]]
    #: The old rows are those that have a unique value of a new one, and have not been fetched yet.
    replaces_rows: bool = False
    images: Images | None = None
    expected: dict[tuple[int, str], _Expected] = field(default_factory=dict)


class BatchedLookups:
    """Serves one operation. Its methods return None for a value to look up alone, and raise 1317 or 1041."""

    def __init__(self, tx: Transaction, root: Level, list_lookups: Callable[[Table], Sequence[Lookup]]) -> None:
        self._tx, self._levels, self._list_lookups = tx, [root], list_lookups
        self._batches, self._time_slice = WeakSet[RowBatch](), TimeSlice(tx.ctx)

    async def find(self, search: RowSearch, value: Key) -> Sequence[Row] | None:
        """Return the newest committed and own rows with a normalized value."""
        if not await self._needs_duckdb(search.table):
            return None
        if search.is_key:
            is_written, row = self._tx.own_rows(search.table).find(value)
            if is_written:
                return () if row is None else (row,)
            for batch in self._batches:
                is_known = batch.search.table.id == search.table.id and value in batch.rows
                if is_known and batch.try_catch_up() and value in batch.rows:
                    return (batch.rows[value],)
        for level in reversed(self._levels):
            if (found := await self._find_in(level, search, value)) is not None:
                return found
        return None

    async def find_children(
        self, lookup: Lookup, depth: int, values: Row, *, from_any_table: bool
    ) -> Sequence[Row] | None:
        """Return the children of a row at some depth of a cascade, and expect changes of their whole batch.

        With `from_any_table`, this also serves a table in the row store, in order to predict its rows' lookups.
        """
        del self._levels[depth + 1 :]
        search, level = lookup.search, self._levels[-1]
        if not (await self._needs_duckdb(search.table) or from_any_table):
            return None
        if found := await self._find_in(level, search, search.normalize(values)):
            expected = level.expected[search.table.id, search.name]
            if expected.children is None:
                assert expected.batch is not None and level.images is not None
                rows = await self._list_rows(expected.batch)
                expected.children = self._describe_children(lookup, rows, level.images, lookup.positions)
            self._levels.append(expected.children)
        return found

    def expect_children(self, lookup: Lookup, depth: int, rows: Sequence[Row], values: Row, new_values: Row) -> None:
        """Expect changes of children that were found for a single parent. A deleted one has no `new_values`."""
        parent = [values], [new_values] if new_values else []
        self._levels[depth + 1 :] = [self._describe_children(lookup, rows, parent, range(len(values)))]

    async def expect_ids(self, ids: range) -> None:
        """Expect generated values of the statement's primary key, of which the first is needed now."""
        root = self._levels[0]
        if min(len(ids), root.row_count) < MIN_ROWS or not await self._needs_duckdb(root.table):
            return
        expected = await self._get_expected(root, RowSearch.of_key(root.table))
        for number in () if (ids[0],) in expected.values else ids[: root.row_count]:
            expected.values[number,] = (number,)
            expected.numbers.setdefault((number,), len(expected.numbers))

    async def _get_expected(self, level: Level, search: RowSearch) -> _Expected:
        if (name := (search.table.id, search.name)) not in level.expected:
            level.expected[name] = await self._predict(level, search)
        return level.expected[name]

    def _describe_children(
        self, lookup: Lookup, rows: Sequence[Row], parents: Images, referenced: Sequence[int]
    ) -> Level:
        search, pick, time_slice = lookup.search, make_picker(referenced), self._time_slice
        positions = [search.table.position[name.lower()] for name in search.columns]

        async def predict() -> Images:
            new_values, images = dict[Key | None, Row](), list[Row]()
            for old, new in zip(*parents, strict=False) if lookup.is_batchable else ():
                new_values[search.normalize(pick(old))] = pick(new)
                if time_slice.is_over():
                    await time_slice.yield_now()
            for row in rows if new_values else ():
                changed = dict(zip(positions, new_values.get(search.normalize_row(row), ()), strict=False))
                images.append(tuple(map(changed.get, range(len(row)), row, strict=False)))
                if time_slice.is_over():
                    await time_slice.yield_now()
            return rows, images

        return Level(search.table, len(rows), predict)

    async def _needs_duckdb(self, table: Table) -> bool:
        if table.temporary:
            return False
        await self._tx.use_table(table)
        stored = get_stored(self._tx, table)
        # A lookup that runs alone asks for the load itself.
        if stored.readable is None and any(level.row_count >= MIN_ROWS for level in self._levels):
            await self._tx.engine.row_store.load(stored, self._tx.ctx)
        return stored.readable is None or stored.readable.has_long_rows

    async def _find_in(self, level: Level, search: RowSearch, value: Key) -> Sequence[Row] | None:
        if level.row_count < MIN_ROWS:
            return None
        if (batch := await self._cover(await self._get_expected(level, search), search, value)) is None:
            return None
        return await self._overlay(batch, value)

    async def _list_rows(self, batch: RowBatch) -> list[Row]:
        """Return the rows of a batch with the transaction's own, as far as they fit."""
        rows, left_bytes = list[Row](), 2 * row_batch.MAX_BYTES
        for value in batch.groups:
            found = await self._overlay(batch, value) or ()
            if (left_bytes := left_bytes - sum(map(row_batch.measure_row, found))) < 0:
                break
            rows += found
            if self._time_slice.is_over():
                await self._time_slice.yield_now()
        return rows

    async def _overlay(self, batch: RowBatch, value: Key) -> Sequence[Row] | None:
        search, rows, own = batch.search, list(batch.groups[value].values()), self._tx.own_rows(batch.search.table)
        if search.is_key:
            is_written, row = own.find(value)
            return list(filter(None, [row])) if is_written else rows
        return await own.try_overlay(rows, search.name, search.normalize_row, value, row_batch.MAX_ROWS_PER_VALUE)

    async def _cover(self, expected: _Expected, search: RowSearch, value: Key) -> RowBatch | None:
        """Return an up-to-date batch that has a value."""
        if (start := expected.numbers.get(value)) is None:
            return None
        if expected.batch is None or value not in expected.batch.groups:
            if start < expected.next_start:
                return None
            expected.batch = expected.children = None
            if sum(one.size_bytes for one in self._batches) > _MAX_TOTAL_BYTES:
                return None
            unread = list_unread_columns(self._tx.engine.catalog_of(self._tx.ctx), self._levels[0].table, search.table)
            batch = RowBatch(self._tx, search, expected.max_rows, unread)
            await batch.fetch(dict(islice(expected.values.items(), start, start + row_batch.MAX_ROWS)))
            expected.batch, expected.max_rows, expected.next_start = batch, batch.max_rows, start + batch.handled
            self._batches.add(batch)
        if expected.batch.try_catch_up():
            return expected.batch if value in expected.batch.groups else None
        expected.batch, expected.children, expected.next_start = None, None, start + 1
        return None

    async def _fetch_replaced(self, level: Level) -> list[Row]:
        rows: list[Row] = []
        for index in level.table.unique_indexes:
            search = RowSearch.of_unique(level.table, index)
            expected = await self._get_expected(level, search)
            if expected.values and (batch := await self._cover(expected, search, next(iter(expected.values)))):
                rows += await self._list_rows(batch)
        return rows

    async def _predict(self, level: Level, search: RowSearch) -> _Expected:
        old, new = level.images = level.images or await level.predict()
        if level.replaces_rows and search.collations:
            level.replaces_rows = False
            old, new = level.images = await self._fetch_replaced(level), new
        sources = [
            (old if one.finds_children else new, make_picker(one.positions))
            for one in self._list_lookups(level.table)
            if one.is_batchable and (one.search.table.id, one.search.name) == (search.table.id, search.name)
        ]
        if search.is_key and search.table.id == level.table.id and level is not self._levels[0]:
            # A cascade reads each child again once it is locked.
            sources.append((old, make_picker(level.table.key_positions)))
        values: dict[Key, Row] = {}
        for number in range(max(len(old), len(new)) if sources else 0):
            for rows, pick in sources:
                if number < len(rows) and None not in (stored := pick(rows[number])):
                    values[search.normalize(stored)] = stored
            if self._time_slice.is_over():
                await self._time_slice.yield_now()
        return _Expected(values, {value: number for number, value in enumerate(values)}, row_batch.MAX_ROWS)

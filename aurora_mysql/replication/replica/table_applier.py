"""This module applies row images to one table. It enforces unique and foreign keys, and fires no triggers."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cached_property

from aurora_mysql.binlog.json_patch import JsonPatch
from aurora_mysql.binlog.row_reader import MISSING
from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.engine.keys import Key, make_normalizer, make_picker
from aurora_mysql.engine.rows.irregular_values import Irregular
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.locking import get_for_update
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import check_counters
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.replication.replica.messages import Images
from aurora_mysql.replication.replica.row_search import RowSearch
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.statements.row_writer.foreign_keys import checks_parents
from aurora_mysql.sql.statements.row_writer.plan import WritePlan
from aurora_mysql.sql.statements.row_writer.requests import RowWriter
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter

#: The searches of a transaction, by table id and the positions that they compare.
Searches = dict[tuple[int, tuple[int, ...], bool], RowSearch]
#: A unique index, and the values that will be looked up in it.
Lookups = tuple[Table, Index, Iterable[Key]]


class TableApplier:
    """Applies changes to one definition of a table. Its methods raise StalePlanError once that has changed."""

    def __init__(self, table: Table, plan_ctx: PlanContext, searches: Searches) -> None:
        self.table, self._plan_ctx, self._searches = table, plan_ctx, searches
        self._ctx, self._engine = plan_ctx.ctx, plan_ctx.engine
        self._keys = self._engine.keys_of(table)
        types = [column.type.name for column in table.columns]
        self._has_json = "json" in types
        self._dates = [at for at, name in enumerate(types) if name in ("date", "datetime", "timestamp")]
        #: The writers of the current transaction, by the value of foreign_key_checks, which each event sets.
        self._row_writers: dict[bool, RowWriter] = {}
        self._has_virtual = any(column.generated and not column.generated_stored for column in table.columns)

    @cached_property
    def _writer(self) -> TableWriter:
        writer = TableWriter(self.table, self._plan_ctx, fires_triggers=False)
        writer.checks.clear()  # The source has evaluated them, under the settings of the session that wrote the row.
        return writer

    @cached_property
    def _plan(self) -> WritePlan:
        return WritePlan(self._writer)

    def list_lookups(self, changes: Sequence[Images]) -> Iterable[Lookups]:
        """Yield the lookups that `changes` will need in this table and its parents."""
        table = self.table
        for index in self._writer.unique:
            yield table, index, self._list_values(changes, index.columns, table, index)
        for key in table.foreign_keys:
            parent = self._engine.catalog.table(key.ref_database, key.ref_table)
            if parent is not None and parent.key_index is not None and parent.key_columns == key.ref_columns:
                yield parent, parent.key_index, self._list_values(changes, key.columns, parent, parent.key_index)

    def _list_values(
        self, changes: Sequence[Images], names: Sequence[str], table: Table, index: Index
    ) -> Iterable[Key]:
        pick = make_picker([self.table.position[name.lower()] for name in names])
        distinct = {pick(image) for images in changes for image in images if image is not None}
        normalize = make_normalizer(table, index.columns)
        yield from (
            normalize(index.truncate_to_prefixes(values))
            for values in distinct
            if MISSING not in values and None not in values
        )

    async def prepare(self, tx: Transaction, changes: Sequence[Images]) -> None:
        """Do the work that all of `changes` share."""
        await tx.use_table(self.table)
        self._row_writers.clear()
        if not self._keys.has_hidden_key:
            return
        if not self._engine.auto_increment.is_checked(self.table):
            await check_counters(tx, self.table)
        by_search: dict[RowSearch, list[Row]] = {}
        for before, _ in changes:
            if before is not None:
                by_search.setdefault(self._get_search(tx, before), []).append(before)
        for search, images in by_search.items():
            await search.prefetch(images)

    def _get_search(self, tx: Transaction, image: Row, *, is_signed: bool = True) -> RowSearch:
        table = self.table
        positions = tuple(
            at for at, value in enumerate(image) if value is not MISSING and not table.columns[at].generated
        )
        if not positions:
            raise mysql_error(ER.KEY_NOT_FOUND, f"{table.database}.{table.name}")
        key = (table.id, positions, is_signed)
        if key not in self._searches:
            self._searches[key] = RowSearch(
                tx, table, positions, TimeSlice(self._ctx), self._engine.xa, is_signed=is_signed
            )
        return self._searches[key]

    async def apply(self, tx: Transaction, before: Row | None, after: Row | None) -> None:
        table, has_checks = self.table, checks_parents(self._ctx)
        if (writer := self._row_writers.get(has_checks)) is None:
            writer = self._row_writers[has_checks] = RowWriter(self._plan, self._ctx, tx)
        assert writer.tx is tx, "`prepare` comes first"
        old = None if before is None else await self._lock_row(tx, before)
        if after is None:
            assert old is not None
            await writer.run("delete", [old])
            return
        if self._has_json or self._has_virtual or MISSING in after:
            after = await self._complete(tx, old, after)
        for position in self._dates:
            if isinstance(after[position], ZeroDate):
                self._engine.irregular_values.add(table.id, Irregular.DATES)
        after += (old or (None,) * len(table.columns))[len(after) :]  # the hidden key
        await (writer.run("add", [after]) if old is None else writer.run("overwrite", [old + after]))

    async def _lock_row(self, tx: Transaction, image: Row) -> Row:
        table, key = self.table, self._keys.key_values(image)
        if MISSING in key:
            row = await self._get_search(tx, image).lock_row(image)
            if row is None:  # a row that was copied as text may have lost the sign of a zero
                row = await self._get_search(tx, image, is_signed=False).lock_row(image)
        else:
            row = await get_for_update(tx, table, key)
        if row is None:
            raise mysql_error(ER.KEY_NOT_FOUND, f"{table.database}.{table.name}")
        return row

    async def _complete(self, tx: Transaction, old: Row | None, image: Row) -> Row:
        """Fill in what an image lacks: from the old row or the defaults, and by computing generated columns."""
        writer, row = self._writer, list(image)
        for position, value in enumerate(image):
            if value is MISSING:
                row[position] = None if old is None else old[position]
            elif isinstance(value, JsonPatch):
                row[position] = value.apply(None if old is None else old[position])
        if old is None:
            await self._fill_defaults(tx, row, image)
        for position, expression in writer.generated:
            if image[position] is MISSING or not writer.columns[position].generated_stored:
                row[position] = self._convert(position, await expression.evaluate(tuple(row), (), self._ctx, tx))
        return tuple(row)

    async def _fill_defaults(self, tx: Transaction, row: list[object], image: Row) -> None:
        columns = self._writer.columns
        omitted = [at for at, column in enumerate(columns) if image[at] is MISSING and not column.generated]
        # An expression may read the constant default of a later column.
        for at in sorted(omitted, key=lambda at: columns[at].default_is_expr):
            default = await self._writer.compute_default(columns[at], tuple(row), self._ctx, tx, lenient=True)
            row[at] = self._convert(at, default)

    def _convert(self, position: int, value: object) -> object:
        return None if value is None else self._writer.get_converters(self._ctx)[position](value, 1, self._ctx.warn)

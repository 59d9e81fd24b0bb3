"""This module finds rows by their values, for tables whose key is not in the source's row images."""

from __future__ import annotations

import json
from collections.abc import Iterable

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.keys import Key, make_picker
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.candidate_rows import fetch_candidates
from aurora_mysql.engine.transaction.locking import get_for_update, get_last_lsn, lock_keys
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.xa.registry import XaRegistry
from aurora_mysql.redo.record import Row


class RowSearch:
    """Matches the columns at `positions` for one transaction, with one table scan for each batch of images.

    With `is_signed`, 0 doesn't match -0.
    """

    def __init__(
        self,
        tx: Transaction,
        table: Table,
        positions: tuple[int, ...],
        time_slice: TimeSlice,
        xa: XaRegistry,
        *,
        is_signed: bool,
    ) -> None:
        self._xa, self._is_signed = xa, is_signed
        self._tx, self._table, self._positions, self._time_slice = tx, table, positions, time_slice
        self._keys = tx.engine.keys_of(table)
        self._pick = make_picker(positions)
        self._is_json = [table.columns[position].type.name == "json" for position in positions]
        self._lsn = get_last_lsn(tx, table)
        #: The committed rows that are not used yet, by their values.
        self._committed: dict[Key, list[Row]] = {}

    def _get_values(self, row: Row) -> Key:
        values = self._pick(row)
        if self._is_signed and 0 in values:
            values = tuple(repr(value) if value.__class__ is float and not value else value for value in values)
        if not any(self._is_json):
            return values
        # A document that was copied as text has lost its type tags and the trailing zeros of its decimals.
        pairs = zip(values, self._is_json, strict=True)
        return tuple(json.dumps(json.loads(value)) if is_json and value else value for value, is_json in pairs)

    async def prefetch(self, images: Iterable[Row]) -> None:
        new = {values: image for image in images if (values := self._get_values(image)) not in self._committed}
        if not new:
            return
        wanted = {self._table.columns[at].name: [image[at] for image in new.values()] for at in self._positions}
        self._committed.update({values: [] for values in new})
        for row in await fetch_candidates(self._tx, self._table, wanted):
            if (values := self._get_values(row)) in new:
                self._committed[values].append(row)
            if self._time_slice.is_over():
                await self._time_slice.yield_now()
        if self._xa.prepared_count:
            await self._defer_prepared_rows([self._committed[values] for values in new])

    async def _defer_prepared_rows(self, groups: list[list[Row]]) -> None:
        """Among equal rows, use those last that a prepared XA transaction has changed, since the source took others."""
        pick_key = self._keys.key_values
        if keys := {pick_key(row) for rows in groups if len(rows) > 1 for row in rows}:
            changed = await self._xa.find_changed_keys(self._tx.ctx, self._table, keys)
            for rows in groups:
                rows.sort(key=lambda row: pick_key(row) not in changed)

    async def lock_row(self, image: Row) -> Row | None:
        """Return one row with the values of `image`, locked. The caller must update or delete it."""
        tx, table, values = self._tx, self._table, self._get_values(image)
        own_rows = tx.own_rows(table)
        if own := own_rows.find_one(f"search {self._positions} {self._is_signed}", self._get_values, values):
            return own
        await self.prefetch([image])
        candidates = self._committed[values]
        while candidates:
            row = candidates.pop()
            if self._keys.row_key(row) in own_rows:
                continue
            key = self._keys.key_values(row)
            await lock_keys(tx, table, [key])
            current = row if get_last_lsn(tx, table) == self._lsn else await get_for_update(tx, table, key)
            if current is not None and self._get_values(current) == values:
                return current
        return None

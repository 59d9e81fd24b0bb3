"""Detect that ON CONFLICT DO UPDATE meets a row that its own statement has written."""

from __future__ import annotations

from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import RowCollector, read_batches
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.write.target import Target
from aurora_mysql.redo.record import Row

_WRITE, _CONFLICT = 0, 1


class AffectedRows:
    """Raises 21000 at once for the statement's first rows. For the others, it sorts their keys in :meth:`finish`."""

    def __init__(self, tx: Transaction, target: Target) -> None:
        # A new row doesn't have its hidden key yet, but its unique values tell it from the others.
        has_hidden_key = tx.engine.keys_of(target.table).has_hidden_key
        self._positions = range(len(target.columns)) if has_hidden_key else target.table.key_positions
        self._tx, self._first_keys = tx, set[Row]()
        self._events = RowCollector(tx.engine, range(len(self._positions)))

    async def add_write(self, row: Row) -> None:
        key = await self._add(row, _WRITE)
        if not self._events.is_spooled:
            self._first_keys.add(key)

    async def add_conflict(self, row: Row) -> None:
        if await self._add(row, _CONFLICT) in self._first_keys:
            raise _build_error()

    async def _add(self, row: Row, event: int) -> Row:
        key = tuple([row[at] for at in self._positions])
        await self._events.add([(*key, event)])
        return key

    async def finish(self) -> None:
        if not self._events.is_spooled:
            return
        written = None
        async for batch in read_batches(await self._events.finish()):
            for row in batch:
                if row[-1] == _WRITE:
                    written = row[:-1]
                elif row[:-1] == written:
                    raise _build_error()
            await TimeSlice(self._tx.ctx).yield_now()


def _build_error() -> PgError:
    hint = "Ensure that no rows proposed for insertion have duplicate constrained values."
    return PgError("21000", "ON CONFLICT DO UPDATE command cannot affect row a second time", hint=hint)

"""Makes Arrow tables readable in a cursor's transaction, without registering each of them.

Registering a table takes as long as a small query. A pooled cursor therefore keeps some registered *slots*, whose
contents change from one transaction to the next.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress

import duckdb
import pyarrow as pa

from aurora_mysql.engine.columnstore.scan_source import RowSource, register_source
from aurora_mysql.engine.rows.large_overlay import SpooledBatches

_MAX_SLOTS = 16
#: DuckDB's planner doesn't know the size of a slot, and must know that of a larger table.
_MAX_SLOT_ROWS = 2048
#: Converting a Python list would import pandas before a process can hide it.
_EMPTY = pa.Table.from_batches([], pa.schema([("unused", pa.int64())]))


@contextmanager
def register_table(cursor: duckdb.DuckDBPyConnection, name: str, table: pa.Table) -> Iterator[None]:
    """Make `table` readable under `name` for one block of code."""
    cursor.register(name, table)
    try:
        yield
    except BaseException:
        # The error may have aborted the cursor's transaction, whose rollback then removes the name.
        with suppress(duckdb.TransactionException):
            cursor.unregister(name)
        raise
    cursor.unregister(name)


class Slot:
    """Exports its current table through Arrow's PyCapsule interface. DuckDB reads the schema for each query."""

    def __init__(self, name: str) -> None:
        self.name, self.table = name, _EMPTY

    def clear(self) -> None:
        self.table = _EMPTY

    def __arrow_c_schema__(self) -> object:
        return self.table.schema.__arrow_c_schema__()

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self.table.__arrow_c_stream__(requested_schema)


class ArrowSlots:
    """The slots of one cursor. They belong to the thread that uses the cursor."""

    def __init__(self, cursor: duckdb.DuckDBPyConnection) -> None:
        self.cursor = cursor
        self._slots: list[Slot] = []
        #: The number of the slot for each name in this transaction. That slot may not exist yet.
        self._numbers: dict[str, int] = {}
        self._registered: set[str] = set()

    def put(self, name: str, table: pa.Table | SpooledBatches) -> str:
        """Return a relation that has the rows of `table` until the transaction ends or `name` is used again."""
        number = self._numbers.setdefault(name, len(self._numbers))
        if number < len(self._slots) and isinstance(table, pa.Table) and table.num_rows <= _MAX_SLOT_ROWS:
            self._slots[number].table = table
            return self._slots[number].name
        self._registered.add(name)
        self.cursor.register(name, table)
        return name

    def put_source(self, name: str, source: RowSource) -> str:
        """Return a relation that has the rows of `source`, for as long as :meth:`put` would."""
        self._registered.add(name)
        register_source(self.cursor, name, source)
        return name

    def clear(self) -> None:
        """Release the tables after a rollback, and add the slots that were missing, which a rollback would remove."""
        while self._registered:
            self.cursor.unregister(self._registered.pop())
        for slot in self._slots:
            slot.clear()
        for number in range(len(self._slots), min(len(self._numbers), _MAX_SLOTS)):
            slot = Slot(f"aurora_slot_{number}")
            self.cursor.register(slot.name, slot)
            self._slots.append(slot)
        self._numbers.clear()

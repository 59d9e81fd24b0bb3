"""What a new row needs of others, seen to without a wait: its unique values are free, and its parents exist.

Whatever is not certain at once (a lock is taken, an index is not in memory, a value may be taken) is for the long way.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from aurora_mysql.catalog.model import ForeignKey, Index, Table
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.keys import HASHED_TYPES, Key
from aurora_mysql.engine.rowstore.layout import Positions
from aurora_mysql.engine.rowstore.lookup import (
    IndexColumns,
)
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.read_view import try_expand
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row


@dataclass(frozen=True, slots=True)
class _Parent:
    """Where the child's row has the values of the key of `table`."""

    table: Table
    positions: Positions


class RowNeeds:
    """Of new rows of one table; made by :meth:`of`."""

    def __init__(self, table: Table, unique: Mapping[str, IndexColumns], parents: Sequence[_Parent]) -> None:
        self._table, self._unique, self._parents = table, unique, parents

    @property
    def any(self) -> bool:
        """Whether there are some."""
        return bool(self._unique or self._parents)

    @classmethod
    def of(cls, engine: EngineState, table: Table, unique: Sequence[Index], without: int | None) -> RowNeeds | None:
        """For the `unique` indexes and all foreign keys of `table`; None when memory can't tell of one, or one hangs on
        the column at `without`, whose value comes later."""
        found: dict[str, IndexColumns] = {}
        for index in unique:
            columns = IndexColumns.of_unique(table, index)
            if columns is None or without in columns.positions:
                return None
            found[index.name] = columns
        parents = [_parent_of(engine, table, key) for key in table.foreign_keys]
        known = [parent for parent in parents if parent is not None and without not in parent.positions]
        return cls(table, found, known) if len(known) == len(parents) else None

    def are_met(self, tx: Transaction, row: Sequence[Any], *, parents: bool) -> bool:
        """Lock the unique values of `row`, and with `parents` its parents. Return False to use the general path."""
        return all(self._is_free(tx, row, *unique) for unique in self._unique.items()) and (
            not parents or all(_lock_parent(tx, row, parent) for parent in self._parents)
        )

    def _is_free(self, tx: Transaction, row: Sequence[Any], name: str, columns: IndexColumns) -> bool:
        values = [row[position] for position in columns.positions]
        if None in values:
            return True
        stored, own = tx.engine.row_store.table(self._table.id), tx.own_rows(self._table)
        value = columns.normal(values)
        if stored is None or (own and (not own.try_index_unique(name) or own.find_unique(name, value) is not None)):
            return False
        resource = ("u", self._table.id, name, value)
        return columns.surely_lack(stored, value) and tx.engine.locks.try_acquire(tx.owner, resource, "X")


def _lock_parent(tx: Transaction, row: Sequence[Any], parent: _Parent) -> bool:
    values = [row[position] for position in parent.positions]
    if None in values:
        return True
    engine, table = tx.engine, parent.table
    stored = engine.row_store.table(table.id)
    if stored is None or not engine.is_current(table) or not try_expand(tx.own_rows(table)):
        return False
    key, acquire = stored.keys.values_key(values), engine.locks.try_acquire
    return (
        find_newest(tx, stored, key)[1] is not None
        and acquire(tx.owner, ("m", table.id), "S")
        and acquire(tx.owner, ("t", table.id), "IS")
        and acquire(tx.owner, ("r", table.id, key), "S")
    )


def find_newest(tx: Transaction, stored: TableRows, key: Key) -> tuple[bool, Row | None]:
    """Return whether memory has the answer, and the transaction's own or the newest committed row with `key`."""
    if (own := tx.own_rows(stored.keys.table).find(key))[0]:
        return own
    found = stored.get(key, NEWEST)
    return found is not None, found[0] if found else None


def checks_parents(ctx: ClientSession) -> bool:
    """Whether the session's rows need their parents."""
    return bool(ctx.variables.get("foreign_key_checks", True))


def _parent_of(engine: EngineState, table: Table, key: ForeignKey) -> _Parent | None:
    """The parent, if the foreign key is of its whole key; None too for a table that refers to itself."""
    parent = engine.catalog.table(key.ref_database, key.ref_table)
    if parent is None or parent.id == table.id:
        return None
    own = dict(zip((name.lower() for name in key.ref_columns), key.columns, strict=True))
    wanted = [name.lower() for name in parent.key_columns]
    if set(wanted) != set(own):
        return None
    positions = tuple(table.position[own[name].lower()] for name in wanted)
    types = [(table.columns[p].type.name, column.type.name) for p, column in zip(positions, _key(parent), strict=True)]
    return _Parent(parent, positions) if all(name in HASHED_TYPES for both in types for name in both) else None


def _key(table: Table) -> list[Any]:
    return [table.columns[position] for position in table.key_positions]

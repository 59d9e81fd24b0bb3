"""What a new row needs of others, seen to without a wait: its unique values are free, and its parents exist.

Whatever is not certain at once (a lock is taken, an index is not in memory, a value may be taken) is for the long way.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from aurora_mysql.catalog.model import ForeignKey, Index, Table
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.keys import HASHED_TYPES
from aurora_mysql.engine.locks.manager import LockOwner
from aurora_mysql.engine.rows.buffer import RedoBuffer
from aurora_mysql.engine.rowstore.layout import Positions
from aurora_mysql.engine.rowstore.lookup import (
    IndexColumns,
)
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.row_write import newest_in_memory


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

    def are_met(
        self, engine: EngineState, owner: LockOwner, row: Sequence[Any], own: RedoBuffer | None, *, parents: bool
    ) -> bool:
        """Lock the unique values of `row` and its parents (these only with `parents`) for `owner`, whose uncommitted
        rows are `own`. Locks may have been taken when this is False, which the long way wants as well."""
        return all(self._is_free(engine, owner, row, own, *unique) for unique in self._unique.items()) and (
            not parents or all(self._has(engine, owner, row, own, parent) for parent in self._parents)
        )

    def _is_free(
        self,
        engine: EngineState,
        owner: LockOwner,
        row: Sequence[Any],
        own: RedoBuffer | None,
        name: str,
        columns: IndexColumns,
    ) -> bool:
        values = [row[position] for position in columns.positions]
        if None in values:
            return True
        stored = engine.row_store.table(self._table.id)
        if stored is None:
            return False
        value = columns.normal(values)
        if own is not None and own.find_unique(stored.keys, name, value) is not None:
            return False
        return columns.surely_lack(stored, value) and engine.locks.try_acquire(
            owner, ("u", self._table.id, name, value), "X"
        )

    @staticmethod
    def _has(
        engine: EngineState, owner: LockOwner, row: Sequence[Any], own: RedoBuffer | None, parent: _Parent
    ) -> bool:
        values = [row[position] for position in parent.positions]
        if None in values:
            return True
        table = parent.table
        stored = engine.row_store.table(table.id)
        if stored is None or not engine.is_current(table):
            return False
        key = stored.keys.values_key(values)
        written, found = (False, None) if own is None else own.find(table.id, key)
        if not written:
            written, found = newest_in_memory(stored, key)
        acquire = engine.locks.try_acquire
        return (
            written
            and found is not None
            and acquire(owner, ("m", table.id), "S")
            and acquire(owner, ("t", table.id), "IS")
            and acquire(owner, ("r", table.id, key), "S")
        )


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

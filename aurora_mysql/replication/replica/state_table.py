"""This module stores the replica's state in an internal table, with one row of JSON for each field of the state."""

from __future__ import annotations

import json
from dataclasses import asdict, fields, replace
from typing import Any

from aurora_mysql.catalog.model import INTERNAL_DATABASE, Column, ColumnType, Index, IndexPart, Table
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.locking import get_for_update
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row, RowsBefore, TableChange, diff_rows
from aurora_mysql.sql.context.replica_control import Position, ReplicaState
from aurora_mysql.sql.context.session import SessionContext

STATE_TABLE_KEY = (INTERNAL_DATABASE, "replica_state")
_NAMES = [field.name for field in fields(ReplicaState)]


class StateTable:
    """Reads and writes the state. `state` is the last one that is known to be committed."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self.state = ReplicaState()

    async def load(self, ctx: SessionContext) -> None:
        """Read the state. The row locks wait for a commit whose outcome was unknown."""
        table, values = self._engine.catalog.tables.get(STATE_TABLE_KEY), {}
        if table is not None:
            tx = self._engine.begin(ctx, autocommit=True)
            try:
                for name in _NAMES:
                    if row := await get_for_update(tx, table, (name.encode(),), mode="S"):
                        values[name] = _decode(name, row)
            finally:
                await tx.rollback()
        self.state = ReplicaState(**values)

    async def save(self, ctx: SessionContext, state: ReplicaState, tx: Transaction | None = None) -> None:
        """Commit `state`, together with the writes of `tx`. The transaction ends in any case."""
        tx = tx or self._engine.begin(ctx, autocommit=True)
        try:
            for name in _NAMES:
                if (value := getattr(state, name)) != getattr(self.state, name):
                    await self._write(ctx, tx, _encode(name, value))
            await tx.commit()
        finally:
            await tx.rollback()
        self.state = state

    async def _write(self, ctx: SessionContext, tx: Transaction, row: Row) -> None:
        table = await self._engine.schema.create_internal_table(ctx, STATE_TABLE_KEY, _define_table)
        if old := await get_for_update(tx, table, row[:1]):
            tx.update(table, old, row)
        else:
            tx.insert(table, row)

    def build_change(self, position: Position) -> TableChange:
        """Return the change that stores `position` as part of a schema change."""
        old, new = _encode("position", self.state.position), _encode("position", position)
        return TableChange(
            self._engine.catalog.tables[STATE_TABLE_KEY].id, [new], (), RowsBefore([diff_rows(old, new)])
        )


def _define_table(table_id: int) -> Table:
    columns = (
        Column("name", ColumnType("varbinary", 64), nullable=False),
        Column("value", ColumnType("longblob"), nullable=False),
    )
    return Table(table_id, *STATE_TABLE_KEY, columns, (Index("PRIMARY", (IndexPart("name"),), unique=True),))


def _encode(name: str, value: object) -> Row:
    return name.encode(), json.dumps(value, default=asdict).encode()


def _decode(name: str, row: Row) -> Any:
    default, value = getattr(ReplicaState(), name), json.loads(row[1])
    return replace(default, **value) if isinstance(value, dict) else value

"""The fast path for writes of one row, which is named by its full key or inserted into a plain table.

The fast path is built with the plan, and runs without leaving the event loop. It returns None for anything unusual,
such as a lock that is taken, a row that is not in memory, or a warning. The general path then runs the statement.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Collection, Sequence
from functools import partial
from typing import Any

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.catalog.values.converters import Converter
from aurora_mysql.engine.auto_increment import AUTO_INCREMENT_LIMIT
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.fast_path import (
    insert_now,
    insertable_now,
    lock_row_now,
    needs_met_now,
    update_now,
)
from aurora_mysql.engine.transaction.locking import unlock_absent
from aurora_mysql.engine.transaction.row_needs import RowNeeds
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.record import Row, is_same_row
from aurora_mysql.sql.context.plan import LATER, Later, ResultCallback
from aurora_mysql.sql.context.session import RowFunction, SessionContext
from aurora_mysql.sql.dml.rows.large_json import decline_large_json
from aurora_mysql.sql.dml.rows.row_expression import set_last_insert_id
from aurora_mysql.sql.dml.rows.table_writer import TableWriter
from aurora_mysql.sql.expressions.tree import RestartInDuckDB
from aurora_mysql.sql.result import Ok, Value


class _Judgement(Exception):
    """A conversion warns: the long way does it, and says it."""


def _judge(level: str, errno: int, message: str) -> None:
    raise _Judgement


class OneRowWrite(ABC):
    """See the module."""

    def __init__(self, engine: Engine, table: Table) -> None:
        self._engine, self._table = engine, table

    def at_once(
        self, ctx: SessionContext, params: Sequence[Value], isolation: str, told: ResultCallback
    ) -> Ok | Later | None:
        """Run as the statement of a session, see :data:`aurora_mysql.sql.context.plan.FastWrite`."""
        engine = self._engine
        if engine.log is None or engine.global_read_lock.is_requested:
            return None
        transaction = ctx.transaction
        if transaction is not None:
            return self.inside(ctx, transaction, params)
        return self._run_autocommit(ctx, params, isolation, told) if ctx.autocommit and engine.can_commit_now else None

    @abstractmethod
    def inside(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Ok | None:
        """Lock and buffer the row. What was locked when it gives None is so on the long way, too."""

    def _run_autocommit(
        self, ctx: SessionContext, params: Sequence[Value], isolation: str, told: ResultCallback
    ) -> Ok | Later | None:
        """Run the write in a transaction of its own. `told` is called when the commit is durable or has failed."""
        tx = self._engine.begin(ctx, isolation=isolation, autocommit=True)
        is_over: bool | None = None
        try:
            done = self.inside(ctx, tx, params)
            if done is None:
                return None
            is_over = tx.commit_at_once(partial(told, done))
            return None if is_over is None else done if is_over else LATER
        finally:
            if is_over is None:
                tx.discard()


#: Where the values of a full key come from: a literal's index, or the value in a tuple.
KeySources = Sequence[int | tuple[Value]]


def _key_of(sources: KeySources, params: Sequence[Value]) -> tuple[Value, ...]:
    return tuple([params[k] if isinstance(k, int) else k[0] for k in sources])


class OneRowUpdate(OneRowWrite):
    """UPDATE by full key that changes neither unique values nor foreign keys.

    Args:
        assignments: position of the column, what computes its value, whether LAST_INSERT_ID() remembers that.
    """

    def __init__(
        self, writer: TableWriter, keys: KeySources, assignments: Sequence[tuple[int, RowFunction, bool]]
    ) -> None:
        super().__init__(writer.engine, writer.table)
        self._writer, self._keys, self._assignments = writer, keys, assignments
        self._assigned = {position for position, _, _ in assignments}
        stamped = {p for p, column in enumerate(writer.columns) if column.on_update is not None} - self._assigned
        self._stamps = bool(stamped)
        #: Ranges that others keep free are of an index: a row that keeps its values there comes into none.
        indexed = {self._table.position[name.lower()] for index in self._table.indexes for name in index.columns}
        self._moves = not indexed.isdisjoint(self._assigned | stamped)

    def inside(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Ok | None:
        if self._writer.checks or ctx.busy_tables:
            return None
        table = self._table
        key = _key_of(self._keys, params)
        known, old = lock_row_now(tx, table, key, "U")
        if not known:
            return None
        ids = ctx.last_insert_id
        ctx.id_from_function = 0
        if old is None:
            unlock_absent(tx, table, key)
            return updated(ctx, 0, 0)
        new = self._image(old, params, ctx)
        if new is not None and is_same_row(old, new):
            return updated(ctx, 1, 0)
        if new is None or not update_now(tx, table, old, new, moves=self._moves):
            ctx.last_insert_id = ids
            return None
        return updated(ctx, 1, 1)

    def _image(self, old: Row, params: Sequence[Value], ctx: SessionContext) -> Row | None:
        """`old` after the assignments."""
        writer = self._writer
        converters = writer.get_converters(ctx)
        new = list(old)
        try:
            for position, compute, remembers in self._assignments:
                value = compute(tuple(new), params, ctx)
                if remembers:
                    set_last_insert_id(ctx, value)
                if value is not None:
                    new[position] = converters[position](value, 1, _judge)
                elif writer.columns[position].nullable:
                    new[position] = None
                else:
                    return None
        except (MySQLError, RestartInDuckDB, _Judgement):
            return None
        image = tuple(new)
        return writer.apply_on_update(old, image, self._assigned, ctx) if self._stamps else image


class OneRowDelete(OneRowWrite):
    """DELETE by full key of a row that nothing refers to."""

    def __init__(self, engine: Engine, table: Table, keys: KeySources) -> None:
        super().__init__(engine, table)
        self._keys = keys

    def inside(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Ok | None:
        if ctx.busy_tables:
            return None
        table = self._table
        key = _key_of(self._keys, params)
        known, row = lock_row_now(tx, table, key)
        if not known:
            return None
        if row is None:
            unlock_absent(tx, table, key)
            return Ok(0)
        tx.delete(table, row)
        return Ok(1)


#: Which of the statement's literals a column gets, or what computes its value.
Source = int | RowFunction


class OneRowInsert(OneRowWrite):
    """INSERT of one row of plain values; its unique values and parents are seen to (`needs`).

    Args:
        sources: for each column of `targets`, which of the statement's values it gets, or what computes it.
        params_per_row: how many values the statement has when it is of one row; 0: however many it has.
    """

    def __init__(
        self,
        writer: TableWriter,
        targets: Sequence[Column],
        sources: Sequence[Source],
        params_per_row: int,
        needs: RowNeeds,
    ) -> None:
        super().__init__(writer.engine, writer.table)
        self._writer, self._params_per_row = writer, params_per_row
        self._needs = needs if needs.any else None
        self._is_numbered = writer.auto is not None or self._table.key_index is None
        positions = [self._table.position[column.name.lower()] for column in targets]
        self._given = [
            (decline_large_json(column, source), position, column.nullable)
            for source, position, column in zip(sources, positions, targets, strict=True)
        ]
        auto = writer.auto_position
        self._auto_source: Source | None = next((s for s, p, _ in self._given if p == auto), None)
        self._given = [entry for entry in self._given if entry[1] != auto]
        self._missing = [
            (p, c) for p, c in enumerate(writer.columns) if p not in positions and p != writer.auto_position
        ]
        #: The row before it gets its values, and the converters that its defaults went through.
        self._blank: list[Any] = []
        self._blank_for: Sequence[Converter] = ()

    @classmethod
    def of(
        cls, writer: TableWriter, given: Sequence[tuple[Column, Source | None]], params_per_row: int
    ) -> OneRowInsert | None:
        """`given` are columns with their values (None: neither a literal nor computed from nothing). None when a row
        needs more than conversions and its needs to be met, as far as the table's definition tells. CHECKs may still
        be added to the writer: by a view that the statement goes through."""
        table = writer.table
        if writer.triggers or writer.generated or table.temporary:
            return None
        if writer.auto is not None and table.key_columns != (writer.auto.name,):
            return None  # a duplicate would have taken a number in vain
        known = [(column, source) for column, source in given if source is not None]
        if len(known) < len(given):
            return None
        named = {column.name for column, _ in given}
        for column in writer.columns:
            if column.name in named or column.auto_increment or writer.get_constant_default(column) is not None:
                continue
            function = writer.get_default_function(column)
            if function is None:
                return None
            known.append((column, function))
        others = [index for index in writer.unique if index is not table.key_index]
        needs = RowNeeds.of(writer.engine, table, others, writer.auto_position)
        if needs is None:
            return None
        return cls(writer, [column for column, _ in known], [source for _, source in known], params_per_row, needs)

    def inside(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Ok | None:
        row = self._values(ctx, params)
        if row is None:
            return None
        table, needs = self._table, self._needs
        if self._writer.auto is not None and insertable_now(tx, table) is None:
            return None  # before it takes a number
        numbered = self._number(ctx, params, row)
        if numbered is None:
            return None
        if numbered[1] and needs is not None:
            # These come first: giving up must not leave a lock on a number that another session may get.
            if not needs_met_now(tx, table, needs, row):
                return None
            needs = None
        if not insert_now(tx, table, tuple(row), needs=needs):
            return None
        return self._inserted(ctx, *numbered)

    def _values(self, ctx: SessionContext, params: Sequence[Value]) -> list[Any] | None:
        """The row without its AUTO_INCREMENT value."""
        writer = self._writer
        if writer.checks or ctx.busy_tables or len(params) != (self._params_per_row or len(params)):
            return None
        if self._is_numbered and not self._engine.auto_increment.is_checked(self._table):
            return None
        converters = writer.get_converters(ctx)
        try:
            if converters is not self._blank_for:
                self._prepare(converters)
            row = self._blank.copy()
            for source, position, nullable in self._given:
                value = params[source] if isinstance(source, int) else source((), params, ctx)
                if value is not None:
                    row[position] = converters[position](value, 1, _judge)
                elif not nullable:
                    return None
        except (MySQLError, RestartInDuckDB, _Judgement):
            return None
        return row

    def _number(self, ctx: SessionContext, params: Sequence[Value], row: list[Any]) -> tuple[int, bool] | None:
        """Put the AUTO_INCREMENT value into `row`; return it and whether it is generated, or None to give up.

        Only :meth:`_inserted` moves the counter. If the core generates the same value first, the row lock decides.
        """
        writer = self._writer
        auto = writer.auto_position
        if auto is None:
            return 0, False
        if not ctx.has_plain_ids:
            return None
        engine, convert = self._engine, self._blank_for[auto]
        source = self._auto_source
        value: Value = None
        try:
            if source is not None:
                value = params[source] if isinstance(source, int) else source((), params, ctx)
            generated = value is None or (value in (0, "0") and ctx.settings.zero_generates_id)
            # A value that can't be stored is not taken: the long way takes it, and says so.
            if generated and (value := engine.auto_increment.peek(self._table)) == AUTO_INCREMENT_LIMIT:
                return None
            number = convert(value, 1, _judge)
        except (MySQLError, RestartInDuckDB, _Judgement):
            return None
        row[auto] = number
        if generated:
            assert isinstance(value, int)
            return value, True
        # Other values, such as a fraction or a text that converts to 0, are left to the general path.
        return (number, False) if isinstance(number, int) and number else None

    def _inserted(self, ctx: SessionContext, insert_id: int, generated: bool) -> Ok:
        if insert_id:
            self._engine.auto_increment.bump(self._table, insert_id)
        ctx.id_from_function = 0
        if generated:
            ctx.last_insert_id = insert_id
        return Ok(1, insert_id)

    def _prepare(self, converters: Sequence[Converter]) -> None:
        blank: list[Any] = [None] * len(self._writer.columns)
        for position, column in self._missing:
            constant = self._writer.get_constant_default(column)
            value = None if constant is None else constant[0]
            blank[position] = None if value is None else converters[position](value, 1, _judge)
        self._blank, self._blank_for = blank, converters


def changes_no_others(writer: TableWriter, engine: Engine, positions: Collection[int]) -> bool:
    """Whether a change of these columns of a row needs no look at any other row, nor code of its own, as far as the
    table's definition tells. CHECKs may still be added to the writer: by a view that the statement goes through."""
    table = writer.table
    if writer.triggers or writer.generated or table.temporary:
        return False
    if (table.database, table.name) in engine.catalog.referencing:
        return False
    changing = {p for p, column in enumerate(writer.columns) if p in positions or column.on_update is not None}
    meaning = [*(index.columns for index in writer.unique), *(fk.columns for fk in table.foreign_keys)]
    if writer.auto_position in changing:
        return False  # the counter may have to move
    return changing.isdisjoint(table.position[name.lower()] for columns in meaning for name in columns)


def updated(ctx: SessionContext, matched: int, changed: int) -> Ok:
    """What an UPDATE without warnings answers."""
    info = f"Rows matched: {matched}  Changed: {changed}  Warnings: 0"
    return Ok(matched if ctx.found_rows_flag else changed, ctx.id_from_function, info)

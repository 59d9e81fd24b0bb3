"""Apply foreign keys after a statement has written its rows, in the order of PostgreSQL's internal triggers.

For each written row, the keys that reference it act in the order of their creation, and then its own keys are checked.
The children that an action changes wait behind all work that is already queued.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import cached_property, partial

from aurora_mysql.catalog.model import ForeignKey, Table
from aurora_mysql.core.programs.writes import Operation
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import BATCH_ROWS, RowCollector, read_batches
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.lexer import quote_name
from aurora_mysql.postgresql.mirror.schema import Attribute, MirrorSchema
from aurora_mysql.postgresql.rows.storage import ColumnCodec
from aurora_mysql.postgresql.statement import Session, Statement
from aurora_mysql.postgresql.write.execution import run_write
from aurora_mysql.postgresql.write.key_order import KeyTiming, find_effect, needs_statement
from aurora_mysql.postgresql.write.postponed import check_postponed, check_remaining_children
from aurora_mysql.postgresql.write.size_limit import check_postponed_size
from aurora_mysql.postgresql.write.versions import require_visible
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.row_writer.description import describe_table
from aurora_mysql.sql.statements.row_writer.foreign_keys import describe_violation
from aurora_mysql.sql.statements.row_writer.plan import WritePlan
from aurora_mysql.sql.statements.row_writer.requests import RowWriter
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter

#: PostgreSQL fires a row's triggers in the order of their names, and those of foreign keys begin like this.
KEY_TRIGGER_NAME = "RI_ConstraintTrigger_"


class KeyPlan:
    """The foreign keys of the table that a statement writes."""

    def __init__(self, statement: Statement, writer: TableWriter, timing: KeyTiming) -> None:
        self._statement, self._writer, self.timing = statement, writer, timing
        self._keys: TableKeys | None = None

    def is_postponed(self, session: Session) -> bool:
        """Return False if the row writer applies the keys by itself, because nothing could tell."""
        postponed = session.write_context.postponed
        return self.timing.waits_as_part if postponed is not None and postponed.is_for_part else self.timing.waits

    def get_keys(self, session: Session) -> TableKeys:
        self._keys = self._keys or TableKeys(self._statement, self._writer, session.ctx, checks_parents=True)
        return self._keys


class TableKeys:
    """The foreign keys from and to a table that `statement` writes, or that its actions reach."""

    def __init__(
        self, statement: Statement, writer: TableWriter, ctx: SessionContext, *, checks_parents: bool = False
    ) -> None:
        self.statement, self.writer = statement, writer
        table = writer.table
        #: The referencing keys in the order of the row writer's numbers, with the positions that they reference.
        self.children = [
            (child, key, _find_positions(table, key.ref_columns))
            for child, key in describe_table(writer, ctx).layout.children
        ]
        own = [name for key in table.foreign_keys for name in key.columns] if checks_parents else []
        self._own_positions = _find_positions(table, own)
        self._reached: dict[int, TableKeys] = {}

    @cached_property
    def plan(self) -> WritePlan:
        return WritePlan(self.writer)

    def list_acting(self, old: Row, new: Row) -> list[int]:
        """Return the numbers of the referencing keys that a change concerns."""
        return [
            number
            for number, (_, _, positions) in enumerate(self.children if old else ())
            if all(old[at] is not None for at in positions) and not (new and _are_equal(old, new, positions))
        ]

    def needs_parents(self, old: Row, new: Row) -> bool:
        return bool(new and self._own_positions) and not (old and _are_equal(old, new, self._own_positions))

    def concerns(self, old: Row, new: Row) -> bool:
        return self.needs_parents(old, new) or bool(self.list_acting(old, new))

    def get_child(self, session: Session, child: Table) -> TableKeys:
        if child.id not in self._reached:
            writer = self.writer.get_child(child.id, session.ctx)
            self._reached[child.id] = TableKeys(self.statement, writer, session.ctx)
            self._reached[child.id]._reached = self._reached  # a cycle of keys comes back to the same objects
        return self._reached[child.id]


def _find_positions(table: Table, names: Collection[str]) -> list[int]:
    return [table.position[name.lower()] for name in names]


def _are_equal(old: Row, new: Row, positions: Sequence[int]) -> bool:
    """Compare as PostgreSQL does here, which tells 0 from -0."""
    return all(old[at] == new[at] and (old[at] != 0 or str(old[at]) == str(new[at])) for at in positions)


class KeyRun:
    """Applies the keys for written rows, in batches. The caller calls :meth:`flush` before anything could look."""

    def __init__(self, session: Session, *, follows_deletions: bool = False) -> None:
        """With `follows_deletions`, the row writer carries out all levels of a deletion's cascade at once."""
        self._session, self._follows_deletions = session, follows_deletions
        self._next: tuple[TableKeys, Operation] | None = None
        self._inputs: list[Row] = []

    async def add(self, keys: TableKeys, old: Row, new: Row) -> None:
        if self._follows_deletions and not new:
            await self._add_input(keys, "cascade", old)
            return
        for number in keys.list_acting(old, new):
            child, key, _ = keys.children[number]
            if needs_statement(child, find_effect(key, is_deletion=not new)):
                await self.flush()
                await _run_action(self._session, keys.writer.table, child, key, old, new)
            else:
                await self._add_input(keys, "apply_key", (number, *old, *new))
        if keys.needs_parents(old, new):
            await self._add_input(keys, "require_parents", new + old)

    async def _add_input(self, keys: TableKeys, operation: Operation, values: Row) -> None:
        if self._next != (keys, operation) or len(self._inputs) >= BATCH_ROWS:
            await self.flush()
        self._next = keys, operation
        self._inputs.append(values)

    async def flush(self) -> None:
        if self._next is not None:
            (keys, operation), inputs, self._next, self._inputs = self._next, self._inputs, None, []
            await run_write(self._session, keys.statement.schema, partial(self._write, keys, operation, inputs))
            check_postponed_size(self._session.ctx)

    async def _write(self, keys: TableKeys, operation: Operation, inputs: list[Row], tx: Transaction) -> None:
        await _KeyWriter(self._session, keys, operation, tx).run(operation, inputs)


class _KeyWriter(RowWriter):
    """Reports a violation at once unless its key is deferred, and queues the children that it changes."""

    def __init__(self, session: Session, keys: TableKeys, operation: Operation, tx: Transaction) -> None:
        super().__init__(keys.plan, session.ctx, tx)
        self._session, self._keys, self._operation = session, keys, operation

    def _postpones_keys(self) -> bool:
        return False

    async def _on_postpone_orphan(self, writer: TableWriter, number: int, row: Row) -> None:
        await super()._on_postpone_orphan(writer, number, row)
        if self._operation == "require_parents":
            await self._check_last()

    async def _on_postpone_referenced(self, parent: TableWriter, number: int, row: Row) -> None:
        await super()._on_postpone_referenced(parent, number, row)
        if self._operation == "apply_key":
            await self._check_last()

    async def _check_last(self) -> None:
        violations = self.ctx.postponed_keys
        assert violations is not None
        if not self._session.transaction.is_deferred(violations[-1].child, violations[-1].key):
            await check_postponed(self._session, self._keys.statement.schema, [violations.pop()])

    async def _on_require_visible_child(self, parent: TableWriter, number: int, row: Row) -> None:
        await require_visible(self.tx, describe_table(parent, self.ctx).layout.children[number][0], row)

    async def _on_report_cascaded(self, parent: TableWriter, number: int, old: Row, new: Row) -> None:
        postponed = self._session.write_context.postponed
        assert postponed is not None
        if (keys := self._keys.get_child(self._session, self._keys.children[number][0])).concerns(old, new):
            if not (postponed.work and isinstance(rows := postponed.work[-1], _CascadedRows)):
                postponed.work.append(rows := _CascadedRows(self._session))
            await rows.add(keys, old, new)


class _CascadedRows:
    """The rows that actions have changed, and whose own children are next."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._collector = RowCollector(session.executor.engine)
        self._numbers: dict[TableKeys, int] = {}

    async def add(self, keys: TableKeys, old: Row, new: Row) -> None:
        await self._collector.add([(self._numbers.setdefault(keys, len(self._numbers)), len(old), *old, *new)])

    async def __call__(self) -> None:
        tables, run = list(self._numbers), KeyRun(self._session)
        async for batch in read_batches(await self._collector.finish()):
            for number, width, *values in list(batch):
                await run.add(tables[number], tuple(values[:width]), tuple(values[width:]))
        await run.flush()


async def _run_action(session: Session, parent: Table, child: Table, key: ForeignKey, old: Row, new: Row) -> None:
    """Run a statement on the rows that reference `old`, which has become `new`, or was deleted if that is empty."""
    action = key.on_update if new else key.on_delete
    await session.mirrors.follow_draft()
    schema = await session.database.refresh(session.ctx)
    codecs = [
        ColumnCodec(parent.columns[one.position], one) for one in _find_columns(schema, parent, key.ref_columns)[1]
    ]
    target, attributes = _find_columns(schema, child, key.columns)
    names = [quote_name(attribute.name) for attribute in attributes]
    params = [
        codec.format(row[codec.attribute.position])
        for row in (old, new if action == "CASCADE" else ())
        if row
        for codec in codecs
    ]
    values = [
        f"${number}::{codecs[(number - 1) % len(codecs)].attribute.type_name}" for number in range(1, len(params) + 1)
    ]
    condition = " AND ".join(
        f"{name} OPERATOR(pg_catalog.=) {value}" for name, value in zip(names, values, strict=False)
    )
    if action == "CASCADE" and not new:
        sql = f"DELETE FROM {target} WHERE {condition}"
    else:
        pairs = zip(names, values[len(names) :] or ["NULL"] * len(names), strict=True)
        sql = f"UPDATE {target} SET {', '.join(f'{name} = {value}' for name, value in pairs)} WHERE {condition}"
    await session.execute(await session.analyse(sql), params, ())
    await check_remaining_children(session, parent, describe_violation(child, key, parent, old, is_orphan=False))


def _find_columns(schema: MirrorSchema, table: Table, names: tuple[str, ...]) -> tuple[str, list[Attribute]]:
    relation = schema.find_relation(table)
    attributes = {} if relation is None else {one.position: one for one in relation.attributes.values()}
    positions = [table.position[name.lower()] for name in names]
    if relation is None or not attributes.keys() >= set(positions):
        detail = {"D": "It must fire triggers or check constraints of a table that this session cannot see."}
        raise PgError("42501", "permission denied for the action of a foreign key", fields=detail)
    return relation.qualified_name, [attributes[at] for at in positions]

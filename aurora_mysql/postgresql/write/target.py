"""The table that a statement writes, with PostgreSQL's rules for defaults and assignments."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping, Sequence
from functools import cached_property
from operator import itemgetter
from typing import NoReturn

from aurora_mysql.catalog.model import Column, Index, Table
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.transaction.locking import lock_keys
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import WriteInput, read_batches
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.mirror.names import read_maximum
from aurora_mysql.postgresql.query.late_calls import calls_volatile_code
from aurora_mysql.postgresql.rows.expressions import Scope
from aurora_mysql.postgresql.rows.storage import ColumnCodec, is_generated
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.postgresql.tree import Node
from aurora_mysql.postgresql.write.defaults import find_default_calls, generate_defaults, has_own_default
from aurora_mysql.postgresql.write.events import Event, EventRun
from aurora_mysql.postgresql.write.key_actions import KeyPlan
from aurora_mysql.postgresql.write.key_order import choose_timing
from aurora_mysql.postgresql.write.rules import WRITING_SESSION, Rules
from aurora_mysql.postgresql.write.size_limit import check_postponed_size
from aurora_mysql.postgresql.write.versions import require_visible
from aurora_mysql.postgresql.write.violations import RowViolation
from aurora_mysql.redo.record import KeyValues, Row
from aurora_mysql.sql.context.plan import make_runtime_context
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.row_writer.large_json import is_large_json, parse_json_in_thread
from aurora_mysql.sql.statements.row_writer.plan import WritePlan
from aurora_mysql.sql.statements.row_writer.requests import DEFAULT, RowWriter
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter


class Target(TableWriter):
    """The engine's writer of a table, changed to raise violations that carry the row."""

    checks_postgresql_types = False

    def __init__(self, session: Session, scope: Scope, rules: Rules, *, is_rewrite: bool = False) -> None:
        """The rows of a rewrite only return to their table after a schema change, so they fire no trigger."""
        plan_ctx = make_runtime_context(session.executor.services, session.ctx)
        super().__init__(scope.table, plan_ctx, fires_triggers=not is_rewrite)
        self.scope = scope
        self._is_rewrite = is_rewrite
        self.checks += [(name, ER.CHECK_CONSTRAINT_VIOLATED, rule) for name, rule in rules.checks]
        self.generated += rules.generated
        self.checks.sort(key=itemgetter(0))  # PostgreSQL checks them by name
        name = self.table.database, self.table.name
        self.references_itself = any((fk.ref_database, fk.ref_table) == name for fk in self.table.foreign_keys)
        self._required = [(at, c.name) for at, c in enumerate(self.columns) if not c.nullable and not is_generated(c)]
        self.is_referenced = name in scope.statement.schema.catalog.referencing
        #: The row writer fires these triggers of MySQL, and then applies the foreign keys row by row.
        self.has_delete_triggers = self.triggers.has("BEFORE", "DELETE") or self.triggers.has("AFTER", "DELETE")
        #: The names of the indexes that ON CONFLICT refers to, if the mirror had to infer them.
        self.arbiter_names: Sequence[str] | None = None
        # Their statements are planned on the public catalog, whose tables the transaction may have replaced.
        if self.triggers and session.catalog is not session.executor.engine.catalog:
            raise unsupported("firing MySQL's triggers after a schema change in the same transaction", "Commit first.")
        has_interval = any(codec.attribute.type_oid == types.INTERVAL for codec in scope.codecs.values())
        if has_interval and session.settings["IntervalStyle"] == "sql_standard":
            raise unsupported("writing intervals with IntervalStyle = sql_standard", "Use another style.")
        #: The plans of the row writer, by the positions of the columns that they insert.
        self._plans: dict[tuple[int, ...], WritePlan] = {}
        #: The columns whose defaults are not left to the engine.
        self.generating_codecs = list(filter(has_own_default, scope.codecs.values()))
        self.default_calls = {codec: find_default_calls(scope, codec) for codec in self.generating_codecs}
        has_volatile_default = any(calls.is_volatile for calls in self.default_calls.values())
        calls_code = has_volatile_default or calls_volatile_code(scope.tree, scope.builtins)
        timing = choose_timing(scope, has_mysql_triggers=bool(self.triggers), calls_code=calls_code)
        self.keys = KeyPlan(scope.statement, self, timing)
        self.insert_event = self.describe_event("INSERT")

    def postpones_keys(self) -> bool:
        return not self._is_rewrite and self.keys.is_postponed(WRITING_SESSION.get())

    async def require_visible(self, tx: Transaction, child: Table, row: Row) -> None:
        await require_visible(tx, child, row)

    def describe_event(self, name: str, assigned: Collection[str] = ()) -> Event:
        if self._is_rewrite:
            return Event(self.table)
        return Event.describe(self.table, name, self.keys, assigned)

    def get_plan(self, codecs: Sequence[ColumnCodec] = ()) -> WritePlan:
        """Return the plan that inserts values for `codecs`. It can also change and delete rows."""
        return self.get_plan_for(tuple([codec.attribute.position for codec in codecs]))

    def get_plan_for(self, key: tuple[int, ...]) -> WritePlan:
        """Return the plan that inserts values for the columns at these positions."""
        if key not in self._plans:
            columns = [self.columns[at] for at in key]
            # A later row of the statement may be the parent of an earlier one.
            self._plans[key] = WritePlan(
                self,
                columns,
                checks_nulls_last=True,
                writes_unchanged_rows=True,
                checks_parents_last=self.references_itself,
                uses_sequence=self.table.has_sequence,
                sequence_maximum=read_maximum(self.table),
            )
        return self._plans[key]

    def get_key(self, row: Row) -> KeyValues:
        return tuple([row[position] for position in self.table.key_positions])

    @cached_property
    def _unique_positions(self) -> set[int]:
        referencing = self.scope.statement.schema.catalog.referencing.get((self.table.database, self.table.name), ())
        names = [*self.table.key_columns, *(name for index in self.claimed for name in index.columns)]
        names += [name for _, key in referencing for name in key.ref_columns]
        return {at for name in names if (at := self.table.position.get(name.lower())) is not None}

    def choose_lock_mode(self, assigned: Collection[int]) -> LockMode:
        """Return the lock for an update of these columns. Unless it may change a key, new children need not wait."""
        derived = [at for at, column in enumerate(self.columns) if is_generated(column) or column.on_update]
        return "X" if self.triggers or self._unique_positions.intersection([*assigned, *derived]) else "U"

    async def lock_changed_keys(self, tx: Transaction, old: Row, new: Row) -> None:
        """Strengthen the lock of a row if its BEFORE triggers have changed a key."""
        if any(old[at] != new[at] for at in self._unique_positions):
            await lock_keys(tx, self.table, [self.get_key(old)])

    async def compute_default(
        self, column: Column, row: Row, ctx: SessionContext, tx: Transaction, lenient: bool
    ) -> Value:
        return None if self.is_required(column) else await super().compute_default(column, row, ctx, tx, lenient)

    def enforce_not_null(self, row: Sequence[Value], ctx: SessionContext, *, lenient: bool) -> Row:
        for position, name in self._required:
            if row[position] is None:
                raise RowViolation("23502", name, self.table, tuple(row))
        return tuple(row)

    async def check(self, number: int, row: Row, ctx: SessionContext, tx: Transaction) -> None:
        try:
            await super().check(number, row, ctx, tx)
        except MySQLError as error:
            if error.errno != ER.CHECK_CONSTRAINT_VIOLATED:
                raise
            raise RowViolation("23514", self.checks[number][0], self.table, row) from error

    async def delete_row(self, writer: RowWriter, events: EventRun, old: Row) -> bool:
        """Delete a locked row. Return False if a trigger skips it. :meth:`finish_deletions` must follow."""
        if await events.fire_before(old, ()) is None:
            return False
        await writer.run("delete" if self.has_delete_triggers else "remove", [old])
        await events.add(old, ())
        return True

    async def finish_deletions(self, writer: RowWriter, rows: WriteInput) -> None:
        """Apply the foreign keys afterwards, so that a row can be deleted together with its children."""
        if self.is_referenced and not (self.has_delete_triggers or self.postpones_keys()):
            async for batch in read_batches(rows):
                await writer.run("cascade", batch)
                check_postponed_size(writer.ctx)

    def build_duplicate_error(self, index: Index, row: Row) -> NoReturn:
        raise RowViolation("23505", index.name, self.table, row)


def is_default(node: Node) -> bool:
    return bool(node["node"] == "SETTODEFAULT")


def refuse_generated(codec: ColumnCodec, message: str, *, allows_identity: bool = False) -> None:
    """Raise 428C9 if only DEFAULT may be assigned to the column. `message` has a placeholder for its name."""
    name = codec.attribute.name
    if codec.is_generated:
        raise PgError("428C9", message.format(name), fields={"D": f'Column "{name}" is a generated column.'})
    if codec.attribute.is_always_identity and not allows_identity:
        detail = f'Column "{name}" is an identity column defined as GENERATED ALWAYS.'
        raise PgError("428C9", message.format(name), fields={"D": detail})


class Assignments:
    """The SET clause of UPDATE or ON CONFLICT. `nodes` are its expressions other than DEFAULT."""

    def __init__(self, target: Target, entries: Sequence[Node]) -> None:
        self._target = target
        self.positions: set[int] = set()
        self.computed: list[ColumnCodec] = []
        self.defaulted: list[ColumnCodec] = []
        self.nodes: list[Node] = []
        for entry in sorted(entries, key=itemgetter("resno")):  # PostgreSQL computes them in this order
            if not entry["resjunk"]:
                self._add(target.scope.codecs[entry["resno"]], entry["expr"])
        self.names = [codec.attribute.name for codec in (*self.computed, *self.defaulted)]

    def _add(self, codec: ColumnCodec, node: Node) -> None:
        if codec.attribute.position in self.positions:
            raise PgError("42601", f'multiple assignments to same column "{codec.attribute.name}"')
        self.positions.add(codec.attribute.position)
        if is_default(node):
            self.defaulted.append(codec)
        else:
            refuse_generated(codec, 'column "{}" can only be updated to DEFAULT')
            self.computed.append(codec)
            self.nodes.append(node)

    def order_items(self, nodes: Mapping[int, Node]) -> list[Node | ColumnCodec]:
        """Return the defaults with calls, and these of the expressions by their index, in the order of the columns."""
        given = {self.computed[at]: node for at, node in nodes.items()}
        called = [codec for codec in self.defaulted if self._target.default_calls.get(codec)]
        return [given.get(one, one) for one in self._target.scope.codecs.values() if one in given or one in called]

    async def apply(
        self,
        session: Session,
        writer: RowWriter,
        events: EventRun,
        old: Row,
        texts: Sequence[str | None],
        defaults: Mapping[ColumnCodec, Value] | None = None,
    ) -> Row | None:
        """Update the locked row `old` with the values of `nodes`. Return the stored row, unless a trigger skips it."""
        target, ctx, tx, new = self._target, session.ctx, writer.tx, list(old)
        converters = target.get_converters(ctx)
        for codec, text in zip(self.computed, texts, strict=True):
            if is_large_json(codec.column, text):
                value = await parse_json_in_thread(await asyncio.to_thread(codec.parse, text))
            else:
                value = codec.parse(text)
            new[codec.attribute.position] = converters[codec.attribute.position](value, 1, ctx.warn)
        for codec in [codec for codec in self.defaulted if not codec.is_generated]:
            if defaults and codec in defaults:
                value = defaults[codec]
            else:
                (value,) = await generate_defaults(session, target.table, codec, 1)
            if value is DEFAULT:
                value = await target.compute_default(codec.column, tuple(new), ctx, tx, lenient=False)
            new[codec.attribute.position] = converters[codec.attribute.position](value, 1, ctx.warn)
        if (result := await events.fire_before(old, tuple(new))) is None:
            return None
        if result != tuple(new):
            await target.lock_changed_keys(tx, old, result)
        (row,) = await writer.run("replace", [old + target.apply_on_update(old, result, self.positions, ctx)])
        await events.add(old, row)
        return row

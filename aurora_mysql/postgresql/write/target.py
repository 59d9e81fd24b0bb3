"""The table that a statement writes, with PostgreSQL's rules for defaults and assignments."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Sequence
from operator import itemgetter
from typing import Any, NoReturn

from aurora_mysql.catalog.model import Column, Index
from aurora_mysql.engine.auto_increment import max_auto_increment
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import check_counters
from aurora_mysql.errors import MySQLError
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.rows.clock import read_clock
from aurora_mysql.postgresql.rows.expressions import Scope
from aurora_mysql.postgresql.rows.storage import ColumnCodec
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.postgresql.tree import Node
from aurora_mysql.postgresql.write.violations import RowViolation
from aurora_mysql.redo.record import KeyValues, Row
from aurora_mysql.sql.context.plan import make_runtime_context
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.write.large_json import is_large_json, parse_json_in_thread
from aurora_mysql.sql.write.plan import WritePlan
from aurora_mysql.sql.write.requests import DEFAULT, RowWriter
from aurora_mysql.sql.write.table_writer import TableWriter

_CLOCK_DEFAULT = re.compile(r"\(?(?:(curdate|current_date)|now|current_timestamp)(?:\(\d?\))?\)?", re.IGNORECASE)
_CHECK_VIOLATED = 3819


class Target(TableWriter):
    """The engine's writer of a table, changed to raise violations that carry the row."""

    def __init__(self, session: Session, scope: Scope) -> None:
        super().__init__(scope.table, make_runtime_context(session.executor.services, session.ctx))
        self.scope = scope
        self.checks.sort(key=itemgetter(0))  # PostgreSQL checks them by name
        name = self.table.database, self.table.name
        self.references_itself = any((fk.ref_database, fk.ref_table) == name for fk in self.table.foreign_keys)
        self._required = [(at, c.name) for at, c in enumerate(self.columns) if not c.nullable and c.generated is None]
        #: The type of now() that a column's default stands for, by the column's position.
        self._clock_types = {
            codec.attribute.position: types.DATE if match[1] else codec.attribute.type_oid
            for codec in scope.codecs.values()
            if codec.attribute.type_oid in types.DATETIMES
            if (match := _CLOCK_DEFAULT.fullmatch(codec.column.default or ""))
        }
        #: The plans of the row writer, by the positions of the columns that they insert.
        self._plans: dict[tuple[int, ...], WritePlan] = {}
        #: The columns whose defaults are not left to the engine.
        self.generating_codecs = [
            c for c in scope.codecs.values() if c.column.auto_increment or c.attribute.position in self._clock_types
        ]

    @property
    def is_referenced(self) -> bool:
        return (self.table.database, self.table.name) in self.engine.catalog.referencing

    def get_plan(self, codecs: Sequence[ColumnCodec] = ()) -> WritePlan:
        """Return the plan that inserts values for `codecs`. It can also change and delete rows."""
        key = tuple([codec.attribute.position for codec in codecs])
        if key not in self._plans:
            columns = [codec.column for codec in codecs]
            # A later row of the statement may be the parent of an earlier one.
            self._plans[key] = WritePlan(
                self, columns, checks_nulls_last=True, checks_parents_last=self.references_itself
            )
        return self._plans[key]

    def get_key(self, row: Row) -> KeyValues:
        return tuple([row[position] for position in self.table.key_positions])

    async def generate_defaults(self, session: Session, tx: Transaction, codec: ColumnCodec, count: int) -> list[Any]:
        """Return `count` defaults of a column: ids, the transaction's time, or DEFAULT for the engine to compute.

        The engine would reserve ids in blocks, which leaves gaps, and would use the statement's time in UTC.
        """
        if codec.column.auto_increment:
            if not self.engine.auto_increment.is_checked(self.table):
                await check_counters(tx, self.table)
            first = self.engine.auto_increment.next(self.table, count)
            if first + count - 1 > max_auto_increment(codec.column):
                raise PgError("2200H", f'column "{codec.attribute.name}" has reached its maximum value')
            return list(range(first, first + count))
        clock_type = self._clock_types.get(codec.attribute.position)
        return [DEFAULT if clock_type is None else codec.parse((await read_clock(session))[clock_type])] * count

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
            if error.errno != _CHECK_VIOLATED:
                raise
            raise RowViolation("23514", self.checks[number][0], self.table, row) from error

    def build_duplicate_error(self, index: Index, row: Row) -> NoReturn:
        raise RowViolation("23505", index.name, self.table, row)


def is_default(node: Node) -> bool:
    return bool(node["node"] == "SETTODEFAULT")


def refuse_generated(codec: ColumnCodec, message: str, *, allows_identity: bool = False) -> None:
    """Raise 428C9 if only DEFAULT may be assigned to the column. `message` has a placeholder for its name."""
    name = codec.attribute.name
    if codec.column.generated is not None:
        raise PgError("428C9", message.format(name), fields={"D": f'Column "{name}" is a generated column.'})
    if codec.attribute.is_always_identity and not allows_identity:
        detail = f'Column "{name}" is an identity column defined as GENERATED ALWAYS.'
        raise PgError("428C9", message.format(name), fields={"D": detail})


class Assignments:
    """The SET clause of UPDATE or ON CONFLICT. `nodes` are its expressions other than DEFAULT."""

    def __init__(self, target: Target, entries: Sequence[Node]) -> None:
        self._target = target
        self._positions: set[int] = set()
        self._computed: list[ColumnCodec] = []
        self._defaulted: list[ColumnCodec] = []
        self.nodes: list[Node] = []
        for entry in entries:
            if not entry["resjunk"]:
                self._add(target.scope.codecs[entry["resno"]], entry["expr"])

    def _add(self, codec: ColumnCodec, node: Node) -> None:
        if codec.attribute.position in self._positions:
            raise PgError("42601", f'multiple assignments to same column "{codec.attribute.name}"')
        self._positions.add(codec.attribute.position)
        if is_default(node):
            self._defaulted.append(codec)
        else:
            refuse_generated(codec, 'column "{}" can only be updated to DEFAULT')
            self._computed.append(codec)
            self.nodes.append(node)

    async def apply(self, session: Session, writer: RowWriter, old: Row, texts: Sequence[str | None]) -> Row:
        """Update the locked row `old` with the values of `nodes`, and return the row as it is stored."""
        target, ctx, tx, new = self._target, session.ctx, writer.tx, list(old)
        converters = target.get_converters(ctx)
        for codec, text in zip(self._computed, texts, strict=True):
            if is_large_json(codec.column, text):
                value = await parse_json_in_thread(await asyncio.to_thread(codec.parse, text))
            else:
                value = codec.parse(text)
            new[codec.attribute.position] = converters[codec.attribute.position](value, 1, ctx.warn)
        for codec in self._defaulted:
            (value,) = await target.generate_defaults(session, tx, codec, 1)
            if value is DEFAULT:
                value = await target.compute_default(codec.column, tuple(new), ctx, tx, lenient=False)
            new[codec.attribute.position] = converters[codec.attribute.position](value, 1, ctx.warn)
        return (await writer.run("replace", [old + target.apply_on_update(old, tuple(new), self._positions, ctx)]))[0]

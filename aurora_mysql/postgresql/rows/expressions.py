"""Evaluate expressions over rows: in Python if they and their values are usual, otherwise in the mirror."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from functools import cached_property, partial
from typing import TypeVar

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.messages import encode_row
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.evaluator import Evaluator
from aurora_mysql.postgresql.rows.clock import read_clock
from aurora_mysql.postgresql.rows.compiler import Arguments, Compiler, Compute, Readers
from aurora_mysql.postgresql.rows.storage import ColumnCodec
from aurora_mysql.postgresql.rows.wire import UnusualValueError, get_encoder
from aurora_mysql.postgresql.statement import RowBatch, Session, Statement
from aurora_mysql.postgresql.tree import Node
from aurora_mysql.redo.record import Row

_In = TypeVar("_In")
_Out = TypeVar("_Out")
Texts = list[str | None]

#: A longer statement is planned, and longer values are converted, on a worker thread.
MAX_INLINE_CHARS = 20_000
_MAX_INLINE_EXPRESSIONS = 1_000


async def map_rows(session: Session, function: Callable[[_In], _Out], rows: Sequence[_In]) -> list[_Out]:
    """Apply a function to each row, and let other sessions run in between."""
    if len(rows) == 1:
        return [function(rows[0])]
    results, time_slice = [], TimeSlice(session.ctx)
    for row in rows:
        if time_slice.is_over():
            await time_slice.yield_now()
        results.append(function(row))
    return results


class Scope:
    """A statement, and the table at `index` of its range table, whose stored rows its expressions read."""

    def __init__(self, statement: Statement, builtins: Builtins, index: int) -> None:
        assert statement.tree is not None
        self.statement, self.tree, self.builtins, self.index = statement, statement.tree, builtins, index
        self.source = statement.source
        relation = statement.schema.relations.get(self.tree["rtable"][index - 1]["relid"])
        if relation is None or not isinstance(relation.source, Table):
            raise unsupported("writing to a view or a system catalog", "Write to a table.")
        self.relation, self.table = relation, relation.source
        self.codecs = {
            number: ColumnCodec(self.table.columns[attribute.position], attribute)
            for number, attribute in relation.attributes.items()
        }
        self.readers = self.make_readers(index, 0)

    def make_readers(self, index: int, start: int) -> Readers:
        """Return the readers for a stored row that begins at position `start` of the input."""
        return {
            (index, number): partial(_read_column, codec, start + codec.attribute.position)
            for number, codec in self.codecs.items()
        }


def _read_column(codec: ColumnCodec, position: int, row: Row) -> str | None:
    return codec.format(row[position])


class Expressions:
    """A list of expressions. `readers` and `other_readers` give their columns; only the mirror takes the latter's."""

    def __init__(
        self, scope: Scope, nodes: Sequence[Node], readers: Readers | None = None, other_readers: Readers | None = None
    ) -> None:
        self._statement, self._nodes = scope.statement, nodes
        self._readers = {**scope.readers, **(readers or {}), **(other_readers or {})}
        compiler = Compiler(scope.builtins, scope.source, {**scope.readers, **(readers or {})})
        try:
            self._functions: list[Compute] | None = [compiler.compile(node) for node in nodes]
        except UnusualValueError:
            self._functions = None
        self._uses_clock = compiler.uses_clock

    @cached_property
    def _evaluator(self) -> Evaluator:
        return Evaluator(self._statement, self._nodes)

    async def evaluate(self, session: Session, params: Parameters, rows: Sequence[Row]) -> list[Texts]:
        try:
            return await self._compute(session, params, rows)
        except UnusualValueError:
            return await self._evaluator.evaluate(session, params, await self._read_inputs(session, rows))

    async def filter(self, session: Session, params: Parameters, rows: Sequence[Row]) -> list[Row]:
        """Return the rows for which the only expression is true, or all rows if there is none."""
        if not self._nodes:
            return list(rows)
        results = await self.evaluate(session, params, rows)
        return [row for row, (result,) in zip(rows, results, strict=True) if result == "t"]

    async def encode(
        self, session: Session, params: Parameters, rows: Sequence[Row], formats: Sequence[int]
    ) -> RowBatch:
        """Return the messages for expressions that are the statement's result columns."""

        def encode_texts(texts: Texts) -> bytes:
            return encode_row([None if text is None else encoders[at](text) for at, text in enumerate(texts)])

        zone, fields = session.settings["TimeZone"], self._statement.fields or ()
        try:
            encoders = [get_encoder(field.type_oid, formats[at], zone) for at, field in enumerate(fields)]
            data = await map_rows(session, encode_texts, await self._compute(session, params, rows))
        except UnusualValueError:
            return await self._evaluator.encode(session, params, await self._read_inputs(session, rows), formats)
        return RowBatch(b"".join(data), len(rows))

    async def _compute(self, session: Session, params: Parameters, rows: Sequence[Row]) -> list[Texts]:
        functions = self._functions
        if functions is None:
            raise UnusualValueError
        args = Arguments(params, await read_clock(session) if self._uses_clock else {}, {})
        if len(rows) == 1 and len(functions) <= _MAX_INLINE_EXPRESSIONS:
            return [[function(rows[0], args) for function in functions]]

        def compute(row: Row) -> Texts:
            return [function(row, args) for function in functions]

        if len(functions) > _MAX_INLINE_EXPRESSIONS:
            return [await asyncio.to_thread(compute, row) for row in rows]
        return await map_rows(session, compute, rows)

    async def _read_inputs(self, session: Session, rows: Sequence[Row]) -> list[Texts]:
        if not self._readers.keys() >= set(self._evaluator.inputs):
            raise unsupported("a whole-row value or a system column", "Name the table's columns.")
        readers = [self._readers[column] for column in self._evaluator.inputs]
        return await map_rows(session, lambda row: [read(row) for read in readers], rows)

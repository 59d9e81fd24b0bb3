"""Evaluate expressions over rows: in the row executor if they and their values are usual, otherwise in the mirror."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import cached_property, partial
from typing import NamedTuple

from aurora_mysql.catalog.model import Table
from aurora_mysql.core._native import PostgresqlCodec
from aurora_mysql.core.programs import postgresql as native
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.postgresql.bind.queries import start_binding
from aurora_mysql.postgresql.bind.value_types import Bound, NoOpcode, find_zone, make_codec
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.evaluator import Evaluator
from aurora_mysql.postgresql.rows.storage import ColumnCodec
from aurora_mysql.postgresql.statement import RowBatch, Session, Statement
from aurora_mysql.postgresql.tree import Node, walk
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bound_tree.expressions import Parameter
from aurora_mysql.sql.bound_tree.python_functions import RestartInDuckDB, Run
from aurora_mysql.sql.bound_tree.queries import Select
from aurora_mysql.sql.lower.rows.attempt import Attempt
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, RowProgram

Texts = list[str | None]
#: The functions that read the texts of columns from a row, by range table index and attribute number.
Readers = Mapping[tuple[int, int], Callable[[Row], str | None]]

#: A longer statement is planned, and longer values are converted, on a worker thread.
MAX_INLINE_CHARS = 20_000
#: Longer lists of expressions become several programs.
_EXPRESSIONS_PER_PROGRAM = 500


async def map_rows[In, Out](session: Session, function: Callable[[In], Out], rows: Sequence[In]) -> list[Out]:
    """Apply a function to each row, and let other sessions run in between."""
    if len(rows) == 1:
        return [function(rows[0])]
    results, time_slice = [], TimeSlice(session.ctx)
    for row in rows:
        if time_slice.is_over():
            await time_slice.yield_now()
        results.append(function(row))
    return results


class QueryScope:
    """A statement, for expressions that read no stored row."""

    def __init__(self, statement: Statement, builtins: Builtins, time_zone: str) -> None:
        assert statement.tree is not None
        self.statement, self.tree, self.builtins, self.time_zone = statement, statement.tree, builtins, time_zone
        self.readers: Readers = {}


class Scope(QueryScope):
    """A statement, and the table at `index` of its range table, whose stored rows its expressions read."""

    def __init__(self, statement: Statement, builtins: Builtins, time_zone: str, index: int) -> None:
        super().__init__(statement, builtins, time_zone)
        self.index = index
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


class _Part(NamedTuple):
    """A program for some expressions. `parameters` reads the client's values, and `row` other inputs and results."""

    program: RowProgram
    parameters: PostgresqlCodec
    row: PostgresqlCodec
    readers: Sequence[Callable[[Row], str | None]]
    #: False if only the mirror can print one of the results for a client.
    can_encode: bool


def _compile(scope: QueryScope, nodes: Sequence[Node], readers: Readers) -> _Part:
    level = start_binding(scope.statement, scope.builtins, find_zone(scope.time_zone))
    binding, inputs = level.binding, dict[tuple[int, int], Bound]()
    for node in walk(nodes):
        if node["node"] in ("SUBLINK", "AGGREF"):
            raise NeedsDuckDB
        if node["node"] == "VAR" and (key := (node["varno"], node["varattno"])) not in inputs:
            if key not in readers or node["varlevelsup"]:
                raise NeedsDuckDB
            own = binding.find_type(node["vartype"], node["vartypmod"])
            inputs[key] = Bound(Parameter(own.sql_type, index=binding.first_input + len(inputs)), own)
            level.add_column(*key, inputs[key])
    items = level.bind_all(nodes)
    program = binding.compile(Select(items=tuple(item.expr for item in items)), len(inputs))
    types: list[native.Parameter] = [{"one": one.type.describe(is_printed=False)} for one in inputs.values()]
    row = make_codec(types, [item.type.describe() for item in items], binding.zone)
    parameters = make_codec(binding.parameters, zone=binding.zone)
    return _Part(program, parameters, row, [readers[key] for key in inputs], all(map(_is_printable, items)))


def _is_printable(item: Bound) -> bool:
    try:
        return bool(item.type.describe_result())
    except NoOpcode:
        return False


class Expressions:
    """A list of expressions. `readers` give the columns that are not those of the scope's table."""

    def __init__(self, scope: QueryScope, nodes: Sequence[Node], readers: Readers | None = None) -> None:
        self._statement, self._nodes = scope.statement, nodes
        self._readers = {**scope.readers, **(readers or {})}
        groups = (nodes[at : at + _EXPRESSIONS_PER_PROGRAM] for at in range(0, len(nodes), _EXPRESSIONS_PER_PROGRAM))
        try:
            self._parts: list[_Part] | None = [_compile(scope, group, self._readers) for group in groups]
        except (NeedsDuckDB, RecursionError):
            self._parts = None

    @property
    def needs_mirror(self) -> bool:
        return self._parts is None

    @cached_property
    def _evaluator(self) -> Evaluator:
        return Evaluator(self._statement, self._nodes)

    async def evaluate(self, session: Session, params: Parameters, rows: Sequence[Row]) -> list[Texts]:
        results: list[Texts] = [[] for _ in rows]
        try:
            await self._compute(
                session, params, rows, lambda part, at, row: results[at].extend(_require(part.row.format(row)))
            )
        except RestartInDuckDB:
            return await self._evaluator.evaluate(session, params, await self._read_inputs(session, rows))
        return results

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
        data: list[bytes] = []
        try:
            _require(self._parts if self._parts and len(self._parts) == 1 and self._parts[0].can_encode else None)
            await self._compute(
                session, params, rows, lambda part, _, row: data.append(_require(part.row.encode([row], formats)))
            )
        except RestartInDuckDB:
            return await self._evaluator.encode(session, params, await self._read_inputs(session, rows), formats)
        return RowBatch(b"".join(data), len(rows))

    async def _compute(
        self, session: Session, params: Parameters, rows: Sequence[Row], take: Callable[[_Part, int, Row], None]
    ) -> None:
        """Pass each part's results for each row to `take`. Raises RestartInDuckDB if the mirror must compute them."""
        run, time_slice = Run(session.ctx, None, ()), TimeSlice(session.ctx)
        for part in _require(self._parts):
            values = *_require(part.parameters.decode(params)), session.now
            for at, row in enumerate(rows):
                if time_slice.is_over():
                    await time_slice.yield_now()
                inputs = _require(part.row.decode([read(row) for read in part.readers]))
                take(part, at, Attempt(part.program, run, values + inputs).finish_now().rows[0])

    async def _read_inputs(self, session: Session, rows: Sequence[Row]) -> list[Texts]:
        if not self._readers.keys() >= set(self._evaluator.inputs):
            raise unsupported("a whole-row value or a system column", "Name the table's columns.")
        readers = [self._readers[column] for column in self._evaluator.inputs]
        return await map_rows(session, lambda row: [read(row) for read in readers], rows)


def _require[Out](result: Out | None) -> Out:
    if result is None:
        raise RestartInDuckDB
    return result

"""Evaluate expressions over rows that a write has in memory: in the mirror alone, unless they have subqueries."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Iterator, Sequence
from functools import partial
from typing import NamedTuple

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.mirror.builtins import load_builtins
from aurora_mysql.postgresql.mirror.connection import Parameters, Response
from aurora_mysql.postgresql.query.encoding import format_in_utc
from aurora_mysql.postgresql.query.runner import MAX_MIRROR_COLUMNS, Query, use_mirror
from aurora_mysql.postgresql.query.threads import run_in_thread
from aurora_mysql.postgresql.statement import RowBatch, Session, Statement
from aurora_mysql.postgresql.translate.context import Precision, Translation
from aurora_mysql.postgresql.translate.expressions import check_column
from aurora_mysql.postgresql.translate.scope import Projection, Select
from aurora_mysql.postgresql.translate.select import make_root_scope
from aurora_mysql.postgresql.translate.set_operations import translate_ctes
from aurora_mysql.postgresql.translate.subqueries import find_assigned_subquery, find_outer_nodes
from aurora_mysql.postgresql.translate.values import Value, compose
from aurora_mysql.postgresql.tree import ASSIGNMENT_PARAM, Node, walk

TextRows = Sequence[Sequence[str | None]]
#: The type of each column, by range table index and attribute number.
_Inputs = dict[tuple[int, int], int]

#: The event loop encodes and decodes this many values at a time.
_REQUEST_VALUES = 4000


class _MirrorQuery(NamedTuple):
    """A query over the rows in $1. Its further parameters are those of the client at `param_indexes`."""

    sql: str
    param_indexes: Sequence[int]


class Evaluator:
    """Evaluates expressions of a statement. Each row has the text of the columns that `inputs` lists."""

    def __init__(self, statement: Statement, expressions: Sequence[Node]) -> None:
        self._statement, self._expressions = statement, list(expressions)
        self._input_types = dict(_find_columns(statement, self._expressions))
        self.inputs = list(self._input_types)
        nodes = list(walk(self._expressions))
        self._has_subquery = any(n["node"] == "SUBLINK" or n.get("paramkind") == ASSIGNMENT_PARAM for n in nodes)
        if not self._has_subquery and any(node.get("funcretset") for node in nodes):
            raise unsupported("a set-returning function in VALUES", "Use INSERT ... SELECT.")
        self._queries: dict[bool, list[_MirrorQuery]] = {}

    async def evaluate(self, session: Session, params: Parameters, rows: TextRows) -> list[list[str | None]]:
        """Return the text of the expressions for each row, with timestamptz in UTC."""
        if self._has_subquery:
            batches = await self._make_query(rows).fetch(session, params)
            return [list(row) async for batch in batches for row in batch]
        results: list[list[str | None]] = []
        for batch in self._split(rows):
            parts = [response.decode_rows() async for response in self._ask(session, params, batch, None)]
            results += [[text for part in parts for text in part[at]] for at in range(len(batch))]
        return results

    async def encode(self, session: Session, params: Parameters, rows: TextRows, formats: Sequence[int]) -> RowBatch:
        """Return the results as messages for the client."""
        if self._has_subquery:
            messages = [batch.data async for batch in await self._make_query(rows).encode(session, params, formats)]
        else:
            messages = [
                b"".join(response.data_rows)
                for batch in self._split(rows)
                async for response in self._ask(session, params, batch, formats)
            ]
        return RowBatch(b"".join(messages), len(rows))

    def _make_query(self, rows: TextRows) -> Query:
        return _RowsQuery(self._statement, self._expressions, self._input_types, rows)

    def _split(self, rows: TextRows) -> Iterator[TextRows]:
        size = _REQUEST_VALUES // (len(self._expressions) + 1) + 1
        return (rows[start : start + size] for start in range(0, len(rows), size))

    async def _ask(
        self, session: Session, params: Parameters, rows: TextRows, formats: Sequence[int] | None
    ) -> AsyncIterator[Response]:
        is_for_client = formats is not None
        with use_mirror(session):
            if is_for_client not in self._queries:
                translation = Translation(
                    session,
                    self._statement,
                    await load_builtins(session.mirror, self._statement.schema.added),
                    Precision.EXACT,
                )
                self._queries[is_for_client] = await run_in_thread(partial(self._translate, translation, is_for_client))
            for sql, indexes in self._queries[is_for_client]:
                if session.ctx.kill_query:
                    raise mysql_error(ER.QUERY_INTERRUPTED)
                values = [json.dumps(rows), *(params[at] for at in indexes)]
                oids = [types.JSONB, *(self._statement.param_types[at] for at in indexes)]
                yield await session.mirror.query(sql, values, oids, formats or ())

    def _translate(self, translation: Translation, is_for_client: bool) -> list[_MirrorQuery]:
        translation.uses_duckdb = translation.uses_native_functions = False
        translation.params = [Value(oid, str(at)) for at, oid in enumerate(self._statement.param_types)]
        scope = make_root_scope(translation)
        for at, (column, oid) in enumerate(self._input_types.items()):
            scope.add_column(*column, compose(oid, f"(input->>{at})::{translation.name_type(oid)}"))
        values = scope.translate_all(self._expressions)
        if is_for_client:
            return [_format_query(translation, values)]
        values = [format_in_utc(value) for value in values]
        starts = range(0, len(values), MAX_MIRROR_COLUMNS)
        return [_format_query(translation, values[start : start + MAX_MIRROR_COLUMNS]) for start in starts]


def make_input(number: int, type_oid: int) -> Node:
    """Return the node for one of an evaluator's inputs, counted from 1."""
    return {"node": "VAR", "varno": 1, "varattno": number, "varlevelsup": 0, "vartype": type_oid}


def _format_query(translation: Translation, values: Sequence[Value]) -> _MirrorQuery:
    numbers: dict[int, int] = {}

    def read_parameter(value: Value) -> str:
        return f"(${numbers.setdefault(int(value.sql), len(numbers) + 2)}::{translation.name_type(value.type_oid)})"

    items = ", ".join(value.render(read_parameter) for value in values)
    return _MirrorQuery(f"SELECT {items} FROM pg_catalog.jsonb_array_elements($1) input", list(numbers))


class _RowsQuery(Query):
    """A DuckDB query over the given rows, in their order."""

    def __init__(self, statement: Statement, expressions: Sequence[Node], inputs: _Inputs, rows: TextRows) -> None:
        super().__init__(statement, statement.tree or {})
        self._expressions, self._inputs, self._rows = expressions, inputs, rows

    def _translate(self, translation: Translation) -> Select:
        scope = make_root_scope(translation).enter(self._node)
        prefix = translate_ctes(scope)
        texts = [[row[at] for row in self._rows] for at in range(len(self._inputs))]
        name = translation.add_relation([list(map(str, range(len(self._rows)))), *texts])
        typed, results = Projection(translation), Projection(translation)
        for at, (column, oid) in enumerate(self._inputs.items(), 1):
            text = Value(types.TEXT, f"{name}.c{at}")
            scope.add_column(*column, typed.add(compose(oid, text, f"::{translation.name_type(oid)}")))
        ordinal = typed.add_sql(f"CAST({name}.c0 AS BIGINT)")
        columns = [results.add_inputs(value) for value in scope.translate_all(self._expressions)]
        return Select(
            results.to_source(f" FROM {typed.to_source(f' FROM {name}')} ORDER BY {ordinal}", prefix), columns
        )


def _find_columns(statement: Statement, item: object) -> Iterator[tuple[tuple[int, int], int]]:
    """Yield the columns of the outermost query that `item` reads, with their types."""
    for node in find_outer_nodes(item):
        if node["node"] == "VAR":
            check_column(node)
            if not node["varattno"]:
                raise unsupported("a whole-row value in a write", "List the columns that you need.")
            yield (node["varno"], node["varattno"]), node["vartype"]
        else:
            yield from _find_columns(statement, find_assigned_subquery(statement, node)[0])

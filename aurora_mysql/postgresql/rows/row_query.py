"""Run a query in the row executor. Its caller turns to DuckDB whenever that declines."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property
from typing import Self

from aurora_mysql.core._native import PostgresqlCommand
from aurora_mysql.core.programs import postgresql as native
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.postgresql.bind.mirror_values import Inputs, MirrorValues, ask_mirror
from aurora_mysql.postgresql.bind.queries import enter_query, finish_query, list_stored, start_binding
from aurora_mysql.postgresql.bind.scope import Binding
from aurora_mysql.postgresql.bind.value_types import UNREAD, find_zone, make_codec
from aurora_mysql.postgresql.messages import BINARY
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.runner import MAX_MIRROR_COLUMNS, use_mirror
from aurora_mysql.postgresql.rows.further_calls import refuse_further_calls
from aurora_mysql.postgresql.rows.results import encode_texts
from aurora_mysql.postgresql.statement import RowBatch, Session, Statement, get_demand
from aurora_mysql.postgresql.tree import Node
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bound_tree.expressions import Parameter
from aurora_mysql.sql.bound_tree.python_functions import RestartInDuckDB, Run
from aurora_mysql.sql.bound_tree.queries import Select
from aurora_mysql.sql.lower.rows.attempt import Attempt, Found
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, RowProgram
from aurora_mysql.sql.run.row_runner import try_run
from aurora_mysql.sql.type_rules import types

#: The event loop binds only statements up to this size.
MAX_BOUND_CHARS = 20_000


def describe_command(
    binding: Binding,
    programs: Sequence[RowProgram],
    columns: Sequence[native.ValueType],
    action: native.Action,
    *,
    depends_on_key_order: bool = False,
    may_wait: bool = True,
) -> str:
    """Return the description of a command of the core. Raises NeedsDuckDB if its programs need the mirror."""
    if UNREAD in binding.parameters or any(program.needs_python for program in programs):
        raise NeedsDuckDB
    description: native.Description = {
        "parameters": binding.parameters,
        "columns": columns,
        "knows_zone": binding.zone is not None,
        "action": action,
        "depends_on_key_order": depends_on_key_order,
        "may_wait": may_wait,
    }
    return json.dumps(description)


class RowQuery:
    """The values of `targets` for the rows of a QUERY node, followed by the stored rows at some range table indexes.

    If the row executor can't compute all targets, it finds their inputs, and the mirror computes them in one request.
    With `takes_limit`, each execution has its own LIMIT instead of the node's LIMIT and OFFSET.

    Raises:
        NeedsDuckDB: the query has a form that the row executor lacks.
    """

    def __init__(
        self,
        statement: Statement,
        builtins: Builtins,
        time_zone: str,
        node: Node,
        targets: Sequence[Node],
        stored: Sequence[int] = (),
        *,
        takes_limit: bool = False,
    ) -> None:
        if len(statement.source) > MAX_BOUND_CHARS or len(statement.param_types) > MAX_MIRROR_COLUMNS:
            raise NeedsDuckDB
        root = start_binding(statement, builtins, find_zone(time_zone))
        binding = self._binding = root.binding
        binding.ask_mirror, self._statement = ask_mirror, statement
        scope, select = enter_query(root, node)
        self._in_mirror: MirrorValues | None = None
        try:
            with binding.without_mirror():
                items = scope.bind_all(targets)
            self._columns = [item.type.describe_result() for item in items]
        except NeedsDuckDB:
            self._in_mirror, self._columns = MirrorValues(scope, targets), []
            items = self._in_mirror.inputs
        self._width, self._takes_limit, self._node = len(items), takes_limit, node
        rows = [column for index in stored for column in list_stored(scope.tables[index])]
        select = finish_query(scope, select, [*(item.expr for item in items), *rows])
        if takes_limit:
            select = replace(select, offset=None, limit=Parameter(types.INT, index=binding.first_input))
        self._program = self._compile(select)
        self._codec = make_codec(binding.parameters, self._columns, binding.zone)

    @classmethod
    def try_build(
        cls,
        statement: Statement,
        builtins: Builtins,
        time_zone: str,
        node: Node,
        targets: Sequence[Node],
        stored: Sequence[int] = (),
        *,
        takes_limit: bool = False,
    ) -> Self | None:
        try:
            return cls(statement, builtins, time_zone, node, targets, stored, takes_limit=takes_limit)
        except (NeedsDuckDB, RecursionError):
            return None

    @cached_property
    def command(self) -> PostgresqlCommand | None:
        """The query for the core, unless it needs the mirror."""
        if self._in_mirror is not None or self._program.needs_python or UNREAD in self._binding.parameters:
            return None
        return PostgresqlCommand(describe_command(self._binding, (), self._columns, "Select"), self._program.native)

    async def fetch(
        self, session: Session, params: Parameters, *, latest: bool = False, limit: int | None = None
    ) -> list[Row] | None:
        """Return the targets as text, with timestamptz in UTC, and then the stored values."""
        rows = await self._find(session, params, latest=latest, limit=limit)
        if rows is None or not (self._width or self._in_mirror):
            return rows
        texts = await self._format(session, params, [row[: self._width] for row in rows])
        return None if texts is None else [(*own, *row[self._width :]) for own, row in zip(texts, rows, strict=True)]

    async def encode(self, session: Session, params: Parameters, formats: Sequence[int]) -> RowBatch | None:
        """Return the targets as messages for the client."""
        if (rows := await self._find(session, params)) is None:
            return None
        if self._in_mirror is not None:
            inputs = self._in_mirror.format(rows[: get_demand(session, self._statement).max_rows or None])
            return None if inputs is None else await self._in_mirror.evaluator.encode(session, params, inputs, formats)
        if (data := self._codec.encode(rows, formats)) is not None:
            return RowBatch(data, len(rows))
        texts = await self._format(session, params, rows)
        return None if texts is None else await encode_texts(session, self._statement.fields or (), texts, formats)

    async def _format(
        self, session: Session, params: Parameters, rows: Sequence[Row]
    ) -> Sequence[Sequence[str | None]] | None:
        if self._in_mirror is not None:
            inputs = self._in_mirror.format(rows)
            return None if inputs is None else await self._in_mirror.evaluator.evaluate(session, params, inputs)
        texts = [text for row in rows if (text := self._codec.format(row)) is not None]
        return texts if len(texts) == len(rows) else None

    async def _find(
        self, session: Session, params: Parameters, *, latest: bool = False, limit: int | None = None
    ) -> list[Row] | None:
        tx = session.ctx.transaction
        values = None if UNREAD in self._binding.parameters else self._codec.decode(params)
        if values is None and (values := self._codec.decode(await self._normalize(session, params))) is None:
            return None
        inputs = Inputs([*values, session.now, *[limit] * self._takes_limit], session, params)
        try:
            if tx is None:
                return Attempt(self._program, Run(session.ctx, None, inputs), tuple(inputs)).finish_now().rows
            found = await self._run(tx, inputs, latest=latest)
        except RestartInDuckDB:
            return None
        except MySQLError as error:
            if error.errno != ER.SUBQUERY_NO_1_ROW:
                raise
            return None  # DuckDB reports it in PostgreSQL's words
        if found is not None and inputs.last_effect_call > 1:
            await refuse_further_calls(self._statement, self._binding.builtins, self._node, inputs, len(found.rows))
        return None if found is None else found.rows

    def _compile(self, select: Select) -> RowProgram:
        return self._binding.compile(select, self._takes_limit)

    async def _run(self, tx: Transaction, inputs: Inputs, *, latest: bool) -> Found | None:
        view = None if latest else inputs.session.write_context.view
        return await try_run(self._program, inputs.session.ctx, tx, inputs, latest=latest, view=view)

    async def _normalize(self, session: Session, params: Parameters) -> Parameters:
        """Have the mirror check the client's values, and return those that the program reads in binary format."""
        sql = "SELECT " + ", ".join(f"${number}" for number in range(1, len(params) + 1))
        formats = [BINARY * (one != UNREAD) for one in self._binding.parameters]
        with use_mirror(session):
            return (await session.mirror.query(sql, params, self._statement.param_types, formats)).decode_values()[0]

"""The plans of INSERT with a VALUES list and with a query."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import aclosing
from functools import partial
from itertools import compress, groupby
from operator import itemgetter
from typing import Any

from aurora_mysql.core._native import PostgresqlCommand
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.privileges import collect_privileges
from aurora_mysql.postgresql.rows.expressions import MAX_INLINE_CHARS, Expressions
from aurora_mysql.postgresql.rows.storage import ColumnCodec
from aurora_mysql.postgresql.statement import Outcome, Session, get_demand
from aurora_mysql.postgresql.tree import Node, walk
from aurora_mysql.postgresql.write.command import build_insert
from aurora_mysql.postgresql.write.conflict import OnConflict
from aurora_mysql.postgresql.write.events import postpone_triggers, use_table
from aurora_mysql.postgresql.write.execution import check_write, run_write
from aurora_mysql.postgresql.write.insert_source import InsertSource
from aurora_mysql.postgresql.write.inserter import Inserter
from aurora_mysql.postgresql.write.returning import ReturnedRows, plan_returning
from aurora_mysql.postgresql.write.row_expressions import Execution
from aurora_mysql.postgresql.write.row_order import ANY_SEQUENCE, find_calls, find_trigger_calls, needs_row_order
from aurora_mysql.postgresql.write.row_values import RowValues
from aurora_mysql.postgresql.write.target import Target, is_default, refuse_generated
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.row_writer.requests import DEFAULT

_OVERRIDING_USER_VALUE = 1
#: The attribute number of the system column, and a range table index and attribute number that no column has.
_XMAX = -4
_XMAX_INPUT = 0, 1


class InsertPlan:
    """Inserts rows that have one expression for each column. A query's rows all have the same expressions."""

    def __init__(self, target: Target) -> None:
        scope, tree = target.scope, target.scope.tree
        self._target, self._statement, self.needs = target, scope.statement, collect_privileges(scope.statement)
        sources = tree["jointree"]["fromlist"]
        source = tree["rtable"][sources[0]["rtindex"] - 1] if sources else {}
        # PostgreSQL computes a single row in the order of the table's columns, and others in the statement's order.
        entries = (
            list(tree["targetList"] or ()) if source else sorted(tree["targetList"] or (), key=itemgetter("resno"))
        )
        self._codecs = [scope.codecs[entry["resno"]] for entry in entries]
        rows = source.get("values_lists") or [[entry["expr"] for entry in entries]]
        #: For each row and column, whether an expression gives the value.
        masks = [[self._is_given(at, node) for at, node in enumerate(row)] for row in rows]
        self._source = InsertSource(scope, source["subquery"]) if "subquery" in source else None
        self._rows, self.is_short = rows, len(scope.statement.sql) <= MAX_INLINE_CHARS
        self._on_conflict = OnConflict(target, tree["onConflict"]) if tree["onConflict"] else None
        returned = [entry["expr"] for entry in tree["returningList"] or ()]
        given = {codec for at, codec in enumerate(self._codecs) if all(mask[at] for mask in masks)}
        defaults = [calls for codec, calls in target.default_calls.items() if codec not in given]
        calls = find_calls(scope, rows) if self._source is None else self._source.calls
        steps = [calls, *defaults, find_trigger_calls(scope, target.insert_event), find_calls(scope, returned)]
        steps += () if self._on_conflict is None else self._on_conflict.calls
        # The order of two sequences decides lastval().
        has_two_sequences = not source and bool(calls.sequences) and any(one.sequences for one in defaults)
        self._is_row_wise = has_two_sequences or needs_row_order(steps)
        if ANY_SEQUENCE in calls.sequences and source:
            self.is_short = False  # With its literals instead of parameters, the statement names its sequences.
        #: The rows that are computed together, or a single row with calls, and their masks.
        self._groups: list[tuple[Expressions | RowValues, list[list[bool]]]] = []
        # Code can't run statements inside the query that computes rows with subqueries.
        may_split = self._source is None and bool(calls) and (self._is_row_wise or tree["hasSubLinks"])
        pairs = zip(rows, masks, strict=True)
        for has_calls, group in groupby(pairs, lambda pair: may_split and bool(find_calls(scope, pair[0]))):
            if has_calls:
                self._groups += [(self._plan_row(row, mask, is_only=not source), [mask]) for row, mask in group]
            else:
                self._groups.append(self._plan_rows(list(group)))
        self._reads_xmax = any(map(_is_xmax, walk(returned)))
        readers = {_XMAX_INPUT: lambda row: str(row[-1])}
        self._returning = plan_returning(scope, _replace_xmax(returned), readers, is_row_wise=self._is_row_wise)

    def _plan_rows(self, pairs: Sequence[tuple[list[Node], list[bool]]]) -> tuple[Expressions, list[list[bool]]]:
        nodes = [node for row, mask in pairs for node in compress(row, mask)]
        columns = [(n["varno"], n["varattno"]) for n in walk(nodes if self._source else None) if n["node"] == "VAR"]
        readers = {key: itemgetter(key[1] - 1) for key in columns}
        return Expressions(self._target.scope, nodes, readers), [mask for _, mask in pairs]

    def _plan_row(self, row: Sequence[Node], mask: Sequence[bool], *, is_only: bool) -> RowValues:
        target, given = self._target, dict(compress(zip(self._codecs, row, strict=True), mask))
        codecs = target.scope.codecs.values() if is_only else self._codecs
        items = [given.get(codec, codec) for codec in codecs if codec in given or target.default_calls.get(codec)]
        return RowValues(target.scope, items)

    def _is_given(self, at: int, node: Node) -> bool:
        codec, override = self._codecs[at], self._target.scope.tree["override"]
        if is_default(node):
            return False
        if override == _OVERRIDING_USER_VALUE:
            raise unsupported("OVERRIDING USER VALUE", "Leave the identity column out.")
        refuse_generated(codec, 'cannot insert a non-DEFAULT value into column "{}"', allows_identity=bool(override))
        return True

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        check_write(session, "INSERT", self.needs)
        execution = Execution(session, params, get_demand(session, self._statement).late_parameter)
        returned = None if self._statement.fields is None else ReturnedRows(execution, self._returning, formats)

        async def insert(tx: Transaction) -> Inserter:
            inserter = Inserter(
                session,
                tx,
                self._target,
                self._codecs,
                execution,
                self._on_conflict,
                returned,
                is_row_wise=self._is_row_wise,
            )
            await inserter.begin()
            await self._add_rows(execution, inserter)
            await inserter.finish()
            return inserter

        async with postpone_triggers(session):
            with use_table(session, self._target.table):
                inserter = await run_write(session, self._statement.schema, insert)
            outcome = Outcome(f"INSERT 0 {inserter.affected}", None if returned is None else await returned.finish())
            await inserter.end()
        return outcome

    async def _add_rows(self, execution: Execution, inserter: Inserter) -> None:
        compute = partial(_compute_rows, execution.session, execution.params, self._codecs)
        for values, masks in self._groups:
            if isinstance(values, RowValues):
                texts, defaults = await values.evaluate(execution, ())
                await inserter.add_row(_fill_row(self._codecs, iter(texts), masks[0]), defaults)
            elif self._source is None:
                await inserter.add_rows(await compute(values, masks, [()]))
            else:
                async with aclosing(self._source.read(execution, is_row_wise=self._is_row_wise)) as batches:
                    async for inputs in batches:
                        await inserter.add_rows(await compute(values, masks, inputs))

    def build_command(self, session: Session) -> PostgresqlCommand:
        if self._reads_xmax or self._is_row_wise:
            raise NeedsDuckDB
        return build_insert(session, self._target, self._codecs, self._rows, self._on_conflict)


async def _compute_rows(
    session: Session,
    params: Parameters,
    codecs: Sequence[ColumnCodec],
    values: Expressions,
    masks: list[list[bool]],
    inputs: Sequence[Row],
) -> list[list[Value]]:
    texts = [text for row in await values.evaluate(session, params, inputs) for text in row]
    rows = map(partial(_fill_row, codecs, iter(texts)), masks * len(inputs))
    is_large = sum(map(len, filter(None, texts))) + len(texts) > MAX_INLINE_CHARS
    return await asyncio.to_thread(list, rows) if is_large else list(rows)


def _fill_row(codecs: Sequence[ColumnCodec], texts: Iterator[str | None], mask: list[bool]) -> list[Value]:
    return [codec.parse(next(texts)) if mask[at] else DEFAULT for at, codec in enumerate(codecs)]


def _is_xmax(node: Node) -> bool:
    return bool(node["node"] == "VAR" and node["varattno"] == _XMAX and not node["varlevelsup"])


def _replace_xmax(item: Any) -> Any:
    """Return a copy of expressions in which xmax is an input. Clients read it to tell an update from an insertion."""
    if isinstance(item, list):
        return list(map(_replace_xmax, item))
    if not isinstance(item, dict) or item["node"] == "QUERY":
        return item
    if _is_xmax(item):
        return {**item, "varno": _XMAX_INPUT[0], "varattno": _XMAX_INPUT[1]}
    return {name: _replace_xmax(value) for name, value in item.items()}

"""Translate a query and run it in the session's transaction."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import AsyncExitStack, aclosing, contextmanager
from functools import partial
from typing import TypedDict, Unpack

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.transaction.queries import query_encoded, query_stream, run_query
from aurora_mysql.engine.transaction.statement_view import StatementView
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.messages import BINARY
from aurora_mysql.postgresql.mirror.builtins import load_builtins
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.mirror.names import split_name
from aurora_mysql.postgresql.query.encoding import encode_rows, format_binary, format_text
from aurora_mysql.postgresql.query.failures import convert_error, needs_more_digits
from aurora_mysql.postgresql.query.threads import run_in_thread
from aurora_mysql.postgresql.query.udf import RUNNING
from aurora_mysql.postgresql.query.views import bind_views, find_views
from aurora_mysql.postgresql.statement import RowBatch, Session, Statement
from aurora_mysql.postgresql.translate.call_counts import has_counted_calls
from aurora_mysql.postgresql.translate.context import Precision, Translation
from aurora_mysql.postgresql.translate.scope import Select
from aurora_mysql.postgresql.translate.select import make_root_scope, translate_query
from aurora_mysql.postgresql.translate.values import Value
from aurora_mysql.postgresql.tree import Node, walk
from aurora_mysql.redo.record import Row
from aurora_mysql.util.closing_stream import ClosingStream, close

#: PostgreSQL allows 1,664 columns in a result.
MAX_MIRROR_COLUMNS = 1600
_BATCH_ROWS = 4096


class _Sources(TypedDict):
    """The stored tables and the Arrow tables that a query reads, and its read view."""

    tables: list[Table]
    relations: dict[str, pa.Table]
    view: StatementView | None


class Query:
    """A QUERY node of a statement. `stored` lists range table indexes with positions in `Table.columns`."""

    def __init__(self, statement: Statement, node: Node, stored: Sequence[tuple[int, int]] = ()) -> None:
        extra = [{"expr": {"node": "STORED", "varno": index, "position": position}} for index, position in stored]
        self._statement, self._stored_count = statement, len(stored)
        self._node = {**node, "targetList": [*(node.get("targetList") or ()), *extra]}
        self._views = find_views(statement)
        # An overflow must come before the first row, but one side of a union may return rows before the other starts.
        has_union = any(part.get("setOperations") for part in walk(node))
        self._precision = Precision.WIDE if has_union else Precision.NARROW
        self._has_subquery, self._guards_subqueries = any(part.get("hasSubLinks") for part in walk(node)), False
        added = statement.schema.added.functions
        called = {part["funcid"] for part in walk(node) if part.get("funcid") in added} if added else ()
        self._may_write = any(added[oid].is_volatile and added[oid].may_use_tables for oid in called)

    async def fetch(self, session: Session, params: Parameters, latest: bool = False) -> ClosingStream[list[Row]]:
        """Return batches of rows: the targets as text, with timestamptz in UTC, and then the stored values."""

        def format_rows(translation: Translation, select: Select) -> str:
            count = len(select.columns) - self._stored_count
            texts = [format_text(translation, column, in_utc=True) for column in select.columns[:count]]
            return select.to_sql(texts + [column.sql for column in select.columns[count:]])

        async def start(
            tx: Transaction, sql: str, values: list[object], **sources: Unpack[_Sources]
        ) -> AsyncIterator[list[Row]]:
            if latest:
                sources["view"] = None
            return aiter(await query_stream(tx, sql, values, latest=latest, **sources))

        return await self._run(session, params, format_rows, start)

    async def encode(self, session: Session, params: Parameters, formats: Sequence[int]) -> ClosingStream[RowBatch]:
        """Return the rows as messages for the client."""

        def format_rows(translation: Translation, select: Select) -> str:
            fields = [
                f"c{at} := {(format_binary if formats[at] == BINARY else format_text)(translation, column)}"
                for at, column in enumerate(select.columns)
            ]
            return select.to_sql([f"struct_pack({', '.join(fields) or 'c0 := 1'})"])

        return await self._run(session, params, format_rows, partial(_start_encoding, len(formats)))

    async def explain(self, session: Session, params: Parameters, *, analyzes: bool) -> tuple[str, dict[str, str]]:
        """Return DuckDB's plan as JSON, and the names of its tables by DuckDB's."""
        names: dict[str, str] = {}

        def format_rows(translation: Translation, select: Select) -> str:
            names.update({table.storage_name: split_name(table)[1] for table in translation.tables.values()})
            return select.to_sql([format_text(translation, column) for column in select.columns])

        async def yield_plan(plan: str) -> AsyncIterator[str]:
            yield plan

        async def start(
            tx: Transaction, sql: str, values: list[object], **sources: Unpack[_Sources]
        ) -> AsyncIterator[str]:
            result = await run_query(tx, f"EXPLAIN ({'ANALYZE, ' * analyzes}FORMAT JSON) {sql}", values, **sources)
            return yield_plan(str(result.rows[-1][-1]))

        async with aclosing(await self._run(session, params, format_rows, start)) as plans:
            return await anext(plans), names

    def _translate(self, translation: Translation) -> Select:
        return translate_query(make_root_scope(translation), self._node)

    async def _run[Batch](
        self,
        session: Session,
        params: Parameters,
        format_rows: Callable[[Translation, Select], str],
        start: Callable[..., Awaitable[AsyncIterator[Batch]]],
    ) -> ClosingStream[Batch]:
        tx = session.ctx.transaction
        assert tx is not None
        views = await bind_views(session, self._statement, self._views)
        # An overflow ends the DuckDB transaction that holds a read view.
        precision = max(self._precision, Precision.WIDE) if tx.keeps_view else self._precision
        builtins = await load_builtins(session.mirror, self._statement.schema.added)
        if self._may_write:
            precision = Precision.EXACT  # A second attempt would repeat the function's writes.
        translation = Translation(session, self._statement, builtins, precision)
        translation.views = views.selects
        has_one_attempt = tx.keeps_view or (self._has_subquery and has_counted_calls(self._node, builtins))
        translation.guards_subqueries = self._guards_subqueries or (self._has_subquery and has_one_attempt)

        def generate() -> tuple[str, list[object]]:
            translation.params = _read_parameters(translation, params)
            return views.bind(format_rows(translation, self._translate(translation)))

        async with AsyncExitStack() as cleanup:
            cleanup.enter_context(use_mirror(session))
            sql, values = await run_in_thread(generate)
            RUNNING[translation.id] = translation
            cleanup.callback(RUNNING.pop, translation.id)
            try:
                tables, view = list(translation.tables.values()), session.write_context.view
                batches = await start(tx, sql, values, tables=tables, relations=translation.relations, view=view)
            except duckdb.Error as error:
                if needs_more_digits(error) and precision < Precision.EXACT:
                    self._precision = Precision(precision + 1)
                elif not self._start_guarding(translation, failure := convert_error(translation, error)):
                    raise failure from error
            else:
                cleanup.push_async_callback(close, batches)
                views.check_current(session)
                return ClosingStream(self._convert_errors(translation, batches), cleanup.pop_all().aclose)
        return await self._run(session, params, format_rows, start)

    async def _convert_errors[Batch](
        self, translation: Translation, batches: AsyncIterator[Batch]
    ) -> AsyncIterator[Batch]:
        try:
            async for batch in batches:
                yield batch
        except duckdb.Error as error:
            if needs_more_digits(error):
                self._precision = Precision.EXACT
            self._start_guarding(translation, failure := convert_error(translation, error))
            raise failure from error

    def _start_guarding(self, translation: Translation, error: Exception) -> bool:
        """Return True if the error may be that of a subquery which isn't needed, and later attempts will avoid it."""
        is_data_error = isinstance(error, PgError) and error.sqlstate.startswith(("21", "22"))
        if translation.guards_subqueries or not (self._has_subquery and is_data_error):
            return False
        self._guards_subqueries = True
        return True


@contextmanager
def use_mirror(session: Session) -> Iterator[None]:
    """Let KILL interrupt the mirror, and remove from its errors the positions in SQL that the client never saw."""
    session.ctx.on_kill.append(session.mirror.cancel)
    try:
        yield
    except PgError as error:
        error.fields.pop("P", None)
        raise
    except RecursionError:
        raise PgError("54001", "stack depth limit exceeded") from None
    finally:
        if session.mirror.cancel in session.ctx.on_kill:
            session.ctx.on_kill.remove(session.mirror.cancel)


async def _start_encoding(
    column_count: int, tx: Transaction, sql: str, values: list[object], **sources: Unpack[_Sources]
) -> AsyncIterator[RowBatch]:
    stream = await query_encoded(
        tx,
        sql,
        values,
        encode=lambda batch: encode_rows(batch.column(0), column_count),
        batch_rows=_BATCH_ROWS,
        **sources,
    )

    async def yield_only_batch() -> AsyncIterator[RowBatch]:
        if stream.first is not None:
            yield stream.first

    return yield_only_batch() if stream.is_complete else aiter(stream)


def _read_parameters(translation: Translation, params: Parameters) -> list[Value]:
    """Have the mirror check the client's values and print them in their normal form."""
    values: list[Value] = []
    for start in range(0, len(params), MAX_MIRROR_COLUMNS):
        part = slice(start, start + MAX_MIRROR_COLUMNS)
        oids = translation.statement.param_types[part]
        sql = "SELECT " + ", ".join(f"${at + 1}" for at in range(len(oids)))
        (texts,) = translation.mirror.query_blocking(sql, params[part], oids).decode_rows()
        values += map(translation.make_constant, oids, texts, strict=False)
    return values

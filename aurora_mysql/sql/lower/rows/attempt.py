"""Steps through one execution of a row program, and answers its requests for functions."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from aurora_mysql.core._native import Execution, FetchError, StoreError
from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.engine.rowstore.lookup import TableView
from aurora_mysql.engine.rowstore.page_waits import convert_fetch_error, fetch_pages
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, RestartInDuckDB, Run
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.rows.program import Requested, RowProgram
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.routines.links import StatementLinks
from aurora_mysql.util.lsn import Lsn

#: What a request counts in the executor's units of work. One that may wait queries DuckDB.
CALL_WORK, WAITING_WORK = 200, 20_000
#: A function of a longer string runs in a thread.
_MAX_INLINE_CHARS = 4096
#: Longer results of functions are left to Python, which compares them with max_allowed_packet.
_MAX_STRING_BYTES = 1 << 20
#: Stands for the request of a long execution to let other sessions run. Its argument, if any, is `MissedPages`.
PAUSE = PythonFunction(lambda _: None, may_wait=True)
_REASONS = {"many_rows": DuckDbReason.MANY_ROWS, "not_in_row_store": DuckDbReason.NOT_IN_ROW_STORE}
_Outcome = list[Row] | tuple[int | None, Row] | str | StoreError | None


class Found(NamedTuple):
    """The rows of a query, and the value of FOUND_ROWS()."""

    rows: list[Row]
    total: int


def compute_now(program: RowProgram, inputs: Row, run: Run) -> Value:
    """Return the value of a program without tables. Raises RestartInDuckDB if that needs a wait, and MySQLError."""
    return Attempt(program, run, inputs, has_own_clock=False).finish_now().rows[0][0]


def _is_slow(function: PythonFunction, arguments: Row) -> bool:
    return function.is_slow or any([isinstance(one, str | bytes) and len(one) > _MAX_INLINE_CHARS for one in arguments])


def get_max_string_bytes(ctx: SessionContext) -> int:
    return int(min(ctx.variables.get("max_allowed_packet") or _MAX_STRING_BYTES, _MAX_STRING_BYTES))


class Attempt:
    """One execution. A table without a read view is read at `lsn`, so that a pause doesn't mix two states.

    Without `has_own_clock`, the program asks for the statement's time, which it shares with other executions.
    """

    __slots__ = (
        "_first_table",
        "_links",
        "_program",
        "_views",
        "declined",
        "execution",
        "found",
        "has_packets",
        "reason",
        "run",
    )
    found: Found

    def __init__(
        self,
        program: RowProgram,
        run: Run,
        inputs: Row,
        views: Sequence[TableView | None] = (),
        lsn: Lsn = NEWEST,
        *,
        has_own_clock: bool = True,
    ) -> None:
        self._program, self.run, self._views, self.reason = program, run, views, DuckDbReason.VALUE
        #: The core's reason for ending the execution early.
        self.declined = ""
        #: The rows come as batches of packets, instead of being `found`.
        self.has_packets = False
        tables = [None if view is None else view.stored.open_for_search(min(view.lsn, lsn)) for view in views]
        self._first_table = next(filter(None, tables), (None,))[0]
        self._links: StatementLinks | None = None
        uses_real_time = has_own_clock and not program.functions and not run.ctx.variables.get("timestamp")
        is_reader = run.tx is not None and not run.tx.engine.is_writer
        self.execution = Execution(
            program.native, inputs, tables, uses_real_time, get_max_string_bytes(run.ctx), is_reader
        )

    def finish_now(self) -> Found:
        """Run to the end. Raises RestartInDuckDB, also if a request needs a wait."""
        while (request := self.step()) is not None:
            target, arguments = request
            if not isinstance(target, PythonFunction) or target.may_wait or _is_slow(target, arguments):
                raise RestartInDuckDB
            self.answer(target.call(self.run, *arguments), CALL_WORK)
        return self.found

    async def call(self, function: PythonFunction, arguments: Row) -> None:
        """Answer the request for a function."""
        if function is PAUSE:
            if arguments and self.run.tx is not None:
                await fetch_pages(self.run.tx.engine.executor, arguments[0], self.run.tx.ctx)
            await TimeSlice(self.run.ctx).yield_now()
        elif function.stored is not None:
            # DuckDB would save no call with effects, so those don't count.
            self.answer(await function.call(self.run, *arguments), CALL_WORK if function.stored.is_pure else 0)
            self._links = self._links or StatementLinks(function.stored.services, self._program.functions)
            self._links.refresh(self.execution, self.run.ctx)
        elif function.may_wait:
            self.answer(await function.call(self.run, *arguments), WAITING_WORK)
        elif _is_slow(function, arguments):
            self.answer(await asyncio.to_thread(function.call, self.run, *arguments), WAITING_WORK)
        else:
            self.answer(function.call(self.run, *arguments), CALL_WORK)

    def step(self) -> tuple[Requested, Row] | None:
        """Continue. Return the next request, or None once the rows are `found`. Raises RestartInDuckDB."""
        return self._interpret(self._step_native(is_on_worker=False))

    async def step_on_worker(self) -> tuple[Requested, Row] | None:
        """Do a longer step on a worker thread. Raises 1317 too. After a cancellation, the thread ends its step."""
        ctx, tx = self.run.ctx, self.run.tx
        assert tx is not None
        slot = await tx.engine.admission.enter(ctx, expects_long=False)
        try:
            step = partial(self._step_native, is_on_worker=True)
            outcome = await asyncio.get_running_loop().run_in_executor(tx.engine.executor, step)
        finally:
            tx.engine.admission.leave(slot)
        if ctx.kill_query:
            raise mysql_error(ER.QUERY_INTERRUPTED)
        return self._interpret(outcome)

    def _step_native(self, *, is_on_worker: bool) -> _Outcome:
        tx = self.run.tx
        try:
            return self.execution.step(None if tx is None else tx.handle, is_on_worker)
        except StoreError as error:
            return error
        except FetchError as error:
            raise convert_fetch_error(error) from None

    def _interpret(self, outcome: _Outcome) -> tuple[Requested, Row] | None:
        if isinstance(outcome, StoreError):
            # The store that has failed may have been replaced since the execution began.
            if (view := next(filter(None, self._views))).stored.readable is self._first_table:
                view.stored.report_failure(outcome)
            outcome = "not_in_row_store"
        if outcome is None:
            self.has_packets = True
            return None
        if isinstance(outcome, tuple):
            return PAUSE if outcome[0] is None else self._program.calls[outcome[0]], outcome[1]
        if isinstance(outcome, str):
            self.declined, self.reason = outcome, _REASONS.get(outcome, DuckDbReason.VALUE)
            raise RestartInDuckDB
        self.found = Found(outcome, self.execution.found_rows)
        return None

    def answer(self, result: Value | list[Row], work: int) -> None:
        """Pass on a function's value, or its list of rows."""
        self.execution.answer(result if type(result) is list else [(result,)], work)

"""Runs a row program: opens its tables, answers its requests, and moves a long execution to a worker thread.

`try_run` returns None if DuckDB must run the query instead. The attempt has then left no warning or effect behind.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace

from aurora_mysql.catalog.model import Table
from aurora_mysql.core._native import Execution, MissedPages, PacketEncoder
from aurora_mysql.engine.client_session import note_duckdb_reason
from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.engine.rowstore.lookup import NotLoadedError, TableView
from aurora_mysql.engine.rowstore.page_waits import fetch_pages
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.read_view import hold_view, may_have_mixed_states
from aurora_mysql.engine.transaction.row_reads import duplicates_of, open_table, read_row
from aurora_mysql.engine.transaction.statement_view import StatementView
from aurora_mysql.engine.transaction.table_loads import require_in_row_store
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import unsupported
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, RestartInDuckDB, Run
from aurora_mysql.sql.context.named_locks import release_lock
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.rows.attempt import CALL_WORK, PAUSE, WAITING_WORK, Attempt, Found
from aurora_mysql.sql.lower.rows.program import Requested, RowProgram, TableUse
from aurora_mysql.sql.parse.samples import PackedParams, get_list_work
from aurora_mysql.sql.result import Value

#: DuckDB scans a larger table faster.
MAX_SCANNED_ROWS = 3000
#: DuckDB needs about this much memory to sort a typical row.
_SORTED_ROW_BYTES = 512
#: A query with an inverted index or a stored function may do this much work, enough for about 100,000 short rows.
_MAX_TERM_WORK = 30_000_000
#: One instruction sorts a whole list. For lists with more work, that would block the event loop for too long.
_MAX_INLINE_LIST_WORK = 3_000_000
#: Such a query returns to a worker thread after its first requests, such as that for the time, which precede the sort.
_EARLY_REQUESTS = 16
_SCANNED_ROW_WORK = 40
#: DuckDB would have to load each value of information_schema again, which is worth this much work.
_CATALOG_VALUE_WORK = 40
#: A query whose functions change state waits until the row store has loaded tables of up to this size.
_MAX_AWAITED_ROWS = 200_000


class EffectsMark:
    """Remembers a session's writes, user variables, named locks and temporary tables, if its query `has_effects`.

    The query can start again after `undo`. As after any rollback, row locks stay and AUTO_INCREMENT values are lost.
    """

    __slots__ = ("_ctx", "_mark", "_named_locks", "_temporary", "_tx", "_variables")

    def __init__(self, run: Run, *, has_effects: bool) -> None:
        self._ctx, self._tx = run.ctx, run.tx if has_effects else None
        if self._tx is not None:
            self._mark, self._variables = self._tx.statement_mark(), run.ctx.user_variables.copy()
            self._named_locks, self._temporary = run.ctx.named_locks.copy(), set(run.ctx.temporary.tables)

    async def undo(self) -> None:
        if self._tx is not None:
            self._ctx.user_variables.restore(self._variables)
            for name in (Counter(self._ctx.named_locks) - Counter(self._named_locks)).elements():
                release_lock(self._tx.engine, self._ctx, name)
            await self._tx.go_back_to(self._mark)
            for key in self._ctx.temporary.tables.keys() - self._temporary:
                self._ctx.temporary.remove(key)


class RowRun:
    """An execution without locks, which the caller must close.

    It starts on the event loop. After a pause it continues on a worker thread, in steps of some milliseconds, between
    which KILL and a time limit can end it. A read view meanwhile keeps the row store from forgetting its snapshot.
    """

    def __init__(
        self, program: RowProgram, attempt: Attempt, tx: Transaction, *, stored_tables: int, view: StatementView | None
    ) -> None:
        self._view = view
        self.program, self.attempt, self.execution = program, attempt, attempt.execution
        self.ctx, self.tx, self._stored_tables = attempt.run.ctx, tx, stored_tables
        self._start_lsn, self._warning_count = tx.engine.collector.lsn, len(self.ctx.warnings)
        self._fetched, self._owns_view, self._held_view = 0, False, tx.handle.holds_view
        self._effects = EffectsMark(attempt.run, has_effects=program.has_effects)

    async def advance(self) -> None:
        """Run until the attempt has found all rows, or has a batch of packets. Raises RestartInDuckDB."""
        attempt, tx, time_slice = self.attempt, self.tx, TimeSlice(self.ctx)
        worker_steps = _EARLY_REQUESTS if get_list_work(attempt.run.params) > _MAX_INLINE_LIST_WORK else 0
        request: tuple[Requested, Row] | None = PAUSE, ()
        if attempt.has_packets:
            request = await attempt.step_on_worker()
        elif not worker_steps:
            request = attempt.step()
        if self._stored_tables and not self.execution.is_finished and not tx.snapshot_lsn:
            tx.handle.open_view()  # at `_start_lsn`, because nothing has collected since
            self._owns_view = True
        while request is not None:
            target, arguments = request
            if target is PAUSE:
                # A worker thread waits for the disk, but not for the chunk store.
                if isinstance(pages := next(iter(arguments), None), MissedPages) and pages.is_remote:
                    await fetch_pages(tx.engine.executor, pages, self.ctx)
                    request = attempt.step()
                    continue
                request = await attempt.step_on_worker()
                continue
            if isinstance(target, Table):
                row, self._fetched = await read_row(tx, target, arguments, self._view), self._fetched + 1
                rows = () if row is None else duplicates_of(tx, target, arguments) or (row,)
                self.execution.answer(rows, CALL_WORK if target.temporary else WAITING_WORK)
            elif isinstance(target, PythonFunction) and target.reads_catalog:
                loaded = await target.call(attempt.run)
                self.execution.allow_list_work(WAITING_WORK + _CATALOG_VALUE_WORK * sum(map(len, loaded)))
                self.execution.answer(loaded, CALL_WORK)
            else:
                assert isinstance(target, PythonFunction)
                await attempt.call(target, arguments)
            if time_slice.is_over():
                await time_slice.yield_now()
            worker_steps -= 1
            request = (PAUSE, ()) if worker_steps > 0 else attempt.step()
        # A program that fetches rows has halted before its first batch, so it needs only one check.
        fetched, self._fetched = self._fetched, 0
        if fetched and fetched + self._stored_tables > 1 and may_have_mixed_states(tx, self._start_lsn, self._view):
            raise RestartInDuckDB

    async def give_up(self) -> None:
        """Remove the warnings and effects, and record why DuckDB runs the query."""
        del self.ctx.warnings[self._warning_count :]
        await self._effects.undo()
        note_duckdb_reason(self.ctx, self.attempt.reason)

    def share_view(self) -> None:
        """Make DuckDB's queries read the state that this execution has read, until it is closed."""
        self.tx.handle.holds_view |= self._owns_view

    def close(self) -> None:
        if self._owns_view:
            self._owns_view, self.tx.handle.holds_view = False, self._held_view
            self.tx.handle.end_view()
            self.tx.engine.read_views.release_ended((self.tx.id,))


async def start_run(
    program: RowProgram,
    ctx: SessionContext,
    tx: Transaction,
    params: Sequence[Value],
    *,
    latest: bool = False,
    encoder: PacketEncoder | None = None,
    view: StatementView | None = None,
) -> RowRun | None:
    """Open the tables of a program, or return None if DuckDB must run it. Advance the run before anything collects."""
    has_terms = any([use.has_terms for use in program.tables])
    if is_required := needs_exact_calls(program):
        await load_tables(program, tx)
    elif not has_terms and program.native.should_skip():
        note_duckdb_reason(ctx, DuckDbReason.MANY_ROWS)
        return None
    if program.functions or is_required:
        hold_view(tx)
    views: list[TableView | None] = []
    list_work = get_list_work(params)
    may_scan = (encoder is not None and _is_large_dump(program, tx)) or _outweighs_scans(list_work, program, tx)
    for use in program.tables:
        views.append(await open_for_program(tx, use, latest=latest, may_scan=may_scan or is_required, view=view))
        if views[-1] is None and (latest or not use.is_fetched):
            return None
    # DuckDB may have to finish a stream, so both executors must use the statement's time.
    run, lsn = Run(ctx, tx, params), tx.engine.visible_lsn
    attempt = Attempt(program, run, list_literals(params), views, lsn, has_own_clock=encoder is None)
    if view is not None:
        attempt.execution.read_at(view.position)
    # A table may have left the row store while a later one was loaded.
    stored_tables = sum([one is not None and one.stored.readable is not None for one in views])
    has_budget = 0 < stored_tables == len(views) and not has_terms
    if encoder is not None:
        attempt.execution.encode_with(
            encoder, ctx.activity.wire_format == "binary", has_budget and program.is_repeatable
        )
    # Calls with effects take longer than finding their rows, and DuckDB would have to repeat them.
    if has_budget and not program.has_effects:
        attempt.execution.start_budget()
        if list_work:
            attempt.execution.allow_list_work(list_work)
    if has_terms or program.functions or is_required:
        attempt.execution.set_work_limit(_MAX_TERM_WORK)
    return RowRun(program, attempt, tx, stored_tables=stored_tables, view=view)


def needs_exact_calls(program: RowProgram) -> bool:
    """Return True if a function changes state. DuckDB might call it more or less often than MySQL does."""
    is_required = program.has_effects and any(
        isinstance(one, PythonFunction) and one.is_required for one in program.calls
    )
    return is_required or any([site.changes_state for site in program.functions])


async def load_tables(program: RowProgram, tx: Transaction) -> None:
    """Wait until the row store has the program's tables, except for very large ones. Raises 1317."""
    engine = tx.engine
    for use in program.tables:
        await tx.use_table(use.table)
        if (stored := engine.row_store.table(use.table.id)) is None or stored.readable is not None:
            continue
        if await engine.table_sizes.rows(use.table) <= _MAX_AWAITED_ROWS:
            await require_in_row_store(tx, use.table)


def _count_stored_rows(use: TableUse, tx: Transaction) -> int:
    stored = tx.engine.row_store.table(use.table.id)
    return 0 if stored is None or stored.copy is None else stored.copy.rows


def _outweighs_scans(list_work: int, program: RowProgram, tx: Transaction) -> bool:
    """Return True if passing a query's lists to DuckDB takes longer than scanning its tables in the row store."""
    return list_work > 0 and list_work > _SCANNED_ROW_WORK * sum(_count_stored_rows(use, tx) for use in program.tables)


def _is_large_dump(program: RowProgram, tx: Transaction) -> bool:
    """Return True if the row store has a query's rows in order, and DuckDB would have to sort them on disk."""
    if not program.is_dump or len(program.tables) != 1:
        return False
    use = program.tables[0]
    row_bytes = max(tx.engine.table_sizes.estimate_row_bytes(use.table), _SORTED_ROW_BYTES)
    return _count_stored_rows(use, tx) * row_bytes > tx.engine.options.memory_limit_bytes


async def try_run(
    program: RowProgram | None,
    ctx: SessionContext,
    tx: Transaction,
    params: Sequence[Value],
    *,
    latest: bool = False,
    observe: Callable[[Execution], None] | None = None,
    view: StatementView | None = None,
) -> Found | None:
    """Run a program as a plain read, through `view`, or on the `latest` rows. `observe` gets the new execution."""
    if program is None or (run := await start_run(program, ctx, tx, params, latest=latest, view=view)) is None:
        return None
    if observe is not None:
        observe(run.execution)
    try:
        await run.advance()
    except RestartInDuckDB:
        await run.give_up()
        return None
    finally:
        run.close()
    return run.attempt.found


async def compute_waiting(program: RowProgram, inputs: Row, run: Run) -> Value:
    """Return the value of a program without tables. Raises RestartInDuckDB for a rare value, and MySQLError."""
    attempt = Attempt(program, run, inputs, has_own_clock=False)
    effects = EffectsMark(run, has_effects=program.has_effects)
    try:
        while (request := attempt.step()) is not None:
            assert isinstance(request[0], PythonFunction)
            await attempt.call(request[0], request[1])
    except RestartInDuckDB:
        await effects.undo()
        raise
    return attempt.found.rows[0][0]


async def run_stateful(program: RowProgram, run: Run, inputs: Row = ()) -> Found:
    """Run a program with effects and without tables, which must not start again. `inputs` follow the literals."""
    attempt = Attempt(program, run, list_literals(run.params) + inputs, has_own_clock=False)
    attempt.execution.set_work_limit(None)
    time_slice = TimeSlice(run.ctx)
    while True:
        try:
            while (request := attempt.step()) is not None:
                assert isinstance(request[0], PythonFunction)
                await attempt.call(request[0], request[1])
                if time_slice.is_over():
                    await time_slice.yield_now()
            return attempt.found
        except RestartInDuckDB:
            if not attempt.execution.recover():
                raise unsupported("this value in a statement that assigns user variables") from None


async def predict_duckdb_reason(
    program: RowProgram | None, ctx: SessionContext, tx: Transaction
) -> DuckDbReason | None:
    """Return why DuckDB would run a query now, as far as that is known without running it."""
    if program is None:
        return DuckDbReason.QUERY_FORM if ctx.settings.aurora_memory_plans else DuckDbReason.SESSION_STATE
    may_scan = _is_large_dump(program, tx)
    for use in program.tables:
        if await open_for_program(tx, use, latest=True, may_scan=may_scan) is None and not use.is_fetched:
            return DuckDbReason.FULL_SCAN if use.is_scanned else DuckDbReason.NOT_IN_ROW_STORE
    return None


def list_literals(params: Sequence[Value]) -> Row:
    """Return the values of a query's first registers. Only DuckDB reads the tuples of nested calls."""
    values = [None if value.__class__ is tuple else value for value in params]
    for start, units in params.packed.items() if isinstance(params, PackedParams) else ():
        values[start] = units
    return tuple(values)


async def open_for_program(
    tx: Transaction, use: TableUse, *, latest: bool, may_scan: bool = False, view: StatementView | None = None
) -> TableView | None:
    """Return a table of a program, unless the row store lacks it. Without `may_scan`, only a small one is scanned."""
    if use.scanned_instead:
        others = [await open_for_program(tx, TableUse(one, True), latest=latest) for one in use.scanned_instead]
        use = replace(use, is_scanned=not all(others))
    is_scanned = use.is_scanned and not may_scan
    try:
        opened = await open_table(tx, use.table, latest=latest, only_if_small=use.is_scanned, view=view)
    except NotLoadedError:
        return None
    if (
        is_scanned
        and opened is not None
        and opened.stored.copy is not None
        and opened.stored.copy.rows > MAX_SCANNED_ROWS
    ):
        note_duckdb_reason(tx.ctx, DuckDbReason.FULL_SCAN)
        return None
    return opened

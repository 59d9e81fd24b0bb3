"""Run a plan in the session's open transaction or in an autocommit transaction."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Sequence
from functools import partial
from typing import Any

from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.read_view import allow_statement_view, end_statement_view
from aurora_mysql.engine.transaction.transaction import Mark, Transaction
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.context.plan import Plan
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_values import diagnostics
from aurora_mysql.sql.parse.statement_kinds import QUERY_TYPES
from aurora_mysql.sql.result import (
    Consume,
    EncodedResult,
    LocalInfile,
    Ok,
    Result,
    ResultSet,
    Value,
)
from aurora_mysql.sql.run.row_query import RowQuery
from aurora_mysql.sql.statements.admin.action import ActionPlan
from aurora_mysql.sql.statements.select.assigning_query import AssigningQuery
from aurora_mysql.sql.statements.select.select_plan import SelectPlan
from aurora_mysql.sql.statements.transactions import statements
from aurora_mysql.util.closing_stream import ClosingStream, close

#: The values of character_set_results for which the session takes rows that are encoded as UTF-8.
_PACKED_CHARSETS = (None, "utf8mb4", "utf8mb3", "utf8", "binary")


async def run_plan(
    services: InstanceServices, ctx: SessionContext, plan: Plan, params: Sequence[Value], text: str = ""
) -> Result:
    """Run a plan in the session's transaction, or in one that ends with the statement or its last streamed row.

    A schema change needs its `text` for the binary log.

    Raises:
        StalePlanError: a table changed while the statement waited for its lock; nothing was done.
        MySQLError: the error for the client; the statement has changed nothing.
    """
    if not services.engine.is_writer and writes_stored_tables(plan, ctx):
        raise mysql_error(ER.READ_ONLY_MODE)
    if plan.writes:
        ctx.statement.cancel_time_limit()  # WITH may begin a write
        await _wait_for_global_read_lock(services.engine, ctx)
        # read_only exempts the control of replication, which only the engine can tell apart.
        if not ctx.temporary.tables and not isinstance(plan, ActionPlan):
            services.engine.check_write(ctx)
    if plan.is_ddl:
        if ctx.draft is None:
            await statements.commit(ctx)
        ctx.ddl.text = text
        try:
            return await plan.run(ctx, None, params)
        finally:
            ctx.ddl.text = ""
    if plan.writes or ctx.diagnostics is not None:
        diagnostics(ctx).strict = _is_strict(plan, ctx)
    if not plan.needs_transaction:
        return await plan.run(ctx, ctx.transaction, params)
    if ctx.transaction is None and not ctx.autocommit:
        return await _run_in_new_transaction(services, ctx, plan, params)
    if ctx.transaction is not None:
        return await _run_in_transaction(services, ctx, ctx.transaction, plan, params)
    return await _run_autocommit(services, ctx, plan, params)


def check_nested_plan(services: InstanceServices, ctx: SessionContext, tx: Transaction, plan: Plan) -> None:
    """Raise 1422, 1836 or 1792 if a function or a trigger may not run `plan` inside `tx`."""
    if plan.is_ddl:
        raise mysql_error(ER.COMMIT_NOT_ALLOWED_IN_SF_OR_TRG)
    if writes_stored_tables(plan, ctx):
        # The statement that calls a stored function may be a SELECT, which skipped these checks.
        if not services.engine.is_writer:
            raise mysql_error(ER.READ_ONLY_MODE)
        if tx.read_only:
            raise mysql_error(ER.CANT_EXECUTE_IN_READ_ONLY_TRANSACTION)


async def run_nested_plan(ctx: SessionContext, tx: Transaction, plan: Plan, params: Sequence[Value]) -> Result:
    """Run a statement of a function or trigger atomically. Its strictness doesn't depend on the calling statement."""
    session = diagnostics(ctx)
    savepoint = tx.statement_mark()
    before, session.strict = session.strict, _is_strict(plan, ctx)
    try:
        return await plan.run(ctx, tx, params)
    except BaseException:
        tx.rollback_to_mark(savepoint)
        raise
    finally:
        session.strict = before


def _is_strict(plan: Plan, ctx: SessionContext) -> bool:
    return plan.writes and ctx.settings.strict and not getattr(plan, "ignore", False)


def writes_stored_tables(plan: Plan, ctx: SessionContext) -> bool:
    """Return True if `plan` is known to write more than temporary tables, which readers and read-only transactions
    allow. For a session that has such tables, the engine checks each table that is written."""
    return plan.writes and (not ctx.temporary.tables or isinstance(plan, ActionPlan))


async def _wait_for_global_read_lock(engine: Engine, ctx: SessionContext) -> None:
    """Make a write wait while another session holds the global read lock. Raises 1223 if this session holds it."""
    if not engine.global_read_lock.is_requested or (ctx.table_locks and not engine.global_read_lock.is_held_by(ctx)):
        return  # a WRITE table lock predates the global read lock; without one, the write is rejected anyway
    owner = engine.locks.create_owner(ctx) if ctx.transaction is None else ctx.transaction.owner
    await engine.global_read_lock.wait_until_unlocked(owner, engine.get_metadata_timeout_s(ctx))


async def _run_in_new_transaction(
    services: InstanceServices, ctx: SessionContext, plan: Plan, params: Sequence[Value]
) -> Result:
    """Begin a transaction because autocommit is off. As in MySQL, a query without tables doesn't leave it open."""
    modes = ctx.next_isolation, ctx.next_read_only
    statements.begin(services, ctx)
    transaction = ctx.transaction
    assert transaction is not None
    result = await _run_in_transaction(services, ctx, transaction, plan, params)
    is_complete = not (isinstance(result, ResultSet | EncodedResult) and isinstance(result.rows, AsyncIterator))
    query = plan.query if isinstance(plan, AssigningQuery) else plan
    has_program = isinstance(query, RowQuery) or (isinstance(query, SelectPlan) and query.into_program is not None)
    if has_program and is_complete and not (transaction.uses_tables or ctx.temporary.tables):
        await statements.rollback(ctx)
        ctx.next_isolation, ctx.next_read_only = modes
    return result


async def _run_in_transaction(
    services: InstanceServices, ctx: SessionContext, transaction: Transaction, plan: Plan, params: Sequence[Value]
) -> Result:
    """Run one statement atomically inside an open transaction."""
    if transaction.read_only and writes_stored_tables(plan, ctx):
        raise mysql_error(ER.CANT_EXECUTE_IN_READ_ONLY_TRANSACTION)
    savepoint = transaction.statement_mark()
    result: Result | None = None
    if not plan.writes:
        allow_statement_view(transaction)
    try:
        result = await _start_plan(plan, ctx, transaction, params)
        if isinstance(result, LocalInfile):
            result.abandon = partial(_undo_load, transaction, savepoint)
        return result
    except MySQLError as error:
        if (error.errno == ER.LOCK_DEADLOCK and not ctx.survives_deadlocks) or (
            error.errno == ER.LOCK_WAIT_TIMEOUT and rolls_back_on_timeout(services, ctx)
        ):
            await statements.abort(services, ctx, error)
        else:
            await transaction.go_back_to(savepoint)
        raise
    except BaseException:
        transaction.rollback_to_mark(savepoint)
        raise
    finally:
        ctx.call_stack.locks_program_reads = False
        _end_statement_view(transaction, result)


def _end_statement_view(transaction: Transaction, result: Result | None) -> None:
    """End the read view of a statement at READ COMMITTED. A streamed result keeps its cursor until it is closed."""
    snapshots = end_statement_view(transaction)
    if not snapshots:
        return
    if not isinstance(result, ResultSet | EncodedResult) or not isinstance(result.rows, AsyncIterator):
        transaction.engine.read_views.release(snapshots)
        return
    rows: AsyncIterator[Any] = result.rows

    async def release() -> None:
        transaction.engine.read_views.release(snapshots)

    result.rows = ClosingStream(rows, release)


def rolls_back_on_timeout(services: InstanceServices, ctx: SessionContext) -> bool:
    return bool(services.variables.get("innodb_rollback_on_timeout", ctx))


async def _run_autocommit(
    services: InstanceServices, ctx: SessionContext, plan: Plan, params: Sequence[Value]
) -> Result:
    read_only = statements.read_only_of(services, ctx)
    if read_only and writes_stored_tables(plan, ctx):
        raise mysql_error(ER.CANT_EXECUTE_IN_READ_ONLY_TRANSACTION)
    isolation = statements.isolation_of(services, ctx)
    transaction = services.engine.begin(ctx, isolation=isolation, read_only=read_only, autocommit=True)
    try:
        result = await _start_plan(plan, ctx, transaction, params)
        if transaction.uses_tables:
            # SET TRANSACTION applies to the next transaction, and a statement without tables doesn't count as one.
            ctx.next_isolation = ctx.next_read_only = None
        if isinstance(result, ResultSet | EncodedResult) and isinstance(result.rows, AsyncIterator):
            rows: AsyncIterator[Any] = result.rows
            result.rows = ClosingStream(_stream_and_commit(rows, transaction), partial(_end_query, rows, transaction))
            return result
        if isinstance(result, LocalInfile):
            result.consume = partial(_load_and_commit, result.consume, transaction)
            result.abandon = transaction.rollback
            return result
        await _commit_statement(ctx, transaction)
        return result
    except BaseException:
        await transaction.rollback()
        raise
    finally:
        ctx.call_stack.locks_program_reads = False


async def _commit_statement(ctx: SessionContext, transaction: Transaction) -> None:
    """Commit an autocommit statement. Neither the time limit nor KILL may then fail a query that has written."""
    if transaction.has_writes:
        ctx.statement.cancel_time_limit()
    running = ctx.statement.running
    has_committed = await transaction.commit()
    if has_committed and running is not None and running.type in QUERY_TYPES and not ctx.call_stack.programs:
        running.has_committed, ctx.kill_query = True, False


def _start_plan(plan: Plan, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Awaitable[Result]:
    ctx.call_stack.locks_program_reads = plan.writes and tx.locks_sources
    if ctx.activity.wire_format and ctx.variables.get("character_set_results") in _PACKED_CHARSETS:
        packed = getattr(plan, "run_packed", None)
        if packed is not None:
            return packed(ctx, tx, params)  # type: ignore[no-any-return]
    return plan.run(ctx, tx, params)


async def _stream_and_commit[Batch](rows: AsyncIterator[Batch], transaction: Transaction) -> AsyncIterator[Batch]:
    """Yield the rows of an autocommit query, then commit, because stored functions may have written."""
    async for batch in rows:
        yield batch
    await transaction.commit()


async def _end_query[Batch](rows: AsyncIterator[Batch], transaction: Transaction) -> None:
    """Close the rows of an autocommit query, and then end its transaction."""
    try:
        await close(rows)
    finally:
        await transaction.rollback()


async def _undo_load(transaction: Transaction, savepoint: Mark) -> None:
    """Undo a failed LOAD DATA LOCAL, and leave the transaction open."""
    if transaction.active:
        await transaction.go_back_to(savepoint)


async def _load_and_commit(consume: Consume, transaction: Transaction, data: bytes | None) -> Ok | None:
    """Pass `data` to LOAD DATA LOCAL, and commit after the end of the file."""
    done = await consume(data)
    if done is not None:
        await transaction.commit()
    return done

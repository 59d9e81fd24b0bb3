"""Does what surrounds each of a client's statements: counters, diagnostics, the time limit and error translation."""

from __future__ import annotations

import datetime as dt
import logging
from collections.abc import AsyncGenerator
from time import perf_counter

import duckdb

from aurora_mysql.engine.waits import Wait
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.access.privileges import INTERNAL_USER
from aurora_mysql.sql.context.interruption import is_transaction_outcome
from aurora_mysql.sql.context.prepared_statement import StatementSource
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statistics.statement_stats import counter_of
from aurora_mysql.sql.executor.runner import Request, Runner
from aurora_mysql.sql.executor.time_limit import get_time_limit_ms, run_within
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error
from aurora_mysql.sql.parse.statement_kinds import Trait, list_keywords
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.planning.prepared_plans import use_origin_of
from aurora_mysql.sql.result import LocalInfile, Ok, Result
from aurora_mysql.sql.routines.compiled import ProgramRunner
from aurora_mysql.sql.routines.invocation import call
from aurora_mysql.sql.routines.variables import Variables
from aurora_mysql.util.closing_stream import close
from aurora_mysql.util.recursion_limit import stack_overrun_error
from aurora_mysql.util.redaction import statement_prefix

log = logging.getLogger(__name__)

_KEEP_WARNINGS = list_keywords(Trait.KEEPS_WARNINGS)


async def track_statement(
    services: InstanceServices, ctx: SessionContext, runner: Runner, request: Request, text: str
) -> Result:
    """Run a client's statement and record its outcome. Raises MySQLError."""
    keyword = request.keyword
    counter = counter_of(keyword) if request.known is None else request.known.counter
    services.engine.collector.collect()  # counters and GTIDs must include every acknowledged commit
    services.status[counter] += 1
    began_s = perf_counter()
    if ctx.statement.running is not None:
        ctx.statement.running.type = keyword
    ctx.kill_query, ctx.usage.wait = ctx.killed, Wait.CPU
    ctx.statement.start_time = dt.datetime.now(dt.UTC)
    if ctx.warnings and keyword not in _KEEP_WARNINGS:
        ctx.clear_warnings()
    try:
        limit_ms = get_time_limit_ms(ctx, keyword, request.hints)
        work = runner.run(ctx, request)
        result = await (run_within(services, ctx, limit_ms, work) if limit_ms else work)
    except (MySQLError, RecursionError) as failed:
        # Don't bind the error to a local: its traceback holds this frame, and the cycle would retain the statement.
        raise _record_error(ctx, failed) from None
    except TimeoutError:
        services.status["Max_execution_time_exceeded"] += 1
        raise _record_error(ctx, mysql_error(ER.QUERY_TIMEOUT)) from None
    except duckdb.InterruptException:
        raise mysql_error(ER.QUERY_INTERRUPTED) from None
    except duckdb.Error as error:
        log.warning("%s: %s", statement_prefix(text), error)
        raise map_duckdb_error(error) from None
    finally:
        ctx.statement.start_time, ctx.statement.previous_warnings = None, ()
        if ctx.user is not INTERNAL_USER:  # the console's polling would distort the clients' latency
            services.times.record(counter, began_s)
    if not isinstance(result, LocalInfile):
        ctx.row_count = result.affected_rows if isinstance(result, Ok) else -1
        result.warnings = min(len(ctx.warnings), 65535) if keyword not in _KEEP_WARNINGS else 0
    return result


async def track_call(
    runner: ProgramRunner, ctx: SessionContext, statement: Statement, source: StatementSource
) -> AsyncGenerator[Result]:
    """Yield the result sets of a procedure, then its OK."""
    runner.services.engine.collector.collect()  # counters and GTIDs must include every acknowledged commit
    runner.services.status["Com_call_procedure"] += 1
    if ctx.statement.running is not None:
        ctx.statement.running.type = "CALL"
    ctx.kill_query, ctx.activity.wire_format, ctx.usage.wait = ctx.killed, "", Wait.CPU
    ctx.warnings.clear()
    ctx.row_count = 0
    try:
        with use_origin_of(source, runner.services.engine, ctx):
            results = call(runner, statement, Variables(runner, ctx))
            try:
                async for result in results:
                    yield result
            finally:
                await close(results)  # it restores the database that was current inside this block
    except MySQLError as error:
        ctx.warn("Error", error.errno, error.message)
        ctx.row_count = -1
        raise error from None
    ctx.row_count = max(ctx.row_count, 0)
    yield Ok(ctx.row_count, 0, "", min(len(ctx.warnings), 65535))


def _record_error(ctx: SessionContext, failed: MySQLError | RecursionError) -> MySQLError:
    """Record a statement's failure in the diagnostics area and return the error for the client."""
    error = stack_overrun_error() if isinstance(failed, RecursionError) else failed
    if ctx.kill_query and error.errno != ER.QUERY_INTERRUPTED and not is_transaction_outcome(error.errno):
        error = mysql_error(ER.QUERY_INTERRUPTED)
    ctx.warn("Error", error.errno, error.message)
    ctx.row_count = -1
    return error

"""Track a running statement for the process list, the logs and the digests, and enforce its time limit."""

from __future__ import annotations

import asyncio
import datetime as dt
import logging
import time
from collections.abc import Sequence
from types import TracebackType

import duckdb

from aurora_mysql.errors import MySQLError
from aurora_mysql.postgresql.errors import PgError, translate_error
from aurora_mysql.postgresql.lexer import read_keyword
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.session.log_format import LogFormat
from aurora_mysql.sql.context.interruption import is_transaction_outcome
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_record import StatementShape
from aurora_mysql.sql.context.statistics.statement_stats import counter_of
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error

log = logging.getLogger(__name__)

_MAX_SHOWN_CHARS = 4096
_PLAIN_FORMAT = LogFormat()
#: The audit log and the counters classify statements by MySQL's keywords.
_MYSQL_KEYWORDS = {"END": "COMMIT", "ABORT": "ROLLBACK", "COPY": "LOAD", "COMMENT": "ALTER"}


def make_shape(keyword: str, param_types: Sequence[int] = ()) -> StatementShape:
    return StatementShape(_MYSQL_KEYWORDS.get(keyword, keyword), dialect=LogFormat(param_types))


def convert_exception(error: Exception) -> PgError:
    if isinstance(error, PgError):
        return error
    if isinstance(error, MySQLError):
        return translate_error(error)
    if isinstance(error, duckdb.Error):
        return translate_error(map_duckdb_error(error))
    if isinstance(error, RecursionError):
        return PgError("54001", "stack depth limit exceeded", hint="Simplify the statement.")
    log.error("a PostgreSQL session failed", exc_info=error)
    return PgError("XX000", "internal error", hint="The instance's log has the details.")


class Recording:
    """A context manager around one step of a statement, which raises every failure as PgError.

    A step produces a record if it fails or has been given a `shape`, so preparing and fetching usually produce none.
    """

    def __init__(
        self, services: InstanceServices, ctx: SessionContext, sql: str, params: Parameters | None, timeout_s: float
    ) -> None:
        self._services, self._ctx, self._sql = services, ctx, sql
        self.shape: StatementShape | None = None
        self._reason = "user request"
        self._timer = asyncio.get_running_loop().call_later(timeout_s, self._time_out) if timeout_s else None
        ctx.activity.command, ctx.activity.state = "Query" if params is None else "Execute", "executing"
        ctx.activity.info = _PLAIN_FORMAT.format_text(sql[:_MAX_SHOWN_CHARS], (), 0)
        ctx.activity.command_started_s, ctx.statement.start_time = time.time(), dt.datetime.now(dt.UTC)
        ctx.warnings.clear()
        self.running = services.statements.begin(ctx, ctx.activity.command, sql, params or ())
        self.running.dialect = _PLAIN_FORMAT

    def __enter__(self) -> Recording:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: TracebackType | None) -> None:
        if self._timer is not None:
            self._timer.cancel()
        failure = self._convert(error) if isinstance(error, Exception) else None
        if failure is not None:
            self.running.errno = failure.errno
            self.shape = self.shape or make_shape(read_keyword(self._sql))
        if self.shape is not None:
            self._publish(self.shape)
        ctx = self._ctx
        ctx.activity.command, ctx.activity.state, ctx.activity.command_started_s = "Sleep", "", time.time()
        ctx.statement.running = ctx.activity.info = ctx.statement.start_time = None
        if failure is not None and failure is not error:
            raise failure from None

    def _convert(self, error: Exception) -> PgError:
        if isinstance(error, ConnectionError):
            return PgError("08006", "connection to client lost").as_fatal()
        is_fatal = isinstance(error, PgError) and error.is_fatal
        is_outcome = isinstance(error, PgError | MySQLError) and is_transaction_outcome(error.errno)
        if self._ctx.kill_query and not (is_fatal or is_outcome):
            return PgError("57014", f"canceling statement due to {self._reason}")
        return convert_exception(error)

    def _publish(self, shape: StatementShape) -> None:
        services, running = self._services, self.running
        services.status["Questions"] += 1
        if not running.type:  # otherwise the executor has counted the MySQL statement that did the work
            counter = counter_of(shape.type)
            services.status[counter] += 1
            services.times.record(counter, running.began_s)
        running.sql, running.shape, self._ctx.statement.running = self._sql, shape, running
        services.statements.end(self._ctx)

    def _time_out(self) -> None:
        self._reason = "statement timeout"
        self._ctx.interrupt(whole_connection=False)

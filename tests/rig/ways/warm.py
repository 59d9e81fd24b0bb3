"""Sessions that repeat each statement until the native core runs it, or until it is clear that the core won't.

They need a server in this process.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

import pymysql
from pymysql.constants import COMMAND

from aurora_mysql.sql.context.fallback_reasons import PythonReason
from tests.rig.observation import Observation, record_warnings
from tests.rig.servers import Session
from tests.rig.ways.binary_protocol import Parameter, execute, prepare
from tests.rig.ways.sessions import CachedPath, needs_literal_dates, with_parameters
from tests.support.local_server import LocalServer

_MAX_REPEATS = 5
#: Another execution may be native after one of these.
_TRANSIENT_REASONS = frozenset(
    (
        PythonReason.WARM_UP,
        PythonReason.NOT_IN_ROW_STORE,
        PythonReason.JUST_LEFT_CORE,
        PythonReason.INSTANCE_STATE,
    )
)


class _Execution(NamedTuple):
    answer: Observation
    is_native: bool
    reasons: set[PythonReason]


class WarmPath(CachedPath):
    """Answers with a statement's warm execution. `sent` and `native` count the statements by their first keyword.

    A write is first repeated in transactions that are rolled back, if that consumes no generated ids. `cold_answers`
    has the answer of each statement's first execution.
    """

    def __init__(self, server: LocalServer) -> None:
        Session.__init__(self, f"127.0.0.1:{server.port}", "admin", "")
        self._server = server
        self.sent, self.native = Counter[str](), Counter[str]()
        self.cold_answers: list[Observation] = []
        self._first_answer: Observation | None = None
        self._begin()

    def run(self, sql: str) -> Observation:
        self._first_answer = None
        answer = super().run(sql)
        self.cold_answers.append(self._first_answer or answer)
        return answer

    def _send(self, sql: str) -> Observation:
        return self._send_warm(sql, partial(self._send_unchanged, sql))

    def _send_warm(self, sql: str, send: Callable[[], Observation]) -> Observation:
        if self._effects.only_reads(sql):
            execution = self._repeat(partial(self._measure, send))
        else:
            if self._effects.only_writes_rows(sql) and self._commits_each and self._leaves_no_trace(sql):
                self._repeat(partial(self._rehearse, send))
            execution = self._measure(send)
        keyword = sql.split(None, 1)[0].upper()
        self.sent[keyword] += 1
        self.native[keyword] += execution.is_native
        return execution.answer

    def _repeat(self, run: Callable[[], _Execution]) -> _Execution:
        for _ in range(_MAX_REPEATS):
            execution = run()
            if PythonReason.LITERAL in execution.reasons:
                # The core has this statement with an earlier case's literals, and compiles a statement only once.
                self._server.call(self._server.services.run_inner._native_caches.clear)
            elif execution.is_native or execution.reasons.isdisjoint(_TRANSIENT_REASONS):
                break
        return execution

    def _rehearse(self, send: Callable[[], Observation]) -> _Execution:
        self._send_unchanged("BEGIN")
        execution = self._measure(send)
        self._send_unchanged("ROLLBACK")
        return execution

    def _measure(self, send: Callable[[], Observation]) -> _Execution:
        native_before, before = self._server.call(self._read_counts)
        answer = send()
        self._first_answer = self._first_answer or answer
        native_after, after = self._server.call(self._read_counts)
        return _Execution(answer, native_after > native_before, {name for name in after if after[name] > before[name]})

    def _read_counts(self) -> tuple[int, dict[PythonReason, int]]:
        services = self._server.services
        services.statements.flush()
        return services.status["Aurora_native_statements"], dict(services.statements.python_counts)


class WarmPreparedPath(WarmPath):
    """Does the same over the binary protocol, with parameters in place of the literals."""

    def _send(self, sql: str) -> Observation:
        if not (self._effects.only_reads(sql) or self._effects.only_writes_rows(sql)):
            return super()._send(sql)
        text, values = with_parameters(sql)
        try:
            number = prepare(self.connection, text)
        except pymysql.MySQLError as error:
            return Observation(error=error.args[0])
        try:
            answer = self._send_warm(sql, partial(self._execute, number, values))
        finally:
            self.connection._execute_command(COMMAND.COM_STMT_CLOSE, number)
        if values and needs_literal_dates(answer, reads=self._effects.only_reads(sql)):
            return self._send_unchanged(sql)
        return answer

    def _execute(self, number: bytes, values: Sequence[Parameter]) -> Observation:
        try:
            answer, has_warnings = execute(self.connection, number, values)
        except pymysql.MySQLError as error:
            return Observation(error=error.args[0])
        if has_warnings:
            record_warnings(self.connection, answer)
        return answer

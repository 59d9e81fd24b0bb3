"""Run statements with extreme values on both executors, and report those that harm the server or give error 1815."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from random import Random

import pymysql

from tests.support.extremes.server import Limits, WatchedServer
from tests.support.extremes.statements import Case, Generator, list_fillings, list_setup

#: Each case runs with one of these settings. The first stores the most values.
SETTINGS = (
    "sql_mode = 'ALLOW_INVALID_DATES', time_zone = '+00:00'",
    "sql_mode = '', time_zone = 'Europe/Berlin'",
    "sql_mode = DEFAULT, time_zone = '-12:30'",
)
#: The first execution plans a statement, the second compiles it for the core, and the third runs there.
_WARM_EXECUTIONS = 3
_INTERNAL_ERROR = 1815
#: The client's own errors, such as a lost connection or a malformed packet.
_CLIENT_ERRORS = range(2000, 3000)
_READ_TIMEOUT_S = 150


@dataclass(frozen=True, slots=True)
class Finding:
    template: str
    settings: str
    sql: str
    fault: str

    def __str__(self) -> str:
        return f"SET {self.settings};\n{self.sql};\n-- {self.fault}"


class Tester:
    """Runs the rounds of one seed. It replaces a server that a statement has ended."""

    __test__ = False

    def __init__(self, path: Path, seed: int, limits: Limits = Limits()) -> None:
        self._paths = (path / f"server-{number}" for number in count())
        self._seed, self._limits, self._random = seed, limits, Random(seed)
        self._generator = Generator(self._random)
        #: The number of statements by their error, which is 0 for a result.
        self.outcomes = Counter[int]()
        self._start()

    def _start(self) -> None:
        self.server = WatchedServer(next(self._paths), self._limits)
        self._connections: dict[str, pymysql.Connection] = {}
        with self._connect(SETTINGS[0]).cursor() as cursor:
            for sql in (*list_setup(), *list_fillings(Random(self._seed))):
                cursor.execute(sql)

    def _connect(self, settings: str) -> pymysql.Connection:
        if settings not in self._connections:
            self._connections[settings] = pymysql.connect(
                host="127.0.0.1", port=self.server.port, user="admin", database="d", autocommit=True, ssl_disabled=True,
                init_command=f"SET {settings}", read_timeout=_READ_TIMEOUT_S, use_unicode=False, conv={},
            )  # fmt: skip
        return self._connections[settings]

    def run_round(self, only: str = "", duckdb_step: int = 1) -> Iterator[Finding]:
        """Run each template whose text matches `only`, and yield the first fault of each case on each executor.

        The row executor gets every case, and DuckDB one in `duckdb_step`.
        """
        for number, case in enumerate(self._generator.make_round(only)):
            chosen = self._random.choice(SETTINGS)
            # The time zone decides which opcodes compute the bounds of a search for a TIMESTAMP.
            for settings in SETTINGS if "c_timestamp BETWEEN" in case.template else [chosen]:
                yield from self.run_case(case, settings, in_duckdb=number % duckdb_step == 0)

    def run_case(self, case: Case, settings: str, *, in_duckdb: bool = True) -> Iterator[Finding]:
        warm = (case.statements * _WARM_EXECUTIONS)[: max(len(case.statements), _WARM_EXECUTIONS)]
        for uses_rows, statements in (("ON", warm), ("OFF", case.statements if in_duckdb else ())):
            session = f"{settings}, aurora_memory_plans = {uses_rows}"
            for sql in statements:
                if fault := self._find_fault(session, sql):
                    yield Finding(case.template, session, sql, fault)
                    break

    def _find_fault(self, settings: str, sql: str) -> str:
        errno, message = 0, ""
        with self.server.measure(), self._connect(settings).cursor() as cursor:
            try:
                cursor.execute(sql)
            except pymysql.MySQLError as error:
                errno, message = error.args[0], str(error)
        self.outcomes[errno] += 1
        fault = self.server.take_fault()
        if errno in _CLIENT_ERRORS or fault.startswith("took more"):
            self.close()
            self._start()
        return fault or (message if errno == _INTERNAL_ERROR or errno in _CLIENT_ERRORS else "")

    def close(self) -> None:
        for connection in self._connections.values():
            if connection.open:
                connection.close()
        self.server.close()

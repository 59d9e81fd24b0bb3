"""Send one test's statements to both servers, and classify the answers."""

from __future__ import annotations

import re
from collections import Counter, deque
from dataclasses import dataclass, replace
from pathlib import Path

from tests.rig.observation import format_value
from tests.support.mysql_test import statements
from tests.support.mysql_test.interpreter import Interpreter, Statement, find_test
from tests.support.mysql_test.objects import Objects, find_targets, normalize
from tests.support.mysql_test.parser import ENCODING, ScriptError
from tests.support.mysql_test.report import FileReport, Outcome
from tests.support.mysql_test.rows import Rows, are_equivalent
from tests.support.mysql_test.servers import Answer, Client

EXECUTORS = {"default": (), "duckdb": ("SET aurora_memory_plans = OFF",)}
#: A query reaches the native core only when it is repeated.
_QUERY_RUNS = 3
#: Without this limit, a few loops that fill tables would supply a third of the equal statements.
MAX_COUNTED_PER_LINE = 100
_INTERNAL_ERROR = 1815
#: Tables with more rows are read only after the last of several INSERTs, which avoids quadratic time.
_SMALL_TABLE_ROWS = 100
_REPORTED_ROWS, _REPORTED_VALUE_BYTES = 20, 2000
_REPLAYED_SETTINGS = 1000
_WRITES = ("insert", "replace", "update", "delete", "truncate", "alter", "call")
#: A diverged object can explain another answer, but never these outcomes.
_ALWAYS_COUNTED = (Outcome.LOST, Outcome.INTERNAL)
_EQUAL = (Outcome.EQUAL, Outcome.LOOPED)


def classify_errors(ours: Answer, mysql: Answer) -> Outcome:
    """Compare two answers without their rows."""
    if ours.lost:
        return Outcome.LOST
    if ours.error == mysql.error:
        return Outcome.EQUAL
    if ours.error == _INTERNAL_ERROR:
        return Outcome.INTERNAL
    if ours.error:
        return Outcome.OTHER_ERROR if mysql.error else Outcome.REFUSED
    return Outcome.ACCEPTED_WITH_WARNING if ours.warnings else Outcome.ACCEPTED


def compare_file(folder: Path, name: str, executor: str, ours: Client, mysql: Client) -> FileReport:
    """Run the test `name` on empty servers."""
    ours.reset(*EXECUTORS[executor])
    mysql.reset()
    report = FileReport(name, executor)
    comparison = _Comparison(ours, mysql, report)
    interpreter = Interpreter(folder, comparison.query_for_script)
    try:
        for statement in interpreter.run_file(find_test(folder, name)):
            interpreter.variables["mysql_errno"] = str(comparison.run(statement))
    except ScriptError as error:
        report.script_error = str(error)
    comparison.check_written_tables()
    return report


@dataclass
class _Write:
    """The tables of this write have not been compared yet."""

    statement: Statement
    tables: list[str]
    outcome: Outcome
    volatile: bool


class _Comparison:
    def __init__(self, ours: Client, mysql: Client, report: FileReport) -> None:
        self._ours, self._mysql, self._report = ours, mysql, report
        self._objects = Objects()
        self._settings: deque[str] = deque(maxlen=_REPLAYED_SETTINGS)
        self._runs_by_place: Counter[str] = Counter()
        self._write: _Write | None = None
        self._table_rows: dict[str, int] = {}

    def query_for_script(self, sql: str) -> list[dict[str, str]]:
        """Return MySQL's rows, so that the course of a script doesn't depend on our answers."""
        if statements.is_skipped(sql):
            return []
        answer = self._mysql.run(sql)
        if not statements.is_repeatable(sql):
            self._ours.run(sql)
        return [
            {column: (value or b"").decode(ENCODING) for column, value in zip(answer.columns, row, strict=False)}
            for row in answer.rows
        ]

    def run(self, statement: Statement) -> int:
        """Compare one statement, and return MySQL's error number."""
        sql = statements.adapt(statement.sql)
        if statements.is_skipped(sql):
            self._skip(sql)
            return 0
        statement, executed = replace(statement, sql=sql), self._objects.resolve_execute(sql)
        if not self._can_postpone_check(executed):
            self.check_written_tables()
        diverged = self._objects.uses_diverged(sql)
        volatile = any(map(statements.is_volatile, [sql, *(used.sql for used in self._objects.find_used(sql))]))
        mysql = self._mysql.run(sql)
        if mysql.lost:
            self._skip(executed)
            self._recover()
            return mysql.error
        outcome, ours, run = self._run_ours(sql, executed, mysql, compare_rows=not (diverged or volatile))
        if diverged and outcome not in _ALWAYS_COUNTED:
            outcome = Outcome.DIVERGED
        self._runs_by_place[statement.place] += 1
        if outcome is Outcome.EQUAL and self._runs_by_place[statement.place] > MAX_COUNTED_PER_LINE:
            outcome = Outcome.LOOPED
        self._count(statement, outcome, ours, mysql, run=run)
        if ours.lost:
            self._recover()
        self._track_definitions(executed, ours, mysql)
        self._objects.record_assignments(executed, equal=outcome in _EQUAL and not volatile)
        if tables := self._find_written_tables(executed):
            self._write = _Write(statement, tables, outcome, volatile)
            if outcome not in _EQUAL and not diverged:
                self.check_written_tables()
        return mysql.error

    def _skip(self, sql: str) -> None:
        self._report.counts[Outcome.SKIPPED] += 1
        # Later uses of an object that neither server has created would count as equal errors.
        if statements.find_verb(sql) in ("create", "prepare"):
            self._objects.mark_diverged(sql)

    def _run_ours(self, sql: str, executed: str, mysql: Answer, *, compare_rows: bool) -> tuple[Outcome, Answer, int]:
        """Return the outcome, answer and number of the first run that differs, or else of the last run."""
        repeatable = statements.is_repeatable(executed) and not self._calls_function(executed)

        def ask_mysql(variant: str) -> Rows | None:
            if not repeatable:
                return None
            answer = self._mysql.run(variant)
            self._mysql.run(sql)  # This restores FOUND_ROWS().
            return None if answer.error else answer.rows

        run = 0
        while True:
            run += 1
            ours = self._ours.run(sql)
            outcome = classify_errors(ours, mysql)
            if outcome is Outcome.EQUAL and compare_rows:
                pairs = zip(ours.results, mysql.results, strict=True)
                if len(ours.results) != len(mysql.results) or not all(
                    are_equivalent(executed, found, expected, ask_mysql) for found, expected in pairs
                ):
                    outcome = Outcome.CATALOG if statements.reads_catalog(executed) else Outcome.ROWS
            if outcome is not Outcome.EQUAL or ours.error or not repeatable or run == _QUERY_RUNS:
                return outcome, ours, run

    def _calls_function(self, sql: str) -> bool:
        return any(used.kind == "function" for used in self._objects.find_used(sql))

    def _track_definitions(self, sql: str, ours: Answer, mysql: Answer) -> None:
        verb, (kind, names) = statements.find_verb(sql), find_targets(sql)
        copies_diverged = (
            verb == "create" and kind == "table" and self._objects.uses_diverged(sql.replace(names[0], "", 1))
        )
        if not mysql.error:
            self._objects.record_success(sql)
            if verb in ("set", "use"):
                self._settings.append(sql)
        if bool(ours.error) == bool(mysql.error):
            if copies_diverged and not mysql.error:
                self._objects.mark_diverged(sql)
            return
        if verb == "create" and mysql.error:
            only_ours_exists = not self._objects.find_used(" ".join(names))
        else:
            only_ours_exists = verb == "drop" and not mysql.error
        if only_ours_exists and kind not in ("", "index", "prepare"):
            # Tests reuse a few names, so an object left behind would exclude many later statements.
            dropped = self._ours.run(f"DROP {kind} IF EXISTS {', '.join(names)}")
            if not dropped.error:
                return
        self._objects.mark_diverged(sql)

    def _find_written_tables(self, sql: str) -> list[str]:
        verb = statements.find_verb(sql)
        if verb == "create":
            writes = find_targets(sql)[0] == "table" and bool(re.search(r"(?i)\b(?:select|values|as\s+table)\b", sql))
        else:
            writes = verb in _WRITES or (verb in ("select", "set", "do") and self._calls_function(sql))
        return [used.name for used in self._objects.find_used(sql) if used.kind == "table"] if writes else []

    def _can_postpone_check(self, sql: str) -> bool:
        if self._write is None:
            return True
        tables = self._find_written_tables(sql)
        if not tables:
            return statements.is_query(sql) and statements.reads_diagnostics(sql)
        return (
            statements.find_verb(sql) == "insert"
            and tables == self._write.tables
            and statements.is_volatile(sql) == self._write.volatile
            and any(self._table_rows.get(table, 0) > _SMALL_TABLE_ROWS for table in tables)
        )

    def check_written_tables(self) -> None:
        """Compare the tables of the last write, and change the write's outcome if they differ."""
        write, self._write = self._write, None
        if write is None:
            return
        for table in write.tables:
            # The LIMIT overrides the test's sql_select_limit.
            sql = f"SELECT * FROM {table} LIMIT 1000000000"
            mysql = self._mysql.run(sql)
            if mysql.error:  # For example, LOCK TABLES doesn't name the table.
                continue
            ours = self._ours.run(sql)
            self._table_rows[table] = len(mysql.rows)
            if not ours.error and Counter(ours.rows) == Counter(mysql.rows):
                self._objects.different_rows.discard(normalize(table))
                continue
            self._objects.different_rows.add(normalize(table))
            outcome = classify_errors(ours, mysql) if ours.error else Outcome.ROWS
            if outcome in _ALWAYS_COUNTED or (write.outcome in _EQUAL and not write.volatile):
                self._report.counts[write.outcome] -= 1
                self._count(write.statement, outcome, ours, mysql, stored_in=table)
                write.outcome = outcome
            if ours.lost:
                self._recover()

    def _recover(self) -> None:
        """Replace both sessions, so that both lose their transaction and their temporary tables."""
        for client in (self._ours, self._mysql):
            client.recover()
            for sql in self._settings:
                client.run(sql)

    def _count(self, statement: Statement, outcome: Outcome, ours: Answer, mysql: Answer, **details: object) -> None:
        self._report.counts[outcome] += 1
        if outcome not in (*_EQUAL, Outcome.DIVERGED):
            self._report.differences.append(
                {
                    "outcome": outcome,
                    "place": statement.place,
                    "sql": statement.sql.encode(ENCODING).decode(errors="backslashreplace"),
                    "expected_error": statement.expected_error,
                    "ours": _describe(ours, mysql),
                    "mysql": _describe(mysql, ours),
                    **details,
                }
            )


def _describe(answer: Answer, other: Answer) -> dict[str, object]:
    """Return the error, or the first rows that `other` lacks, or the first rows if it lacks none."""
    if answer.error:
        return {"error": answer.error, "message": answer.message}
    rows = list(Counter(answer.rows) - Counter(other.rows)) or answer.rows
    shown = [[format_value(value and value[:_REPORTED_VALUE_BYTES]) for value in row] for row in rows[:_REPORTED_ROWS]]
    return {"row_count": len(answer.rows), "rows": shown}

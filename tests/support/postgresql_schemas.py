"""Load one application's schema into two PostgreSQL servers, and report the errors and differences of the first."""

from __future__ import annotations

import re
import time
from dataclasses import dataclass, field
from pathlib import Path

import psycopg

from aurora_mysql.postgresql.lexer import read_keyword, split_statements
from tests.support.postgresql import Server

_USER_SCHEMA = "nspname !~ '^pg_|^information_schema$'"
_RELATIONS = "pg_class c JOIN pg_namespace n ON n.oid = relnamespace"
_CATALOG_QUERIES = (
    f"""SELECT 'column', c.oid::regclass::text, relkind::text, rank() OVER (PARTITION BY c.oid ORDER BY attnum),
        attname,
        format_type(atttypid, atttypmod), attnotnull, attidentity::text, attgenerated::text, pg_get_expr(adbin, adrelid)
    FROM {_RELATIONS} JOIN pg_attribute ON attrelid = c.oid LEFT JOIN pg_attrdef ON (adrelid, adnum) = (c.oid, attnum)
    WHERE {_USER_SCHEMA} AND relkind IN ('r', 'p', 'v', 'm') AND attnum > 0 AND NOT attisdropped""",
    f"""SELECT 'constraint', c.oid::regclass::text, conname, pg_get_constraintdef(k.oid)
    FROM {_RELATIONS} JOIN pg_constraint k ON conrelid = c.oid WHERE {_USER_SCHEMA} AND contype <> 'n'""",
    f"SELECT 'index', pg_get_indexdef(c.oid) FROM {_RELATIONS} WHERE {_USER_SCHEMA} AND relkind IN ('i', 'I')",
    "SELECT 'trigger', pg_get_triggerdef(oid), tgenabled::text FROM pg_trigger WHERE NOT tgisinternal",
    f"""SELECT 'function', pg_get_functiondef(p.oid) FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
    WHERE {_USER_SCHEMA} AND prokind <> 'a'""",
)
#: After an earlier error, these usually mean that an object is missing or was not dropped.
_CONSEQUENCES = ("42P01", "42703", "42704", "42883", "42P07", "42701", "42710", "2BP01", "3F000", "42830", "42804")
_DETAILS = re.compile(r'"[^"]*"|\'[^\']*\'|\d+|(?<=the expression ).*|(?<=ALTER TABLE \.\.\. ).*')
_TRANSACTION_KEYWORDS = ("BEGIN", "START", "COMMIT", "END", "ROLLBACK")


@dataclass
class Error:
    file: str
    sql: str
    cause: str
    message: str


@dataclass
class Report:
    """The result of one application. `rejected` has the statements that PostgreSQL itself doesn't accept."""

    name: str
    statement_count: int = 0
    own_s: float = 0
    postgresql_s: float = 0
    errors: list[Error] = field(default_factory=list)
    rejected: list[Error] = field(default_factory=list)
    differences: list[str] = field(default_factory=list)


def survey_application(folder: Path, ours: Server, theirs: Server, *, stops_at_error: bool = False) -> Report:
    report = Report(folder.name)
    with (
        ours.use_new_database() as own_name,
        theirs.use_new_database() as other_name,
        ours.connect(own_name, prepare_threshold=None, options="-c statement_timeout=60s") as own,
        theirs.connect(other_name, prepare_threshold=None) as other,
    ):
        for path in sorted(folder.glob("*.sql")):
            for sql in _list_statements(path):
                _run_on_both(report, path, sql, own, other)
                if own.closed or (stops_at_error and report.errors):
                    return report
        if not report.errors:
            own_rows = _describe(own)
            other_rows = _describe(other)
            report.differences += [f"only here: {row}" for row in sorted(own_rows - other_rows)]
            report.differences += [f"only in PostgreSQL: {row}" for row in sorted(other_rows - own_rows)]
    return report


def _list_statements(path: Path) -> list[str]:
    text = re.sub(r"(?m)^\\.*", "", path.read_text(encoding="utf-8-sig"))  # These are commands of psql.
    statements = [sql.strip() for _, sql in split_statements(text)]
    has_control = any(read_keyword(sql) in _TRANSACTION_KEYWORDS for sql in statements)
    if has_control or "autocommit" in path.name or re.search(r"(?i)\bconcurrently\b", text):
        return statements
    return ["BEGIN", *statements, "COMMIT"]


def _run_on_both(report: Report, path: Path, sql: str, own: psycopg.Connection, other: psycopg.Connection) -> None:
    started_s = time.perf_counter()
    rejection = _try_statement(other, sql)
    report.postgresql_s += time.perf_counter() - started_s
    if rejection is not None:
        report.rejected.append(Error(path.name, sql, "", str(rejection)))
        return
    started_s = time.perf_counter()
    error = _try_statement(own, sql)
    report.own_s += time.perf_counter() - started_s
    report.statement_count += read_keyword(sql) not in _TRANSACTION_KEYWORDS
    if error is not None:
        is_consequence = report.errors and error.sqlstate in _CONSEQUENCES
        message = _DETAILS.sub("...", error.diag.message_primary or str(error))
        cause = "a consequence of an earlier error" if is_consequence else f"{error.sqlstate} {message}"
        report.errors.append(Error(path.name, sql, cause, str(error)))


def _try_statement(connection: psycopg.Connection, sql: str) -> psycopg.Error | None:
    """Run a statement. After an error, the transaction continues, as with psql's ON_ERROR_ROLLBACK."""
    is_in_block = connection.info.transaction_status == psycopg.pq.TransactionStatus.INTRANS
    has_savepoint = is_in_block and read_keyword(sql) not in (*_TRANSACTION_KEYWORDS, "SAVEPOINT", "RELEASE")
    try:
        if has_savepoint:
            connection.execute("SAVEPOINT survey_1")
        connection.execute(sql.encode())
        if has_savepoint:
            connection.execute("RELEASE survey_1")
    except psycopg.Error as error:
        if has_savepoint and not connection.closed:
            connection.execute("ROLLBACK TO survey_1")
        return error
    return None


def _describe(connection: psycopg.Connection) -> set[str]:
    connection.execute("RESET search_path")
    return {repr(row) for sql in _CATALOG_QUERIES for row in connection.execute(sql)}

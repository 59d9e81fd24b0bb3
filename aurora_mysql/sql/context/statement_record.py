"""The record of a statement that has ended. The audit, slow and general logs and the digests all consume it.

A record is immutable plain data. Anything that is expensive to derive is a pure property, which a consumer may read on
any thread.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple, Protocol

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.engine_versions import MYSQL_80, EngineVersion
from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.required_privileges import Privilege
from aurora_mysql.sql.parse.tokens.digest import Digest, compute_digest
from aurora_mysql.sql.parse.tokens.password_masking import mask_statement
from aurora_mysql.sql.parse.tokens.statement import to_literal
from aurora_mysql.sql.result import Value

#: The values of :attr:`StatementRecord.engine`.
ROW_STORE: Final = "row store"
DUCKDB: Final = "DuckDB"

_READ_PRIVILEGES = frozenset(("SELECT",))
_WRITE_PRIVILEGES = frozenset(("INSERT", "UPDATE", "DELETE", "CREATE", "ALTER", "DROP", "INDEX"))
#: The approximate size of a record without its text and parameters.
_RECORD_BYTES = 400
_VALUE_BYTES = 50
#: A longer statement is shortened to its beginning, without the values of its parameters.
_MAX_EXPANDED_CHARS = 8192

#: Matches a placeholder, or text in which ``?`` is not one. The key says whether a backslash is an escape.
_PLACEHOLDER_OR_SKIPPED = {
    escapes: re.compile(rf"\?|{strings}|`[^`]*+`|/\*(?!!).*?\*/|(?:--(?=[\s\x00-\x1f])|#)[^\n]*+", re.DOTALL)
    for escapes, strings in (
        (True, r"""'[^'\\]*+(?:\\.[^'\\]*+)*+'|"[^"\\]*+(?:\\.[^"\\]*+)*+\""""),
        (False, r"""'[^']*+'|"[^"]*+\""""),
    )
}


class Dialect(Protocol):
    """Reads statements that are not in MySQL's SQL."""

    def format_text(self, sql: str, params: Sequence[Value], errno: int) -> str:
        """Return the statement with the values of its parameters, and with passwords masked."""

    def compute_digest(self, sql: str) -> Digest: ...


@dataclass(slots=True, eq=False)
class StatementShape:
    """The facts that do not depend on a statement's values. All executions of a cached statement share one shape, so
    they also have the same current database.

    Attributes:
        type: the first keyword in upper case, or '' if the text could not be tokenized.
        backslash_escapes, ansi_quotes: how the session's sql_mode reads the text.
        version: the engine version, which selects the version comments of the text.
        fragments: the text between the placeholders, once it has been needed.
        summary: the digest table's row for the statement, once it has been looked up.
    """

    type: str
    backslash_escapes: bool = True
    ansi_quotes: bool = False
    fragments: Sequence[str] | None = None
    summary: Any = None
    dialect: Dialect | None = None
    version: EngineVersion = MYSQL_80


class StatementRecord(NamedTuple):
    """One statement that has ended.

    Attributes:
        user, host: the login name and the client's address. `account` is the account that they authenticated as.
        database: the current database when the statement began, or ''.
        command: Query, Execute (a prepared statement of the binary protocol) or Event (part of a scheduled event).
        sql: the text as the client sent it, including any password. `params` are the values of its placeholders.
        started_s: the Unix time at which the statement began.
        rows_examined: 0 if unknown.
        errno: 0 if the statement succeeded.
        engine: DUCKDB if DuckDB ran any part of the statement, ROW_STORE if only the row store did, otherwise ''.
        query_id: a number that increases with each record of the instance.
        privileges: the privileges that the statement's plans required, including those of stored programs.
        python_reason: why the native core did not run the statement, or None if it did.
        duckdb_reason: why DuckDB ran a part of the statement, or None if it didn't.
        scans_table: its plan reads a whole table or index. Always False without `log_queries_not_using_indexes`.
    """

    connection_id: int
    user: str
    host: str
    account: User
    database: str
    command: str
    sql: str
    params: Sequence[Value]
    shape: StatementShape
    started_s: float
    latency_s: float
    lock_wait_s: float
    rows_sent: int
    rows_affected: int
    rows_examined: int
    errno: int
    warnings: int
    engine: str
    query_id: int
    privileges: Collection[Privilege] = ()
    python_reason: PythonReason | None = None
    duckdb_reason: DuckDbReason | None = None
    scans_table: bool = False

    @property
    def type(self) -> str:
        return self.shape.type

    @property
    def text(self) -> str:
        """The statement with values in place of its placeholders, and with passwords masked."""
        if self.shape.dialect is not None:
            return self.shape.dialect.format_text(self.sql, self.params, self.errno)
        text = _insert_values(self.sql, self.shape, self.params) if self.params else self.sql
        return mask_statement(
            text, self.errno, self.shape.backslash_escapes, self.shape.ansi_quotes, self.shape.version
        )

    @property
    def digest(self) -> Digest:
        shape = self.shape
        if shape.dialect is not None:
            return shape.dialect.compute_digest(self.sql)
        return compute_digest(
            self.sql, backslash_escapes=shape.backslash_escapes, ansi_quotes=shape.ansi_quotes, version=shape.version
        )

    def shorten(self, max_chars: int) -> StatementRecord:
        """Return a record whose `text` begins like this one's, and is cheap to build and to keep."""
        if len(self.sql) > _MAX_EXPANDED_CHARS:
            return self._replace(sql=self.sql[:_MAX_EXPANDED_CHARS], params=())
        if not self.params:
            return self
        return self._replace(
            params=[it[:max_chars] if isinstance(it, str | bytes | bytearray) else it for it in self.params]
        )

    @property
    def size_bytes(self) -> int:
        """An estimate of the memory that the record keeps alive."""
        size_bytes = _RECORD_BYTES + len(self.sql)
        for value in self.params:
            size_bytes += _VALUE_BYTES + len(value) if isinstance(value, (str, bytes, bytearray)) else _VALUE_BYTES
        return size_bytes

    @property
    def tables_read(self) -> tuple[tuple[str, str], ...]:
        """The sorted (database, table) pairs that the statement reads. Temporary tables are not included."""
        return _tables_with(self.privileges, _READ_PRIVILEGES)

    @property
    def tables_written(self) -> tuple[tuple[str, str], ...]:
        """The sorted (database, table) pairs whose rows or definitions the statement changes."""
        return _tables_with(self.privileges, _WRITE_PRIVILEGES)


def _tables_with(privileges: Collection[Privilege], wanted: frozenset[str]) -> tuple[tuple[str, str], ...]:
    return tuple(sorted({(database, table) for name, database, table in privileges if table and name in wanted}))


def uses_tables(privileges: Collection[Privilege]) -> bool:
    """Return True if a statement that requires `privileges` reads or writes a table."""
    return any([table and (name in _READ_PRIVILEGES or name in _WRITE_PRIVILEGES) for name, _, table in privileges])


def _insert_values(sql: str, shape: StatementShape, params: Sequence[Value]) -> str:
    fragments = shape.fragments
    if fragments is None:
        fragments = shape.fragments = _split_at_placeholders(sql, backslash_escapes=shape.backslash_escapes)
    if len(fragments) != len(params) + 1:
        return sql  # the statement failed because it got the wrong number of values
    parts = [fragments[0]]
    for index, value in enumerate(params, 1):
        parts += (str(value) if value.__class__ is int else to_literal(value)[2], fragments[index])
    return "".join(parts)


def _split_at_placeholders(sql: str, *, backslash_escapes: bool) -> list[str]:
    fragments, start = [], 0
    for match in _PLACEHOLDER_OR_SKIPPED[backslash_escapes].finditer(sql):
        if sql[match.start()] == "?":
            fragments.append(sql[start : match.start()])
            start = match.end()
    return [*fragments, sql[start:]]


@dataclass(slots=True)
class RunningStatement:
    """Collects the fields of a record while a statement runs in Python. `began_s` is a `perf_counter` value,
    and `shape` is set if the statement is cached. `has_committed` is set for a query whose stored functions have
    written, from its commit until it has sent its rows. `dialect` is set if the text is not in MySQL's SQL."""

    command: str
    sql: str
    params: Sequence[Value]
    database: str
    began_s: float
    backslash_escapes: bool
    ansi_quotes: bool
    privileges: set[Privilege]
    type: str = ""
    shape: StatementShape | None = None
    rows_sent: int = 0
    rows_affected: int = 0
    errno: int = 0
    warnings: int = 0
    has_committed: bool = False
    dialect: Dialect | None = None
    scans_table: bool = False


class StatementFacts(NamedTuple):
    """The fields of a record that are the same for all native executions of a statement."""

    shape: StatementShape
    engine: str
    privileges: frozenset[Privilege]
    scans_table: bool = False

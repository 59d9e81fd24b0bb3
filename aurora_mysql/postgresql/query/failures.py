"""Turn DuckDB's errors into PostgreSQL's."""

from __future__ import annotations

import re

import duckdb

from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.query.udf import MirrorCallError
from aurora_mysql.postgresql.translate.context import EARLY_CALLS, Translation
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error

#: Generated SQL raises these errors on purpose.
_EXPLICIT = re.compile(r"<(\w{5}):([^>]*)>")
_DECIMAL_OVERFLOW = re.compile(
    r"(?:Out of Range|Conversion|Invalid Input) Error.*(?:DECIMAL|HUGEINT|INT128)", re.IGNORECASE
)
_PLANNING_ERRORS = (
    duckdb.ParserException,
    duckdb.BinderException,
    duckdb.NotImplementedException,
    duckdb.SerializationException,
)
_ERRORS = (
    ("Division by zero", "22012", "division by zero"),
    ("Max expression depth", "54001", "stack depth limit exceeded"),
    ("More than one row returned", "21000", "more than one row returned by a subquery used as an expression"),
    ("(Overflow in .* of|destination type) INT16", "22003", "smallint out of range"),
    ("(Overflow in .* of|destination type) INT64", "22003", "bigint out of range"),
    ("Overflow (in|on) |destination type INT32", "22003", "integer out of range"),
    ("(?i)(Conversion|Out of Range) Error.*(date|timestamp)", "22008", "timestamp out of range"),
)


def _get_message(error: duckdb.Error) -> str:
    return str(error).partition("\n")[0]  # further lines quote the SQL


def needs_more_digits(error: duckdb.Error) -> bool:
    message = _get_message(error)
    return _DECIMAL_OVERFLOW.match(message) is not None and "Division by zero" not in message


def convert_error(translation: Translation, error: duckdb.Error) -> Exception:
    message = _get_message(error)
    if translation.failure is not None and MirrorCallError.__name__ in message:
        return translation.failure
    if isinstance(error, _PLANNING_ERRORS) and "Max expression depth" not in message:
        return unsupported("this form of query", f"Simplify its subqueries. The column store reports: {message[:200]}")
    if f"<0A000:{EARLY_CALLS}>" in message:
        return unsupported(EARLY_CALLS, "Call it in the select list of the query that has the LIMIT.")
    if needs_more_digits(error):
        return unsupported(
            "this numeric of more than 38 digits", "Run the statement again: it will use exact arithmetic."
        )
    for pattern, sqlstate, text in _ERRORS:
        if re.search(pattern, message[:200]) and (sqlstate == "22012" or not _EXPLICIT.search(message)):
            return PgError(sqlstate, text)
    explicit = _EXPLICIT.search(message)
    return PgError(explicit[1], explicit[2]) if explicit else map_duckdb_error(error)

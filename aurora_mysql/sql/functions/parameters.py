"""Parameter types of built-in functions: how an argument is coerced in DuckDB SQL.

The coercions accept every type, as MySQL does. `sql/bind/operations/functions.py` has those of the row executor.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from types import EllipsisType

from aurora_mysql.sql.lower.duckdb import expression
from aurora_mysql.sql.lower.duckdb.comparison_keys import is_ci
from aurora_mysql.sql.lower.duckdb.expression import WARN, TypedSql
from aurora_mysql.sql.lower.duckdb.operators import collation_of
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator


@dataclass(frozen=True, slots=True, eq=False)
class Parameter:
    """A parameter that takes an argument of the SQL call."""

    duckdb_type: str
    to_sql: Callable[[TypedSql], str]


@dataclass(frozen=True, slots=True)
class Implicit:
    """A trailing parameter whose value the translator supplies."""

    duckdb_type: str
    to_sql: Callable[[ExpressionTranslator, Sequence[TypedSql]], str]
    #: Returns the value for the row executor, or an ellipsis for the session's token. A parameter whose value
    #: depends on a session variable has no such function.
    get_value: Callable[[Sequence[TypedSql]], bool | EllipsisType] | None = None


def is_case_sensitive(args: Sequence[TypedSql]) -> bool:
    """Return True if the first two arguments are compared case-sensitively."""
    return any(arg.type.kind == "binary" for arg in args[:2]) or not is_ci(collation_of(args[0], args[1]))


#: A value of any type, not coerced.
ANY = Parameter("ANY", lambda arg: arg.sql)
STRING = Parameter("VARCHAR", expression.as_string)
#: The bytes of a string in its own character set.
BYTES = Parameter("BLOB", expression.as_blob)
#: A stored geometry, which a spatial function receives as a `Shape`. All shapes of a call must have the same SRID.
SHAPE = Parameter("BLOB", expression.as_blob)
INT = Parameter("BIGINT", expression.as_integer)
#: 64 bits; a negative number becomes its two's complement.
UNSIGNED = Parameter("UBIGINT", expression.as_unsigned)
DOUBLE = Parameter("DOUBLE", expression.as_double)
#: A valid datetime; a zero date becomes NULL.
DATETIME = Parameter("TIMESTAMP", expression.as_calendar_datetime)
#: A valid date, in DuckDB as a DATE and in Python as a datetime.
DATE = Parameter("DATE", expression.as_calendar_date)
#: A datetime that may be a zero date, which DuckDB passes to Python as a string.
DATETIME_OR_ZERO = Parameter("TIMESTAMP", expression.as_datetime)
TIME = Parameter("INTERVAL", expression.as_time)
#: Any value as JSON text: the string a becomes "a". A parameter that takes a whole document is a `DOCUMENT`.
JSON_VALUE = Parameter("VARCHAR", expression.as_json)
#: A JSON value with its type tags, or any other value as a string.
DOCUMENT = Parameter("VARCHAR", expression.as_document)

#: The token with which `conversion_warning` reaches the session.
WARNINGS = Implicit("BIGINT", lambda translator, args: WARN, lambda args: ...)
CASE_SENSITIVE = Implicit(
    "BOOLEAN", lambda translator, args: "TRUE" if is_case_sensitive(args) else "FALSE", is_case_sensitive
)

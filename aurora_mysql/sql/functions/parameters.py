"""Parameter types of built-in functions. Each accepts an argument of every type, as in MySQL.

The conversions are in `lower/rows/calls.py` for the row executor and in `lower/duckdb/calls.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from types import EllipsisType

from aurora_mysql.sql.type_rules.collations import collation_of, is_ci
from aurora_mysql.sql.type_rules.typed import Typed


@dataclass(frozen=True, slots=True, eq=False)
class Parameter:
    """A parameter that takes an argument of the SQL call."""

    duckdb_type: str


@dataclass(frozen=True, slots=True, eq=False)
class Implicit:
    """A trailing parameter whose value is not written in the call."""

    duckdb_type: str
    #: Returns the value for the row executor, or an ellipsis for the session's token. A parameter whose value
    #: depends on a session variable has no such function.
    get_value: Callable[[Sequence[Typed]], bool | EllipsisType] | None = None


def is_case_sensitive(args: Sequence[Typed]) -> bool:
    """Return True if the first two arguments are compared case-sensitively."""
    return any(arg.type.kind == "binary" for arg in args[:2]) or not is_ci(collation_of(args[0], args[1]))


#: A value of any type, not coerced.
ANY = Parameter("ANY")
STRING = Parameter("VARCHAR")
#: The bytes of a string in its own character set.
BYTES = Parameter("BLOB")
#: A stored geometry, which a spatial function receives as a `Shape`. All shapes of a call must have the same SRID.
SHAPE = Parameter("BLOB")
INT = Parameter("BIGINT")
#: 64 bits; a negative number becomes its two's complement.
UNSIGNED = Parameter("UBIGINT")
DOUBLE = Parameter("DOUBLE")
#: A valid datetime; a zero date becomes NULL.
DATETIME = Parameter("TIMESTAMP")
#: A valid date, in DuckDB as a DATE and in Python as a datetime.
DATE = Parameter("DATE")
#: A datetime that may be a zero date, which DuckDB passes to Python as a string.
DATETIME_OR_ZERO = Parameter("TIMESTAMP")
TIME = Parameter("INTERVAL")
#: Any value as JSON text: the string a becomes "a". A parameter that takes a whole document is a `DOCUMENT`.
JSON_VALUE = Parameter("VARCHAR")
#: A JSON value with its type tags, or any other value as a string.
DOCUMENT = Parameter("VARCHAR")

#: The token with which `conversion_warning` reaches the session.
WARNINGS = Implicit("BIGINT", lambda args: ...)
CASE_SENSITIVE = Implicit("BOOLEAN", is_case_sensitive)

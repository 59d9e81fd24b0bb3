"""Translated expressions, and how DuckDB represents the values of each PostgreSQL type.

Booleans, integers, floats, strings, bytes, dates and timestamps have DuckDB's own types; timestamptz is a TIMESTAMP in
UTC. A numeric of one known scale is a DECIMAL, and char(n) of a known length lacks its padding. Everything else is
*carried*: it is a VARCHAR with PostgreSQL's text, which DuckDB must not compare. An integer column stays the BIGINT
that is stored, because a cast would keep DuckDB from passing the keys of a join to its scans.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import NamedTuple

from aurora_mysql.postgresql import types

MAX_DIGITS, MAX_64_BIT_DIGITS = 38, 18
#: The longest operand that generated SQL repeats. Nested repetition grows exponentially.
MAX_REPEATED_CHARS = 2000
INTEGER_DIGITS = {types.INT2: 5, types.INT4: 10, types.INT8: 19}
NATIVE_TYPES = {
    types.BOOL: "BOOLEAN",
    types.INT2: "SMALLINT",
    types.INT4: "INTEGER",
    types.INT8: "BIGINT",
    types.FLOAT4: "FLOAT",
    types.FLOAT8: "DOUBLE",
    types.TEXT: "VARCHAR",
    types.VARCHAR: "VARCHAR",
    types.NAME: "VARCHAR",
    types.BYTEA: "BLOB",
    types.DATE: "DATE",
    types.TIMESTAMP: "TIMESTAMP",
    types.TIMESTAMPTZ: "TIMESTAMP",
}


class Digits(NamedTuple):
    """The most digits that a number has before and after its point."""

    whole: int
    scale: int

    @property
    def precision(self) -> int:
        return max(self.whole, 1) + self.scale  # DuckDB prints a DECIMAL(2,2) without its leading zero

    @property
    def sql(self) -> str:
        return f"DECIMAL({self.precision},{self.scale})"


@dataclass(frozen=True, slots=True)
class Value:
    """An expression for DuckDB (`sql`), for the mirror (`parts`), or for both if it is a computed constant (`text`).

    Attributes:
        parts: pieces of PostgreSQL's SQL, and between them the inputs, which DuckDB computes.
        digits: the bounds of a numeric, if they are known. With `has_mixed_scales` it is carried nevertheless.
        width: the n of char(n), if it is known.
        is_volatile: the expression must be evaluated once for each row, so its SQL must not be repeated.
    """

    type_oid: int
    sql: str = ""
    parts: tuple[str | Value, ...] = ()
    text: str | None = None
    digits: Digits | None = None
    has_mixed_scales: bool = False
    width: int | None = None
    is_volatile: bool = False

    @property
    def is_constant(self) -> bool:
        return len(self.parts) == 1 and isinstance(self.parts[0], str)

    @property
    def is_null(self) -> bool:
        """True for a constant that has been computed and is NULL."""
        return self.is_constant and bool(self.sql) and self.text is None

    @property
    def needs_mirror(self) -> bool:
        """True if the mirror computes the value for each row."""
        return not self.sql and not self.is_constant

    @property
    def is_decimal(self) -> bool:
        return self.digits is not None and not self.has_mixed_scales

    @property
    def is_carried(self) -> bool:
        return not (self.type_oid in NATIVE_TYPES or self.is_decimal or self.width)

    @property
    def duckdb_type(self) -> str:
        return self.digits.sql if self.digits and self.is_decimal else NATIVE_TYPES.get(self.type_oid, "VARCHAR")

    def with_sql(self, sql: str) -> Value:
        """Return a DuckDB expression that has the same type and representation."""
        return Value(self.type_oid, sql, digits=self.digits, has_mixed_scales=self.has_mixed_scales, width=self.width)

    def render(self, read_input: Callable[[Value], str]) -> str:
        """Return the SQL for the mirror."""
        return "".join([part if isinstance(part, str) else read_input(part) for part in self.parts or (self,)])


def compose(type_oid: int, *items: str | Value) -> Value:
    """Return an expression for the mirror. Operands that the mirror computes become a part of it."""
    parts: list[str | Value] = []
    pending = ["("]
    for item in items:
        for part in (item,) if isinstance(item, str) else item.parts or (item,):
            if isinstance(part, str):
                pending.append(part)
            else:
                parts += ["".join(pending), part]
                pending = []
    is_volatile = any(isinstance(item, Value) and item.is_volatile for item in items)
    return Value(type_oid, parts=(*parts, "".join(pending) + ")"), is_volatile=is_volatile)


def separate(items: Iterable[str | Value], separator: str = ", ") -> list[str | Value]:
    return [part for item in items for part in (separator, item)][1:]


def remove_time_zone(value: Value) -> Value:
    """Return the expression whose text the mirror sends to DuckDB for `value`."""
    return compose(types.TIMESTAMP, value, " AT TIME ZONE 'UTC'") if value.type_oid == types.TIMESTAMPTZ else value


def parse_text(value: Value, text_sql: str) -> str:
    """Return DuckDB SQL that converts text from the mirror to the representation of `value`."""
    if value.type_oid == types.BYTEA:
        return f"unhex(substr({text_sql}, 3))"
    if value.type_oid in types.DATETIMES and (not text_sql.startswith("'") or "BC" in text_sql):
        text_sql = rf"regexp_replace({text_sql}, '^(\S+)(.*) BC$', '\1 (BC)\2')"
    return f"rtrim({text_sql}, ' ')" if value.width else f"CAST({text_sql} AS {value.duckdb_type})"


def format_input(value: Value) -> str:
    """Return DuckDB SQL for a text from which the mirror reads `value` exactly."""
    if value.type_oid == types.BYTEA:
        return rf"('\x' || lower(hex({value.sql})))"
    if value.type_oid == types.FLOAT4:
        return f"CAST(CAST({value.sql} AS DOUBLE) AS VARCHAR)"
    return f"rpad({value.sql}, {value.width}, ' ')" if value.width else f"CAST({value.sql} AS VARCHAR)"


def split_scale(value: Value) -> tuple[Value, str]:
    """Return a bounded numeric as a DECIMAL, and DuckDB SQL for the scale that it has in PostgreSQL."""
    assert value.digits
    if value.is_decimal:
        return value, str(value.digits.scale)
    number = Value(types.NUMERIC, f"CAST({value.sql} AS {value.digits.sql})", digits=value.digits)
    return number, f"strlen(split_part({value.sql}, '.', 2))"


def apply_scale(number: Value, scale_sql: str) -> Value:
    """Reverse :func:`split_scale`, by cutting off the zeros that only the DECIMAL has."""
    assert number.digits
    text = f"rtrim(CAST({number.sql} AS VARCHAR)[:{scale_sql} - {number.digits.scale + 1}], '.')"
    return Value(types.NUMERIC, text, digits=number.digits, has_mixed_scales=True)


def is_ordinary_date(sql: str) -> str:
    """Return a DuckDB condition that a date or timestamp has one of the years 1 to 9999."""
    return f"({sql} >= DATE '0001-01-01' AND {sql} < DATE '10000-01-01')"


def fail_if(condition: str, value: Value, sqlstate: str, message: str) -> Value:
    """Return a number or date that raises an error where `condition` holds.

    The error is a failing cast, because DuckDB takes error() for volatile, and would not move filters with it to scans.
    """
    failure = f"CAST(concat('<{sqlstate}:{message}>', {value.sql}) AS {value.duckdb_type})"
    return value.with_sql(f"(CASE WHEN {condition} THEN {failure} ELSE {value.sql} END)")

"""The types of values, and the conversion of a literal to the type that it is compared with."""

from __future__ import annotations

import datetime as dt
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from decimal import Decimal

from aurora_mysql.catalog.collations.keys import is_plain_text
from aurora_mysql.catalog.values.temporal_parser import MAX_TIME
from aurora_mysql.catalog.values.text_format import format_time
from aurora_mysql.catalog.values.wide_decimal import MAX_COMPUTED_DIGITS
from aurora_mysql.catalog.values.zero_date import ZERO_DATETIME, DateRules
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.result import CollatedText, Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.numbers import wide
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.numeric import double_text, leading_number
from aurora_mysql.sql.udf.temporal_text import parse_time, read_moment

#: For each of some user variables: its name, whether it has been assigned, and its type.
VariableTypes = tuple[tuple[str, bool, SqlType | None], ...]

#: Matches integers that may fit in 64 bits.
_INTEGER = re.compile(r"\s*[-+]?[0-9]{1,20}\s*", re.ASCII)
_DECIMAL = re.compile(r"\s*([-+]?)([0-9]+)(?:\.([0-9]*))?\s*", re.ASCII)


def literal_number(value: Value) -> Value:
    """Convert a string literal that is compared with a number: to an int if it is exactly one, else to a float."""
    if isinstance(value, str):
        if _INTEGER.fullmatch(value) is not None and -(2**63) <= (integer := int(value)) < 2**64:
            return integer
        return leading_number(value)[0]
    return value


def literal_decimal(value: Value, whole_digits: int, scale: int) -> Value:
    """Convert a string literal that is compared with a DECIMAL: exactly if the type can hold it, else to a float."""
    if not isinstance(value, str):
        return value
    match = _DECIMAL.fullmatch(value)
    if match is not None:
        sign, whole, fraction = match[1], match[2].lstrip("0"), (match[3] or "").rstrip("0")
        if len(whole) <= whole_digits and len(fraction) <= scale:
            return Decimal(f"{sign}{whole or 0}.{fraction}")
    return leading_number(value)[0]


def string_double(value: Value) -> float:
    return leading_number(str(value))[0]


def number_warning(value: Value) -> str:
    """Return the warning text for a non-numeric string that is compared with a number, or ''."""
    if not isinstance(value, str) or leading_number(value)[1]:
        return ""
    return f"Truncated incorrect DOUBLE value: '{value[:128]}'"


@dataclass(frozen=True, slots=True)
class TemporalLiteral:
    """The rules for a string literal that is compared with a value of `kind`: "date", "datetime" or "time".

    An invalid literal gives a warning. Beside a date or datetime it is also an error, unless the comparison
    `is_listed`: a part of IN, BETWEEN or CASE. The invalid value of a placeholder counts as NULL, and that of a stored
    program's variable as the zero date.
    """

    kind: str
    rules: DateRules
    tz: dt.tzinfo
    is_listed: bool
    is_placeholder: bool = False
    is_variable: bool = False

    def parse(self, value: Value) -> Value:
        """Return the literal's value, with an offset converted to `tz`. Raises 1525 if it is invalid.

        As in MySQL, beside a DATE its time of day counts but its offset does not.
        """
        tz = None if self.kind == "date" else self.tz
        parsed = parse_time(str(value), tz) if self.kind == "time" else read_moment(str(value), self.rules, tz)[0]
        if parsed is None:
            raise mysql_error(ER.WRONG_VALUE, self.kind.upper(), value)
        if self.kind == "date" and isinstance(parsed, dt.datetime) and parsed.time() == dt.time(0):
            return parsed.date()
        return parsed

    def convert(self, value: Value) -> Value:
        """Return the literal's value, or the value that an invalid literal counts as. Raises 1525."""
        try:
            return self.parse(value)
        except MySQLError:
            if self.is_placeholder:
                return None
            if self.kind == "time" and not self.is_listed:
                # MySQL compares strings then: a letter sorts after every time, and '' before.
                return (MAX_TIME + dt.timedelta(seconds=1)) * (1 if str(value)[:1] > "9" else -1)
            if self.is_listed or self.is_variable:
                return dt.timedelta(0) if self.kind == "time" else ZERO_DATETIME
            raise

    def warning_for(self, value: Value) -> str:
        """Return the warning text for an invalid literal, or ''."""
        try:
            self.parse(value)
        except MySQLError:
            return f"Incorrect {self.kind} value: '{str(value)[:128]}'"
        return ""


def limit_value(value: Value) -> Value:
    """Clamp a LIMIT to DuckDB's range. Clients write 18446744073709551615 for "all rows"."""
    return min(int(value), 2**62)


def format_variable(value: Value) -> str:
    """Return the text of a user variable's value."""
    if isinstance(value, dt.timedelta):
        return format_time(value, 6 if value.microseconds else 0)
    if isinstance(value, bytes | float):
        return double_text(value) if isinstance(value, float) else value.decode(errors="replace")
    return f"{value:f}" if isinstance(value, Decimal) else str(value)


def value_type(value: Value) -> types.SqlType:
    """Return the SQL type of a Python value, such as that of a user variable."""
    if value is None:
        return types.NULL
    if isinstance(value, bool | int):
        return types.INT if value < 2**63 else types.UINT
    if isinstance(value, Decimal):
        _, digits, exponent = value.as_tuple()
        scale = max(0, -int(exponent))
        return types.decimal(max(len(digits), scale), scale)
    if isinstance(value, float):
        return types.DOUBLE
    if isinstance(value, bytes):
        return types.BINARY
    if isinstance(value, dt.datetime):
        return types.datetime(6 if value.microsecond else 0)
    if isinstance(value, dt.date):
        return types.DATE
    if isinstance(value, dt.timedelta):
        return types.time(6 if value.microseconds else 0)
    if isinstance(value, CollatedText):
        return SqlType(
            "string", collation=value.collation, coercible=True, irregular=True, variable_collation=value.collation
        )
    return SqlType("string", irregular=True) if isinstance(value, str) and not is_plain_text(value) else types.STRING


def find_variable_type(value: Value) -> SqlType | None:
    """Return the type of a variable, or None if a plan that reads it may depend on more than that type."""
    if isinstance(value, Decimal) and len(value.as_tuple().digits) > types.MAX_DIGITS:
        return None
    return None if isinstance(value, int) and not -(2**63) <= value < 2**64 else value_type(value)


def describe_variables(names: Iterable[str], values: Mapping[str, Value]) -> VariableTypes:
    """Return all that a plan may know about these user variables, if it serves other values of their types."""
    return tuple([(name, name in values, find_variable_type(values.get(name))) for name in names])


def convert_year(value: Value) -> Value:
    """Convert a literal compared with a YEAR as the column would store it: 98 is 1998, '0' is 2000, 0 stays 0."""
    year = literal_number(value) if isinstance(value, str) else value
    if year not in range(100) or (not year and value not in ("0", "00")):
        return year
    return year + (2000 if year < 70 else 1900)


def read_number(text: str) -> tuple[SqlType, int | float | str]:
    """Return the type and the value of a numeric literal. The value of a fraction or a wide decimal is its text."""
    if text.isdigit() and ((value := int(text)) < 2**64 or len(text) <= types.MAX_DIGITS):
        if value < 2**63:
            return SqlType("int", precision=len(text)), value
        return types.UINT if value < 2**64 else types.decimal(len(text), 0), value
    int_part, _, fraction = text.partition(".")
    int_digits, scale = len(int_part.lstrip("0")), min(len(fraction), types.MAX_SCALE)
    if "e" in text.lower() or int_digits > MAX_COMPUTED_DIGITS:
        return types.DOUBLE, float(text)
    if text.isdigit() or int_digits + len(fraction) > types.MAX_DIGITS:
        scale = min(scale, MAX_COMPUTED_DIGITS - int_digits)
        return wide(int_digits + scale, scale), text
    may_carry = len(fraction) > scale and not fraction[:scale].strip("9")  # when it is rounded to `scale`
    return types.decimal(int_digits + may_carry + scale, scale), text

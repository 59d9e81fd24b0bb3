"""Types and error reporting shared by the converters to storage values."""

from __future__ import annotations

import math
from collections.abc import Callable
from decimal import Decimal

from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.values.text_format import to_text
from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.errors import ER, MySQLError, mysql_error

#: (level, errno, message)
Warn = Callable[[str, int, str], None]
#: (value, row number from 1, warn) -> storage value
Converter = Callable[[object, int, Warn], StorageValue]
#: Long hex literals are decoded in slices of this many digits, so that other threads can take the GIL.
_SLICE_DIGITS = 1 << 20


class BytesLiteral(bytes):
    """A literal such as ``x'4A'`` or ``b'101'``: bytes in a string context, and a number in a numeric one."""

    __slots__ = ()

    @classmethod
    def from_digits(cls, digits: str) -> bytes:
        """Decode hex digits, padding an odd count with a zero. A very long value is plain bytes, to avoid a copy."""
        digits = digits if len(digits) % 2 == 0 else "0" + digits
        if len(digits) <= _SLICE_DIGITS:
            return cls.fromhex(digits)
        slices = (digits[at : at + _SLICE_DIGITS] for at in range(0, len(digits), _SLICE_DIGITS))
        return b"".join([bytes.fromhex(part) for part in slices])


class ConversionReporter:
    """Reports conversion problems for one column: as errors in strict mode, otherwise as warnings."""

    __slots__ = ("column", "strict")

    def __init__(self, column: Column, strict: bool) -> None:
        self.column = column.name
        self.strict = strict

    def report(self, error: MySQLError, warn: Warn) -> None:
        if self.strict:
            raise error
        warn("Warning", error.errno, error.message)

    def out_of_range(self, row: int, warn: Warn) -> None:
        self.report(mysql_error(ER.WARN_DATA_OUT_OF_RANGE, self.column, row), warn)

    def truncated(self, row: int, warn: Warn) -> None:
        self.report(mysql_error(ER.WARN_DATA_TRUNCATED, self.column, row), warn)

    def note(self, row: int, warn: Warn) -> None:
        warn("Note", ER.WARN_DATA_TRUNCATED, f"Data truncated for column '{self.column}' at row {row}")

    def too_long(self, row: int, warn: Warn) -> None:
        if self.strict:
            raise mysql_error(ER.DATA_TOO_LONG, self.column, row)
        self.truncated(row, warn)

    def incorrect(self, kind: str, value: object, row: int, warn: Warn) -> None:
        self.report(
            mysql_error(ER.TRUNCATED_WRONG_VALUE_FOR_FIELD, kind, format_for_error(value), self.column, row), warn
        )

    def incorrect_temporal(self, kind: str, value: object, row: int) -> MySQLError:
        text = f"Incorrect {kind} value: '{format_for_error(value)}' for column '{self.column}' at row {row}"
        return MySQLError(ER.TRUNCATED_WRONG_VALUE, "22007", text)


#: An integer beyond the range of every integer column.
_CLAMP_LIMIT = 10**40


def clamp_number(number: int | float | Decimal) -> int | float | Decimal:
    """Clamp `number` before it is converted to an integer: '1e999999999' would have a gigabyte of digits."""
    if isinstance(number, int):
        return number
    if math.isnan(number):
        return 0
    return _CLAMP_LIMIT if number > _CLAMP_LIMIT else -_CLAMP_LIMIT if number < -_CLAMP_LIMIT else number


def format_for_error(value: object) -> str:
    return to_text(value)[:128]

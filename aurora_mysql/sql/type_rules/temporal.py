"""Derives the types of computed dates and times, and has the facts about interval units."""

from __future__ import annotations

import re
from collections.abc import Sequence

from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.numbers import derive_number_type
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.temporal_text import fraction_digits

#: The name of the internal function that makes a stored zero date whatever sql_mode says. No client can write it.
ZERO_DATE_FUNCTION = "zero date"
#: Units that leave a date a date.
DATE_UNITS = {"YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "YEAR_MONTH"}
#: The simple units, which DuckDB has too, with the minimum number of each in a year.
PER_YEAR = {
    "YEAR": 1, "QUARTER": 4, "MONTH": 12, "WEEK": 52, "DAY": 365, "HOUR": 8760, "MINUTE": 525_600, "SECOND": 31_536_000,
}  # fmt: skip
#: Amounts are clamped to this many years: DuckDB fails on much longer intervals, and MySQL overflows long before.
MAX_YEARS = 20_000
#: A date that is valid in every month.
SAFE_DATE = re.compile(r"[1-9][0-9]{3}-(0[1-9]|1[0-2])-(0[1-9]|1[0-9]|2[0-8])")


def list_strings(args: Sequence[Typed]) -> list[Typed]:
    return [arg for arg in args if arg.type.kind == "string"]


def derive_precision(*args: Typed) -> int:
    """Return the fractional seconds precision of a result that is computed from `args`, whose strings are pinned."""

    def digits(arg: Typed) -> int:
        if arg.type.temporal or arg.type.kind in ("decimal", "wide"):
            return min(arg.type.decimals, 6)
        if arg.type.kind == "string" and arg.is_literal:
            return fraction_digits(str(arg.value))
        if arg.type.kind in ("double", "float") and (arg.type.scale or arg.type.display_scale is not None):
            return min(arg.type.scale, 6)
        return 6 if arg.type.textual or arg.type.kind in ("double", "float") else 0

    return max(map(digits, args))


def derive_shifted_type(t: SqlType, amount: Typed, unit: str) -> SqlType:
    """Return the type of a value of type `t` plus ``INTERVAL amount unit``."""
    if not t.temporal:
        return types.STRING
    if t.kind == "date" and unit in DATE_UNITS:
        return types.DATE
    if amount.type.kind == "null":
        return types.datetime(t.scale)
    # Only seconds and microseconds add fractional digits. A string or a double may have any number of them.
    digits = 6 if "MICROSECOND" in unit else 0
    if unit == "SECOND":
        number = derive_number_type(amount)
        digits = 6 if number.kind == "double" or amount.is_hex_number else min(number.decimals, 6)
    stays_time = t.kind == "time" and unit not in DATE_UNITS and not unit.startswith("DAY_")
    return (types.time if stays_time else types.datetime)(max(t.scale, digits))

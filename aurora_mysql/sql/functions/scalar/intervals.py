"""Arithmetic with intervals: `date + INTERVAL n unit`, DATE_ADD, TIMESTAMPDIFF and their relatives."""

from __future__ import annotations

import re

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.functions.registry import special
from aurora_mysql.sql.parse.tokens.keywords import INTERVAL_UNITS
from aurora_mysql.sql.parse.trees import Node
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.numbers import derive_number_type
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.type_rules.types import SqlType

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

special("adddate", "date_add", arity=2, shifts_date=True, is_keyword=True)
special("subdate", "date_sub", arity=2, shifts_date=True, is_keyword=True)
special("timestampadd", arity=3, shifts_date=True, is_keyword=True)
special("timestampdiff", arity=3, is_keyword=True)


def unit_name(node: Node) -> str:
    """Return the interval unit that `node` names. Raises 1064 for an unknown one."""
    name = str(node.name).upper().removeprefix("SQL_TSI_")
    if name not in INTERVAL_UNITS:
        raise mysql_error(ER.PARSE_ERROR, node.name, 1)
    return name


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

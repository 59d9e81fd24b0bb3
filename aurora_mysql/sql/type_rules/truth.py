"""Interpret a computed value as a condition."""

from __future__ import annotations

from aurora_mysql.sql.result import Value
from aurora_mysql.sql.udf.numeric import leading_number


def is_true(value: Value) -> bool:
    """Return True if `value` is neither NULL nor zero. A string counts as the number that it starts with."""
    if isinstance(value, str | bytes):
        return leading_number(value if isinstance(value, str) else value.decode("utf-8", "replace"))[0] != 0
    return bool(value)

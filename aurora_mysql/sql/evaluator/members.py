"""The number of an ENUM or SET value, which MySQL uses when it compares the value with a number."""

from __future__ import annotations

from collections.abc import Callable

from aurora_mysql.sql.expressions.types import SqlType


class Member(str):
    """An ENUM or SET value that carries its number, for operators that learn their operands' types at run time."""

    __slots__ = ("number",)
    number: int


def try_make_numbering(t: SqlType) -> Callable[[str], int] | None:
    """Return the function that gives the position of an ENUM value or the bits of a SET value. None for other types."""
    declared = t.declared
    if declared is None or declared.name not in ("enum", "set"):
        return None
    if declared.name == "enum":
        positions = {member: position for position, member in enumerate(declared.values, 1)}
        return lambda value: positions.get(value, 0)
    bits = {member: 1 << position for position, member in enumerate(declared.values)}
    return lambda value: sum(bits.get(member, 0) for member in value.split(",")) if value else 0

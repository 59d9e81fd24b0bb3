"""The flags of the sql_mode variable."""

from __future__ import annotations

from enum import Flag, auto
from functools import lru_cache

from aurora_mysql.errors import ER, mysql_error


class SqlMode(Flag):
    """A parsed sql_mode value. The members are in the order in which MySQL prints them."""

    REAL_AS_FLOAT = auto()
    PIPES_AS_CONCAT = auto()
    ANSI_QUOTES = auto()
    IGNORE_SPACE = auto()
    ONLY_FULL_GROUP_BY = auto()
    NO_UNSIGNED_SUBTRACTION = auto()
    NO_DIR_IN_CREATE = auto()
    ANSI = auto()
    NO_AUTO_VALUE_ON_ZERO = auto()
    NO_BACKSLASH_ESCAPES = auto()
    STRICT_TRANS_TABLES = auto()
    STRICT_ALL_TABLES = auto()
    NO_ZERO_IN_DATE = auto()
    NO_ZERO_DATE = auto()
    ALLOW_INVALID_DATES = auto()
    ERROR_FOR_DIVISION_BY_ZERO = auto()
    TRADITIONAL = auto()
    #: Removed in MySQL 8.0, but dumps of older servers and of MariaDB set it. It has no effect.
    NO_AUTO_CREATE_USER = auto()
    HIGH_NOT_PRECEDENCE = auto()
    NO_ENGINE_SUBSTITUTION = auto()
    PAD_CHAR_TO_FULL_LENGTH = auto()
    TIME_TRUNCATE_FRACTIONAL = auto()

    def __str__(self) -> str:
        """Return the value as ``@@sql_mode`` shows it."""
        return ",".join([name for name, flag in SqlMode.__members__.items() if flag in self])


_COMBINATIONS = {
    "ANSI": ("REAL_AS_FLOAT", "PIPES_AS_CONCAT", "ANSI_QUOTES", "IGNORE_SPACE", "ONLY_FULL_GROUP_BY"),
    "TRADITIONAL": (
        "STRICT_TRANS_TABLES", "STRICT_ALL_TABLES", "NO_ZERO_IN_DATE", "NO_ZERO_DATE", "ERROR_FOR_DIVISION_BY_ZERO",
        "NO_ENGINE_SUBSTITUTION",
    ),
}  # fmt: skip


#: MySQL's bit for each member, in the same order.
_BITS = (0, 1, 2, 3, 5, 6, 7, *range(18, 33))
_UNUSED_BIT = 4


def decode_sql_mode(number: int) -> SqlMode:
    """Return the modes of a numeric value. Raises 1231 for an unknown bit."""
    if number & ~sum(1 << bit for bit in (*_BITS, _UNUSED_BIT)):
        raise mysql_error(ER.WRONG_VALUE_FOR_VAR, "sql_mode", number)
    names = zip(SqlMode.__members__, _BITS, strict=True)
    return parse_sql_mode(",".join(name for name, bit in names if number >> bit & 1))


@lru_cache(maxsize=64)
def parse_sql_mode(text: str) -> SqlMode:
    """Parse a comma-separated list of modes, adding those that ANSI and TRADITIONAL imply.

    Raises:
        MySQLError: 1231 for an unknown mode.
    """
    mode = SqlMode(0)
    for word in filter(None, (part.strip().upper() for part in text.split(","))):
        if word not in SqlMode.__members__:
            raise mysql_error(ER.WRONG_VALUE_FOR_VAR, "sql_mode", word)
        for name in (word, *_COMBINATIONS.get(word, ())):
            mode |= SqlMode[name]
    return mode

"""A function or an operator declares these properties of its result column."""

from __future__ import annotations

import enum
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules.types import UNBOUNDED_CHARS, SqlType

#: The display width of a BIGINT.
BIGINT_CHARS = 21
#: The least length of a string result without a rule.
DEFAULT_CHARS = 255


def index_lengths(groups: dict[int, str]) -> dict[str, int]:
    """Return the length of each name, given the space-separated names that have each length."""
    return {name: chars for chars, names in groups.items() for name in names.split()}


@dataclass(frozen=True, slots=True)
class Arguments:
    """A `LengthRule` reads these facts about the arguments of a call."""

    types: Sequence[SqlType]
    #: The maximum length of each argument in characters, or in bytes if the result is a binary string.
    chars: Sequence[int]
    #: The maximum length of the first argument in bytes.
    first_bytes: int
    is_literal: Sequence[bool]
    #: These read a literal by its position. `read_integer` returns None unless there is an integer literal.
    read_literal: Callable[[int], Value]
    read_integer: Callable[[int], int | None]

    def read_count(self, position: int) -> int:
        """Return the largest count that the argument at `position` may give."""
        count = self.read_integer(position)
        return UNBOUNDED_CHARS if count is None else max(count, 0)


#: Derives the maximum length of a string result in characters.
LengthRule = Callable[[Arguments], int]


class ResultSource(enum.Enum):
    """Which arguments pass their length and their declared type on to the result."""

    NONE = enum.auto()
    #: The result is one of the arguments: COALESCE().
    ANY_ARGUMENT = enum.auto()
    #: The result is the first argument or NULL: NULLIF().
    FIRST_ARGUMENT = enum.auto()


class Nullable(enum.Enum):
    """When MySQL reports that a result may be NULL."""

    ALWAYS = enum.auto()
    NEVER = enum.auto()
    #: If any argument is nullable, or if a string must be converted to be compared with a date: ABS().
    IF_ANY = enum.auto()
    #: If any argument is nullable, in an operation that returns one of them: GREATEST().
    IF_ANY_CHOICE = enum.auto()
    #: If any argument is nullable, in an operation that builds a string from them: MAKE_SET().
    IF_ANY_PART = enum.auto()
    #: If all arguments are nullable: COALESCE().
    IF_ALL = enum.auto()
    #: Always in strict mode, and otherwise if any argument is nullable: CONCAT().
    IN_STRICT_MODE = enum.auto()
    #: If any argument is nullable or is not temporal: UNIX_TIMESTAMP().
    UNLESS_TEMPORAL = enum.auto()


class ResultCharset(enum.Enum):
    """Where the character set of a stored string result comes from, if no column gives it one."""

    #: That of the literals, unless it could lose characters of the arguments.
    COMBINED = enum.auto()
    #: Like COMBINED, but binary if the first argument is the NULL literal: UPPER().
    FIRST = enum.auto()
    #: That of the literals, because the result is ASCII for all arguments: MD5().
    ASCII = enum.auto()
    #: utf8mb3: USER().
    SYSTEM = enum.auto()


@dataclass(slots=True, eq=False, kw_only=True)
class ColumnRules:
    """The rules for result metadata, and for the column types of views and CREATE TABLE ... SELECT."""

    nullable: Nullable = Nullable.ALWAYS
    #: The argument that sets the result's length. Unless it is a literal, the result is nullable in every SQL mode.
    length_argument: int | None = None
    source: ResultSource = ResultSource.NONE
    #: It shifts a date, and returns that as a string of fixed length if its argument is a string.
    shifts_date: bool = False
    #: The maximum length of a string result that has no `source`.
    max_length: int | LengthRule | None = None
    #: The display width of an integer or a DOUBLE, if it differs from that of the type.
    display_width: int | None = None
    charset: ResultCharset = ResultCharset.COMBINED

"""Functions that return a part of a string."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import AnyStr

from sqlglot import exp

from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.functions.parameters import INT, STRING
from aurora_mysql.sql.functions.registry import (
    FIRST,
    SAME_STRING,
    Conversion,
    builtin,
    first_length,
    same_string_or_binary,
    special,
)
from aurora_mysql.sql.functions.scalar.numeric import find_integer_literal
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import Arguments, Nullable, ResultCharset
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.udf.registry import udf

#: The largest position and length that DuckDB's substr() accepts.
MAX_POSITION = 2**31 - 1


def _substring(value: AnyStr, start: int, length: int = MAX_POSITION) -> AnyStr:
    first = start - 1 if start > 0 else len(value) + start
    return value[first : first + length] if first >= 0 and length > 0 else value[:0]


def _substring_length(args: Arguments) -> int:
    start = args.read_integer(1) or 1
    rest = min(args.chars[0], -start) if start < 0 else args.chars[0] - start + 1
    count = args.read_integer(2)
    return rest if count is None else min(rest, count)


udf("my_bsubstring", ["BLOB", "BIGINT", "BIGINT"], "BLOB")(_substring)
builtin(
    "substr",
    "substring",
    "mid",
    args=(STRING, INT, INT),
    returns=same_string_or_binary,
    opcode=opcodes.String.SUBSTRING,
    udf="my_substring",
    keeps_characters=True,
    syntax={exp.Substring: ("this", "start", "length")},
    max_length=_substring_length,
    nullable=Nullable.IN_STRICT_MODE,
    charset=ResultCharset.FIRST,
    keeps_binary=True,
    folds=("mid",),
    is_keyword=True,
)(_substring)


_string_end = partial(
    builtin,
    args=(STRING, INT),
    returns=lambda args: types.BINARY if args[0].type.has_bytes else SAME_STRING(args),
    keeps_characters=True,
    has_udf=False,
    max_length=lambda args: min(args.chars[0], args.read_count(1)),
    nullable=Nullable.IN_STRICT_MODE,
    charset=ResultCharset.FIRST,
    folds=True,
)


@_string_end("left", opcode=opcodes.String.LEFT, keeps_binary=True, is_keyword=True)
def left(value: str, count: int) -> str:
    return value[: max(count, 0)]


@_string_end("right", bytewise=FIRST, opcode=opcodes.String.RIGHT, is_keyword=True)
def right(value: str, count: int) -> str:
    return value[-count:] if count > 0 else ""


_part_of_string = partial(
    builtin,
    returns=SAME_STRING,
    keeps_characters=True,
    max_length=first_length,
    bytewise=FIRST,
    nullable=Nullable.IN_STRICT_MODE,
    charset=ResultCharset.FIRST,
    folds=True,
)


def _list_delimiter_pins(args: Sequence[Expr]) -> Sequence[Typed]:
    delimiter, count = args[1], find_integer_literal(args[2])
    return (delimiter, count) if isinstance(delimiter.value, str) and delimiter.value and count.is_literal else ()


@_part_of_string(
    "substring_index",
    args=(STRING, STRING, INT),
    compares=slice(2),
    pins=_list_delimiter_pins,
    opcode=opcodes.String.SUBSTRING_INDEX,
    converts=Conversion(slice(1, 2), to=0, includes_literals=False),
)
def substring_index(value: str, delimiter: str, count: int) -> str:
    """Return the part of `value` before the `count`-th delimiter, or after it if `count` is negative."""
    if not delimiter or not count:
        return ""
    # MySQL finds the delimiters from the left in either case, which matters if they overlap.
    skipped = count if count > 0 else value.count(delimiter) + count + 1
    position = 0
    for _ in range(skipped):
        position = value.find(delimiter, position)
        if position < 0:
            return value
        position += len(delimiter)
    return value[: position - len(delimiter)] if count > 0 else value[position:]


@udf("my_substring_index_backward", ["VARCHAR", "VARCHAR", "BIGINT"], "VARCHAR")
def _substring_index_backward(value: str, delimiter: str, count: int) -> str:
    """Evaluate SUBSTRING_INDEX in a single-byte character set, where a negative count searches from the right."""
    if not delimiter:
        return ""
    return delimiter.join(value.rsplit(delimiter)[count:] if count < 0 else value.split(delimiter)[:count])


@_part_of_string("reverse", args=(STRING,), has_udf=False, opcode=opcodes.String.REVERSE, is_keyword=True)
def reverse(value: str) -> str:
    return value[::-1]


@_part_of_string("ltrim", args=(STRING,), sql="ltrim({0}, ' ')")
def ltrim(value: str) -> str:
    return value.lstrip(" ")


@_part_of_string("rtrim", args=(STRING,), sql="rtrim({0}, ' ')")
def rtrim(value: str) -> str:
    return value.rstrip(" ")


@udf("my_trim", ["VARCHAR", "VARCHAR", "VARCHAR"], "VARCHAR")
def _trim(value: str, removed: str, side: str) -> str:
    start, end = 0, len(value)
    while removed and side != "TRAILING" and value.startswith(removed, start):
        start += len(removed)
    while removed and side != "LEADING" and value.endswith(removed, start, end):
        end -= len(removed)
    return value[start:end]


special(
    "trim",
    syntax={exp.Trim: ("this", "expression")},
    rest=(STRING,),
    bytewise=FIRST,
    max_length=first_length,
    nullable=Nullable.IN_STRICT_MODE,
    charset=ResultCharset.FIRST,
    converts=Conversion(slice(1, 2), to=0),
)

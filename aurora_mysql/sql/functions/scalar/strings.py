"""Functions that measure, join, pad and change strings."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from sqlglot import exp

from aurora_mysql.core.programs import opcodes
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.functions.parameters import BYTES, INT, STRING, WARNINGS
from aurora_mysql.sql.functions.registry import (
    ALL,
    FIRST,
    SAME_STRING,
    Conversion,
    builtin,
    declare,
    first_length,
    same_string_or_binary,
    special,
    string_like,
)
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import Nullable, ResultCharset
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.udf.registry import udf
from aurora_mysql.sql.udf.size_guard import is_too_long

_MAX_CHARACTER_BYTES = 4
#: LPAD and RPAD skip the size guard up to this length.
MAX_UNGUARDED_PADDING = 1000


@builtin(
    "length",
    "octet_length",
    args=(BYTES,),
    returns=types.INT,
    sql="octet_length({0})",
    opcode=opcodes.String.LENGTH,
    nullable=Nullable.IF_ANY,
    display_width=10,
    folds=("length",),
    inspects_string=True,
    warns_as_check=("length",),
)
def length(data: bytes) -> int:
    return len(data)


@builtin(
    "bit_length",
    args=(BYTES,),
    returns=types.INT,
    sql="(octet_length({0}) * 8)",
    nullable=Nullable.IF_ANY,
    display_width=10,
    inspects_string=True,
)
def bit_length(data: bytes) -> int:
    return len(data) * 8


@builtin(
    "char_length",
    "character_length",
    args=(STRING,),
    returns=types.INT,
    sql="length({0})",
    opcode=opcodes.String.CHAR_LENGTH,
    nullable=Nullable.IF_ANY,
    display_width=10,
    keeps_binary=True,
    folds=("char_length",),
    warns_as_check=("char_length",),
)
def char_length(value: str) -> int:
    return len(value)


@builtin(
    "concat",
    rest=(STRING,),
    min_args=1,
    returns=lambda args: types.BINARY if any(arg.type.has_bytes for arg in args) else string_like(ALL)(args),
    joins=ALL,
    has_udf=False,
    max_length=lambda args: sum(args.chars),
    syntax={exp.Concat: ("expressions",), exp.DPipe: ("this", "expression")},
    nullable=Nullable.IN_STRICT_MODE,
    combines=ALL,
    keeps_binary=True,
    folds=True,
)
def concat(*values: str) -> str:
    return "".join(values)


@builtin(
    "concat_ws",
    rest=(STRING,),
    min_args=2,
    returns=string_like(ALL),
    joins=ALL,
    bytewise=ALL,
    handles_null=True,
    has_udf=False,
    max_length=lambda args: sum(args.chars[1:]) + args.chars[0] * (len(args.chars) - 2),
    nullable=Nullable.IN_STRICT_MODE,
    combines=ALL,
)
def concat_ws(separator: str | None, *values: str | None) -> str | None:
    return None if separator is None else separator.join([value for value in values if value is not None])


class _CaseMap(dict[int, str]):
    """A table for `str.translate` that is filled on demand."""

    def __init__(self, convert: Callable[[str], str]) -> None:
        super().__init__()
        self._convert = convert

    def __missing__(self, code: int) -> str:
        self[code] = converted = self._convert(chr(code))
        return converted


# MySQL maps one character to one character, and changes neither ß nor ẞ.
_UPPER_CASE = _CaseMap(lambda character: converted if len(converted := character.upper()) == 1 else character)
_LOWER_CASE = _CaseMap(lambda character: character if character == "ẞ" else character.lower()[0])


_case_function = partial(
    builtin,
    args=(STRING,),
    returns=SAME_STRING,
    max_length=first_length,
    nullable=Nullable.IN_STRICT_MODE,
    charset=ResultCharset.FIRST,
    folds=True,
)


@_case_function("upper", "ucase", opcode=opcodes.String.UPPER)
def upper(value: str) -> str:
    return value.upper() if value.isascii() else value.translate(_UPPER_CASE)


@_case_function("lower", "lcase", opcode=opcodes.String.LOWER)
def lower(value: str) -> str:
    return value.lower() if value.isascii() else value.translate(_LOWER_CASE)


def _pad(name: str, value: str, length: int, padding: str, warn: int) -> str | None:
    if length < 0 or is_too_long(name, length * _MAX_CHARACTER_BYTES, warn):
        return None
    if len(value) >= length:
        return value[:length]
    if not padding:
        return ""
    missing = length - len(value)
    filler = (padding * (missing // len(padding) + 1))[:missing]
    return filler + value if name == "lpad" else value + filler


def is_short_padding(length: Typed, padding: Typed) -> bool:
    """Return True if LPAD or RPAD with these arguments needs no size guard."""
    is_short = (
        length.type.kind == "int" and length.constant is not None and 0 <= length.constant <= MAX_UNGUARDED_PADDING
    )
    return is_short and padding.type.kind == "string" and bool(padding.constant)


def _list_padding_pins(args: Sequence[Typed]) -> Sequence[Typed]:
    _, length, padding = args
    if length.is_literal and length.type.kind == "int" and isinstance(padding.value, str) and padding.value:
        return args[1:] if 0 <= length.value <= MAX_UNGUARDED_PADDING else [length]
    return ()


for _name in ("lpad", "rpad"):
    builtin(
        _name,
        args=(STRING, INT, STRING, WARNINGS),
        returns=SAME_STRING,
        joins=slice(0, None, 2),
        bytewise=FIRST,
        max_length=lambda args: args.read_count(1),
        pins=_list_padding_pins,
        nullable=Nullable.IN_STRICT_MODE,
        length_argument=1,
        charset=ResultCharset.FIRST,
        converts=Conversion(slice(2, 3), to=0, includes_literals=False),
        may_be_long=lambda args: not is_short_padding(*args[1:]),
        folds=True,
    )(partial(_pad, _name))


@builtin(
    "insert",
    args=(STRING, INT, INT, STRING),
    returns=SAME_STRING,
    joins=slice(0, None, 3),
    bytewise=FIRST,
    max_length=lambda args: args.chars[0] + args.chars[3],
    nullable=Nullable.IN_STRICT_MODE,
    charset=ResultCharset.FIRST,
    converts=Conversion(slice(3, 4), to=0, includes_literals=False),
    folds=True,
    is_keyword=True,
)
def insert(value: str, start: int, length: int, replacement: str) -> str:
    if not 1 <= start <= len(value):
        return value
    end = len(value) if length < 0 else start - 1 + length
    return value[: start - 1] + replacement + value[end:]


def _list_replace_pins(args: Sequence[Expr]) -> Sequence[Typed]:
    """Pin the strings from the third level of nested calls on, where a size guard for each level is slow to plan."""
    inner = [args[0], *args[0].args[:1]]
    return args[1:] if inner[-1].args and any(e.operation == "replace" for e in inner) else ()


declare(
    "replace",
    arity=3,
    rest=(STRING,),
    bytewise=FIRST,
    returns=SAME_STRING,
    compares=ALL,
    pins=_list_replace_pins,
    joins=ALL,
    max_length=lambda args: args.chars[0] * (max(args.chars[2], 1) if args.chars[1] else 1),
    nullable=Nullable.IN_STRICT_MODE,
    charset=ResultCharset.FIRST,
    converts=Conversion(slice(1, None), to=0),
    may_be_long=True,
    folds=True,
    is_keyword=True,
)


declare(
    "repeat",
    args=(STRING, INT),
    returns=same_string_or_binary,
    opcode=opcodes.String.REPEAT,
    max_length=lambda args: args.chars[0] * args.read_count(1),
    nullable=Nullable.IN_STRICT_MODE,
    length_argument=1,
    charset=ResultCharset.FIRST,
    keeps_binary=True,
    may_be_long=True,
    is_keyword=True,
)


declare(
    "space",
    arity=1,
    returns=types.STRING,
    max_length=lambda args: args.read_count(0),
    nullable=Nullable.IN_STRICT_MODE,
    length_argument=0,
    may_be_long=True,
)


@builtin("ascii", args=(STRING,), returns=types.INT, nullable=Nullable.IF_ANY, display_width=3, is_keyword=True)
def ascii_(value: str) -> int:
    return value[0].encode()[0] if value else 0


@builtin("ord", args=(STRING,), returns=types.INT, nullable=Nullable.IF_ANY)
def ord_(value: str) -> int:
    return int.from_bytes(value[:1].encode(), "big")


@udf("my_char", None, "BLOB", nulls=True)
def _char(*codes: int | None) -> bytes:
    values = (code & 0xFFFFFFFF for code in codes if code is not None)
    return b"".join(value.to_bytes(max(1, (value.bit_length() + 7) // 8), "big") for value in values)


special(
    "char",
    syntax={exp.Chr: ("expressions",)},
    max_length=lambda args: 4 * len(args.chars),
    nullable=Nullable.IN_STRICT_MODE,
)


declare(
    "quote",
    arity=1,
    rest=(STRING,),
    bytewise=FIRST,
    returns=SAME_STRING,
    max_length=lambda args: max(2 * args.chars[0] + 2, 4),
    nullable=Nullable.IN_STRICT_MODE,
    may_be_long=True,
)

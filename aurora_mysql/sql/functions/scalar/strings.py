"""Functions that measure, join, pad and change strings."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import WIDE_CHARSETS
from aurora_mysql.sql.functions.parameters import BYTES, INT, STRING, WARNINGS
from aurora_mysql.sql.functions.registry import (
    ALL,
    FIRST,
    SAME_STRING,
    builtin,
    first_length,
    in_duckdb,
    special,
    string_like,
    unbounded_length,
)
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.lower.duckdb.casts import check_utf8, convert_charset
from aurora_mysql.sql.lower.duckdb.coercibility import comparison_collation, connection_collation
from aurora_mysql.sql.lower.duckdb.expression import (
    SESSION,
    WARN,
    TypedSql,
    as_blob,
    as_integer,
    as_string,
    bit_bytes,
    evaluate_once,
    text_literal,
)
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.lower.duckdb.size_guard import guard_packet_size, guard_padding, guard_size
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.registry import udf
from aurora_mysql.sql.udf.size_guard import ORDINARY_TEXT, is_too_long

_MAX_CHARACTER_BYTES = 4
#: The most operands in one chain of a binary operator; DuckDB parses a chain into a tree as deep as it is long.
_MAX_CHAIN_LENGTH = 50
#: LPAD and RPAD skip the size guard up to this length.
_MAX_UNGUARDED_PADDING = 1000
#: The UDFs with which REPEAT, SPACE, LPAD, RPAD, REPLACE and casts check the size of their results.
_SIZE_CHECK = re.compile(r"my_(times|[lr]pad|(replace_)?fits)\(")


@builtin(
    "length",
    "octet_length",
    args=(BYTES,),
    returns=types.INT,
    sql="octet_length({0})",
)
def length(data: bytes) -> int:
    return len(data)


@builtin("bit_length", args=(BYTES,), returns=types.INT, sql="(octet_length({0}) * 8)")
def bit_length(data: bytes) -> int:
    return len(data) * 8


@builtin(
    "char_length",
    "character_length",
    args=(STRING,),
    returns=types.INT,
    sql="length({0})",
)
def char_length(value: str) -> int:
    return len(value)


@char_length.duckdb
def _char_length_sql(_: ExpressionTranslator, args: list[TypedSql]) -> str | None:
    value = bit_bytes(args[0])
    return f"octet_length({value.sql})" if value.type.kind == "binary" else None


@builtin(
    "concat",
    rest=(STRING,),
    min_args=1,
    returns=string_like(ALL),
    joins=ALL,
    has_udf=False,
    max_length=lambda lengths, counts: sum(lengths),
    syntax={exp.Concat: ("expressions",), exp.DPipe: ("this", "expression")},
)
def concat(*values: str) -> str:
    return "".join(values)


@concat.duckdb
def _concat_sql(translator: ExpressionTranslator, args: list[TypedSql]) -> str | TypedSql:
    if any(bit_bytes(arg).type.kind == "binary" for arg in args):
        return TypedSql(_concatenate(translator, [as_blob(arg) for arg in args], "octet_length"), types.BINARY)
    return _concatenate(translator, [as_string(arg) for arg in args], "strlen")


def _concatenate(translator: ExpressionTranslator, operands: list[str], length_function: str) -> str:
    """Join `operands`. The size guard is needed only if they read or build strings that may be long."""

    def guarded(parts: list[str]) -> str:
        size = _chain(" + ", [f"{length_function}({part})" for part in parts])
        return guard_packet_size("concat", size, size, _chain(" || ", parts))

    if _count_built_strings(translator, operands) > 1:
        while len(operands) > _MAX_CHAIN_LENGTH:
            starts = range(0, len(operands), _MAX_CHAIN_LENGTH)
            operands = [_evaluate_each_once(operands[at : at + _MAX_CHAIN_LENGTH], guarded) for at in starts]
        return _evaluate_each_once(operands, guarded)
    sql = _chain(" || ", operands)
    return guarded(operands) if translator.builder.may_be_long(translator.expand_shared(sql)) else sql


def _count_built_strings(translator: ExpressionTranslator, operands: list[str]) -> int:
    """Return how many operands have a function that can build a long string from short arguments."""
    return sum(_SIZE_CHECK.search(translator.expand_shared(operand)) is not None for operand in operands)


def _evaluate_each_once(operands: list[str], form: Callable[[list[str]], str]) -> str:
    """Apply `form` within a lambda. Elsewhere DuckDB would join constants even in a branch that is not taken."""
    fields = ", ".join(f"p{number}: {operand}" for number, operand in enumerate(operands))
    parts = [f"struct_extract(parts_, 'p{number}')" for number in range(len(operands))]
    return f"list_transform([{{{fields}}}], lambda parts_: {form(parts)})[1]"


def _chain(operator: str, operands: list[str]) -> str:
    while len(operands) > _MAX_CHAIN_LENGTH:
        groups = (operands[start : start + _MAX_CHAIN_LENGTH] for start in range(0, len(operands), _MAX_CHAIN_LENGTH))
        operands = [f"({operator.join(group)})" for group in groups]
    return f"({operator.join(operands)})"


@builtin(
    "concat_ws",
    rest=(STRING,),
    min_args=2,
    returns=string_like(ALL),
    joins=ALL,
    bytewise=ALL,
    handles_null=True,
    has_udf=False,
    max_length=lambda lengths, counts: sum(lengths[1:]) + lengths[0] * (len(lengths) - 2),
)
def concat_ws(separator: str | None, *values: str | None) -> str | None:
    return None if separator is None else separator.join([value for value in values if value is not None])


@concat_ws.duckdb
def _concat_ws_sql(translator: ExpressionTranslator, args: list[TypedSql]) -> str:
    def join(parts: list[str]) -> str:
        return f"CASE WHEN {parts[0]} IS NULL THEN NULL ELSE concat_ws({', '.join(parts)}) END"

    def guarded(parts: list[str]) -> str:
        sizes = [f"COALESCE(strlen({part}) + strlen({parts[0]}), 0)" for part in parts[1:]]
        size = f"({_chain(' + ', sizes)} - strlen({parts[0]}))"
        return guard_packet_size("concat_ws", size, size, join(parts))

    operands = list(map(as_string, args))
    may_be_long = translator.builder.may_be_long(translator.expand_shared(" ".join(operands)))
    if len(operands) > _MAX_CHAIN_LENGTH:  # DuckDB is slow to plan a struct with many fields
        return guarded(operands)
    if may_be_long or _count_built_strings(translator, operands):
        return _evaluate_each_once(operands, guarded)
    return join(operands)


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


@builtin("upper", "ucase", args=(STRING,), returns=SAME_STRING, max_length=first_length)
def upper(value: str) -> str:
    return value.upper() if value.isascii() else value.translate(_UPPER_CASE)


@builtin("lower", "lcase", args=(STRING,), returns=SAME_STRING, max_length=first_length)
def lower(value: str) -> str:
    return value.lower() if value.isascii() else value.translate(_LOWER_CASE)


#: The dotted and the dotless i each have their own capital.
_TURKISH_CASES = {"upper": "'i', '\u0130'", "lower": "'I', '\u0131'"}


def _change_case_sql(name: str, exception: str, _: ExpressionTranslator, args: list[TypedSql]) -> str | TypedSql | None:
    """Use DuckDB's function unless the string has the character `exception`, which only DuckDB would change."""
    if args[0].type.kind == "binary":
        return args[0]
    value = as_string(args[0])
    if (args[0].type.collation or "").endswith("_turkish_ci"):
        return f"my_{name}(translate(decode(encode({value})), {_TURKISH_CASES[name]}))"
    if not duckdb_forms.may_repeat(value):
        return None
    return f"CASE WHEN contains({value}, '{exception}') THEN my_{name}({value}) ELSE {name}({value}) END"


upper.duckdb(partial(_change_case_sql, "upper", "ß"))
lower.duckdb(partial(_change_case_sql, "lower", "ẞ"))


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


def _pad_sql(name: str, translator: ExpressionTranslator, args: list[TypedSql]) -> str | None:
    value, length, padding = args
    is_constant = length.is_literal and length.type.kind == "int" and padding.is_literal
    is_plain = is_constant and padding.type.kind == "string" and padding.value
    if is_plain and 0 <= translator.constant(length) <= _MAX_UNGUARDED_PADDING:
        return f"{name}({as_string(value)}, {length.value}, {text_literal(translator.constant(padding))})"
    text, size, filler = as_string(value), as_integer(length), as_string(padding)
    if all(arg.is_literal for arg in args) or not duckdb_forms.may_repeat(text, size):
        return None
    return guard_padding(name, text, size, lambda once, n: f"my_{name}({once}, {n}, {filler}, {WARN})")


for _name in ("lpad", "rpad"):
    builtin(
        _name,
        args=(STRING, INT, STRING, WARNINGS),
        returns=SAME_STRING,
        joins=slice(0, None, 2),
        bytewise=FIRST,
        max_length=lambda lengths, counts: counts[1],
        duckdb_hook=partial(_pad_sql, _name),
    )(partial(_pad, _name))


@builtin(
    "insert",
    args=(STRING, INT, INT, STRING),
    returns=SAME_STRING,
    joins=slice(0, None, 3),
    bytewise=FIRST,
    max_length=lambda lengths, counts: sum(lengths),
)
def insert(value: str, start: int, length: int, replacement: str) -> str:
    if not 1 <= start <= len(value):
        return value
    end = len(value) if length < 0 else start - 1 + length
    return value[: start - 1] + replacement + value[end:]


@in_duckdb(
    "replace",
    arity=3,
    rest=(STRING,),
    bytewise=FIRST,
    returns=SAME_STRING,
    compares=ALL,
    joins=ALL,
    max_length=lambda lengths, counts: lengths[0] * max(lengths[2], 1),
)
def replace_(translator: ExpressionTranslator, args: list[TypedSql]) -> str:
    if not any(arg.type.kind == "binary" for arg in args):
        # Unlike other functions, REPLACE checks the collations even if a number or a date is among its arguments.
        comparison_collation(args, "replace", connection_collation(translator.builder))
    old, new = as_string(args[1]), as_string(args[2])
    if duckdb_forms.SUBEXPRESSION_MARK in args[0].sql and _never_grows(
        translator.constant(args[1]), translator.constant(args[2])
    ):
        return f"replace({as_string(args[0])}, {old}, {new})"

    def guarded(value: str) -> str:
        sql = f"replace({value}, {old}, {new})"
        if not (args[2].is_literal and args[2].type.kind == "string"):
            # An empty search string replaces nothing, even if the replacement is NULL.
            sql = f"CASE WHEN {old} = '' THEN {value} ELSE {sql} END"
        sizes = f"strlen({value}), strlen(replace({value}, {old}, '')), strlen({old}), strlen({new})"
        return guard_size(f"strlen({value}) * strlen({new})", f"my_replace_fits({sizes}, {SESSION})", sql)

    return evaluate_once(as_string(args[0]), guarded)


def _never_grows(old: Any, new: Any) -> bool:
    """Return True if replacing `old` by `new` makes no string longer, so that nested calls need no size guard."""
    return isinstance(old, str) and isinstance(new, str) and 0 < len(old.encode()) >= len(new.encode())


def _repetitions_sql(name: str, count: TypedSql, size_sql: str) -> str:
    """Return how often to repeat a string of `size_sql` bytes: `count`, or NULL if the result would be too long."""
    times = as_integer(count)
    guarded = f"my_times('{name}', {times}, {size_sql}, {WARN})"
    if WARN in times:
        return guarded
    return f"CASE WHEN {times} BETWEEN 0 AND {ORDINARY_TEXT} // greatest({size_sql}, 1) THEN {times} ELSE {guarded} END"


@in_duckdb("repeat", arity=2, returns=SAME_STRING, max_length=lambda lengths, counts: lengths[0] * counts[1])
def repeat(_: ExpressionTranslator, args: list[TypedSql]) -> str | TypedSql:
    value, count = args
    if value.type.kind == "binary":
        times = _repetitions_sql("repeat", count, f"octet_length({value.sql})")
        return TypedSql(f"repeat({value.sql}, {times})", types.BINARY)
    return f"repeat({as_string(value)}, {_repetitions_sql('repeat', count, f'strlen({as_string(value)})')})"


@in_duckdb("space", arity=1, returns=types.STRING, max_length=lambda lengths, counts: counts[0])
def space(_: ExpressionTranslator, args: list[TypedSql]) -> str:
    return f"repeat(' ', {_repetitions_sql('space', args[0], '1')})"


@builtin("ascii", args=(STRING,), returns=types.INT)
def ascii_(value: str) -> int:
    return value[0].encode()[0] if value else 0


@ascii_.duckdb
def _ascii_sql(_: ExpressionTranslator, args: list[TypedSql]) -> str | None:
    if args[0].type.byte_codec is None and args[0].type.kind != "binary":
        return None
    return f"CAST('0x0' || hex(array_slice({as_blob(args[0])}, 1, 1)) AS BIGINT)"


@builtin("ord", args=(STRING,), returns=types.INT)
def ord_(value: str) -> int:
    return int.from_bytes(value[:1].encode(), "big")


@ord_.duckdb
def _ord_sql(translator: ExpressionTranslator, args: list[TypedSql]) -> str | None:
    codec = args[0].type.byte_codec
    return _ascii_sql(translator, args) if codec is None else f"my_first_code({args[0].sql}, '{codec}')"


@udf("my_char", None, "BLOB", nulls=True)
def _char(*codes: int | None) -> bytes:
    values = (code & 0xFFFFFFFF for code in codes if code is not None)
    return b"".join(value.to_bytes(max(1, (value.bit_length() + 7) // 8), "big") for value in values)


@special("char", syntax={exp.Chr: ("expressions",)}, max_length=unbounded_length)
def char(translator: ExpressionTranslator, node: exp.Chr, scope: Scope) -> TypedSql:
    codes, charset = [as_integer(translator.expr(arg, scope)) for arg in node.expressions], node.args.get("charset")
    if charset and charset.name.lower() in WIDE_CHARSETS:
        characters = [convert_charset(TypedSql(f"my_char({code})", types.BINARY), charset.name) for code in codes]
        return TypedSql(f"concat({', '.join(character.sql for character in characters)})", characters[0].type)
    data = TypedSql(f"my_char({', '.join(codes)})", types.BINARY)
    return convert_charset(check_utf8(translator, data, charset.name), charset.name) if charset else data


#: The characters that QUOTE escapes, and their escape sequences, as DuckDB SQL.
_ESCAPES = (("'\\'", "'\\\\'"), ("''''", "'\\'''"), ("chr(0)", "'\\0'"), ("chr(26)", "'\\Z'"))


@in_duckdb("quote", arity=1, returns=SAME_STRING, max_length=lambda lengths, counts: 4 * lengths[0])
def quote(_: ExpressionTranslator, args: list[TypedSql]) -> str:
    def quoted(value: str) -> str:
        escaped = value
        for character, sequence in _ESCAPES:
            escaped = f"replace({escaped}, {character}, {sequence})"
        sql = guard_packet_size(
            "quote", f"strlen({value}) * 2", f"strlen({escaped}) + 2", f"('''' || {escaped} || '''')"
        )
        return f"CASE WHEN {value} IS NULL THEN 'NULL' ELSE {sql} END"

    return evaluate_once(as_string(args[0]), quoted)

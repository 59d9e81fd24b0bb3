"""The bit operators, BIT_COUNT and the bit aggregates, which work on 64-bit integers or on binary strings.

They work byte by byte, and give a binary string, if their operands are binary strings. Hexadecimal literals alone
count as numbers.
"""

from __future__ import annotations

import operator

from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.functions.parameters import UNSIGNED
from aurora_mysql.sql.functions.registry import builtin
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_blob, as_unsigned, evaluate_once
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.registry import udf

_OPERATORS = {"&": operator.and_, "|": operator.or_, "^": operator.xor}
_ALL_BITS = 2**64 - 1
_INVERTED_BYTES = bytes(reversed(range(256)))
#: The length of an aggregate of no rows, if the argument is not a column. UUIDs and IPv6 addresses have this length.
_DEFAULT_BYTES = 16


def _is_binary_string(e: TypedSql) -> bool:
    return e.type.kind == "binary" and not e.is_literal


def translate_operator(op: str, a: TypedSql, c: TypedSql) -> TypedSql:
    """Translate ``a op c``, where `op` is one of & | ^ << >>."""
    if op in ("<<", ">>"):
        return _shift(op, a, as_unsigned(c))
    if not (_is_binary_string(a) or _is_binary_string(c)) or not {a.type.kind, c.type.kind} <= {"binary", "null"}:
        return TypedSql(_combine_sql(op, as_unsigned(a), as_unsigned(c)), types.UINT)
    x, y = as_blob(a), as_blob(c)
    sql = f"my_combine_bytes({x}, {y}, '{op}')"
    if duckdb_forms.may_repeat(x, y):
        # DuckDB's bit strings can't be empty.
        bits = _combine_sql(op, f"CAST({x} AS BIT)", f"CAST({y} AS BIT)")
        sql = f"CASE WHEN octet_length({x}) = NULLIF(octet_length({y}), 0) THEN CAST({bits} AS BLOB) ELSE {sql} END"
    return TypedSql(sql, types.BINARY)


def _combine_sql(op: str, x: str, y: str) -> str:
    return f"xor({x}, {y})" if op == "^" else f"({x} {op} {y})"


def _shift(op: str, e: TypedSql, count: str) -> TypedSql:
    if _is_binary_string(e):
        return TypedSql(f"my_shift_bytes({e.sql}, {count}, {op == '<<'})", types.BINARY)
    if op == ">>":
        return TypedSql(f"({as_unsigned(e)} >> {count})", types.UINT)
    count = evaluate_once(count, lambda v: f"CAST(CASE WHEN {v} > 64 THEN 64 ELSE {v} END AS UTINYINT)")
    return TypedSql(f"CAST((CAST({as_unsigned(e)} AS UHUGEINT) << {count}) & {_ALL_BITS} AS UBIGINT)", types.UINT)


def translate_inversion(e: TypedSql) -> TypedSql:
    """Translate ``~e``."""
    if _is_binary_string(e):
        return TypedSql(f"my_invert_bytes({e.sql})", types.BINARY)
    return TypedSql(f"xor({as_unsigned(e)}, CAST({_ALL_BITS} AS UBIGINT))", types.UINT)


def translate_aggregate(name: str, e: TypedSql) -> TypedSql:
    """Translate BIT_AND, BIT_OR or BIT_XOR. Over no rows, BIT_AND has all bits set and the others have none."""
    if not _is_binary_string(e):
        neutral = _ALL_BITS if name == "bit_and" else 0
        return TypedSql(f"COALESCE({name}({as_unsigned(e)}), CAST({neutral} AS UBIGINT))", types.UINT)
    length = (e.type.declared and e.type.declared.length) or _DEFAULT_BYTES
    neutral_bits = f"CAST(repeat('{int(name == 'bit_and')}', {8 * length}) AS BIT)"
    bits = f"CAST(NULLIF({e.sql}, ''::BLOB) AS BIT)"
    return TypedSql(f"CAST(COALESCE({name}({bits}), {neutral_bits}) AS BLOB)", types.BINARY)


@builtin("bit_count", args=(UNSIGNED,), returns=types.INT, hook_equals_body=True)
def bit_count(bits: int) -> int:
    return bits.bit_count()


@bit_count.duckdb
def _bit_count_sql(_: ExpressionTranslator, args: list[TypedSql]) -> str:
    if not _is_binary_string(args[0]):
        return f"CAST(bit_count({as_unsigned(args[0])}) AS BIGINT)"
    # The extra zero byte is there because DuckDB's bit strings can't be empty.
    return f"bit_count(CAST({args[0].sql} || from_hex('00') AS BIT))"


@udf("my_combine_bytes", ["BLOB", "BLOB", "VARCHAR"], "BLOB")
def _combine_bytes(left: bytes, right: bytes, op: str) -> bytes:
    if len(left) != len(right):
        raise mysql_error(3513)
    bits: int = _OPERATORS[op](int.from_bytes(left), int.from_bytes(right))
    return bits.to_bytes(len(left))


@udf("my_shift_bytes", ["BLOB", "UBIGINT", "BOOLEAN"], "BLOB")
def _shift_bytes(data: bytes, count: int, is_left: bool) -> bytes:
    size = 8 * len(data)
    bits, count = int.from_bytes(data), min(count, size)
    return ((bits << count) & ((1 << size) - 1) if is_left else bits >> count).to_bytes(len(data))


@udf("my_invert_bytes", ["BLOB"], "BLOB")
def _invert_bytes(data: bytes) -> bytes:
    return data.translate(_INVERTED_BYTES)

"""Lowers the bit operators and the bit aggregates, which work on 64-bit integers or on binary strings."""

from __future__ import annotations

from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_blob, as_unsigned, evaluate_once
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers

_SYMBOLS = {"bitwiseand": "&", "bitwiseor": "|", "bitwisexor": "^"}
_ALL_BITS = 2**64 - 1
#: The length of an aggregate of no rows, if the argument is not a column. UUIDs and IPv6 addresses have this length.
_DEFAULT_BYTES = 16


@lowers(*_SYMBOLS)
def _lower_combination(lowering: Lowering, node: Expr) -> str:
    op, (a, c) = _SYMBOLS[node.operation], lowering.lower_args(node)
    if node.type.kind != "binary":
        return _combine_sql(op, as_unsigned(a), as_unsigned(c))
    x, y = as_blob(a), as_blob(c)
    sql = f"my_combine_bytes({x}, {y}, '{op}')"
    if duckdb_forms.may_repeat(x, y):
        # DuckDB's bit strings can't be empty.
        bits = _combine_sql(op, f"CAST({x} AS BIT)", f"CAST({y} AS BIT)")
        sql = f"CASE WHEN octet_length({x}) = NULLIF(octet_length({y}), 0) THEN CAST({bits} AS BLOB) ELSE {sql} END"
    return sql


def _combine_sql(op: str, x: str, y: str) -> str:
    return f"xor({x}, {y})" if op == "^" else f"({x} {op} {y})"


@lowers("bitwiseleftshift", "bitwiserightshift")
def _lower_shift(lowering: Lowering, node: Expr) -> str:
    e, distance = lowering.lower_args(node)
    count, is_left = as_unsigned(distance), node.operation == "bitwiseleftshift"
    if node.type.kind == "binary":
        return f"my_shift_bytes({e.sql}, {count}, {is_left})"
    if not is_left:
        return f"({as_unsigned(e)} >> {count})"
    count = evaluate_once(count, lambda v: f"CAST(CASE WHEN {v} > 64 THEN 64 ELSE {v} END AS UTINYINT)")
    return f"CAST((CAST({as_unsigned(e)} AS UHUGEINT) << {count}) & {_ALL_BITS} AS UBIGINT)"


@lowers("bitwisenot")
def _lower_inversion(lowering: Lowering, node: Expr) -> str:
    e = lowering.lower(node.args[0])
    if node.type.kind == "binary":
        return f"my_invert_bytes({e.sql})"
    return f"xor({as_unsigned(e)}, CAST({_ALL_BITS} AS UBIGINT))"


def lower_bit_aggregate(name: str, e: TypedSql, over: str) -> str:
    """Lower BIT_AND, BIT_OR or BIT_XOR. Over no rows, BIT_AND has all bits set and the others have none."""
    if not e.is_binary_string:
        neutral = _ALL_BITS if name == "bit_and" else 0
        return f"COALESCE({name}({as_unsigned(e)}){over}, CAST({neutral} AS UBIGINT))"
    length = (e.type.declared and e.type.declared.length) or _DEFAULT_BYTES
    neutral_bits = f"CAST(repeat('{int(name == 'bit_and')}', {8 * length}) AS BIT)"
    bits = f"CAST(NULLIF({e.sql}, ''::BLOB) AS BIT)"
    return f"CAST(COALESCE({name}({bits}){over}, {neutral_bits}) AS BLOB)"

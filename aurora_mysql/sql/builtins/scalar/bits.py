"""The bit operators, BIT_COUNT and the bit aggregates, which work on 64-bit integers or on binary strings.

They work byte by byte, and give a binary string, if their operands are binary strings. Hexadecimal literals alone
count as numbers.
"""

from __future__ import annotations

import operator

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.functions.parameters import UNSIGNED
from aurora_mysql.sql.functions.registry import builtin
from aurora_mysql.sql.lower.duckdb.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.expression import as_unsigned
from aurora_mysql.sql.lower.rows.calls import row_rule
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.operations.conversions import compute
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import Nullable
from aurora_mysql.sql.udf.registry import udf

_OPERATORS = {"&": operator.and_, "|": operator.or_, "^": operator.xor}
_INVERTED_BYTES = bytes(reversed(range(256)))


@builtin("bit_count", args=(UNSIGNED,), returns=types.INT, nullable=Nullable.IF_ANY, folds=True)
def bit_count(bits: int) -> int:
    return bits.bit_count()


@row_rule("bit_count")
def _build_bit_count(_: RowContext, e: FunctionCall) -> Expr | None:
    if e.args[0].is_binary_string:
        return compute(e.type, lambda data: int.from_bytes(data).bit_count(), *e.args)
    return None


@lowers_call("bit_count")
def _lower_bit_count(call: SqlCall) -> str:
    if not call.args[0].is_binary_string:
        return f"CAST(bit_count({as_unsigned(call.args[0])}) AS BIGINT)"
    # The extra zero byte is there because DuckDB's bit strings can't be empty.
    return f"bit_count(CAST({call.args[0].sql} || from_hex('00') AS BIT))"


@udf("my_combine_bytes", ["BLOB", "BLOB", "VARCHAR"], "BLOB")
def _combine_bytes(left: bytes, right: bytes, op: str) -> bytes:
    if len(left) != len(right):
        raise mysql_error(ER.INVALID_BITWISE_OPERANDS_SIZE)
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

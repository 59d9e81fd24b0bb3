"""Lowers the arithmetic operators, and the bit operations on 64-bit integers or binary strings."""

from __future__ import annotations

from dataclasses import replace
from decimal import Decimal

from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.operators import BoundArithmetic, IntegerRangeCheck
from aurora_mysql.sql.lower.duckdb import duckdb_forms, wide_decimals
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_blob,
    as_double,
    as_exact_string,
    as_number,
    as_unsigned,
    evaluate_once,
)
from aurora_mysql.sql.lower.duckdb.facts import WARN
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.lower.duckdb.wide_decimals import as_wide
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType

_SYMBOLS = {"add": "+", "sub": "-", "mul": "*"}


def _lower_numbers(lowering: Lowering, node: BoundArithmetic) -> list[TypedSql]:
    """Return the operands as numbers of the types that the binder has chosen."""
    pairs = zip(map(as_number, lowering.lower_args(node)), node.operand_types, strict=True)
    return [wide_decimals.widen(n) if t.kind == "wide" else replace(n, type=t) for n, t in pairs]


@lowers(*_SYMBOLS)
def _lower_sum_or_product(lowering: Lowering, node: BoundArithmetic) -> str | TypedSql:
    result = _combine(lowering, node)
    if not node.checks_sign:
        return result
    form = f"CASE WHEN {{0}} >= 0 THEN {{0}} WHEN my_check_sign({{0}} < 0, {WARN}) IS NULL THEN {{0}} END"
    return evaluate_once(result if isinstance(result, str) else result.sql, form.format)


def _combine(lowering: Lowering, node: BoundArithmetic) -> str | TypedSql:
    (x, y), op, t = _lower_numbers(lowering, node), _SYMBOLS[node.operation], node.type
    if t.kind == "double":
        return f"({as_double(x)} {op} {as_double(y)})"
    if t.kind == "wide":
        return wide_decimals.combine(op, x, y, t)
    if t.integral and "uint" in (x.type.kind, y.type.kind):
        return f"CAST((CAST({x.sql} AS HUGEINT) {op} CAST({y.sql} AS HUGEINT)) AS {types.duckdb_type(t)})"
    if t.integral:
        return f"({x.sql} {op} {y.sql})"
    (int_digits1, scale1), (int_digits2, scale2) = types.decimal_digits(x.type), types.decimal_digits(y.type)
    if op == "*" and int_digits1 + int_digits2 + scale1 + scale2 > types.MAX_DIGITS:
        return TypedSql(_wide_product(x, y, t), t, narrow_sql=_narrow(op, x, y, t))
    left, right = (_as_decimal_sql(e) for e in (x, y))
    narrow = max(int_digits1 + scale1, int_digits2 + scale2) <= _NARROW_DIGITS
    if t.precision > _NARROW_DIGITS and narrow:
        # DuckDB computes two 64-bit decimals in 64 bits.
        left = f"CAST({left} AS DECIMAL({t.precision},{scale1}))"
    result = f"CAST({left} {op} {right} AS {types.duckdb_type(t)})"
    return TypedSql(result, t, narrow_sql=_narrow(op, x, y, t))


#: DuckDB stores decimals of up to this many digits as 64-bit integers.
_NARROW_DIGITS = 18
#: The largest scale of a 64-bit result that leaves enough integer digits.
_NARROW_SCALE = 12


def _narrow(op: str, x: TypedSql, y: TypedSql, t: SqlType) -> str:
    """Return `TypedSql.narrow_sql` for ``x op y`` of type `t`, or '' if there is none.

    With 64-bit operands DuckDB computes in 64 bits, and skips overflow checks where column statistics allow.
    """
    left, right = narrow_operand(x), narrow_operand(y)
    (_, scale1), (_, scale2) = types.decimal_digits(x.type), types.decimal_digits(y.type)
    scale = scale1 + scale2 if op == "*" else max(scale1, scale2)
    if t.precision <= _NARROW_DIGITS or not (left and right) or scale != t.scale or scale > _NARROW_SCALE:
        return ""
    return f"({left} {op} {right})"


def narrow_operand(e: TypedSql) -> str:
    """Return the exact number `e` as a decimal of at most 18 digits, or '' if that is impossible."""
    if e.narrow_sql:
        return e.narrow_sql
    if e.type.kind == "decimal":
        return e.sql if e.type.precision <= _NARROW_DIGITS and e.type.display_scale is None else ""
    if not e.type.integral:
        return ""
    return f"CAST({as_number(e).sql} AS DECIMAL({min(types.decimal_digits(e.type)[0], _NARROW_DIGITS)},0))"


def narrow_branches(items: list[TypedSql], t: SqlType) -> list[str]:
    """Return the 64-bit forms of CASE branches of the common type `t`, or [] if impossible or not worthwhile."""
    can_narrow = t.kind == "decimal" and t.display_scale is None and t.scale <= _NARROW_SCALE
    if not can_narrow or not any(e.narrow_sql for e in items):
        return []
    null = "CAST(NULL AS VARCHAR)"
    sides = [null if e.type.kind == "null" else narrow_operand(e) for e in items]
    return [f"CAST({side} AS DECIMAL({_NARROW_DIGITS},{t.scale}))" for side in sides] if all(sides) else []


def _wide_product(x: TypedSql, y: TypedSql, t: SqlType) -> str:
    """Multiply decimals whose types have more than 38 digits together.

    Values rarely use all digits, so those that fit are multiplied in 128 bits and only the rest by a UDF.
    """
    (int_digits1, scale1), (int_digits2, scale2) = types.decimal_digits(x.type), types.decimal_digits(y.type)
    slow = f"CAST(my_decimal_product({as_exact_string(x)}, {as_exact_string(y)}) AS {types.duckdb_type(t)})"
    free_digits = types.MAX_DIGITS - scale1 - scale2
    first = min(int_digits1, max(free_digits - int_digits2, free_digits // 2))
    second = min(int_digits2, free_digits - first)
    if first < 1 or second < 1 or t.scale != scale1 + scale2:
        return slow
    left = _as_decimal_sql(x) if first == int_digits1 else f"TRY_CAST({x.sql} AS DECIMAL({first + scale1},{scale1}))"
    right = _as_decimal_sql(y) if second == int_digits2 else f"TRY_CAST({y.sql} AS DECIMAL({second + scale2},{scale2}))"
    if max(first + scale1, second + scale2) <= _NARROW_DIGITS:
        left = f"CAST({left} AS DECIMAL({_NARROW_DIGITS + 1},{scale1}))"
    return f"COALESCE(CAST({left} * {right} AS {types.duckdb_type(t)}), {slow})"


def _as_decimal_sql(e: TypedSql) -> str:
    if e.type.kind == "decimal":
        return e.sql
    int_digits, scale = types.decimal_digits(e.type)
    return f"CAST({e.sql} AS DECIMAL({int_digits + scale},{scale}))"


#: Operands whose SQL is longer than this are not repeated to test for a zero divisor, so they give no warning.
_MAX_DIVISOR_LENGTH = 4000


@lowers("div", "intdiv", "mod")
def _lower_division(lowering: Lowering, node: BoundArithmetic) -> str:
    x, y = _lower_numbers(lowering, node)
    return divide(lowering.builder, x, y, node.type, node.operation)


def divide(builder: Builder, x: TypedSql, y: TypedSql, t: SqlType, operation: str = "div") -> str:
    """Lower an operator that is NULL for a zero divisor, with warning 1365 if the session's sql_mode requires it."""
    settings = builder.settings
    if operation == "div":
        result = _divide(x, y, t)
    else:
        result = (_take_remainder if operation == "mod" else _divide_integers)(x, y, t)
    if y.constant is not None and Decimal(str(y.value)):
        return result
    if SqlMode.ERROR_FOR_DIVISION_BY_ZERO not in settings.sql_mode or len(x.sql) + len(y.sql) > _MAX_DIVISOR_LENGTH:
        return result
    # A NULL dividend makes the second argument NULL: no warning then.
    none = f"CAST(my_div0({WARN}, {as_double(y)} + 0 * {as_double(x)}) AS {types.duckdb_type(t)})"
    return f"CASE WHEN {y.sql} = 0 THEN {none} ELSE {result} END"


def _divide(x: TypedSql, y: TypedSql, t: SqlType) -> str:
    if t.kind == "double":
        return f"({as_double(x)} / NULLIF({as_double(y)}, 0))"
    if t.kind == "wide":
        return f"my_wide_division({as_wide(x)}, {as_wide(y)}, {t.scale})"
    # The UDF takes operands that are too wide for 128 bits or too long to repeat. A DOUBLE would lose digits.
    texts = f"CAST({x.sql} AS VARCHAR), CAST({y.sql} AS VARCHAR)"
    slow = f"CAST(my_decimal_quotient({texts}, {t.scale}, false) AS {types.duckdb_type(t)})"
    shift = y.type.scale + t.scale - x.type.scale
    dividend = _try_fit(x, shift)
    divisor = _try_fit(y, 0)
    if dividend is None or divisor is None or len(x.sql) + len(y.sql) > _MAX_NATIVE_DIVISION_LENGTH:
        return slow
    fast = _exact_quotient(dividend, divisor, t, shift)
    return fast if dividend is x and divisor is y else f"COALESCE({fast}, {slow})"


#: Operands whose SQL is longer than this are divided by a UDF, because the native form repeats them.
_MAX_NATIVE_DIVISION_LENGTH = 300


def _try_fit(e: TypedSql, shift: int) -> TypedSql | None:
    """Return `e` in a type whose unscaled integers fit 128 bits with `shift` more digits, if there is such a type.

    A value that is too large for it becomes NULL. That is rare, because a type such as SUM's has many unused digits.
    """
    int_digits, scale = types.decimal_digits(e.type)
    room = types.MAX_DIGITS - 1 - scale - max(shift, scale)
    if room < 1:
        return None
    if int_digits <= room:
        return e
    t = types.decimal(room + scale, scale)
    return TypedSql(f"TRY_CAST({e.sql} AS {types.duckdb_type(t)})", t)


def _exact_quotient(x: TypedSql, y: TypedSql, t: SqlType, shift: int) -> str:
    """Return x / y in integer arithmetic, truncated to the scale of `t`. The dividend gains `shift` digits."""
    dividend = f"({_scaled_integer(x, x.type.scale)} * CAST({10**shift} AS HUGEINT))"
    quotient = _in_64_bits(x, y, shift, f"({dividend} // NULLIF({_scaled_integer(y, y.type.scale)}, 0))")
    if not t.scale:  # div_precision_increment is 0
        return f"CAST({quotient} AS {types.duckdb_type(t)})"
    unit = f"CAST('0.{'0' * (t.scale - 1)}1' AS DECIMAL({t.scale},{t.scale}))"
    # More than 18 digits, so that DuckDB multiplies in 128 bits.
    digits = max(t.precision, _NARROW_DIGITS + 1)
    return f"CAST(CAST({quotient} AS DECIMAL({digits},0)) * {unit} AS {types.duckdb_type(t)})"


def _in_64_bits(x: TypedSql, y: TypedSql, shift: int, wide: str) -> str:
    """Return ``x * 10**shift // y`` on the unscaled integers of two decimals.

    Rows whose dividend fits use 64 bits, which is twenty times faster. The others use `wide`.
    """
    dividend, divisor = _narrow_integer(x), _narrow_integer(y)
    if not dividend or not divisor or shift > _NARROW_DIGITS:
        return wide
    narrow = f"({dividend} * {10**shift}) // NULLIF({divisor}, 0)"
    int_digits, scale = types.decimal_digits(x.type)
    if int_digits + scale + shift <= _NARROW_DIGITS:
        return f"({narrow})"
    limit = (2**63 - 1) // 10**shift
    return f"(CASE WHEN {dividend} BETWEEN {-limit} AND {limit} THEN {narrow} ELSE {wide} END)"


def _narrow_integer(e: TypedSql) -> str:
    """Return the unscaled integer of a decimal as BIGINT, or '' if DuckDB can't compute it in 64 bits."""
    int_digits, scale = types.decimal_digits(e.type)
    if e.type.kind == "uint" or int_digits + 2 * scale + 1 > _NARROW_DIGITS:
        return f"CAST({e.sql} AS BIGINT)" if e.type.kind == "int" else ""
    scaled = f"{e.sql} * CAST({10**scale} AS DECIMAL({scale + 1},0))" if scale else e.sql
    return f"CAST({scaled} AS BIGINT)"


def _scaled_integer(e: TypedSql, scale: int) -> str:
    if not scale:
        return f"CAST({e.sql} AS HUGEINT)"
    digits = min(max(types.decimal_digits(e.type)[0] + scale, _NARROW_DIGITS + 1), types.MAX_DIGITS - scale - 1)
    return f"CAST(CAST({e.sql} AS DECIMAL({digits},{scale})) * CAST({10**scale} AS DECIMAL({scale + 1},0)) AS HUGEINT)"


def _divide_integers(x: TypedSql, y: TypedSql, t: SqlType) -> str:
    """Lower DIV: integer division, or exact decimal division truncated to an integer."""
    if x.type.kind == y.type.kind == t.kind == "int":
        return f"({x.sql} // NULLIF({y.sql}, 0))"
    scale, int_digits = max(x.type.scale, y.type.scale), max(types.decimal_digits(e.type)[0] for e in (x, y))
    if {x.type.kind, y.type.kind} & {"double", "wide"} or int_digits + 2 * scale >= types.MAX_DIGITS:
        return f"CAST(my_quotient({as_exact_string(x)}, {as_exact_string(y)}) AS {types.duckdb_type(t)})"
    return f"CAST({_scaled_integer(x, scale)} // NULLIF({_scaled_integer(y, scale)}, 0) AS {types.duckdb_type(t)})"


def _take_remainder(x: TypedSql, y: TypedSql, t: SqlType) -> str:
    if t.kind == "double":
        return f"({as_double(x)} % NULLIF({as_double(y)}, 0))"
    if t.kind == "wide":
        return f"my_wide_remainder({as_wide(x)}, {as_wide(y)})"
    if t.integral and x.type.kind == y.type.kind:
        return f"({x.sql} % NULLIF({y.sql}, 0))"
    left, right = (_scaled_integer(e, 0) if t.integral else _as_decimal_sql(e) for e in (x, y))
    if max(types.decimal_digits(e.type)[0] for e in (x, y)) + t.scale > types.MAX_DIGITS:
        # DuckDB would compute with DOUBLEs. The casts fail instead if a value doesn't fit.
        left, right = (f"CAST({side} AS {types.duckdb_type(t)})" for side in (left, right))
    return f"CAST({left} % NULLIF({right}, 0) AS {types.duckdb_type(t)})"


@lowers(IntegerRangeCheck)
def _lower_range_check(lowering: Lowering, node: IntegerRangeCheck) -> str:
    def write(value: str) -> str:
        n = as_number(TypedSql(value, node.type))
        text = f"printf('%.0f', {n.sql})" if n.type.kind == "double" else as_exact_string(n)
        check = f"my_check_integer({text}, {int(node.errno)}, {node.is_unsigned}, {WARN})"
        return f"CASE WHEN abs({as_double(n)}) < 9e18 THEN {value} WHEN {check} IS NOT NULL THEN {value} END"

    return evaluate_once(lowering.lower(node.args[0]).sql, write)


@lowers("neg")
def _lower_negation(lowering: Lowering, node: Expr) -> str:
    n = as_number(lowering.lower(node.args[0]))
    if n.type.integral and node.type.kind == "decimal":
        return f"(-CAST({n.sql} AS {types.duckdb_type(node.type)}))"
    return f"CAST(-CAST({n.sql} AS HUGEINT) AS BIGINT)" if n.type.kind == "uint" else f"(-{n.sql})"


_BIT_SYMBOLS = {"bitwiseand": "&", "bitwiseor": "|", "bitwisexor": "^"}
_ALL_BITS = 2**64 - 1
#: The length of an aggregate of no rows, if the argument is not a column. UUIDs and IPv6 addresses have this length.
_DEFAULT_BYTES = 16


@lowers(*_BIT_SYMBOLS)
def _lower_bit_operator(lowering: Lowering, node: Expr) -> str:
    op, (a, c) = _BIT_SYMBOLS[node.operation], lowering.lower_args(node)
    if node.type.kind != "binary":
        return _combine_bits(op, as_unsigned(a), as_unsigned(c))
    x, y = as_blob(a), as_blob(c)
    sql = f"my_combine_bytes({x}, {y}, '{op}')"
    if duckdb_forms.may_repeat(x, y):
        # DuckDB's bit strings can't be empty.
        bits = _combine_bits(op, f"CAST({x} AS BIT)", f"CAST({y} AS BIT)")
        sql = f"CASE WHEN octet_length({x}) = NULLIF(octet_length({y}), 0) THEN CAST({bits} AS BLOB) ELSE {sql} END"
    return sql


def _combine_bits(op: str, x: str, y: str) -> str:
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

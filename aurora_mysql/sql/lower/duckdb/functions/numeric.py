"""Lowers the mathematical functions."""

from __future__ import annotations

import random

from aurora_mysql.sql.bound_tree.analysis import is_random_sequence
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.lower.duckdb.expression import (
    TypedSql,
    as_double,
    as_integer,
    as_number,
    evaluate_once,
)
from aurora_mysql.sql.lower.duckdb.facts import WARN
from aurora_mysql.sql.lower.duckdb.functions.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.wide_decimals import as_wide
from aurora_mysql.sql.type_rules import types

#: The arguments for which a function may overflow. Only the UDF reports that as MySQL does.
_MAY_OVERFLOW = {"degrees": "abs({0}) > 1e306", "exp": "{0} > 709"}


@lowers_call(*_MAY_OVERFLOW)
def _lower_overflowing(call: SqlCall) -> str:
    form = f"CASE WHEN {_MAY_OVERFLOW[call.name]} THEN my_{call.name}({{0}}) ELSE {call.name}({{0}}) END"
    return evaluate_once(as_double(call.args[0]), form.format)


@lowers_call("atan")
def _lower_atan(call: SqlCall) -> str:
    return f"{'atan' if len(call.args) == 1 else 'atan2'}({', '.join(map(as_double, call.args))})"


@lowers_call("pow")
def _lower_pow(call: SqlCall) -> str:
    x, y = call.coerce()
    fallback = f"my_pow({x}, {y})"
    if not duckdb_forms.may_repeat(x, y):
        return fallback
    return f"CASE WHEN isfinite(pow({x}, {y})) THEN pow({x}, {y}) ELSE {fallback} END"


def _logarithm(arg: TypedSql, name: str = "ln") -> TypedSql:
    x = as_double(arg)
    return TypedSql(f"CASE WHEN {x} > 0 THEN {name}({x}) ELSE my_no_log({WARN}, {x}) END", types.DOUBLE)


lowers_call("ln", "log2", "log10")(lambda call: _logarithm(call.args[0], call.name))


@lowers_call("log")
def _lower_log(call: SqlCall) -> str | TypedSql:
    if len(call.args) == 1:
        return _logarithm(call.args[0])

    def write(base: str, x: str) -> str:
        # MySQL gives one warning at most. DuckDB may evaluate the UDF for valid constants too.
        is_valid = f"{base} > 0 AND {base} <> 1 AND {x} > 0"
        invalid = f"CASE WHEN {base} <= 0 OR ({base} > 0 AND {x} IS NOT NULL AND NOT ({is_valid})) THEN 0 END"
        return f"CASE WHEN {is_valid} THEN ln({x}) / ln({base}) ELSE my_no_log({WARN}, {invalid}) END"

    values = list(map(as_double, call.args))
    if all(map(duckdb_forms.may_repeat, values)):
        return write(*values)
    return evaluate_once(f"[{', '.join(values)}]", lambda pair: write(f"({pair})[1]", f"({pair})[2]"))


@lowers_call("abs")
def _lower_abs(call: SqlCall) -> str:
    n = as_number(call.args[0])
    if n.type.kind == "wide":
        return f"CASE WHEN {n.sql} < CAST('0' AS BIGNUM) THEN -{n.sql} ELSE {n.sql} END"
    return n.sql if n.type.kind == "uint" else f"abs({n.sql})"


@lowers_call("ceiling", "floor")
def _lower_to_integer(call: SqlCall) -> str:
    n, name = as_number(call.args[0]), "floor" if call.name == "floor" else "ceil"
    if n.type.kind == "wide":
        return f"my_wide_round({n.sql}, 0, '{name}')"
    if n.type.kind == "decimal":
        return f"CAST({name}({n.sql}) AS {types.duckdb_type(call.node.type)})"
    return n.sql if n.type.integral else f"{name}({n.sql})"


@lowers_call("round", "truncate")
def _lower_rounding(call: SqlCall) -> str:
    args, t, (places,), half = call.args, call.node.type, call.node.keywords, call.name == "round"
    n, places_sql = as_number(args[0]), as_integer(args[1]) if len(args) > 1 else "0"
    if t.kind == "wide":
        return f"my_wide_round({as_wide(n)}, {places_sql if places is None else places}, '{call.name}')"
    if t.kind == "double":
        if len(args) == 1:
            return f"round_even({n.sql}, 0)"
        fallback = f"my_round_double({n.sql}, {places_sql}, {half})"
        return fallback if places is None else duckdb_forms.round_double(n.sql, places, half=half, slow=fallback)
    if t.integral:
        if places == 0:
            return n.sql
        rounded = f"my_round_integer(CAST({n.sql} AS HUGEINT), {places_sql}, {half})"
        rounded = "NULL" if args[1].type.kind == "null" else rounded
    elif places is None:
        rounded = f"my_round_decimal(CAST({n.sql} AS VARCHAR), {places_sql}, {t.scale}, {half})"
    else:
        rounded = _round_decimal_sql(n, places, half=half)
    return f"CAST({rounded} AS {types.duckdb_type(t)})"


def _round_decimal_sql(n: TypedSql, places: int, *, half: bool) -> str:
    """Return SQL that is exact after a cast to the result type, which rounds half away from zero."""
    if -places >= types.MAX_DIGITS + half:
        return f"sign({n.sql}) * 0"
    if half:
        return f"round({n.sql}, {places})" if places < 0 else n.sql
    if places >= n.type.scale:
        return n.sql
    power = 10 ** abs(places)
    if places < 0:
        return f"(CAST(trunc({n.sql}) AS HUGEINT) // {power}) * {power}"
    return f"{n.sql} - ({n.sql} % CAST({1 / power:.{places}f} AS DECIMAL({places + 1},{places})))"


@lowers_call("rand")
def _lower_rand(call: SqlCall) -> str:
    number = call.builder.row_number if call.builder.row_identity is None else call.builder.row_identity
    if not call.args:
        if call.builder.row_identity is not None:  # DuckDB can't sort a window by a volatile expression.
            return _hash_row([*call.builder.row_identity, call.builder.param(_random_seed)])
        call.lowering.facts.is_random = True
        return "random()"
    seed = f"coalesce({as_integer(call.args[0])}, 0)"
    if not isinstance(literal := call.args[0].constant, str | bytes | None):
        seed = f"CAST({int(literal) % 2**32} AS BIGINT)"
    if not is_random_sequence(call.node):
        return f"my_rand_seed({seed}, 0)"
    return f"my_rand_seed({seed}, {number})" if isinstance(number, str) else _hash_row([*number, seed])


def _hash_row(values: list[str]) -> str:
    return f"(hash(hash({', '.join(values)})) / 18446744073709551616)"


def _random_seed(_: object, __: object) -> int:
    return random.getrandbits(62)

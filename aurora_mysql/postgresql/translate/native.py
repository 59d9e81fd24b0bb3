"""Have DuckDB compute an operation if the function table has a rule for it, and otherwise the mirror."""

from __future__ import annotations

from dataclasses import replace

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.translate.comparisons import COMPARISONS, make_comparable
from aurora_mysql.postgresql.translate.context import Precision, Translation
from aurora_mysql.postgresql.translate.functions import RULES, Operation, Rule, find_rounding_scale
from aurora_mysql.postgresql.translate.values import (
    MAX_DIGITS,
    MAX_REPEATED_CHARS,
    NATIVE_TYPES,
    Value,
    apply_scale,
    compose,
    split_scale,
)

_NAMES = frozenset(name for name, _ in RULES)


def translate_natively(operation: Operation, in_mirror: Value) -> Value:
    """Return the operation as DuckDB computes it, or else `in_mirror`."""
    translation, name, args = operation[:3]
    if not translation.can_run_natively(args):
        return in_mirror
    if name in COMPARISONS:
        keys = make_comparable(translation, *args)
        return in_mirror if keys is None else Value(types.BOOL, f"({keys[0]} {name} {keys[1]})")
    if name not in _NAMES:
        return in_mirror
    operation = operation._replace(args=[translation.fold(arg) for arg in args])
    if name in ("+", "-", "*") and any(arg.has_mixed_scales for arg in args):
        return _compute_mixed_scales(operation, in_mirror)
    rule = _find_rule(operation)
    if rule is None:
        return _assume_scale(operation, in_mirror)
    result = Value(operation.type_oid, digits=rule.digits)
    operands = [arg.sql for arg in operation.args]
    sql = f"CAST({rule.sql.format(*operands, name=name, type=result.duckdb_type)} AS {result.duckdb_type})"
    if not rule.condition:
        return result.with_sql(sql)
    if len(sql) > MAX_REPEATED_CHARS:
        return in_mirror
    other_rows = translation.to_sql(replace(in_mirror, digits=rule.digits))
    condition = rule.condition.format(*operands, result=sql)
    return result.with_sql(f"(CASE WHEN NOT ({condition}) THEN {other_rows} ELSE {sql} END)")


def cast_value(translation: Translation, value: Value, type_oid: int) -> Value:
    """Return `value::type`, for a cast that the tree does not name a function for."""
    if value.type_oid == type_oid:
        return value
    if value.sql and {value.type_oid, type_oid} == {types.TEXT, types.VARCHAR}:
        return translation.make_constant(type_oid, value.text) if value.is_constant else Value(type_oid, value.sql)
    in_mirror = compose(type_oid, value, f"::{translation.name_type(type_oid)}")
    function_name = translation.name_type(type_oid).removeprefix('pg_catalog."').removesuffix('"')
    return translate_natively(Operation(translation, function_name, [value], type_oid), in_mirror)


def _find_rule(operation: Operation) -> Rule | None:
    args = operation.args
    if any(arg.needs_mirror or arg.is_null for arg in args):
        return None  # it costs less to extend a call of the mirror
    if not operation.translation.is_utc and types.TIMESTAMPTZ in (operation.type_oid, *(a.type_oid for a in args)):
        return None
    rule = RULES.get((operation.name, " ".join(map(_classify, args))))
    rule = rule(operation) if callable(rule) else rule
    return rule if rule and (operation.type_oid in NATIVE_TYPES or rule.digits) else None


def _classify(value: Value) -> str:
    if value.is_carried:
        return "interval" if value.type_oid == types.INTERVAL and value.is_constant else "other"
    return "timestamp" if value.type_oid == types.TIMESTAMPTZ else types.FAMILIES.get(value.type_oid, "other")


def _assume_scale(operation: Operation, in_mirror: Value) -> Value:
    """Let DuckDB hold the result of rounding as a DECIMAL, so that it can sum and sort it."""
    scale = find_rounding_scale(operation)
    if scale is None or operation.translation.precision == Precision.EXACT:
        return in_mirror
    return replace(in_mirror, digits=operation.translation.fit_digits(MAX_DIGITS, scale))


def _compute_mixed_scales(operation: Operation, in_mirror: Value) -> Value:
    """Compute with operands such as COALESCE(price, 0), whose scale depends on the row."""
    if not all(arg.digits and 0 < len(arg.sql) < MAX_REPEATED_CHARS for arg in operation.args):
        return in_mirror
    numbers, scales = zip(*map(split_scale, operation.args), strict=True)
    result = translate_natively(operation._replace(args=numbers), in_mirror)
    scale = " + ".join(scales) if operation.name == "*" else f"greatest({', '.join(scales)})"
    return apply_scale(result, scale) if result.sql else in_mirror

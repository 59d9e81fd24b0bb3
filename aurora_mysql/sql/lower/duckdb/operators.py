"""Comparison and logical operators on translated expressions, with MySQL's result types."""

from __future__ import annotations

import datetime as dt
from decimal import Decimal
from functools import partial
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.collations.keys import (
    collation_key,
    is_binary_collation,
    is_language_collation,
    key_call,
    pads_space,
    sorts_by_code_point,
)
from aurora_mysql.catalog.collations.sort_keys import sort_key_call
from aurora_mysql.catalog.duckdb_schema import key_collation
from aurora_mysql.catalog.values.zero_date import ZERO_DATETIME, ZeroDate, encode_zero_date
from aurora_mysql.engine.rows.case_stats import key_in_case
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.duckdb import wide_decimals, zero_dates
from aurora_mysql.sql.lower.duckdb.builder import Builder, date_rules
from aurora_mysql.sql.lower.duckdb.casts import cast_to
from aurora_mysql.sql.lower.duckdb.coercibility import (
    apply_collation,
    common_collation,
    comparison_collation,
    connection_collation,
    inherit_collation,
    search_operand,
)
from aurora_mysql.sql.lower.duckdb.comparison_keys import (
    bytewise,
    duckdb_collation,
    is_ci,
    is_implicit_collation,
    strip_collation,
)
from aurora_mysql.sql.lower.duckdb.expression import (
    WARN,
    TypedSql,
    as_blob,
    as_boolean,
    as_datetime,
    as_double,
    as_json,
    as_number,
    as_string,
    evaluate_once,
    text_literal,
    writes_operand_once,
)
from aurora_mysql.sql.lower.duckdb.parameters import (
    ConvertedParam,
    TemporalLiteral,
    literal_decimal,
    literal_number,
    number_warning,
    warn_conversion,
)
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.numeric import leading_number_text
from aurora_mysql.sql.udf.temporal import number_to_datetime


def convert_literal(builder: Builder, e: TypedSql, convert: Any, duckdb_type: str, warning_for: Any = None) -> str:
    """Apply `convert` to a literal: at bind time if it is a parameter, otherwise now."""
    if e.param_index is not None and not builder.pinning:
        source = builder.param(
            ConvertedParam(e.param_index, convert, number_warning if convert is literal_number else warning_for)
        )
        return f"CAST({source} AS {duckdb_type})" if duckdb_type else source
    value = convert(e.value)
    if isinstance(value, ZeroDate):
        value = encode_zero_date(value)
    if isinstance(value, Decimal) and not duckdb_type:
        return f"{value:f}"
    if duckdb_type and warning_for is not None and not builder.pinning and (message := warning_for(e.value)):

        def warn_and_bind(ctx: SessionContext, _: object) -> Any:
            warn_conversion(ctx, message)
            return value

        return f"CAST({builder.param(warn_and_bind)} AS {duckdb_type})"
    if isinstance(value, dt.timedelta):
        return f"to_microseconds({value // dt.timedelta(microseconds=1)})"  # str() says -1 day, 22:30:00
    return f"CAST({text_literal(str(value))} AS {duckdb_type})" if duckdb_type else repr(value)


def collation_of(a: TypedSql, c: TypedSql) -> str | None:
    """Return the collation of a comparison: COLLATE takes precedence, then columns, then literals."""
    for side in (a, c):
        if side.explicit:
            return side.type.collation
    sides = [s.type for s in (a, c) if s.type.kind == "string" and not s.is_literal]
    sides = [t for t in sides if t.collation and not t.coercible] or sides
    collations = [t.collation for t in sides if t.collation]
    binary = next((x for x in collations if x.endswith("_bin")), None)
    return binary or (collations[0] if collations else None)


COMPARISONS: dict[type, str] = {
    exp.EQ: "=",
    exp.NEQ: "<>",
    exp.LT: "<",
    exp.LTE: "<=",
    exp.GT: ">",
    exp.GTE: ">=",
    exp.NullSafeEQ: "<=>",
}
_ORDERED = ("<", "<=", ">", ">=")


def string_operands(builder: Builder, a: TypedSql, c: TypedSql, operation: str = "=") -> tuple[str, str]:
    """Return SQL for two strings such that DuckDB compares them in their common collation. Raises 1267."""
    collation = common_collation(a, c, operation, connection_collation(builder))
    bytes_ = None if operation in _ORDERED else _try_bytewise_operands(builder, a, c, collation)
    if bytes_ is not None:
        return bytes_
    if operation in _ORDERED:
        by_key = not sorts_by_code_point(collation)
    else:
        is_irregular = a.type.irregular or c.type.irregular or is_language_collation(collation)
        by_key = is_irregular and not is_binary_collation(collation)
    left, right = (_string_operand(builder, e, collation, by_key) for e in (a, c))
    if pads_space(collation):
        # Trailing spaces are insignificant.
        left, right = f"rtrim({left}, ' ')", f"rtrim({right}, ' ')"
    if by_key:
        return sort_key_call(left, collation), sort_key_call(right, collation)
    if is_ci(collation):
        if pads_space(collation) or not (a.collated or c.collated):
            left = f"({left} COLLATE {duckdb_collation(collation)})"
        if not is_implicit_collation(collation):
            left, right = (f"({side} COLLATE {duckdb_collation(collation)})" for side in (left, right))
    elif a.collated or c.collated or is_ci(a.type.collation) or is_ci(c.type.collation):
        # In DuckDB, an expression over a collated column inherits its collation.
        left, right = strip_collation(left), strip_collation(right)
    return left, right


def _try_bytewise_operands(builder: Builder, a: TypedSql, c: TypedSql, collation: str) -> tuple[str, str] | None:
    """Return operands for a bytewise equality test of a single-case column with a literal or a like column."""
    for column, other in ((a, c), (c, a)):
        case = column.one_case
        if case is None or column.type.collation != collation:
            continue
        if other.is_literal and isinstance(other.value, str):
            builder.assume(case)
            literal = convert_literal(
                builder, other, partial(key_in_case, collation=collation, upper=case.upper), "VARCHAR"
            )
            return bytewise(column.sql), literal
        if other.one_case is not None and other.one_case.upper == case.upper and other.type.collation == collation:
            builder.assume(case, other.one_case)
            return bytewise(column.sql), bytewise(other.sql)
        return None
    return None


def has_literals(e: TypedSql) -> bool:
    """Return True if a computed string may contain characters that don't come from a column.

    Only for columns is it known whether they contain irregular characters.
    """
    return not e.is_literal and (e.type.collation is None or "\x01 AS VARCHAR)" in e.sql or not e.sql.isascii())


def _string_operand(builder: Builder, e: TypedSql, collation: str, by_key: bool) -> str:
    """Return one operand of a string comparison. Literals may have irregular characters, so they are folded first."""
    if not by_key and is_ci(collation) and has_literals(e):
        folded = f"CASE WHEN strlen({{0}}) = length({{0}}) THEN {{0}} ELSE {key_call('{0}', collation)} END"
        return f"({evaluate_once(e.sql, folded.format)} COLLATE {duckdb_collation(collation)})"
    if by_key or not e.is_literal or not isinstance(e.value, str) or is_binary_collation(collation):
        return e.sql
    return convert_literal(builder, e, partial(collation_key, collation=collation), "VARCHAR")


def comparison_operands(
    builder: Builder, a: TypedSql, c: TypedSql, operation: str = "=", *, is_listed: bool = False
) -> tuple[str, str]:
    """Convert both operands to the type in which MySQL compares them. Raises 1267."""
    a, c = _round_to_float(builder, a, c), _round_to_float(builder, c, a)
    if a.type.kind == "null" or c.type.kind == "null":
        if a.type.conflict or c.type.conflict:
            common_collation(a, c, operation, connection_collation(builder))
        return (
            "CAST(NULL AS VARCHAR)" if a.type.kind == "null" else as_string(a),
            "CAST(NULL AS VARCHAR)" if c.type.kind == "null" else as_string(c),
        )
    if wide_decimals.is_wide(a, c) and (a.type.temporal or c.type.temporal):
        return wide_decimals.as_wide(a), wide_decimals.as_wide(c)
    if a.type.temporal or c.type.temporal:
        left = _temporal_operand(builder, a, c, is_listed)
        right = _temporal_operand(builder, c, a, is_listed)
        if left is not None and right is not None:
            as_numbers = any(e.type.numeric and not _is_date_literal(builder, e) for e in (a, c))
            if operation in _ORDERED and 2 in (a.type.zero, c.type.zero) and not as_numbers:
                left, right = (zero_dates.sort_key(f"CAST({side} AS TIMESTAMP)", "datetime") for side in (left, right))
            return left, right
    if a.type.kind == "json" or c.type.kind == "json":
        # The other side becomes JSON; values of different types are ordered by type.
        return f"my_json_compare({as_json(a)}, {as_json(c)})", "0"
    if wide_decimals.is_wide(a, c) and not any(e.type.kind in ("double", "float") for e in (a, c)):
        return _wide_operand(builder, a, c), _wide_operand(builder, c, a)
    if a.type.kind == c.type.kind == "decimal":
        return _decimal_operand(a, c.type), _decimal_operand(c, a.type)
    for text, column in ((a, c), (c, a)):
        is_big = column.type.declared is not None and column.type.declared.name == "bigint"
        if is_big and not text.is_literal and is_exact_key_search(operation, text, column):
            return (_to_exact_key(text), column.sql) if text is a else (column.sql, _to_exact_key(text))
    if a.type.numeric or c.type.numeric:
        return _numeric_operand(builder, a, c), _numeric_operand(builder, c, a)
    if a.type.kind == "binary" or c.type.kind == "binary":
        return as_blob(a), as_blob(c)
    return string_operands(builder, a, c, operation)


def _is_indexed_integer(e: TypedSql) -> bool:
    """Return True if `e` is an integer column that begins an index."""
    column = e.origin
    if not e.type.integral or column is None or column.relation is None or column.relation.table is None:
        return False
    return any(index.columns[0].lower() == column.name.lower() for index in column.relation.table.indexes)


def _wide_operand(builder: Builder, e: TypedSql, other: TypedSql) -> str:
    """Convert one operand of a comparison that involves a decimal of more than 38 digits."""
    if e.type.kind == "string" and e.is_literal:
        if e.param_index is not None:
            builder.plan_ctx.pinned_params.add(e.param_index)
        return f"my_wide({text_literal(leading_number_text(str(e.value)))})"
    if e.type.textual or (other.type.textual and not other.is_literal):
        return as_double(e)
    return wide_decimals.as_wide(e)


def convert_year(value: Any) -> Any:
    """Convert a literal compared with a YEAR as the column would store it: 98 is 1998, '0' is 2000, 0 stays 0."""
    year = literal_number(value) if isinstance(value, str) else value
    if year not in range(100) or (not year and value not in ("0", "00")):
        return year
    return year + (2000 if year < 70 else 1900)


def _numeric_operand(builder: Builder, e: TypedSql, other: TypedSql) -> str:
    if other.type.is_year and e.is_literal and e.type.kind in ("string", "int"):
        return convert_literal(builder, e, convert_year, "DOUBLE")
    if e.type.kind == "string" and e.is_literal:
        if other.type.kind == "decimal":
            t = other.type
            exact = partial(literal_decimal, whole_digits=t.precision - t.scale, scale=t.scale)
            return convert_literal(builder, e, exact, "", number_warning)
        if other.type.integral:
            return convert_literal(builder, e, literal_number, "")
        return convert_literal(builder, e, literal_number, "DOUBLE")
    if other.type.textual and not other.is_literal and not _is_enum_or_set(other):
        return as_double(e)
    if other.type.kind in ("double", "float"):
        return as_double(e)
    return as_number(e).sql


@writes_operand_once
def _decimal_operand(e: TypedSql, other: SqlType) -> str:
    """Prepare a decimal for comparison with one of type `other`.

    DuckDB casts both to the larger scale, which can overflow 38 digits. A value that would overflow is clamped to the
    largest one that fits, which leaves its order relative to the other operand unchanged.
    """
    sql, scale = as_number(e).sql, other.scale
    free_digits = types.MAX_DIGITS - scale
    if e.type.scale >= scale or e.type.precision - e.type.scale <= free_digits:
        return sql
    limit = f"CAST('{'9' * free_digits}.{'9' * scale}' AS DECIMAL({types.MAX_DIGITS},{scale}))"
    within = f"CAST('{'9' * free_digits}' AS DECIMAL({free_digits},0))"
    return (
        f"CASE WHEN {sql} BETWEEN -{within} AND {within} THEN CAST({sql} AS DECIMAL({types.MAX_DIGITS},{scale})) "
        f"WHEN {sql} > 0 THEN {limit} WHEN {sql} < 0 THEN -{limit} END"
    )


def _is_enum_or_set(e: TypedSql) -> bool:
    return e.type.declared is not None and e.type.declared.name in ("enum", "set")


def _temporal_operand(builder: Builder, e: TypedSql, other: TypedSql, is_listed: bool) -> str | None:
    kind = other.type.kind if other.type.temporal else e.type.kind
    if e.type.temporal:
        if other.type.numeric:
            return as_datetime(e) if e.type.kind != "time" and _is_date_literal(builder, other) else as_number(e).sql
        if e.type.kind == other.type.kind or not other.type.temporal:
            if e.type.kind == "date" and not other.type.temporal and not other.is_literal:
                return as_datetime(e)
            return e.sql
        return as_datetime(e)
    if e.type.kind == "string" and e.is_literal:
        literal = TemporalLiteral(
            kind, date_rules(builder), builder.plan_ctx.settings.tzinfo, is_listed, e.is_placeholder
        )
        is_bound_date = kind == "date" and e.param_index is not None and not builder.pinning
        duckdb_type = "" if is_bound_date else "INTERVAL" if kind == "time" else "TIMESTAMP"
        return convert_literal(builder, e, literal.convert, duckdb_type, literal.warning_for)
    if e.type.numeric:
        return (
            f"my_int_datetime({as_double(e)}, {WARN})"
            if kind != "time" and _is_date_literal(builder, e)
            else as_number(e).sql
        )
    if kind == "time":
        # An invalid time string compares as midnight.
        midnight = f"CASE WHEN {as_string(e)} IS NOT NULL THEN INTERVAL 0 SECOND END"
        return f"COALESCE(my_time({as_string(e)}, {WARN}), {midnight})"
    # An invalid date string compares as the zero date.
    zero = f"CAST('{encode_zero_date(ZERO_DATETIME)}' AS TIMESTAMP)"
    return (
        f"COALESCE({as_datetime(e)}, CASE WHEN {as_string(e)} IS NOT NULL THEN {zero} END)"
        if e.type.textual
        else as_datetime(e)
    )


def _is_date_literal(builder: Builder, e: TypedSql) -> bool:
    """Return True if `e` is a numeric literal that is a valid date or datetime. Pins the literal in the plan."""
    if not e.is_literal or not isinstance(e.value, int | str):
        return False
    if e.param_index is not None:
        builder.plan_ctx.pinned_params.add(e.param_index)
    return str(e.value).isdigit() and number_to_datetime(float(e.value), 0) is not None


def _get_key_collation(e: TypedSql) -> str | None:
    """Return the collation of the hidden key column of a bare column."""
    assert e.origin is not None, "only a bare column has a hidden key"
    return key_collation(e.origin.relation.table, e.origin.column)


def find_tolerance(a: TypedSql, c: TypedSql) -> str | None:
    """Return the difference below which a FLOAT(m,d) equals the other operand, or None if it must be the same number.

    As in MySQL, that is half of the last decimal, so that a stored 9.8 equals 9.8.
    """
    for column, other in ((a.type, c), (c.type, a)):
        scale = column.declared.scale if column.kind == "float" and column.declared is not None else None
        if scale is not None and other.type.kind in ("int", "decimal"):
            return f"5e-{max(scale, other.type.decimals) + 1}"
    return None


def _try_fixed_difference(a: TypedSql, c: TypedSql) -> str | None:
    if (tolerance := find_tolerance(a, c)) is None:
        return None
    form = f"CASE WHEN abs({{0}}) < {tolerance} THEN 0 ELSE {{0}} END"
    return evaluate_once(f"({as_double(a)} - {as_double(c)})", form.format)


def adopts_binary(t: SqlType) -> bool:
    """Return True for the type of a text column, as which a binary literal is read in a comparison."""
    return t.kind == "string" and bool(t.collation) and not t.coercible and t.byte_codec is None


def adopt_character_set(a: TypedSql, c: TypedSql) -> tuple[TypedSql, TypedSql]:
    """Read a binary literal as text if it is compared with a column of text, whose collation has precedence."""

    def adopt(e: TypedSql, other: SqlType) -> TypedSql:
        return e.as_text if adopts_binary(other) and e.as_text is not None else e

    return adopt(a, c.type), adopt(c, a.type)


def find_rounded_scale(builder: Builder, column: TypedSql, other: TypedSql) -> int | None:
    """Return the decimals of a FLOAT(m,d) if a condition compares it with a value that MySQL converts to its type."""
    declared = column.type.declared
    is_value = not other.name and other.type.kind in ("string", "double", "decimal")
    return declared.scale if builder.is_in_condition and is_value and column.type.kind == "float" and declared else None


def _round_to_float(builder: Builder, e: TypedSql, column: TypedSql) -> TypedSql:
    if (scale := find_rounded_scale(builder, column, e)) is None:
        return e
    form = f"CASE WHEN round({{0}}, {scale}) = {{0}} THEN COALESCE(TRY_CAST({{0}} AS FLOAT), {{0}}) ELSE {{0}} END"
    return TypedSql(evaluate_once(as_double(e), form.format), types.DOUBLE)


def _to_exact_key(text: TypedSql) -> str:
    """Convert a string to the integer that it spells. A fraction becomes a number that no BIGINT equals."""

    def convert(sql: str) -> str:
        number = as_double(TypedSql(sql, text.type))
        whole = f"CASE WHEN {{0}} = trunc({{0}}) AND abs({{0}}) < 1e30 THEN CAST({{0}} AS HUGEINT) ELSE {2**100} END"
        spelled = f"WHEN regexp_full_match({sql}, '-?[0-9]{{1,20}}') THEN CAST({sql} AS HUGEINT)"
        return f"CASE {spelled} WHEN {sql} IS NOT NULL THEN {evaluate_once(number, whole.format)} END"

    return evaluate_once(as_string(text), convert)


def is_exact_key_search(operator: str, text: TypedSql, column: TypedSql) -> bool:
    """Return True if MySQL converts a string to the type of an indexed column, so that ids above 2**53 differ."""
    is_text = text.type.kind == "string" and not (_is_enum_or_set(text) or text.is_date_string)
    return operator in ("=", "<=>") and is_text and _is_indexed_integer(column)


def is_null_if_zero(e: TypedSql) -> bool:
    """Return True for a NOT NULL column of dates. As in MySQL, IS NULL finds its zero dates, for ODBC clients."""
    column = None if e.origin is None else e.origin.column
    return column is not None and not column.nullable and column.type.name in ("date", "datetime")


def prepare_between(
    builder: Builder, e: TypedSql, low: TypedSql, high: TypedSql
) -> tuple[TypedSql, TypedSql, TypedSql]:
    """Convert the operands of BETWEEN where its two comparisons would otherwise use different types."""
    if any(x.explicit for x in (e, low, high)) and all(x.type.kind == "string" for x in (e, low, high)):
        # One collation for all three.
        name = comparison_collation((e, low, high), "between", connection_collation(builder))
        e, low, high = (apply_collation(x, name) for x in (e, low, high))
    if any(x.type.temporal for x in (e, low, high)) and any(
        x.type.numeric and not x.is_literal for x in (e, low, high)
    ):
        # All three are compared as numbers.
        e, low, high = (as_number(x) if x.type.temporal else x for x in (e, low, high))
    if e.type.textual and low.type.numeric != high.type.numeric and not (low.type.temporal or high.type.temporal):
        # One numeric bound makes both comparisons numeric.
        low, high = (as_number(x) if x.type.textual else x for x in (low, high))
    if e.type.kind == "json" and low.type.numeric and high.type.numeric:
        e = as_number(e)  # BETWEEN doesn't use JSON comparison
    elif all(x.type.kind in ("json", "string") for x in (e, low, high)):
        e, low, high = (search_operand(x) for x in (e, low, high))
    return e, low, high


def compare(builder: Builder, op: str, a: TypedSql, c: TypedSql, *, is_listed: bool = False) -> TypedSql:
    """Translate ``a op c``, where `op` is one of = <> < <= > >= <=>. `is_listed` within IN, BETWEEN and CASE."""
    a, c = adopt_character_set(a, c)
    if not is_listed and op != "<=>" and (difference := _try_fixed_difference(a, c)) is not None:
        return TypedSql(f"({difference} {op} 0)", types.BOOL)
    if op in ("=", "<=>"):
        for column, literal in ((a, c), (c, a)):
            if column.key_sql and literal.type.kind == "string" and literal.is_literal and not literal.explicit:
                key = partial(collation_key, collation=_get_key_collation(column))
                right = convert_literal(builder, literal, key, "VARCHAR")
                return TypedSql(
                    f"({column.key_sql} {'=' if op == '=' else 'IS NOT DISTINCT FROM'} {right})", types.BOOL
                )
        if a.key_sql and c.key_sql and _get_key_collation(a) == _get_key_collation(c) and op == "=":
            return TypedSql(f"({a.key_sql} = {c.key_sql})", types.BOOL)
    left, right = comparison_operands(builder, a, c, op, is_listed=is_listed)
    if op == "<=>" and "json" in (a.type.kind, c.type.kind):
        # `left` is the result of the comparison, which is NULL if either operand is.
        return TypedSql(f"COALESCE({left} = {right}, {a.sql} IS NULL AND {c.sql} IS NULL)", types.BOOL)
    if op == "<=>":
        return TypedSql(f"({left} IS NOT DISTINCT FROM {right})", types.BOOL)
    return TypedSql(f"({left} {op} {right})", types.BOOL)


def compare_rows(builder: Builder, op: str, pairs: list[tuple[TypedSql, TypedSql]]) -> str:
    """Return the SQL that compares two rows, given the pairs of their items."""
    if op not in _ORDERED:
        return "(" + (" OR " if op == "<>" else " AND ").join(compare(builder, op, a, c).sql for a, c in pairs) + ")"
    sql = compare(builder, op, *pairs[-1]).sql
    for a, c in reversed(pairs[:-1]):
        sql = f"({compare(builder, op[0], a, c).sql} OR ({compare(builder, '=', a, c).sql} AND {sql}))"
    return sql


def logic(op: str, a: TypedSql, c: TypedSql) -> TypedSql:
    left, right = as_boolean(a), as_boolean(c)
    if op == "XOR":
        return TypedSql(f"({left} <> {right})", types.BOOL)
    return TypedSql(f"({left} {op} {right})", types.BOOL)


_FLOAT = SqlType("float")
#: A FLOAT shows every integer below this exactly.
_FLOAT_INTEGER_LIMIT = 10**6


def _stay_float(builder: Builder, items: list[TypedSql]) -> bool:
    """Return True for FLOATs beside small integer literals, as in COALESCE(f, 0). Pins the size of the literals."""
    others = [e for e in items if e.type.kind != "null" and e.type.without_declaration() != _FLOAT]
    if not others or all(e.type.kind != "float" for e in items):
        return False
    if not all(e.type.kind == "int" and e.is_literal for e in others):
        return False
    builder.plan_ctx.sized_params.update(e.param_index for e in others if e.param_index is not None)
    return all(e.value < _FLOAT_INTEGER_LIMIT for e in others)


def unify_branches(builder: Builder, items: list[TypedSql]) -> tuple[list[str], SqlType]:
    """Convert the branches of CASE, COALESCE or IF to their common type. Return their SQL and that type."""
    branch_types = [e.type for e in items]
    t = _FLOAT if _stay_float(builder, items) else wide_decimals.unify(builder.plan_ctx.settings, branch_types)
    if t.kind == "string":
        t = inherit_collation(builder, items, TypedSql("", t)).type
    if t.kind == "null":
        return ["NULL" for _ in items], t
    sqls = [f"CAST({as_number(e).sql} AS FLOAT)" if t is _FLOAT else cast_to(e, t) for e in items]
    if t.kind == "string" and t.collation and not is_implicit_collation(t.collation):
        # In DuckDB, an expression over a collated column inherits its collation.
        mixed = [
            e.collated or (e.type.kind == "string" and e.type.collation is not None and is_ci(e.type.collation))
            for e in items
        ]
        sqls = [strip_collation(sql) if m else sql for sql, m in zip(sqls, mixed, strict=True)]
    return sqls, t

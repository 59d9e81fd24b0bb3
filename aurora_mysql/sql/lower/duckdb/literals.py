"""Translate literals and user variables, as bound parameters where the plan can then be reused."""

from __future__ import annotations

import datetime as dt
from dataclasses import replace
from decimal import Decimal
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import NON_UTF8_CODECS, get_charset
from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.catalog.values.text_format import format_time
from aurora_mysql.catalog.values.wide_decimal import MAX_WIDE_DIGITS, SCALE
from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.bound_tree.tree import Constant, Parameter
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.duckdb import wide_decimals
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.casts import convert_charset
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_blob, as_double, blob_literal, text_literal
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.parse.dialect import LITERAL_CHARSET
from aurora_mysql.sql.parse.fingerprint import measure_literal
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.numeric import double_text
from aurora_mysql.sql.udf.temporal_text import fraction_digits, read_datetime, read_time

#: The operations that don't need the value of a literal, and whose result's metadata doesn't show how it is written.
_PLAIN_OPERATIONS = (exp.Predicate, exp.Add, exp.Sub, exp.Mul, exp.Div)
#: The digits before the point of a DECIMAL user variable whose value is not known yet.
_VARIABLE_DIGITS = 20
#: Longer literals are bound as parameters, because DuckDB reads the SQL text several times.
_MAX_INLINE_BYTES = 1 << 16


def literal(translator: ExpressionTranslator, node: exp.Literal, _: Scope) -> TypedSql:
    index = node.meta.get("param")
    raw = node.this
    if translator.builder.pinning and index is not None:
        translator.builder.plan_ctx.pinned_params.add(index)
    if node.is_string:
        t = (
            SqlType("string", literal_charset=node.meta[LITERAL_CHARSET])
            if LITERAL_CHARSET in node.meta
            else types.STRING
        )
        if index is None and len(raw) > _MAX_INLINE_BYTES and not translator.builder.pinning:
            return TypedSql(f"CAST({translator.builder.param(lambda ctx, tx: raw)} AS VARCHAR)", t, value=raw)
        if index is None or translator.builder.pinning:
            return TypedSql(text_literal(raw), t, param_index=index, value=raw)
        return TypedSql(
            f"CAST({translator.builder.param(index)} AS VARCHAR)",
            t,
            param_index=index,
            value=raw,
            bind=translator.builder.param,
            is_placeholder=index in translator.builder.plan_ctx.placeholders,
        )
    if raw.isdigit():
        value = int(raw)
        if index is not None and (value >= 2**63 or len(raw) > len(str(2**63))):
            translator.builder.plan_ctx.pinned_params.add(index)  # with the same fingerprint, the type may differ
        if value < 2**63:
            if index is None or translator.builder.pinning:
                return TypedSql(
                    f"CAST({value} AS BIGINT)", SqlType("int", precision=len(raw)), param_index=index, value=value
                )
            return TypedSql(
                f"CAST({translator.builder.param(index)} AS BIGINT)", types.INT, param_index=index, value=value
            )
        if value < 2**64:
            return TypedSql(f"CAST({value} AS UBIGINT)", types.UINT, param_index=index, value=value)
        if len(raw) <= types.MAX_DIGITS:
            return TypedSql(
                f"CAST({value} AS DECIMAL({len(raw)},0))", types.decimal(len(raw), 0), param_index=index, value=value
            )
        if len(raw.lstrip("0")) <= MAX_WIDE_DIGITS:
            return wide_decimals.literal(raw)
        return TypedSql(f"CAST({raw} AS DOUBLE)", types.DOUBLE, param_index=index, value=float(value))
    if index is not None:
        if (parameter := _try_number_parameter(translator.builder, node, index)) is not None:
            return parameter
        translator.builder.plan_ctx.pinned_params.add(index)
    if "e" in raw.lower():
        return TypedSql(f"CAST('{raw}' AS DOUBLE)", types.DOUBLE, value=float(raw))
    int_part, _, fraction = raw.partition(".")
    digits = len(int_part.lstrip("0")) + len(fraction)
    if types.MAX_DIGITS < digits <= MAX_WIDE_DIGITS + len(fraction[SCALE:]):
        return wide_decimals.literal(raw)
    if digits > types.MAX_DIGITS:
        return TypedSql(f"CAST('{raw}' AS DOUBLE)", types.DOUBLE, value=float(raw))
    t = types.decimal(max(digits, 1), len(fraction))
    return TypedSql(f"CAST('{raw}' AS {types.duckdb_type(t)})", t, value=raw)


def _try_number_parameter(builder: Builder, node: exp.Literal, index: int) -> TypedSql | None:
    """Return a decimal or a double as a parameter, or None if the plan must depend on its value."""
    user, value = node.parent, builder.plan_ctx.params[index]
    while isinstance(user, exp.Neg | exp.Paren):
        user = user.parent
    clause = node.find_ancestor(exp.Where, exp.Join, exp.Query)
    is_plain = isinstance(user, _PLAIN_OPERATIONS) and not isinstance(clause, exp.Query)
    if builder.pinning or not (is_plain or builder.is_for_rows_only):
        return None
    t = types.DOUBLE
    if not isinstance(value, float):
        whole_digits, scale = measure_literal(value)
        if not isinstance(value, Decimal) or whole_digits + scale > types.MAX_DIGITS or scale > types.MAX_SCALE:
            return None
        t = types.decimal(max(whole_digits + scale, 1), scale)
        builder.plan_ctx.sized_params.add(index)
    e = TypedSql(f"CAST({builder.param(index)} AS {types.duckdb_type(t)})", t)
    e.bound = Parameter(t, index=index)
    return e


def literal_bytes(node: exp.HexString | exp.BitString) -> bytes:
    """Return the value of ``x'4A'``, ``0x4A`` or ``b'101'``."""
    digits = str(node.this)
    if isinstance(node, exp.BitString):
        return BytesLiteral(int(digits or "0", 2).to_bytes(max(1, (len(digits) + 7) // 8), "big"))
    return BytesLiteral.from_digits(digits)


def try_literal_bytes(node: exp.Expression) -> bytes | None:
    """Return the value of ``x'4A'``, ``_binary x'4A'`` (which is never a number) and the like, else None."""
    if isinstance(node, exp.HexString | exp.BitString):
        return literal_bytes(node)
    if isinstance(node, exp.Introducer) and str(node.this).lower() == "_binary":
        data = try_literal_bytes(node.expression)
        return None if data is None else bytes(data)
    return None


def binary(translator: ExpressionTranslator, node: exp.HexString | exp.BitString, _: Scope) -> TypedSql:
    translator.builder.pin_literals(node)
    data = literal_bytes(node)
    if len(data) > _MAX_INLINE_BYTES and not translator.builder.pinning:
        return TypedSql(f"CAST({translator.builder.param(lambda ctx, tx: data)} AS BLOB)", types.BINARY, value=data)
    e, text = TypedSql(blob_literal(data), types.BINARY, value=data), data.decode(errors="replace")
    if text.encode() == data:
        e.as_text = TypedSql(text_literal(text), types.STRING, value=text)
        e.as_text.bound = Constant(types.STRING, value=text)
    return e


def introducer(translator: ExpressionTranslator, node: exp.Introducer, scope: Scope) -> TypedSql:
    e = translator.expr(node.expression, scope)
    if str(node.this).lower().lstrip("_") == "binary":
        result = TypedSql(as_blob(e) if e.type.kind == "string" else e.sql, types.BINARY)
        result.as_text = e if e.type == types.STRING else e.as_text
        return result
    charset = get_charset(str(node.this).lstrip("_")).name
    if e.type.kind == "string" and e.type.byte_codec != NON_UTF8_CODECS.get(charset):
        # The introducer names the character set of the bytes that the client sent.
        e = TypedSql(as_blob(e), types.BINARY)
    if e.type.kind == "binary":
        e = convert_charset(e, charset)
    return replace(e, type=replace(e.type, collation=None, literal_charset=charset)) if e.type.kind == "string" else e


def null(translator: ExpressionTranslator, _: exp.Null, __: Scope) -> TypedSql:
    return TypedSql("NULL", types.NULL, value=None)


def true_false(translator: ExpressionTranslator, node: exp.Boolean, _: Scope) -> TypedSql:
    return TypedSql("TRUE" if node.this else "FALSE", types.BOOL)


def typed_literal(kind: str, text: str, tz: dt.tzinfo) -> TypedSql:
    """Translate DATE'...', TIME'...' or TIMESTAMP'...', converting an offset to `tz`. Raises 1525 if invalid."""
    if len(text) > _MAX_INLINE_BYTES:
        raise mysql_error(1525, kind, text[:128])
    digits = fraction_digits(text)
    if kind == "TIME":
        value, is_complete = read_time(text, tz)
        if value is None or not is_complete:
            raise mysql_error(1525, "TIME", text)
        return _constant(f"to_microseconds({value // dt.timedelta(microseconds=1)})", types.time(digits), value)
    parsed, is_complete = read_datetime(text, tz)
    if parsed is None or not is_complete or (kind == "DATE" and parsed.time() != dt.time(0)):
        raise mysql_error(1525, "DATE" if kind == "DATE" else "DATETIME", text)
    if kind == "DATE":
        return _constant(f"CAST('{parsed.date().isoformat()}' AS DATE)", types.DATE, parsed.date())
    return _constant(f"CAST('{parsed.isoformat(' ')}' AS TIMESTAMP)", types.datetime(digits), parsed)


def _constant(sql: str, t: SqlType, value: Value) -> TypedSql:
    e = TypedSql(sql, t)
    e.bound = Constant(t, value=value)
    return e


def user_variable(translator: ExpressionTranslator, name: str) -> TypedSql:
    """Translate ``@name``. Its type depends on its current value, so the plan is not cacheable."""
    builder = translator.builder
    builder.cacheable = False
    value = builder.plan_ctx.ctx.user_variables.get(name.lower())
    key = name.lower()
    if key in builder.plan_ctx.assigned_variables:
        return _changing_variable(builder, key, value_type(value))
    return bound_value(builder, value, lambda ctx, tx: ctx.user_variables.get(key))


def _changing_variable(builder: Builder, key: str, t: SqlType) -> TypedSql:
    """Translate a variable that the statement assigns. As in MySQL, it keeps the type `t` that it had before."""

    def read(ctx: SessionContext, _: object) -> str | bytes | None:
        value = ctx.user_variables.get(key)
        if t.kind == "binary":
            return value if value is None or isinstance(value, bytes) else format_variable(value).encode()
        return None if value is None else format_variable(value)

    text = bound_value(builder, b"" if t.kind == "binary" else "", read)
    if not t.numeric:
        return text
    if t.kind == "double":
        return TypedSql(as_double(text), t)
    t = types.decimal(min(_VARIABLE_DIGITS + t.scale, types.MAX_DIGITS), t.scale) if t.kind == "decimal" else t
    exact, rounded = (f"TRY_CAST({sql} AS {types.duckdb_type(t)})" for sql in (text.sql, as_double(text)))
    return TypedSql(f"COALESCE({exact}, {rounded})", t)


def format_variable(value: Value) -> str:
    """Return the text of a user variable's value."""
    if isinstance(value, dt.timedelta):
        return format_time(value, 6 if value.microseconds else 0)
    if isinstance(value, bytes | float):
        return double_text(value) if isinstance(value, float) else value.decode(errors="replace")
    return f"{value:f}" if isinstance(value, Decimal) else str(value)


def value_type(value: Any) -> types.SqlType:
    """Return the SQL type of a Python value, such as that of a user variable."""
    if value is None:
        return types.NULL
    if isinstance(value, bool | int):
        return types.INT if value < 2**63 else types.UINT
    if isinstance(value, Decimal):
        _, digits, exponent = value.as_tuple()
        scale = max(0, -int(exponent))
        return types.decimal(max(len(digits), scale), scale)
    if isinstance(value, float):
        return types.DOUBLE
    if isinstance(value, bytes):
        return types.BINARY
    if isinstance(value, dt.datetime):
        return types.datetime(6 if value.microsecond else 0)
    if isinstance(value, dt.date):
        return types.DATE
    if isinstance(value, dt.timedelta):
        return types.time(6 if value.microseconds else 0)
    return types.STRING


def bound_value(builder: Builder, value: Any, source: Any) -> TypedSql:
    """Return a bound parameter that reads `source` and has the type of `value`."""
    if value is None:
        return TypedSql("NULL", types.NULL, value=None)
    if isinstance(value, int) and not -(2**63) <= value < 2**64:
        value = Decimal(value)
    if isinstance(value, Decimal) and len(value.as_tuple().digits) > types.MAX_DIGITS:
        return wide_decimals.literal(f"{value:f}")
    t = value_type(value)
    return builder.bind_session_value(source, t, is_long=t.textual)

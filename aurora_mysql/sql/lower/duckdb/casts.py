"""Translate CAST and CONVERT: ``CAST(x AS DOUBLE)`` on a string becomes a DuckDB cast with MySQL's warnings."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import BMP_CHARSETS, NON_UTF8_CODECS, WIDE_CHARSETS, Charset, get_charset
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.type_names import GEOMETRY_TYPES
from aurora_mysql.catalog.values.zero_date import DateRules
from aurora_mysql.errors import mysql_error, unsupported
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.lower.duckdb.builder import date_rules, zero_date_level
from aurora_mysql.sql.lower.duckdb.coercibility import connection_collation
from aurora_mysql.sql.lower.duckdb.comparison_keys import strip_collation
from aurora_mysql.sql.lower.duckdb.expression import (
    WARN,
    TypedSql,
    as_blob,
    as_boolean,
    as_date,
    as_datetime,
    as_double,
    as_exact_string,
    as_integer,
    as_json,
    as_number,
    as_string,
    as_time,
    as_unsigned,
    numeric_operand,
    writes_operand_once,
)
from aurora_mysql.sql.lower.duckdb.size_guard import guard_padding
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.lower.duckdb.wide_decimals import as_wide
from aurora_mysql.sql.parse.ddl.array_cast import misplaced_array_error
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType

#: The greatest length of a string type.
MAX_CAST_LENGTH = 2**32 - 1
_MAX_SECOND_DIGITS = 6


def _arguments(target: exp.DataType) -> list[int]:
    return [int(p.name) for p in target.expressions]


def _geometry_type_name(target: exp.DataType) -> str:
    return str(target.args["kind"]).lower().replace("geometrycollection", "geomcollection")


def convert_charset(e: TypedSql, name: str) -> TypedSql:
    """Translate ``CONVERT(e USING name)``. Raises 1115 for an unknown character set."""
    charset = get_charset(name)
    if charset.name == "binary":
        return TypedSql(as_blob(e), types.BINARY, is_implicit=True)
    if charset.name == "utf8mb4":
        if e.type.kind == "binary":
            return TypedSql(as_string(e), types.STRING)
        if e.type.collation == charset.default_collation or e.type.charset is None:
            return e if e.type.kind == "string" else TypedSql(as_string(e), types.STRING)
    sql = _decode(e, charset) if e.type.kind == "binary" else _replace_missing_characters(e, charset)
    return TypedSql(sql, SqlType("string", collation=charset.default_collation, irregular=True))


def check_utf8(translator: ExpressionTranslator, e: TypedSql, name: str) -> TypedSql:
    """Decode a binary string that is converted to a UTF-8 character set, and return any other operand unchanged."""
    if e.type.kind != "binary" or (charset := get_charset(name).name) not in ("utf8mb4", "utf8mb3"):
        return e
    is_strict = translator.builder.plan_ctx.settings.strict
    return TypedSql(f"my_utf8_text({e.sql}, '{charset}', {is_strict}, {WARN})", types.STRING)


def _decode(e: TypedSql, charset: Charset) -> str:
    if charset.name == "latin1":
        return f"my_latin1_text({e.sql})"
    if charset.name in WIDE_CHARSETS:
        return f"my_ucs_text({e.sql}, '{charset.codec}')"
    return f"my_legacy_text({e.sql}, '{charset.name}', {WARN})" if charset.name in NON_UTF8_CODECS else as_string(e)


def _replace_missing_characters(e: TypedSql, charset: Charset) -> str:
    """Return `e` as a string with question marks for the characters that `charset` lacks."""
    sql = strip_collation(as_string(e))
    if charset.name in BMP_CHARSETS:
        return f"regexp_replace({sql}, '[\\x{{10000}}-\\x{{10FFFF}}]', '?', 'g')"
    if charset.name.startswith("utf") or charset.name == e.type.charset:
        return sql
    return f"my_known_letters({sql}, '{charset.codec}')"


def cast(translator: ExpressionTranslator, e: TypedSql, target: exp.DataType) -> TypedSql:
    """Translate ``CAST(e AS target)``. Raises 1425, 1426, 1427 or 1439 for an invalid scale, precision or length."""
    kind = target.this.value if isinstance(target.this, exp.DataType.Type) else str(target.this)
    if kind == "ARRAY":
        raise misplaced_array_error()
    arguments = _arguments(target)
    if kind in ("DATETIME", "TIMESTAMP", "TIME") and arguments and arguments[0] > _MAX_SECOND_DIGITS:
        raise mysql_error(1426, arguments[0], "CAST", _MAX_SECOND_DIGITS)
    if kind in ("BIGINT", "INT", "UBIGINT", "UINT", "DECIMAL"):
        e = numeric_operand(e, whole=kind != "DECIMAL")
    match kind:
        case "BIGINT" | "INT":
            return TypedSql(cast_signed(e), types.INT)
        case "UBIGINT" | "UINT":
            return TypedSql(_cast_unsigned(e), types.UINT)
        case "CHAR" | "VARCHAR" | "CHARACTER_SET" | "NCHAR" | "TEXT" | "NVARCHAR":
            charset = target.args.get("kind")
            name = connection_collation(translator.builder).partition("_")[0] if charset is None else charset.name
            e = check_utf8(translator, e, name)
            if charset is not None:
                e = convert_charset(e, charset.name)
                if e.type.kind == "binary" and arguments:
                    return _cast_binary(e, arguments[0])
                if e.type.kind == "binary":
                    return e
            sql = as_string(e)
            if arguments:
                sql = f"my_char_cast({sql}, {min(arguments[0], MAX_CAST_LENGTH)}, {WARN})"
            collation = connection_collation(translator.builder) if charset is None else e.type.collation
            return TypedSql(
                sql,
                SqlType("string", collation=collation, irregular=e.type.irregular),
                collated=e.collated and e.type.kind == "string",
            )
        case "BINARY" | "VARBINARY" | "BLOB":
            return _cast_binary(e, arguments[0]) if arguments else TypedSql(as_blob(e), types.BINARY, is_implicit=True)
        case "DECIMAL":
            precision = arguments[0] if any(arguments) else 10
            scale = arguments[1] if len(arguments) > 1 else 0
            if scale > 30:
                raise mysql_error(1425, scale, "", 30)
            if precision > 65:
                raise mysql_error(1426, precision, "", 65)
            if scale > precision:
                raise mysql_error(1427, "")
            if precision > types.MAX_DIGITS:
                n = as_number(e)
                source = (
                    as_string(e)
                    if e.type.textual
                    else f"CAST({n.sql} AS VARCHAR)"
                    if n.type.kind == "decimal"
                    else as_exact_string(n)
                )
                clamped = f"my_dec({source}, {precision}, {scale}, {WARN})"
                return TypedSql(f"my_wide({clamped})", SqlType("wide", precision, scale))
            return _cast_decimal(e, SqlType("decimal", precision, scale))
        case "DOUBLE":
            return TypedSql(as_double(e), types.DOUBLE)
        case "FLOAT":
            return TypedSql(f"CAST({as_double(e)} AS FLOAT)", SqlType("float"))
        case "DATE":
            rules = date_rules(translator.builder)
            return TypedSql(
                as_date(e, rules), SqlType("date", zero=e.type.zero if e.type.temporal else zero_date_level(rules))
            )
        case "DATETIME" | "TIMESTAMP":
            digits = arguments[0] if arguments else 0
            rules = date_rules(translator.builder)
            zero = e.type.zero if e.type.temporal else zero_date_level(rules)
            sql = f"my_{_fraction_rule(rules)}_datetime({as_datetime(e, rules)}, {digits})"
            return TypedSql(sql, SqlType("datetime", scale=digits, zero=zero))
        case "TIME":
            digits = arguments[0] if arguments else 0
            rule = _fraction_rule(date_rules(translator.builder))
            return TypedSql(f"my_{rule}_time({as_time(e)}, {digits})", types.time(digits))
        case "YEAR":
            return TypedSql(_cast_year(e), types.INT)
        case "USER-DEFINED" if (name := _geometry_type_name(target)) in GEOMETRY_TYPES:
            return TypedSql(f"my_geometry_cast({as_blob(e)}, '{name}')", types.from_column_type(ColumnType(name)))
        case "JSON" if e.type.is_geometry:
            return TypedSql(as_json(e), types.JSON)
        case "JSON":
            if e.type.kind in ("string", "binary"):
                return TypedSql(f"my_json_normal({as_string(e)})", types.JSON)
            return TypedSql(as_json(e), types.JSON)
    raise unsupported(f"CAST AS {kind}")


def _cast_binary(e: TypedSql, length: int) -> TypedSql:
    if length > MAX_CAST_LENGTH:
        raise mysql_error(1439, "cast as char", MAX_CAST_LENGTH)
    sql = guard_padding("cast_as_binary", as_blob(e), length, lambda data, n: f"my_binary_cast({data}, {n}, {WARN})")
    return TypedSql(sql, types.BINARY, is_implicit=True)


def _cast_year(e: TypedSql) -> str:
    e = numeric_operand(e)
    if e.type.textual:
        return f"my_text_year({as_string(e)}, {WARN})"
    if e.type.temporal:
        return f"my_year(my_moment_part({as_datetime(e)}, 'year'), {WARN})"
    return f"my_year({as_integer(e)}, {WARN})"


@writes_operand_once
def cast_signed(e: TypedSql) -> str:
    """Convert to BIGINT as CAST AS SIGNED does: unsigned values above the range wrap to negative ones."""
    if e.type.kind in ("string", "json"):
        e = numeric_operand(e)
    if e.type.textual:
        return duckdb_forms.string_to_integer(as_string(e), f"my_int({as_string(e)}, {WARN})")
    n = as_number(e)
    if n.type.kind == "uint":
        return (
            f"CAST(CASE WHEN {n.sql} > 9223372036854775807 "
            f"THEN CAST({n.sql} AS HUGEINT) - 18446744073709551616 ELSE CAST({n.sql} AS HUGEINT) END AS BIGINT)"
        )
    if n.type.kind == "double":
        rounded = f"round_even({n.sql}, 0)"
        return (
            f"CASE WHEN {n.sql} >= 9223372036854775807e0 THEN 9223372036854775807 "
            f"WHEN {n.sql} <= -9223372036854775808e0 THEN CAST('-9223372036854775808' AS BIGINT) "
            f"ELSE CAST({rounded} AS BIGINT) END"
        )
    if (n.type.kind in ("decimal", "wide") and types.decimal_digits(n.type)[0] > 18) or n.type.kind == "wide":
        value = f"my_wide_integer({n.sql})" if n.type.kind == "wide" else n.sql
        return (
            f"CASE WHEN {value} >= 9223372036854775807 THEN 9223372036854775807 "
            f"WHEN {value} <= -9223372036854775808 THEN CAST('-9223372036854775808' AS BIGINT) "
            f"ELSE CAST({value} AS BIGINT) END"
        )
    return f"CAST({n.sql} AS BIGINT)"


@writes_operand_once
def _cast_unsigned(e: TypedSql) -> str:
    if e.type.kind in ("string", "json", "binary"):
        return f"my_uint({as_string(e)}, {WARN})"
    n = as_number(e)
    if n.type.kind == "uint":
        return n.sql
    return as_unsigned(n)


@writes_operand_once
def _cast_decimal(e: TypedSql, t: SqlType) -> TypedSql:
    duckdb_type = types.duckdb_type(t)
    if e.is_date_string:
        e = as_number(e)
    if e.type.kind in ("string", "json", "binary"):
        slow = f"CAST(my_dec({as_string(e)}, {t.precision}, {t.scale}, {WARN}) AS {duckdb_type})"
        return TypedSql(duckdb_forms.string_to_decimal(as_string(e), t.precision, t.scale, slow), t)
    n = as_number(e)
    if n.type.kind == "wide":
        return TypedSql(f"CAST(my_dec({as_string(n)}, {t.precision}, {t.scale}, {WARN}) AS {duckdb_type})", t)
    int_digits, _ = types.decimal_digits(n.type) if n.type.kind != "double" else (99, 0)
    fits = int_digits < t.precision - t.scale or (int_digits == t.precision - t.scale and n.type.scale <= t.scale)
    if fits and n.type.kind == "decimal":
        return TypedSql(f"CAST({n.sql} AS {duckdb_type})", t)
    clamped = f"CAST(my_dec({as_exact_string(n)}, {t.precision}, {t.scale}, {WARN}) AS {duckdb_type})"
    return TypedSql(f"COALESCE(TRY_CAST({n.sql} AS {duckdb_type}), {clamped})", t)


def cast_to(e: TypedSql, t: SqlType) -> str:
    """Convert `e` to the DuckDB type of `t`, the common type of several branches."""
    if e.type.kind == "null":
        return f"CAST(NULL AS {types.duckdb_type(t)})"
    match t.kind:
        case "string":
            return as_string(as_number(e) if e.type.kind == "bit" else e)
        case "json":
            return as_json(e)
        case "binary":
            return as_blob(e)
        case "double":
            return as_double(e)
        case "int":
            return as_integer(e)
        case "uint" | "bit":
            return e.sql if e.type.kind in ("uint", "bit") else f"CAST({as_number(e).sql} AS UBIGINT)"
        case "decimal":
            if (
                e.type.kind == "decimal"
                and (e.type.precision, e.type.scale) == (t.precision, t.scale)
                and e.type.display_scale is None
            ):
                return e.sql
            return f"CAST({as_number(e).sql} AS DECIMAL({t.precision},{t.scale}))"
        case "wide":
            return as_wide(e)
        case "datetime":
            return as_datetime(e)
        case "date":
            return as_date(e)
        case "time":
            return as_time(e)
        case "bool":
            return as_boolean(e)
    return e.sql


def _fraction_rule(rules: DateRules) -> str:
    return "truncate" if rules.truncates_fractions else "round"

"""`TypedSql`, the result of lowering an expression, and the SQL of MySQL's conversions between types."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any, cast

from aurora_mysql.catalog.values.json_tags import JsonTag
from aurora_mysql.catalog.values.wide_decimal import SCALE as WIDE_SCALE
from aurora_mysql.catalog.values.zero_date import LOOSE_DATE, ZERO_DATE, ZERO_DATETIME, DateRules, encode_zero_date
from aurora_mysql.engine.rows.case_stats import SingleCase
from aurora_mysql.sql.lower.duckdb import duckdb_forms, zero_dates
from aurora_mysql.sql.lower.duckdb.facts import WARN, SqlFacts
from aurora_mysql.sql.lower.duckdb.parameters import ConvertedParam
from aurora_mysql.sql.result_types import display_length
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.literals import number_warning, string_double
from aurora_mysql.sql.type_rules.numbers import derive_displayed_type, derive_number_type
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.type_rules.types import SqlType, TypeKind
from aurora_mysql.sql.udf.json_scalars import get_type_code

#: Midnight of the statement's day in the session's time zone.
TODAY = "date_trunc('day', CAST(\x01D\x01 AS TIMESTAMP))"


@dataclass(slots=True)
class BranchText:
    """The text of a DECIMAL with the scale of its chosen branch (see `branch_text`)."""

    #: The SQL of the text that clients and string functions see, or '' if it has the scale of the type.
    shown: str
    #: The SQL of the text that a document or a string column gets.
    stored: str


@dataclass(slots=True, eq=False)
class TypedSql(Typed):
    """The DuckDB SQL of an expression, which may contain placeholders, with its MySQL type."""

    sql: str
    type: SqlType
    #: DuckDB already applies the (case-insensitive) collation to `sql`.
    collated: bool = False
    #: For a bare column, its hidden collation key column, if any.
    key_sql: str = ""
    #: For a TIMESTAMP column that is converted to the session's time zone, the stored value.
    utc_sql: str = ""
    #: For a literal that is read from a parameter, binds it through a conversion and returns the placeholder.
    bind: Callable[[ConvertedParam], str] | None = None
    #: The same exact number computed with 18 digits: faster, but it fails on overflow.
    narrow_sql: str = ""
    #: The same wide decimal computed with 38 digits: faster, but it fails on overflow.
    fitted_sql: str = ""
    #: Set for a column, or a substring of one, whose letters all have one case, so equality can be bytewise.
    one_case: SingleCase | None = None
    #: Set by `Lowering.lower`. The result of a conversion has none.
    facts: SqlFacts = field(default_factory=SqlFacts)
    #: Set for a DECIMAL whose scale depends on the row. A changed copy has the scale of its type.
    branch_text: BranchText | None = field(default=None, init=False)


def with_sql(e: Typed, sql: str, **fields: Any) -> TypedSql:
    """Return `sql` with the type and the facts of `e`, and with further `fields` of `TypedSql`."""
    return TypedSql(sql, e.type, **e.copy_facts(), **fields)


def text_literal(value: str) -> str:
    if _CONTROL.isdisjoint(value):
        return "'" + value.replace("'", "''") + "'"
    parts = re.split(f"([{''.join(_CONTROL)}])", value)
    return "(" + " || ".join(f"chr({ord(p)})" if p in _CONTROL else text_literal(p) for p in parts) + ")"


#: Characters that must not appear in SQL text: NUL, which ends it, and the placeholder delimiters.
_CONTROL = frozenset("\0\1\2")


def blob_literal(value: bytes) -> str:
    return "from_hex('" + value.hex() + "')"


def writes_operand_once[Converted: (str, "TypedSql")](convert: Callable[..., Converted]) -> Callable[..., Converted]:
    """Decorate a conversion that may repeat its operand, so that a long or random operand is written once.

    The operand is bound to a lambda parameter, so it is still evaluated only where the conversion is.
    """

    def converted(e: TypedSql, *options: object) -> TypedSql | str:
        if not (e.facts.is_random or duckdb_forms.is_long(e.sql)):
            return convert(e, *options)
        result = convert(replace(e, sql=_VALUE, facts=replace(e.facts, is_random=False)), *options)
        if isinstance(result, TypedSql):
            facts = replace(result.facts, is_random=e.facts.is_random)
            return replace(result, sql=_with_value(e.sql, result.sql), facts=facts)
        return _with_value(e.sql, result)

    return cast(Callable[..., Converted], converted)


_VALUE = "value_"


def _with_value(value: str, form: str) -> str:
    if form.count(_VALUE) == 1:
        return form.replace(_VALUE, value)
    return f"list_transform([{value}], lambda {_VALUE}: {form})[1]"


def as_string(e: TypedSql) -> str:
    return e.branch_text.shown if e.branch_text is not None and e.branch_text.shown else _format(e)


def as_stored_string(e: TypedSql) -> str:
    """Convert to the string that a document or a string column gets."""
    return _format(replace(e, type=e.type.with_all_digits())) if e.branch_text is None else e.branch_text.stored


@writes_operand_once
def _format(e: TypedSql) -> str:
    declared = e.type.declared
    if e.type.kind == "bit" and declared is not None:
        return as_string(bit_bytes(e))
    if declared is not None and declared.zerofill:
        digits = as_string(replace(e, type=replace(e.type, declared=replace(declared, zerofill=False))))
        return f"lpad({digits}, CAST(greatest({display_length(declared)}, strlen({digits})) AS INTEGER), '0')"
    scale = e.type.scale if declared is None else declared.scale
    if scale and (e.type.kind == "float" or (e.type.kind == "double" and declared is not None)):
        return as_string(TypedSql(f"CAST({e.sql} AS DOUBLE)", types.fixed_double(scale)))
    match e.type.kind:
        case "string":
            return e.sql
        case "json":
            return duckdb_forms.json_text(e.sql)
        case "null":
            return "CAST(NULL AS VARCHAR)"
        case "bool":
            return f"CAST(CAST({e.sql} AS BIGINT) AS VARCHAR)"
        case "double":
            if e.type.scale and e.type.declared is None:
                # The type has a fixed number of decimals, as for DOUBLE(m,d) or PI().
                fast = f"printf('%.{e.type.scale}f', {e.sql})"
                is_short = f"abs({e.sql}) < 1e{15 - e.type.scale}"
                return f"CASE WHEN {is_short} THEN {fast} ELSE my_fixed({e.sql}, {e.type.scale}) END"
            return duckdb_forms.double_to_string(e.sql, f"my_dstr({e.sql})")
        case "float":
            return f"my_fstr({e.sql})"
        case "datetime":
            slow = f"my_datetime_text({e.sql}, {e.type.scale})"
            return duckdb_forms.datetime_to_string(e.sql, e.type.scale, zero=bool(e.type.zero), slow=slow)
        case "date" if e.type.zero:
            return zero_dates.date_text(e.sql)
        case "time":
            return f"my_time_text({e.sql}, {e.type.scale})"
        case "binary":
            return f"my_btext({e.sql})"
        case "wide":
            return f"my_wide_text({e.sql}, {e.type.decimals})"
    e = round_to_display_scale(e)
    if e.type.kind == "decimal" and e.type.precision == e.type.scale and e.type.precision < types.MAX_DIGITS:
        # DuckDB prints no zero before the point of such a type.
        return f"CAST(CAST({e.sql} AS DECIMAL({e.type.precision + 1},{e.type.scale})) AS VARCHAR)"
    return f"CAST({e.sql} AS VARCHAR)"


def as_document(e: TypedSql) -> str:
    """Convert to the text that a function parses as a document. A JSON value keeps its type tags."""
    return e.sql if e.type.kind == "json" else as_string(e)


def as_exact_string(n: TypedSql) -> str:
    """Convert a number to a string, including the digits beyond its display scale."""
    return as_string(replace(n, type=types.DOUBLE if n.type.kind == "double" else n.type.with_all_digits()))


def round_to_display_scale(e: TypedSql) -> TypedSql:
    t = derive_displayed_type(e.type)
    if t is not e.type and t.kind == "wide":
        return TypedSql(f"my_wide_round({e.sql}, {t.scale}, 'round')", t)
    return e if t is e.type else TypedSql(f"CAST({e.sql} AS {types.duckdb_type(t)})", t)


def as_blob(e: TypedSql) -> str:
    """Convert to bytes, in the string's character set."""
    e = bit_bytes(e)
    if (codec := e.type.byte_codec) is not None:
        return f"my_latin1_bytes({e.sql})" if e.type.charset == "latin1" else f"my_ucs_bytes({e.sql}, '{codec}')"
    return e.sql if e.type.kind == "binary" else f"encode({as_string(e)})"


def bit_bytes(e: TypedSql) -> TypedSql:
    """Convert a BIT column to the bytes that string functions see. Return other expressions unchanged."""
    if e.type.kind != "bit" or e.type.declared is None:
        return e
    digits = ((e.type.declared.length or 1) + 7) // 8 * 2
    return TypedSql(f"from_hex(lpad(hex({e.sql}), {digits}, '0'))", types.BINARY)


def numeric_operand(e: TypedSql, *, whole: bool = True) -> TypedSql:
    """Prepare `e` for a caller that parses strings as numbers itself.

    JSON becomes numeric text, and hexadecimal literals, ENUMs and SETs numbers. `whole` rounds JSON and times.
    """
    if e.type.kind == "json":
        return json_number_string(e, whole)
    if whole and e.type.temporal and e.type.scale:
        return TypedSql(f"my_round_{e.type.kind}({e.sql}, 0)", replace(e.type, scale=0), facts=e.facts)
    return as_number(e) if e.is_hex_number or e.type.is_enum_or_set else e


@writes_operand_once
def json_number_string(e: TypedSql, whole: bool) -> TypedSql:
    """Convert a JSON value to the string that is parsed as its number.

    If `whole` is set, a JSON number is rounded to an integer, while a JSON string keeps its leading integer.
    """
    sql = f"CASE {e.sql} WHEN 'true' THEN '1' WHEN 'false' THEN '0' ELSE trim({as_string(e)}, '\"') END"
    if whole:
        rounded = f"printf('%.0f', CAST({as_string(e)} AS DOUBLE))"
        # A DECIMAL, which has a type tag, is rounded half away from zero.
        exact = f"my_dec({as_string(e)}, 65, 0, 0)"
        sql = f"CASE WHEN regexp_matches({e.sql}, '^\\s+-?[0-9]+[.]') THEN {exact} ELSE {sql} END"
        sql = f"CASE WHEN regexp_matches({e.sql}, '^-?[0-9]+[.e]') THEN {rounded} ELSE {sql} END"
    return TypedSql(sql, types.STRING)


@writes_operand_once
def as_number(e: TypedSql) -> TypedSql:
    """Convert to a number of the type that `derive_number_type` gives."""
    t = derive_number_type(e)
    if t is e.type:
        return e if e.branch_text is None else replace(e)
    if e.type.kind == "json":
        return as_number(json_number_string(e, False))
    if e.type.textual:
        return TypedSql(_parse_number(e, t), t)
    if e.type.temporal or e.type.kind in ("bool", "float", "null"):
        value = _write_digits(e) if e.type.temporal else "NULL" if e.type.kind == "null" else e.sql
        return TypedSql(f"CAST({value} AS {types.duckdb_type(t)})", t)
    return TypedSql(e.sql, t)


def _parse_number(e: TypedSql, t: SqlType) -> str:
    if e.is_hex_number:
        return f"CAST({int.from_bytes(e.value, 'big')} AS UBIGINT)"
    if e.type.kind == "binary":
        return f"my_num(my_btext({e.sql}), {_get_token(e)})"
    if e.type.declared is not None and e.type.declared.name == "set":
        bits = f"my_set_number({e.sql}, {text_literal(','.join(e.type.declared.values))})"
        return f"CAST({bits} AS BIGINT)" if t.kind == "int" else bits
    if e.type.declared is not None and e.type.is_enum_or_set:
        members = ", ".join(map(text_literal, e.type.declared.values))
        return f"COALESCE(list_position([{members}], {e.sql}), CASE WHEN {e.sql} IS NULL THEN NULL ELSE 0 END)"
    if e.param_index is not None and e.bind is not None:
        # Convert once, at bind time. A conversion inside the query would warn for every reference.
        return f"CAST({e.bind(ConvertedParam(e.param_index, string_double, number_warning))} AS DOUBLE)"
    if e.is_date_string:
        return f"my_date_digits({e.sql}, {WARN})"
    return duckdb_forms.string_to_double(e.sql, f"my_num({e.sql}, {_get_token(e)})")


def _write_digits(e: TypedSql) -> str:
    """Return the digits of a date or a time, as a number or a string."""
    if e.type.kind == "time":
        return f"my_time_num({e.sql})"
    if e.type.kind == "date":
        return zero_dates.number(e.sql, "date") if e.type.zero else f"strftime({e.sql}, '%Y%m%d')"
    if e.type.scale:
        return f"my_date_format({e.sql}, '%Y%m%d%H%i%s.%f')"
    if e.type.zero:
        clock = f"hour({e.sql}) * 10000 + minute({e.sql}) * 100 + second({e.sql})"
        return f"({zero_dates.number(e.sql, 'datetime')}) * 1000000 + {clock}"
    return f"strftime({e.sql}, '%Y%m%d%H%M%S')"


def _get_token(e: TypedSql) -> str:
    """Return the token through which the conversion of a string to a number warns, or 0 for no session."""
    return WARN if e.type.warns_as_number else "0"


def as_double(e: TypedSql) -> str:
    n = as_number(e)
    if n.type.kind == "wide":
        # Include the digits of a quotient beyond its display scale.
        return f"CAST(my_wide_text({n.sql}, {WIDE_SCALE}) AS DOUBLE)"
    return n.sql if n.type.kind == "double" else f"CAST({n.sql} AS DOUBLE)"


def as_digits(e: TypedSql) -> str:
    """Convert a number for a UDF that reads it as a date or a time."""
    return e.sql if e.type.kind == "decimal" else as_double(e)


#: Every integer with this many digits fits in a BIGINT.
_SAFE_BIGINT_DIGITS = 18


@writes_operand_once
def as_integer(e: TypedSql) -> str:
    """Convert to the nearest BIGINT. Exact numbers round half away from zero, DOUBLEs half to even."""
    e = numeric_operand(e)
    if e.type.kind in ("int", "bool"):
        return as_number(e).sql
    if e.type.textual:
        # A string converts to its leading integer.
        return duckdb_forms.string_to_integer(as_string(e), f"my_int({as_string(e)}, {_get_token(e)})")
    n = as_number(e)
    if n.type.kind not in ("double", "wide") and types.decimal_digits(n.type)[0] <= _SAFE_BIGINT_DIGITS:
        return f"CAST({n.sql} AS BIGINT)"
    forms = {"wide": f"my_wide_integer({n.sql})", "uint": n.sql, "double": f"round_even({n.sql}, 0)"}
    value = forms.get(n.type.kind, f"round({n.sql})")
    return _clamp(value, 2**63 - 1, f"CAST({value} AS BIGINT)")


def _clamp(value: str, high: int, within: str) -> str:
    """Return `within` where `value` is between the lowest BIGINT and `high`, and else the nearer of the two."""
    return f"CASE WHEN {value} >= {high} THEN {high} WHEN {value} <= {-(2**63)} THEN {-(2**63)} ELSE {within} END"


def evaluate_once(value: str, form: Callable[[str], str]) -> str:
    """Apply `form` to `value`, writing `value` only once if it is long or may warn.

    `form` must not have a subquery. DuckDB evaluates each occurrence of a constant, which repeats warnings.
    """
    if duckdb_forms.may_repeat(value):
        return form(value)
    return f"list_transform([{value}], lambda once_: {form('once_')})[1]"


def evaluate_each_once(operands: list[str], form: Callable[[list[str]], str]) -> str:
    """Apply `form` within a lambda. Elsewhere DuckDB would join constants even in a branch that is not taken."""
    fields = ", ".join(f"p{number}: {operand}" for number, operand in enumerate(operands))
    parts = [f"struct_extract(parts_, 'p{number}')" for number in range(len(operands))]
    return f"list_transform([{{{fields}}}], lambda parts_: {form(parts)})[1]"


@writes_operand_once
def as_unsigned(e: TypedSql) -> str:
    """Convert to an unsigned 64-bit integer for bit operations, using two's complement for negative numbers."""
    e = numeric_operand(e)
    if e.type.kind == "string":
        return f"my_bits({e.sql}, {WARN})"
    n = as_number(e)
    if n.type.kind == "uint":
        # An unsigned column may be stored in a signed type.
        return f"CAST({n.sql} AS UBIGINT)"
    if n.type.kind == "int":
        rounded = n.sql
    elif n.type.kind == "double":
        # As a signed 64-bit integer, clamped to its range.
        rounded = _clamp(n.sql, 2**63 - 1, f"CAST(round_even({n.sql}, 0) AS HUGEINT)")
    else:
        rounded = f"my_wide_integer({n.sql})" if n.type.kind == "wide" else f"CAST(round({n.sql}) AS HUGEINT)"
        if types.decimal_digits(n.type)[0] > 19:
            rounded = _clamp(rounded, 2**64 - 1, rounded)
    return f"CAST((CAST({rounded} AS HUGEINT) + {2**64}) % {2**64} AS UBIGINT)"


@writes_operand_once
def as_boolean(e: TypedSql) -> str:
    if e.type.kind == "bool":
        return e.sql
    if e.type.kind == "null":
        return "CAST(NULL AS BOOLEAN)"
    if e.type.kind == "json":
        # The value is compared with the JSON number 0, so false, null and every string are true.
        return f"(NOT regexp_full_match({e.sql}, '\\s*-?0(\\.0+)?'))"
    if e.type.kind == "time":
        return f"({e.sql} <> INTERVAL 0 SECOND)"
    if e.type.temporal:
        return f"({e.sql} <> {zero_literal(e.type.kind)})"
    return f"({as_number(e).sql} <> 0)"


def zero_literal(kind: TypeKind) -> str:
    """Return DuckDB's representation of '0000-00-00' for `kind`, "date" or "datetime"."""
    if kind == "date":
        return f"CAST('{encode_zero_date(ZERO_DATE)}' AS DATE)"
    return f"CAST('{encode_zero_date(ZERO_DATETIME)}' AS TIMESTAMP)"


def temporal_string(e: TypedSql) -> str:
    """Return the string that is parsed as a date or time. A JSON string loses its quotes."""
    return json_number_string(e, False).sql if e.type.kind == "json" else as_string(e)


@writes_operand_once
def as_calendar_datetime(e: TypedSql) -> str:
    """Convert to a TIMESTAMP for calendar functions. Invalid dates and zero dates become NULL."""
    if e.type.zero or e.is_date_string:
        return zero_dates.null_if_zero(as_datetime(e), "datetime")
    if e.type.temporal or e.type.kind == "null":
        return as_datetime(e)
    if e.type.numeric:
        return f"my_int_datetime({as_digits(e)}, {WARN})"
    return duckdb_forms.string_to_datetime(temporal_string(e), f"my_datetime({temporal_string(e)}, {WARN})")


@writes_operand_once
def as_calendar_date(e: TypedSql) -> str:
    """Convert to a DATE for calendar functions. Invalid dates and zero dates become NULL."""
    if e.type.kind == "date":
        return zero_dates.null_if_zero(e.sql, "date") if e.type.zero else e.sql
    return f"CAST({as_calendar_datetime(e)} AS DATE)"


@writes_operand_once
def as_datetime(e: TypedSql, rules: DateRules = LOOSE_DATE) -> str:
    """Convert to TIMESTAMP, keeping zero dates. A string or number that `rules` reject becomes NULL."""
    match e.type.kind:
        case "datetime":
            return e.sql
        case "date":
            return f"CAST({e.sql} AS TIMESTAMP)"
        case "time":
            return f"({TODAY} + {e.sql})"
        case "null":
            return "CAST(NULL AS TIMESTAMP)"
    if e.type.numeric:
        return f"my_number_moment({as_digits(e)}, {rules.bits}, {WARN})"
    if e.is_date_string:
        return f"my_made_moment({e.sql}, {TODAY}, {rules.bits}, {WARN})"
    return duckdb_forms.string_to_datetime(temporal_string(e), f"my_moment({temporal_string(e)}, {rules.bits}, {WARN})")


def as_date(e: TypedSql, rules: DateRules = LOOSE_DATE) -> str:
    """Convert to DATE, keeping zero dates. A string or number that `rules` reject becomes NULL."""
    return e.sql if e.type.kind == "date" else f"CAST({as_datetime(e, rules)} AS DATE)"


@writes_operand_once
def as_time(e: TypedSql) -> str:
    """Convert to TIME, which is an INTERVAL in DuckDB."""
    match e.type.kind:
        case "time":
            return e.sql
        case "datetime":
            return f"({e.sql} - date_trunc('day', {e.sql}))"
        case "date":
            return f"CASE WHEN {e.sql} IS NULL THEN NULL ELSE INTERVAL 0 SECOND END"
        case "null":
            return "CAST(NULL AS INTERVAL)"
    if e.is_date_string:
        return f"my_made_time({e.sql}, {WARN})"
    if e.type.numeric:
        return f"my_int_time({as_digits(e)}, {WARN})"
    return f"my_time({temporal_string(e)}, {WARN})"


def as_json(e: TypedSql) -> str:
    return _format_json(e) if e.branch_text is None else duckdb_forms.json_tagged(JsonTag.DECIMAL, e.branch_text.stored)


@writes_operand_once
def _format_json(e: TypedSql) -> str:
    match e.type.kind:
        case "json":
            return e.sql
        case "null":
            return "CAST(NULL AS VARCHAR)"
        case "bool":
            return f"CASE WHEN {e.sql} THEN 'true' WHEN NOT {e.sql} THEN 'false' END"
        case "int" | "uint" | "bit" if not e.type.has_bytes:
            return f"CAST({e.sql} AS VARCHAR)"
        case "binary" if e.type.is_geometry:
            return f"my_spatial_varchar('st_asgeojson', {e.sql})"
        case "binary" | "bit":
            code = get_type_code("" if e.type.declared is None else e.type.declared.name)
            lines = f"rtrim(regexp_replace(base64({bit_bytes(e).sql}), '(.{{76}})', '\\1' || chr(10), 'g'), chr(10))"
            quoted = evaluate_once(f"'base64:type{code}:' || {lines}", duckdb_forms.json_quote)
            return duckdb_forms.json_tagged(JsonTag.BIT if e.type.kind == "bit" else JsonTag.BLOB, quoted)
        case "double" | "float":
            return evaluate_once(as_double(e), duckdb_forms.json_double)
        case "decimal" | "wide":
            return duckdb_forms.json_tagged(JsonTag.DECIMAL, as_stored_string(e))
        case "date":
            return duckdb_forms.json_tagged(JsonTag.DATE, f"'\"' || {as_string(e)} || '\"'")
        case "datetime":
            return duckdb_forms.json_tagged(JsonTag.DATETIME, f"my_json_quote(my_datetime_text({e.sql}, 6))")
        case "time":
            return duckdb_forms.json_tagged(JsonTag.TIME, f"my_json_quote(my_time_text({e.sql}, 6))")
    return evaluate_once(as_string(e), duckdb_forms.json_quote)

"""DuckDB expressions that format values for the text protocol.

Their output must be byte for byte that of the Python encoder in session/mysql/protocol/text_encoding.py.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from aurora_mysql.sql.lower.duckdb import duckdb_forms, zero_dates
from aurora_mysql.sql.result import ResultColumn
from aurora_mysql.sql.result_types import NOT_FIXED, ZEROFILL
from aurora_mysql.sql.type_rules.types import MAX_DIGITS

#: Lengths from this value on need a prefix of more than one byte.
SHORT_BYTES = 124
#: The maximum length of a DuckDB string.
_MAX_STRING_BYTES = 2**32 - 1
#: Enough for a DOUBLE with all of its integer digits and 30 decimals.
_FIXED_BYTES = 400

_FLOAT, _DOUBLE, _TIMESTAMP, _DATETIME, _YEAR, _BIT = 4, 5, 7, 12, 13, 16
#: VARCHAR and CHAR.
_JSON = 245
_SIZED = (253, 254)
_INTEGERS = frozenset(
    ("TINYINT", "SMALLINT", "INTEGER", "BIGINT", "HUGEINT", "UTINYINT", "USMALLINT", "UINTEGER", "UBIGINT", "UHUGEINT")
)
_DECIMAL = re.compile(r"DECIMAL\((\d+), ?(\d+)\)")
#: The maximum number of fractional digits of a datetime or time.
_MAX_DIGITS = 6


@dataclass(frozen=True, slots=True)
class ValueText:
    """The SQL that formats a value: a string (a BLOB if `binary`) of at most `max_bytes`, or NULL.

    `before` and `after` optionally compute the same in two steps. `after` reads the result of `before` by the same
    name.
    """

    sql: str
    max_bytes: int = SHORT_BYTES - 1
    binary: bool = False
    before: str = ""
    after: str = ""


def value_text(sql: str, column: ResultColumn, duckdb_type: str) -> ValueText | None:
    """Return the formatting of `sql`, a value of `duckdb_type` sent as `column`, or None for an unsupported type.

    `sql` is repeated, so it should be a column name.
    """
    kind = duckdb_type.upper()
    if kind in _INTEGERS:
        return _integer(sql, column)
    if column.flags & ZEROFILL:
        return None
    if kind == "BOOLEAN":
        return ValueText(f"CAST(CAST({sql} AS UTINYINT) AS VARCHAR)")
    decimal = _DECIMAL.fullmatch(kind)
    if decimal is not None:
        return _decimal(sql, int(decimal[1]), int(decimal[2]))
    if kind in ("DOUBLE", "FLOAT"):
        return _floating(sql, column, kind)
    if kind in ("VARCHAR", "JSON"):
        if column.type_code == _JSON:
            return ValueText(duckdb_forms.json_text(f"CAST({sql} AS VARCHAR)"), _MAX_STRING_BYTES)
        # A table column's values are no longer than its declared length.
        max_bytes = column.length_bytes if column.org_table and column.type_code in _SIZED else _MAX_STRING_BYTES
        return ValueText(sql if kind == "VARCHAR" else f"CAST({sql} AS VARCHAR)", max_bytes)
    if kind == "BLOB":
        return ValueText(sql, _MAX_STRING_BYTES, binary=True)
    if kind == "DATE":
        text = zero_dates.text(sql, "date")
        return ValueText(f"({text} || ' 00:00:00')" if column.type_code in (_DATETIME, _TIMESTAMP) else text)
    if kind == "TIMESTAMP":
        fast = f"CASE WHEN {zero_dates.is_real_date(sql, 'datetime')} THEN CAST({sql} AS VARCHAR)"
        return ValueText(_with_fraction(f"{fast} ELSE my_datetime_text({sql}, 6) END", 19, column))
    if kind == "INTERVAL":
        # A TIME shows days and months (from arithmetic) as hours.
        return ValueText(_with_fraction(f"CAST(to_microseconds(epoch_us({sql})) AS VARCHAR)", None, column))
    if kind == "TIME":
        return ValueText(_with_fraction(f"CAST({sql} AS VARCHAR)", 8, column))
    return ValueText("CAST(NULL AS VARCHAR)") if kind in ("NULL", '"NULL"') else None


def _integer(sql: str, column: ResultColumn) -> ValueText | None:
    if column.type_code == _BIT:
        digits = 2 * max(1, (column.length_bytes + 7) // 8)
        return ValueText(f"unhex(lpad(to_hex({sql}), {digits}, '0'))", binary=True)
    text = f"CAST({sql} AS VARCHAR)"
    width = 4 if column.type_code == _YEAR else column.length_bytes if column.flags & ZEROFILL else 0
    if not width:
        return ValueText(text)
    if width > 120:
        return None
    return ValueText(f"lpad({text}, greatest({width}, strlen({text}))::INTEGER, '0')")


def _decimal(sql: str, precision: int, scale: int) -> ValueText | None:
    if precision > scale:
        return ValueText(f"CAST({sql} AS VARCHAR)")
    # DuckDB omits the leading zero for a type without integer digits.
    wider = f"CAST(CAST({sql} AS DECIMAL({precision + 1},{scale})) AS VARCHAR)"
    return ValueText(wider) if precision < MAX_DIGITS else None


def _floating(sql: str, column: ResultColumn, kind: str) -> ValueText:
    value = f"CAST({sql} AS DOUBLE)" if kind == "FLOAT" else sql
    overflow = f"WHEN NOT isfinite({sql}) THEN CAST(error('AURORA:1690:DOUBLE') AS VARCHAR)"
    if column.type_code in (_FLOAT, _DOUBLE) and 0 < column.decimals < NOT_FIXED:
        fast = f"WHEN abs({value}) < 1e15 THEN printf('%.{column.decimals}f', {value})"
        formatted = f"CASE {overflow} {fast} ELSE my_fixed({value}, {column.decimals}) END"
        return ValueText(formatted, _FIXED_BYTES)
    # DuckDB prints nearly all values as MySQL does. UDFs handle the rest.
    if column.type_code == _FLOAT:
        fast = f"(abs({value}) < 999999 AND abs({value}) >= 0.0001) OR {value} = 0"
        return ValueText(f"CASE WHEN {fast} THEN printf('%.6g', {value}) {overflow} ELSE my_fstr({sql}) END")
    fast = f"(abs({value}) < 1e15 AND abs({value}) >= 0.0001) OR {value} = 0"
    text = f"CAST({value} AS VARCHAR)"

    def without_zero(text: str) -> str:
        return f"CASE WHEN suffix({text}, '.0') THEN left({text}, -2) ELSE {text} END"

    return ValueText(
        f"CASE WHEN {fast} THEN {without_zero(text)} {overflow} ELSE my_dstr({value}) END",
        before=f"CASE WHEN {fast} THEN {text} {overflow} ELSE my_dstr({value}) END",
        after=without_zero(sql),
    )


def _with_fraction(text: str, base_length: int | None, column: ResultColumn) -> str:
    """Pad or truncate the temporal string `text` to the column's fractional digits, since DuckDB omits trailing zeros.

    `base_length` is the length without the fraction, or None if it varies.
    """
    digits = column.decimals if 0 < column.decimals <= _MAX_DIGITS else 0
    if not digits:
        return f"left({text}, {base_length})" if base_length is not None else f"split_part({text}, '.', 1)"
    if base_length is not None:
        with_point = f"CASE WHEN strlen({text}) = {base_length} THEN {text} || '.' ELSE {text} END"
        return f"rpad({with_point}, {base_length + 1 + digits}, '0')"
    return f"split_part({text}, '.', 1) || '.' || rpad(split_part({text}, '.', 2), {digits}, '0')"

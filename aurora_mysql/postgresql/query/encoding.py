"""Encode results as DataRow messages: DuckDB formats each column, and Arrow joins the columns to messages."""

from __future__ import annotations

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.messages import BINARY
from aurora_mysql.postgresql.statement import RowBatch
from aurora_mysql.postgresql.translate.context import Translation
from aurora_mysql.postgresql.translate.values import Value, compose, format_input, is_ordinary_date, remove_time_zone

#: From 1970 to 2000, where PostgreSQL's binary dates start.
_EPOCH_US = 10_957 * 86_400_000_000
_NUL_ERROR = """error('<22021:invalid byte sequence for encoding "UTF8": 0x00>')"""


def format_in_utc(value: Value) -> Value:
    """Return the expression whose text a write receives, which does not depend on the session's time zone."""
    if value.type_oid != types.TIMESTAMPTZ:
        return value
    return compose(types.TEXT, "regexp_replace(", remove_time_zone(value), r"::text, '(:[0-9.]+)( BC|)$', '\1+00\2')")


def format_text(translation: Translation, value: Value, *, in_utc: bool = False) -> str:
    """Return DuckDB SQL for the text that PostgreSQL prints for a result column."""
    value = translation.fold(value)
    sql, type_oid = value.sql, value.type_oid
    from_mirror = f"decode({translation.call_mirror(format_in_utc(value) if in_utc else value)})"
    if value.needs_mirror or type_oid == types.FLOAT4:
        return from_mirror
    text = format_input(value)
    if type_oid == types.TIMESTAMPTZ:
        if not (in_utc or translation.is_utc):
            return from_mirror
        text += " || '+00'"
    if type_oid in types.DATETIMES:
        return f"CASE WHEN NOT {is_ordinary_date(sql)} THEN {from_mirror} ELSE {text} END"
    if type_oid == types.FLOAT8:
        has_exponent = f"{sql} <> 0 AND (abs({sql}) < 1e-4 OR abs({sql}) >= 1e15)"
        return f"CASE WHEN {has_exponent} THEN {from_mirror} ELSE rtrim(rtrim({text}, '0'), '.') END"
    if type_oid in types.STRINGS:
        return f"CASE WHEN contains({sql}, chr(0)) THEN {_NUL_ERROR} ELSE {text} END"
    return f"left({text}, 1)" if type_oid == types.BOOL else text


def format_binary(translation: Translation, value: Value) -> str:
    """Return DuckDB SQL for a result column's binary format, or for the number whose big-endian bytes that is."""
    sql, type_oid = value.sql, value.type_oid
    if type_oid in types.STRINGS:
        return format_text(translation, value)
    if not sql or value.is_carried or type_oid == types.NUMERIC:
        return translation.call_mirror(value, BINARY)
    if type_oid not in types.DATETIMES:
        return f"CAST({sql} AS {'TINYINT' if type_oid == types.BOOL else value.duckdb_type})"
    if type_oid == types.DATE:
        number, infinity, integer = f"{sql} - DATE '2000-01-01'", 2**31 - 1, "INTEGER"
    else:
        number, infinity, integer = f"epoch_us({sql}) - {_EPOCH_US}", 2**63 - 1, "BIGINT"
    infinities = f"WHEN 'infinity' THEN {infinity} WHEN '-infinity' THEN {-infinity - 1}"
    return f"CAST(CASE {sql} {infinities} ELSE {number} END AS {integer})"


def encode_rows(rows: pa.StructArray, column_count: int) -> RowBatch:
    """Encode an Arrow array of structs that have the formatted columns."""
    parts = []
    message_bytes = np.full(len(rows), 6 + 4 * column_count, np.int32)
    for column in rows.flatten()[:column_count]:
        if pa.types.is_integer(column.type) or pa.types.is_floating(column.type):
            values = pc.if_else(column.is_valid(), _to_big_endian(column.fill_null(0).to_numpy()), None)
        else:
            values = column.cast(pa.binary())
        sizes = pc.binary_length(values).fill_null(-1).to_numpy()
        message_bytes += np.maximum(sizes, 0)
        parts += [_to_big_endian(sizes), values]
    header = b"D", _to_big_endian(message_bytes), column_count.to_bytes(2)
    messages = pc.binary_join_element_wise(*header, *parts, b"", null_handling="replace")
    return RowBatch(messages.buffers()[2][: int(message_bytes.sum()) + len(rows)].to_pybytes(), len(rows))


def _to_big_endian(numbers: np.ndarray) -> pa.Array:
    data = pa.py_buffer(numbers.astype(numbers.dtype.newbyteorder(">")))
    return pa.Array.from_buffers(pa.binary(numbers.itemsize), len(numbers), [None, data]).cast(pa.binary())

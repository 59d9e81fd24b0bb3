"""The SQL that turns rows into the lines of LOAD DATA, or into checksums, without losing any part of a value."""

from __future__ import annotations

import secrets

from aurora_mysql.catalog.type_names import GEOMETRY_TYPES
from aurora_mysql.migration.client import quote_name
from aurora_mysql.migration.inventory import Column, Table
from aurora_mysql.migration.json_types import add_tags, build_typed_json

_BINARY_TYPES = {"binary", "varbinary", "tinyblob", "blob", "mediumblob", "longblob", "bit", *GEOMETRY_TYPES}
_UTF8_CHARSETS = ("", "utf8mb4", "utf8mb3", "utf8", "ascii")
#: Other character sets have codes that a conversion to UTF-8 would replace with question marks.
_CONVERTIBLE_CHARSETS = (*_UTF8_CHARSETS, "latin1", "ucs2", "utf16", "utf16le", "utf32")
_ESCAPES = ((b"\\", b"\\\\"), (b"\t", b"\\t"), (b"\n", b"\\n"), (b"\r", b"\\r"))
#: UTF-8 never has these bytes.
_MARKER_BYTES = (b"\xff", b"\xfe", b"\xfd", b"\xfc")
_MARKER_RANDOM_BYTES = 9


def _needs_hex(column: Column) -> bool:
    return column.charset not in _CONVERTIBLE_CHARSETS and column.type not in ("enum", "set")


def may_be_inexact(column: Column) -> bool:
    """Return True if the cluster, which stores text as Unicode, may change a value without a warning."""
    return column.charset == "ucs2" or column.charset not in _CONVERTIBLE_CHARSETS  # ucs2 allows surrogates


def build_value(column: Column) -> str:
    """Return an expression whose string form is the exact value."""
    name = quote_name(column.name)
    if column.type == "float":
        return f"({name} * 1e0)"  # it would be printed with six digits
    if column.type == "double":
        return f"CONCAT({name})"  # MySQL rounds a computed DOUBLE to 22 characters, but not a column
    if not column.charset and column.full_type.endswith("zerofill"):
        return f"({name} + 0)"
    if _needs_hex(column):
        return f"HEX({name})"
    return name if column.charset in _UTF8_CHARSETS else f"CONVERT({name} USING utf8mb4)"


def build_row_hash(table: Table) -> str:
    """Return an expression for a row's hash. A sum of plain CRCs often misses values that two rows have swapped."""
    fields = (f"IFNULL({_build_hashed_value(column)}, 'N')" for column in table.columns)
    return f"CRC32(SHA2(CONCAT_WS(',', {', '.join(fields)}), 256))"


def _build_hashed_value(column: Column) -> str:
    value = f"HEX({quote_name(column.name)})" if may_be_inexact(column) else build_value(column)
    if column.type in ("float", "double"):
        # Servers print very small and large numbers alike only in JSON, which is slow.
        number = f"({quote_name(column.name)} + 0e0)"
        is_ordinary = f"{number} IS NULL OR {number} = 0 OR ABS({number}) BETWEEN 1e-2 AND 1e14"
        return f"IF({is_ordinary}, CONCAT({number}), REPLACE(JSON_ARRAY({number}), '.0]', ']'))"
    if column.type in ("bit", "year"):
        return f"CONCAT({value} + 0)"
    if column.type in ("binary", "varbinary", *GEOMETRY_TYPES):
        return f"HEX({value})"
    if column.type in _BINARY_TYPES:
        return f"SHA2({value}, 256)"
    text = f"CONVERT({value} USING utf8mb4)"
    # The length tells a comma in a string from a separator.
    return f"CONCAT(LENGTH({text}), ':', {text})" if column.charset else text


class RowFormat:
    """The statements that copy a table.

    The source joins a row's values with markers that no value contains, so a whole batch can be escaped at once.
    """

    def __init__(self, table: Table) -> None:
        self._table = table
        self._columns = [column for column in table.columns if not column.is_generated]
        has_bytes = any(column.type in _BINARY_TYPES or column.charset == "ascii" for column in self._columns)
        suffix = secrets.token_urlsafe(_MARKER_RANDOM_BYTES).encode() if has_bytes else b""
        self._field_end, self._line_end, self._null, self._typed_json = (byte + suffix for byte in _MARKER_BYTES)

    def build_select(self, condition: str) -> str:
        fields = ", ".join(map(self._build_field, self._columns))
        return (
            f"SELECT CONCAT_WS({_quote_bytes(self._field_end)}, {fields}) FROM {self._table.sql_name} WHERE {condition}"
        )

    def _build_field(self, column: Column) -> str:
        value = build_value(column)
        if column.type == "json":
            value = build_typed_json(value, _quote_bytes(self._typed_json))
        value = f"CAST({value} AS BINARY)"
        if not column.is_nullable:
            return value
        return f"IF({quote_name(column.name)} IS NULL, {_quote_bytes(self._null)}, {value})"

    def build_load(self) -> str:
        fields, assignments = [], []
        for number, column in enumerate(self._columns):
            name = quote_name(column.name)
            fields.append(f"@v{number}" if _needs_hex(column) else name)
            if _needs_hex(column):
                assignments.append(f"{name} = CONVERT(UNHEX(@v{number}) USING {quote_name(column.charset)})")
        sql = f"LOAD DATA LOCAL INFILE 'rows' INTO TABLE {self._table.sql_name} CHARACTER SET utf8mb4"
        return f"{sql} ({', '.join(fields)})" + (f" SET {', '.join(assignments)}" if assignments else "")

    def format_lines(self, rows: list[bytes]) -> bytes:
        """Convert rows of the SELECT statement into lines for the LOAD DATA statement."""
        parts = self._line_end.join([*rows, b""]).split(self._typed_json)
        parts[1::2] = map(add_tags, parts[1::2])
        data = b"".join(parts)
        for old, new in (*_ESCAPES, (self._field_end, b"\t"), (self._line_end, b"\n"), (self._null, b"\\N")):
            data = data.replace(old, new)
        return data


def _quote_bytes(data: bytes) -> str:
    return f"CAST(x'{data.hex()}' AS BINARY)"

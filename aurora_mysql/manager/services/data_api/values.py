"""Convert between the Data API's fields and the MySQL protocol's parameters, columns and rows."""

from __future__ import annotations

import base64
import json
import math
import re
import struct
from dataclasses import dataclass

from pymysql.constants import FIELD_TYPE as TYPE
from pymysql.constants import FLAG

from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.session.mysql.protocol.wire import Reader, lenenc_bytes

#: A value in a row. Integers and floating-point numbers are converted, and all else is as in the text protocol.
Cell = int | float | bytes | None
#: A parameter's MySQL type and binary encoding.
Parameter = tuple[int, bytes]

_BINARY_COLLATION = 63
_INTEGER_BYTES = {TYPE.TINY: 1, TYPE.SHORT: 2, TYPE.YEAR: 2, TYPE.INT24: 4, TYPE.LONG: 4, TYPE.LONGLONG: 8}
_DECIMALS = (TYPE.DECIMAL, TYPE.NEWDECIMAL)
_DATES = (TYPE.DATE, TYPE.DATETIME, TYPE.TIMESTAMP)
#: The name and the java.sql.Types number that Aurora reports, for types that have no character set.
_TYPES = {
    TYPE.TINY: ("TINYINT", -6),
    TYPE.SHORT: ("SMALLINT", 5),
    TYPE.INT24: ("MEDIUMINT", 4),
    TYPE.LONG: ("INT", 4),
    TYPE.LONGLONG: ("BIGINT", -5),
    TYPE.FLOAT: ("FLOAT", 7),
    TYPE.DOUBLE: ("DOUBLE", 8),
    TYPE.DECIMAL: ("DECIMAL", 3),
    TYPE.NEWDECIMAL: ("DECIMAL", 3),
    TYPE.BIT: ("BIT", -7),
    TYPE.YEAR: ("YEAR", 91),
    TYPE.DATE: ("DATE", 91),
    TYPE.TIME: ("TIME", 92),
    TYPE.DATETIME: ("DATETIME", 93),
    TYPE.TIMESTAMP: ("TIMESTAMP", 93),
    TYPE.JSON: ("JSON", -1),
    TYPE.NULL: ("NULL", 0),
}
#: The same for the other types, as text and as bytes. Those that are missing are TEXT and BLOB.
_STRING_TYPES = {TYPE.STRING: (("CHAR", 1), ("BINARY", -2)), TYPE.VAR_STRING: (("VARCHAR", 12), ("VARBINARY", -3))}
_DATE, _TIME = r"(\d{4})-(\d\d)-(\d\d)", r"(\d\d):([0-5]\d):([0-5]\d)(?:\.(\d{1,6})\d{0,3})?"
_HINT_FORMATS = {
    "DATE": re.compile(_DATE, re.ASCII),
    "TIME": re.compile(_TIME, re.ASCII),
    "TIMESTAMP": re.compile(f"{_DATE}[ T]{_TIME}", re.ASCII),
    "DECIMAL": re.compile(r"[+-]?(?:\d{1,100}(?:\.\d{0,100})?|\.\d{1,100})(?:[eE][+-]?\d{1,2})?", re.ASCII),
}


@dataclass(frozen=True, slots=True)
class Column:
    table: str
    label: str
    name: str
    collation: int
    length: int
    type: int
    flags: int
    scale: int

    @property
    def is_binary(self) -> bool:
        return self.collation == _BINARY_COLLATION and self.type not in _TYPES

    @property
    def is_boolean(self) -> bool:
        """True for BIT(1), and for a table's BOOLEAN, which is TINYINT(1)."""
        return self.length == 1 and (self.type == TYPE.BIT or (self.type == TYPE.TINY and bool(self.table)))


# -- parameters -----------------------------------------------------------------------------------------------------


def encode_text(text: str) -> bytes:
    try:
        return text.encode()
    except UnicodeEncodeError:
        raise InvalidParameter("A string is not valid Unicode.") from None


def encode_parameter(parameter: Params) -> Parameter:
    """Encode an SqlParameter. Raises InvalidParameter."""
    field, name = parameter.get("value", {}), parameter.get("name", "")[:100]
    if field.get("isNull"):
        return TYPE.NULL, b""
    if "stringValue" in field:
        return _encode_string(name, field["stringValue"], parameter.get("typeHint"))
    if "blobValue" in field:
        return TYPE.BLOB, lenenc_bytes(field["blobValue"])
    if "booleanValue" in field:
        return TYPE.TINY, bytes((field["booleanValue"],))
    try:
        if "longValue" in field:
            return TYPE.LONGLONG, struct.pack("<q", field["longValue"])
        if "doubleValue" in field:
            return TYPE.DOUBLE, struct.pack("<d", field["doubleValue"])
    except (struct.error, OverflowError):
        raise InvalidParameter(f"The parameter {name} is out of range.") from None
    raise InvalidParameter(f"The parameter {name} has no value, or is an array, which MySQL doesn't support.")


def _encode_string(name: str, text: str, hint: str | None) -> Parameter:
    if hint in (None, "JSON", "UUID"):  # MySQL takes both as text
        return TYPE.VAR_STRING, lenenc_bytes(encode_text(text))
    if hint not in _HINT_FORMATS or (match := _HINT_FORMATS[hint].fullmatch(text)) is None:
        raise InvalidParameter(f"Cannot parse the parameter {name} as {str(hint)[:20]}.")
    if hint == "DECIMAL":
        return TYPE.NEWDECIMAL, lenenc_bytes(text.encode())
    if hint == "DATE":
        return TYPE.DATE, lenenc_bytes(struct.pack("<HBB", *map(int, match.groups())))
    *parts, fraction = match.groups("")
    numbers = (*map(int, parts), int(fraction.ljust(6, "0")))
    if hint == "TIME":
        return TYPE.TIME, lenenc_bytes(struct.pack("<BIBBBI", 0, 0, *numbers))
    return TYPE.DATETIME, lenenc_bytes(struct.pack("<HBBBBBI", *numbers))


# -- packets --------------------------------------------------------------------------------------------------------


def parse_column(payload: bytes) -> Column:
    reader = Reader(payload)
    _, _, _, table, label, name = (reader.lenenc_bytes().decode(errors="replace") for _ in range(6))
    return Column(table, label, name or label, *struct.unpack("<xHIBHB", reader.take(11)))


def parse_text_row(columns: list[Column], payload: bytes) -> list[Cell]:
    reader = Reader(payload)
    row: list[Cell] = []
    for column in columns:
        if payload[reader.pos] == 0xFB:
            reader.take(1)
            row.append(None)
        elif column.type in _INTEGER_BYTES:
            row.append(int(reader.lenenc_bytes()))
        else:
            data = reader.lenenc_bytes()
            row.append(float(data) if column.type in (TYPE.FLOAT, TYPE.DOUBLE) else data)
    return row


def parse_binary_row(columns: list[Column], payload: bytes) -> list[Cell]:
    reader = Reader(payload, 1)
    nulls = reader.uint((len(columns) + 9) // 8) >> 2
    return [None if nulls >> index & 1 else _read_binary_cell(reader, column) for index, column in enumerate(columns)]


def _read_binary_cell(reader: Reader, column: Column) -> Cell:
    if size := _INTEGER_BYTES.get(column.type):
        return reader.uint(size) if column.flags & FLAG.UNSIGNED else reader.sint(size)
    if column.type == TYPE.DOUBLE:
        return float(struct.unpack("<d", reader.take(8))[0])
    if column.type == TYPE.FLOAT:  # with the six digits that the text protocol has
        return float(f"{struct.unpack('<f', reader.take(4))[0]:.6g}")
    data = reader.lenenc_bytes()
    if column.type in _DATES:
        year, month, day, hour, minute, second, us = struct.unpack("<HBBBBBI", data.ljust(11, b"\0"))
        date = b"%04d-%02d-%02d" % (year, month, day)
        return date if column.type == TYPE.DATE else date + b" " + _format_time(column, hour, minute, second, us)
    if column.type == TYPE.TIME:
        is_negative, days, hour, minute, second, us = struct.unpack("<BIBBBI", data.ljust(12, b"\0"))
        return b"-" * int(is_negative) + _format_time(column, days * 24 + hour, minute, second, us)
    return data


def _format_time(column: Column, hours: int, minutes: int, seconds: int, us: int) -> bytes:
    fraction = (b".%06d" % us)[: column.scale + 1] if column.scale else b""
    return b"%02d:%02d:%02d" % (hours, minutes, seconds) + fraction


# -- responses ------------------------------------------------------------------------------------------------------


def build_field(column: Column, cell: Cell, options: Params) -> Params:
    """Return the Field for a value. `options` are the request's resultSetOptions."""
    if cell is None:
        return {"isNull": True}
    if isinstance(cell, float):
        return {"doubleValue": cell}
    if isinstance(cell, int) or column.type == TYPE.BIT:
        number = cell if isinstance(cell, int) else int.from_bytes(cell)
        return {"booleanValue": bool(number)} if column.is_boolean else build_integer_field(number, options)
    if column.is_binary:
        return {"blobValue": cell}
    text = cell.decode(errors="replace")
    if column.type in _DECIMALS and options.get("decimalReturnType") == "DOUBLE_OR_LONG":
        return {"doubleValue": float(text)} if "." in text else build_integer_field(int(text), {})
    return {"stringValue": text}


def build_integer_field(number: int, options: Params) -> Params:
    """Return a longValue, or a stringValue if the request asks for one or the number doesn't fit."""
    is_long = -(2**63) <= number < 2**63 and options.get("longReturnType") != "STRING"
    return {"longValue": number} if is_long else {"stringValue": str(number)}


def format_records(columns: list[Column], records: list[list[Params]]) -> str:
    """Return the records as a JSON array of objects."""
    labels = [column.label for column in columns]
    if len(set(labels)) < len(labels):
        raise InvalidParameter("formatRecordsAs needs a different name for each column.")
    rows = [dict(zip(labels, map(_get_json_value, record), strict=True)) for record in records]
    return json.dumps(rows, ensure_ascii=False, separators=(",", ":"))


def _get_json_value(field: Params) -> object:
    [(kind, value)] = field.items()
    return None if kind == "isNull" else base64.b64encode(value).decode() if kind == "blobValue" else value


def describe_column(column: Column) -> Params:
    """Return the ColumnMetadata."""
    is_number = column.type in (*_INTEGER_BYTES, *_DECIMALS, TYPE.FLOAT, TYPE.DOUBLE) and column.type != TYPE.YEAR
    is_signed = is_number and not column.flags & FLAG.UNSIGNED
    scale = 0 if column.scale > 30 else column.scale  # 31 means that the number of decimals is not fixed
    precision = column.length
    if column.type in _TYPES:
        name, code = _TYPES[TYPE.BIT if column.is_boolean else column.type]
        if column.type in _DECIMALS:
            precision -= is_signed + bool(scale)
    else:
        name, code = _STRING_TYPES.get(column.type, (("TEXT", -1), ("BLOB", -4)))[column.is_binary]
        precision = precision if column.is_binary else math.ceil(precision / 4)  # utf8mb4's bytes per character
    return {
        "name": column.name,
        "label": column.label,
        "schemaName": "",
        "tableName": column.table,
        "type": code,
        "typeName": f"{name} UNSIGNED" if is_number and not is_signed and not column.is_boolean else name,
        "isAutoIncrement": bool(column.flags & FLAG.AUTO_INCREMENT),
        "isSigned": is_signed,
        "isCurrency": False,
        "isCaseSensitive": column.type not in _TYPES and bool(column.flags & FLAG.BINARY),
        "nullable": int(not column.flags & FLAG.NOT_NULL),
        "precision": min(precision, 2**31 - 1),
        "scale": scale,
        "arrayBaseColumnType": 0,
    }

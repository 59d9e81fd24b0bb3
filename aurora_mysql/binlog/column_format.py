"""Describes column types as a table map does."""

from __future__ import annotations

import enum
from typing import NamedTuple

from aurora_mysql.binlog.wire import Cursor, count_bitmap_bytes
from aurora_mysql.catalog.collations.charsets import CHARSETS
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.type_names import GEOMETRY_TYPES


class FieldType(enum.IntEnum):
    """These are MySQL's type codes, under their SQL names. The old temporal formats predate MySQL 5.6."""

    TINYINT = 1
    SMALLINT = 2
    INT = 3
    FLOAT = 4
    DOUBLE = 5
    OLD_TIMESTAMP = 7
    BIGINT = 8
    MEDIUMINT = 9
    DATE = 10
    OLD_TIME = 11
    OLD_DATETIME = 12
    YEAR = 13
    VARCHAR = 15
    BIT = 16
    TIMESTAMP = 17
    DATETIME = 18
    TIME = 19
    COMPRESSED_BLOB = 140
    COMPRESSED_VARCHAR = 141
    VECTOR = 242
    JSON = 245
    DECIMAL = 246
    ENUM = 247
    SET = 248
    BLOB = 252
    VAR_STRING = 253
    CHAR = 254
    GEOMETRY = 255


#: How many bytes of a table map hold `ColumnFormat.size`, for the types that store it as a plain number.
_SIZE_BYTES = {
    FieldType.FLOAT: 1, FieldType.DOUBLE: 1, FieldType.TIMESTAMP: 1, FieldType.DATETIME: 1, FieldType.TIME: 1,
    FieldType.BLOB: 1, FieldType.COMPRESSED_BLOB: 1, FieldType.VECTOR: 1, FieldType.JSON: 1, FieldType.GEOMETRY: 1,
    FieldType.VARCHAR: 2, FieldType.COMPRESSED_VARCHAR: 2,
}  # fmt: skip
_FIXED_SIZES = {"float": 4, "double": 8, "json": 4}
_BLOB_LENGTH_BYTES = {"tiny": 1, "": 2, "medium": 3, "long": 4}
#: CHAR, ENUM and SET share a type code, which is followed by the real one. These bits of it hold the inverted high
#: bits of the size.
_HIGH_SIZE_BITS = 0x30


class ColumnFormat(NamedTuple):
    """A format determines the layout of a column's values.

    `size` is the most bytes of a CHAR or VARCHAR, the bytes of a FLOAT, DOUBLE, ENUM or SET, the bytes of a BLOB's
    length, the bits of a BIT, the precision of a DECIMAL, or the fractional digits of a time.
    """

    type: FieldType
    size: int = 0
    scale: int = 0

    def __str__(self) -> str:
        name = self.type.name.lower().replace("_", " ")
        match self.type:
            case FieldType.DECIMAL:
                return f"{name}({self.size},{self.scale})"
            case FieldType.CHAR | FieldType.VARCHAR | FieldType.ENUM | FieldType.SET:
                return f"{name}({self.size} bytes)"
            case FieldType.BLOB:
                return f"blob or text({256**self.size - 1} bytes)"
            case FieldType.BIT | FieldType.TIME | FieldType.DATETIME | FieldType.TIMESTAMP:
                return f"{name}({self.size})"
        return name


def choose_format(column_type: ColumnType) -> ColumnFormat:
    """Return the format that MySQL uses for a column of this type."""
    name, length = column_type.name, column_type.length
    match name:
        case "char" | "binary" | "varchar" | "varbinary":
            charset = CHARSETS["binary" if name.endswith("binary") else column_type.charset or "utf8mb4"]
            field_type = FieldType.VARCHAR if name.startswith("var") else FieldType.CHAR
            return ColumnFormat(field_type, (1 if length is None else length) * charset.max_bytes)
        case "decimal":
            return ColumnFormat(FieldType.DECIMAL, length or 10, column_type.scale or 0)
        case "bit":
            return ColumnFormat(FieldType.BIT, length or 1)
        case "enum":
            return ColumnFormat(FieldType.ENUM, 1 if len(column_type.values) <= 0xFF else 2)
        case "set":
            size = count_bitmap_bytes(len(column_type.values))
            return ColumnFormat(FieldType.SET, size if size <= 4 else 8)
        case "time" | "datetime" | "timestamp":
            return ColumnFormat(FieldType[name.upper()], column_type.scale or 0)
    if name.endswith(("blob", "text")):
        return ColumnFormat(FieldType.BLOB, _BLOB_LENGTH_BYTES[name[: -len("blob")]])
    if name in GEOMETRY_TYPES:
        return ColumnFormat(FieldType.GEOMETRY, _BLOB_LENGTH_BYTES["long"])
    return ColumnFormat(FieldType[name.upper()], _FIXED_SIZES.get(name, 0))


def read_format(code: int, metadata: Cursor) -> ColumnFormat:
    field_type = FieldType(code)
    match field_type:
        case FieldType.DECIMAL:
            return ColumnFormat(field_type, *metadata.read(2))
        case FieldType.BIT:
            bits, whole_bytes = metadata.read(2)
            return ColumnFormat(field_type, whole_bytes * 8 + bits)
        case FieldType.CHAR:
            real_code, size = metadata.read(2)
            return ColumnFormat(FieldType(real_code | _HIGH_SIZE_BITS), (~real_code & _HIGH_SIZE_BITS) << 4 | size)
    return ColumnFormat(field_type, metadata.read_int(_SIZE_BYTES.get(field_type, 0)))


def pack_format(column_format: ColumnFormat) -> tuple[int, bytes]:
    """Return the type code and the metadata that a table map has for a format."""
    field_type, size, scale = column_format
    match field_type:
        case FieldType.DECIMAL:
            return field_type, bytes((size, scale))
        case FieldType.BIT:
            return field_type, bytes((size % 8, size // 8))
        case FieldType.CHAR | FieldType.ENUM | FieldType.SET:
            return FieldType.CHAR, bytes((field_type ^ (size >> 4 & _HIGH_SIZE_BITS), size & 0xFF))
    return field_type, size.to_bytes(_SIZE_BYTES.get(field_type, 0), "little")

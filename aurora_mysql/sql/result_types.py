"""Build the column definitions that MySQL 8.0 sends for table columns and expressions."""

from __future__ import annotations

from aurora_mysql.catalog.collations.charsets import CHARSETS, COLLATIONS
from aurora_mysql.catalog.model import Column, ColumnType, Table
from aurora_mysql.catalog.type_names import CHARACTER_TYPES, GEOMETRY_TYPES
from aurora_mysql.catalog.values.converters import TEXT_BYTES
from aurora_mysql.sql.result import ResultColumn
from aurora_mysql.util.memoize import attribute_cache

NOT_NULL, PRI_KEY, UNIQUE_KEY, MULTIPLE_KEY, BLOB = 1, 2, 4, 8, 16
UNSIGNED, ZEROFILL, BINARY, ENUM, AUTO_INCREMENT, TIMESTAMP, SET = 32, 64, 128, 256, 512, 1024, 2048
NO_DEFAULT_VALUE, ON_UPDATE_NOW, PART_KEY, NUM = 4096, 8192, 16384, 32768

BINARY_COLLATION_ID = 63
UTF8_COLLATION_ID = 255
#: Decimals of a floating-point value without a fixed scale.
NOT_FIXED = 31

_TYPE_CODES = {
    "tinyint": 1, "smallint": 2, "int": 3, "float": 4, "double": 5, "timestamp": 7, "bigint": 8, "mediumint": 9,
    "date": 10, "time": 11, "datetime": 12, "year": 13, "bit": 16, "json": 245, "decimal": 246,
    "tinytext": 252, "text": 252, "mediumtext": 252, "longtext": 252,
    "tinyblob": 252, "blob": 252, "mediumblob": 252, "longblob": 252,
    "varchar": 253, "varbinary": 253, "char": 254, "binary": 254, "enum": 254, "set": 254,
    **dict.fromkeys(GEOMETRY_TYPES, 255),
}  # fmt: skip

_WIDTHS = {"tinyint": (4, 3), "smallint": (6, 5), "mediumint": (9, 8), "int": (11, 10), "bigint": (20, 20)}
#: The display lengths of other types: without a declared length, regardless of it, and without fractional seconds.
_DEFAULT_LENGTHS = {"float": 12, "double": 22, "binary": 1, "varbinary": 1}
_FIXED_LENGTHS = {"year": 4, "date": 10, **dict.fromkeys(("json", *GEOMETRY_TYPES), 4294967295)}
_TIME_LENGTHS = {"time": 10, "datetime": 19, "timestamp": 19}
_TYPE_FLAGS = {
    **dict.fromkeys((*_WIDTHS, "decimal", "float", "double"), NUM),
    **dict.fromkeys(("date", *_TIME_LENGTHS, "binary", "varbinary"), BINARY),
    **dict.fromkeys(("tinytext", "text", "mediumtext", "longtext"), BLOB),
    **dict.fromkeys(("tinyblob", "blob", "mediumblob", "longblob", "json", *GEOMETRY_TYPES), BLOB | BINARY),
    "year": NUM | UNSIGNED | ZEROFILL,
    "bit": UNSIGNED,
    "enum": ENUM,
    "set": SET,
}
#: The column type for all values of a type code, where the rest of the definition doesn't matter.
_WIDEST_TYPES = {
    **dict.fromkeys((4, 5), ColumnType("double")),
    **dict.fromkeys((7, 12), ColumnType("datetime", scale=6)),
    **{_TYPE_CODES[name]: ColumnType(name) for name in ("date", "year", "json", "geometry")},
    11: ColumnType("time", scale=6),
    16: ColumnType("bit", length=64),
}


def character_bytes(column_type: ColumnType) -> int:
    """Return the maximum bytes per character of `column_type` when sent to a utf8mb4 client."""
    charset = column_type.charset or "utf8mb4"
    return 4 if charset != "binary" and charset in CHARSETS else 1


def display_length(column_type: ColumnType) -> int:
    """Return the protocol's column length: bytes for strings, characters for other types."""
    name, length, scale = column_type.name, column_type.length, column_type.scale
    if name in _WIDTHS:
        return length if length is not None else _WIDTHS[name][column_type.unsigned]
    if name == "decimal":
        digits = length if length is not None else 10
        return digits + (1 if scale else 0) + (0 if column_type.unsigned else 1)
    if name in _DEFAULT_LENGTHS:
        return length if length is not None else _DEFAULT_LENGTHS[name]
    if name in _FIXED_LENGTHS:
        return _FIXED_LENGTHS[name]
    if name in _TIME_LENGTHS:
        return _TIME_LENGTHS[name] + (scale + 1 if scale else 0)
    if name == "bit":
        return length or 1
    if name in TEXT_BYTES:
        limit = TEXT_BYTES[name]
        return limit if name.endswith("blob") else min(limit * character_bytes(column_type), 4294967295)
    if name == "enum":
        return max(map(len, column_type.values), default=0) * character_bytes(column_type)
    if name == "set":
        return (sum(map(len, column_type.values)) + max(len(column_type.values) - 1, 0)) * character_bytes(column_type)
    return (length if length is not None else 1) * character_bytes(column_type)


def from_type(name: str, column_type: ColumnType) -> ResultColumn:
    """Return the definition of a value of `column_type` that does not come from a table column."""
    kind = column_type.name
    result = ResultColumn(name, _TYPE_CODES[kind], BINARY_COLLATION_ID, display_length(column_type))
    result.members = column_type.values
    result.flags = _TYPE_FLAGS.get(kind, 0)
    if column_type.unsigned:
        result.flags |= UNSIGNED
    if column_type.zerofill:
        result.flags |= ZEROFILL
    if column_type.collation is not None and column_type.collation.endswith("_bin"):
        result.flags |= BINARY
    if kind in CHARACTER_TYPES:
        collation = COLLATIONS.get(column_type.collation or "utf8mb4_0900_ai_ci")
        if collation is None or collation.charset != "binary":
            # Text is sent in the client's character set, which is utf8mb4.
            result.collation_id = UTF8_COLLATION_ID
            result.decimals = NOT_FIXED
    elif kind in ("float", "double"):
        result.decimals = NOT_FIXED if column_type.scale is None else column_type.scale
    elif kind == "decimal" or kind in _TIME_LENGTHS:
        result.decimals = column_type.scale or 0
    return result


@attribute_cache
def _key_flags(table: Table) -> dict[str, int]:
    """Return the flags that a table's indexes give its columns, by lower-case column name."""
    by_name: dict[str, int] = {}
    for index in table.indexes:
        for position, name in enumerate(map(str.lower, index.columns)):
            flags = PART_KEY
            if index.name == "PRIMARY":
                flags |= PRI_KEY
            elif position == 0:
                flags |= UNIQUE_KEY if index.unique and len(index.columns) == 1 else MULTIPLE_KEY
            by_name[name] = by_name.get(name, 0) | flags
    return by_name


def table_column(column: Column, table: Table, *, alias: str = "", name: str = "") -> ResultColumn:
    """Return the definition of a table column, selected as `name` through the table alias `alias`."""
    result = from_type(name or column.name, column.type)
    if column.type.name in CHARACTER_TYPES:
        result.decimals = 0
    flags = result.flags
    if not column.nullable:
        flags |= NOT_NULL
        if column.default is None and not column.auto_increment and not column.generated:
            flags |= NO_DEFAULT_VALUE
    if column.auto_increment:
        flags |= AUTO_INCREMENT
    if column.on_update:
        flags |= ON_UPDATE_NOW | TIMESTAMP
    elif column.type.name == "timestamp" and column.default_is_expr:
        flags |= TIMESTAMP
    result.flags = flags | _key_flags(table).get(column.name.lower(), 0)
    result.org_name = column.name
    result.table = alias or table.name
    result.org_table = table.name
    result.schema = table.database
    return result


def column_type_of(column: ResultColumn) -> ColumnType:
    """Return a column type that can hold the values of a result column, for storing or processing a query's rows."""
    unsigned = bool(column.flags & UNSIGNED)
    code = column.type_code
    if code in (250, 251, 252, 253, 254) and column.collation_id == BINARY_COLLATION_ID:
        return ColumnType("longblob")
    if code in (250, 251, 252, 253, 254, 247, 248):
        return make_string_type()
    if code == 246:
        digits = max(column.length_bytes - (1 if column.decimals else 0) - (0 if unsigned else 1), 1)
        return ColumnType("decimal", min(digits, 65), column.decimals, unsigned)
    if code in (1, 2, 3, 8, 9):
        return ColumnType("bigint", unsigned=unsigned)
    return _WIDEST_TYPES.get(code) or ColumnType("longtext")


def make_string_type(collation: str = "utf8mb4_0900_ai_ci") -> ColumnType:
    """Return the type of an internal column that holds any string. Its length tells it from a table's LONGTEXT."""
    return ColumnType("longtext", TEXT_BYTES["longtext"], charset="utf8mb4", collation=collation)

"""Turns a trimmed select item into its definition on the wire."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.values.string_converters import TEXT_BYTES
from aurora_mysql.sql.result import ResultColumn, Value
from aurora_mysql.sql.result_types import (
    BINARY,
    BLOB,
    ENUM,
    NOT_FIXED,
    SET,
    UNSIGNED,
    UTF8_COLLATION_ID,
    ZEROFILL,
    from_type,
)
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import ResultSource
from aurora_mysql.sql.type_rules.lengths import Lengths, TrimmedItem, get_bytes_per_char
from aurora_mysql.sql.type_rules.types import SqlType

#: A longer expression becomes a TEXT or a BLOB column, as in MySQL.
MAX_VARCHAR_CHARS = 512
INTEGER_TYPES = ("tinyint", "smallint", "mediumint", "int", "bigint")
RANKINGS = ("row_number", "rank", "dense_rank", "ntile")
_MEDIUM_BLOB, _LONG_BLOB, _BLOB, _VAR_STRING, _STRING = 250, 251, 252, 253, 254
#: The length that MySQL announces for a string function's result if it knows no bound.
_UNBOUNDED_WIRE_CHARS = 1 << 24
_MAX_LENGTH = 0xFFFFFFFF


def find_sources(e: TrimmedItem) -> list[ColumnType] | None:
    """Return the declared types of the columns whose values `e` returns, or None if it may return anything else."""
    if e.type.kind == "null":
        return []
    if e.operation == "derived" or e.source is ResultSource.NONE:
        return [e.type.declared] if e.type.declared is not None else None
    sources: list[ColumnType] = []
    for operand in e.args if e.source is ResultSource.ANY_ARGUMENT else e.args[:1]:
        if (found := find_sources(operand)) is None:
            return None
        sources += found
    return sources


def choose_base_type(e: TrimmedItem, t: SqlType) -> ColumnType:
    """Return the type of `e` apart from its length. A choice between integer columns has the widest one's type."""
    sources = find_sources(e) if t.kind in ("int", "uint") and e.operation != "derived" else None
    is_unsigned = t.kind == "uint"
    if not sources or not all(s.name in INTEGER_TYPES and s.unsigned == is_unsigned for s in sources):
        return types.result_type(t)
    if t.declared is not None and t.declared.zerofill:
        return t.declared
    name = max((s.name for s in sources), key=INTEGER_TYPES.index)
    if e.operation in ("first_value", "last_value", "nth_value"):
        name = "bigint" if name in ("int", "bigint") else "int"
    return ColumnType(name, unsigned=is_unsigned)


def define_column(name: str, e: TrimmedItem, t: SqlType, lengths: Lengths) -> ResultColumn:
    """Return the wire definition of a column of type `t` that `e` computes."""
    column = from_type(name, choose_base_type(e, t))
    if column.type_code in (_BLOB, _VAR_STRING, _STRING) and t.kind != "null":
        _set_string_length(column, e, t, lengths)
    elif t.kind == "json":
        if e.operation != "union":
            column.collation_id, column.length_bytes, column.decimals = UTF8_COLLATION_ID, _MAX_LENGTH - 3, NOT_FIXED
            column.flags &= ~BLOB
    elif t.temporal:
        if e.operation in ("min", "max") or e.is_choice:
            column.collation_id, column.length_bytes = UTF8_COLLATION_ID, 4 * column.length_bytes
            column.flags &= ~BINARY
    elif t.numeric and t.kind != "bit" and not column.flags & ZEROFILL:
        column.length_bytes = lengths.chars(e)
        if e.operation in RANKINGS:
            column.flags |= UNSIGNED
    return column


def _set_string_length(column: ResultColumn, e: TrimmedItem, t: SqlType, lengths: Lengths) -> None:
    chars, width = lengths.chars(e), 4 if t.kind == "string" else 1
    size_bytes = chars * get_bytes_per_char(t)
    column.decimals = 0 if e.operation == "literal" and t.kind == "binary" else NOT_FIXED
    if column.decimals == 0:
        column.flags |= UNSIGNED
    if e.operation != "union":
        column.flags &= ~BLOB
    if e.operation.startswith("json"):
        column.flags |= BINARY
    if e.operation == "group_concat" and chars > MAX_VARCHAR_CHARS:
        column.type_code, column.length_bytes = _LONG_BLOB, min(size_bytes * width, _MAX_LENGTH)
    elif size_bytes > TEXT_BYTES["text"] or column.type_code == _BLOB:
        if e.source is not ResultSource.NONE or t.declared is not None:
            column.type_code = _BLOB
        else:
            column.type_code = _MEDIUM_BLOB if size_bytes <= TEXT_BYTES["mediumtext"] else _LONG_BLOB
            if not e.operation.startswith("json"):
                size_bytes = min(chars, _UNBOUNDED_WIRE_CHARS) * get_bytes_per_char(t)
        column.length_bytes = min(size_bytes * width, _MAX_LENGTH)
    else:
        column.length_bytes = chars * width
        if e.shifts_date:
            column.type_code = _STRING
        elif not column.flags & (ENUM | SET) and t.declared is None:
            sources = find_sources(e)
            is_fixed = sources and all(source.name in ("char", "binary") for source in sources)
            column.type_code = _STRING if is_fixed else _VAR_STRING


@dataclass(frozen=True, slots=True)
class ItemSizer:
    """The `ColumnSizer` of a column of type `type` that `e` computes."""

    e: TrimmedItem
    type: SqlType
    param_indexes: frozenset[int]

    def list_read_values(self, values: Sequence[Value]) -> set[int]:
        lengths = Lengths(values)
        define_column("", self.e, self.type, lengths)
        return lengths.value_params

    def resize(self, column: ResultColumn, values: Sequence[Value]) -> ResultColumn:
        sized = define_column("", self.e, self.type, Lengths(values))
        if (sized.type_code, sized.length_bytes) == (column.type_code, column.length_bytes):
            return column
        return replace(column, type_code=sized.type_code, length_bytes=sized.length_bytes)

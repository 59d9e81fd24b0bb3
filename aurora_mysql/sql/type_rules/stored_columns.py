"""Chooses the definition of the column that CREATE TABLE ... SELECT or a view makes for an expression."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from aurora_mysql.catalog.collations.charsets import CHARSETS, NON_UTF8_CODECS
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.values.string_converters import TEXT_BYTES
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import CONNECTION_COLLATION
from aurora_mysql.sql.type_rules.column_rules import ResultCharset
from aurora_mysql.sql.type_rules.lengths import Lengths, TrimmedItem, get_bytes_per_char
from aurora_mysql.sql.type_rules.result_columns import (
    INTEGER_TYPES,
    MAX_VARCHAR_CHARS,
    RANKINGS,
    choose_base_type,
    find_sources,
)
from aurora_mysql.sql.type_rules.types import SqlType

#: A longer integer becomes a BIGINT column. A function's result in a table may be one character longer.
_MAX_INT_CHARS = 9
_ZERO_VALUES = {
    "date": "0000-00-00", "time": "00:00:00", "datetime": "0000-00-00 00:00:00", "timestamp": "0000-00-00 00:00:00",
    "char": "", "varchar": "", "binary": "", "varbinary": "",
}  # fmt: skip


def choose_column_type(e: TrimmedItem, t: SqlType, connection: str, *, is_view: bool) -> ColumnType:
    """Return the column type for the values of `e`. `connection` is the collation of its literals."""
    if (variable := _find_variable_type(e, t, connection)) is not None:
        return variable
    if t.kind == "null":
        return ColumnType("binary", 0)
    if t.kind in ("int", "uint", "bool"):
        return _choose_integer_type(e, t, is_view=is_view)
    if e.operation == "union" and t.kind == "string" and t.declared is not None and t.declared.name == "text":
        return _choose_string_type(e, t, connection)  # MySQL takes its bytes for characters.
    if t.declared is not None and t.declared.name in ("varchar", "varbinary") and _exceeds_row(t):
        return _choose_string_type(e, t, connection)  # a stored function may return one
    if (kept := t.declared or _find_common_type(e, t)) is not None:
        return kept
    if t.kind in ("string", "binary"):
        return _choose_string_type(e, t, connection)
    if t.kind == "decimal" and e.operation in ("floor", "ceiling") and Lengths().precision(e) <= types.SIGNED_DIGITS:
        return ColumnType("bigint")
    # In a table, more digits would need the slow representation of wide decimals.
    if t.kind == "decimal" and ((precision := Lengths().precision(e)) <= types.MAX_DIGITS or is_view):
        return ColumnType("decimal", precision, t.decimals)
    return types.result_type(t)


def _exceeds_row(t: SqlType) -> bool:
    return Lengths().chars(TrimmedItem("column", t)) * get_bytes_per_char(t) > TEXT_BYTES["text"]


def _find_variable_type(e: TrimmedItem, t: SqlType, connection: str) -> ColumnType | None:
    """Return the type for a user, system or program variable, unless the rules for expressions apply."""
    if e.operation == "program_variable" and (declared := t.declared) is not None:
        if declared.name in INTEGER_TYPES:
            return ColumnType("bigint" if declared.name in ("int", "bigint") else "int", unsigned=declared.unsigned)
        is_string = t.kind in ("string", "binary") and not t.is_geometry
        return _choose_string_type(TrimmedItem("column", t), t, connection) if is_string else declared
    if e.operation == "sessionparameter" and t.kind == "double" and t.scale:
        return ColumnType("double", 22, t.scale)
    operations = {one.operation for one in (e.args if e.operation == "union" else (e,))}
    if not operations & {"parameter", "unset_variable"}:
        return None
    if t.kind == "string" or operations == {"unset_variable"}:
        collation = t.collation or CHARSETS[t.literal_charset or "utf8mb4"].default_collation
        is_long = "parameter" in operations or Lengths().chars(e) > TEXT_BYTES["text"] // 4
        return ColumnType("longtext" if is_long else "text", charset=collation.partition("_")[0], collation=collation)
    if e.operation == "union":
        return None
    if t.temporal:
        return ColumnType("longtext", charset="latin1", collation="latin1_swedish_ci")
    if t.kind == "decimal" and t.precision - t.scale <= 35:
        return ColumnType("decimal", 65, 30)
    return ColumnType("longblob") if t.kind in ("null", "binary") else None


def _find_common_type(e: TrimmedItem, t: SqlType) -> ColumnType | None:
    """Return a column's type if `e` only chooses among the values of such columns, and MySQL keeps the type."""
    if not (sources := find_sources(e)):
        return None
    first = sources[0]
    if t.kind == "datetime" and all(source.name == "timestamp" for source in sources):
        return ColumnType("timestamp", scale=t.scale or None)
    if t.kind == "double" and all(source.name == "double" and source.length for source in sources):
        scale = max(source.scale or 0 for source in sources)
        digits = max((source.length or 0) - (source.scale or 0) for source in sources) + scale
        return ColumnType("double", digits, scale) if digits <= 255 and e.operation in ("union", "ifnull") else None
    if t.kind in ("decimal", "float") and all(source == first for source in sources):
        return replace(first, zerofill=False)
    is_kept = len(sources) == 1 and e.operation in ("min", "max", "union") and t.collation in (None, first.collation)
    return first if is_kept and first.name in ("enum", "set", "char") else None


def _choose_integer_type(e: TrimmedItem, t: SqlType, *, is_view: bool) -> ColumnType:
    if e.operation == "union" and len(e.args) == 1 and e.args[0].operation == "literal":  # VALUES with one row
        e = e.args[0]
    name, sources = e.operation, find_sources(e)
    bigint = ColumnType("bigint", unsigned=t.kind == "uint" or name in RANKINGS)
    if sources and all(source.name == "year" for source in sources):
        return sources[0]
    if name == "union" or (name == "ifnull" and (sources or not is_view)):
        return (t.declared if sources else None) or _merge_integer_types(sources or ()) or bigint
    if t.declared is not None and name != "subquery":
        return t.declared
    if name in ("min", "max"):
        return choose_base_type(e, t)
    if name == "derived" and e.args[0].operation == "union" and e.args[0].type.kind == t.kind:
        return _choose_integer_type(e.args[0], t, is_view=is_view)
    is_function = not is_view and name not in ("literal", "subquery", "derived")
    if Lengths().chars(e) <= _MAX_INT_CHARS + is_function or t.precision == 1:
        return replace(bigint, name="int")
    return choose_base_type(e, t) if is_function and name not in RANKINGS else bigint


def _merge_integer_types(sources: Sequence[ColumnType]) -> ColumnType | None:
    """Return the smallest integer type that holds the values of all `sources`, if there is one."""
    if not sources or not all(source.name in INTEGER_TYPES for source in sources):
        return None
    is_unsigned = all(source.unsigned for source in sources)
    rank = max(INTEGER_TYPES.index(source.name) + (source.unsigned != is_unsigned) for source in sources)
    return ColumnType(INTEGER_TYPES[rank], unsigned=is_unsigned) if rank < len(INTEGER_TYPES) else None


def _choose_string_type(e: TrimmedItem, t: SqlType, connection: str) -> ColumnType:
    is_ascii = all(isinstance(one.value, str) and one.value.isascii() for one in _list_inputs(e))
    chars = (Lengths(None, connection.partition("_")[0]) if is_ascii else Lengths()).chars(e)
    if e.is_choice and any(source.name in TEXT_BYTES for source in find_sources(e) or ()):
        chars = types.UNBOUNDED_CHARS
    result, base, width = ColumnType("varbinary"), "blob", 1
    if t.kind == "string" and not (e.rules.charset is ResultCharset.FIRST and e.args[0].type.kind == "null"):
        collation = t.collation or _choose_collation(e, t, connection)
        charset = collation.partition("_")[0]
        result = ColumnType("varchar", charset=charset, collation=collation)
        base, width = "text", CHARSETS[charset].max_bytes
    if chars <= MAX_VARCHAR_CHARS:
        return replace(result, name=result.name if chars else result.name.removeprefix("var"), length=chars)
    prefix = next((size for size in ("", "medium") if chars * width <= TEXT_BYTES[size + base]), "long")
    return replace(result, name=prefix + base)


def _choose_collation(e: TrimmedItem, t: SqlType, connection: str) -> str:
    """Return the collation of a string that has none from a column, unless its character set could lose a value."""
    if e.rules.charset is ResultCharset.SYSTEM:
        return "utf8mb3_general_ci"
    own = connection.partition("_")[0]
    charset = t.literal_charset or own
    inputs = _list_inputs(e, skipped=ResultCharset.ASCII)
    if charset != "utf8mb4" and (charset == "binary" or not all(_fits(one, charset) for one in inputs)):
        return CONNECTION_COLLATION
    return connection if charset == own and e.operation != "introducer" else CHARSETS[charset].default_collation


def _list_inputs(e: TrimmedItem, skipped: ResultCharset | None = None) -> Iterator[TrimmedItem]:
    """Yield the strings from which `e` is computed, except below functions with the rule `skipped`."""
    pending, seen = [e], {e}
    while pending:
        if (item := pending.pop()).type.textual and item.rules.charset is not skipped:
            if not item.args or item.type.collation or item.type.kind != "string":
                yield item
            pending += [operand for operand in item.args if operand not in seen]
            seen.update(item.args)


def _fits(e: TrimmedItem, charset: str) -> bool:
    if not isinstance(text := e.value, str):
        return False
    if (codec := NON_UTF8_CODECS.get(charset)) is None:
        return all(character <= "\uffff" for character in text)
    return text.encode(codec, "replace").decode(codec, "replace") == text


def format_zero_value(column_type: ColumnType) -> str | None:
    """Return the default of a NOT NULL column that is made for an expression, or None if its type has none."""
    fraction = "." + "0" * column_type.scale if column_type.scale else ""
    if column_type.name in _ZERO_VALUES:
        return f"'{_ZERO_VALUES[column_type.name]}{fraction}'"
    return "0" + fraction if types.from_column_type(column_type).numeric else None

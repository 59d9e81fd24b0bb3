"""The hidden column of a multi-valued key part, ``CAST(expression AS type ARRAY)``.

The column is a JSON column whose `ColumnType.values` names the element type, with that type's length and scale. It
holds the sorted, distinct elements: integers as numbers and other values as strings.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from decimal import Decimal, InvalidOperation

from aurora_mysql.catalog.model import FUNCTIONAL_PREFIX, Column, ColumnType
from aurora_mysql.catalog.values.conversion_errors import Converter, Warn
from aurora_mysql.catalog.values.json_format import JsonError, dump_json, parse_json
from aurora_mysql.catalog.values.json_tags import strip_tags
from aurora_mysql.catalog.values.text_format import to_text
from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.core.programs.opcodes import ElementType
from aurora_mysql.errors import ER, MySQLError, mysql_error, unsupported

#: The column type that converts the elements of each type of CAST.
ELEMENT_TYPES = {
    "signed": ColumnType("bigint"),
    "unsigned": ColumnType("bigint", unsigned=True),
    "decimal": ColumnType("decimal"),
    "char": ColumnType("varchar", charset="utf8mb4", collation="utf8mb4_0900_bin"),
    "binary": ColumnType("varbinary"),
    "date": ColumnType("date"),
    "datetime": ColumnType("datetime"),
    "time": ColumnType("time"),
}
#: The errors of a functional index for those of a column: out of range, and too long.
_INDEX_ERRORS = {
    ER.WARN_DATA_OUT_OF_RANGE: ER.WARN_DATA_OUT_OF_RANGE_FUNCTIONAL_INDEX,
    ER.DATA_TOO_LONG: ER.FUNCTIONAL_INDEX_DATA_IS_TOO_LONG,
}


def is_multi_valued(column_type: ColumnType) -> bool:
    return column_type.name == "json" and bool(column_type.values)


def element_column(column: Column) -> Column:
    """Return a column that could store one element of the multi-valued `column`."""
    array = column.type
    return Column(column.name, replace(ELEMENT_TYPES[array.values[0]], length=array.length, scale=array.scale))


def element_type_text(array: ColumnType) -> str:
    """Return the element type as SHOW CREATE TABLE prints it."""
    sizes = ", ".join(str(size) for size in (array.length, array.scale) if size is not None)
    return f"{array.values[0]}({sizes})" if sizes else array.values[0]


def describe_element_type(array: ColumnType) -> ElementType:
    """Return the `ElementType` of `core/native/src/inverted/elements.rs`."""
    kind = array.values[0]
    if kind == "char":
        return {"char": array.length or 1}
    return "signed" if kind == "signed" else "unsigned" if kind == "unsigned" else "other"


def multi_valued_search_converter(column: Column, convert_element: Converter) -> Callable[[str], str]:
    """Return a function that lists those elements of a document that `column` could store. It raises JsonError."""
    to_element = _make_element_converter(column, convert_element)

    def list_storable(item: JsonNode) -> list[int | str]:
        try:
            return [to_element(item, 1, lambda *_: None)]
        except MySQLError:
            return []  # no row has it

    def convert(text: str) -> str:
        items = document if isinstance(document := parse_json(text), list) else [document]
        return dump_json([element for item in items for element in list_storable(item)])

    return convert


def _get_index_name(column: Column) -> str:
    return column.name.removeprefix(FUNCTIONAL_PREFIX).rsplit("!", 2)[0]


def _make_element_converter(column: Column, convert_element: Converter) -> Callable[[JsonNode, int, Warn], int | str]:
    index, kind = _get_index_name(column), column.type.values[0]

    def to_element(item: JsonNode, row: int, warn: Warn) -> int | str:
        if isinstance(item, dict | list):
            raise mysql_error(ER.WRONG_MVI_VALUE, index)
        if item is None:
            raise mysql_error(ER.INVALID_JSON_VALUE_FOR_FUNC_INDEX, index)
        if kind in ("signed", "unsigned", "decimal"):
            value: Decimal | str = _to_number(item, index)
        else:
            value = str(item) if isinstance(item, str) else strip_tags(dump_json(item))
        try:
            stored = convert_element(
                value,
                row,
                lambda level, *_: warn(
                    level,
                    ER.WARN_DATA_TRUNCATED_FUNCTIONAL_INDEX,
                    mysql_error(ER.WARN_DATA_TRUNCATED_FUNCTIONAL_INDEX, index, row).message,
                ),
            )
        except MySQLError as error:
            errno = _INDEX_ERRORS.get(error.errno, ER.WARN_DATA_TRUNCATED_FUNCTIONAL_INDEX)
            raise (
                mysql_error(errno, index)
                if errno == ER.FUNCTIONAL_INDEX_DATA_IS_TOO_LONG
                else mysql_error(errno, index, row)
            ) from None
        return stored if isinstance(stored, int) else to_text(stored)

    return to_element


def multi_valued_converter(column: Column, convert_element: Converter) -> Converter:
    """Return the converter for a document. `convert_element` is the strict converter of :func:`element_column`.

    The converter raises 3141, 3751, 3752, 3903, 3904, 3907, 3908 or 1235, also without strict mode.
    """
    to_element = _make_element_converter(column, convert_element)

    def convert(value: object, row: int, warn: Warn) -> str | None:
        if value is None:
            return None
        try:
            document = parse_json(to_text(value))
        except JsonError as error:
            raise mysql_error(
                ER.INVALID_JSON_TEXT_IN_PARAM, 1, "cast_as_array", error.reason, error.position, ""
            ) from None
        if isinstance(document, dict):
            raise unsupported("CAST-ing JSON OBJECT type to array")
        items = document if isinstance(document, list) else [document]
        return dump_json(sorted({to_element(item, row, warn) for item in items}))

    return convert


def _to_number(item: JsonNode, index: str) -> Decimal:
    try:
        number = Decimal(int(item) if isinstance(item, bool) else str(item))
    except InvalidOperation:
        raise mysql_error(ER.INVALID_JSON_VALUE_FOR_FUNC_INDEX, index) from None
    if not number.is_finite():
        raise mysql_error(ER.INVALID_JSON_VALUE_FOR_FUNC_INDEX, index)
    if isinstance(item, float) and abs(item) >= 2**64:
        raise mysql_error(ER.JSON_VALUE_OUT_OF_RANGE_FOR_FUNC_INDEX, index)
    return number

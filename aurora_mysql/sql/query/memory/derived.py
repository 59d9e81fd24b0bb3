"""Computes sort keys, DISTINCT keys and aggregates for the rows of a row store read."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from decimal import Context, Decimal
from functools import reduce
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.collations.keys import get_ascii_key_table, list_collation_keys, pads_space
from aurora_mysql.catalog.collations.sort_keys import get_sorter, sort_keys
from aurora_mysql.catalog.collations.unicode.collator import NO_BYTE
from aurora_mysql.catalog.duckdb_schema import needs_collation_key
from aurora_mysql.catalog.model import Column, ColumnType, Table
from aurora_mysql.catalog.values.wide_decimal import is_wide
from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.core._native import RowEncoder, Rows
from aurora_mysql.engine.keys import INTEGER_TYPES
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.expressions.expression import CONNECTION_COLLATION
from aurora_mysql.sql.expressions.types import SqlType
from aurora_mysql.sql.result import Value

_TEXTS = frozenset(("char", "varchar", "tinytext", "text", "mediumtext", "longtext"))
_SORTABLE = INTEGER_TYPES | _TEXTS | {"decimal", "date", "datetime", "timestamp"}

#: Computes one value for each row.
Derive = Callable[[Sequence[Row]], Sequence[Any]]
#: A column, and where its value stands in a row.
Place = tuple[Column, int]
#: The column that a node is, if its value in memory is what a client gets.
PlaceOf = Callable[[exp.Expression], Place | None]

_EXACT = Context(prec=76)


def is_sortable(column: Column) -> bool:
    """Its Python values sort and compare as MySQL's do, given a collation key for text."""
    return column.type.name in _SORTABLE and not is_wide(column.type)


_TYPES = {"bool": "bigint", "int": "bigint", "uint": "bigint", "double": "double", "date": "date"}


def column_type_of(t: SqlType, collation: str) -> ColumnType | None:
    """The type of a derived table's column that is computed; None for those that a column could not tell. `collation`
    is the connection's."""
    if t.display_scale is not None or t.conflict or (t.kind == "double" and t.scale):
        return None
    if t.is_year or (t.declared is not None and t.declared.zerofill):
        return t.declared
    if t.kind == "string" and (t.declared is None or t.declared.name not in ("enum", "set")):
        return ColumnType("varchar", length=255, collation=t.collation or collation)
    if t.kind == "decimal":
        return ColumnType("decimal", length=t.precision, scale=t.scale)
    if t.kind == "datetime":
        return ColumnType("datetime", scale=t.scale)
    return ColumnType(_TYPES[t.kind], unsigned=t.kind == "uint") if t.kind in _TYPES else None


@dataclass(frozen=True, slots=True)
class Fold:
    """An aggregate: `values` of the rows, then one value of these."""

    values: Derive
    reduce: Callable[[Sequence[Any]], Value]


def fold(node: exp.Expression, place_of: PlaceOf) -> Fold | None:
    """COUNT(*), COUNT(DISTINCT column); COUNT, SUM, MIN and MAX of an integer or decimal column."""
    if isinstance(node, exp.Count) and isinstance(node.this, exp.Star) and not node.expressions:
        return Fold(_everything, len)
    if isinstance(node, exp.Anonymous):  # our dialect leaves SUM to the translator
        name, arguments = str(node.this).upper(), node.expressions
    elif isinstance(node, exp.Count | exp.Sum | exp.Min | exp.Max) and not node.expressions:
        name, arguments = node.key.upper(), [node.this]
    else:
        return None
    if name not in ("COUNT", "SUM", "MIN", "MAX") or len(arguments) != 1:
        return None
    if isinstance(arguments[0], exp.Distinct):
        return _distinct_count(name, arguments[0], place_of)
    place = place_of(arguments[0])
    if place is None:
        return None
    column, position = place
    kind = column.type.name
    if kind not in INTEGER_TYPES and (kind != "decimal" or is_wide(column.type)):
        return None
    reduce_ = _REDUCE_DECIMALS[name] if kind == "decimal" else _REDUCE[name]
    if column.nullable:
        return Fold(_values(position), lambda numbers: reduce_([n for n in numbers if n is not None]))
    return Fold(_values(position), reduce_)


def _distinct_count(name: str, node: exp.Distinct, place_of: PlaceOf) -> Fold | None:
    place = place_of(node.expressions[0]) if name == "COUNT" and len(node.expressions) == 1 else None
    if place is None or node.args.get("on") or not is_sortable(place[0]):
        return None
    return Fold(row_keys_of([place]), lambda keys: len({key for key in keys if key[0] is not None}))


_REDUCE: dict[str, Callable[[Sequence[Any]], Value]] = {
    "COUNT": len,
    "SUM": lambda numbers: Decimal(sum(numbers)) if numbers else None,
    "MIN": lambda numbers: min(numbers, default=None),
    "MAX": lambda numbers: max(numbers, default=None),
}
_REDUCE_DECIMALS = _REDUCE | {"SUM": lambda numbers: reduce(_EXACT.add, numbers) if numbers else None}


def each(encode: Callable[[Row], Any]) -> Derive:
    """Return a function that applies `encode` to every row."""
    if isinstance(encode, RowEncoder):
        return encode.encode_all

    def encode_rows(rows: Sequence[Row]) -> Sequence[Any]:
        return list(map(encode, rows))

    return encode_rows


def take_rows(rows: Sequence[Row], numbers: Sequence[int]) -> Sequence[Row]:
    return rows.take(numbers) if type(rows) is Rows else [rows[number] for number in numbers]


def _read_column(rows: Sequence[Row], position: int) -> list[Any]:
    return rows.column(position) if type(rows) is Rows else [row[position] for row in rows]


def _translate_ascii(rows: Sequence[Row], position: int, table: bytes | None, collation: str) -> list[bytes] | None:
    """Compute the keys of a column natively, if the rows are still encoded and `table` covers all its values."""
    if table is None or type(rows) is not Rows:
        return None
    return rows.translate_column(position, table, NO_BYTE, pads_space(collation))


def _read_equality_keys(rows: Sequence[Row], position: int, collation: str | None) -> Sequence[Any]:
    if collation is None:
        return _read_column(rows, position)
    keys = _translate_ascii(rows, position, get_ascii_key_table(collation), collation)
    return keys or list_collation_keys(_read_column(rows, position), collation)


def _everything(rows: Sequence[Row]) -> Sequence[Any]:
    return rows


def _values(position: int) -> Derive:
    """The values of a column."""

    def values(rows: Sequence[Row]) -> Sequence[Any]:
        return _read_column(rows, position)

    return values


def picker(positions: Sequence[int]) -> Derive:
    """The values at `positions` of every row."""

    def pick(rows: Sequence[Row]) -> Sequence[Any]:
        return [tuple([row[at] for at in positions]) for row in rows]

    return pick


def sort_keys_of(place: Place) -> Derive:
    """What rows sort by in a column: NULL first, text by its collation."""
    column, position = place
    kind = column.type.name
    collation = (column.type.collation or CONNECTION_COLLATION) if kind in _TEXTS else None
    return _sort_keys(position, collation, column.nullable, kind in ("date", "datetime", "timestamp"))


def _sort_keys(position: int, collation: str | None, nullable: bool, temporal: bool) -> Derive:
    def keys(rows: Sequence[Row]) -> Sequence[Any]:
        sorter = None if collation is None else get_sorter(collation)
        if (
            collation
            and sorter
            and (ascii_keys := _translate_ascii(rows, position, sorter.ascii_sort_table, collation))
        ):
            return ascii_keys
        values: Sequence[Any] = _read_column(rows, position)
        if collation is not None:
            values = sort_keys(values, collation)
        elif temporal:  # zero dates compare with others by their text
            values = [None if value is None else _instant_text(value) for value in values]
        return [(value is not None, value) for value in values] if nullable else values

    return keys


def make_key_sorter(table: Table) -> Callable[[Sequence[Row]], Sequence[Row]] | None:
    """Return a function that sorts rows by primary key as MySQL does, or None if the row store already does.

    The row store orders strings by their equality keys, ENUMs by their text, and some zero dates after all others.
    """
    places = [(table.columns[at], at) for at in table.key_positions]
    if all(column.type.name in INTEGER_TYPES | {"binary", "varbinary"} for column, _ in places):
        return None
    parts = [_enum_numbers(place) if place[0].type.name == "enum" else sort_keys_of(place) for place in places]

    def sort(rows: Sequence[Row]) -> Sequence[Row]:
        if len(rows) < 2:
            return rows
        keys = list(zip(*[part(rows) for part in parts], strict=True))
        return take_rows(rows, sorted(range(len(rows)), key=keys.__getitem__))

    return sort


def _enum_numbers(place: Place) -> Derive:
    numbers = {text: number for number, text in enumerate(place[0].type.values, 1)}
    return lambda rows: [numbers.get(text, 0) for text in _read_column(rows, place[1])]


def _instant_text(value: Any) -> str:
    if isinstance(value, dt.datetime):
        return value.isoformat(sep=" ", timespec="microseconds")
    text: str = value.text(6) if isinstance(value, ZeroDate) else value.isoformat()
    return text


def row_keys_of(places: Sequence[Place]) -> Derive:
    """What DISTINCT compares."""
    collations = [column.type.collation or "" if needs_collation_key(column) else None for column, _ in places]
    return _row_keys(tuple(zip([position for _, position in places], collations, strict=True)))


def _row_keys(parts: tuple[tuple[int, str | None], ...]) -> Derive:
    def keys(rows: Sequence[Row]) -> Sequence[Any]:
        columns = [_read_equality_keys(rows, at, collation) for at, collation in parts]
        return list(zip(*columns, strict=True))

    return keys

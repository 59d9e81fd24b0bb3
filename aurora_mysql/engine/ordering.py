"""Describes to the core how the values of a column are encoded and ordered."""

from __future__ import annotations

from functools import cache
from typing import Any

from aurora_mysql.catalog.collations.keys import (
    collation_key,
    find_collator,
    get_ascii_key_table,
    has_plain_ascii,
    is_binary_collation,
    pads_space,
)
from aurora_mysql.catalog.collations.latin1 import LATIN1
from aurora_mysql.catalog.collations.legacy.table_collation import TableCollation
from aurora_mysql.catalog.collations.sort_keys import get_sorter
from aurora_mysql.catalog.collations.unicode.collator import Collator
from aurora_mysql.catalog.collations.unicode.tables import WeightTable
from aurora_mysql.catalog.duckdb_schema import duckdb_type
from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.type_names import CHARACTER_TYPES
from aurora_mysql.core import _native

_KINDS = {
    "BIGINT": "int", "UBIGINT": "unsigned", "FLOAT": "float", "DOUBLE": "float", "VARCHAR": "text", "BLOB": "bytes",
    "DECIMAL": "decimal", "BIGNUM": "decimal", "DATE": "date", "TIMESTAMP": "datetime", "INTERVAL": "time",
}  # fmt: skip
#: The largest byte in the UTF-8 of the strings that the core accepts for a character set. For others it accepts ASCII.
MAX_BYTES = {"utf8mb4": 0xFF, "utf8mb3": 0xEF, "latin1": 0x7F, "ascii": 0x7F}


def get_kind(column: Column) -> str:
    """Return the core's name for the type in which a column is stored."""
    return _KINDS[duckdb_type(column.type).partition("(")[0]]


def find_sort_collation(column: Column) -> _native.Collation | None:
    return load_collation(column.type.collation or "binary") if column.type.name in CHARACTER_TYPES else None


@cache
def load_collation(name: str) -> _native.Collation:
    """Return the core's form of a collation. Its equality keys are those of the current version."""
    sorter = get_sorter(name)
    order: Any
    if sorter is None:
        order = None
    elif isinstance(sorter, Collator):
        order = _load_weights(sorter.table), sorter.pads, sorter.has_plain_ascii
    elif isinstance(sorter, TableCollation):
        order = sorter.describe()
    else:
        order = {character: sorter.sort_key(character).decode() for character in _list_latin1()}
    if isinstance(sorter, TableCollation) or find_collator(name) is not None:
        equality = order
    elif is_binary_collation(name):
        equality = None
    else:
        # The digit keeps a space from being removed as padding.
        equality = {character: collation_key(character + "0", name)[:-1] for character in _list_latin1()}
    return _native.Collation(
        pads_space(name),
        MAX_BYTES.get(name.partition("_")[0], 0x7F),
        (equality, get_ascii_key_table(name) if has_plain_ascii(name) else None),
        (order, None if sorter is None else sorter.ascii_sort_table),
    )


@cache
def _load_weights(table: WeightTable) -> _native.WeightTable:
    return _native.WeightTable(None if table.base is None else _load_weights(table.base), *table.describe())


def _list_latin1() -> str:
    return bytes(range(256)).decode(LATIN1)

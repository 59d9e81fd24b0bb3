"""Choose the MySQL types of a table's columns so that its keys and its rows stay within MySQL's limits.

A string column without a fitting length becomes a VARCHAR or VARBINARY when it joins a primary or foreign key. As in
PostgreSQL, the limit then applies to each value, and MySQL's replicas and dumps get a definition that they accept.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace

from aurora_mysql.catalog.model import ColumnType

MAX_KEY_BYTES = 3072
#: MySQL allows 65,535 bytes. The rest is for the columns that are not strings.
_MAX_ROW_STRING_BYTES = 56_000
_CHAR_BYTES = {"utf8mb4": 4, "utf8mb3": 3, "latin1": 1, "ascii": 1, None: 1}
_FIXED_BYTES = {"decimal": 30, "int": 4}
_UNBOUNDED = 1 << 32


def _get_char_bytes(column_type: ColumnType) -> int:
    return _CHAR_BYTES.get(column_type.charset, 4)


def _measure_bytes(column_type: ColumnType) -> int:
    if column_type.name.endswith(("text", "blob")):
        return _UNBOUNDED
    if column_type.name.endswith(("char", "binary")):
        return (column_type.length or 1) * _get_char_bytes(column_type)
    return _FIXED_BYTES.get(column_type.name, 8)


def is_too_long(types: Iterable[ColumnType]) -> bool:
    return sum(map(_measure_bytes, types)) > MAX_KEY_BYTES


def fit_keys(types: dict[int, ColumnType], keys: Iterable[Sequence[int]]) -> None:
    """Shorten the longest columns of each key to equal shares of what the others leave."""
    for key in keys:
        numbers, spare_bytes = sorted(set(key), key=lambda number: _measure_bytes(types[number])), MAX_KEY_BYTES
        for at, number in enumerate(numbers):
            old, share_bytes = types[number], spare_bytes // (len(numbers) - at)
            if _measure_bytes(old) > share_bytes and old.name != "char":
                name = "varbinary" if old.charset is None else "varchar"
                types[number] = replace(old, name=name, length=share_bytes // _get_char_bytes(old))
            spare_bytes -= _measure_bytes(types[number])


def fit_row(types: dict[int, ColumnType], movable: Collection[int]) -> None:
    """Turn the longest of the `movable` VARCHAR columns into LONGTEXT, which doesn't count towards a row's size."""
    sizes = {number: size for number, one in types.items() if (size := _measure_bytes(one)) != _UNBOUNDED}
    total_bytes = sum(sizes.values())
    for number in sorted((n for n in movable if types[n].name == "varchar"), key=sizes.__getitem__, reverse=True):
        if total_bytes > _MAX_ROW_STRING_BYTES:
            types[number], total_bytes = (
                replace(types[number], name="longtext", length=None),
                total_bytes - sizes[number],
            )

"""Maps a table definition to the native store's columns and indexes, and converts rows to that layout.

The equality keys of strings depend on the version of a table's keys. They are therefore passed as derived values after
a row's own. The store computes sort keys itself.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from itertools import takewhile
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.catalog.collations.keys import get_keys_version, has_version_3, strip_version_3
from aurora_mysql.catalog.collations.legacy.definitions import LATIN1_ORDERS
from aurora_mysql.catalog.duckdb_schema import collation_key_columns, key_collation, needs_collation_key, quote
from aurora_mysql.catalog.model import COLLATION_KEY_PREFIX, Column, Index, Table
from aurora_mysql.catalog.values.wide_decimal import from_bignum, is_wide
from aurora_mysql.core._native import Collation, Projection, Rows
from aurora_mysql.engine.inverted_indexes import Inversion, find_inversion
from aurora_mysql.engine.keys import HASHED_TYPES, TableKeys, project_normalized
from aurora_mysql.engine.ordering import find_sort_collation, get_kind, load_collation
from aurora_mysql.engine.rows.arrow_rows import arrow_type, collation_keys
from aurora_mysql.redo.record import Row

#: Columns, by their positions in the row.
Positions = tuple[int, ...]
#: The columns of a stored index, each with the collation by whose sort keys it is ordered, if any.
Parts = tuple[tuple[int, Collation | None], ...]
#: Rows for the native store: their number, and the buffers of each column.
Batch = tuple[int, list[tuple[bytes, bytes, bytes]]]

_BUFFER_TYPES = {
    "int": pa.int64(), "unsigned": pa.uint64(), "float": pa.float64(), "text": pa.large_string(),
    "bytes": pa.large_binary(), "decimal": pa.large_string(), "date": pa.date32(), "datetime": pa.timestamp("us"),
    "time": pa.int64(),
}  # fmt: skip
#: Arrow prints small decimals of a larger scale with an exponent.
_MAX_PLAIN_SCALE = 6
_CONVERT_ROWS = 16_384
_MAX_QUICK_TEXT_CHARS = 100_000


@dataclass(frozen=True, slots=True)
class StoredIndex:
    """Identifies the index for a search. `is_exact` means that rows with equal searched values are in key order."""

    number: int
    is_exact: bool


@dataclass(frozen=True, slots=True)
class _Derived:
    position: int
    collation: str | None
    of_array: Callable[[pa.Array], pa.Array] | None
    prefix_length: int | None

    def compute(self, array: pa.Array) -> pa.Array:
        if self.prefix_length is not None:
            cut = pc.binary_slice if pa.types.is_binary(array.type) else pc.utf8_slice_codeunits
            array = cut(array, 0, self.prefix_length)
        return array if self.of_array is None else self.of_array(array)


def list_stored_columns(table: Table, index: Index) -> Positions:
    """Return the leading columns of a secondary index that the store can search. Prefix lengths are ignored."""
    if index.kind not in ("BTREE", "HASH") or index is table.key_index:
        return ()
    declared = [table.position[name.lower()] for name in index.columns]
    return tuple(takewhile(lambda at: _is_indexable(table.columns[at]), declared))


def _is_indexable(column: Column) -> bool:
    """Return False for the values that can be megabytes long, and have no sort key that the store could cut."""
    name = column.type.name
    return (
        name in HASHED_TYPES
        or needs_collation_key(column)
        or get_kind(column) not in ("text", "bytes")
        or name in ("enum", "set")
    )


def _name_order(collation: str | None) -> str:
    """Name the sort keys of a collation. A saved index is built again if it has them under another name."""
    return f"order in {collation}, version 2" if collation in LATIN1_ORDERS else f"order in {collation}"


class StoreLayout:
    """Describes one table in the native store.

    `by_values` has the index that finds the equality keys of some columns. `in_order` has each index in InnoDB's order,
    by all its columns, which end with those of the primary key. `inverted` has the number of each inverted index by
    its name, and `inversions` how the indexes with these numbers split their rows. `by_prefixes` has the number of each
    unique index with prefix lengths by its name.
    """

    def __init__(self, keys: TableKeys, more_indexes: Sequence[Index] = ()) -> None:
        """`more_indexes` are numbered after the table's own, so they don't affect its plans."""
        self.keys, self.more_indexes = keys, more_indexes
        table = self.table = keys.table
        self.kinds = [get_kind(column) for column in table.columns]
        self._derived: dict[tuple[int, int | None], _Derived] = {}
        key = tuple(table.key_positions)
        self.indexes: list[Parts] = [tuple((self._add_normalized(at), None) for at in key)]
        self.by_values = {key[:count]: StoredIndex(0, True) for count in range(1, len(key) + 1)}
        self.in_order: dict[Positions, int] = {}
        self.inverted: dict[str, int] = {}
        self.inversions: dict[int, Inversion] = {}
        self._text_positions: list[int] = []
        self._numbers: dict[tuple[Parts, str], int] = {(self.indexes[0], ""): 0}
        self._add_ordered(key)
        self.by_prefixes = {
            index.name: self._add_prefixes(index)
            for index in table.unique_indexes
            if index is not table.key_index and any(part.length is not None for part in index.parts)
        }
        for index in (*table.indexes, *more_indexes):
            if positions := list_stored_columns(table, index):
                self._add_by_values(positions, self._add_ordered(positions))
            elif (inversion := find_inversion(table, index)) is not None:
                self.inverted[index.name] = self._add_inverted(inversion)
                self._text_positions += inversion.positions if index.kind == "FULLTEXT" else ()

    def _find_or_add(self, parts: Parts, splitting: str = "") -> int:
        number = self._numbers.setdefault((parts, splitting), len(self.indexes))
        self.indexes[number : number + 1] = [parts]
        return number

    def _order_by(self, positions: Iterable[int]) -> Parts:
        columns = self.table.columns
        return tuple(
            (at, find_sort_collation(columns[at]) if needs_collation_key(columns[at]) else None) for at in positions
        )

    def _add_inverted(self, inversion: Inversion) -> int:
        split, columns = inversion.positions[: 1 if inversion.name == "elements" else None], self.table.columns
        following = takewhile(lambda at: _is_indexable(columns[at]), inversion.positions[len(split) :])
        number = self._find_or_add((*((at, None) for at in split), *self._order_by(following)), inversion.name)
        self.inversions[number] = inversion
        return number

    def _add_ordered(self, declared: Positions) -> int:
        columns, key = self.table.columns, self.table.key_positions
        positions = tuple(dict.fromkeys((*declared, *key)))
        # Every entry ends with the whole stored key. That gives the order of `positions`, unless the key has the
        # equality key of a string, or starts with a declared column and so repeats it.
        is_implied = positions == (*declared, *key)[: len(positions)]
        stored = declared if is_implied and not any(needs_collation_key(columns[at]) for at in key) else positions
        self.in_order.setdefault(positions, number := self._find_or_add(self._order_by(stored)))
        return number

    def _add_by_values(self, declared: Positions, ordered: int) -> None:
        columns, key = self.table.columns, self.table.key_positions
        hashed = tuple(takewhile(lambda at: columns[at].type.name in HASHED_TYPES, declared))
        plain = tuple(takewhile(lambda at: not needs_collation_key(columns[at]), hashed))
        for count in range(1, len(hashed) + 1):
            searched, is_exact = hashed[:count], declared[count:] in ((), key)
            if searched in self.by_values and is_exact <= self.by_values[searched].is_exact:
                continue
            number = ordered
            if count > len(plain):
                number = self._find_or_add(tuple((self._add_normalized(at), None) for at in hashed))
            self.by_values[searched] = StoredIndex(number, is_exact)

    def _add_prefixes(self, index: Index) -> int:
        # An index of whole values may separate equal prefixes, because collations expand or ignore characters.
        positions = [self._add_normalized(self.table.position[one.column.lower()], one.length) for one in index.parts]
        return self._find_or_add(tuple((at, None) for at in positions))

    def _add_normalized(self, position: int, length: int | None = None) -> int:
        """Return the position of the normalized value of a column, or of its first `length` characters or bytes."""
        column = self.table.columns[position]
        has_key = needs_collation_key(column)
        if not has_key and length is None:
            return position
        if (position, length) not in self._derived:
            collation = key_collation(self.table, column)
            of_array = partial(collation_keys, collation=collation) if has_key else None
            self._derived[position, length] = _Derived(position, collation, of_array, length)
            self.kinds.append("text" if has_key else self.kinds[position])
        return len(self.table.columns) + list(self._derived).index((position, length))

    @property
    def schema(self) -> tuple[Sequence[str], int, list[tuple[int, Collation] | None], list[Parts], list[Any]]:
        """The values' kinds, the number of columns, how to compute derived values, the indexes and their splitters."""
        columns = self.table.columns
        derived = [
            (at, load_collation(one.collation))
            if length is None and one.collation and get_keys_version(one.collation) > 2
            else None
            for (at, length), one in self._derived.items()
        ]
        splitters = [one and one.splitter for one in map(self.inversions.get, range(len(self.indexes)))]
        return self.kinds, len(columns), derived, self.indexes, splitters

    def can_compute_keys(self, number: int) -> bool:
        """Return False if an index has a derived value that only Python can compute."""
        _, width, derived, _, _ = self.schema
        return all(position < width or derived[position - width] for position, _ in self.indexes[number])

    def list_index_columns(self, number: int) -> list[str]:
        positions = [*range(len(self.table.columns)), *(one.position for one in self._derived.values())]
        return [self.table.columns[positions[position]].name for position, _ in self.indexes[number]]

    @cached_property
    def searchable_columns(self) -> dict[int, list[str]]:
        """By index number, the leading parts that have the values of one of DuckDB's physical columns, by its name."""
        columns, hidden = self.table.columns, collation_key_columns(self.table)
        names = [column.name for column in columns] + [
            COLLATION_KEY_PREFIX + columns[at].name if length is None and columns[at] in hidden else ""
            for at, length in self._derived
        ]
        return {
            number: list(takewhile(bool, [names[at] if order is None else "" for at, order in parts]))
            for number, parts in enumerate(self.indexes)
            if number not in self.inversions
        }

    def name_indexes(self) -> list[list[tuple[str, str]]]:
        """Describe each index by what stays the same when the table is altered: its stored columns, and their keys."""
        table, width, derived = self.table, len(self.table.columns), list(self._derived.values())
        unique = collation_key_columns(table)

        def name_keys(one: _Derived) -> str | None:
            # A unique column moves to version 4 only if none of its keys changes, so its indexes stay valid. Release
            # 0.6 has saved the keys of other columns in version 3, under the collation's plain name.
            if table.columns[one.position] in unique:
                return one.collation and strip_version_3(one.collation)
            return f"{one.collation}, version 4" if has_version_3(one.collation) else one.collation

        def name_part(position: int, order: Collation | None) -> tuple[str, str]:
            if position >= width:
                one = derived[position - width]
                prefix = "" if one.prefix_length is None else f" of the first {one.prefix_length}"
                return table.stored_columns[one.position], f"equality{prefix} in {name_keys(one)}"
            key = "value" if order is None else _name_order(table.columns[position].type.collation)
            return table.stored_columns[position], key

        names = [[name_part(*part) for part in parts] for parts in self.indexes]
        for number, inversion in self.inversions.items():
            names[number].append(("", inversion.name))
        return names

    @property
    def max_quick_bytes(self) -> int:
        """The size of encoded rows above which :meth:`has_much_text` is true."""
        return _MAX_QUICK_TEXT_CHARS if self._text_positions else sys.maxsize

    def has_much_text(self, rows: Sequence[Row]) -> bool:
        """Return True if splitting the rows for the full-text indexes would hold up the event loop."""
        if not self._text_positions:
            return False
        if type(rows) is Rows:
            return rows.size_bytes > _MAX_QUICK_TEXT_CHARS
        return sum([len(row[at] or "") for row in rows for at in self._text_positions]) > _MAX_QUICK_TEXT_CHARS

    @cached_property
    def has_exact_images(self) -> bool:
        """False if the redo's before-images may differ from the stored rows, in a column that could get an index.

        A write computes the old values of VIRTUAL columns without an index again, with its own session's settings.
        """
        indexed = {name.lower() for index in self.table.indexes for name in index.columns}
        virtual = (one for one in self.table.columns if one.generated is not None and not one.generated_stored)
        return all(column.name.lower() in indexed for column in virtual)

    @cached_property
    def derived_values(self) -> Projection:
        prefixes = [length for _, length in self._derived]
        return project_normalized(self.table, [at for at, _ in self._derived], prefixes=prefixes)

    @cached_property
    def normalized_keys(self) -> Projection:
        """This normalizes the stored values of primary keys."""
        return project_normalized(self.table, self.table.key_positions, is_whole_row=False)

    def build_select(self, source: str = "") -> str:
        """Return the DuckDB query, of the table or of `source`, whose result :meth:`convert` accepts."""
        items = ", ".join(map(select_column, self.table.columns))
        return f"SELECT {items} FROM {source or 'vol.main.' + self.table.physical_name}"

    def convert(self, batches: list[pa.RecordBatch]) -> list[Batch]:
        """Convert Arrow rows, and append the derived columns.

        The parts are few and large, because each call of Arrow has to wait for the GIL when it returns.
        """
        merged = pa.Table.from_batches(batches).combine_chunks().to_batches(_CONVERT_ROWS) if batches else []
        return [self._convert_part(batch) for batch in merged if batch.num_rows]

    def _convert_part(self, rows: pa.RecordBatch) -> Batch:
        columns = self.table.columns
        stored = [array.cast(arrow_type(column.type)) for array, column in zip(rows.columns, columns, strict=True)]
        arrays = [_format_decimals(column, array) for column, array in zip(columns, stored, strict=True)]
        arrays += [derived.compute(stored[derived.position]) for derived in self._derived.values()]
        return rows.num_rows, [_copy_buffers(array, kind) for array, kind in zip(arrays, self.kinds, strict=True)]


def select_column(column: Column) -> str:
    """Return the DuckDB expression whose Arrow result can be cast to the column's storage type."""
    name = quote(column.name)
    if is_wide(column.type):
        return f"CAST({name} AS VARCHAR)"
    return f"epoch_us({name})" if column.type.name == "time" else name


def _format_decimals(column: Column, array: pa.Array) -> pa.Array:
    """Print the decimals that Arrow can't print correctly. Return other arrays unchanged."""
    if is_wide(column.type):
        values = [None if text is None else from_bignum(text) for text in array.to_pylist()]
    elif column.type.name == "decimal" and (column.type.scale or 0) > _MAX_PLAIN_SCALE:
        values = array.to_pylist()
    else:
        return array
    return pa.array([None if value is None else format(value, "f") for value in values], pa.string())


def _copy_buffers(array: pa.Array, kind: str) -> tuple[bytes, bytes, bytes]:
    # Concatenating removes the offset of a slice.
    buffers = pa.concat_arrays([array]).cast(_BUFFER_TYPES[kind]).buffers()
    validity, fixed, strings = (b"" if buffer is None else buffer.to_pybytes() for buffer in [*buffers, None][:3])
    return validity, fixed, strings

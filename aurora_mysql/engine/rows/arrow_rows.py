"""Rows as Arrow tables in a table's physical layout, for the applier and for overlays."""

from __future__ import annotations

import json
from collections.abc import Sequence
from decimal import Decimal
from functools import cached_property
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.catalog.collations.keys import (
    collation_key,
    has_control_bytes,
    has_irregular_utf8,
    has_plain_ascii,
    has_version_3,
    is_binary_collation,
    is_case_sensitive,
    pads_space,
)
from aurora_mysql.catalog.duckdb_schema import (
    collation_key_columns,
    duckdb_type,
    key_collation,
    key_column_name,
    needs_collation_key,
    quote,
)
from aurora_mysql.catalog.model import COLLATION_KEY_PREFIX, ColumnType, Table
from aurora_mysql.catalog.values.wide_decimal import is_wide, to_bignum
from aurora_mysql.catalog.values.zero_date import FIRST_DAY, ZeroDate
from aurora_mysql.core._native import Rows
from aurora_mysql.engine.keys import Key, project_normalized
from aurora_mysql.engine.rows.case_stats import CaseStats, concat_strings
from aurora_mysql.engine.rows.irregular_values import Irregular, IrregularValues
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import Row

_ARROW = {
    "BIGINT": pa.int64(),
    "UBIGINT": pa.uint64(),
    "FLOAT": pa.float32(),
    "DOUBLE": pa.float64(),
    "VARCHAR": pa.string(),
    "BLOB": pa.binary(),
    "DATE": pa.date32(),
    "TIMESTAMP": pa.timestamp("us"),
    "INTERVAL": pa.duration("us"),
    # Arrow has no such type, so DuckDB casts it from a string.
    "BIGNUM": pa.string(),
}


_DATE_TYPES = (pa.date32(), pa.timestamp("us"))
_CORE_TYPES = {
    pa.int64(): "int64", pa.uint64(): "uint64", pa.float32(): "float", pa.float64(): "double", pa.string(): "string",
    pa.binary(): "binary", pa.date32(): "date", pa.timestamp("us"): "timestamp", pa.duration("us"): "duration",
}  # fmt: skip
#: An array's strings must take less than 2 GiB.
_MAX_CHUNK_BYTES = 1 << 30


def collation_keys(texts: pa.Array, collation: str | None) -> pa.Array:
    """Apply :func:`collation_key` to an Arrow array of strings."""
    is_plain = has_plain_ascii(collation) and pc.all(pc.string_is_ascii(texts), skip_nulls=True, min_count=0).as_py()
    if not is_plain or (has_version_3(collation) and _has_controls(texts)):
        keys = [None if v is None else collation_key(v, collation) for v in texts.to_pylist()]
        return pa.array(keys, type=pa.string())
    if pads_space(collation):
        texts = pc.ascii_rtrim(texts, " ")
    if is_binary_collation(collation) or is_case_sensitive(collation):
        return texts
    return pc.ascii_lower(texts)


def _has_controls(texts: pa.Array | pa.ChunkedArray) -> bool:
    chunks = texts.chunks if isinstance(texts, pa.ChunkedArray) else (texts,)
    return any(has_control_bytes(concat_strings(chunk.cast(pa.string()))) for chunk in chunks)


def arrow_type(column_type: ColumnType) -> pa.DataType:
    """Return the Arrow type that DuckDB reads as the column's storage type."""
    name = duckdb_type(column_type)
    if name.startswith("DECIMAL("):
        precision, scale = name[8:-1].split(",")
        return pa.decimal128(int(precision), int(scale))
    return _ARROW[name]


_DAY_US = 86_400_000_000


def _build_date_array(values: Sequence[Any], kind: pa.DataType) -> pa.Array:
    """Build a date or timestamp array from values that include zero dates."""
    if kind == pa.date32():
        numbers = [
            None if v is None else v.day_number if isinstance(v, ZeroDate) else v.toordinal() + FIRST_DAY - 1
            for v in values
        ]
        return pa.array(numbers, type=pa.int32()).view(kind)
    micros = [
        None
        if v is None
        else v.microseconds
        if isinstance(v, ZeroDate)
        else (v.toordinal() + FIRST_DAY - 1) * _DAY_US
        + (v.hour * 3600 + v.minute * 60 + v.second) * 1_000_000
        + v.microsecond
        for v in values
    ]
    return pa.array(micros, type=pa.int64()).view(kind)


def arrow_array(values: Sequence[Any], kind: pa.DataType) -> pa.Array:
    """Build an Arrow array from storage values. `kind` comes from :func:`arrow_type`."""
    if kind in _DATE_TYPES and any(v.__class__ is ZeroDate for v in values):
        return _build_date_array(values, kind)
    if kind == pa.string() and next((v for v in values if v is not None), None).__class__ is Decimal:
        return pa.array([None if v is None else to_bignum(v) for v in values], type=kind)
    return pa.array(values, type=kind)


def arrow_range(count: int, first: int = 0) -> pa.Array:
    """Return `count` consecutive integers. Converting Python's `range` would hold the GIL for all of them."""
    return pc.cumulative_sum(pa.repeat(1, count), start=first - 1)


def _describe_type(kind: pa.DataType, is_bignum: bool) -> str | dict[str, list[int]]:
    """Return the core's `ArrowType`."""
    if pa.types.is_decimal(kind):
        return {"decimal": [kind.precision, kind.scale]}
    return "bignum" if is_bignum else _CORE_TYPES[kind]


def _build_array(kind: pa.DataType, count: int, buffers: Sequence[bytes]) -> pa.Array:
    return pa.Array.from_buffers(kind, count, list(map(pa.py_buffer, buffers[: kind.num_buffers])))


class ArrowLayout:
    """Converts the rows of one table definition to Arrow, and updates the value statistics as it does so.

    :meth:`rows` returns a table with all physical columns, including hidden collation keys. :meth:`keys` turns
    normalized keys into a table with the columns k0, k1, ...
    """

    def __init__(
        self, table: Table, irregular_values: IrregularValues | None = None, case_stats: CaseStats | None = None
    ) -> None:
        self.table = table
        self.irregular_values, self._case_stats = irregular_values, case_stats
        self.names = [c.name for c in table.columns]
        self.types = [arrow_type(c.type) for c in table.columns]
        self.hidden = [(table.position[c.name.lower()], key_collation(table, c)) for c in collation_key_columns(table)]
        self.hidden_names = [COLLATION_KEY_PREFIX + c.name for c in collation_key_columns(table)]
        self.key_names = [key_column_name(table, c) for c in table.key_columns]
        self.key_types = [
            pa.string() if name.startswith(COLLATION_KEY_PREFIX) else self.types[position]
            for name, position in zip(self.key_names, table.key_positions, strict=True)
        ]
        self._schema_names = self.names + self.hidden_names
        self._folded = [
            (i, c.type.collation) for i, c in enumerate(table.columns) if not is_binary_collation(c.type.collation)
        ]
        wide = self.wide_names = {c.name for c in table.columns if is_wide(c.type)}
        described = [_describe_type(kind, name in wide) for name, kind in zip(self.names, self.types, strict=True)]
        #: The core's name for the Arrow type of each column.
        self.core_types = described
        self._column_types = json.dumps(described)
        self._row_types = json.dumps(described + ["string"] * len(self.hidden))
        self._key_types = json.dumps([_describe_type(kind, False) for kind in self.key_types])
        self._hidden_keys = project_normalized(table, [position for position, _ in self.hidden])
        #: The select list that reads the physical columns from the result of :meth:`rows`.
        self.selected = [
            f"CAST({quote(n)} AS BIGNUM) AS {quote(n)}" if n in wide else quote(n) for n in self._schema_names
        ]

    @cached_property
    def schema(self) -> pa.Schema:
        """The physical columns."""
        return pa.schema(zip(self._schema_names, self.types + [pa.string()] * len(self.hidden), strict=True))

    def build_array(self, position: int, count: int, buffers: Sequence[bytes]) -> pa.Array:
        """Return the array of a column from the buffers that the core has built."""
        return _build_array(self.types[position], count, buffers)

    def record_samples(self, samples: Sequence[tuple[str, bool]]) -> None:
        """Update the value statistics from the result of the row store's `sample_values`."""
        self._record_string_stats([pa.array([text], pa.string()) for text, _ in samples])
        if self.irregular_values is not None and any(has_irregular_dates for _, has_irregular_dates in samples):
            self.irregular_values.add(self.table.id, Irregular.DATES)

    def to_physical(self, rows: ColumnRows) -> pa.Table:
        """Convert columnar rows to the physical layout."""
        table = rows.table
        if table.schema.types != self.types:
            table = table.cast(pa.schema(list(zip(self.names, self.types, strict=True))))
        arrays = list(table.columns)
        self._record_string_stats(arrays)
        arrays += [collation_keys(rows.column(position), collation) for position, collation in self.hidden]
        return pa.table(arrays, names=self._schema_names)

    def physical_keys(self, keys: ColumnRows) -> pa.Table:
        """Convert columnar key values to the normalized key columns k0, k1, ..."""
        arrays = []
        for number, position in enumerate(self.table.key_positions):
            column, values = self.table.columns[position], keys.column(number)
            arrays.append(
                collation_keys(values, key_collation(self.table, column)) if needs_collation_key(column) else values
            )
        return pa.table(arrays, names=[f"k{i}" for i in range(len(arrays))])

    def rows(self, rows: Sequence[Row]) -> pa.Table:
        types = self.types + [pa.string()] * len(self.hidden)
        table = self._build(self._hidden_keys.extend(rows), self._schema_names, types, self._row_types)
        self._record_string_stats(table.columns)
        return table

    def keys(self, keys: Sequence[Key]) -> pa.Table:
        return self._build(Rows(keys), [f"k{i}" for i in range(len(self.key_types))], self.key_types, self._key_types)

    def has_new_irregular_values(self, rows: Sequence[Row]) -> bool:
        """Return whether :meth:`rows` would give the table a new flag. Raises ValueError if a row doesn't fit."""
        if self.irregular_values is None or not rows:
            return False
        known = self.irregular_values.get_recorded(self.table.id)
        columns = Rows(rows).build_arrays(self._column_types)
        if Irregular.DATES not in known and any([has_irregular_dates for _, has_irregular_dates in columns]):
            return True
        for position, collation in () if Irregular.STRINGS in known else self._folded:
            (_, _, strings), _ = columns[position]
            if has_irregular_utf8(strings, collation):
                return True
        return False

    def _build(self, rows: Rows, names: list[str], types: list[pa.DataType], described: str) -> pa.Table:
        count = len(rows)
        if count > 1 and rows.size_bytes > _MAX_CHUNK_BYTES:
            halves = rows[: count // 2], rows[count // 2 :]
            return pa.concat_tables([self._build(half, names, types, described) for half in halves])
        arrays = []
        for kind, (buffers, has_irregular_dates) in zip(types, rows.build_arrays(described), strict=True):
            arrays.append(_build_array(kind, count, buffers))
            if has_irregular_dates and self.irregular_values is not None:
                self.irregular_values.add(self.table.id, Irregular.DATES)
        return pa.Table.from_arrays(arrays, names=names)

    def _record_string_stats(self, arrays: Sequence[pa.Array]) -> None:
        """Record the letter cases in string columns, and any characters that DuckDB compares differently from MySQL."""
        irregular, table_id, cases = self.irregular_values, self.table.id, self._case_stats
        if irregular is not None and irregular.get_recorded(table_id) & Irregular.STRINGS:
            irregular = None  # already recorded
        for position, collation in self._folded:
            stats = cases if cases is not None and cases.is_tracking(table_id, position) else None
            if irregular is None and stats is None:
                continue
            texts = arrays[position]
            for chunk in texts.chunks if isinstance(texts, pa.ChunkedArray) else (texts,):
                content = concat_strings(chunk)
                if stats is not None:
                    stats.record(table_id, position, content)
                if irregular is not None and has_irregular_utf8(content, collation):
                    irregular.add(table_id, Irregular.STRINGS)
                    irregular = None

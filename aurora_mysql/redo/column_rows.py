"""Rows held as Arrow columns. Bulk writes pass them through the redo log to the applier without conversion."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain
from typing import final, overload

import pyarrow as pa

from aurora_mysql.redo.record import Row, RowDiff, TableChange

#: The number of rows converted to Python values at a time during iteration.
_STEP_ROWS = 2048
#: The types that have offsets, each with the binary type of the same layout.
_BINARY_TYPES = {
    pa.string(): pa.binary(),
    pa.binary(): pa.binary(),
    pa.large_string(): pa.large_binary(),
    pa.large_binary(): pa.large_binary(),
}


@final
class ColumnRows(Sequence[Row]):
    """An Arrow table that reads as a sequence of rows, converted on demand.

    `table` has the catalog's columns, in order and in their storage types. For deleted keys it has the key columns.
    """

    __slots__ = ("table",)

    def __init__(self, table: pa.Table) -> None:
        self.table = table

    def __len__(self) -> int:
        return int(self.table.num_rows)

    @overload
    def __getitem__(self, index: int) -> Row: ...
    @overload
    def __getitem__(self, index: slice) -> Sequence[Row]: ...
    def __getitem__(self, index: int | slice) -> Row | Sequence[Row]:
        count = len(self)
        if isinstance(index, slice):
            start, stop, step = index.indices(count)
            if step != 1:
                return list(self)[index]
            return ColumnRows(self.table.slice(start, max(stop - start, 0)))
        index = index + count if index < 0 else index
        if not 0 <= index < count:
            raise IndexError("no such row")
        return _to_rows(self.table.slice(index, 1))[0]

    def __iter__(self) -> Iterator[Row]:
        for start in range(0, len(self), _STEP_ROWS):
            yield from _to_rows(self.table.slice(start, _STEP_ROWS))

    def column(self, position: int) -> pa.Array:
        """Return one column as an Arrow array."""
        return self.table.column(position).combine_chunks()


@final
class ColumnsBefore(Sequence[RowDiff]):
    """The before-images of many updated rows. `table` has the old values of the columns at `positions`.

    It reads like :attr:`RowsBefore.upserts`, except that it may include values that did not change.
    """

    __slots__ = ("positions", "table")

    def __init__(self, positions: Sequence[int], table: pa.Table) -> None:
        self.positions, self.table = tuple(positions), table

    def __len__(self) -> int:
        return int(self.table.num_rows)

    @overload
    def __getitem__(self, index: int) -> RowDiff: ...
    @overload
    def __getitem__(self, index: slice) -> ColumnsBefore: ...
    def __getitem__(self, index: int | slice) -> RowDiff | ColumnsBefore:
        if isinstance(index, slice):
            start, stop, step = index.indices(len(self))
            assert step == 1
            return ColumnsBefore(self.positions, self.table.slice(start, max(stop - start, 0)))
        return self._with_positions(ColumnRows(self.table)[index])

    def __iter__(self) -> Iterator[RowDiff]:
        return map(self._with_positions, ColumnRows(self.table))

    def _with_positions(self, values: Row) -> RowDiff:
        return tuple(chain.from_iterable(zip(self.positions, values, strict=True)))


def is_columnar(change: TableChange) -> bool:
    """Return whether a change holds its rows as Arrow columns."""
    return type(change.upserts) is ColumnRows or type(change.deletes) is ColumnRows


def _to_rows(table: pa.Table) -> list[Row]:
    return list(zip(*(column.to_pylist() for column in table.columns), strict=True))


def pack_arrow(rows: ColumnRows) -> bytes:
    """Encode the rows as a compressed Arrow IPC stream."""
    return _write_ipc(rows.table)


def unpack_arrow(data: bytes) -> ColumnRows:
    """Decode the result of :func:`pack_arrow`. Raises pyarrow.ArrowException if it is malformed."""
    return ColumnRows(_read_ipc(data))


def pack_before(before: ColumnsBefore) -> bytes:
    """Encode before-images like :func:`pack_arrow`, naming each column by its position."""
    return _write_ipc(before.table.rename_columns([str(position) for position in before.positions]))


def unpack_before(data: bytes) -> ColumnsBefore:
    """Decode the result of :func:`pack_before`. Raises ValueError or pyarrow.ArrowException if it is malformed."""
    table = _read_ipc(data)
    return ColumnsBefore([int(name) for name in table.column_names], table)


def _write_ipc(table: pa.Table) -> bytes:
    sink = pa.BufferOutputStream()
    options = pa.ipc.IpcWriteOptions(compression=pa.Codec("zstd", compression_level=1))
    with pa.ipc.new_stream(sink, table.schema, options=options) as writer:
        writer.write_table(table)
    data: bytes = sink.getvalue().to_pybytes()
    return data


def _read_ipc(data: bytes) -> pa.Table:
    with pa.ipc.open_stream(data) as reader:
        table = reader.read_all()
    # Arrow trusts a stream's lengths and offsets. Values are not checked: a logged record must stay applicable.
    table.validate()
    for column in table.columns:
        if (binary := _BINARY_TYPES.get(column.type)) is not None:
            for chunk in column.chunks:
                chunk.view(binary).validate(full=True)
    return table

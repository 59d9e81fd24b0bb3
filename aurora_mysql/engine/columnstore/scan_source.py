"""Lets DuckDB scan rows that it doesn't store, and tells their source which columns and values a query needs.

This file alone uses DuckDB's protocol for sources, which is not public. The public one, a PyArrow dataset, hides the
conditions and gives the planner no number of rows.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import reduce
from typing import Any, Protocol

import duckdb
import pyarrow as pa
import pyarrow.compute as pc
from duckdb._sources.arrow import ArrowScanSource
from duckdb._sources.nodes import Binary, Col, In, Lit, Node, exact_value

#: Closed intervals of a column's values. None stands for no limit.
Intervals = Sequence[tuple[Any, Any]]
#: By column name, the intervals outside which a query needs no row.
Bounds = Mapping[str, Intervals]

_COMPARISONS = {"=": "equal", "<": "less", "<=": "less_equal", ">": "greater", ">=": "greater_equal"}
#: DuckDB applies a more deeply nested condition itself, because analysing it would exceed the recursion limit.
_MAX_DEPTH = 200


class RowSource(Protocol):
    """Any of DuckDB's threads may read it, also several times for one query."""

    @property
    def schema(self) -> pa.Schema: ...

    @property
    def estimated_rows(self) -> int: ...

    @property
    def searched_columns(self) -> Collection[str]:
        """The columns whose bounds may shorten a read. DuckDB and Arrow must compare their values alike."""

    def read(self, names: Sequence[str], bounds: Bounds) -> Iterator[pa.RecordBatch]:
        """Yield these columns of at least the rows within `bounds`."""


def register_source(cursor: duckdb.DuckDBPyConnection, name: str, source: RowSource) -> None:
    """Define a temporary view of `source`, as `cursor.register` does for an Arrow table."""
    cursor._register_arrow_source(name, _Adapter(source))


class _Adapter(ArrowScanSource):  # type: ignore[misc]
    obj: RowSource
    schema_is_stable = True

    def __arrow_c_schema__(self) -> object:
        return self.obj.schema.__arrow_c_schema__()

    def rows(self) -> int:
        return self.obj.estimated_rows

    def accepts(self, predicate: Node) -> bool:
        return _find_column(predicate) in self.obj.searched_columns

    def stream(self, columns: Sequence[int] | None, filters: Sequence[Node]) -> tuple[object, bool]:
        schema, bounds = self.obj.schema, dict[str, Intervals]()
        names = schema.names if columns is None else [schema.field(at).name for at in columns]
        for predicate in filters:
            name = _find_column(predicate) or ""
            bounds[name] = intersect(bounds.get(name, [(None, None)]), _list_intervals(predicate))

        def read() -> Iterator[pa.RecordBatch]:
            for batch in self.obj.read(list(dict.fromkeys([*names, *bounds])), bounds):
                masks = [_evaluate(predicate, batch) for predicate in filters]
                yield batch.select(names).filter(reduce(pc.and_, masks)) if masks else batch.select(names)

        reader = pa.RecordBatchReader.from_batches(pa.schema(map(schema.field, names)), read())
        return reader.__arrow_c_stream__(), columns is not None


def _find_column(predicate: Node, depth: int = 0) -> str | None:
    """Return the one column that a condition compares with constants, or None for any other condition."""
    match predicate:
        case Binary(op="AND" | "OR", left=left, right=right) if depth < _MAX_DEPTH:
            name = _find_column(left, depth + 1)
            return name if name == _find_column(right, depth + 1) else None
        case Binary(op=op, left=Col(parts=(name,)), right=Lit() as value) if op in _COMPARISONS and exact_value(value):
            return str(name)
        case In(operand=Col(parts=(name,)), values=values) if all(type(v) is Lit and exact_value(v) for v in values):
            return str(name)
    return None


def _list_intervals(predicate: Any) -> Intervals:
    if isinstance(predicate, In):
        return [(one.value, one.value) for one in predicate.values if isinstance(one, Lit)]
    if predicate.op in _COMPARISONS:
        value = predicate.right.value
        return [(None if "<" in predicate.op else value, None if ">" in predicate.op else value)]
    left, right = _list_intervals(predicate.left), _list_intervals(predicate.right)
    return [*left, *right] if predicate.op == "OR" else intersect(left, right)


def intersect(some: Intervals, others: Intervals) -> Intervals:
    """Return intervals that cover at least the values that are in both lists."""
    shorter, longer = sorted((some, others), key=len)
    if len(shorter) != 1:
        return shorter
    ((first, last),) = shorter
    cut = [
        (
            low if first is None else first if low is None else max(low, first),
            high if last is None else last if high is None else min(high, last),
        )
        for low, high in longer
    ]
    return [(low, high) for low, high in cut if low is None or high is None or low <= high]


def _evaluate(predicate: Any, batch: pa.RecordBatch) -> pa.Array:
    """Return for each row whether the condition is true. It has one column, so NULL never is."""
    if isinstance(predicate, In):
        column = batch.column(_find_column(predicate))
        return pc.is_in(column, pa.array([low for low, _ in _list_intervals(predicate)], column.type))
    if predicate.op in _COMPARISONS:
        column = batch.column(_find_column(predicate))
        return pc.call_function(_COMPARISONS[predicate.op], [column, pa.scalar(predicate.right.value, column.type)])
    combine = pc.or_ if predicate.op == "OR" else pc.and_
    return combine(_evaluate(predicate.left, batch), _evaluate(predicate.right, batch))

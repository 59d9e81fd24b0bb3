"""The changes of one committed transaction: the unit of the redo log, the redo stream and the applier."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import compress, count, repeat
from math import copysign
from operator import is_not
from typing import Any

from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.catalog.values.zero_date import ZeroDate, decode_day_number
from aurora_mysql.core._native import register_zero_dates
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

register_zero_dates(ZeroDate, decode_day_number)

#: A row: one storage value per logical column, in catalog order. Storage values are None, int, float, str,
#: bytes, decimal.Decimal, datetime.date, datetime.datetime (naive; UTC for TIMESTAMP) and datetime.timedelta.
Row = tuple[Any, ...]

#: The values of a table's key columns, as stored (not folded by collation).
KeyValues = tuple[Any, ...]

#: The old values of a row that differ from the new ones: (column position, old value, position, old value, ...).
RowDiff = tuple[Any, ...]


@dataclass(slots=True)
class RowsBefore:
    """The before-images of a table change, which allow undoing it without lookups.

    `upserts` has one entry per upsert: None for a new row, otherwise the old values that differ. It is None altogether
    if all rows are new. `deletes` has the old row of each deleted key, or None if there was none.
    """

    upserts: Sequence[RowDiff | None] | None = None
    deletes: Sequence[Row | None] = ()

    def old_rows(self, rows: Sequence[Row]) -> Iterator[Row | None]:
        """Yield the old row, or None, for each of the upserted `rows`."""
        if self.upserts is None:
            yield from repeat(None, len(rows))
            return
        for row, diff in zip(rows, self.upserts, strict=True):
            if diff is None:
                yield None
                continue
            old = list(row)
            for index in range(0, len(diff), 2):
                old[diff[index]] = diff[index + 1]
            yield tuple(old)


def diff_rows(old: Row, new: Row) -> RowDiff:
    """Return the values of `old` that differ from `new`."""
    diff: list[StorageValue] = []
    # A new row is derived from the old one, so unchanged values are the same objects.
    for position in compress(count(), map(is_not, old, new, strict=False)):
        before, after = old[position], new[position]
        if before != after or (before.__class__ is float and copysign(1, before) != copysign(1, after)):
            diff += (position, before)
    return tuple(diff)


def is_same_row(old: Row, new: Row) -> bool:
    """Return True if storing `new` in place of `old` changes nothing. Unlike ``==``, this tells 0 from -0."""
    return old == new and not diff_rows(old, new)


@dataclass(slots=True)
class TableChange:
    """The net effect on one table: the keys in `deletes` are removed, then the rows in `upserts` are written.

    A key is in at most one of the two. `before` is None if the before-images are unknown. In bulk changes, each
    sequence may be columnar (column_rows.py). Otherwise it is usually the core's `Rows`, which are best passed on
    without reading them. If the commit has several transactions and the binary log is on, `transactions` has the
    number of the transaction of each delete and then of each upsert, in two bytes.
    """

    table_id: int
    upserts: Sequence[Row] = ()
    deletes: Sequence[KeyValues] = ()
    before: RowsBefore | None = None
    transactions: bytes | None = None


@dataclass(slots=True)
class SchemaChange:
    """One DDL statement: the catalog change, and the DuckDB statements that apply it to the column store.

    The statements are deterministic, and every applier runs them in order. `before` undoes `delta` (None: unknown).
    """

    delta: CatalogDelta
    statements: Sequence[str] = ()
    before: CatalogDelta | None = None


@dataclass(slots=True)
class Commit:
    """One committed transaction.

    The volume assigns `lsn` and `epoch` on append (0 until then). `commit_time_us` is the writer's clock at the append
    (Unix microseconds), and increases unless that clock jumps back. `counters` are the next AUTO_INCREMENT values by
    table id. `schema` is applied before `changes`, which are then the first rows of the tables that it creates.
    `size_bytes` is the length of the body, known once it was encoded or decoded.
    """

    lsn: Lsn = ZERO_LSN
    epoch: int = 0
    commit_time_us: int = 0
    changes: Sequence[TableChange] = ()
    counters: dict[int, int] = field(default_factory=dict)
    schema: SchemaChange | None = None
    size_bytes: int = field(default=0, compare=False)
    #: The number of GTIDs that the commit needs, or None if its rows decide. This field is not stored.
    gtid_count: int | None = field(default=None, compare=False)
    #: The tag of those GTIDs. It is stored only among `counters`.
    gtid_tag: str = field(default="", compare=False)

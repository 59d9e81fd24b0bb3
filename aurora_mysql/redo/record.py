"""What one committed transaction changes: the unit of the redo log, of the stream and of the applier."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import compress, count, repeat
from operator import is_not
from typing import Any

from aurora_mysql.catalog.model import CatalogDelta

#: A row: one storage value per logical column, in catalog order. Storage values are None, int, float, str,
#: bytes, decimal.Decimal, datetime.date, datetime.datetime (naive; UTC for TIMESTAMP) and datetime.timedelta.
Row = tuple[Any, ...]

#: The values of a table's key columns, as stored (not folded by collation).
KeyValues = tuple[Any, ...]


@dataclass(slots=True)
class RowsBefore:
    """What a table change replaced; with it one can go back without looking anything up.

    `upserts` has one entry for each of the change's upserts: None for a row that was not there, else what its old image
    has differently, as (column position, old value, position, old value, ...). None as a whole: none was there.
    `deletes` has the old row of each deleted key (None: there was none).
    """

    upserts: Sequence[tuple[Any, ...] | None] | None = None
    deletes: Sequence[Row | None] = ()

    def of_upserts(self, rows: Sequence[Row]) -> Iterator[Row | None]:
        """The rows before the upserts, whose new images are `rows`."""
        if self.upserts is None:
            yield from repeat(None, len(rows))
            return
        for row, found in zip(rows, self.upserts, strict=True):
            if found is None:
                yield None
                continue
            old = list(row)
            for at in range(0, len(found), 2):
                old[found[at]] = found[at + 1]
            yield tuple(old)


def differences(old: Row, new: Row) -> tuple[Any, ...]:
    """What `old` has differently from `new`, in the form of :class:`RowsBefore`."""
    found: list[Any] = []
    # An image is made of the one before: what has not changed is the same object.
    for position in compress(count(), map(is_not, old, new)):
        before = old[position]
        if before != new[position]:
            found += (position, before)
    return tuple(found)


@dataclass(slots=True)
class TableChange:
    """Net effect on one table: first every key in `deletes` goes, then every row of `upserts` replaces the row
    that has its key. A key is in at most one of the two. `before` None: what was there is not known. Of many rows, each
    of the sequences may be columns (column_rows.py)."""

    table_id: int
    upserts: Sequence[Row] = ()
    deletes: Sequence[KeyValues] = ()
    before: RowsBefore | None = None


@dataclass(slots=True)
class SchemaChange:
    """One DDL statement: the catalog change, and the DuckDB statements that bring the materialisation along
    (deterministic, run by every applier in order). `before` is the catalog change that takes `delta` back (None: not
    known)."""

    delta: CatalogDelta
    statements: Sequence[str] = ()
    before: CatalogDelta | None = None


@dataclass(slots=True)
class Commit:
    """One committed transaction.

    `lsn` and `epoch` are given by the volume at append (0 before). `commit_time_us` is the writer's clock (Unix
    microseconds) at the append, and above that of every commit before. `counters` are next AUTO_INCREMENT values by
    table id. With both a schema and changes, the schema comes first: the changes are the first rows of tables it makes.
    `size_bytes` is the length of its body, known once it was encoded or decoded.
    """

    lsn: int = 0
    epoch: int = 0
    commit_time_us: int = 0
    changes: Sequence[TableChange] = ()
    counters: dict[int, int] = field(default_factory=dict)
    schema: SchemaChange | None = None
    size_bytes: int = field(default=0, compare=False)

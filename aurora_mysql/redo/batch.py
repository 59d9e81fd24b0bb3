"""Consecutive commits that Python handles as one, without an object for each of them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from aurora_mysql.core._native import InstalledRecords
from aurora_mysql.redo.change_codec import build_change
from aurora_mysql.redo.record import Commit, SchemaChange
from aurora_mysql.redo.spilled_changes import count_inserted
from aurora_mysql.util.lsn import Lsn

#: The LSN of a table's last change, and the numbers of its upserts, of the new rows among those, and of its deletes.
TableTotals = tuple[Lsn, int, int, int]
#: A commit's LSN and epoch, its encoded parts, and the size of its body.
LoggedRecord = tuple[Lsn, int, Sequence[bytes], int]


@dataclass(slots=True, eq=False)
class CommitBatch:
    """Holds either the small commits that the core has installed, or one commit of any kind. Any thread may read it.

    `lsn` and `commit_time_us` are those of the last of the `count` commits. `counters` has the highest values.
    """

    source: InstalledRecords | Commit
    first_lsn: Lsn
    lsn: Lsn
    commit_time_us: int
    count: int
    rows: int
    size_bytes: int
    counters: dict[int, int]
    tables: dict[int, TableTotals]
    schema: SchemaChange | None = None
    _parts: Sequence[bytes] = ()
    _joined: Commit | None = None

    @classmethod
    def of(cls, commit: Commit, parts: Sequence[bytes] = ()) -> CommitBatch:
        """Return the batch of one commit. Only the writer needs its encoded `parts`."""
        tables: dict[int, TableTotals] = {}
        lsn = commit.lsn
        rows = 0
        for change in commit.changes:
            _, upserts, inserted, deletes = tables.get(change.table_id, (0, 0, 0, 0))
            inserted += count_inserted(change)
            tables[change.table_id] = lsn, upserts + len(change.upserts), inserted, deletes + len(change.deletes)
            rows += len(change.upserts) + len(change.deletes)
        time_us = commit.commit_time_us
        return cls(commit, lsn, lsn, time_us, 1, rows, commit.size_bytes, commit.counters, tables, commit.schema, parts)

    def join(self) -> Commit:
        """Return one commit with the effect of all. A key may recur in a change, and its last upsert counts."""
        if isinstance(self.source, Commit):
            return self.source
        if self._joined is None:
            changes = [build_change(*fields) for fields in self.source.join_changes()]
            self._joined = Commit(self.lsn, 0, self.commit_time_us, changes, self.counters, None, self.size_bytes)
        return self._joined

    @property
    def commits(self) -> list[Commit]:
        """The single commits, which take time to build."""
        if isinstance(self.source, Commit):
            return [self.source]
        return [
            Commit(lsn, epoch, time_us, [build_change(*fields) for fields in changes], counters, None, size_bytes)
            for lsn, epoch, time_us, changes, counters, size_bytes in self.source.list_commits()
        ]

    def list_records(self, *, tables: Sequence[int] = (), counters: Sequence[int] = ()) -> Sequence[LoggedRecord]:
        """Return the records that change one of `tables` or `counters`, or the schema."""
        if not isinstance(self.source, Commit):
            return self.source.list_records(tables, counters)
        is_selected = self.schema is not None or self.tables.keys() & tables or self.counters.keys() & counters
        return [(self.lsn, self.source.epoch, self._parts, self.size_bytes)] if is_selected else []


def join_up_to(batches: Iterable[CommitBatch], lsn: Lsn) -> Iterator[Commit]:
    """Yield commits that have exactly the effect of those in `batches` up to `lsn`."""
    for batch in batches:
        if batch.lsn <= lsn:
            yield batch.join()
        elif batch.first_lsn <= lsn:
            yield from (commit for commit in batch.commits if commit.lsn <= lsn)

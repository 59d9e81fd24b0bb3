"""Decides which unapplied commits a snapshot overlays. A query waits for the applier if it needs the others."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import replace

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.snapshot import Snapshot, open_snapshot
from aurora_mysql.redo.column_rows import is_columnar
from aurora_mysql.redo.record import Commit
from aurora_mysql.redo.spilled_changes import is_spilled, measure_change
from aurora_mysql.util.lsn import Lsn

#: A snapshot overlays at most this many rows of a table from one commit, and this many bytes from all commits.
MAX_COMMIT_ROWS = 10_000
MAX_TABLE_BYTES = 16 << 20


def open_partial_snapshot(
    store: ColumnStore,
    lsn: Lsn,
    pending: Iterable[Commit],
    catalog: Catalog,
    table_ids: Collection[int] | None = None,
) -> Snapshot:
    """Run :func:`open_snapshot`, but leave the tables with too many changes in `Snapshot.lacking`.

    With `table_ids`, only those tables are overlaid.
    """
    commits = list(pending)
    if table_ids is not None:
        commits = [_select_tables(commit, table_ids) for commit in commits]
    if lacking := _find_oversized(commits):
        overlaid = {change.table_id for commit in commits for change in commit.changes} - lacking.keys()
        commits = [_select_tables(commit, overlaid) for commit in commits]
    snapshot = open_snapshot(store, lsn, commits, catalog)
    snapshot.lacking = lacking
    return snapshot


def _select_tables(commit: Commit, table_ids: Collection[int]) -> Commit:
    return replace(commit, changes=[change for change in commit.changes if change.table_id in table_ids])


def _find_oversized(commits: Iterable[Commit]) -> dict[int, Lsn]:
    """Return by table id the LSN of the last commit with which the table's changes exceed a limit."""
    lsns: dict[int, Lsn] = {}
    sizes_bytes = Counter[int]()
    for commit in commits:
        rows = Counter[int]()
        for change in commit.changes:
            table_id = change.table_id
            rows[table_id] += len(change.upserts) + len(change.deletes)
            sizes_bytes[table_id] += measure_change(change)
            is_bulk = rows[table_id] > MAX_COMMIT_ROWS or is_columnar(change) or is_spilled(change)
            if is_bulk or sizes_bytes[table_id] > MAX_TABLE_BYTES:
                lsns[table_id] = commit.lsn
                sizes_bytes[table_id] = 0
    return lsns

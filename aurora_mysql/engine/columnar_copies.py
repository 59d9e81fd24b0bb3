"""Tells statements which tables DuckDB has a columnar copy of, and records how they use the tables.

`copy_keeper.py` drops and builds the copies.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field

from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.commit_log import is_large
from aurora_mysql.engine.copy_policy import Absence, CopyUse
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.record import Commit

#: The list of the scanned tables without a copy is part of a heartbeat, which is one datagram.
_MAX_LISTED = 10


@dataclass(slots=True)
class ColumnarCopies:
    """Belongs to the event loop. Tables are named by `storage_name`.

    Attributes:
        may_drop: the cluster's checkpoints are runs, so no table depends on its copy.
        version: the number of copies that this process has built.
        changing: the tables whose copies are being dropped or built, which no further statement reads.
        readers: for each table, the ids of the transactions that may be reading its copy.
        scanned_without_copy: the names of some tables that were scanned without a copy, each with the reason.
    """

    column_store: ColumnStore
    get_catalog: Callable[[], Catalog]
    may_drop: bool = False
    version: int = 0
    changing: set[str] = field(default_factory=set)
    readers: dict[str, set[int]] = field(default_factory=dict)
    uses: dict[str, CopyUse] = field(default_factory=dict)
    scanned_without_copy: list[tuple[str, str]] = field(default_factory=list)
    _built_versions: dict[str, int] = field(default_factory=dict)

    def lacks(self, table: Table) -> bool:
        name = table.storage_name
        return not table.temporary and (name in self.column_store.uncopied or name in self.changing)

    def list_lacking(self, transaction_id: int, tables: Iterable[Table], version: int | None = None) -> list[Table]:
        """Return the tables that the transaction can't read in DuckDB. The others keep their copies until it ends.

        A read view can't see the copies that were built after its `version`.
        """
        if not self.may_drop:
            return []
        lacking = []
        for table in tables:
            if self.lacks(table) or (version is not None and self._built_versions.get(table.storage_name, 0) > version):
                lacking.append(table)
            elif not table.temporary:
                self.readers.setdefault(table.storage_name, set()).add(transaction_id)
        return lacking

    def get_use(self, table: Table) -> CopyUse:
        if (use := self.uses.get(table.storage_name)) is None:
            use = self.uses[table.storage_name] = CopyUse(time.monotonic())
        return use

    def explain_absence(self, table: Table) -> Absence | None:
        return self.get_use(table).absence if self.lacks(table) else None

    def record_scans(self, tables: Iterable[Table]) -> None:
        """Record that a query scans these tables, and would read their copies."""
        for table in tables if self.may_drop else ():
            if not table.temporary:
                self.get_use(table).record_scan(time.monotonic())

    def record_changes(self, batch: CommitBatch) -> None:
        if self.may_drop and not (isinstance(batch.source, Commit) and is_large(batch.source)):
            tables = self.get_catalog().tables_by_id
            for table_id, (_, upserts, _, deletes) in batch.tables.items():
                if (table := tables.get(table_id)) is not None:
                    self.get_use(table).changed_rows += upserts + deletes

    def record_build(self, name: str) -> None:
        self.version += 1
        self._built_versions[name] = self.version

    def forget_ended(self, transaction_ids: Collection[int]) -> None:
        """Keep only the readers among the open transactions."""
        self.readers = {name: kept for name, ids in self.readers.items() if (kept := ids.intersection(transaction_ids))}

    def follow_catalog(self, tables: Collection[Table]) -> None:
        """Forget all other tables, and update `scanned_without_copy`."""
        names = {table.storage_name for table in tables}
        self.uses = {name: use for name, use in self.uses.items() if name in names}
        self._built_versions = {name: version for name, version in self._built_versions.items() if name in names}
        scanned = [(table, use) for table in tables if (use := self.uses.get(table.storage_name)) and use.is_scanned]
        lacking = sorted((one for one in scanned if self.lacks(one[0])), key=lambda one: -one[1].scanned_rows)
        self.scanned_without_copy = [(f"{one.database}.{one.name}", use.absence) for one, use in lacking[:_MAX_LISTED]]

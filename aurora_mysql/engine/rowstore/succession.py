"""Decides from which copy each table that a schema change defines gets its rows.

Several definitions can share one storage: a table, and the drafts of a transaction (`engine/schema_draft.py`). Each has
its own copy, since the transaction may roll back. A commit changes the rows of only one of them, so an abandoned draft
may lack rows.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.engine.columnstore.schema_statements import list_created, may_copy_rows
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.rowstore.layout import StoreLayout
from aurora_mysql.engine.rowstore.redefinition import Redefinition, plan_redefinition
from aurora_mysql.engine.rowstore.table_copy import TableCopy
from aurora_mysql.redo.record import SchemaChange
from aurora_mysql.util.lsn import Lsn


class Succession(NamedTuple):
    """The copy of the definition `source_id` continues with a new definition. With `is_fork`, it also stays."""

    source_id: int
    source: TableCopy
    redefinition: Redefinition
    is_fork: bool

    @property
    def table(self) -> Table:
        return self.redefinition.layout.table

    def carry_out(self, lsn: Lsn) -> TableCopy:
        """Return the new definition's copy. The core must not be writing to a source that doesn't stay."""
        copy = self.source.fork(lsn) if self.is_fork else self.source
        copy.add_redefinition(lsn, self.redefinition)
        return copy


def list_new_tables(change: SchemaChange) -> list[Table]:
    """Return the definitions whose storage the change creates without rows."""
    created = () if may_copy_rows(change) else set(list_created(change))
    return [table for table in change.delta.defined_tables if table.storage_name in created]


def find_table_without_rows(change: SchemaChange, catalog: Catalog) -> Table | None:
    """Return a definition that a change of `catalog` can't give its rows without DuckDB, if there is one."""
    new_ids, replaced = {table.id for table in list_new_tables(change)}, catalog.list_replaced(change.delta)
    for table in change.delta.defined_tables:
        if table.id in new_ids or catalog.tables_by_id.get(table.id) == table:
            continue
        earlier = catalog.tables_by_id.values() if table.id in change.delta.drafts else replaced
        layouts = (StoreLayout(TableKeys(old)) for old in earlier if old.storage_name == table.storage_name)
        if not any(plan_redefinition(old, table, change.statements, may_rewrite=True) for old in layouts):
            return table
    return None


def list_forked_names(change: SchemaChange) -> set[str]:
    """Return the storage names whose copies must have no backlog when the change is applied."""
    return {draft.storage_name for draft in change.delta.drafts.values() if draft and draft.stored}


def plan_successions(
    tables: Iterable[Table],
    change: SchemaChange,
    copies: Mapping[int, TableCopy],
    replaced_ids: Collection[int],
    *,
    may_rewrite: bool,
) -> list[Succession]:
    """Return the successions of those of the defined `tables` that can have one, in the order to carry them out.

    `copies` has the earlier definitions by id. If it has a draft that may lack rows, it also has one that doesn't.
    """
    sharing: dict[str, list[int]] = {}
    for table_id, copy in copies.items():
        sharing.setdefault(copy.last_layout.table.storage_name, []).append(table_id)
    successions, moved = list[Succession](), set[int]()
    for table in tables:
        candidates = sharing.get(table.storage_name, [])
        changed_lsn = max([copies[one].changed_lsn for one in candidates], default=0)
        # The newest definition has the most of the new one's indexes.
        for source_id in sorted(candidates, key=lambda one: (one == table.id, one), reverse=True):
            source, is_fork = copies[source_id], source_id not in replaced_ids or source_id in moved
            is_current = source_id == table.id or source.changed_lsn == changed_lsn
            if not is_current or (is_fork and not source.is_idle):
                continue
            if redefinition := plan_redefinition(source.last_layout, table, change.statements, may_rewrite=may_rewrite):
                successions.append(Succession(source_id, source, redefinition, is_fork))
                moved.add(source_id)
                break
    return sorted(successions, key=lambda one: not one.is_fork)

"""Gives the drafts of a transaction's schema changes (`engine/schema_draft.py`) the rows that the store already has."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.engine.rowstore.redefinition import plan_redefinition
from aurora_mysql.engine.rowstore.table_changes import TableChanges
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.redo.record import Commit


def fork_for_drafts(
    commit: Commit, catalog: Catalog, changes: TableChanges, find_table: Callable[[int], TableRows | None]
) -> list[TableRows]:
    """Fork the copy of each table whose storage a new draft shares, and return the drafts that have got one.

    `catalog` includes the commit. The published table keeps its own copy, since the transaction may roll back.
    """
    assert commit.schema is not None
    new_ids, forked = commit.schema.delta.drafts.keys(), list[TableRows]()
    for draft in commit.schema.delta.drafts.values():
        if draft is None or draft.stored is None or (stored := find_table(draft.id)) is None or stored.copy is not None:
            continue
        tables = catalog.tables_by_id.values()
        sharing = [one for one in tables if one.storage_name == draft.storage_name and one.id not in new_ids]
        for source in map(find_table, _list_sources(sharing, catalog, changes)):
            if source is None or source.readable is None or (copy := source.copy) is None:
                continue
            if (redefinition := plan_redefinition(copy.layout, commit, [draft])) is not None:
                stored.attach(fork := copy.fork(commit.lsn))
                fork.add_redefinition(commit.lsn, redefinition)
                stored.refresh()
                forked.append(stored)
                if source.keys.table.id in catalog.drafts:
                    source.unload()  # each step of a long migration would otherwise build the same new indexes
                break
    return forked


def _list_sources(sharing: list[Table], catalog: Catalog, changes: TableChanges) -> Iterable[int]:
    """Yield the ids of the definitions that have the storage's current rows. An abandoned draft may lack some."""
    newest = max(sharing, key=lambda table: table.id, default=None)
    if newest is not None and newest.id in catalog.drafts:
        defined_lsn = changes.defined_lsn(newest.id)  # 0 if an earlier process has seen the definition
        if defined_lsn and all(changes.last_lsn(other.id) <= defined_lsn for other in sharing if other is not newest):
            yield newest.id
    yield from (table.id for table in sharing if table.id not in catalog.drafts)

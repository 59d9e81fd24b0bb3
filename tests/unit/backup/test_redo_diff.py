"""Test what backtrack derives from the redo: old row images, old definitions, and the plan for each table."""

from __future__ import annotations

from dataclasses import replace

import pytest

from aurora_mysql.backup.redo_diff import SCRATCH_DATABASE, RedoDiff, catalog_change, plan_tables
from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.model import Catalog, CatalogDelta, Column, ColumnType, Database, Index, IndexPart, Table
from aurora_mysql.redo.record import Commit, Row, RowsBefore, SchemaChange, TableChange, diff_rows


def table(table_id: int, name: str, *more: Column, database: str = "d") -> Table:
    columns = (Column("id", ColumnType("bigint"), nullable=False), Column("v", ColumnType("varchar", 9)), *more)
    return Table(table_id, database, name, columns, (Index("PRIMARY", (IndexPart("id"),), unique=True),))


def catalog(*tables: Table, next_table_id: int = 50) -> Catalog:
    return Catalog(
        next_table_id=next_table_id,
        databases={"d": Database("d")},
        tables={(t.database, t.name): t for t in tables},
    )


A, B = table(1, "a"), table(2, "b")

#: One commit's effect on table a: key -> (row before, row after).
Step = dict[int, tuple[str | None, str | None]]


def commit(step: Step, *, known: bool = True, table_id: int = 1) -> Commit:
    upserts: list[Row] = []
    changed = []
    deletes, deleted = [], []
    for key, (old, new) in step.items():
        if new is None:
            deletes.append((key,))
            deleted.append(None if old is None else (key, old))
        else:
            upserts.append((key, new))
            changed.append(None if old is None else diff_rows((key, old), (key, new)))
    return Commit(changes=[TableChange(table_id, upserts, deletes, RowsBefore(changed, deleted) if known else None)])


@pytest.mark.parametrize(
    ("steps", "upserts", "deletes"),
    [
        pytest.param([{1: (None, "x")}], [], [1], id="inserted"),
        pytest.param([{1: ("x", None)}], [(1, "x")], [], id="deleted"),
        pytest.param([{1: ("x", "y")}], [(1, "x")], [], id="updated"),
        pytest.param([{1: ("x", "y")}, {1: ("y", "z")}], [(1, "x")], [], id="twice: the first image counts"),
        pytest.param([{1: ("x", "y")}, {1: ("y", "x")}], [], [], id="there and back"),
        pytest.param([{1: (None, "x")}, {1: ("x", None)}], [], [], id="came and went"),
        pytest.param([{1: ("x", None)}, {1: (None, "y")}], [(1, "x")], [], id="replaced"),
        pytest.param([{1: (None, None)}], [], [], id="inserted and deleted by one transaction"),
        pytest.param([{1: ("a", "b"), 2: (None, "n"), 3: ("c", None)}], [(1, "a"), (3, "c")], [2], id="several"),
    ],
)
def test_diff_restores_old_rows_and_is_reversible(steps: list[Step], upserts: list[Row], deletes: list[int]) -> None:
    touched = RedoDiff(catalog(A))
    state: dict[int, str] = {k: old for step in reversed(steps) for k, (old, _) in step.items() if old is not None}
    for step in steps:
        touched.feed(commit(step))
    change = next(touched.tables[1].list_undo_changes(), None)
    if not upserts and not deletes:
        assert change is None
        return
    assert change is not None and change.before is not None
    assert sorted(change.upserts) == upserts
    assert [key[0] for key in change.deletes] == deletes
    # The change has its own before-images, so that the next backtrack can undo it.
    for step in steps:
        for key, (_, new) in step.items():
            state.pop(key, None)
            if new is not None:
                state[key] = new
    present = [(row[0], state[row[0]]) if state.get(row[0]) is not None else None for row in change.upserts]
    assert list(change.before.old_rows(change.upserts)) == present
    assert [row[1] for row in change.before.deletes if row is not None] == [state[key] for key in deletes]


@pytest.mark.parametrize("memory_bytes", [0, 1 << 20])
def test_missing_before_images_are_looked_up(memory_bytes, tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("aurora_mysql.backup.redo_diff.MEMORY_BYTES", memory_bytes)
    touched = RedoDiff(catalog(A), tmp_path)
    touched.feed(commit({1: (None, "new"), 2: (None, "new"), 3: (None, None)}, known=False))
    touched.feed(commit({1: ("new", "newer"), 4: ("x", "y")}))
    found = touched.tables[1]
    assert found.has_unknown_rows and found.memory_bytes <= memory_bytes
    asked = []
    found.load_old_rows(
        lambda keys: asked.extend(keys) or [row for row in [(2, "old"), (3, "gone")] if row[:1] in keys]
    )
    assert sorted(asked) == [(1,), (2,), (3,)] and not found.has_unknown_rows
    changes = list(found.list_undo_changes())
    assert sorted(row for change in changes for row in change.upserts) == [(2, "old"), (3, "gone"), (4, "x")]
    assert [row for change in changes for row in change.before.deletes] == [(1, "newer")]


def test_large_old_rows_are_looked_up_by_partitions(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("aurora_mysql.backup.table_diff._MAX_FOUND_BYTES", 10_000)
    touched = RedoDiff(catalog(A), tmp_path)
    touched.feed(commit(dict.fromkeys(range(1000), (None, None)), known=False))
    returned_rows = []

    def look_up(keys):
        returned_rows.append(0)
        for (key,) in keys:
            returned_rows[-1] += 1
            yield key, "x" * 1000

    touched.tables[1].load_old_rows(look_up)
    assert max(returned_rows) < 20
    restored = [row for change in touched.tables[1].list_undo_changes() for row in change.upserts]
    assert sorted(restored) == [(key, "x" * 1000) for key in range(1000)]


def test_dropped_tables_are_not_tracked() -> None:
    touched = RedoDiff(catalog(A))
    touched.feed(commit({1: (None, "x")}, table_id=2))
    assert not touched.tables and touched.rows == 1


def test_past_definitions_are_reconstructed() -> None:
    past = catalog(A, B)
    user = User("u")
    steps = [
        CatalogDelta(tables={("d", "c"): table(3, "c")}, users={("u", "%"): user}),
        CatalogDelta(tables={("d", "a"): None, ("d", "b"): table(4, "b")}),
        CatalogDelta(tables={("d", "c"): None}, databases={"e": Database("e")}),
    ]
    present = past
    commits = []
    for delta in steps:
        commits.append(Commit(schema=SchemaChange(delta, (), present.inverse(delta))))
        present = present.apply(delta)
    touched = RedoDiff(present)
    for item in commits:
        touched.feed(item)
    found = touched.past_catalog(present)
    assert (found.tables, found.users, found.databases) == (past.tables, past.users, past.databases)
    touched.feed(Commit(schema=SchemaChange(CatalogDelta(), ())))
    assert touched.schema_unknown


@pytest.mark.parametrize(
    ("past", "present", "kept", "missing", "surplus"),
    [
        pytest.param([A, B], [A, B], [1, 2], [], [], id="same"),
        pytest.param([A], [A, B], [1], [], ["b"], id="created since"),
        pytest.param([A, B], [A], [1], ["b"], [], id="dropped since"),
        pytest.param([A], [replace(A, name="z")], [1], [], [], id="renamed"),
        pytest.param([A], [replace(A, comment="new")], [1], [], [], id="altered in the catalog only"),
        pytest.param([A], [table(7, "a")], [], ["a"], ["a"], id="truncated or rebuilt"),
        pytest.param([A], [table(1, "a", Column("w", ColumnType("int")))], [], ["a"], ["a"], id="another layout"),
        pytest.param([A, table(9, "9", database=SCRATCH_DATABASE)], [A], [1], [], [], id="scratch left in the past"),
    ],
)
def test_plan_lists_kept_missing_and_surplus_tables(
    past: list[Table], present: list[Table], kept: list[int], missing: list[str], surplus: list[str]
) -> None:
    plan = plan_tables(catalog(*past), catalog(*present))
    assert list(plan.kept) == kept
    assert [t.name for t in plan.missing] == missing
    assert [t.name for t in plan.surplus] == surplus


def test_rebuilt_table_replaces_the_missing_one() -> None:
    past = catalog(A, B)
    filled = replace(B, id=60, database=SCRATCH_DATABASE, name="2")
    present = catalog(A, table(7, "b"), filled, next_table_id=61)
    delta = catalog_change(past, present, {2: filled})
    after = present.apply(delta)
    assert after.tables == {("d", "a"): A, ("d", "b"): replace(B, id=60)}
    assert after.next_table_id == 61
    assert present.apply(delta).apply(present.inverse(delta)).tables == present.tables

"""Test that a table keeps its rows in the row store through the schema changes of a transaction."""

from dataclasses import replace

import pytest

from aurora_mysql.catalog.duckdb_schema import add_column_statement, view_statement
from aurora_mysql.catalog.model import CatalogDelta, Column, ColumnType, Index, IndexPart, StoredIn
from aurora_mysql.engine import schema_draft
from aurora_mysql.engine.private_catalog import PrivateCatalog
from aurora_mysql.engine.schema_draft import SchemaDraft
from aurora_mysql.redo.codec import CommitAssembler
from tests.support.engine_world import insert
from tests.support.restartable import Restartable, with_restartable


async def create_table(instance):
    await instance.run("CREATE TABLE t (id INT PRIMARY KEY, v INT)", "INSERT INTO t VALUES (1, 10), (2, 20)")
    await instance.load()
    await instance.run("UPDATE t SET v = 21 WHERE id = 2")
    instance.loads.clear()


async def begin_with_columns(instance, *names):
    """Return a transaction that has added indexed columns, one at a time, and its schema changes."""
    engine = instance.engine
    tx = engine.begin(instance.session.ctx)
    draft = instance.session.ctx.draft = SchemaDraft(engine, tx, PrivateCatalog(engine))
    for name in names:
        old, column = draft.catalog.tables["d", "t"], Column(name, ColumnType("int"))
        stored = StoredIn(old.id if old.stored is None else old.stored.table_id, (*old.stored_columns, name))
        new = replace(old, id=engine.catalog.next_table_id, stored=stored)
        new = replace(new, columns=(*old.columns, column), indexes=(*old.indexes, Index(name, (IndexPart(name),))))
        statements = [add_column_statement(old.storage_name, name, column, "7"), view_statement(new)]
        await draft.add(CatalogDelta(tables={("d", "t"): new}, next_table_id=new.id + 1), statements)
        await instance.settle()
    return tx, draft


async def follow(reader, writer):
    records = writer.volume.read(reader.engine.visible_lsn + 1, writer.volume.records[-1].lsn)
    for commit in filter(None, map(CommitAssembler().feed, records)):
        await reader.engine.ingest([commit], commit.lsn)
        await reader.settle()


@pytest.mark.parametrize("is_committed", [True, False])
def test_a_transaction_with_schema_changes_needs_no_load(tmp_path, is_committed):
    async def work(writer):
        await create_table(writer)
        reader = Restartable(tmp_path / "reader")
        reader.volume.records, reader.volume.attach = writer.volume.records, lambda _: None
        await reader.start()
        try:
            await reader.load()
            reader.loads.clear()
            tx, draft = await begin_with_columns(writer, "a", "b")
            await insert(tx, draft.catalog.tables["d", "t"], (3, 30, 8, 9))
            await (draft.commit() if is_committed else draft.discard())
            await tx.rollback()
            writer.session.ctx.draft = None
            await follow(reader, writer)
            expected = [(1, 10, 7, 7), (2, 21, 7, 7), (3, 30, 8, 9)] if is_committed else [(1, 10), (2, 21)]
            for instance in (writer, reader):
                await instance.assert_stored()
                assert await instance.fetch("SELECT * FROM t ORDER BY id") == expected
                assert (await instance.fetch("CHECK TABLE t EXTENDED"))[0][-1] == "OK"
                assert instance.loads == []
        finally:
            await reader.engine.close()

    with_restartable(tmp_path / "writer", work)


@pytest.mark.parametrize("is_restarted", [False, True])
def test_an_abandoned_draft_never_supplies_its_old_rows(tmp_path, monkeypatch, is_restarted):
    async def keep_drafts(*_):
        """The writer couldn't log the drop."""

    async def work(instance):
        await create_table(instance)
        tx, draft = await begin_with_columns(instance, "a")
        monkeypatch.setattr(schema_draft, "drop_drafts", keep_drafts)
        await draft.discard()
        await tx.rollback()
        instance.session.ctx.draft = None
        await instance.run("UPDATE t SET v = 11 WHERE id = 1")
        instance.get_stored().suspend("a test")
        await instance.save()
        if is_restarted:
            await instance.run("ALTER TABLE t ADD b INT DEFAULT 7")
            await instance.restart()
        else:
            _, draft = await begin_with_columns(instance, "b")
            await draft.commit()
            instance.session.ctx.draft = None
        assert await instance.fetch("SELECT * FROM t WHERE id = 1") == [(1, 11, 7)]

    with_restartable(tmp_path, work)


def test_a_draft_without_a_copy_gets_the_rows_of_the_commit_that_publishes_it(tmp_path):
    async def work(writer):
        await create_table(writer)
        reader, engine = Restartable(tmp_path / "reader"), writer.engine
        reader.volume.records, reader.volume.attach = writer.volume.records, lambda _: None
        await reader.start()
        try:
            tx = engine.begin(writer.session.ctx)
            draft = writer.session.ctx.draft = SchemaDraft(engine, tx, PrivateCatalog(engine))
            old = draft.catalog.tables["d", "t"]
            new = replace(old, indexes=(*old.indexes, Index("v", (IndexPart("v"),))))
            await draft.add(CatalogDelta(tables={("d", "t"): new}))
            await follow(reader, writer)
            await reader.load()
            await insert(tx, draft.catalog.tables["d", "t"], (3, 30))
            await draft.commit()
            writer.session.ctx.draft = None
            await follow(reader, writer)
            await reader.assert_stored()
            assert await reader.fetch("SELECT * FROM t WHERE id = 3") == [(3, 30)]
        finally:
            await reader.engine.close()

    with_restartable(tmp_path / "writer", work)

"""Test that a table's columnar copy follows its use, and that statements see the same rows without it."""

import asyncio

import pytest

from aurora_mysql.engine import copy_keeper, copy_policy
from aurora_mysql.engine.copy_policy import Absence, CopyUse, choose_dropped
from aurora_mysql.errors import ER, MySQLError
from tests.support.engine_world import until
from tests.support.run_world import Client, manual_reviews, with_run_world  # noqa: F401
from tests.support.sharing_world import small_limits  # noqa: F401
from tests.unit.engine.rowstore.test_drafts import begin_with_columns

SUM = "SELECT COUNT(*), SUM(k) FROM t"
HOUR_S = 3600


def test_a_table_that_returns_stays_longer():
    use = CopyUse(0, changed_rows=copy_policy.MANY_CHANGED_ROWS)
    assert not use.is_unused(100, 9) and use.is_unused(100, 10) and not use.is_unused(10**7, 999)
    drops = 0
    for now_s in range(10, 24 * HOUR_S, 10):
        use.changed_rows += copy_policy.MANY_CHANGED_ROWS
        if now_s % HOUR_S == 0:
            use.record_scan(now_s)
            use.record_build()
        elif use.absence is not Absence.WRITTEN and use.is_unused(100, now_s):
            use.record_drop(Absence.WRITTEN)
            drops += 1
    assert drops == 1
    assert not CopyUse(0, changed_rows=copy_policy.MANY_CHANGED_ROWS - 1).is_unused(100, 10**6)


def test_the_copies_that_were_scanned_longest_ago_give_up_their_space():
    uses = {"new": CopyUse(900, is_scanned=True), "old": CopyUse(100, is_scanned=True), "never": CopyUse(950)}
    copies = {name: (use, 1000) for name, use in uses.items()} | {"tiny": (CopyUse(0), 1)}
    assert choose_dropped(copies, 4000, 0, 1000) == []
    assert choose_dropped(copies, 1500, 0, 1000) == ["never", "old"]
    assert choose_dropped(copies, 4000, 1000, 1000) == ["never"]
    assert choose_dropped(copies, 4000, 2000, 1000) is None
    assert choose_dropped(copies, 4000, 2000, 200 + HOUR_S) == ["never", "old"]


def test_a_written_table_loses_its_copy_and_a_scan_brings_it_back(tmp_path, monkeypatch):
    monkeypatch.setattr(copy_policy, "MANY_CHANGED_ROWS", 50)
    monkeypatch.setattr(CopyUse, "is_unused", lambda use, *_: use.changed_rows >= 50)

    async def work(world):
        writer = await world.add_writer()
        keeper, copies = writer.engine.copy_keeper, writer.engine.columnar_copies
        await writer.run("UPDATE t SET k = 1")
        assert await writer.scan(SUM) == [(300, 300)]
        await keeper.review()
        assert writer.has_copy()
        await writer.run("UPDATE t SET k = 2")
        await keeper.review()
        assert not writer.has_copy() and copies.scanned_without_copy == []

        assert await writer.scan("SELECT SUM(k) FROM t WHERE id < 10") == [(20,)]
        await keeper.review()
        assert not writer.has_copy() and copies.scanned_without_copy == [("d.t", Absence.WRITTEN)]
        ((*_, rows, _, extra),) = await writer.scan("EXPLAIN SELECT SUM(LENGTH(s)) FROM t")
        assert rows == 300 and "No columnar copy (written often and not scanned)" in extra

        assert await writer.scan(SUM) == [(300, 600)]
        monkeypatch.setattr(keeper, "_measure_limit", lambda: 1000)
        await keeper.review()
        assert not writer.has_copy() and copies.scanned_without_copy == [("d.t", Absence.NO_ROOM)]
        monkeypatch.setattr(keeper, "_measure_limit", lambda: 1 << 30)
        await keeper.review()
        scans = writer.engine.run_scans.count
        assert await writer.scan(SUM) == [(300, 600)] and writer.engine.run_scans.count == scans

    with_run_world(tmp_path, work)


@pytest.mark.parametrize(
    ("patterns", "expected"),
    [("", ""), ("d.t", "d.t"), (" e.* , d.t", "d.t e.t"), ("*", "d.t d.T d.[t] e.t"), ("d.[t]", "d.[t]"), ("t,d", "")],
)
def test_patterns_of_pinned_tables(patterns, expected):
    names = ["d.t", "d.T", "d.[t]", "e.t"]
    assert [name for name in names if copy_policy.is_pinned(name, patterns)] == expected.split()


def test_a_pinned_table_has_its_copy_unless_it_alone_lacks_room(tmp_path, monkeypatch):
    async def work(world):
        writer = await world.add_writer()
        keeper, sizes = writer.engine.copy_keeper, writer.engine.copy_keeper._applier.widths
        monkeypatch.setattr(type(sizes), "estimate_bytes", lambda *_: 1000)

        async def list_copies(limit_bytes):
            monkeypatch.setattr(keeper, "_measure_limit", lambda: limit_bytes)
            await writer.settle()
            for _ in range(3):
                await keeper.review()
            return [name for name in "tu" if writer.has_copy(name)]

        await writer.drop_copy()
        await writer.run("CREATE TABLE u (a INT)", "INSERT INTO u VALUES (1)")
        assert await writer.scan("SELECT SUM(a) FROM u") == [(1,)] and await list_copies(1500) == ["u"]
        await writer.run("SET GLOBAL aurora_pinned_tables = 'd.t'")
        assert await list_copies(1500) == ["t"]
        monkeypatch.setattr(CopyUse, "is_unused", lambda *_: True)
        assert await list_copies(1500) == ["t"]
        monkeypatch.setattr(CopyUse, "is_unused", lambda *_: False)
        await writer.build_copy("u")
        monkeypatch.setattr(type(sizes), "estimate_bytes", lambda _, name, rows: 1000 if rows > 1 else 100)
        assert await list_copies(900) == ["u"]

    with_run_world(tmp_path, work)


def test_a_copy_stays_for_its_readers_and_a_new_one_serves_no_older_view(tmp_path):
    async def work(world):
        writer = await world.add_writer()
        await writer.run("UPDATE t SET k = 1", "CREATE TABLE u (a INT)")
        first, second = Client(writer), Client(writer)
        for client in (first, second):
            await client.fetch("SET aurora_memory_plans = OFF, autocommit = 0")
        assert await first.fetch(SUM) == [(300, 300)]
        await writer.run("UPDATE t SET k = 2")
        await writer.drop_copy()
        assert writer.has_copy() and await first.fetch("SELECT SUM(k) FROM t WHERE id < 10") == [(10,)]
        await first.fetch("COMMIT")
        await writer.engine.copy_keeper.review()
        assert not writer.has_copy() and await second.fetch("SELECT COUNT(*) FROM u") == [(0,)]
        await writer.run("UPDATE t SET k = 3")
        await writer.build_copy()
        assert await second.fetch(SUM) == [(300, 600)] and await first.fetch(SUM) == [(300, 900)]

    with_run_world(tmp_path, work)


def test_an_old_view_survives_an_instant_alter_but_not_a_rebuild(tmp_path):
    async def work(world):
        writer = await world.add_writer()
        await writer.run("UPDATE t SET k = 1")
        await writer.drop_copy()
        first, second = Client(writer), Client(writer)
        for client in (first, second):
            await client.fetch("START TRANSACTION WITH CONSISTENT SNAPSHOT")
        await writer.run("UPDATE t SET k = 2", "ALTER TABLE t ADD c INT DEFAULT 5", "UPDATE t SET c = 6")
        _, draft = await begin_with_columns(writer, "a", "b")
        await draft.commit()
        writer.session.ctx.draft = None
        await writer.flush()
        assert await first.fetch("SELECT SUM(k), SUM(c), SUM(b) FROM t") == [(300, 1500, 2100)]
        assert await first.fetch("SELECT k, c FROM t WHERE id = 3") == [(1, 5)]
        await first.fetch("COMMIT")
        await writer.run("ALTER TABLE t MODIFY k VARCHAR(5)")
        with pytest.raises(MySQLError) as caught:
            await second.fetch(SUM)
        assert caught.value.errno == ER.TABLE_DEF_CHANGED

    with_run_world(tmp_path, work)


@pytest.mark.parametrize("is_altered", [False, True])
def test_a_crash_or_a_schema_change_during_a_build_leaves_no_copy(tmp_path, monkeypatch, is_altered):
    async def work(world):
        writer = await world.add_writer()
        await writer.drop_copy()
        queue, is_paused, may_go_on = writer.engine.apply_queue, asyncio.Event(), asyncio.Event()

        async def pause():
            is_paused.set()
            await may_go_on.wait()

        monkeypatch.setattr(queue, "checkpoint_if_due", pause)
        building = asyncio.create_task(writer.engine.copy_keeper._try_build(writer.get_table()))
        await is_paused.wait()
        await writer.run("UPDATE t SET k = 1")
        await writer.engine.checkpoint()
        if is_altered:
            await writer.run("ALTER TABLE t ADD c INT")
        else:
            monkeypatch.setattr(writer.engine._applier, "abandon_copy", lambda: None)
            monkeypatch.setattr(writer.engine._applier, "finish_copy", lambda: None)
        may_go_on.set()
        assert not await building
        await writer.restart()
        assert not writer.has_copy() and await writer.scan(SUM) == [(300, 300)]
        await writer.build_copy()
        assert writer.has_copy() and await writer.scan(SUM) == [(300, 300)]

    monkeypatch.setattr(copy_keeper, "_STEP_BYTES", 1)
    with_run_world(tmp_path, work)


def test_a_comparison_gives_way_to_a_schema_change(tmp_path, monkeypatch):
    endless = "SELECT count(*) FROM {0}, range(10000000000000) r WHERE hash(id + r.range) = 1".format
    monkeypatch.setattr(copy_keeper, "_write_checksum_query", lambda table: endless(table.physical_name))

    async def work(world):
        writer = await world.add_writer()
        dropping = asyncio.create_task(writer.engine.copy_keeper.begin_drop(writer.get_table(), Absence.WRITTEN))
        await until(lambda: any(one.list_tables() for one in writer.engine.transactions))
        await writer.run("ALTER TABLE t ADD c INT")
        assert not await dropping and writer.has_copy()

    with_run_world(tmp_path, work)


def test_an_instant_alter_reads_few_rows_of_a_table_without_a_copy(tmp_path):
    async def work(world):
        writer = await world.add_writer()
        await writer.run("CREATE TABLE big (id INT AUTO_INCREMENT PRIMARY KEY, s CHAR(200))")
        await writer.run("INSERT INTO big SELECT 1 + a.id * 300 + b.id, REPEAT('x', 200) FROM t a, t b")
        await writer.run("DELETE FROM big WHERE id = 90000")
        await writer.drop_copy("big")
        rows = writer.engine.run_scans.rows
        await writer.run("ALTER TABLE big ADD c INT, AUTO_INCREMENT = 1", "INSERT INTO big (c) VALUES (1)")
        assert writer.engine.run_scans.rows - rows < 90_000
        assert await writer.fetch("SELECT MAX(id) FROM big") == [(90_000,)]

    with_run_world(tmp_path, work)

"""Test ALTER TABLE on tables of several batches, while other sessions read, write and change the schema."""

import asyncio
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import pymysql
import pytest

from aurora_mysql.engine.rowstore.table_copy import TableCopy
from aurora_mysql.sql.statements.ddl.rows import batches, duplicate_lookup, online, pacing, rebuild
from tests.support.cluster import wait_for
from tests.support.exhaustive import mark_variants
from tests.support.local_server import in_duckdb, query, run_local_server
from tests.support.spilling import spill_early

ROWS = 200
KEYED = "id INT PRIMARY KEY, u INT, s VARCHAR(20), d DATE, w DECIMAL(50,2), KEY (u)"
KEYLESS = "id INT, u INT, s VARCHAR(20), d DATE, w DECIMAL(50,2)"
CHANGES = [
    (KEYED, "MODIFY id VARCHAR(12), MODIFY w DECIMAL(60,4), MODIFY d DATETIME"),
    (KEYED, "ADD UNIQUE (s(12), u), ADD n INT DEFAULT 4"),
    (KEYED, "DROP PRIMARY KEY, ADD PRIMARY KEY (u)"),
    (KEYED, "ADD g INT AS (u + 1) STORED, ADD UNIQUE (g)"),
    (KEYED, "ADD CHECK (u > 0)"),
    (KEYED, "CONVERT TO CHARACTER SET latin1"),
    (KEYLESS, "ADD PRIMARY KEY (id)"),
]
SIMILAR_CHANGES = [
    (KEYED, "MODIFY u BIGINT, MODIFY s TEXT"),
    (KEYED, "ADD UNIQUE (u)"),
    (KEYED, "ADD UNIQUE (s)"),
    (KEYED, "FORCE"),
    (KEYLESS, "MODIFY u BIGINT"),
]


@pytest.fixture(scope="module")
def local(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("online")) as server:
        yield server


@pytest.fixture
def client(local, monkeypatch):
    monkeypatch.setattr(batches, "BATCH_ROWS", 50)
    with local.connect() as connection:
        query(connection, "SET sql_mode = 'STRICT_ALL_TABLES', lock_wait_timeout = 20")
        yield connection
        assert not [table for table in local.services.engine.catalog.tables.values() if table.is_rebuild]
        query(connection, "DROP TABLE IF EXISTS t, expected, other, t_old, t_new")


class PausedAlter:
    """Runs an ALTER TABLE, which pauses after its snapshot until :meth:`finish`."""

    def __init__(self, local, clauses):
        self.connection, self._resume, reached = local.connect(), threading.Event(), threading.Event()
        query(self.connection, "SET sql_mode = 'STRICT_ALL_TABLES'")
        self._patch, self._pool, catch_up = pytest.MonkeyPatch(), ThreadPoolExecutor(1), online._catch_up

        async def pause(*arguments):
            self._patch.undo()
            reached.set()
            await asyncio.to_thread(self._resume.wait)
            await catch_up(*arguments)

        self._patch.setattr(online, "_catch_up", pause)
        self._done = self._pool.submit(self.connection.query, f"ALTER TABLE t {clauses}")
        self._done.add_done_callback(lambda _: reached.set())
        assert reached.wait(60) and not self._done.done(), self._done.result(0)

    def __enter__(self):
        return self

    def resume(self):
        self._resume.set()

    def finish(self):
        """Return the statement's error number, or 0."""
        self.resume()
        error = self._done.exception(60)
        return 0 if error is None else error.args[0]

    def __exit__(self, *_):
        self.finish()
        self._pool.shutdown()
        self.connection.close()


def make_row(number):
    return f"({number}, {number}, 'é{number}', '{'2024-00-01' if number % 7 else '2024-01-02'}', {number}.5)"


def create(client, columns=KEYED, name="t"):
    query(client, f"CREATE TABLE {name} ({columns})")
    query(client, f"INSERT INTO {name} VALUES {', '.join(map(make_row, range(1, ROWS + 1)))}")
    assert query(client, f"SELECT u FROM {name} WHERE id = 5") == [(5,)]


def list_writes(seed):
    generator, writes = random.Random(seed), []
    for number in range(1000, 1040):
        key = generator.randint(1, ROWS)
        writes += generator.sample(
            [
                f"INSERT INTO {{}} VALUES {make_row(number)}",
                f"DELETE FROM {{}} WHERE id = {key}",
                f"UPDATE {{}} SET u = {number + 1000}, s = 'x{number}' WHERE id = {key}",
                f"UPDATE {{}} SET id = {number + 2000} WHERE id = {key}",
                f"UPDATE {{}} SET w = w + 1 WHERE id > {key}",
            ],
            2,
        )
    return writes


def wait_for_state(client, connection, state):
    sql = f"SELECT state FROM information_schema.processlist WHERE id = {connection.thread_id()}"
    wait_for(lambda: query(client, sql) == [(state,)], 20, state)


@pytest.mark.parametrize(("columns", "clauses"), mark_variants(CHANGES + SIMILAR_CHANGES, default=CHANGES))
def test_concurrent_writes_give_the_table_that_earlier_writes_would(local, client, monkeypatch, columns, clauses):
    create(client, columns)
    create(client, columns, "expected")
    with PausedAlter(local, clauses) as alter:
        for sql in list_writes(clauses):
            query(client, sql.format("t"))
            query(client, sql.format("expected"))
        # This transaction's rows arrive in the last round, and the two rows swap their unique values.
        query(client, "BEGIN")
        for name in ("t", "expected"):
            query(client, f"INSERT INTO {name} VALUES {make_row(5000)}, {make_row(5001)}")
            query(client, f"UPDATE {name} SET u = 10001 - u WHERE id >= 5000")
        alter.resume()
        wait_for_state(client, alter.connection, "Waiting for table metadata lock")
        query(client, "COMMIT")
        assert alter.finish() == 0
    monkeypatch.setattr(batches, "BATCH_ROWS", 1000)
    query(client, f"ALTER TABLE expected {clauses}")
    expected = query(client, "SELECT * FROM expected ORDER BY u")
    assert query(client, in_duckdb("SELECT * FROM t ORDER BY u")) == expected
    assert [query(client, f"SELECT * FROM t WHERE u = {row[1]}")[0] for row in expected] == expected
    assert query(client, "CHECK TABLE t EXTENDED")[0][3] == "OK"


@pytest.mark.parametrize(
    ("clauses", "write", "errno"),
    [
        ("ADD UNIQUE (u)", "UPDATE t SET u = 7 WHERE id = 8", 1062),
        ("ADD UNIQUE (s)", "UPDATE t SET s = 'E7' WHERE id = 8", 1062),
        ("ADD UNIQUE (s(4))", "INSERT INTO t (id, s) VALUES (901, 'abcde'), (902, 'abcdf')", 1062),
        ("DROP PRIMARY KEY, ADD PRIMARY KEY (u)", "INSERT INTO t (id, u) VALUES (900, 7)", 1062),
        ("MODIFY u SMALLINT", "UPDATE t SET u = 70000 WHERE id = 8", 1264),
        ("MODIFY s VARCHAR(20) NOT NULL", "UPDATE t SET s = NULL WHERE id = 8", 1138),
        ("ADD CHECK (u > 0)", "UPDATE t SET u = 0 WHERE id = 8", 3819),
        ("ADD UNIQUE (u), ADD FOREIGN KEY (u) REFERENCES other (id)", "DELETE FROM other WHERE id = 8", 1452),
        ("FORCE", "KILL QUERY {id}", 1317),
    ],
)
def test_failure_leaves_the_old_table(local, client, clauses, write, errno):
    create(client)
    create(client, name="other")
    definition = query(client, "SHOW CREATE TABLE t")
    with PausedAlter(local, clauses) as alter:
        query(client, write.format(id=alter.connection.thread_id()))
        rows = query(client, "SELECT * FROM t")
        assert alter.finish() == errno
    assert query(client, "SHOW CREATE TABLE t") == definition
    assert query(client, "SELECT * FROM t") == rows
    query(client, "UPDATE t SET u = 1")


@pytest.mark.parametrize(("clauses", "errno"), [("FORCE, LOCK=NONE", 1799), ("FORCE", 0)])
def test_too_many_changes_fail_the_statement_or_lock_the_table(local, client, clauses, errno):
    create(client)
    query(client, "SET GLOBAL innodb_online_alter_log_max_size = 65536")
    with PausedAlter(local, clauses) as alter:
        query(client, "SET GLOBAL innodb_online_alter_log_max_size = DEFAULT")
        for _ in range(40):
            query(client, "UPDATE t SET s = LEFT(SHA1(RAND()), 20)")
        rows = query(client, "SELECT * FROM t")
        assert alter.finish() == errno
        assert [row[1] for row in query(alter.connection, "SHOW WARNINGS")] == [1799]
    assert query(client, "SELECT * FROM t") == rows


def test_full_volume_leaves_the_old_table(local, client, monkeypatch):
    create(client)
    with PausedAlter(local, "FORCE") as alter:
        query(client, "UPDATE t SET u = u + 1")
        monkeypatch.setattr(local.volume, "may_grow", False)
        assert alter.finish() == 1114
    assert query(client, "SELECT COUNT(*) FROM t WHERE u = id + 1") == [(ROWS,)]


def test_progress_is_shown_and_only_changes_of_the_same_table_wait(local, client):
    create(client)
    with PausedAlter(local, "FORCE") as alter, local.connect() as second, ThreadPoolExecutor(1) as pool:
        stages = (
            "SELECT thread_id, event_name, work_completed, work_estimated FROM performance_schema.events_stages_current"
        )
        assert query(client, stages) == [(alter.connection.thread_id(), "stage/sql/copy to tmp table", ROWS, ROWS)]
        wait_for_state(client, alter.connection, "copy to tmp table")
        assert query(client, "SHOW TABLES") == [("t",)]
        create(client, name="other")
        query(client, "ALTER TABLE other MODIFY u BIGINT")
        truncation = pool.submit(query, second, "TRUNCATE t")
        wait_for_state(client, second, "Waiting for table metadata lock")
        query(client, "DELETE FROM t WHERE id = 1")
        assert alter.finish() == 0
        truncation.result(20)
    assert query(client, "SELECT COUNT(*) FROM t") == [(0,)]
    assert query(client, stages) == []


def test_read_view_from_during_the_copy_never_sees_the_copy(local, client):
    create(client)
    with PausedAlter(local, "MODIFY u BIGINT") as alter, local.connect() as old:
        query(client, "DELETE FROM t WHERE id = 1")
        query(old, "START TRANSACTION WITH CONSISTENT SNAPSHOT")
        assert alter.finish() == 0
        for sql in ("SELECT * FROM t WHERE id = 1", "SELECT COUNT(*) FROM t"):
            with pytest.raises(pymysql.MySQLError) as caught:
                query(old, sql)
            assert caught.value.args[0] == 1412


def test_counter_stays_above_the_ids_that_were_used_meanwhile(local, client):
    create(client, KEYED.replace("PRIMARY KEY", "AUTO_INCREMENT PRIMARY KEY"))
    with PausedAlter(local, "MODIFY id BIGINT AUTO_INCREMENT") as alter:
        query(client, "INSERT INTO t (id) VALUES (700)")
        query(client, "DELETE FROM t WHERE id = 700")
        assert alter.finish() == 0
    query(client, "INSERT INTO t () VALUES ()")
    assert client.insert_id() == 701


@pytest.mark.parametrize("clauses", ["ADD n INT AUTO_INCREMENT UNIQUE", "ADD n INT DEFAULT (u + 0)"])
def test_blocking_copy_of_several_batches(client, clauses):
    create(client)
    query(client, f"ALTER TABLE t {clauses}, LOCK=NONE")
    assert [row[1] for row in query(client, "SHOW WARNINGS")] == [1846]
    assert query(client, "SELECT COUNT(*) FROM t WHERE n = id") == [(ROWS,)]


def test_waiting_rename_checks_its_names_after_the_wait_and_goes_first(local, client):
    for name in ("t_old", "t", "t_new"):
        query(client, f"CREATE TABLE {name} (id INT)")
    query(client, "LOCK TABLES t WRITE, t_old WRITE")
    with local.connect() as renamer, local.connect() as writer, ThreadPoolExecutor(2) as pool:
        waiting = []
        for connection, sql in ((writer, "INSERT INTO t VALUES (1)"), (renamer, "RENAME TABLE t TO t_old, t_new TO t")):
            waiting.append(pool.submit(query, connection, sql))
            wait_for_state(client, connection, "Waiting for table metadata lock")
        query(client, "DROP TABLE t_old")
        query(client, "UNLOCK TABLES")
        assert [one.result(20) for one in waiting] == [[], []]
    assert query(client, "SELECT (SELECT COUNT(*) FROM t), COUNT(*) FROM t_old") == [(1, 0)]


def test_copy_that_was_never_created_leaves_the_table_that_got_its_id(local, client, monkeypatch):
    create(client)
    close = rebuild.Rebuild.close

    async def create_other_and_close(work):
        local.volume.accept()
        await asyncio.to_thread(create, client, name="other")
        await close(work)

    monkeypatch.setattr(rebuild.Rebuild, "close", create_other_and_close)
    with local.connect() as altering, pytest.raises(pymysql.MySQLError) as caught:
        local.volume.refuse(is_full=True)
        query(altering, "ALTER TABLE t FORCE")
    assert caught.value.args[0] == 1114
    assert query(client, in_duckdb("SELECT COUNT(*) FROM other")) == [(ROWS,)]


def test_long_default_makes_the_batches_shorter(client, monkeypatch):
    create(client)
    monkeypatch.setattr(batches, "BATCH_BYTES", 20_000)
    write, sizes = rebuild.HiddenTable.write, []

    async def measure(table, *, inserts, replaces):
        sizes.append(sum(len(row[-1]) for row in inserts))
        await write(table, inserts=inserts, replaces=replaces)

    monkeypatch.setattr(rebuild.HiddenTable, "write", measure)
    query(client, f"ALTER TABLE t ADD big VARCHAR(5000) DEFAULT '{'x' * 5000}', FORCE")
    assert sum(sizes) == 5000 * ROWS and max(sizes) <= 25_000


def test_a_copy_never_queues_up_in_the_row_store(local, client, monkeypatch):
    create(client)
    begin, add, apply, was_idle = rebuild.Rebuild.begin, TableCopy.add_change, TableCopy._apply_backlog, []

    async def begin_loaded(work, row_count):
        await begin(work, row_count)
        store = local.services.engine.row_store
        assert await store.require(store.table(work._hidden.table.id))

    async def apply_slowly(copy):
        await asyncio.sleep(0.1)
        await apply(copy)

    monkeypatch.setattr("aurora_mysql.engine.rowstore.table_copy.MAX_INLINE_ROWS", 10)
    monkeypatch.setattr(rebuild.Rebuild, "begin", begin_loaded)
    monkeypatch.setattr(TableCopy, "_apply_backlog", apply_slowly)
    monkeypatch.setattr(TableCopy, "add_change", lambda copy, *rest: was_idle.append(copy.is_idle) or add(copy, *rest))
    query(client, "ALTER TABLE t MODIFY u BIGINT")
    assert was_idle == [True] * 4


def test_a_passing_duplicate_of_the_new_key_loses_no_row(local, client, monkeypatch):
    create(client)
    monkeypatch.setattr("aurora_mysql.engine.change_log._TAKE_BYTES", 1)
    with PausedAlter(local, "DROP PRIMARY KEY, ADD PRIMARY KEY (u)") as alter:
        query(client, "INSERT INTO t (id, u) VALUES (1000, 5)")
        query(client, "DELETE FROM t WHERE id = 1000")
        assert alter.finish() == 1062
    assert query(client, "SELECT id FROM t WHERE u = 5") == [(5,)]


def test_a_copy_pauses_in_proportion_to_the_load_but_at_most_half_of_the_time():
    assert [pacing.compute_pause_s(0.2, commits) for commits in (0, 1, 5000)] == [0, 0.01, 0.2]


@pytest.mark.parametrize("row_cost_s", [1e-5, 1e-4, 4e-4])
def test_rounds_get_short_even_if_clients_write_faster_than_a_round(row_cost_s):
    rounds, rows = pacing.Rounds(), 100_000
    while not rounds.should_lock:
        rounds.record(round_s := rows * row_cost_s, rows)
        rows = int(round_s / max(rounds.row_s, 1 / 20_000))
    assert rows * row_cost_s < 0.2 and bool(rounds.row_s) == (row_cost_s > 1e-5)


def test_slow_rounds_throttle_the_tables_writers_and_end(local, client, monkeypatch):
    create(client)
    run_round, throttle = online._run_round, local.services.engine.throttle
    earlier_s = throttle.throttled_s

    async def write_first(run, work, log):
        if log.row_s and throttle.throttled_s == earlier_s:
            await asyncio.to_thread(query, client, "UPDATE t SET u = 0")
        await run_round(run, work, log)

    monkeypatch.setattr(online, "_run_round", write_first)
    for name in ("_SHORT_ROUND_S", "_PROGRESS_RATIO"):
        monkeypatch.setattr(pacing, name, 0)
    with PausedAlter(local, "FORCE") as alter:
        assert alter.finish() == 0
    assert throttle.throttled_s > earlier_s and query(client, "SELECT MAX(u) FROM t") == [(0,)]


@pytest.mark.parametrize("clauses", ["ADD UNIQUE (u)", "ADD UNIQUE (s)", "DROP PRIMARY KEY, ADD PRIMARY KEY (u)"])
@pytest.mark.parametrize(("values", "errno"), [("902, 'y'", 0), ("7, 'E7'", 1062), ("901, 'X'", 1062)])
def test_the_last_round_scans_the_table_only_for_a_duplicate(local, client, monkeypatch, clauses, values, errno):
    create(client)
    refuse, scans = rebuild.refuse_duplicates, []
    with PausedAlter(local, clauses) as alter:
        monkeypatch.setattr(rebuild, "refuse_duplicates", lambda *arguments: scans.append(1) or refuse(*arguments))
        query(client, "BEGIN")
        query(client, "UPDATE t SET w = 0")
        query(client, f"INSERT INTO t (id, u, s) VALUES (901, 901, 'x'), (902, {values})")
        alter.resume()
        wait_for_state(client, alter.connection, "Waiting for table metadata lock")
        query(client, "COMMIT")
        assert alter.finish() == errno
    assert bool(scans) == bool(errno)


@pytest.mark.parametrize("has_backlog", [False, True])
def test_kill_ends_the_lookup_of_duplicates(local, client, monkeypatch, has_backlog):
    create(client)
    prove, search, searches, lookups = rebuild.Validation._prove_unique, duplicate_lookup._are_unique, [], []

    async def prove_killed(work, *arguments):
        loop, copy = asyncio.get_running_loop(), local.services.engine.row_store.table(work.old.id).copy
        await copy.wait_until_idle()
        with monkeypatch.context() as patch:
            patch.setattr(copy, "_applying", loop.create_future() if has_backlog else None)
            loop.call_soon(lambda: work._run.ctx.interrupt(whole_connection=False))
            lookups.append(asyncio.create_task(prove(work, *arguments)))
            return await asyncio.wait_for(lookups[-1], 10)

    with PausedAlter(local, "ADD UNIQUE (u)") as alter:
        monkeypatch.setattr(rebuild.Validation, "_prove_unique", prove_killed)
        monkeypatch.setattr(duplicate_lookup, "_VALUES_PER_SEARCH", 1)
        monkeypatch.setattr(duplicate_lookup, "_are_unique", lambda *given: searches.append(1) or search(*given))
        query(client, "BEGIN")
        query(client, "UPDATE t SET u = -u WHERE id < 20")
        alter.resume()
        wait_for_state(client, alter.connection, "Waiting for table metadata lock")
        query(client, "COMMIT")
        assert alter.finish() == 1317
    assert [lookup.cancelled() for lookup in lookups] == [False]
    assert len(searches) == (0 if has_backlog else 1)


def test_an_ordered_copy_sorts_on_disk(client, monkeypatch):
    create(client, KEYLESS + ", PRIMARY KEY (s, id)")
    query(client, "ALTER TABLE t ADD (f FLOAT, c TIME(3), m DECIMAL(9,2), b BLOB)")
    query(client, "UPDATE t SET f = id / 7, c = SEC_TO_TIME(-id), m = -id, b = x'00ff', d = NULL WHERE id % 3")
    rows = query(client, "SELECT * FROM t ORDER BY s")
    monkeypatch.setattr("aurora_mysql.engine.transaction.write_input.SPOOL_BYTES", 2000)
    query(client, "ALTER TABLE t ADD n INT AUTO_INCREMENT UNIQUE")
    assert query(client, "SELECT * FROM t ORDER BY n") == [(*row, number) for number, row in enumerate(rows, 1)]


def test_a_spilled_commit_moves_unique_values_during_a_copy(local, client, monkeypatch):
    create(client)
    spill_early(monkeypatch, 100)
    monkeypatch.setattr("aurora_mysql.engine.commit_log.MAX_INLINE_ENCODED_ROWS", 100)
    with PausedAlter(local, "MODIFY u BIGINT, ADD UNIQUE (u)") as alter:
        query(client, f"UPDATE t SET u = {ROWS} - u")
        assert alter.finish() == 0
    assert query(client, "SELECT id, u FROM t ORDER BY id") == [(n, ROWS - n) for n in range(1, ROWS + 1)]


PARTITIONED = (
    f"{KEYED}) PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (150), PARTITION b VALUES LESS THAN MAXVALUE"
)


@pytest.mark.parametrize("action", ["DROP PARTITION a", "TRUNCATE PARTITION a", "EXCHANGE PARTITION a WITH TABLE {}"])
def test_large_partitions_are_removed_while_clients_write(local, client, monkeypatch, action):
    monkeypatch.setattr(batches, "BATCH_ROWS", 20)
    for name, other in (("t", "t_new"), ("expected", "other")):
        create(client, PARTITIONED, name)
        query(client, f"CREATE TABLE {other} ({KEYED})")
        query(client, f"INSERT INTO {other} VALUES {make_row(-1)}, {make_row(7)}")
    with PausedAlter(local, action.format("t_new")) as alter:
        for sql in list_writes(action):
            query(client, sql.format("t"))
            query(client, sql.format("expected"))
        assert alter.finish() == 0
    query(client, f"ALTER TABLE expected LOCK=EXCLUSIVE, {action.format('other')}")
    for name, reference in (("t", "expected"), ("t_new", "other")):
        rows = query(client, f"SELECT * FROM {reference}")
        assert query(client, f"SELECT * FROM {name}") == query(client, in_duckdb(f"SELECT * FROM {name}")) == rows != []
        definitions = [query(client, f"SHOW CREATE TABLE {one}")[0][1].partition("(")[2] for one in (name, reference)]
        assert definitions[0] == definitions[1]


def test_a_failed_exchange_of_a_large_partition_leaves_both_tables(local, client, monkeypatch):
    monkeypatch.setattr(batches, "BATCH_ROWS", 20)
    create(client, PARTITIONED)
    create(client, KEYED, "other")
    with pytest.raises(pymysql.MySQLError, match="1737"):
        query(client, "ALTER TABLE t EXCHANGE PARTITION a WITH TABLE other")
    query(client, "DELETE FROM other WHERE id > 1")
    with PausedAlter(local, "EXCHANGE PARTITION a WITH TABLE other") as alter:
        query(client, f"KILL QUERY {alter.connection.thread_id()}")
        assert alter.finish() == 1317
    assert query(client, "SELECT (SELECT COUNT(*) FROM t), (SELECT COUNT(*) FROM other)") == [(ROWS, 1)]

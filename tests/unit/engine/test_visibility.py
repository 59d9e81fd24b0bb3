"""Test Python's statements while another session commits in the core, even during a step of the event loop."""

import asyncio
import itertools
from unittest.mock import Mock

import pymysql
import pytest

from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.engine import collector
from aurora_mysql.engine.client_session import NoSession
from aurora_mysql.engine.ddl_lock import AlterTurn
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.replication.source import store
from aurora_mysql.replication.source.service import BinlogService
from aurora_mysql.sql.executor import executor
from aurora_mysql.sql.lower.rows.attempt import Attempt
from tests.support.local_server import in_duckdb, query, run_local_server
from tests.support.native_server import Client, use_core_at_once, wait_until_applied

_databases = itertools.count()
in_both_executors = pytest.mark.parametrize("executor", [str, in_duckdb], ids=["rows", "duckdb"])


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(collector, "COLLECT_INTERVAL_S", 3600)
        use_core_at_once(patch, "worker")
        with run_local_server(tmp_path_factory.mktemp("visibility")) as server:
            yield server


class Accounts:
    """Has two accounts with a total of 0. `run` is a session whose statements are new, so that Python runs them."""

    def __init__(self, server, patch):
        self.server = server
        self.engine = server.services.engine
        self._patch = patch
        with server.connect() as admin:
            query(admin, f"CREATE DATABASE {(database := f'v{next(_databases)}')}")
        self.run = Client(server, database)
        self.other = Client(server, database)
        self.other.connection._read_timeout = 20  # a commit that needs the blocked event loop would never end
        self.run("CREATE TABLE t (id INT PRIMARY KEY, n INT UNIQUE)", "INSERT INTO t VALUES (1, 1), (2, -1)")
        self.table = self.engine.catalog.tables[database, "t"]
        self.enter_core()

    def enter_core(self):
        """Move the other session to a thread of the core. A schema change takes it back."""
        for _ in range(4):
            self.other.run_natively(self._write_transfer(0))

    @staticmethod
    def _write_transfer(amount):
        return f"UPDATE t SET n = n + (3 - 2 * id) * {amount} WHERE id IN (1, 2)"

    def transfer(self):
        """Move 10 to the first account, in the core."""
        self.other(self._write_transfer(10))

    def transfer_before(self, owner, name, then=lambda: None):
        """Make the next call of a method block the event loop until a transfer has committed."""
        method = getattr(owner, name)

        def call(*arguments, **options):
            setattr(owner, name, method)
            self.transfer()
            assert self.engine.collector.lsn < self.engine.collector.installer.visible_lsn
            then()
            return method(*arguments, **options)

        self._patch.setattr(owner, name, call)

    def run_on_loop(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.server.loop).result(30)

    def unload(self):
        self.engine.row_store.table(self.table.id).suspend("a test")

    def assert_balance(self, amount):
        sql = "SELECT n FROM t ORDER BY id"
        assert self.run(sql) == self.run(in_duckdb(sql)) == [(amount,), (-amount,)]


@pytest.fixture
def accounts(server, monkeypatch):
    accounts = Accounts(server, monkeypatch)
    with accounts.run.connection, accounts.other.connection:
        yield accounts


@in_both_executors
@pytest.mark.parametrize("start", ["DO 0", "BEGIN"])
def test_a_read_sees_an_uncollected_commit(accounts, executor, start):
    accounts.run(start)
    accounts.transfer_before(Transaction, "use_table")
    assert accounts.run(executor("SELECT MAX(n), SUM(n) FROM t")) == [(11, 0)]


def test_a_program_keeps_its_state_while_commits_replace_its_rows(accounts):
    accounts.transfer_before(Attempt, "step", then=accounts.transfer)
    assert accounts.run("SELECT a.n, b.n FROM t a, t b WHERE a.id = 1 AND b.id = 2") == [(1, -1)]
    accounts.assert_balance(21)


@in_both_executors
@pytest.mark.parametrize("is_applied", [False, True])
def test_a_view_that_the_core_opened_inside_a_batch_is_exact(accounts, executor, is_applied):
    statements = "BEGIN", "SELECT n FROM t WHERE id = 1"
    for _ in range(6):
        accounts.run(*statements, "COMMIT")

    def open_view_between_transfers():
        accounts.transfer()
        assert accounts.run(*statements) == [(11,)]
        accounts.transfer()
        accounts.engine.collector.collect()

    accounts.run.connection._read_timeout = 20
    accounts.server.call(open_view_between_transfers)
    if is_applied:
        wait_until_applied(accounts.server)
    assert accounts.run(executor("SELECT MAX(n), SUM(n) FROM t")) == [(11, 0)]


def test_the_snapshot_of_a_view_that_the_core_opened_has_uncollected_commits(accounts):
    engine = accounts.engine
    statements = "BEGIN", "SELECT n FROM t WHERE id = 1"
    for _ in range(6):
        accounts.run(*statements, "COMMIT")

    async def open_snapshot_after_transfer():
        accounts.transfer()
        assert accounts.run(*statements) == [(11,)]
        ((transaction_id, lsn),) = engine.native.core.list_views_before(engine.collector.installer.visible_lsn + 1)
        assert engine.collector.lsn < lsn
        await engine.read_views.open(transaction_id, lsn)

    accounts.run.connection._read_timeout = 20
    accounts.run_on_loop(open_snapshot_after_transfer())
    assert accounts.run(in_duckdb("SELECT MAX(n), SUM(n) FROM t")) == [(11, 0)]


def test_a_locking_read_sees_a_commit_between_its_snapshot_and_its_lock(accounts):
    accounts.run("BEGIN")
    accounts.transfer_before(Attempt, "step")
    assert accounts.run("SELECT n FROM t WHERE id = 1 FOR UPDATE") == [(11,)]


@pytest.mark.parametrize("is_loaded", [True, False])
def test_an_update_loses_no_commit_before_its_lock(accounts, is_loaded):
    accounts.transfer_before(Attempt, "step", then=(lambda: None) if is_loaded else accounts.unload)
    accounts.run("UPDATE t SET n = n * 2 WHERE id < 3")
    accounts.assert_balance(22)


def test_a_unique_check_in_duckdb_sees_an_uncollected_commit(accounts):
    accounts.transfer_before(Transaction, "use_table", then=accounts.unload)
    with pytest.raises(pymysql.IntegrityError):
        accounts.run("INSERT INTO t (n, id) VALUES (11, 3)")


@pytest.mark.parametrize("change", ["MODIFY n BIGINT", "ADD c INT DEFAULT 5 FIRST", "ADD KEY (n, id)"])
def test_alter_table_keeps_a_commit_just_before_its_lock(accounts, change):
    accounts.transfer_before(AlterTurn, "lock_table")
    accounts.run(f"ALTER TABLE t {change}")
    accounts.assert_balance(11)


def test_a_procedure_starts_with_the_counters_of_all_acknowledged_commits(accounts):
    accounts.run("CREATE PROCEDURE p() BEGIN END")
    accounts.enter_core()
    accounts.transfer_before(executor, "track_call")
    accounts.run("CALL p()")
    assert accounts.engine.collector.lsn == accounts.engine.collector.installer.visible_lsn


def test_a_schema_change_is_staged_on_the_rows_of_an_uncollected_commit(accounts):
    schema = accounts.engine.schema
    check = f"CREATE TABLE staged AS SELECT error('a stale row')::INT FROM {accounts.table.physical_name} WHERE n = 1"
    wait_until_applied(accounts.server)
    accounts.transfer_before(schema, "with_table_exclusive")
    accounts.run_on_loop(schema.commit(NoSession(), CatalogDelta(), [check, "DROP TABLE staged"]))
    accounts.assert_balance(11)


def test_a_dump_waits_for_the_events_of_an_uncollected_commit(accounts, monkeypatch):
    binlog = BinlogService(accounts.server.services, lambda: 1)
    monkeypatch.setattr(BinlogService, "is_active", True)
    monkeypatch.setattr(binlog, "_wait_for_progress", Mock(side_effect=BlockingIOError))

    async def dump_after_transfer():
        accounts.engine.collector.collect()
        binlog._writer = Mock(**{"store.state.progress.transactions": binlog._transactions})
        await binlog._catch_up(NoSession())
        accounts.transfer()
        with pytest.raises(BlockingIOError):
            await anext(binlog.dump(NoSession(), b""))

    accounts.run_on_loop(store.create_log(accounts.engine, "cluster"))
    try:
        accounts.server.call(binlog.update_capture)
        accounts.enter_core()
        accounts.run_on_loop(dump_after_transfer())
    finally:
        accounts.run_on_loop(store.discard_log(accounts.engine))
        accounts.server.call(binlog.update_capture)

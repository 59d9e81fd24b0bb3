"""The history of load in an encrypted cluster without a manager: staged incidents, read back afterwards.

The tests share the cluster and must run in order. Each has its own account, whose samples it looks for.
"""

from __future__ import annotations

import json
import time
import zlib
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

import pymysql
import pytest
import zstandard

from aurora_mysql.load_history.summary import Grid, Selection, Summary
from tests.cluster.test_encryption import create_key_file
from tests.support import incidents
from tests.support.cluster import PASSWORD, Cluster, ask_process, ask_supervisor, wait_for

pytestmark = pytest.mark.cluster

SECRET = "planted-value-7f3a"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory = tmp_path_factory.mktemp("load")
    config = f'[manager]\nenabled = false\n[encryption]\nenabled = true\nkey = "{create_key_file(directory / "key")}"\n'
    with closing(Cluster(directory, readers=1, config=config)) as cluster:
        cluster.start()
        cluster.query("CREATE DATABASE shop")
        incidents.create_shop(partial(cluster.connect, database="shop"))
        yield cluster
        cluster.assert_clean_logs()


@pytest.fixture
def user(cluster, request):
    name = f"user{zlib.crc32(request.node.name.encode())}"
    cluster.query(f"CREATE USER {name} IDENTIFIED BY '{PASSWORD}'")
    cluster.query(f"GRANT ALL ON *.* TO {name}")
    return name


@pytest.fixture
def connect(cluster, user):
    return partial(cluster.connect, user=user, database="shop")


def read_load(cluster, user=None):
    now_s = time.time()
    summary = Summary(Grid.choose(now_s - 600, now_s, 600, now_s))
    summary.add_message(ask_supervisor(cluster.data_dir, "load", selection=Selection(*summary.grid)))
    assert not summary.problems
    return summary.total if user is None else summary.total.select(lambda activity: activity.user == user)


def wait_for_samples(cluster, user, wait, count, min_share=0):
    def read():
        load = read_load(cluster, user)
        waits = load.sum_by(lambda activity: activity.wait)
        return waits[wait] >= max(count, min_share * sum(waits.values())) and load

    return wait_for(read, 90, f"{count} samples of {wait}")


def run_command(cluster, *arguments):
    done = cluster.cli("load", *arguments)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def sum_commits(cluster):
    values = ask_process(cluster.data_dir, cluster.writer(), "measure", 10)["values"]
    return values["commit_duration_seconds_sum"], values["load_seconds_total:row lock"]


@pytest.mark.parametrize("warm_up", [0, 60], ids=["python", "core"])
def test_an_idle_blocker_is_named_with_its_last_statement(cluster, user, connect, warm_up):
    sql = f"UPDATE stock SET note = '{SECRET}\x1b[2J' WHERE id = 1"
    earlier_s, _ = sum_commits(cluster)
    began_s = time.monotonic()
    with incidents.idle_blocker(connect, sql, warm_up) as connection_id:
        wait_for_samples(cluster, user, "row lock", 12)
    load = read_load(cluster, user)
    (blocker,) = [it for it in load.blockers.values() if it.connection_id == connection_id]
    assert (blocker.user, blocker.state, blocker.statement, blocker.blocked_by) == (user, "idle", sql, 0)
    assert blocker.lock == "the row of shop.stock with PRIMARY = 1"
    assert 1 < blocker.state_s <= blocker.transaction_age_s + 0.1 < time.monotonic() - began_s + 0.1
    commits_s, sampled_s = sum_commits(cluster)
    assert commits_s - earlier_s < 6 and sampled_s >= 12  # the clients have waited for over 8 s in all
    text = run_command(cluster, "--since", "1m")
    assert f"connection {connection_id}, {user}@" in text and "It was idle for" in text
    assert f"{SECRET}\\x1b[2J" in text and "\x1b" not in text


def test_a_missing_index_shows_with_its_plan(cluster, user, connect):
    with incidents.missing_index(connect):
        # The report names a cause only for a statement whose own work is a good part of its load.
        load = wait_for_samples(cluster, user, "DuckDB", 2, min_share=0.3)
    (digest,) = [key for key, it in load.statements.items() if "`customer` = ?" in it.text]
    report = json.loads(run_command(cluster, "--since", "5m", "--statement", digest[:10], "--json"))
    (statement,) = report["statements"]
    assert "full_scan" in statement["cause"]
    assert statement["load"]["name"] == digest and "DuckDB" in statement["load"]["waits"]
    assert dict(zip(report["plan"]["columns"], report["plan"]["rows"][0], strict=True))["type"] == "ALL"
    cluster.query(f"REVOKE SELECT ON *.* FROM {user}")
    assert "There is no plan: ERROR 1142" in run_command(cluster, "--since", "5m", "--statement", digest)


def test_a_metadata_lock_leads_through_alter_table_to_the_idle_transaction(cluster, user, connect):
    with incidents.metadata_lock(connect) as (reader_id, altering_id):
        wait_for_samples(cluster, user, "metadata lock", 8)
    blockers = {it.connection_id: it for it in read_load(cluster, user).blockers.values()}
    altering, reader = blockers[altering_id], blockers[reader_id]
    assert (altering.statement, altering.blocked_by) == ("ALTER TABLE stock COMMENT 'changed'", reader_id)
    assert (reader.state, reader.statement, reader.lock) == (
        "idle", "SELECT COUNT(*) FROM stock", "the definition of shop.stock",
    )  # fmt: skip


def test_a_flood_of_new_shapes_shows_as_planning(cluster, user, connect):
    with incidents.new_shapes(connect):
        load = wait_for_samples(cluster, user, "planning", 5)
    assert len(load.statements) >= 5


def test_short_native_statements_are_sampled(cluster, user, connect):
    sql = "SELECT SUM(a.amount + b.amount) FROM stock a, stock b WHERE a.id < 40 AND b.id < 40"
    with incidents.run_clients(connect, 2, lambda *_: sql):
        wait_for(
            lambda: any(
                it.example == sql and not it.python_reason for it in read_load(cluster, user).statements.values()
            ),
            90,
            "a sample from the core",
        )


def test_other_waits_have_their_names(cluster, user, connect):
    with connect() as holder, connect() as waiter, connect() as reader, ThreadPoolExecutor() as pool:
        holder.query("SELECT GET_LOCK('nightly', 0)")
        waiting = pool.submit(waiter.query, "SELECT GET_LOCK('nightly', 60)")
        sleeping = pool.submit(holder.query, "SELECT SLEEP(60)")
        reader.query("SELECT id, REPEAT('x', 2000) FROM orders", unbuffered=True)
        for wait in ("named lock", "sleep", "client"):
            load = wait_for_samples(cluster, user, wait, 1)
        cluster.query(f"KILL QUERY {holder.thread_id()}")
        sleeping.result(30)
        holder.query("SELECT RELEASE_LOCK('nightly')")
        waiting.result(30)
        reader._result._finish_unbuffered_query()
    assert {it.lock for it in load.blockers.values()} == {"the name 'nightly'"}


@pytest.mark.parametrize("warm_up", [0, 60], ids=["python", "core"])
def test_a_deadlock_is_kept_with_both_statements(cluster, user, connect, warm_up):
    update = f"UPDATE stock SET amount = amount - {warm_up + 1} WHERE id = {{}} /* {warm_up} */".format
    with connect() as first, connect() as second, ThreadPoolExecutor() as pool:
        for connection, row in ((first, 21), (second, 22)):
            for _ in range(warm_up + 1):
                connection.query(update(row))
        waiting = pool.submit(first.query, update(22))
        wait_for(lambda: cluster.query("SELECT 1 FROM sys.innodb_lock_waits"), 30, "the first wait")
        with pytest.raises(pymysql.OperationalError, match="1213"):
            second.query(update(21))
        waiting.result(30)
        expected = {(second.thread_id(), update(21), 1), (first.thread_id(), update(22), 0)}
    table = "information_schema.AURORA_LOAD_DEADLOCKS"
    sql = f"SELECT CONNECTION_ID, STATEMENT, IS_VICTIM FROM {table} WHERE USER = '{user}'"
    assert set(wait_for(lambda: cluster.query(sql), 30, "the deadlock")) == expected


def test_only_accounts_that_see_other_sessions_read_the_tables(cluster):
    cluster.query("CREATE USER plain")
    tables = [f"information_schema.AURORA_LOAD{suffix}" for suffix in ("", "_BLOCKERS", "_DEADLOCKS")]
    with cluster.connect(user="plain", password="") as connection:
        for table in tables:
            for sql in (f"SELECT * FROM {table}", f"SELECT 1 FROM DUAL WHERE EXISTS (SELECT 1 FROM {table})"):
                with pytest.raises(pymysql.OperationalError, match="1227"):
                    connection.query(sql)
    cluster.query("GRANT PROCESS ON *.* TO plain")
    with cluster.connect(user="plain", password="") as connection:
        assert all(connection.query(f"SELECT * FROM {table}") for table in tables)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("--since", "soon"), "is not a time"),
        (("--since", "1m", "--until", "2m"), "earlier than --until"),
        (("--instance", "../other"), "there is no history of"),
        (("--statement", "zz"), "no statements"),
    ],
)
def test_bad_options_are_refused(cluster, arguments, message):
    done = cluster.cli("load", *arguments)
    assert done.returncode == 1 and message in done.stderr


def test_a_slow_disk_shows_as_commits(cluster, user, connect):
    began_s = int(time.time()) + 1
    with incidents.slow_disk(connect, 4):
        load = wait_for_samples(cluster, user, "commit", 8)
    assert {activity.statement for activity in load.seconds if activity.wait == "commit"} <= load.statements.keys()
    commits, *_ = json.loads(run_command(cluster, "--since", str(began_s), "--json"))["waits"]
    assert commits["load"]["name"] == "commit" and commits["age_s"] > 0.02


def test_the_history_survives_a_failover_and_a_stop_and_is_encrypted(cluster):
    old_writer = cluster.writer()
    sql = "SELECT DISTINCT SERVER_ID FROM information_schema.AURORA_LOAD WHERE WAIT = 'row lock'"
    cluster.kill(old_writer)
    wait_for(lambda: cluster.writer() != old_writer, 30, "the failover")
    cluster.wait_all_available()
    assert cluster.query(sql) == [(old_writer,)]
    cluster.stop()
    assert SECRET in run_command(cluster, "--since", "15m", "--instance", old_writer, "--top", "50")
    for path in (cluster.data_dir / "load").iterdir():
        assert SECRET.encode() not in path.read_bytes() and zstandard.FRAME_HEADER not in path.read_bytes()

"""Test warm sessions of the routing endpoint, whose packets native threads handle in the router and the instances."""

import itertools
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pymysql
import pytest

from tests.support.byte_mutations import generate_mutations
from tests.support.cluster import Cluster, wait_for
from tests.support.raw_client import RawClient

pytestmark = pytest.mark.cluster

READ = "SELECT n FROM shop.counter WHERE id = 1"
INCREMENT = "UPDATE shop.counter SET n = n + 1 WHERE id = 1"
WAITS = "Aurora_fwd_replica_read_wait_count"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with closing(Cluster(tmp_path_factory.mktemp("relays"), readers=2)) as cluster:
        cluster.start()
        for sql in (
            "CREATE DATABASE shop",
            "CREATE TABLE shop.counter (id INT PRIMARY KEY, n INT)",
            "INSERT INTO shop.counter VALUES (1, 0)",
            "CREATE TABLE shop.item (id INT PRIMARY KEY AUTO_INCREMENT, n INT UNIQUE)",
            "CREATE USER empty_native IDENTIFIED WITH mysql_native_password",
            "GRANT SELECT ON shop.* TO empty_native",
        ):
            cluster.query(sql)
        cluster.wait_all_available()
        yield cluster
        cluster.assert_clean_logs()


@pytest.fixture
def connect(cluster):
    """Return a function that opens a connection, and returns the function that runs its statements."""

    def connect(endpoint="routing", **options):
        cursor = stack.enter_context(closing(cluster.connect(endpoint, autocommit=True, **options))).cursor()
        return lambda sql: (cursor.execute(sql), cursor.fetchall())[1]

    with ExitStack() as stack:
        yield connect


def read_counters(cluster):
    return cluster.status()["router"]["counters"]


def sum_on_readers(cluster, variable):
    readers = [instance["id"] for instance in cluster.status()["instances"] if instance["role"] == "reader"]
    return sum(int(cluster.query(f"SHOW GLOBAL STATUS LIKE '{variable}'", at)[0][1]) for at in readers)


def warm_up(cluster, run):
    """Repeat a read until a relay thread passes it to a reader that needs no message from the writer."""

    def is_warm():
        before = sum_on_readers(cluster, WAITS), read_counters(cluster)["statements_on_readers"] + 50
        for _ in range(50):
            run(READ)
        counters = read_counters(cluster)
        after = sum_on_readers(cluster, WAITS), counters["statements_on_readers"]
        return after == before and counters["sessions_in_threads"] == counters["sessions"]

    wait_for(is_warm, 30, "reads to be relayed")


@pytest.mark.parametrize("ssl_disabled", [False, True])
def test_a_warm_session_keeps_its_state(cluster, connect, ssl_disabled):
    run = connect(ssl_disabled=ssl_disabled)
    warm_up(cluster, run)
    for number in range(60):
        run(f"INSERT INTO shop.item (n) VALUES ({-number - 100 * ssl_disabled})")
        assert run("SELECT ROW_COUNT()") == ((1,),)
        assert run("SELECT n FROM shop.item WHERE id = LAST_INSERT_ID()") == ((-number - 100 * ssl_disabled,),)
        run("SET autocommit = 0")
        (before,) = run(READ)
        run(INCREMENT)
        assert run(READ) == ((before[0] + 1,),)
        assert number % 20 or run("SELECT @@autocommit") == ((0,),)
        run("ROLLBACK")
        run("SET autocommit = 1")
        run("START TRANSACTION READ ONLY")
        assert run(READ) == (before,)
        run("COMMIT")
        if number % 20 == 19:
            assert run("SELECT CAST('x' AS SIGNED), @@autocommit") == ((0, 1),) and len(run("SHOW WARNINGS")) == 1
            assert run(READ) and not run("SHOW WARNINGS")


def test_a_drivers_first_queries_open_no_session_on_a_reader(cluster, connect):
    before, run = read_counters(cluster)["statements_on_readers"], connect()
    for sql in ("SELECT @@version_comment LIMIT 1", "SELECT 1", "SELECT @@SESSION.sql_mode, DATABASE()") * 5:
        assert run(sql)
    assert read_counters(cluster)["statements_on_readers"] == before


def test_a_warm_read_waits_for_a_table_lock(cluster, connect):
    run, locker = connect(), connect("cluster")
    warm_up(cluster, run)
    ((first,),) = run(READ)
    locker("LOCK TABLES shop.counter WRITE")
    with ThreadPoolExecutor(1) as pool:
        try:
            reading = pool.submit(run, READ)
            waiting = "SELECT 1 FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for table%'"
            wait_for(lambda: cluster.query(waiting), 10, "the read to wait")
            locker(INCREMENT)
        finally:
            locker("UNLOCK TABLES")
        assert reading.result() == ((first + 1,),)


def test_large_slow_and_pipelined_reads(cluster, connect):
    run = connect()
    for sql, expected in (("SELECT REPEAT('x', 20000000)", "x" * 20_000_000), ("SELECT SLEEP(0.3)", 0)):
        warm_up(cluster, run)
        assert run(sql) == ((expected,),)
    with closing(RawClient(cluster.endpoints["routing"][1])) as client:
        client.log_in()
        for count in (1, 1, 1, 1, 20, 30_000):
            sender = threading.Thread(target=client.raw, args=(b"\1\0\0\0\x0e" * count,))
            sender.start()
            assert all(client.read()[0] == 0 for _ in range(count))
            sender.join()


def test_damaged_packets_end_at_most_their_connection(cluster, connect):
    pids, commands = cluster.pids(), [b"\x03/* a */ " + READ.encode(), b"\x17\1\0\0\0\0\1\0\0\0", b"\x19\1\0\0\0"]
    for seed, command in enumerate(commands):
        for mutant in generate_mutations(len(command).to_bytes(4, "little") + command, seed, 60):
            with closing(RawClient(cluster.endpoints["routing"][1])) as client:
                client.log_in()
                for _ in range(4):
                    assert client.command(b"\x0e")[0] == 0
                client.raw(mutant + b"\1\0\0\0\1")
                client.socket.shutdown(socket.SHUT_WR)
                while client.read():
                    pass
    assert connect()(READ) and cluster.pids() == pids


def test_no_read_is_stale_and_no_write_is_repeated_through_failovers(cluster, connect):
    stop, numbers, acknowledged, reads = threading.Event(), itertools.count(1), [], []

    def write(run):
        while not stop.wait(0.002):
            try:
                run(f"INSERT INTO shop.item (n) VALUES ({(number := next(numbers))})")
                acknowledged.append(number)
            except pymysql.MySQLError as error:
                assert error.args[0] == 1180  # a repeated statement would fail with 1062

    def read(run):
        while not stop.wait(0.002):
            for number in acknowledged[-1:]:
                assert run(f"SELECT n FROM shop.item WHERE n = {number}") == ((number,),)
                reads.append(number)

    def wait_for_progress():
        goals = len(acknowledged) + 500, len(reads) + 500
        is_done = lambda: len(acknowledged) > goals[0] and len(reads) > goals[1]  # noqa: E731
        wait_for(lambda: is_done() or any(worker.done() for worker in workers), 60, "reads and writes")

    with ThreadPoolExecutor(4) as pool:
        workers = [pool.submit(work, connect()) for work in (write, write, read, read)]
        try:
            for fail_over in (lambda: cluster.kill(cluster.writer()), lambda: cluster.cli("failover")) * 2:
                wait_for_progress()
                old = cluster.writer()
                fail_over()
                wait_for(lambda: cluster.writer() not in (old, None), 30, "a new writer")  # noqa: B023
                cluster.wait_all_available()
            wait_for_progress()
        finally:
            stop.set()
    for worker in workers:
        worker.result()
    assert set(acknowledged) <= {number for (number,) in cluster.query("SELECT n FROM shop.item")}

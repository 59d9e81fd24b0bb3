"""Real panics in a real cluster. With AURORA_MYSQL_TEST_PANICS, texts such as "panic in a write" cause them."""

from __future__ import annotations

import itertools
import re
from contextlib import closing, contextmanager

import mysql.connector
import psycopg
import pytest

from tests.support.cluster import PASSWORD, Cluster, wait_for
from tests.support.postgresql import Endpoint
from tests.support.preloaded.plugin import preload
from tests.support.skips import require_postgresql

pytestmark = pytest.mark.cluster

ERRORS = (mysql.connector.Error, psycopg.Error)
#: After this many executions, a thread of the core serves the session.
WARM = 40
REFUSAL = r"this statement has crashed an instance, and is refused for \d+ seconds"
ids = itertools.count(1)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    require_postgresql()
    config = "[endpoints]\npostgresql_port = 0\n"
    with closing(Cluster(tmp_path_factory.mktemp("panics"), readers=1, config=config)) as cluster:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("AURORA_MYSQL_TEST_PANICS", "1")
            with preload():
                cluster.start()
        cluster.query("CREATE DATABASE d")
        cluster.query("CREATE TABLE d.t (id INT PRIMARY KEY, v VARCHAR(40))")
        yield cluster


@contextmanager
def connect(cluster, protocol, endpoint="cluster"):
    """Yield a function that runs a statement in a new session, and returns its rows."""
    if protocol.startswith("postgresql"):
        factory = psycopg.ClientCursor if protocol == "postgresql text" else psycopg.Cursor
        connection = Endpoint(cluster).connect("d", cursor_factory=factory)
        cursor = connection.cursor()
    else:
        host, port = cluster.endpoints[endpoint]
        options = {"user": "admin", "password": PASSWORD, "database": "d", "autocommit": True, "use_pure": True}
        connection = mysql.connector.connect(host=host, port=port, **options)
        cursor = connection.cursor(prepared=protocol == "mysql prepared")
        connection.cmd_stmt_reset = lambda *_, **__: None  # it would take the session out of the core each time

    def run(sql, *values):
        cursor.execute(sql, values)
        return cursor.fetchall() if cursor.description else None

    with closing(connection):
        yield run


def list_panicked_threads(cluster):
    return re.findall(r"thread '([^']*)'.* panicked at", cluster.logs())


def count_core_panics(cluster):
    return sum(name.startswith("core-") for name in list_panicked_threads(cluster))


@pytest.mark.parametrize("protocol", ["mysql text", "mysql prepared", "postgresql text", "postgresql prepared"])
def test_a_panic_in_a_value_fails_only_its_statement(cluster, protocol):
    pids, core_panics = cluster.pids(), count_core_panics(cluster)
    insert, select = "INSERT INTO t VALUES (%s, %s)", "SELECT upper(v) FROM t WHERE id = %s"
    with connect(cluster, protocol) as run:
        run(insert, good := next(ids), "a")
        cluster.query(f"INSERT INTO d.t VALUES ({(bad := next(ids))}, 'panic in a function')")
        for repeats in (0, WARM):
            for _ in range(repeats):
                assert run(select, good) == [("A",)]
            with pytest.raises(ERRORS, match="the computation of a value failed"):
                run(select, bad)
            for _ in range(repeats):
                run(insert, next(ids), "a")
            with pytest.raises(ERRORS, match="the computation of a value failed"):
                run(insert, lost := next(ids), "panic in a conversion")
            assert run(select, lost) == []
    assert count_core_panics(cluster) == core_panics + 2
    assert cluster.pids() == pids


def test_the_transaction_of_such_a_statement_continues(cluster):
    first, second, third = itertools.islice(ids, 3)
    with connect(cluster, "mysql text") as run:
        run("BEGIN")
        run("INSERT INTO t VALUES (%s, 'a')", first)
        with pytest.raises(mysql.connector.Error, match="1815"):
            run("INSERT IGNORE INTO t VALUES (%s, 'b'), (%s, 'panic in a conversion')", second, third)
        run("COMMIT")
    assert cluster.query(f"SELECT id FROM d.t WHERE id >= {first}") == [(first,)]


@pytest.mark.parametrize(
    ("protocol", "is_warm"),
    [
        ("mysql text", True),
        pytest.param("mysql prepared", True, marks=pytest.mark.exhaustive),
        ("mysql prepared", False),
        pytest.param("postgresql text", True, marks=pytest.mark.exhaustive),
        ("postgresql prepared", True),
        pytest.param("postgresql prepared", False, marks=pytest.mark.exhaustive),
    ],
)
def test_the_next_writer_refuses_the_statement_that_aborted_the_last(cluster, protocol, is_warm):
    cluster.wait_all_available(60)
    # The core shares its statements between sessions, so a cold one needs another text.
    insert, bad = f"INSERT INTO t {'' if is_warm else '(id, v) '}VALUES (%s, %s)", (next(ids), "panic in a write")
    writer, core_panics = cluster.writer(), count_core_panics(cluster)
    with connect(cluster, protocol) as run:
        for _ in range(WARM * is_warm):
            run(insert, next(ids), "a")
        with pytest.raises(ERRORS):
            run(insert, *bad)
    wait_for(lambda: cluster.writer() != writer, 60, "the failover")
    assert count_core_panics(cluster) == core_panics + is_warm
    cluster.wait_all_available(60)
    pids = cluster.pids()
    with connect(cluster, protocol) as run:
        for repeats in (0, WARM):
            for _ in range(repeats):
                run(insert, next(ids), "a")
            with pytest.raises(ERRORS, match=REFUSAL):
                run(insert, *bad)
        run(insert, bad[0], "another value")
    assert cluster.pids() == pids


def test_a_read_that_the_router_repeats_aborts_only_one_instance(cluster):
    cluster.wait_all_available(60)
    cluster.wait_caught_up()
    writer, panics = cluster.writer(), len(list_panicked_threads(cluster))
    select = "SELECT id FROM t WHERE id = 1 AND v = %s"
    with connect(cluster, "mysql text", "routing") as run:
        for _ in range(WARM):
            run(select, "b")
        with pytest.raises(ERRORS, match=REFUSAL):
            run(select, "panic in a read")
    assert (cluster.writer(), len(list_panicked_threads(cluster))) == (writer, panics + 1)

"""The statements of one command run natively, and give the responses that separate commands would give."""

from __future__ import annotations

import math
import struct
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from aurora_mysql.core._native import split_command
from aurora_mysql.session.mysql import native_session
from tests.support.cluster import wait_for
from tests.support.exhaustive import mark_seeds
from tests.support.local_server import query, run_local_server
from tests.support.native_twins import PacketClient, fill_in, run_twins, split_more_results
from tests.support.native_workload import Workload

READ = "SELECT n FROM t WHERE id = 1"
UPDATE = "UPDATE t SET n = n + 1 WHERE id = 1"
UPDATE_OTHER = "UPDATE t SET n = n + 1 WHERE id = 2"
WIDE = "SELECT s FROM t WHERE id = 1"
_OK, _END, _ERROR = 0, 0xFE, 0xFF


@pytest.fixture(params=["event_loop", "worker"])
def place(request, monkeypatch):
    for name in ("LEND_AFTER", "_MAX_LEND_AFTER"):
        monkeypatch.setattr(native_session, name, 1 if request.param == "worker" else math.inf)


@pytest.fixture
def server(place, tmp_path):
    with run_local_server(tmp_path) as running:
        with running.connect() as session:
            query(session, "CREATE TABLE t (id INT PRIMARY KEY, n INT, s VARCHAR(16000))")
            query(session, "INSERT INTO t VALUES (1, 0, REPEAT('x', 16000)), (2, 0, 'x')")
            query(session, "CREATE PROCEDURE p() BEGIN SELECT n FROM t WHERE id = 1; SELECT 7; END")
            for sql in ("BEGIN", READ, WIDE, UPDATE, "CALL p()", "ROLLBACK", "COMMIT") * 3:
                query(session, sql)
        yield running


@pytest.fixture
def client(server):
    with closing(PacketClient(server.port)) as connection:
        for _ in range(3):
            connection.run(READ)
        yield connection


def send(client, *statements):
    client.send(b"\x03" + "; ".join(statements).encode(errors="surrogateescape"), 0)
    client.sequence = 0


def receive(client):
    """Return the packets of each result without the flag for more results, and check their numbers."""

    def read():
        expected, packet = (client.sequence + 1) % 256, client.read()
        assert packet
        assert client.sequence == expected
        return packet

    results, has_more = [], True
    while has_more:
        packets = [read()]
        if packets[0][0] not in (_OK, _ERROR):
            packets += [read() for _ in range(packets[0][0] + 1)]
            packets[-1] = split_more_results(packets[-1])[0]
            packets.append(read())
            while packets[-1][0] not in (_END, _ERROR):
                packets.append(read())
        packets[-1], has_more = split_more_results(packets[-1])
        results.append(packets)
    return results


def summarize(results):
    """Return an error number, "ok" or the first value for each result."""
    return [
        struct.unpack_from("<H", one[-1], 1)[0]
        if one[-1][0] == _ERROR
        else "ok"
        if len(one) == 1
        else one[-2][1:].decode()
        for one in results
    ]


def run(client, *statements):
    send(client, *statements)
    return summarize(receive(client))


def count_native(server):
    server.call(server.services.statements.flush)
    return server.services.status["Aurora_native_statements"]


def read_values(server):
    with server.connect() as session:
        return [n for (n,) in query(session, "SELECT n FROM t ORDER BY id")]


def wait_until_blocked(server):
    wait_for(lambda: server.services.engine.locks.statistics.waiting, 10, "a lock wait")


@pytest.mark.parametrize(
    ("sql", "has_escapes", "has_ansi_quotes", "first"),
    [
        ("SELECT 1; SELECT 2", True, False, "SELECT 1"),
        (
            "/* ; */ select ';', `;`, \";\" -- ;\n # ;\n;DO 1",
            True,
            False,
            "/* ; */ select ';', `;`, \";\" -- ;\n # ;\n",
        ),
        ("SELECT 1--1; SELECT 2", True, False, "SELECT 1--1"),
        ("SELECT '\\'; SELECT '; DO 1", True, False, "SELECT '\\'; SELECT '"),
        ("SELECT '\\'; SELECT '; DO 1", False, False, "SELECT '\\'"),
        ('SELECT "\\"; SELECT "; DO 1', True, False, 'SELECT "\\"; SELECT "'),
        ('SELECT "\\"; SELECT "; DO 1', True, True, 'SELECT "\\"'),
        ("SELECT 1;", True, False, None),
        ("SELECT 1; -- x", True, False, None),
        ("SELECT 1;\0", True, False, None),
        ("SELECT '1; SELECT 2", True, False, None),
        ("SELECT /*! 1; */ 2; DO 1", True, False, None),
        ("CREATE PROCEDURE p() BEGIN DO 1; END; DO 2", True, False, None),
    ],
)
def test_where_the_first_statement_ends(sql, has_escapes, has_ansi_quotes, first):
    found = split_command(b"\x03" + sql.encode(), has_escapes, has_ansi_quotes)
    assert (found and sql[: found[0] - 1]) == first


def test_all_statements_run_natively(server, client):
    for n in range(0, 6, 2):
        before = count_native(server)
        results = run(client, UPDATE, READ, "BEGIN", UPDATE, "COMMIT", "CALL p()", READ + ";")
        assert results == ["ok", str(n + 1), "ok", "ok", "ok", str(n + 2), "7", "ok", str(n + 2)]
    assert count_native(server) - before >= 7


@pytest.mark.parametrize(
    ("failing", "errno"),
    [("SELECT nothing FROM t", 1054), ("SELECT FROM", 1064), ("INSERT INTO t VALUES (1, 0, '')", 1062)],
)
def test_an_error_ends_the_command(server, client, failing, errno):
    for n in range(1, 5):
        assert run(client, UPDATE, READ, failing, UPDATE_OTHER) == ["ok", str(n), errno]
        assert run(client, READ) == [str(n)]
    assert read_values(server) == [4, 0]


def test_statements_of_python_and_of_the_core_alternate(client):
    statements = (READ, "SELECT STDDEV(n) FROM t", UPDATE, "SELECT ROW_COUNT()", READ, "DROP PROCEDURE IF EXISTS q")
    create = "CREATE PROCEDURE q() BEGIN DO 1; DO 2; END"
    assert run(client, *statements, create, READ) == ["0", "0", "ok", "1", "1", "ok", "ok", "1"]


def test_each_statement_is_split_in_the_mode_that_the_last_has_left(client):
    for _ in range(4):
        results = run(client, READ, "SET sql_mode = 'NO_BACKSLASH_ESCAPES'", "SELECT '\\'", READ)
        assert results == ["0", "ok", "\\", "0"]
        assert run(client, "SET sql_mode = ''", "SELECT '\\'; '", READ) == ["ok", "'; ", "0"]


def test_the_statements_that_python_splits_follow_the_mode_too(client):
    first, escapes, no_escapes = "DROP TABLE IF EXISTS u", "SET sql_mode = ''", "SET sql_mode = 'NO_BACKSLASH_ESCAPES'"
    quoted = 'SELECT "n" FROM t WHERE id = 1'
    assert run(client, first, "SET sql_mode = 'ANSI'", quoted, escapes, quoted) == ["ok", "ok", "0", "ok", "n"]
    assert run(client, first, no_escapes, r"SELECT 'a\tb'", escapes) == ["ok", "ok", r"a\tb", "ok"]
    assert run(client, first, r"SELECT 'it\'s'", no_escapes, READ, escapes) == ["ok", "it's", "ok", "0", "ok"]
    assert run(client, first, r"SELECT 'it\'s'", no_escapes, r"SELECT '\t'") == ["ok", "it's", "ok", 1235]


def test_packet_numbers_wrap_around(client):
    assert run(client, *[READ, UPDATE] * 150)[-2:] == ["149", "ok"]
    assert run(client, READ) == ["150"]


def test_commands_that_arrive_early_wait_for_the_last_statement(client):
    for statements in ((UPDATE, "SELECT STDDEV(n) FROM t", UPDATE), (READ, UPDATE), (READ,)):
        send(client, *statements)
    for expected in (["ok", "0.5", "ok"], ["2", "ok"], ["3"]):
        client.sequence = 0
        assert summarize(receive(client)) == expected


def test_a_client_without_the_capability_runs_nothing(server):
    with server.connect() as session:
        for _ in range(4):
            query(session, READ)
            with pytest.raises(Exception, match="1064"):
                query(session, f"{UPDATE}; {UPDATE}")
    assert read_values(server) == [0, 0]


@pytest.mark.parametrize("ending", ["commit", "schema_change", "kill", "timeout"])
def test_a_lock_wait_in_the_middle(server, client, ending):
    with server.connect() as holder, server.connect() as other:
        (session_id,) = run(client, "SELECT CONNECTION_ID()")
        run(client, f"SET innodb_lock_wait_timeout = {1 if ending == 'timeout' else 50}", READ, READ, READ)
        run(client, READ)
        query(holder, "BEGIN")
        query(holder, UPDATE)
        send(client, UPDATE_OTHER, UPDATE, READ, UPDATE_OTHER)
        wait_until_blocked(server)
        if ending == "schema_change":
            query(other, "CREATE TABLE u (id INT)")
            query(other, "SET GLOBAL max_connections = 300")
        elif ending == "kill":
            query(other, f"KILL QUERY {session_id}")
        errno = {"kill": 1317, "timeout": 1205}.get(ending)
        if errno is None:
            query(holder, "COMMIT")
        assert summarize(receive(client)) == (["ok", "ok", "2", "ok"] if errno is None else ["ok", errno])
    assert run(client, READ) == ["2" if errno is None else "0"]
    assert read_values(server) == ([2, 2] if errno is None else [0, 1])


@pytest.mark.parametrize("position", range(3))
def test_the_session_leaves_the_core_while_a_commit_is_in_flight(server, client, position):
    statements = [READ, READ, READ]
    statements[position] = UPDATE
    with server.connect() as other:
        server.volume.holding = True
        send(client, *statements)
        wait_for(lambda: server.volume.next > server.volume.vdl, 10, "the commit", every_s=0.001)
        query(other, "SET GLOBAL max_connections = 300")
        server.volume.holding = False
        server.call(server.volume.make_durable)
    assert summarize(receive(client)) == ["0"] * position + ["ok"] + ["1"] * (2 - position)
    assert run(client, READ) == ["1"]


def test_a_client_that_does_not_read_stops_only_its_own_command(server, client):
    count = 3000  # the responses have 48 MB
    send(client, UPDATE_OTHER, *[WIDE] * count, UPDATE_OTHER)
    wait_for(lambda: read_values(server) == [0, 1], 10, "the first statement")
    assert [read_values(server) for _ in range(20)][-1] == [0, 1]
    assert len(receive(client)) == count + 2
    assert read_values(server) == [0, 2]


def test_other_sessions_interrupt_a_command_at_any_point(server, client):
    def change_settings():
        with server.connect() as session:
            while not pending.done():
                query(session, "SET GLOBAL max_connections = 300")

    def run_commands():
        for n in range(0, 120, 6):
            expected = [result for step in range(1, 7) for result in ("ok", str(n + step))]
            assert run(client, *[UPDATE, READ] * 6) == expected

    with ThreadPoolExecutor(1) as pool:
        pending = pool.submit(run_commands)
        change_settings()
        pending.result()


@pytest.mark.parametrize("seed", mark_seeds(range(10), default=[0]))
def test_random_commands_equal_their_separate_statements(place, tmp_path, seed):
    workload = Workload(seed)
    random = workload.random
    others = (
        "BEGIN",
        "COMMIT",
        "SET sql_mode = ''",
        "SET sql_mode = 'ANSI_QUOTES'",
        "SET sql_mode = DEFAULT",
        "SELECT x",
    )
    with run_twins(tmp_path) as twins:
        twins.set_up(*workload.create_tables())
        templates = [workload.make_insert(table) for table in workload.keys for _ in range(2)]
        templates += [workload.make_write() if random.random() < 0.3 else workload.make_query() for _ in range(12)]
        for _ in range(80):
            statements = [
                random.choice(others) if random.random() < 0.15 else fill_in(*workload.bind(random.choice(templates)))
                for _ in range(random.randint(2, 6))
            ]
            expected = []
            for sql in statements:
                send(twins.python, sql)
                expected += receive(twins.python)
                if expected[-1][-1][0] == _ERROR:
                    break
            send(twins.native, *statements)
            assert list(map(sorted, receive(twins.native))) == list(map(sorted, expected)), statements
        assert twins.count_native_statements() >= 20

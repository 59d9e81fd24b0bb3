"""Test that compiled statements outlive their plans, and that the budget evicts them one by one."""

from __future__ import annotations

import struct
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from pathlib import Path

import pymysql
import pytest
from pymysql.constants import CLIENT, COMMAND, FIELD_TYPE

from aurora_mysql.sql.caches.cache_budget import CacheBudget
from aurora_mysql.sql.caches.object_sizes import measure
from aurora_mysql.sql.context.dependencies import Dependencies
from aurora_mysql.sql.planning import statement_plans as planning
from tests.support.applications.protocol import Channel, Endpoint, Response, log_in
from tests.support.local_server import LocalServer, query, run_local_server
from tests.support.native_server import Client

LIMIT_BYTES = 1536 << 10
COLUMNS = ", ".join(f"c{number} INT DEFAULT 0" for number in range(25))
SHAPES = (
    "SELECT * FROM t WHERE id = ?",
    "SELECT ROUND(a.c1, 2) AS r FROM t a JOIN t b ON b.c2 = a.c2 JOIN t c ON c.id = b.id WHERE a.id = ?",
    "SELECT * FROM t WHERE id = ? FOR UPDATE",
    "UPDATE t SET c1 = c1 + 1 WHERE id = ?",
)


@pytest.fixture
def server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[LocalServer]:
    monkeypatch.setattr(planning, "CacheBudget", lambda _, collect: CacheBudget(LIMIT_BYTES, collect))
    with run_local_server(tmp_path) as running:
        yield running


def connect(server: LocalServer) -> closing[Channel]:
    login = struct.pack("<IIB23x", CLIENT.PROTOCOL_41 | CLIENT.SECURE_CONNECTION | CLIENT.PLUGIN_AUTH, 0, 255)
    return closing(log_in(Endpoint(server.port, "admin"), login + bytes(3)))


def send(channel: Channel, command: int, argument: bytes) -> Response:
    channel.send(bytes([command]) + argument)
    response = channel.read_response(command)
    assert not response.error, response.message
    return response


def count_rows(channel: Channel, sql: str, value: int, *, is_prepared: bool) -> int:
    if not is_prepared:
        return send(channel, COMMAND.COM_QUERY, sql.replace("?", str(value)).encode()).row_count
    statement_id = send(channel, COMMAND.COM_STMT_PREPARE, sql.encode()).statement_id
    execution = struct.pack("<IBIBBHq", statement_id, 0, 1, 0, 1, FIELD_TYPE.LONGLONG, value)
    response = send(channel, COMMAND.COM_STMT_EXECUTE, execution)
    send(channel, COMMAND.COM_STMT_CLOSE, execution[:4])
    return response.row_count


def create_databases(server: LocalServer, count: int) -> None:
    with server.connect() as admin:
        for number in range(count):
            query(admin, f"CREATE DATABASE d{number}")
            query(admin, f"CREATE TABLE d{number}.t (id INT PRIMARY KEY, {COLUMNS})")
            query(admin, f"INSERT INTO d{number}.t (id) VALUES ({number})")


def count_plans(server: LocalServer) -> int:
    return server.services.planning_counters.foreground.plans


@pytest.mark.parametrize("is_prepared", [False, True])
def test_databases_whose_plans_exceed_the_budget_stop_planning(server: LocalServer, is_prepared: bool) -> None:
    create_databases(server, 10)

    def run_round() -> int:
        before = count_plans(server)
        for number in range(10):
            with connect(server) as channel:
                send(channel, COMMAND.COM_INIT_DB, b"d%d" % number)
                assert [count_rows(channel, sql, number, is_prepared=is_prepared) for sql in SHAPES] == [1] * 4
        return count_plans(server) - before

    assert run_round() >= 40
    run_round()
    assert run_round() == 0
    with server.connect() as admin:
        query(admin, "CREATE TABLE unrelated (id INT PRIMARY KEY)")
    assert run_round() == 0


@pytest.mark.parametrize("is_prepared", [False, True])
def test_new_statements_evict_only_the_unused_ones(server: LocalServer, is_prepared: bool) -> None:
    create_databases(server, 1)
    memory = server.services.run_inner.planning.memory
    with connect(server) as channel:
        send(channel, COMMAND.COM_INIT_DB, b"d0")

        def is_planned(number: int) -> bool:
            before = count_plans(server)
            assert count_rows(channel, f"SELECT * FROM t a{number} WHERE id = ?", 0, is_prepared=is_prepared) == 1
            return count_plans(server) > before

        assert is_planned(0)
        for number in range(1, 140 if is_prepared else 280):
            assert is_planned(number)
            assert not is_planned(0)
            assert server.call(lambda: memory.bytes) <= LIMIT_BYTES
        assert is_planned(20)
        server.call(memory.clear)
        assert memory.bytes == 0
        assert is_planned(0)


def test_databases_share_code_but_not_locks_or_writes(server: LocalServer) -> None:
    create_databases(server, 2)
    locking = "SELECT id FROM t WHERE id >= 0 FOR UPDATE NOWAIT"
    with server.connect(database="d0") as first, server.connect(database="d1") as second:
        for number, connection in enumerate((first, second)):
            query(connection, "BEGIN")
            query(connection, "INSERT INTO t (id) VALUES (9)")
            for _ in range(2):
                assert query(connection, locking) == [(number,), (9,)]
        with server.connect(database="d1") as third, pytest.raises(pymysql.MySQLError, match="NOWAIT"):
            query(third, locking)
    entries = server.services.run_inner.text_cache._plans.items.values()
    programs = [entry.value.found.plan.program.native for entry in entries if entry.value.verb == "SELECT"]
    assert len(programs) == 2 and programs[0].describe_code() == programs[1].describe_code()


def test_dependencies_keep_no_copy_of_the_accounts(server: LocalServer) -> None:
    with server.connect() as admin:
        query(admin, "CREATE ROLE " + ", ".join(f"tenant{number}" for number in range(50)))
    dependencies = Dependencies()
    dependencies.add_accounts(server.services.engine.catalog)
    assert measure(dependencies) < 2000


def test_first_cascade_after_the_eviction_of_its_plan_returns_to_the_core(server: LocalServer) -> None:
    client = Client(server, "d")
    with client.connection:
        client(
            "CREATE TABLE p (id INT PRIMARY KEY)",
            "CREATE TABLE c (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES p (id) ON DELETE CASCADE)",
        )
        delete = "DELETE FROM p ORDER BY id LIMIT 1"
        client.run_natively(delete)
        executor = server.services.run_inner
        for cache in (executor.text_cache._plans, executor.planning._plans._entries):
            for key in list(cache.items):
                server.call(partial(cache.remove, key))
        client(f"INSERT INTO p VALUES {', '.join(f'({n})' for n in range(20))}", "INSERT INTO c SELECT id FROM p")
        client.run_natively(delete)
        assert client("SELECT id FROM c") == client("SELECT id FROM p")

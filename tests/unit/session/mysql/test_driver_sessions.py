"""The core serves what drivers send around their statements, at every isolation level, as Python does."""

from __future__ import annotations

import socket
from collections.abc import Iterator, Sequence
from contextlib import closing

import pymysql
import pytest

from aurora_mysql.session.mysql import session_states
from aurora_mysql.session.mysql.commands import CommandHandler
from aurora_mysql.session.mysql.connection import Connection
from aurora_mysql.sql.parse.session_statements import list_session_variables
from tests.support.driver_sessions import SCHEMA, DriverClient, DriverSession, read_sessions
from tests.support.local_server import LocalServer, query, run_local_server
from tests.support.native_server import THREADS, Client, count_native, use_core_at_once

_DRIVERS = read_sessions()
#: This driver tracks the session's state.
_DJANGO = _DRIVERS[-1]
_WARM_UP_RUNS = 3
_RESET = b"\x1f"
_READ, _WRITE = "SELECT n FROM t WHERE id = 1", "UPDATE t SET n = n + 1 WHERE id = 1"
_PREPARE, _EXECUTE = b"\x16" + _READ.encode(), b"\x17\1\0\0\0\0\1\0\0\0"
_SERIALIZABLE = "TRANSACTION ISOLATION LEVEL SERIALIZABLE"
_Commands = Sequence[str | bytes]


@pytest.fixture(scope="module")
def shared_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalServer]:
    with run_local_server(tmp_path_factory.mktemp("drivers")) as server:
        with server.connect() as connection:
            for sql in (*SCHEMA, "CREATE TABLE dirty (id INT PRIMARY KEY, k INT, KEY (k))"):
                query(connection, sql)
        yield server


@pytest.fixture(params=THREADS)
def server(shared_server: LocalServer, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> LocalServer:
    use_core_at_once(monkeypatch, request.param)
    return shared_server


def _run_session(
    server: LocalServer, driver: DriverSession, commands: _Commands
) -> tuple[list[list[bytes]], _Commands]:
    """Return the responses on a new connection, and the commands that Python has run."""
    responses, in_python, begin = [], [], CommandHandler._begin

    def note_command(handler: CommandHandler, **options: bool) -> None:
        in_python.append(commands[len(responses)])
        begin(handler, **options)

    with closing(DriverClient(server.port, driver)) as client:
        client.run("UPDATE t SET n = id")
    with closing(DriverClient(server.port, driver)) as client, pytest.MonkeyPatch.context() as patch:
        patch.setattr(CommandHandler, "_begin", note_command)
        for command in commands:
            responses.append(client.run(command))
    return responses, in_python


def _compare(server: LocalServer, commands: _Commands, driver: DriverSession = _DJANGO) -> _Commands:
    """Assert that the responses equal those without the core, and return the commands that stay in Python."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Connection, "may_use_core", False)
        expected, _ = _run_session(server, driver, commands)
    for _ in range(_WARM_UP_RUNS):
        responses, in_python = _run_session(server, driver, commands)
        assert responses == expected
    return in_python


@pytest.mark.parametrize("driver", _DRIVERS, ids=lambda driver: driver.name)
def test_recorded_sessions_run_in_the_core(server: LocalServer, driver: DriverSession) -> None:
    assert _compare(server, driver.commands, driver) == []


@pytest.mark.parametrize(
    ("commands", "in_python"),
    [
        (
            ["SET NAMES utf8, @@SESSION.sql_mode = CONCAT(@@sql_mode, ',ANSI'), wait_timeout = 9", "SELECT @@sql_mode"],
            [],
        ),
        (["SELECT @@autocommit", "SET autocommit = 0", "SELECT @@autocommit", "SELECT 1", _READ, "SELECT 1"], []),
        (["SET time_zone = '+01:00'", "SET autocommit = 0", _WRITE, _RESET, "SELECT @@time_zone", _READ], []),
        ([_PREPARE, _EXECUTE, "SET sql_select_limit = 0", _EXECUTE, "SET sql_select_limit = 1", _EXECUTE], []),
        ([_PREPARE, _EXECUTE, _RESET, _EXECUTE], [3]),
        (["USE d", "SELECT DATABASE()", "USE mysql", "SELECT DATABASE()"], [2]),
        (["SET sql_log_off = 1", _READ, _RESET, "SET min_examined_row_limit = 5"], [0, 2, 3]),
        (["SET @a = 1", _RESET, "SELECT @a"], [1]),
        (["SET time_zone = '+02:00'", "SHOW VARIABLES LIKE 'time_zone'"], [1]),
        (["SET wait_timeout = 0", "SHOW WARNINGS", "SET time_zone = 'x'", "SELECT @@error_count"], [0, 1, 2, 3]),
        (["SET TRANSACTION READ ONLY", "SELECT 1", "BEGIN", "SET TRANSACTION READ ONLY", "COMMIT", "BEGIN"], [3]),
        (["SET TRANSACTION READ ONLY", f"SET {_SERIALIZABLE}", _WRITE, _READ, _WRITE], [2]),
    ],
)
def test_replayed_commands_have_their_effects(server: LocalServer, commands: _Commands, in_python: list[int]) -> None:
    _compare(server, [f"SET {_SERIALIZABLE}"])
    assert _compare(server, commands) == [commands[at] for at in in_python]


def test_dropped_states_are_recorded_again(server: LocalServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(session_states, "MAX_BYTES", 9000)
    assert _compare(
        server, [sql for n in (7, 8, 7, 9, 7) for sql in (f"SET wait_timeout={n}", "SELECT @@wait_timeout")]
    )


def test_replies_follow_global_variables_and_privileges(server: LocalServer) -> None:
    commands = ["SELECT @@global.net_read_timeout", "SET net_read_timeout = DEFAULT", "SELECT @@net_read_timeout"]
    restricted = "SET sql_require_primary_key = 0"
    with server.connect() as admin:
        query(admin, "CREATE USER IF NOT EXISTS app")
        query(admin, "GRANT SELECT ON d.* TO app")
        for value in (31, 30):
            query(admin, f"SET GLOBAL net_read_timeout = {value}")
            assert _compare(server, [restricted, *commands]) == []
    with closing(DriverClient(server.port, _DJANGO, "app")) as client:
        assert client.run(restricted)[0][:3] == b"\xff" + (1227).to_bytes(2, "little")


@pytest.mark.parametrize(
    ("commands", "locks"),
    [
        ([f"SET {_SERIALIZABLE}", "BEGIN", _READ], True),
        ([f"SET {_SERIALIZABLE}", "SET autocommit = 0", "SELECT 1", _READ], True),
        ([f"SET {_SERIALIZABLE}", "BEGIN", _READ, "COMMIT", "BEGIN", _READ], False),
        ([f"SET {_SERIALIZABLE}", _READ, "BEGIN", _READ], False),
        ([f"SET {_SERIALIZABLE}", _WRITE, "BEGIN", _READ], False),
        (["SET autocommit = 0", "SELECT @@transaction_isolation", f"SET SESSION {_SERIALIZABLE}", _READ], True),
        (["BEGIN", f"SET SESSION {_SERIALIZABLE}", _READ], False),
        ([f"SET SESSION {_SERIALIZABLE}", _PREPARE, _EXECUTE, "BEGIN", _EXECUTE], True),
        ([f"SET {_SERIALIZABLE}", "BEGIN", _PREPARE, _EXECUTE, "COMMIT", "BEGIN", _EXECUTE], False),
    ],
)
def test_queries_lock_only_at_serializable(server: LocalServer, commands: _Commands, locks: bool) -> None:
    assert _compare(server, commands) == []
    with closing(DriverClient(server.port, _DJANGO)) as client, closing(DriverClient(server.port, _DJANGO)) as other:
        for command in commands:
            client.run(command)
        assert (b"NOWAIT" in other.run(f"{_READ} FOR UPDATE NOWAIT")[-1]) is locks


@pytest.mark.parametrize(
    ("change", "errno"),
    [
        ("ALTER USER guest IDENTIFIED BY 'other'", 1045),
        ("ALTER USER guest ACCOUNT LOCK", 3118),
        ("ALTER USER guest PASSWORD EXPIRE", 1862),
        ("REVOKE reading FROM guest", 1044),
        ("REVOKE SELECT ON d.* FROM reading", 1044),
        ("SET GLOBAL offline_mode = ON", 3032),
        ("SET GLOBAL init_connect = 'SELECT nothing'", 1184),
    ],
)
def test_a_repeated_login_is_checked_again(shared_server: LocalServer, change: str, errno: int) -> None:
    def log_in(password: str) -> pymysql.Connection:
        return pymysql.connect(
            port=shared_server.port, user="guest", password=password, database="d", ssl_disabled=True
        )

    with shared_server.connect() as admin:
        query(admin, "CREATE ROLE reading")
        query(admin, "GRANT SELECT ON d.* TO reading")
        query(admin, "CREATE USER guest IDENTIFIED BY 'secret' DEFAULT ROLE reading")
        for _ in range(2):
            with log_in("secret") as guest:
                assert query(guest, "SELECT id FROM t WHERE id = 1") == [(1,)]
        with pytest.raises(pymysql.Error, match="1045"):
            log_in("wrong")
        query(admin, change)
        with pytest.raises(pymysql.Error, match=str(errno)):
            log_in("secret")
        query(admin, "SET GLOBAL offline_mode = OFF, init_connect = ''")
        query(admin, "DROP USER guest, reading")


def test_connections_inherit_keepalive(shared_server: LocalServer, monkeypatch: pytest.MonkeyPatch) -> None:
    options, greet = [], Connection._greet

    def note_option(connection: Connection) -> None:
        options.append(connection.find_lendable_socket()[0].getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE))
        greet(connection)

    monkeypatch.setattr(Connection, "_greet", note_option)
    shared_server.connect().close()
    assert options == [1]


def test_dirty_reads_see_all_writers(server: LocalServer) -> None:
    def check(reader: pymysql.Connection, expected: list[tuple[int, int]]) -> None:
        for condition in ("id IN (1, 2, 3, 4, 5)", "k BETWEEN 1 AND 9"):
            for _ in range(_WARM_UP_RUNS):
                before = count_native(server)
                assert query(reader, f"SELECT id, k FROM dirty WHERE {condition} ORDER BY id") == expected
            assert count_native(server) == before + 1

    with server.connect() as reader, server.connect() as first, server.connect() as second:
        query(reader, "REPLACE INTO dirty VALUES (1, 1), (2, 2), (3, 3)")
        query(reader, "SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED")
        check(reader, [(1, 1), (2, 2), (3, 3)])
        for connection in (reader, first, second):
            connection.begin()
        query(first, "DELETE FROM dirty WHERE id = 1")
        query(first, "INSERT INTO dirty VALUES (4, 4)")
        query(second, "UPDATE dirty SET k = 7 WHERE id = 2")
        query(reader, "INSERT INTO dirty VALUES (5, 5)")
        check(reader, [(2, 7), (3, 3), (4, 4), (5, 5)])
        first.rollback()
        check(reader, [(1, 1), (2, 7), (3, 3), (5, 5)])


@pytest.mark.parametrize(
    "sql",
    [
        "SET GLOBAL wait_timeout = 1",
        "SET wait_timeout = 1, @@persist.wait_timeout = 1",
        "SET GLOBAL TRANSACTION READ ONLY",
        "SET NAMES utf8, @a = 1",
        "SET NAMES utf8; DELETE FROM t",
        "SET NAMES utf8 /*! , @a = 1 */",
        "SET ROLE ALL",
        "SET sql_mode = @old",
        "SET wait_timeout = (SELECT n FROM t)",
        "SET wait_timeout = 1 = CURRENT_TIME",
        "SELECT @@version, NOW()",
        "SELECT @@version, CURRENT_DATE",
        "SELECT @@version, d.concat(1)",
        "SELECT @@version, `concat`(1)",
        "SELECT @@version AS v FROM t",
        "SELECT @@version INTO @a",
    ],
)
def test_other_statements_are_never_replayed(sql: str) -> None:
    assert list_session_variables(sql) is None


@pytest.mark.parametrize("thread", THREADS)
def test_replayed_read_only_follows_the_variable_and_the_role(tmp_path, monkeypatch, thread):
    use_core_at_once(monkeypatch, thread)
    sql = "SELECT @@GLOBAL.read_only, @@innodb_read_only"
    with run_local_server(tmp_path) as server, server.connect() as other:
        engine = server.services.engine
        monkeypatch.setattr(type(server.services.cluster), "is_writer", lambda _: engine.is_writer)
        client = Client(server, "d")
        for value in (0, 1, 0):
            query(other, f"SET GLOBAL read_only = {value}")
            assert [client(sql)] == client.run_natively(sql) == [[(value, 0)]]
        server.call(engine.become_reader)
        assert [client(sql)] == client.run_natively(sql) == [[(1, 1)]]
        client.connection.close()

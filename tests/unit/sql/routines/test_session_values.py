"""Test that the core reads and assigns user variables, and knows USER() and similar functions, exactly as Python."""

import logging
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest

from aurora_mysql.sql.routines.invocation import Invocation
from tests.support.cluster import wait_for
from tests.support.local_server import query, run_local_server
from tests.support.native_server import Client, list_waiters, use_core_at_once

TOUCH = "UPDATE items SET n = n + 1 WHERE id = 1"
RESET_CONNECTION = 0x1F
VALUES = (
    *("NULL", "7", "-7", "18446744073709551615", "1.50", "-1234.5", "1e0", "1 / 3", "IF(1, 1.5, 2.250)", "9" * 50),
    *("'a'", "'A' COLLATE utf8mb4_bin", "'Straße'", "CONVERT('é' USING latin1)", "CONVERT('a' USING utf16)", "x'41'"),
    *("DATE'2020-01-02'", "TIMESTAMP'2020-01-02 03:04:05.60'", "TIME'-01:02:03'", "JSON_ARRAY(1.50, DATE'2020-01-02')"),
    *("REPEAT('a', 70000)", "CAST(1.1 AS FLOAT)", "1 = 1"),
)
_databases = count()


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("values")) as running:
        yield running


@pytest.fixture
def run(server, monkeypatch, caplog):
    use_core_at_once(monkeypatch, "worker")
    with server.connect() as admin:
        query(admin, f"CREATE DATABASE {(database := f'v{next(_databases)}')}")
    client = Client(server, database)
    client("CREATE TABLE items (id INT PRIMARY KEY, n INT)", "INSERT INTO items VALUES (1, 10), (2, 20), (3, 30)")
    client("CREATE TABLE log (id INT AUTO_INCREMENT PRIMARY KEY, n TINYINT, note LONGTEXT)")
    with client.connection:
        yield client
    assert not [record for record in caplog.get_records("call") if record.levelno >= logging.ERROR]


@pytest.fixture
def other(run):
    client = Client(run.server, run.database)
    with client.connection:
        yield client


def add_trigger(run, body):
    run(f"CREATE TRIGGER audit AFTER UPDATE ON items FOR EACH ROW BEGIN {body}; END")


def read_note(run):
    return run("SELECT note FROM log ORDER BY id DESC LIMIT 1")[0][0]


@pytest.mark.parametrize(
    "body",
    [
        "IF @off IS NULL THEN INSERT INTO log (note) VALUES (@Who); END IF",
        "SET @e = (SELECT id FROM items WHERE id = NEW.id); INSERT IGNORE INTO log (n, note) VALUES (@e, @`who`)",
        "DECLARE v INT; SELECT id, @who INTO v, @e FROM items WHERE id = 2; INSERT INTO log (n, note) VALUES (v, @e)",
        "INSERT INTO log () VALUES (); SET @id = LAST_INSERT_ID(); UPDATE log SET note = @who WHERE id = @id",
    ],
)
def test_a_trigger_uses_the_variables_of_each_session_in_the_core(run, other, body):
    add_trigger(run, body)
    for client, value in (run, "ann"), (other, "bob"), (run, 7), (other, None), (run, "eve"):
        client(f"SET @who = {client.connection.escape(value)}", TOUCH)
        first = read_note(run)
        client.run_natively(TOUCH)
        assert first == read_note(run) == (value and str(value))


def test_a_write_on_the_event_loop_runs_its_triggers_in_the_core(run, monkeypatch):
    add_trigger(run, "SET @rows = @rows + 1; INSERT INTO log (n, note) VALUES (@rows, USER())")
    run("SET @rows = 0", TOUCH)
    invocations, start = [], Invocation.run
    monkeypatch.setattr(Invocation, "run", lambda one: invocations.append(one) or start(one))
    assert run("UPDATE items SET n = 0", "SELECT @rows, SUM(n) FROM log") == [(4, 10)]
    assert len(invocations) == 1  # The first row opens the trigger's table.


def test_a_trigger_has_the_identity_of_its_caller_and_its_definer(run, other):
    identity = "CONCAT_WS(' ', USER(), SESSION_USER(), CONNECTION_ID(), CURRENT_USER(), DATABASE())"
    run("CREATE USER auditor", "GRANT ALL ON *.* TO auditor")
    run(f"""CREATE DEFINER = auditor TRIGGER audit AFTER UPDATE ON items FOR EACH ROW
        IF CURRENT_USER() <> USER() THEN INSERT INTO log (note) VALUES ({identity}); END IF""")
    other("USE mysql")
    for client in run, other:
        own = client(f"SELECT {identity}")
        assert client.run_natively(f"SELECT {identity}") == [own]
        client.run_natively(TOUCH.replace("items", f"{run.database}.items"))
        assert read_note(run).split() == [*own[0][0].split()[:3], "auditor@%", run.database]


def test_compiled_steps_equal_plain_statements_for_each_type(run):
    steps = ("SET @b = @a", "SELECT @a = 'a', CONCAT(@a) INTO @c, @d", "INSERT INTO log (note) VALUES (@a)")
    report = "SELECT @a, @b, @c, @d, COLLATION(@a), COLLATION(@b), COLLATION(@d)"
    branches = "".join(f"WHEN {number} THEN SET @a = {value};" for number, value in enumerate(VALUES))
    run(f"CREATE PROCEDURE p(k INT) BEGIN CASE k {branches} END CASE; {'; '.join(steps)}; END")
    for number, value in enumerate(VALUES):
        compiled = run(f"CALL p({number})", report), read_note(run)
        assert repr(compiled) == repr((run(f"SET @a = {value}", *steps, report), read_note(run))), value


def test_python_takes_over_after_many_types(run):
    run("CREATE PROCEDURE p() SET @b = @a")
    for value in (f"{'1' * whole}.{'5' * scale}" for whole in range(1, 7) for scale in range(1, 7)):
        assert str(run(f"SET @a = {value}", "CALL p()", "SELECT @b")[0][0]) == value


def test_an_assignment_counts_once_and_outlasts_errors_and_rollbacks(run):
    add_trigger(run, "SET @rows = @rows + 1; INSERT INTO log (n) VALUES (NEW.n)")
    run("SET @rows = 0")
    run.run_natively("UPDATE items SET n = n + 1")
    run("UPDATE items SET n = id * 10", "SET @rows = 0")
    assert run.fail("UPDATE items SET n = n + 110") == 1264
    assert run("SELECT @rows") == [(2,)]
    assert run("BEGIN", "UPDATE items SET n = n + 1", "ROLLBACK", "SELECT @rows") == [(5,)]


@pytest.mark.parametrize("is_killed", [False, True])
def test_an_assignment_before_a_lock_wait_counts_once(run, other, is_killed):
    add_trigger(run, "SET @rows = @rows + 1; UPDATE log SET n = 1 WHERE id = 1")
    run("INSERT INTO log () VALUES ()", "SET @rows = 0")
    run.run_natively(TOUCH)
    ((own_id, before),) = run("SELECT CONNECTION_ID(), @rows")
    other("BEGIN", "SELECT * FROM log FOR UPDATE")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(run.fail if is_killed else run, TOUCH)
        wait_for(lambda: list_waiters(run.server) == {own_id: True}, 10, "the lock wait")
        other(f"KILL QUERY {own_id}" if is_killed else "COMMIT")
        waiting.result()
    assert run("SELECT @rows") == [(before + 1,)]


def test_a_step_sees_what_its_own_trigger_assigns(run):
    run("CREATE TRIGGER retype AFTER INSERT ON log FOR EACH ROW SET @a = 'text'")
    insert = "INSERT INTO log (note) VALUES (@a), (@a)"
    run(f"CREATE PROCEDURE p() BEGIN SET @a = NULL; {insert}; END")
    for _ in range(4):
        run("CALL p()")
        assert read_note(run) == "text"


def test_a_reset_removes_the_variables_that_the_core_has_assigned(run):
    add_trigger(run, "SET @rows = IFNULL(@rows, 0) + 1; INSERT INTO log (n) VALUES (@rows)")
    for _ in range(5):
        for _ in range(2):  # The core learns to replay the reset of a session without variables.
            run.connection._execute_command(RESET_CONNECTION, b"")
            run.connection._read_ok_packet()
        run(TOUCH, TOUCH)
    assert run("SELECT n FROM log ORDER BY id") == [(1,), (2,)] * 5


def test_a_client_assigns_literals_in_the_core(run):
    for value in "7", "'it''s'", "1.50", "1e0":
        run.run_natively(f"SET @a = {value}, @B := 2")
        assert repr(run("SELECT @a, @b")) == repr(run(f"SELECT {value}, 2"))
    for value in ".5", "007.5", "18446744073709551615", "9" * 30:
        assert repr(run(f"SET @a = {value}, @B := 2", "SELECT @a")) == repr(run(f"SELECT {value}"))


def test_case_reads_its_variable_before_a_branch_assigns_it(run):
    run("CREATE FUNCTION advance() RETURNS INT NO SQL BEGIN SET @n = @n + 1; RETURN @n; END")
    run("CREATE PROCEDURE p() CASE @n WHEN advance() THEN SELECT 'new'; WHEN 0 THEN SELECT 'old'; END CASE")
    assert [run("SET @n = 0", "CALL p()") for _ in range(3)] == [[("old",)]] * 3


@pytest.mark.parametrize("call", ["CURRENT_USER()", "CURRENT_USER"])
def test_current_user_in_a_view_is_its_definer(run, call):
    run("CREATE USER IF NOT EXISTS author", "GRANT SELECT, UPDATE ON *.* TO author")
    for security, expected in (("DEFINER", 3), ("INVOKER", 0)):
        select = f"SELECT * FROM items WHERE {call} = 'author@%'"
        run(f"CREATE OR REPLACE DEFINER = author SQL SECURITY {security} VIEW own AS {select}")
        with run.connection.cursor() as cursor:
            for sql in ("SELECT * FROM own", "UPDATE own SET n = n + 1") * 3:
                assert cursor.execute(f"{sql} WHERE {call} <> 'author@%'") == expected

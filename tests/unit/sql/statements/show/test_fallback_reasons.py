"""The digests and status variables say why a statement ran in Python, and why it used DuckDB."""

from __future__ import annotations

import json
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pymysql
import pytest

from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.monitoring.metrics import collect_fallbacks
from aurora_mysql.session.mysql.connection import Connection
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from tests.support.cluster import ROOT, wait_for
from tests.support.local_server import in_duckdb, query, run_local_server
from tests.support.native_twins import PacketClient

DIGESTS = "performance_schema.events_statements_summary_by_digest"
READ = "SELECT n FROM t WHERE id = 1"
UPDATE = "UPDATE t SET n = n + 1 WHERE id = 1"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("reasons")) as running, running.connect() as session:
        for sql in (
            "CREATE TABLE t (id INT PRIMARY KEY, n INT, k INT, s VARCHAR(9), f FLOAT, KEY (k), KEY (s))",
            "INSERT INTO t VALUES " + ",".join(f"({n}, 0, {n // 6000}, 's{n}', 1)" for n in range(1, 12_000)),
            "CREATE TABLE large AS SELECT a.id FROM t a, t b WHERE b.id < 20",
            in_duckdb("SELECT STDDEV(n) FROM t"),  # the applier's statistics are part of a plan's key
        ):
            query(session, sql)
        table = running.services.engine.row_store.table(running.services.engine.catalog.tables["d", "t"].id)
        wait_for(lambda: query(session, "SELECT id FROM t WHERE id = 2") and table.readable, 60, "the row store")
        yield running


@pytest.fixture
def session(server):
    with server.connect() as connection:
        yield connection


@pytest.fixture
def admin(server):
    with server.connect() as connection:
        query(connection, f"TRUNCATE {DIGESTS}")
        yield connection


def read_digest(admin, sql):
    """Return the number of native executions, and the reasons for Python and for DuckDB."""
    with admin.cursor() as cursor:
        columns = "COUNT_NATIVE, PYTHON_REASONS, DUCKDB_REASONS"
        cursor.execute(f"SELECT {columns} FROM {DIGESTS} WHERE DIGEST = STATEMENT_DIGEST(%s)", (sql,))
        ((native, *reasons),) = cursor.fetchall()
    return native, *(text and json.loads(text) for text in reasons)


def warm(admin, session, *statements):
    for sql in statements * 4:
        query(session, sql)
    query(admin, f"TRUNCATE {DIGESTS}")


def test_first_execution_is_counted_everywhere(server, admin, session):
    def read_status():
        return int(query(admin, "SHOW GLOBAL STATUS LIKE 'Aurora_python_reason_warm_up'")[0][1])

    sql, before = "UPDATE t SET k = 0, n = 0 WHERE id = 5", read_status()
    for _ in range(31):
        query(session, sql)
    assert read_status() > before
    python, _ = collect_fallbacks(server.services.statements)
    assert python.samples["warm_up",] > before
    assert read_digest(admin, sql) == (30, {"warm_up": 1}, None)
    shown = query(admin, "SELECT native_count, python_reasons FROM sys.statement_analysis WHERE native_count = 30")
    assert shown == [(30, '{"warm_up": 1}')]


def test_new_value_of_a_pinned_literal_is_no_warm_up(admin, session):
    for digits in (1, 2, 3, 3):
        query(session, sql := f"SELECT CAST(n AS DECIMAL(9, {digits})) AS d FROM t WHERE id = 1")
    assert read_digest(admin, sql) == (1, {"warm_up": 1, "literal": 2}, None)


def test_query_enters_the_core_at_once(admin, session):
    for number in range(5):
        query(session, f"SELECT k, n FROM t WHERE id = {number}")
    assert read_digest(admin, "SELECT k, n FROM t WHERE id = 1")[0] >= 3


@pytest.mark.parametrize(
    ("sql", "python", "duckdb"),
    [
        ("SELECT n FROM t WHERE id = 01", "text", None),
        (f"{READ} AND s <> '{'x' * 66_000}'", "too_large", ...),
        (f"SELECT ({READ} FOR UPDATE)", "not_cached", ...),
        ("SET @a = 1, sql_notes = 1", "statement_type", None),
        ("INSERT IGNORE INTO t (id) SELECT 1 FROM t WHERE id = 0", "clause", None),
        ("SELECT n / 0 FROM t WHERE id = 1", "value", None),
        ("SELECT CURRENT_ROLE(), s FROM t WHERE id = 1", "function", None),
        ("SELECT COUNT(*) FROM t a JOIN t b USING (k) WHERE a.id < 900", "many_rows", "many_rows"),
        ("SELECT COUNT(*) FROM large", ..., "full_scan"),
        ("SELECT * FROM JSON_TABLE('[1]', '$[*]' COLUMNS (n FOR ORDINALITY)) j", ..., "query_form"),
        (
            "UPDATE t JOIN JSON_TABLE('[1]', '$[*]' COLUMNS (id FOR ORDINALITY)) j USING (id) SET n = 0",
            ...,
            "write_form",
        ),
        ("SELECT COUNT(*) FROM information_schema.engines", ..., "system_table"),
        ("SELECT id + 0 FROM t WHERE id = '1x'", "value", ...),
    ],
    ids=lambda value: str(value)[:50],
)
def test_reasons_of_a_statement(admin, session, sql, python, duckdb):
    warm(admin, session, sql)
    query(session, sql)
    native, *found = read_digest(admin, sql)
    assert native == 0
    for reasons, expected in zip(found, (python, duckdb), strict=True):
        assert expected is ... or reasons == (expected and {expected: 1})


@pytest.mark.parametrize(
    ("before", "sql", "reason"),
    [
        (["CREATE TEMPORARY TABLE own (id INT)"], READ, "session_state"),
        (["SET auto_increment_increment = 2"], READ, "session_state"),
        (["BEGIN", UPDATE], "BEGIN", "transaction_control"),
    ],
)
def test_reasons_of_a_session(admin, session, before, sql, reason):
    warm(admin, session, "BEGIN", READ, UPDATE, "COMMIT")
    for step in (*before, sql):
        query(session, step)
    assert read_digest(admin, sql)[1] == {reason: 1}


def test_session_that_may_not_use_the_core(admin, session, monkeypatch):
    warm(admin, session, READ)
    query(session, "DO 1")
    monkeypatch.setattr(Connection, "may_use_core", False)
    query(session, READ)
    assert read_digest(admin, READ)[1] == {"instance_state": 1}


def test_failing_statement(admin, session):
    warm(admin, session, "INSERT INTO t (id) VALUES (0)", "DELETE FROM t WHERE id = 0")
    for sql, reason in (("INSERT INTO t (id) VALUES (1)", "constraint"), ("SELECT no FROM t", "error_or_warning")):
        with pytest.raises(pymysql.MySQLError):
            query(session, sql)
        assert read_digest(admin, sql)[1] == {reason: 1}


def test_lock_wait(server, admin, session):
    query(session, "SET max_execution_time = 60000")  # without a time limit, the statement waits in the core
    warm(admin, session, UPDATE)
    with server.connect() as holder, ThreadPoolExecutor(1) as pool:
        query(holder, "BEGIN")
        query(holder, f"{READ} FOR UPDATE")
        pending = pool.submit(query, session, UPDATE)
        wait_for(lambda: server.services.engine.locks.statistics.waiting, 10, "the lock wait")
        query(holder, "COMMIT")
        pending.result()
    assert read_digest(admin, UPDATE)[1] == {"lock_wait": 1}


def test_parameter_that_the_core_does_not_take(server, admin):
    sql = "SELECT s FROM t WHERE id = ?"
    with closing(PacketClient(server.port)) as client:
        for _ in range(4):
            client.run(sql, [1], is_binary=True)
        query(admin, f"TRUNCATE {DIGESTS}")
        for parameter in (1, 2**64 - 1):
            client.run(sql, [parameter], is_binary=True)
    assert read_digest(admin, sql.replace("?", "1"))[:2] == (1, {"parameter": 1})


def test_manual_and_core_use_the_same_names():
    _, python, duckdb = re.split(
        r"\| `(?:PYTHON|DUCKDB)_REASONS` key \|", (ROOT / "docs/reference/executors.md").read_text()
    )
    for table, reasons in ((python, PythonReason), (duckdb, DuckDbReason)):
        assert set(re.findall(r"^\| `(\w+)` \|", table.partition("\n\n")[0], re.MULTILINE)) == set(reasons)
    source = (ROOT / "aurora_mysql/core/native/src/context/mod.rs").read_text()
    assert set() < set(re.findall(r'Self::\w+ => "(\w+)"', source)) < set(PythonReason)

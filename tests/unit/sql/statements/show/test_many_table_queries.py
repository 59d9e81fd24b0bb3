"""Queries that name many tables of information_schema take little work, and return what DuckDB finds for them."""

from __future__ import annotations

import pickle

import pymysql
import pytest

from aurora_mysql.sql.bind import statement as binding
from aurora_mysql.sql.run.row_runner import RowRun
from aurora_mysql.sql.statements.show.information_schema import objects
from tests.support.local_server import in_duckdb, query, run_local_server

NAMES = ["t3", "t1", "T2", "t1", "missing", "t0 ", "v"]
COLUMNS = "SELECT table_name, column_name FROM information_schema.columns"
BRANCH = f"{COLUMNS} WHERE table_schema = 'd' AND table_name = '{{}}'"
PAIRS = [("d", name) for name in NAMES] + [("e", "t2"), ("e", "t3")]
#: Only long texts are folded.
PADDING = " " * 5000


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("server")) as server, server.connect() as connection:
        query(connection, "CREATE DATABASE e")
        for name in ("t0", "t1", "t2", "t3", "unnamed", "e.t1", "e.t2"):
            query(
                connection,
                f"CREATE TABLE {name} (id INT AUTO_INCREMENT KEY, p INT, FOREIGN KEY (p) REFERENCES d.t0 (id))",
            )
        query(connection, f"CREATE TABLE e.wide (ID INT, {', '.join(f'c{n} INT' for n in range(400))})")
        query(connection, "CREATE VIEW v AS SELECT id FROM t0")
        yield server


@pytest.fixture
def connection(server, monkeypatch):
    monkeypatch.delattr(RowRun, "give_up")  # a query that restarts in DuckDB fails
    with server.connect() as connection:
        yield connection


def record_calls(monkeypatch, owner, name):
    calls = []
    function = getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *arguments: calls.append(arguments) or function(*arguments))
    return calls


def describe(connection, sql):
    with connection.cursor() as cursor:
        cursor.execute(sql)
        return cursor.fetchall(), cursor.description, cursor.warning_count


def test_a_described_table_can_be_sent_to_the_replication_process(server, connection):
    for view in ("columns", "tables", "statistics", "table_constraints"):
        query(connection, f"SELECT * FROM information_schema.{view} WHERE table_schema = 'd'")
    query(connection, "SELECT id FROM t1 WHERE p = 1")
    table = server.services.engine.catalog.tables["d", "t1"]
    assert pickle.loads(pickle.dumps(table)) == table


@pytest.mark.parametrize(
    ("outer", "branch", "operator"),
    [
        ("{}", BRANCH, "UNION"),
        ("{} ORDER BY 2, 1 LIMIT 7;", BRANCH, "UNION ALL"),
        ("SELECT * FROM ({}) u WHERE column_name = 'P'", f"({BRANCH})", "UNION ALL"),
        (f"{{}} INTERSECT {BRANCH.format('t1')}", BRANCH, "UNION ALL"),
        (f"{{}} UNION ALL {BRANCH.format('t1')}", BRANCH, "UNION"),
        ("SELECT * FROM ({0}) a LEFT JOIN ({0}) b USING (table_name)", BRANCH, "UNION"),
        ("SELECT 1 FROM DUAL WHERE ('t0', 'p') IN ({})", BRANCH, "UNION"),
        ("{}", "SELECT COUNT(*) FROM information_schema.tables WHERE table_name = LOWER('{}')", "UNION ALL"),
        ("{}", "SELECT '{0}' FROM information_schema.tables WHERE table_name = '{0}'", "UNION"),
        ("{}", f"{COLUMNS} WHERE table_schema = 'd' AND table_name LIKE '{{}}%'", "UNION ALL"),
        ("{}", f"{COLUMNS} WHERE table_schema = 'd' AND ordinal_position > '{{}}'", "UNION"),
    ],
)
def test_a_folded_union_equals_the_whole_statement(connection, outer, branch, operator):
    sql = outer.format(f" {operator} ".join(map(branch.format, NAMES)))
    assert describe(connection, sql.replace(" FROM", f"{PADDING}FROM", 1)) == describe(connection, sql)


def test_unions_of_any_length_share_a_plan_with_two_branches(connection, monkeypatch):
    bound = record_calls(monkeypatch, binding, "bind_select")
    for copies in (15, 40):
        assert len(query(connection, " union all ".join(map(BRANCH.format, NAMES[:4] * copies)))) == 6 * copies
    assert len(bound) == 2


@pytest.mark.parametrize(
    "condition",
    [
        " OR ".join(f"(table_schema = '{database}' AND table_name = '{name}')" for database, name in PAIRS),
        f"(table_schema, table_name) IN {tuple(PAIRS)}",
        f"table_name IN {tuple(NAMES)}",
        f"table_name IN {PADDING}{tuple(NAMES)}",
        "BINARY table_schema = 'e' AND (table_name = 't1' OR column_name = 'p')",
    ],
    ids=["or", "rows", "in", "folded", "binary"],
)
def test_only_the_named_tables_are_described(connection, monkeypatch, condition):
    expected = query(connection, in_duckdb(f"{COLUMNS} WHERE ({condition}) + 0 = 1"))
    described = record_calls(monkeypatch, objects, "_describe_columns")
    assert sorted(query(connection, f"{COLUMNS} WHERE {condition}")) == sorted(expected)
    names = {table.name for (table,) in described}
    assert "t1" in names and "unnamed" not in names


def test_a_long_or_list_is_null_for_a_null_column(connection):
    terms = " OR ".join(f"(referenced_column_name = 'ID' AND table_name = '{name}')" for _, name in PAIRS)
    sql = f"SELECT {terms} AS found FROM information_schema.key_column_usage ORDER BY table_name, column_name"
    rows = query(connection, sql)
    assert set(rows) == {(None,), (0,), (1,)}
    assert rows == query(connection, in_duckdb(sql))


@pytest.mark.parametrize(
    "test",
    [
        "a.column_name = b.column_name",
        "BINARY b.column_name = BINARY a.column_name",
        "a.column_default = b.column_default",
    ],
)
def test_a_join_finds_its_rows_by_hash(connection, test):
    sql = f"""SELECT a.table_name, a.column_name, b.table_name FROM information_schema.columns a
        LEFT JOIN information_schema.columns b ON {test} AND b.table_schema = 'e'
        WHERE a.table_schema IN ('d', 'e') ORDER BY 1, 2, 3"""
    assert query(connection, sql) == query(connection, in_duckdb(sql))


def test_a_cached_show_create_table_follows_the_session_and_the_table(server, connection):
    sql = "SHOW CREATE TABLE t3"
    query(connection, "CREATE USER guest")
    query(connection, "GRANT SELECT ON t0 TO guest")
    assert query(connection, sql) == query(connection, sql)
    with server.connect(user="guest") as guest, pytest.raises(pymysql.OperationalError, match="1142"):
        query(guest, sql)
    for change, shown in [
        ("INSERT INTO t3 () VALUES ()", "AUTO_INCREMENT=2"),
        ("SET show_create_table_verbosity = ON", "ROW_FORMAT"),
        ("ALTER TABLE t3 COMMENT 'new'", "'new'"),
        ("CREATE TEMPORARY TABLE t3 (a INT)", "TEMPORARY"),
    ]:
        query(connection, change)
        assert shown in query(connection, sql)[0][1]

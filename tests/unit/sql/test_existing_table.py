"""CREATE TABLE IF NOT EXISTS for an existing table is parsed once, and still creates a table that has been dropped."""

from __future__ import annotations

import pymysql
import pytest

from aurora_mysql.sql.context.dependencies import Dependencies
from aurora_mysql.sql.statements.ddl import statements
from tests.support.local_server import query, run_local_server

CREATE = "CREATE TABLE IF NOT EXISTS t (id INT PRIMARY KEY, s VARCHAR(20) DEFAULT 'x')"


@pytest.fixture
def server(tmp_path):
    with run_local_server(tmp_path) as running:
        with running.connect() as session:
            for _ in range(3):
                query(session, CREATE)
        yield running


def test_a_repeated_statement_commits_and_notes_without_being_parsed(server, monkeypatch):
    with server.connect() as session:
        with pytest.raises(pymysql.MySQLError, match="1064"):
            query(session, CREATE.replace("20", "2.5e"))
        monkeypatch.setattr(statements, "parse_create_table", None)
        for sql in ("BEGIN", "INSERT INTO t (id) VALUES (1)", CREATE):
            query(session, sql)
        assert query(session, "SHOW WARNINGS") == [("Note", 1050, "Table 't' already exists")]
        query(session, "ROLLBACK")
        assert query(session, "SELECT * FROM t") == [(1, "x")]


def test_it_needs_the_privilege(server):
    with server.connect() as admin:
        query(admin, "CREATE USER app")
        query(admin, "GRANT SELECT ON d.* TO app")
        query(admin, CREATE)
    with server.connect(user="app") as session, pytest.raises(pymysql.MySQLError, match="1142"):
        query(session, CREATE)


def test_it_creates_a_table_that_is_dropped_after_its_plan_is_found(server, monkeypatch):
    with server.connect() as session:
        monkeypatch.setattr(Dependencies, "is_current", lambda _: True)
        query(session, "DROP TABLE t")
        query(session, CREATE)
        monkeypatch.undo()
        assert query(session, "SHOW WARNINGS") == query(session, "SELECT * FROM t") == []

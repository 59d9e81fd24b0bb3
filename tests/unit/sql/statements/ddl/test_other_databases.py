"""Schema statements and views whose names and privileges reach beyond the current database."""

import pymysql
import pytest

from tests.support.local_server import query, run_local_server


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("databases")) as server, server.connect() as admin:
        run(admin, "CREATE DATABASE near", "CREATE DATABASE far", "CREATE USER clerk IDENTIFIED BY 'pw'")
        run(admin, "GRANT ALL ON near.* TO clerk")
        yield server


@pytest.fixture
def admin(server):
    with server.connect(database="near", autocommit=True) as connection:
        yield connection


@pytest.fixture
def clerk(server):
    with server.connect(user="clerk", password="pw", database="near", autocommit=True) as connection:
        yield connection


def run(connection, *statements):
    return list([query(connection, sql) for sql in statements][-1])


def test_a_renamed_table_moves_to_the_current_database(admin, clerk):
    run(admin, "CREATE TABLE far.old (n INT)", "GRANT ALTER, DROP ON far.old TO clerk")
    with pytest.raises(pymysql.Error, match="1142"):
        run(clerk, "ALTER TABLE far.old RENAME far.moved")
    assert run(clerk, "ALTER TABLE far.old RENAME moved", "SELECT COUNT(*) FROM near.moved") == [(0,)]


def test_a_view_reads_the_database_that_was_current(admin):
    run(admin, "CREATE TABLE t SELECT 1 t", "CREATE TABLE far.t SELECT 2 t", "CREATE FUNCTION f() RETURNS INT RETURN 7")
    run(admin, "CREATE VIEW far.v AS SELECT t.t, (SELECT MAX(t) FROM far.t) u, f() f FROM t t")
    assert run(admin, "SELECT * FROM far.v") == [(1, 2, 7)]


@pytest.mark.parametrize("source", ["far.top", "(SELECT MAX(n) top FROM far.secret) m"])
def test_a_join_view_reads_its_grouped_part_in_its_security_context(admin, clerk, source):
    run(
        admin,
        "DROP TABLE IF EXISTS own, far.secret",
        "CREATE TABLE own SELECT 0 n",
        "CREATE TABLE far.secret SELECT 5 n",
    )
    run(admin, "CREATE OR REPLACE VIEW far.top AS SELECT MAX(n) top FROM far.secret")
    run(admin, f"CREATE OR REPLACE SQL SECURITY INVOKER VIEW j AS SELECT n, top FROM own, {source}")
    with pytest.raises(pymysql.Error, match="1356"):
        run(clerk, "UPDATE j SET n = top")
    run(admin, f"CREATE OR REPLACE VIEW j AS SELECT n, top FROM own, {source}")
    assert run(clerk, "UPDATE j SET n = top", "SELECT n FROM own") == [(5,)]

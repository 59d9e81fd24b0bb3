"""Test what SQL gains, and what it keeps, when a running server changes from engine version 8.0 to 8.4."""

from __future__ import annotations

import asyncio
import json

import mysql.connector
import pymysql
import pytest

from aurora_mysql.catalog.engine_versions import MYSQL_80, MYSQL_84
from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.sql.access.privileges import INTERNAL_USER
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.digest import compute_digest
from aurora_mysql.sql.parse.tokens.password_masking import mask_statement
from tests.support.local_server import in_duckdb, query, run_local_server


@pytest.fixture
def server(tmp_path):
    with run_local_server(tmp_path) as running:
        yield running


@pytest.fixture
def admin(server):
    with server.connect(client_flag=pymysql.constants.CLIENT.MULTI_STATEMENTS) as connection:
        yield connection


def change_version(server):
    commit = server.services.engine.schema.commit(
        SessionContext(0, INTERNAL_USER), CatalogDelta(major_version="8.4"), ()
    )
    asyncio.run_coroutine_threadsafe(commit, server.loop).result(30)


def assert_fails(connection, sql, errno):
    with pytest.raises(pymysql.MySQLError) as raised:
        query(connection, sql)
    assert raised.value.args[0] == errno


def test_version_comments_change_in_cached_statements_but_not_in_definitions(server, admin):
    value = "1 /*!80400 + 1 */"
    query(admin, f"CREATE TABLE t (id INT PRIMARY KEY, g INT AS ({value}), n INT); INSERT INTO t (id) VALUES (1), (2)")
    query(admin, f"CREATE VIEW v AS SELECT {value} AS a; CREATE FUNCTION f() RETURNS INT RETURN {value}")
    numbers = list(map(str, range(3000)))
    selects = [
        f"SELECT id FROM t WHERE id = {value}",
        f"SELECT id FROM t WHERE id IN ({','.join(numbers)}) AND id = {value}",
    ]
    assert {query(admin, sql)[0] for sql in selects * 5} == {(1,)}
    change_version(server)
    assert {query(admin, sql)[0] for sql in selects * 5} == {(2,)}
    query(admin, f"INSERT INTO t (id) VALUES ({'),('.join(numbers)}) ON DUPLICATE KEY UPDATE n = {value}")
    assert query(admin, "SELECT MAX(n), MAX(g), MAX(a), f() FROM t, v") == [(2, 1, 1, 1)]
    assert query(admin, "SELECT /*!804007*/") == [(7,)]
    digests = query(admin, "SELECT digest_text FROM performance_schema.events_statements_summary_by_digest")
    assert any("`t` WHERE `id` = ? + ?" in text for (text,) in digests)


def test_statements_prepared_in_different_versions_share_no_plan(server, admin):
    query(admin, "CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1), (2)")
    sql = "SELECT id FROM t WHERE id = ? /*!80400 + 1 */"

    def execute(cursor):
        cursor.execute(sql, (1,))
        return cursor.fetchall()[0][0]

    options = {"user": "admin", "database": "d", "ssl_disabled": True, "autocommit": True, "use_pure": True}
    with mysql.connector.connect(host="127.0.0.1", port=server.port, **options) as connection:
        old = connection.cursor(prepared=True)
        assert [execute(old) for _ in range(5)] == [1] * 5
        change_version(server)
        for _ in range(3):
            new = connection.cursor(prepared=True)
            assert [execute(cursor) for cursor in [old] * 5 + [new] * 5] == [1] * 5 + [2] * 5


def test_logs_read_version_comments_as_the_server_does():
    assert compute_digest("SELECT a /*!80400 , b */", version=MYSQL_80).text == "SELECT `a`"
    assert compute_digest("SELECT a /*!80400 , b */", version=MYSQL_84).text == "SELECT `a` , `b`"
    assert "hunter2" not in mask_statement("/*!80400 CREATE USER a IDENTIFIED BY */ 'hunter2'", version=MYSQL_84)


def test_accounts_lose_no_ability(server, admin):
    query(admin, "CREATE USER ann, bob, eve; CREATE TABLE t (a INT); GRANT ALL ON d.* TO ann")
    query(admin, "GRANT SET_USER_ID, RELOAD ON *.* TO ann WITH GRANT OPTION")
    query(admin, "GRANT ALL ON *.* TO bob WITH GRANT OPTION; REVOKE FILE ON *.* FROM bob; GRANT FILE ON *.* TO bob")
    assert "DEFINER" not in str(query(admin, "SHOW GRANTS FOR bob") + query(admin, "SHOW PRIVILEGES"))
    change_version(server)
    assert query(admin, "SHOW GRANTS FOR ann")[1][0].startswith("GRANT ALLOW_NONEXISTENT_DEFINER,SET_ANY_DEFINER ON")
    with server.connect(user="ann") as ann, server.connect(user="bob") as bob:
        create = "CREATE OR REPLACE DEFINER = nobody VIEW v AS SELECT 1"
        for sql in (create, "FLUSH PRIVILEGES", "OPTIMIZE LOCAL TABLE t", "GRANT SET_USER_ID ON *.* TO eve"):
            query(ann, sql)
        query(bob, "GRANT ALL ON *.* TO eve")
        query(admin, "REVOKE ALLOW_NONEXISTENT_DEFINER ON *.* FROM ann")
        assert_fails(ann, create, 1227)
    query(admin, "REVOKE SET_USER_ID ON *.* FROM ann")
    assert "DEFINER" not in str(query(admin, "SHOW GRANTS FOR ann"))


def test_version_80_accepts_the_privileges_of_84(server, admin):
    query(admin, "CREATE USER ann, bob; GRANT CREATE VIEW, FLUSH_PRIVILEGES, SET_ANY_DEFINER ON *.* TO ann")
    with server.connect(user="ann") as ann:
        query(ann, "FLUSH PRIVILEGES")
        query(ann, "CREATE DEFINER = bob VIEW v AS SELECT 1")
        assert_fails(ann, "CREATE DEFINER = nobody VIEW w AS SELECT 1", 1227)


def test_existing_nonstandard_foreign_keys_keep_working(server, admin):
    child = "(a INT, FOREIGN KEY (a) REFERENCES p (a))"
    query(admin, f"CREATE TABLE p (a INT, KEY (a)); CREATE TABLE c {child}")
    assert query(admin, "SHOW WARNINGS") == []
    change_version(server)
    query(admin, "ALTER TABLE p ADD b INT; ALTER TABLE c FORCE; RENAME TABLE p TO q, q TO p")
    assert_fails(admin, "INSERT INTO c VALUES (1)", 1452)
    assert_fails(admin, f"CREATE TABLE other {child}", 6125)
    query(admin, f"SET restrict_fk_on_non_standard_key = OFF; CREATE TABLE other {child}")
    assert query(admin, "SHOW GLOBAL STATUS LIKE 'Deprecated_use_fk%count'")[0][1] == "1"


def test_new_defaults_replace_no_chosen_value(server, admin):
    query(admin, "SET GLOBAL temptable_max_mmap = 4096")
    assert_fails(admin, "SELECT @@explain_json_format_version", 1193)
    change_version(server)
    assert query(admin, "SELECT @@temptable_max_mmap, @@temptable_use_mmap, @@explain_json_format_version") == [
        (4096, 0, 1)
    ]


def test_removed_forms_still_work(server, admin):
    change_version(server)
    query(admin, "CREATE TABLE qualify (manual INT, parallel INT, tablesample INT, $a$ INT); FLUSH HOSTS")
    assert query(admin, "SELECT manual, parallel, tablesample, $a$ FROM qualify") == []
    query(admin, "CREATE USER ann IDENTIFIED WITH mysql_native_password BY 'x'")
    with server.connect(user="ann", password="x", database=None) as ann:
        assert query(ann, "SELECT @@default_authentication_plugin") == [("caching_sha2_password",)]


def test_json_format_version_2_has_the_measurements_of_both_executors(server, admin):
    change_version(server)
    query(admin, "CREATE TABLE t (id INT PRIMARY KEY, s TEXT); INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c')")
    query(admin, "SET explain_json_format_version = 2")
    select = "SELECT s FROM t WHERE id > 1 AND s <> '\\n-> x' ORDER BY s"
    for sql in (select, in_duckdb(select)):
        node = json.loads(query(admin, f"EXPLAIN ANALYZE FORMAT=JSON {sql}")[0][0])
        assert (node["access_type"], node["actual_rows"]) == ("sort", 2)
        while "inputs" in node:
            (node,) = node["inputs"]
        assert node["table_name"] == "t"


def test_statements_of_mysqladmin_84(server, admin):
    query(admin, "CREATE USER ann; TRUNCATE TABLE performance_schema.host_cache")
    with server.connect(user="ann", database=None) as ann:
        assert_fails(ann, "TRUNCATE TABLE performance_schema.host_cache", 1142)
    assert_fails(admin, "RESET REPLICA, BINARY LOGS AND GTIDS", 1235)


def test_a_stored_function_named_rollup_is_still_called(server, admin):
    query(admin, "CREATE TABLE t (a INT); INSERT INTO t VALUES (1), (2), (3)")
    select = "SELECT COUNT(*) AS n FROM t GROUP BY rollup(a)"
    assert sorted(query(admin, select)) == [(1,), (1,), (1,), (3,)]
    for tail in (", a", " WITH ROLLUP"):
        assert_fails(admin, select + tail, 1305)
    query(admin, "CREATE FUNCTION rollup(a INT) RETURNS INT DETERMINISTIC RETURN a % 2")
    query(admin, f"CREATE VIEW v AS {select}; CREATE DATABASE o; CREATE VIEW o.v AS {select}; CREATE TABLE u {select}")
    for sql in (select, f"{select}, a > 0", "TABLE v", "TABLE o.v", "TABLE u"):
        assert sorted(query(admin, sql)) == [(1,), (2,)], sql
    change_version(server)
    assert sorted(query(admin, "TABLE v")) == [(1,), (2,)]


def test_a_part_of_set_user_id_can_be_revoked_before_the_change(admin):
    query(admin, "CREATE USER u; GRANT SET_USER_ID ON *.* TO u; REVOKE SET_ANY_DEFINER ON *.* FROM u")
    assert query(admin, "SHOW GRANTS FOR u")[1:] == [("GRANT ALLOW_NONEXISTENT_DEFINER ON *.* TO `u`@`%`",)]

"""Test that MariaDB's uca1400 collations become the nearest ones of MySQL, with a warning."""

from __future__ import annotations

from contextlib import closing
from types import SimpleNamespace

import pymysql
import pytest

from aurora_mysql.binlog.query_settings import decode_settings
from aurora_mysql.catalog.collations.charsets import get_collation
from aurora_mysql.catalog.collations.mariadb import NEAREST_BY_ID
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.replication.replica.logged_statement import select_statements
from aurora_mysql.sql.context.replica_control import Filters
from aurora_mysql.sql.parse.portability.collations import replace_collations
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from tests.support.local_server import query, run_local_server
from tests.support.mariadb import MariaDb

NAME = "utf8mb4_uca1400_as_cs"
NEAREST = "utf8mb4_0900_as_cs"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("server")) as running:
        yield running


@pytest.fixture
def connection(server):
    with server.connect() as opened:
        for sql in ("DROP DATABASE IF EXISTS m", "CREATE DATABASE m", "USE m", "CREATE TABLE t (s VARCHAR(9) UNIQUE)"):
            query(opened, sql)
        yield opened


@pytest.mark.parametrize(
    ("name", "nearest"),
    [
        ("utf8mb4_uca1400_ai_ci", "utf8mb4_0900_ai_ci"),
        ("UCA1400_NOPAD_AS_CI", "utf8mb4_0900_as_ci"),
        ("utf8mb4_uca1400_ai_cs", "utf8mb4_0900_as_cs"),
        ("utf8mb4_uca1400_german2_ai_ci", "utf8mb4_de_pb_0900_ai_ci"),
        ("utf8mb4_uca1400_persian_ai_ci", "utf8mb4_persian_ci"),
        ("utf8_uca1400_ai_ci", "utf8mb3_unicode_520_ci"),
        ("utf16_uca1400_czech_as_cs", "utf16_bin"),
    ],
)
def test_nearest_collation(name, nearest):
    assert get_collation(name).name == nearest


@pytest.mark.parametrize(
    ("statement", "question"),
    [
        (f"ALTER DATABASE m CHARSET utf8mb4 COLLATE {NAME}", "SHOW CREATE DATABASE m"),
        (f"CREATE TABLE u (s TEXT COLLATE '{NAME}') COLLATE={NAME}", "SHOW CREATE TABLE u"),
        (f"ALTER TABLE t CONVERT TO CHARSET utf8mb4 COLLATE `{NAME}`", "SHOW CREATE TABLE t"),
        (f"ALTER TABLE t ADD CHECK (s COLLATE {NAME} <> 'a')", "SHOW CREATE TABLE t"),
        (f"CREATE VIEW v AS SELECT s COLLATE {NAME} AS s FROM t", "SHOW CREATE VIEW v"),
        (f"CREATE FUNCTION f() RETURNS TEXT CHARSET utf8mb4 COLLATE {NAME} NO SQL RETURN ''", "SELECT COLLATION(f())"),
        (f"CREATE PROCEDURE p(s TEXT CHARSET utf8mb4 COLLATE {NAME}) SELECT COLLATION(s)", "CALL p('')"),
        (f"/*!50003 SET collation_connection = {NAME} */", "SELECT COLLATION('')"),
        (f"SET NAMES utf8mb4 COLLATE {NAME}", "SELECT COLLATION('')"),
        (f"SELECT COLLATION('' COLLATE {NAME}) INTO @c", "SELECT @c"),
    ],
)
def test_each_clause_takes_the_nearest_collation_and_warns_once(connection, statement, question):
    query(connection, statement)
    [(level, number, message)] = query(connection, "SHOW WARNINGS")
    assert (level, number) == ("Warning", 1273)
    assert f"{NAME} is replaced with {NEAREST}, which compares trailing spaces" in message
    answer = str(query(connection, question))
    assert NEAREST in answer and NAME not in answer


def test_a_resulting_duplicate_is_an_error_even_without_unique_checks(connection):
    query(connection, "SET unique_checks = 0, sql_mode = 'NO_AUTO_VALUE_ON_ZERO'")
    query(connection, "CREATE TABLE u (s VARCHAR(9) UNIQUE) COLLATE utf8mb3_uca1400_as_ci")
    with pytest.raises(pymysql.IntegrityError, match="1062"):
        query(connection, "INSERT INTO u VALUES ('cote'), ('côte')")


def test_a_name_that_mariadb_lacks_is_unknown(connection):
    with pytest.raises(pymysql.Error, match="Unknown collation"):
        query(connection, "CREATE TABLE u (s TEXT) COLLATE utf8mb4_uca1400_ci")


def test_only_collate_clauses_are_replaced_for_the_binary_log():
    sql = f"CREATE TABLE {NAME} (s TEXT COLLATE %s COMMENT 'COLLATE {NAME}') COLLATE = %s"
    assert replace_collations(sql % (NAME, f"'{NAME}'"), backslash_escapes=True) == sql % ((f"`{NEAREST}`",) * 2)


@pytest.mark.skipif(not MariaDb.available(), reason="needs MariaDB")
def test_names_and_ids_are_those_of_mariadb(tmp_path):
    with closing(MariaDb(tmp_path / "server")) as mariadb:
        mariadb.start()
        rows = mariadb.query(
            "SELECT id, full_collation_name, character_set_name "
            "FROM information_schema.collation_character_set_applicability WHERE collation_name LIKE 'uca1400%'"
        )
    assert {number: get_collation(name).name for number, name, _ in rows} == NEAREST_BY_ID
    assert all(get_collation(name).charset == charset for _, name, charset in rows)


def test_replicated_definitions_get_the_default_collations_of_mariadb_11():
    """The bytes are the settings of a statement that MariaDB 11.8 logged."""
    logged = "000000000101000020540000000006037374648305210000082300000a2d0000093600000b3c00000c04000900090009"
    event = SimpleNamespace(database="m", settings=decode_settings(bytes.fromhex(logged), True))
    sql = "CREATE TABLE n (a TEXT CHARSET utf8mb4, b TEXT CHARSET utf8)"
    [statement] = select_statements(sql, event, SqlMode(0), Filters(), Catalog())
    assert statement.text == sql.replace("utf8)", "utf8 COLLATE utf8mb3_unicode_520_ci )")
    assert NEAREST_BY_ID[event.settings.collation_ids[1]] == "utf8mb4_0900_ai_ci"

"""Test lower_case_table_names=1 against answers of a MySQL with that setting, and where SQL scripts can't reach."""

from __future__ import annotations

import asyncio
from contextlib import closing
from pathlib import Path

import mysql.connector
import pymysql
import pytest
from pymysql.constants import COMMAND

from aurora_mysql.backup.parquet.layout import select_tables
from aurora_mysql.catalog.accounts import Grant, User
from aurora_mysql.catalog.model import CatalogDelta, Database, ForeignKey, Table, View
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.sql.context.session import SessionContext
from tests.rig import golden
from tests.rig.servers import Session
from tests.support.local_server import in_duckdb, query, run_local_server
from tests.support.native_server import count_native, use_core_at_once, wait_until_applied

CASES = Path(__file__).with_name("names.sql")
#: The other recorded cases compare the types of result columns, which don't depend on the setting.
ASPECTS = ("connection", "error", "rows", "order", "affected", "warning", "column count", "name")


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("names"), lower_case_table_names=True) as running:
        yield running


@pytest.fixture
def client(server):
    with server.connect(local_infile=True) as connection:
        query(connection, "CREATE DATABASE App")
        connection.select_db("APP")
        query(connection, "CREATE TABLE Items (id INT PRIMARY KEY, v INT)")
        query(connection, "INSERT INTO ITEMS VALUES (1, 10)")
        yield connection
        query(connection, "DROP DATABASE aPP")


@pytest.mark.parametrize("row_executor", ["ON", "OFF"])
def test_cases_match_mysql(server, row_executor):
    wrong = []
    with closing(Session(f"127.0.0.1:{server.port}", "admin", "")) as session:
        session.enter("d", f"SET aurora_memory_plans = {row_executor}")
        for case in golden.cases(CASES):
            differences = golden.compare(case, session.run(case.statement.sql))
            wrong += [f"{case.statement.sql}\n    {one}" for one in differences if one.what in ASPECTS]
    assert not wrong, "\n".join(wrong)


def test_protocol_commands_fold_names(server, client):
    options = {"host": "127.0.0.1", "port": server.port, "user": "admin", "ssl_disabled": True, "use_pure": True}
    with mysql.connector.connect(database="D", **options) as connection:
        assert connection.database == "d"
        connection.cmd_change_user("admin", "", "APP")
        assert connection.database == "app"
    with server.connect(database="APP") as connection:
        connection._execute_command(COMMAND.COM_FIELD_LIST, b"ITEMS\0")
        assert b"\x03app" in connection._read_packet().get_all_data()


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT schema_name FROM schemata JOIN processlist ON db = schema_name",
        "SELECT schema_name FROM schemata WHERE schema_name IN (SELECT UPPER(db) FROM processlist)",
        "SELECT schema_name FROM (SELECT * FROM schemata) s JOIN (SELECT db schema_name FROM processlist) p "
        "USING (schema_name)",
        "SELECT table_schema FROM tables JOIN innodb_tables ON name = CONCAT(table_schema, '/', table_name)",
        "SELECT table_schema FROM tables WHERE CONCAT(table_name, engine) = 'ITEMSinnodb'",
        "SELECT table_schema FROM tables WHERE table_name = 'items' COLLATE utf8mb4_bin",
        "SELECT schema_name FROM schemata, processlist WHERE db = IFNULL(schema_name, '')",
        "SELECT schema_name FROM schemata UNION SELECT routine_name FROM routines",
    ],
)
def test_names_in_information_schema_combine_with_other_collations(server, client, sql):
    with server.connect(database="information_schema") as connection:
        for text in (sql, in_duckdb(sql)):
            assert ("app",) in query(connection, text)


def test_result_columns_keep_the_spelling_of_aliases(client):
    query(client, "CREATE VIEW Vw AS SELECT * FROM ITEMS")
    sql = "SELECT items.id, al.id, vw.id, dt.id FROM ITEMS, Items Al, VW, (SELECT id FROM items) Dt"
    for text in (sql, in_duckdb(sql)):
        with client.cursor() as cursor:
            cursor.execute(text)
            assert [field.table_name for field in cursor._result.fields] == ["ITEMS", "Al", "VW", "Dt"]
            assert cursor._result.fields[0].org_table == "items"


def test_load_data_and_handler_find_the_table(client, tmp_path):
    (file := tmp_path / "Rows").write_text("2\n")
    query(client, f"LOAD DATA LOCAL INFILE '{file}' INTO TABLE APP.ITEMS (id) SET v = App.iTems.id * 10")
    assert query(client, "SELECT v FROM items") == [(10,), (20,)]
    with pytest.raises(pymysql.MySQLError, match=str(int(ER.ILLEGAL_HA))):
        query(client, "HANDLER APP.ITEMS OPEN")


@pytest.mark.parametrize("name", ["ITEMS", "`İtems`"])
def test_native_statements_follow_changes_under_another_spelling(server, client, monkeypatch, name):
    use_core_at_once(monkeypatch, "event_loop")
    query(client, "CREATE USER IF NOT EXISTS Ann")
    query(client, "GRANT SELECT, CREATE TEMPORARY TABLES ON APP.* TO Ann")
    sql = f"SELECT * FROM {name} WHERE id = 1"
    with server.connect(user="Ann", database="App") as ann:

        def check_warm(expected):
            wait_until_applied(server)
            before = count_native(server)
            assert [query(ann, sql) for _ in range(10)] == [expected] * 10
            assert count_native(server) > before

        check_warm([(1, 10)])
        query(ann, "CREATE TEMPORARY TABLE iTEMs (id INT)")
        assert query(ann, sql) == []
        query(ann, "DROP TEMPORARY TABLE items")
        check_warm([(1, 10)])
        query(client, "CREATE TABLE Other (id INT PRIMARY KEY) SELECT 1 AS id")
        query(client, "RENAME TABLE itemS TO Earlier, OTHER TO iTems")
        check_warm([(1,)])
        query(client, "REVOKE SELECT ON aPp.* FROM Ann")
        with pytest.raises(pymysql.MySQLError, match="SELECT command denied"):
            query(ann, sql)


def test_an_export_selects_tables_in_any_case(server, client):
    tables, unknown = select_tables(server.services.engine.catalog, ["APP.Items", "App.None"])
    assert [table.name for table in tables] == ["items"]
    assert unknown == ["App.None"]


@pytest.mark.parametrize(
    "delta",
    [
        CatalogDelta(databases={"X": Database("X")}),
        CatalogDelta(tables={("d", "X"): Table(999, "d", "X", ())}),
        CatalogDelta(drafts={999: Table(999, "d", "t", (), foreign_keys=(ForeignKey("k", (), "d", "X", ()),))}),
        CatalogDelta(views={("d", "X"): View("d", "X", "SELECT 1")}),
        CatalogDelta(grants={("u", "%", "X", ""): Grant("u", "%", "X", "", frozenset({"SELECT"}))}),
    ],
)
def test_the_engine_refuses_names_in_upper_case(server, delta):
    engine = server.services.engine
    before = engine.catalog
    commit = engine.schema.commit(SessionContext(0, User("admin")), delta, ())
    with pytest.raises(MySQLError, match=r"Incorrect \w+ name 'X'"):
        asyncio.run_coroutine_threadsafe(commit, server.loop).result(30)
    assert engine.catalog is before

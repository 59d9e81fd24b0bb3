"""Test that information_schema queries about one table do the work for that table only."""

from __future__ import annotations

from collections.abc import Iterator
from unittest.mock import patch

import pytest

from aurora_mysql.sql.statements.select.select_plan import SelectPlan
from aurora_mysql.sql.statements.show.information_schema import objects
from tests.support.cluster import wait_for
from tests.support.local_server import LocalServer, query, run_local_server


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalServer]:
    with run_local_server(tmp_path_factory.mktemp("catalog")) as server, server.connect() as connection:
        for definition in ("t (a INT PRIMARY KEY, b INT)", "u (c INT)", "U (d INT)"):
            query(connection, f"CREATE TABLE {definition}")
        yield server


def test_duckdb_gets_only_the_named_table(server: LocalServer) -> None:
    sql = "SELECT column_name FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = '{}'"
    with (
        server.connect() as connection,
        patch.object(objects, "_describe_columns", wraps=objects._describe_columns) as describe,
    ):
        query(connection, "SET aurora_memory_plans = OFF")
        assert query(connection, sql.format("t")) == [("a",), ("b",)]
        assert describe.call_count == 1
        assert query(connection, sql.format("U")) == [("d",)]
        assert query(connection, sql.format("u") + " OR column_name = 'a'") == [("a",), ("c",)]


def test_condition_restricts_only_its_own_table(server: LocalServer) -> None:
    with server.connect() as connection:
        query(connection, "SET aurora_memory_plans = OFF")
        assert query(
            connection,
            "SELECT y.table_name, (SELECT 1 FROM DUAL WHERE y.table_name = 't') FROM information_schema.tables x "
            "JOIN information_schema.tables y USING (table_schema) WHERE x.table_name = 'u' ORDER BY 1",
        ) == [("U", None), ("t", 1), ("u", None)]


def test_constant_item_follows_its_literals_and_fails_only_with_rows(server: LocalServer) -> None:
    sql = "SELECT {} AS x FROM information_schema.columns WHERE table_name = '{}'"
    with server.connect() as connection, patch.object(SelectPlan, "run", side_effect=AssertionError("ran in DuckDB")):
        assert query(connection, sql.format("INSTR(VERSION(), 'maria')", "t")) == [(0,), (0,)]
        assert query(connection, sql.format("INSTR(VERSION(), '.')", "t")) == [(2,), (2,)]
        assert query(connection, sql.format("ABS(999999999999999999) * 99", "missing")) == []


def test_row_estimate_follows_writes(server: LocalServer) -> None:
    sql = "SELECT table_rows FROM information_schema.tables WHERE table_name = 't'"
    with server.connect() as connection:
        assert query(connection, sql) == [(0,)]
        query(connection, "INSERT INTO t VALUES (1, 1), (2, 2)")
        wait_for(lambda: query(connection, sql) == [(2,)], 20, "the new estimate")


@pytest.mark.parametrize("condition", ["USING (table_name)", "ON c.table_name = x.table_name"])
def test_a_join_passes_the_name_on(server: LocalServer, condition: str) -> None:
    tables = f"information_schema.tables x LEFT JOIN information_schema.columns c {condition}"
    with (
        server.connect() as connection,
        patch.object(objects, "_describe_columns", wraps=objects._describe_columns) as describe,
    ):
        sql = f"SELECT column_name FROM {tables} WHERE x.table_name = 't' AND c.table_schema = DATABASE()"
        assert query(connection, sql) == [("a",), ("b",)]
        assert describe.call_count == 1


def test_a_join_keeps_the_rows_of_its_outer_side(server: LocalServer) -> None:
    with server.connect() as connection:
        assert query(
            connection,
            "SELECT x.table_name, column_name FROM information_schema.tables x LEFT JOIN information_schema.columns c "
            "ON c.table_name = x.table_name AND c.table_name = 'u' WHERE x.table_schema = DATABASE() ORDER BY 1",
        ) == [("U", None), ("t", None), ("u", "c")]


def test_a_cached_plan_follows_schema_changes(server: LocalServer) -> None:
    sql = "SELECT column_name FROM information_schema.columns WHERE table_name = '{}'"
    with server.connect() as connection:
        for change, name, expected in [
            ("CREATE TABLE first_name (a INT)", "first_name", [("a",)]),
            ("RENAME TABLE first_name TO second_name", "first_name", []),
            ("ALTER TABLE second_name ADD b INT", "second_name", [("a",), ("b",)]),
            ("DROP TABLE second_name", "second_name", []),
        ]:
            assert [query(connection, sql.format("missing")) for _ in range(3)] == [[], [], []]
            query(connection, change)
            assert query(connection, sql.format(name)) == expected

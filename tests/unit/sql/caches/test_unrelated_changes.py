"""Tests that a change makes the server plan and compile only the statements that use the changed object."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from unittest.mock import patch

import pytest

from aurora_mysql.sql.native.folded_statements import FoldedStatements
from aurora_mysql.sql.native.native_statements import NativeStatements
from aurora_mysql.sql.native.programs.steps import StepCompiler
from aurora_mysql.sql.planning import prepared_plans
from aurora_mysql.sql.planning import statement_plans as planning
from tests.support.cache_workload import SETUP, TOPICS, PreparingClient
from tests.support.local_server import LocalServer, in_duckdb, run_local_server

_STATEMENTS = [sql for topic in TOPICS.values() for sql in topic.statements if "@@" not in sql]
_NATIVE_STATEMENTS = [sql for sql in _STATEMENTS if "SET_VAR" not in sql]
_WORK = {
    "plans": (planning, "_build_plan"),
    "answers to PREPARE": (prepared_plans, "_try_plan_sample"),
    "statements": (NativeStatements, "compile"),
    "folded statements": (FoldedStatements, "compile"),
    "steps": (StepCompiler, "compile"),
}
_SCAN = in_duckdb("SELECT COUNT(*) FROM side WHERE w = 'x'")


@contextmanager
def count_work() -> Iterator[dict[str, int]]:
    """Yield a dictionary that, after the block, has the number of calls for each kind of work that occurred."""
    counts: dict[str, int] = {}
    with ExitStack() as stack:
        spies = {
            kind: stack.enter_context(patch.object(*target, autospec=True, side_effect=getattr(*target)))
            for kind, target in _WORK.items()
        }
        yield counts
    counts.update({kind: spy.call_count for kind, spy in spies.items() if spy.call_count})


def run_rounds(client: PreparingClient, statements: Sequence[str], count: int = 2) -> None:
    for is_binary in (False, True) * count:
        for sql in statements:
            if is_binary and not sql.startswith("CALL"):  # PREPARE doesn't plan a CALL
                client.describe(sql)
            reply = client.run(sql, [1] * sql.count("?"), is_binary=is_binary)[-1]
            assert not reply.startswith(b"\xff"), (sql, reply)


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalServer]:
    with run_local_server(tmp_path_factory.mktemp("server")) as server:
        with closing(PreparingClient(server.port)) as client:
            client.run_script("; ".join((*SETUP, "CREATE TABLE side (id INT PRIMARY KEY, w TEXT)")))
        yield server


@pytest.fixture
def client(server: LocalServer) -> Iterator[PreparingClient]:
    with closing(PreparingClient(server.port)) as client:
        run_rounds(client, _STATEMENTS, 4)
        yield client


@pytest.mark.parametrize(
    "script",
    [
        "CREATE TABLE t (id INT); CREATE TABLE e.item (id INT); CREATE TABLE `größe` (id INT)",
        "ALTER TABLE side ADD c INT",
        "CREATE DATABASE gone; CREATE TABLE gone.job (id INT); DROP DATABASE gone",
        "CREATE VIEW unused AS SELECT * FROM item; CREATE TRIGGER s BEFORE DELETE ON side FOR EACH ROW DO 1",
        f"{_SCAN}; INSERT INTO side (id, w) VALUES (1, 'Xx'), (2, 'Straße'); {_SCAN}",
        "SET GLOBAL max_connections = 90; SET PERSIST max_connections = 100",
    ],
)
def test_unrelated_change_causes_no_work(client: PreparingClient, script: str) -> None:
    client.run_script(script)
    with count_work() as counts:
        run_rounds(client, _NATIVE_STATEMENTS)
    assert counts == {}
    with count_work() as counts:
        run_rounds(client, _STATEMENTS)
    assert "plans" not in counts


def test_change_of_accounts_causes_no_planning(client: PreparingClient) -> None:
    client.run_script("CREATE USER newcomer; GRANT SELECT ON d.item TO newcomer")
    with count_work() as counts:
        run_rounds(client, _STATEMENTS)
    assert "plans" not in counts


def test_temporary_table_affects_only_its_own_name(client: PreparingClient) -> None:
    statements = [*TOPICS["views"].statements, *TOPICS["foreign keys"].statements, "SELECT * FROM mine"]
    client.run_script("CREATE TEMPORARY TABLE mine (id INT); SELECT * FROM mine; CREATE TEMPORARY TABLE more (id INT)")
    with count_work() as counts:
        run_rounds(client, statements)
    assert "plans" not in counts


def test_change_of_a_child_table_affects_only_writes_to_its_parent(client: PreparingClient) -> None:
    client.run_script("CREATE TABLE leaf (owner INT, FOREIGN KEY (owner) REFERENCES owner (id))")
    with count_work() as counts:
        run_rounds(client, ["SELECT * FROM job WHERE id = 1"])
    assert counts == {}
    with count_work() as counts:
        client.run_script("DELETE FROM owner WHERE id = 1")
    assert counts == {"plans": 1}


def test_first_view_routine_and_trigger_cause_no_work(tmp_path: Path) -> None:
    statements = ["SELECT * FROM t", "UPDATE t SET n = n + 1 WHERE id = ?", "REPLACE INTO t SELECT id, ? FROM u"]
    with run_local_server(tmp_path) as server, closing(PreparingClient(server.port)) as client:
        client.run_script("CREATE TABLE t (id INT PRIMARY KEY, n INT); CREATE TABLE u LIKE t")
        run_rounds(client, statements)
        client.run_script("CREATE VIEW v AS SELECT 1; CREATE FUNCTION f() RETURNS INT NO SQL RETURN 1")
        client.run_script("CREATE TRIGGER g BEFORE DELETE ON u FOR EACH ROW DO 1")
        with count_work() as counts:
            run_rounds(client, statements)
        assert "plans" not in counts


def test_audit_log_replaces_the_compiled_programs(client: PreparingClient) -> None:
    for value in ("ON", "OFF"):
        client.run_script(f"SET GLOBAL server_audit_logging = {value}")
        with count_work() as counts:
            run_rounds(client, ["CALL outer_p(?)"])
        assert {"statements", "steps"} <= counts.keys()

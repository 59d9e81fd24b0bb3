"""Test that golden cases and random queries give the same answers on every execution path."""

from __future__ import annotations

import zlib
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from tests.rig import golden
from tests.rig.case_file import Statement
from tests.rig.observation import Observation
from tests.rig.servers import Session
from tests.rig.ways.comparison import (
    differing_statements,
    differing_values,
    differing_views,
    list_wrong_answers,
    path_differences,
)
from tests.rig.ways.effects import is_constant
from tests.rig.ways.executors import differing_executors
from tests.rig.ways.sessions import EXECUTION_PATHS, ExecutionPath, open_paths, with_parameters
from tests.support.cluster import PASSWORD, Cluster
from tests.support.exhaustive import mark_seeds, mark_variants

#: The paths among which files and constant queries are divided. "routing" takes half of the files of "reader". Each of
#: them commits a write's first execution, which test_cases.py rolls back. That test also does the repeating of "known".
ROTATION = ["text", "prepared", "own_rows", "reader", "duckdb"]
#: Without ``--exhaustive``, one in this many files takes part in the rotation. test_cases.py runs all, cold and warm.
SAMPLE_STEP = 21
#: The files that matter most for a path, and therefore always run on it.
FILES_FOR_PATH = {
    "known": ("applications/settings_again", "mysql/kept_plans", "mysql/one_answer"),
    "own_rows": ("applications/views_beside_writes",),
    "reader": ("applications/shops",),
    "routing": ("applications/frameworks", "applications/wordpress"),
    "runs": ("applications/shops", "types/date_limits"),
    "duckdb": (
        "applications/indexed_searches",
        "expressions/conversion",
        "expressions/numeric_functions",
        "expressions/over_columns",
        "expressions/string_functions",
        "expressions/temporal_functions",
        "mysql/one_answer",
        "mysql/stored_conversions",
        "mysql/variable_instants",
        "programs/fulltext",
        "programs/handlers",
        "types/branch_numbers",
        "types/connection_collations",
        "types/date_limits",
        "types/json_integer_strings",
        "types/nested_numbers",
        "types/row_order",
        "types/searched_operations",
        "types/searched_unions",
        "types/temporal_placeholders",
    ),
}


def runs_by_default(path: Path, way: str) -> bool:
    """Return whether a file runs on this path without ``--exhaustive``.

    The file's name selects at most one path, so that adding a file doesn't change the paths of the others.
    """
    theme = golden.theme_name(path)
    rest, index = divmod(zlib.crc32(theme.encode()), len(ROTATION))
    selected = "routing" if ROTATION[index] == "reader" and rest % 2 else ROTATION[index]
    return theme in FILES_FOR_PATH.get(way, ()) or (selected == way and rest % SAMPLE_STEP == 0)


def runs_on_path(statement: Statement, way: str) -> bool:
    """Return whether `statement` runs on this path.

    The thousands of constant queries are divided among the paths. `scripts/compare --golden --way` sends all of them.
    """
    selected = ROTATION[statement.number % len(ROTATION)]
    return not is_constant(statement.sql) or selected == {"routing": "reader", "known": "text"}.get(way, way)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with closing(Cluster(tmp_path_factory.mktemp("ways"), readers=1)) as found:
        found.start()
        found.wait_all_available()
        yield found
        found.assert_clean_logs()


@pytest.fixture
def ways(cluster: Cluster) -> Iterator[dict[str, ExecutionPath]]:
    with ExitStack() as stack:
        yield open_paths(cluster, stack)


@pytest.mark.parametrize(
    ("name", "path"),
    [
        pytest.param(
            name,
            path,
            id=f"{name}-{golden.theme_name(path)}",
            marks=() if runs_by_default(path, name) else pytest.mark.exhaustive,
        )
        for name in EXECUTION_PATHS
        for path in golden.themes()
    ],
)
def test_case_matches_mysql_on_each_path(cluster: Cluster, name: str, path: Path) -> None:
    with closing(EXECUTION_PATHS[name](cluster)) as way:
        cases = [case for case in golden.cases(path) if runs_on_path(case.statement, name)]
        answers = golden.answers(way, path, [case.statement for case in cases])
        way.reconnect()
        way.run(f"DROP DATABASE {golden.database_name(path)}")
    wrong = list_wrong_answers(cases, answers, in_duckdb=name in ("duckdb", "runs"))
    assert not wrong, "\n".join(wrong)


def test_every_path_of_the_rotation_has_a_file_by_default() -> None:
    for way in (*ROTATION, "routing"):
        assert any(runs_by_default(path, way) for path in golden.themes()), way


@pytest.mark.parametrize(("seed_count", "min_taken"), mark_variants([(1, 20), (3, 100)], default=[(1, 20)]))
def test_random_queries_agree_on_all_paths(ways: dict[str, ExecutionPath], seed_count: int, min_taken: int) -> None:
    assert not [found for seed in range(seed_count) for found in differing_statements(ways, seed, 50)]
    assert all(way.taken > min_taken for way in ways.values())


@pytest.mark.parametrize(
    ("seed", "row_count"),
    [
        pytest.param(0, 10, marks=pytest.mark.exhaustive),
        pytest.param(1, 10, marks=pytest.mark.exhaustive),
        pytest.param(5, 10, marks=pytest.mark.exhaustive),
        (2, 4000),
    ],
)
def test_executors_return_rows_in_the_same_order(cluster: Cluster, seed: int, row_count: int) -> None:
    counts = Counter[str]()
    with closing(Session(cluster.address(), "admin", PASSWORD)) as session:
        assert not list(differing_executors(session, seed, row_count, 60, counts))
    assert counts["in_duckdb"] < counts["queries"] * 0.7


def test_an_aggregation_gets_the_same_rows_of_a_limited_union(cluster: Cluster) -> None:
    page = "SELECT id FROM (SELECT id, k FROM t UNION SELECT id + 100, k FROM t) u ORDER BY k LIMIT 3"
    with closing(Session(cluster.address(), "admin", PASSWORD)) as session:
        session.prepare("limited_union")
        session.run("CREATE TABLE t (id INT PRIMARY KEY, k INT)")
        session.run("INSERT INTO t VALUES " + ", ".join(f"({n}, 0)" for n in range(1, 50)))
        for setting in ("ON", "OFF"):
            session.run(f"SET aurora_memory_plans = {setting}")
            assert session.run(f"SELECT SUM(id) FROM ({page}) p").rows == [["6"]]


@pytest.mark.parametrize("seed", mark_seeds(range(2), default=[0]))
def test_random_expressions_store_the_same_values(ways: dict[str, ExecutionPath], seed: int) -> None:
    assert not list(differing_values(ways["text"], seed, 50))


def test_views_round_trip_through_show_create_view(ways: dict[str, ExecutionPath]) -> None:
    assert not list(differing_views(ways["text"], 1, 50))
    for sql in ("CREATE VIEW listed AS SELECT GROUP_CONCAT(id) FROM t", "SHOW CREATE VIEW listed"):
        shown = ways["text"].run(sql)
    assert "separator ',')" in shown.rows[0][1]


def test_comparison_detects_a_difference() -> None:
    def answer(value: str) -> Observation:
        return Observation(columns=[["a", 3, 11, 0, 0, 63, ""]], rows=[[value]])

    assert not path_differences(answer("1"), answer("1"), "SELECT a FROM t")
    assert path_differences(answer("1"), answer("2"), "SELECT a FROM t")
    assert path_differences(Observation(error=1815), Observation(error=1815), "SELECT a FROM t")


@pytest.mark.parametrize(
    ("sql", "marked", "values"),
    [
        (
            "SELECT 1 = 1 FROM t WHERE a IN (2, 'x') LIMIT 3",
            "SELECT 1 = 1 FROM t WHERE a IN (?, ?) LIMIT ?",
            [2, "x", 3],
        ),
        ("INSERT INTO t VALUES (1, f(2)), (3, 4 + 5)", "INSERT INTO t VALUES (?, f(2)), (?, 4 + 5)", [1, 3]),
    ],
)
def test_literals_are_replaced_with_parameters(sql: str, marked: str, values: list[object]) -> None:
    assert with_parameters(sql) == (marked, values)

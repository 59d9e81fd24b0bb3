"""Test that the event loop runs long writes of any length with one plan, and plans the whole statement if it must."""

from __future__ import annotations

from collections.abc import Iterator
from decimal import Decimal

import pymysql
import pytest

from aurora_mysql.sql.executor import planning
from tests.support.local_server import query
from tests.support.native_twins import Twins, run_twins


@pytest.fixture(scope="module")
def twins(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Twins]:
    with run_twins(tmp_path_factory.mktemp("folded")) as pair:
        yield pair


@pytest.fixture
def connection(twins: Twins) -> Iterator[pymysql.Connection]:
    with twins.server.connect() as connection:
        query(connection, "CREATE TABLE w (id INT PRIMARY KEY, k INT, v DECIMAL(9,2))")
        query(connection, "INSERT INTO w VALUES " + ",".join(f"({n}, {n}, 0)" for n in range(3200)))
        query(connection, "SELECT * FROM w WHERE id = 1")
        yield connection
        query(connection, "DROP TABLE w")


def join(form: str, count: int, separator: str = ",") -> str:
    return separator.join(form.format(n) for n in range(count))


@pytest.mark.parametrize("is_binary", [False, True])
def test_new_lengths_need_no_plan(
    twins: Twins, connection: pymysql.Connection, monkeypatch: pytest.MonkeyPatch, is_binary: bool
) -> None:
    build, sizes = planning._build_plan, []
    monkeypatch.setattr(planning, "_build_plan", lambda *args: sizes.append(len(args[1].tokens)) or build(*args))
    for count in (1100, 1130, 1170):
        values = [(None, -count - n, Decimal(count) + Decimal("0.25"))[n % 3] for n in range(count)]
        sql = f"UPDATE d.w SET v = CASE {join('WHEN (id = ?) THEN ?', count, ' ')} END WHERE id IN ({join('?', count)})"
        params = [*(one for pair in enumerate(values) for one in pair), *range(count)]
        planned = len(sizes)
        twins.native.run(sql, params, is_binary=is_binary)
        assert count == 1100 or len(sizes) == planned
        assert [v for (v,) in query(connection, "SELECT v FROM w ORDER BY id")] == values + [0] * (3200 - count)
    assert max(sizes) < 100


@pytest.mark.parametrize("key", ["id", "k"])
def test_all_units_count_in_either_executor(connection: pymysql.Connection, key: str) -> None:
    """Without an index, the table is too large for the row executor."""
    branches, items = join("WHEN {0} THEN {0}", 1200, " "), join("{}", 1200)
    query(connection, f"UPDATE w SET v = v + CASE id {branches} END WHERE {key} IN ({items})")
    assert query(connection, "SELECT SUM(v) FROM w") == [(sum(range(1200)),)]
    query(connection, "BEGIN")
    query(connection, f"DELETE FROM w WHERE {key} IN ({items})")
    assert query(connection, "SELECT MIN(id), COUNT(*) FROM w") == [(1200, 2000)]


def test_units_may_differ_in_a_literal_that_the_plan_depends_on(connection: pymysql.Connection) -> None:
    branches = " ".join(f"WHEN {n} THEN ROUND(1.26, {n % 3})" for n in range(180))
    query(connection, f"UPDATE w SET v = CASE id {branches} END WHERE id < 3")
    assert query(connection, "SELECT SUM(v) FROM w") == [(Decimal("3.56"),)]

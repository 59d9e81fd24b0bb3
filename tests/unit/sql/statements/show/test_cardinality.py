"""Test when an instance counts the distinct values of indexes, and how well it estimates them from a sample."""

from __future__ import annotations

from pathlib import Path

import pytest

from aurora_mysql.engine.transaction import cardinality
from tests.support.restartable import Restartable, with_restartable

COLUMNS = "(id INT PRIMARY KEY, a INT, b INT, KEY ab (a, b))"
ROWS = ", ".join(f"({n}, {n % 2}, {n % 5})" for n in range(100))
STATISTICS = "FROM information_schema.statistics WHERE table_schema = 'd' AND index_name = 'ab' AND seq_in_index = 1"


async def create(server: Restartable, name: str = "t", kind: str = "") -> None:
    await server.run(f"CREATE {kind} TABLE {name} {COLUMNS}", f"INSERT INTO {name} VALUES {ROWS}")


async def show(server: Restartable) -> list[int]:
    return [row[6] for row in await server.fetch("SHOW INDEX FROM t")]


def test_figures_follow_the_table(tmp_path: Path) -> None:
    async def work(server: Restartable) -> None:
        await create(server)
        assert await show(server) == [100, 2, 10]
        await server.run("INSERT INTO t VALUES (100, 7, 0)")
        assert await show(server) == [100, 2, 10]
        await server.run("ANALYZE TABLE t")
        assert await show(server) == [101, 3, 11]
        await server.run("DELETE FROM t WHERE a = 1")
        assert await show(server) == [51, 2, 6]
        await server.run("DELETE FROM t WHERE a = 7", "SET information_schema_stats_expiry = 0")
        assert await show(server) == [50, 1, 5]
        await server.run("ALTER TABLE t ADD KEY (b)")
        assert await show(server) == [50, 1, 5, 5]
        await server.restart()
        await server.run("BEGIN", "DELETE FROM t")
        assert await show(server) == [50, 1, 5, 5]
        await server.run("ROLLBACK")

    with_restartable(tmp_path, work)


def test_temporary_table_is_analyzed(tmp_path: Path) -> None:
    async def work(server: Restartable) -> None:
        await create(server, kind="TEMPORARY")
        await server.run("ANALYZE TABLE t")
        assert await show(server) == [100, 2, 10]

    with_restartable(tmp_path, work)


def test_only_queries_of_the_column_count_and_within_a_budget(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(server: Restartable) -> None:
        for name in "tuv":
            await create(server, name)
        assert await server.fetch(f"SELECT COUNT(*) {STATISTICS}") == [(3,)]
        for counted in (1, 2):
            assert await server.fetch(f"SELECT COUNT(*) {STATISTICS} AND cardinality = 2") == [(counted,)]
        assert [row[9] for row in await server.fetch(f"SELECT * {STATISTICS}")] == [2, 2, 2]

    monkeypatch.setattr(cardinality, "_REFRESH_BUDGET_S", 0)
    with_restartable(tmp_path, work)


def test_sample_estimates_clustered_and_scattered_values(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(server: Restartable) -> None:
        await create(server, "n")
        await server.run(
            "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, c INT, d INT, KEY (a), KEY (b), KEY (c), KEY (d))",
            "INSERT INTO t SELECT x, x % 7, x DIV 20, CRC32(x) % 20000, -x FROM "
            "(SELECT i.id * 10000 + j.id * 100 + k.id AS x FROM n i, n j, n k WHERE i.id < 10) numbers ORDER BY x",
        )
        assert await show(server) == pytest.approx([100_000, 7, 5000, 20_000, 100_000], rel=0.25)

    monkeypatch.setattr(cardinality, "_REFRESH_TIMEOUT_S", 60)  # a busy machine may need longer for the sample
    with_restartable(tmp_path, work)

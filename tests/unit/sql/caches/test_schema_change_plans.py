"""Test that a schema change keeps the cached plans that it does not affect."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.sql.parse.tokens.statement import split
from tests.support.schema_session import with_session
from tests.unit.sql.statements.dml.test_concurrent_writes import Harness

SETUP = (
    "CREATE TABLE t (id INT PRIMARY KEY, n INT)",
    "CREATE TABLE seen (id INT PRIMARY KEY)",
    "CREATE VIEW v AS SELECT id FROM seen",
)


@pytest.mark.parametrize(
    ("change", "stays"),
    [
        ("CREATE TABLE other (id INT PRIMARY KEY)", True),
        ("ALTER TABLE other_one ADD COLUMN m INT", True),
        ("DROP TABLE other_one", True),
        ("ALTER TABLE t ADD KEY (n)", False),
        ("ALTER TABLE seen ADD COLUMN m INT", True),
        ("CREATE VIEW unused AS SELECT 1", True),
        ("CREATE PROCEDURE nothing() DO 1", True),
        ("CREATE DATABASE other", True),
        ("ALTER DATABASE d COLLATE utf8mb4_bin", True),
        ("CREATE TABLE child (id INT PRIMARY KEY, t_id INT, FOREIGN KEY (t_id) REFERENCES t (id))", False),
        ("CREATE TRIGGER fires BEFORE DELETE ON t FOR EACH ROW SET @a = 1", False),
        ("CREATE USER somebody", True),
    ],
)
def test_schema_change_invalidates_only_affected_plans(tmp_path: Path, change: str, *, stays: bool) -> None:
    async def work(session: Any) -> None:
        world = Harness(session)
        for sql in (*SETUP, "CREATE TABLE other_one (id INT PRIMARY KEY)"):
            assert (await world.run(session.ctx, sql))[0] == 0
        ctx = world.session(7)

        def plan() -> Any:
            return world.executor.planning.plan(ctx, split("DELETE FROM t WHERE id = 1")[0])[0]

        await world.run(ctx, "DELETE FROM t WHERE id = 1")
        before = plan()
        assert plan() is before
        assert (await world.run(session.ctx, change))[0] == int("DATABASE" in change)
        assert (plan() is before) == stays

    with_session(tmp_path, work)


def test_table_listings_reflect_schema_changes(tmp_path: Path) -> None:
    async def work(session: Any) -> None:
        world = Harness(session)
        for number in range(4):
            assert (await world.run(session.ctx, f"CREATE TABLE t{number} (id INT PRIMARY KEY)"))[0] == 0
            for sql in (
                "SHOW TABLES",
                "SELECT table_name FROM information_schema.tables WHERE table_schema = 'd' ORDER BY 1",
            ):
                for _ in range(3):
                    assert await world.run(session.ctx, sql) == [(f"t{n}",) for n in range(number + 1)], sql

    with_session(tmp_path, work)

"""Test that large table definitions are built off the event loop, and that implicit constraint names are correct."""

from __future__ import annotations

import threading
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.sql.statements.ddl import alter, tables
from tests.support.schema_session import SchemaSession, with_session


def test_large_definitions_are_built_off_the_event_loop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    threads: list[int] = []

    def noted(function: Any) -> Any:
        def call(*args: Any, **named: Any) -> Any:
            threads.append(threading.get_ident())
            return function(*args, **named)

        return call

    monkeypatch.setattr(tables, "build_table", noted(tables.build_table))
    monkeypatch.setattr(alter, "alter_definition", noted(alter.alter_definition))

    async def work(session: SchemaSession) -> None:
        await session.run("CREATE TABLE small (a INT)")
        assert threads == [threading.get_ident()]
        threads.clear()
        await session.run(f"CREATE TABLE large (a INT, {', '.join(f'CHECK (a > {n})' for n in range(100))})")
        await session.run(f"ALTER TABLE large {', '.join(f'ADD CHECK (a > {n})' for n in range(101))}")
        assert len(threads) == 2 and threading.get_ident() not in threads
        names = [check.name for check in session.engine.catalog.tables["d", "large"].checks]
        assert names == [f"large_chk_{n}" for n in range(1, 202)]

    with_session(tmp_path, work)


def test_implicit_names_follow_the_largest_number(tmp_path: Path) -> None:
    async def work(session: SchemaSession) -> None:
        await session.run("CREATE TABLE t (a INT, CHECK (a > 0), CONSTRAINT t_chk_5 CHECK (a > 1), CHECK (a > 2))")
        names = [check.name for check in session.engine.catalog.tables["d", "t"].checks]
        assert names == ["t_chk_1", "t_chk_5", "t_chk_6"]

    with_session(tmp_path, work)

"""Test the lifetime of the fast-path plan tables that sessions with equal settings share."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from aurora_mysql.sql.context.statement_recorder import StatementRecorder
from aurora_mysql.sql.execution import fast_path
from aurora_mysql.sql.execution.cache_budget import CacheBudget
from aurora_mysql.sql.execution.text_cache import KnownStatements


def test_tables_of_older_catalog_version_are_dropped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fast_path.statements, "isolation_of", lambda services, ctx: "REPEATABLE-READ")
    monkeypatch.setattr(fast_path.statements, "read_only_of", lambda services, ctx: False)
    monkeypatch.setattr(fast_path.statements, "settings_flags", lambda ctx: 0)
    engine = SimpleNamespace(catalog=SimpleNamespace(version=1))
    services: Any = SimpleNamespace(engine=engine, variables=SimpleNamespace(version=1), statements=StatementRecorder())
    planning: Any = SimpleNamespace(
        environment=lambda ctx: (ctx.database, engine.catalog.version), memory=CacheBudget(1 << 20)
    )

    def session(database: str) -> Any:
        return SimpleNamespace(
            database=database, table_locks=None, temporary=SimpleNamespace(tables={}), programs=None,
            next_isolation=None, next_read_only=None, transaction=None, user=SimpleNamespace(user="u", host="%"),
            roles=(), autocommit=True, xa=None,
        )  # fmt: skip

    tables = fast_path.ShortcutTables(services, planning, KnownStatements(planning.memory))
    encoding: Any = "text"
    first = tables.of(session("a"), encoding)
    assert tables.of(session("a"), encoding) is first and tables.of(session("b"), encoding) is not first
    assert len(tables._tables) == 2
    engine.catalog = SimpleNamespace(version=2)
    second = tables.of(session("a"), encoding)
    assert second is not first and list(tables._tables.values()) == [second]

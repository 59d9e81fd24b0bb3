"""Test the lifetime of the compiled statements that sessions with equal settings share."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any, NamedTuple

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.engine.rows.irregular_values import IrregularValues
from aurora_mysql.sql.caches.cache_budget import CacheBudget
from aurora_mysql.sql.caches.text_cache import KnownStatements
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.context.statistics.statement_recorder import StatementRecorder
from aurora_mysql.sql.native.native_statements import NativeCaches


class _Environment(NamedTuple):
    database: str
    settings: SessionSettings


def test_caches_of_older_catalog_version_are_dropped() -> None:
    engine = SimpleNamespace(catalog=Catalog(version=1), irregular_values=IrregularValues(None), is_writer=True)
    services: Any = SimpleNamespace(engine=engine, variables=SimpleNamespace(version=1), statements=StatementRecorder())
    settings = SessionSettings.from_variables({})
    planning: Any = SimpleNamespace(
        environment=lambda ctx, reads_lock: _Environment(ctx.database, settings), memory=CacheBudget(1 << 20)
    )

    def session(database: str) -> Any:
        return SimpleNamespace(database=database, user=SimpleNamespace(user="u", host="%"), roles=())

    caches = NativeCaches(services, planning, KnownStatements(planning.memory))
    results: Any = "text"
    first = caches.find(session("a"), results, reads_lock=False)
    assert (
        caches.find(session("a"), results, reads_lock=False) is first
        and caches.find(session("b"), results, reads_lock=False) is not first
    )
    assert list(caches._caches.values()) == [first]
    engine.catalog = Catalog(version=2)
    second = caches.find(session("a"), results, reads_lock=False)
    assert second is not first and list(caches._caches.values()) == [second]

"""Test that every object that a statement resolves, at any depth, is covered by its required privileges."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.catalog.accounts import routine_level
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.sql.access import privileges
from aurora_mysql.sql.context.required_privileges import ContextPrivileges
from tests.support.access.trials import trials
from tests.support.access.world import OBJECTS
from tests.support.accounts import Accounts

#: Statements that resolve objects during planning. Schema changes resolve them under their own locks.
_RUN = ("SELECT", "WITH", "TABLE", "DO", "SET @", "INSERT", "REPLACE", "UPDATE", "DELETE", "CALL")


_VERSIONS = count(1_000_000)


class RecordingDict(dict[Any, Any]):
    """A dictionary of definitions that records the keys that are looked up."""

    def __init__(self, found: dict[Any, Any], asked: set[Any]) -> None:
        super().__init__(found)
        self._asked = asked

    def __getitem__(self, key: Any) -> Any:
        self._asked.add(key)
        return super().__getitem__(key)

    def get(self, key: Any, default: Any = None) -> Any:
        if key in self:
            self._asked.add(key)
        return super().get(key, default)


@contextmanager
def record_lookups(accounts: Accounts, patch: pytest.MonkeyPatch) -> Iterator[tuple[set[Any], set[tuple[str, str]]]]:
    """Record the tables, views and routines that are looked up, and the objects on which privileges are required."""
    asked: set[Any] = set()
    needed: set[tuple[str, str]] = set()
    check = privileges.check_required

    def noted(catalog: Catalog, ctx: Any, needs: Any) -> None:
        kept: tuple[ContextPrivileges, ...] = tuple(needs)
        needed.update(need[1:] for one in kept for need in (*one.privileges, *one.columns))
        check(catalog, ctx, kept)

    engine = accounts.engine
    before = engine.catalog
    kinds: Any = {kind: RecordingDict(getattr(before, kind), asked) for kind in ("tables", "views", "routines")}
    patch.setattr(privileges, "check_required", noted)
    # New globals invalidate every cached plan.
    engine.catalog = replace(before, version=next(_VERSIONS), globals=dict(before.globals), **kinds)
    try:
        yield asked, needed
    finally:
        engine.catalog = before


def grant_level(key: Any) -> tuple[str, str]:
    """Return the grant level of a table, view or routine."""
    return (key[0], routine_level(*key[1:])) if len(key) == 3 else key


def test_every_resolved_object_requires_a_privilege(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> dict[str, set[Any]]:
        passed_by: dict[str, set[Any]] = {}
        async with Accounts(tmp_path) as accounts:
            for sql in OBJECTS:
                assert await accounts.answer("admin", sql) is None, sql
            for trial in trials():
                if not trial.sql.startswith(_RUN) or trial.rows:
                    continue
                with monkeypatch.context() as patch, record_lookups(accounts, patch) as (asked, needed):
                    await accounts.answer("admin", "BEGIN")
                    refused = isinstance(await accounts.answer("admin", trial.sql), int)
                    await accounts.answer("admin", "ROLLBACK")
                missing = {key for key in asked if grant_level(key) not in needed}
                if missing and not refused:
                    passed_by[trial.sql] = missing
        return passed_by

    assert asyncio.run(main()) == {}

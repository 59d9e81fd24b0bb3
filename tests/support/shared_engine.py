"""One engine for the tests of a file that only run statements, with a new database for each test.

Opening an engine takes longer than most such tests. A test that injects a fault or patches the engine needs its own.
"""

from __future__ import annotations

import asyncio
import tempfile
from pathlib import Path
from typing import Any

from tests.support.schema_session import SchemaSession, open_session


class _SharedEngine:
    def __init__(self, choices: dict[str, Any]) -> None:
        self.choices = choices
        self._directory, self.runner = tempfile.TemporaryDirectory(prefix="engine-"), asyncio.Runner()
        first = self.runner.run(open_session(Path(self._directory.name), **choices))
        self._engine, self._volume, self._accounts = first.engine, first.volume, self._list_accounts(first)

    @staticmethod
    def _list_accounts(session: SchemaSession) -> Any:
        return dict(session.engine.catalog.users), dict(session.engine.catalog.grants)

    def new_session(self) -> SchemaSession:
        return SchemaSession(self._engine, self._volume)

    async def try_reset(self) -> bool:
        """Empty the database ``d``. Return False if the test has left anything outside it, or the engine has failed."""
        session, engine = self.new_session(), self._engine
        if engine.transactions or len(engine.locks) or self._list_accounts(session) != self._accounts:
            return False
        if engine.catalog.databases.keys() != {"d"} or engine.failure is not None:
            return False
        await session.run("DROP DATABASE d")
        await session.run("CREATE DATABASE d")
        return True

    def close(self) -> None:
        with self._directory, self.runner:
            self.runner.run(self._engine.close())


_engines: list[_SharedEngine] = []


def with_shared_session(work: Any, **choices: Any) -> Any:
    """Run ``await work(session)`` in a new session with the empty database ``d``. `choices` go to `open_session`."""
    if _engines and _engines[-1].choices != choices:
        close_shared_engine()
    engine = _engines.pop() if _engines else _SharedEngine(choices)
    is_reusable = False
    try:
        result = engine.runner.run(work(engine.new_session()))
        is_reusable = engine.runner.run(engine.try_reset())
        return result
    finally:
        if is_reusable:
            _engines.append(engine)
        else:
            engine.close()


def close_shared_engine() -> None:
    while _engines:
        _engines.pop().close()

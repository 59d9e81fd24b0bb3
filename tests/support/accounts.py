"""Run scripted statements as several accounts on an in-process engine."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from aurora_mysql.catalog.accounts import User
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.session_parts import ClientInfo
from aurora_mysql.sql.result import ResultSet
from tests.support.sessions_script import Sessions
from tests.support.statement_scripts import run_text

#: A pseudo-statement that reconnects the account's session.
RECONNECT = "connect"
#: (account, statement, expected answer): rows, an error number, or None for success.
Script = list[tuple[str, str, Any]]


class Accounts(Sessions):
    """One session per user name. `admin` has all privileges."""

    def context(self, name: str) -> SessionContext:
        if name not in self._contexts:
            user = next((u for u in self.engine.catalog.users.values() if u.user == name), User(name))
            ctx = SessionContext(
                self.services.processes.next_id(), user, ClientInfo(login_user=name, login_host="localhost")
            )
            self.executor.begin_session(ctx)
            self.services.processes.add(ctx)
            self._contexts[name] = ctx
        return self._contexts[name]

    async def clear(self) -> None:
        """End every session, and drop all databases and all accounts but `admin`."""
        catalog = self.engine.catalog
        for database in catalog.databases:
            await self.answer("admin", f"DROP DATABASE `{database}`")
        for user, host in [account for account in catalog.users if account != ("admin", "%")]:
            await self.answer("admin", f"DROP USER '{user}'@'{host}'")
        for ctx in self._contexts.values():
            await self.executor.close_session(ctx)
            self.services.processes.remove(ctx.connection_id)
        self._contexts.clear()

    async def answer(self, name: str, sql: str) -> Any:
        """Return rows, an error number, or None. ``{ann}`` in `sql` stands for the connection id of ann's session."""
        if sql == RECONNECT:
            ctx = self._contexts.pop(name, None)
            if ctx is not None:
                await self.executor.close_session(ctx)
                self.services.processes.remove(ctx.connection_id)
            self.context(name)
            return None
        ctx = self.context(name)
        sql = re.sub(r"\{(\w+)\}", lambda other: str(self.context(other[1]).connection_id), sql)
        ctx.activity.info = sql
        found: Any = None
        try:
            async for result in run_text(self.executor, ctx, sql):
                if isinstance(result, ResultSet):
                    rows: Any = result.rows
                    found = (
                        [tuple(r) for r in rows]
                        if isinstance(rows, list)
                        else [tuple(r) async for b in rows for r in b]
                    )
        except MySQLError as error:
            return error.errno
        finally:
            ctx.activity.info = None
        return found


class ScriptRunner:
    """Runs scripts one after another on one engine."""

    def __init__(self, runner: asyncio.Runner, accounts: Accounts) -> None:
        self._runner, self._accounts = runner, accounts

    def play(self, setup: Iterable[str], script: Script) -> None:
        """Run `setup` as the administrator, then the script; every answer must be the expected one."""
        self._runner.run(self._play(setup, script))

    async def _play(self, setup: Iterable[str], script: Script) -> None:
        accounts = self._accounts
        try:
            for sql in setup:
                assert await accounts.answer("admin", sql) is None, sql
            for who, sql, expected in script:
                found = await accounts.answer(who, sql)
                assert found == expected, (who, sql, found)
        finally:
            await accounts.clear()


@contextmanager
def open_script_runner(path: Path) -> Iterator[ScriptRunner]:
    with asyncio.Runner() as runner:
        accounts = Accounts(path)
        runner.run(accounts.__aenter__())
        try:
            yield ScriptRunner(runner, accounts)
        finally:
            runner.run(accounts.__aexit__())

"""Run multi-session scripts that check each statement's result, whether it blocks, and what unblocks it.

    === name of the case
    setup: CREATE TABLE t (id INT PRIMARY KEY)
    a: BEGIN
        ok
    b: SELECT * FROM t FOR UPDATE
        blocks
    a: COMMIT
        ok
        b: 1,x | 2,y
    b: wait

An outcome is ``ok`` (with the affected rows, if any), rows (sorted unless the statement orders them), ``error N`` or
``blocks``; lines ``session: outcome`` below a statement name the sessions it unblocked. ``wait`` waits for a session
that blocks. Outcomes are recorded on MySQL 8.0 by tests/golden/transactions/record.py; ``~`` marks those where we
differ on purpose (a comment says why).
"""

from __future__ import annotations

import asyncio
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pymysql

from aurora_mysql.catalog.accounts import Grant, User
from aurora_mysql.catalog.model import CatalogDelta, Database
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.locks.report import list_waits
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from aurora_mysql.sql.context.process_list import ProcessList
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.result import Ok, ResultSet
from aurora_mysql.sql.statements.show.information_schema.relations import SYSTEM_TABLES
from tests.support.engine_world import OPTIONS, MemoryVolume
from tests.support.schema_session import Cluster
from tests.support.statement_scripts import run_text

_STEP = re.compile(r"(\w+): (.*)")


@dataclass
class Step:
    """One statement. `expected` is its own outcome, then ``session: outcome`` for each statement that it unblocks."""

    session: str
    sql: str
    expected: list[str] = field(default_factory=list)
    mark: str = ""


@dataclass
class Case:
    name: str
    steps: list[Step] = field(default_factory=list)


def load(path: Path) -> Iterator[Case]:
    case: Case | None = None
    for number, line in enumerate(path.read_text().splitlines(), 1):
        if line.startswith("=== "):
            if case is not None:
                yield case
            case = Case(line[4:])
        elif not line.strip() or line.startswith("#"):
            continue
        elif line.startswith("    "):
            assert case is not None, number
            text = line[4:]
            step = case.steps[-1]
            if text[:1] in "!~":
                step.mark, text = text[0], text[1:].strip()
            step.expected.append(text)
        else:
            found = _STEP.fullmatch(line)
            assert found is not None and case is not None, f"{path.name}:{number}: {line}"
            case.steps.append(Step(found[1], found[2]))
    if case is not None:
        yield case


def render_rows(rows: Any, sql: str) -> str:
    """Format rows on one line."""
    texts = [",".join("NULL" if v is None else v.decode() if isinstance(v, bytes) else str(v) for v in r) for r in rows]
    if "order by" not in sql.lower():
        texts.sort()
    return " | ".join(texts) if texts else "(no rows)"


def render_ok(affected: int) -> str:
    return f"ok {affected}" if affected else "ok"


def run_on_connection(connection: pymysql.Connection, sql: str) -> str:
    """Run `sql` through the MySQL protocol, and return its outcome."""
    try:
        with connection.cursor() as cursor:
            affected = cursor.execute(sql)
            return render_ok(affected) if cursor.description is None else render_rows(cursor.fetchall(), sql)
    except pymysql.MySQLError as error:
        return f"error {error.args[0]}"


class Sessions:
    """Sessions on one engine in this process. A statement blocks when its session waits for a lock."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._contexts: dict[str, SessionContext] = {}
        self._running: dict[str, asyncio.Task[str]] = {}

    async def __aenter__(self) -> Sessions:
        self.engine = await Engine.open(self._path, instance_id="instance-1", options=OPTIONS, bootstrap=bootstrap)
        volume = MemoryVolume()
        volume.attach(self.engine)
        cluster = Cluster()
        self.services = InstanceServices(
            self.engine,
            cluster,  # type: ignore[arg-type]
            ProcessList(),
            SystemVariables(cluster, self.engine),  # type: ignore[arg-type]
            SYSTEM_TABLES,
            Counter(),
        )
        self.executor = Executor(self.services)
        grant = Grant("admin", "%", "", "", frozenset({"ALL PRIVILEGES"}), True)
        delta = CatalogDelta(
            users={("admin", "%"): User("admin")},
            grants={("admin", "%", "", ""): grant},
            databases={"txn_case": Database("txn_case")},
        )
        await self.engine.schema.commit(SessionContext(0, User("admin")), delta, ())
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.engine.close()

    async def reset(self) -> None:
        """End every session and begin with an empty database again."""
        for task in self._running.values():
            task.cancel()
        await asyncio.gather(*self._running.values(), return_exceptions=True)
        self._running.clear()
        for ctx in self._contexts.values():
            await self.executor.close_session(ctx)
            self.services.processes.remove(ctx.connection_id)
        self._contexts.clear()
        for sql in ("DROP DATABASE txn_case", "CREATE DATABASE txn_case"):
            assert (await self._run(self.context("reset"), sql)).startswith("ok"), sql
        ctx = self._contexts.pop("reset")
        await self.executor.close_session(ctx)

    def context(self, name: str) -> SessionContext:
        ctx = self._contexts.get(name)
        if ctx is None:
            ctx = self._contexts[name] = SessionContext(
                self.services.processes.next_id(), User("admin"), database="txn_case"
            )
            self.executor.begin_session(ctx)
            self.services.processes.add(ctx)
        return ctx

    async def step(self, step: Step) -> list[str]:
        """Return the statement's outcome (or ``blocks``), then ``session: outcome`` for each that it unblocked."""
        name = step.session
        if step.sql == "wait":
            return [await self._running.pop(name), *await self._woken()]
        assert name not in self._running, f"{name} is blocked"
        task = asyncio.create_task(self._run(self.context(name), step.sql))
        self._running[name] = task
        await self._settle()
        if not task.done():
            return ["blocks", *await self._woken()]
        return [self._running.pop(name).result(), *await self._woken()]

    async def _woken(self) -> list[str]:
        done = sorted(name for name, task in self._running.items() if task.done())
        return [f"{name}: {self._running.pop(name).result()}" for name in done]

    async def _settle(self) -> None:
        """Wait until every statement has finished or is waiting for a lock."""
        async with asyncio.timeout(30):
            while True:
                waiting = {wait.request.session_id for wait in list_waits(self.engine.locks)}
                if all(t.done() or self._contexts[n].session_id in waiting for n, t in self._running.items()):
                    return
                await asyncio.sleep(0.001)

    async def _run(self, ctx: SessionContext, sql: str) -> str:
        outcome = "ok"
        try:
            async for result in run_text(self.executor, ctx, sql):
                if isinstance(result, ResultSet):
                    rows = result.rows
                    found = rows if isinstance(rows, list) else [r async for b in rows for r in b]  # type: ignore[union-attr]
                    outcome = render_rows(found, sql)
                elif isinstance(result, Ok):
                    outcome = render_ok(result.affected_rows)
        except MySQLError as error:
            outcome = f"error {error.errno}"
        return outcome

"""Compares a server with one whose caches are emptied before each statement, under seeded changes of all kinds."""

from __future__ import annotations

import random
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from aurora_mysql.sql.caches.cache_budget import CacheBudget
from aurora_mysql.sql.planning import statement_plans as planning
from tests.support.cache_workload import SETUP, TOPICS, Change, PreparingClient, Topic
from tests.support.exhaustive import mark_seeds
from tests.support.local_server import LocalServer, query, run_local_server

_ACCOUNTS = {"admin": "admin", "main": "app", "other": "app"}
#: With this budget, statements are compiled early and outlive their plans.
_SMALL_BUDGET_BYTES = 1 << 20
_ALL_CHANGES = [change for topic in TOPICS.values() for change in topic.changes]


class Comparison:
    """Has the same sessions on both servers. Only the session `main` changes its own state."""

    def __init__(self, path: Path, stack: ExitStack, seed: int) -> None:
        self.random = random.Random(seed)
        self.warm = stack.enter_context(run_local_server(path / "warm"))
        self.cold = stack.enter_context(run_local_server(path / "cold"))
        self.statement_count = 0
        self._history: list[str] = []
        self._sessions: dict[str, list[PreparingClient]] = {name: [] for name in _ACCOUNTS}
        for server in (self.warm, self.cold):
            for name, account in _ACCOUNTS.items():
                client = stack.enter_context(closing(PreparingClient(server.port, account)))
                self._sessions[name].append(client)
                if name == "admin":
                    client.run_script("; ".join((*SETUP, "SET sql_mode = ''")))

    def run_topic(self, topic: Topic) -> None:
        """Apply and revert each change, sometimes together with another, while the statements are in the core."""
        prepared = {sql for sql in topic.statements if self.random.random() < 0.5}
        self._run_rounds(topic, prepared, ("main",) * 4)
        for change in self.random.sample(topic.changes, len(topic.changes)):
            changes = [change]
            if self.random.random() < 0.25 and (extra := self.random.choice(_ALL_CHANGES)) != change:
                changes.append(extra)
            for one in changes:
                self._run_change(one, one.apply, may_fail=len(changes) > 1)
                self._run_rounds(topic, prepared, ("main", "other"))
            for one in reversed(changes):
                self._run_change(one, one.revert, may_fail=len(changes) > 1)
            self._run_rounds(topic, prepared, ("main", "other", "main"))

    def _run_change(self, change: Change, script: str, *, may_fail: bool) -> None:
        self._history.append(script)
        for sql in script.split("; "):
            reply = self._compare("main" if change.in_session else "admin", sql, is_binary=False)
            assert may_fail or not reply[0].startswith(b"\xff"), (sql, reply)

    def _run_rounds(self, topic: Topic, prepared: set[str], sessions: tuple[str, ...]) -> None:
        for sql in filter(prepared.__contains__, topic.statements):
            warm, cold = self._sessions["main"]
            self._empty_caches()
            assert warm.describe(sql) == cold.describe(sql), (sql, self._history[-4:])
        for session in sessions:
            for sql in topic.statements:
                self.statement_count += 1
                self._compare(session, sql, is_binary=sql in prepared)

    def _compare(self, session: str, sql: str, *, is_binary: bool) -> list[bytes]:
        values = [self.random.randint(1, 3) for _ in range(sql.count("?"))]
        self._empty_caches()
        actual, expected = (client.run(sql, values, is_binary=is_binary) for client in self._sessions[session])
        assert actual == expected, (session, sql, values, is_binary, self._history[-4:])
        return actual

    def _empty_caches(self) -> None:
        executor = self.cold.services.run_inner
        self.cold.call(executor.planning.memory.clear)
        self.cold.call(executor.programs._programs.clear)  # An evicted program stays while anything refers to it.


@pytest.mark.parametrize("seed", mark_seeds(range(12), default=[0]))
def test_caches_change_no_result_or_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int) -> None:
    if seed % 2:
        monkeypatch.setattr(planning, "CacheBudget", lambda _, collect: CacheBudget(_SMALL_BUDGET_BYTES, collect))
    with ExitStack() as stack:
        comparison = Comparison(tmp_path, stack, seed)
        for topic in comparison.random.sample(list(TOPICS.values()), len(TOPICS)):
            comparison.run_topic(topic)
        assert _count_native(comparison.warm) > comparison.statement_count / 3
        assert _count_native(comparison.cold) < comparison.statement_count / 10
        assert comparison.cold.services.planning_counters.foreground.plans > comparison.statement_count


def _count_native(server: LocalServer) -> int:
    with server.connect() as connection:
        return int(query(connection, "SHOW GLOBAL STATUS LIKE 'Aurora_native_statements'")[0][1])

"""Test that concurrent read-then-write statements give the result of some serial order."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.support.sessions_script import Sessions, Step

SESSIONS, VALUES = 3, 8
TABLE = "CREATE TABLE seat (id INT AUTO_INCREMENT PRIMARY KEY, day INT, n INT, KEY (day))"


def run_together(path: Path, statements: Sequence[str], check: str) -> tuple[Counter[str], str]:
    """Run `statements` for every value in all sessions. Return the count of each outcome and the rows of `check`."""
    outcomes: Counter[str] = Counter()

    async def client(sessions: Sessions, name: str, barrier: asyncio.Barrier) -> None:
        for value in range(VALUES):
            await barrier.wait()
            for sql in statements:
                outcomes[await sessions._run(sessions.context(name), sql.format(value))] += 1

    async def work() -> str:
        async with Sessions(path) as sessions:
            assert await sessions.step(Step("setup", TABLE)) == ["ok"]
            barrier = asyncio.Barrier(SESSIONS)
            await asyncio.gather(*(client(sessions, f"s{number}", barrier) for number in range(SESSIONS)))
            assert len(sessions.engine.locks) == 0
            return (await sessions.step(Step("setup", check)))[0]

    return outcomes, asyncio.run(work())


@pytest.mark.parametrize("in_transaction", [False, True])
@pytest.mark.parametrize(
    "insert",
    [
        "INSERT INTO seat (day) SELECT {0} FROM DUAL WHERE NOT EXISTS (SELECT 1 FROM seat WHERE day = {0})",
        "INSERT INTO seat (n) SELECT {0} FROM DUAL WHERE {0} NOT IN (SELECT n FROM seat)",
        "INSERT INTO seat (day) SELECT d FROM (SELECT {0} d) c LEFT JOIN seat ON day = d WHERE id IS NULL",
    ],
)
def test_conditional_inserts_leave_no_duplicates(tmp_path: Path, insert: str, in_transaction: bool) -> None:
    statements = ["BEGIN", insert, "COMMIT"] if in_transaction else [insert]
    outcomes, found = run_together(tmp_path, statements, "SELECT COUNT(*), COUNT(DISTINCT IFNULL(day, n)) FROM seat")
    assert found == f"{VALUES},{VALUES}"
    assert set(outcomes) == {"ok", "ok 1"}, "the statements queue instead of deadlocking"


@pytest.mark.parametrize(
    "insert",
    [
        "INSERT INTO seat (day) SELECT IFNULL(MAX(day), 0) + 1 FROM seat",
        "INSERT INTO seat (day) SELECT (SELECT COUNT(*) FROM seat) + 1",
        "INSERT INTO seat (day) SELECT COUNT(*) + 1 FROM seat WHERE day > 0",
    ],
)
def test_numbers_computed_from_the_table_are_distinct(tmp_path: Path, insert: str) -> None:
    outcomes, found = run_together(tmp_path, [insert], "SELECT COUNT(DISTINCT day), MAX(day) FROM seat")
    assert outcomes == {"ok 1": SESSIONS * VALUES}
    assert found == f"{SESSIONS * VALUES},{SESSIONS * VALUES}"


def test_workers_claim_each_row_once(tmp_path: Path) -> None:
    statements = ["INSERT INTO seat (n) VALUES (0)", "UPDATE seat SET n = n + 1 WHERE n = 0 ORDER BY id LIMIT 1"]
    outcomes, found = run_together(tmp_path, statements, "SELECT MIN(n), MAX(n) FROM seat")
    assert outcomes == {"ok 1": 2 * SESSIONS * VALUES}
    assert found == "1,1"

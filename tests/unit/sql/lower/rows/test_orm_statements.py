"""Test that statements as ORMs write them run without DuckDB, and give the same answers as with it."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import pytest

from aurora_mysql.sql.context.plan import PlanContext
from tests.support.fast_path_session import Session, in_session

TABLE = (
    "CREATE TABLE t (id INT PRIMARY KEY, parent INT, ref VARCHAR(9), name VARCHAR(40), body TEXT, x DOUBLE,"
    " exact VARCHAR(40) COLLATE utf8mb4_bin, at DATETIME)",
    "INSERT INTO t VALUES (1, NULL, '2', 'Rose', 'the red roses, red wine', 1, 'Red red', '2020-01-01'),"
    " (2, 1, '03', 'rose', 'a rose “garden” wine', 2.5, 'red', '2020-01-02'),"
    " (3, 1, NULL, NULL, 'wine rosemary roses roses', NULL, NULL, NULL),"
    " (4, 3, '2', 'r%d_wine wine', NULL, 0, 'ROSE', '2020-01-02'), (5, 9, '7', 'Red', 'wine red red red', 1, '', NULL)",
)
Check = Callable[[Sequence[str], Sequence[str]], None]


@pytest.fixture
def check(monkeypatch: pytest.MonkeyPatch) -> Check:
    """Return a function that compares both paths, on statements that must avoid DuckDB and then on others."""

    def run(fast: Sequence[str], others: Sequence[str]) -> None:
        async def work(session: Session) -> None:
            await session.compare("BEGIN", *fast, *others, "ROLLBACK")
            for sql in fast:
                session.ctx.usage.used_duckdb = False
                answer = await session.answer(sql)
                assert isinstance(answer, int) or len(answer) == 3, (sql, answer)
                assert not session.ctx.usage.used_duckdb, sql

        in_session(TABLE, lambda is_on: monkeypatch.setattr(PlanContext, "uses_row_store", is_on), work)

    return run


def test_like_binary(check: Check) -> None:
    patterns = ("ro%", "R___", r"r\%d\_%", "")
    fast = [f"SELECT id FROM t WHERE name {no} LIKE BINARY '{pattern}'" for pattern in patterns for no in ("", "NOT")]
    check(fast, ["SELECT body LIKE BINARY '%_garden%', name LIKE CAST('Rose%' AS BINARY(2)) FROM t"])


def test_updates_with_doubles_or_an_order(check: Check) -> None:
    fast = [
        "UPDATE t SET x = 23.0e0 / CHAR_LENGTH(name) WHERE x = 1.0e0",
        "UPDATE t SET x = 7.5e0 / CHAR_LENGTH(name) WHERE x = 2.5e0",
        "UPDATE t SET parent = parent + 1 WHERE t.id = 3 ORDER BY t.name",
        "SELECT x / 3, x * -1e-3, parent FROM t",
    ]
    others = [
        "SELECT 1e0 / x FROM t",
        "UPDATE t SET x = 1e0 / x",
        "UPDATE t SET x = 0 WHERE id = 3 ORDER BY missing",
    ]
    check(fast, others)


def test_in_subqueries_with_nulls_and_strings(check: Check) -> None:
    subqueries = ("SELECT parent FROM t u", "SELECT ref FROM t u", "SELECT id FROM t u WHERE id > 9")
    fast = [f"SELECT id, parent IN ({query}), id NOT IN ({query}) FROM t" for query in subqueries]
    fast += [f"SELECT id FROM t WHERE id IN ({query}) ORDER BY id" for query in subqueries]
    others = [
        "SELECT id FROM t WHERE id IN (1, 2) AND ref IN (SELECT id FROM t u) ORDER BY id",
        "SELECT id FROM t WHERE id IN (SELECT name FROM t u)",
    ]
    check(fast, others)


def test_correlated_subqueries(check: Check) -> None:
    query = "SELECT id, (SELECT COUNT(*) FROM t u WHERE {}) FROM t ORDER BY id"
    fast = ("u.name = (t.name)", "u.at < (t.at)", "u.ref = (CAST(t.id AS char))", "u.parent = CAST(t.ref AS SIGNED)")
    others = ("u.id = (t.parent)", "u.name = t.exact", "u.id = t.ref", "EXISTS (SELECT 1 FROM t WHERE t.name = 'red')")
    check([query.format(condition) for condition in fast], [query.format(condition) for condition in others])


def test_locking_joins(check: Check) -> None:
    query = "SELECT t.id, u.name FROM t {} JOIN t u ON u.id = t.parent WHERE t.id IN (1, 2, 4) ORDER BY t.id {}"
    fast = [query.format(side, end) for side in ("", "LEFT") for end in ("FOR SHARE", "LIMIT 21 FOR UPDATE")]
    # At REPEATABLE READ, DuckDB still finds the gaps to lock.
    check(["SET transaction_isolation = 'READ-COMMITTED'", *fast], [query.format("", "LIMIT 1 FOR UPDATE")])

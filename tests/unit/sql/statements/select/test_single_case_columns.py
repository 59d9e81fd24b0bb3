"""Test that the bytewise comparison of all-lowercase or all-uppercase columns gives the collation's results."""

from __future__ import annotations

import random
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path

import pytest

from aurora_mysql.catalog.collations.keys import collation_key
from aurora_mysql.engine.rows.case_stats import CaseStats, SingleCase
from aurora_mysql.engine.transaction.locking import lock_table
from aurora_mysql.errors import MySQLError
from tests.support.exhaustive import mark_seeds
from tests.support.query_session import QuerySession
from tests.support.schema_session import SchemaSession, with_session
from tests.unit.sql.bind.test_narrow_sums import planned, rows_of

LITERALS = ["ab", "AB", "Ab", "áB", "a-b", "A-B ", "ba", "", "7", "ß", "SS", "ss", "_", "ﬁ", "FI"]
ANY_CASE = "utf8mb4_0900_ai_ci"
PATTERNS = ["a%", "%B", "%á%", "_b%", "A-%", "%", "%s%"]


def as_equal(value: object) -> str:
    return collation_key(str(value).rstrip(), ANY_CASE)


def run(path: Path, work: Callable[[QuerySession], Awaitable[None]]) -> None:
    async def main(schema: SchemaSession) -> None:
        await schema.run(
            "CREATE TABLE w (id INT PRIMARY KEY, small VARCHAR(9), capital VARCHAR(9), digit CHAR(9), "
            "mixed VARCHAR(9), general VARCHAR(9) COLLATE utf8mb4_general_ci, bin VARCHAR(9) COLLATE utf8mb4_bin, "
            "n INT)"
        )
        await schema.run("CREATE TABLE v (k INT PRIMARY KEY, small VARCHAR(9), capital VARCHAR(9))")
        rng = random.Random(3)

        def text(letters: str) -> str | None:
            return None if rng.random() < 0.1 else "".join(rng.choices(letters + "- ", k=rng.randrange(4)))

        letters = ("abs", "ABS", "17", "aAbBá", "ab", "ab")
        await schema.rows("w", [(i, *map(text, letters), i % 5) for i in range(300)])
        await schema.rows("v", [(i, text("abs"), text("ABS")) for i in range(60)])
        await work(QuerySession(schema))

    with_session(path, main)


def queries(rng: random.Random) -> Iterator[str]:
    """Yield one query of each kind, over random columns."""

    def column() -> str:
        return rng.choice(["small", "capital", "digit", "mixed", "general", "bin", "small", "capital"])

    def literal() -> str:
        return f"'{rng.choice(LITERALS)}'"

    def part() -> str:
        form = rng.choice(["LEFT({}, 1)", "SUBSTRING({}, 2)", "SUBSTRING({}, 1, 2)", "REVERSE({})", "TRIM({})"])
        return form.format(column())

    def condition() -> str:
        return rng.choice(
            [
                f"{part()} {rng.choice(['=', '<>', '<'])} {literal()}",
                f"{part()} IN ({literal()}, {literal()}) OR {part()} = {column()}",
                f"{column()} {rng.choice(['=', '<>', '<=>', '<', '>='])} {literal()}",
                f"{column()} IN ({literal()}, {literal()})",
                f"{column()} {rng.choice(['LIKE', 'NOT LIKE'])} '{rng.choice(PATTERNS)}'",
                f"{column()} = {column()}",
                f"small IN (SELECT {rng.choice(['small', 'capital'])} FROM v)",
                f"{literal()} = {column()}",
            ]
        )

    a, b = column(), column()
    yield f"SELECT id FROM w WHERE {condition()} AND ({condition()} OR {condition()}) ORDER BY id"
    yield f"SELECT {a}, COUNT(*), SUM(n) FROM w WHERE {condition()} GROUP BY {a} ORDER BY {a}"
    yield f"SELECT {part()} AS s, COUNT(*) FROM w WHERE {condition()} GROUP BY s ORDER BY s"
    yield f"SELECT UPPER({a}), {b}, MIN(id) AS m FROM w GROUP BY {a}, {b} HAVING {a} <> {literal()} ORDER BY m"
    yield f"SELECT COUNT(DISTINCT {a}), MAX({b}) FROM w WHERE {condition()}"
    yield f"SELECT w.id, v.k FROM w JOIN v ON w.{rng.choice(['small', 'capital'])} = v.small ORDER BY w.id, v.k"
    yield f"SELECT s, COUNT(*) FROM (SELECT {a} AS s FROM w WHERE {condition()}) AS d GROUP BY s ORDER BY s"
    yield f"SELECT s FROM (SELECT {a} AS s FROM w GROUP BY {a}) AS d WHERE s = {literal()} OR s LIKE 'a%' ORDER BY s"
    yield f"SELECT {a} AS s FROM w GROUP BY {a} UNION SELECT small FROM v GROUP BY small ORDER BY s"
    yield f"SELECT {a}, COUNT(*) FROM w GROUP BY {a} WITH ROLLUP"
    yield f"SELECT CONCAT({a}, '!') AS s, COUNT(*) FROM w GROUP BY s ORDER BY s, COUNT(*)"
    yield f"SELECT (SELECT COUNT(*) FROM v WHERE v.capital = w.{a}) AS c, id FROM w ORDER BY id"


@pytest.mark.parametrize("seed", mark_seeds(range(2), default=[0]))
def test_results_match_general_path(tmp_path: Path, seed: int) -> None:
    async def work(q: QuerySession) -> None:
        rng = random.Random(seed)
        assumed = 0
        await q.engine.apply_queue.wait(q.engine.visible_lsn)  # the columns' letter case is known after this
        for _ in range(25):
            for sql in queries(rng):
                try:
                    plan = planned(q, sql)
                except MySQLError as error:
                    assert error.errno in (1267, 1271), sql
                    continue
                if plan.exact is None:
                    continue
                assumed += bool(plan.select.lower().assumed)
                shown = [await rows_of(q, plan), await rows_of(q, plan.exact)]
                # Any of several equal strings may represent a group.
                ours, exact = (sorted([as_equal(v) for v in row] for row in rows) for rows in shown)
                assert ours == exact, sql
                assert not plan.needs_exact, sql
        assert assumed > 50

    run(tmp_path, work)


def test_later_uppercase_value_is_found(tmp_path: Path) -> None:
    """An existing plan must find the value, also in the transaction that wrote it."""

    async def work(q: QuerySession) -> None:
        sql = "SELECT COUNT(*) FROM w WHERE small = 'zz'"
        grouped = "SELECT small, COUNT(*) FROM w WHERE small LIKE 'zz' GROUP BY small"
        plans = [planned(q, sql), planned(q, grouped)]
        own = [planned(q, sql), planned(q, grouped)]
        assert all(plan.select.lower().assumed for plan in [*plans, *own])
        assert await rows_of(q, plans[0]) == [(0,)] and await rows_of(q, plans[1]) == []
        await q.schema.rows("w", [(1000, "zz", *[None] * 6)])
        table = q.engine.catalog.tables["d", "w"]
        tx = q.engine.begin(q.ctx)
        await lock_table(tx, table, "X")
        tx.insert(table, (1001, "Zz", *[None] * 6))
        for plan, expected in zip(own, [[2], [2]], strict=True):
            result = await plan.run(q.ctx, tx, ())
            assert [row[-1] for row in result.rows] == expected  # type: ignore[union-attr]
        await tx.commit()
        assert await rows_of(q, plans[0]) == [(2,)]
        (group,) = await rows_of(q, plans[1])
        assert group[1] == 2 and group[0].lower() == "zz"
        assert all(plan.needs_exact for plan in plans)
        assert not planned(q, sql).select.lower().assumed, "a new plan accounts for the uppercase value"

    run(tmp_path, work)


def test_letter_case_statistics_survive_rebuild(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        cases = q.engine.case_stats
        before = q.engine.catalog.tables["d", "v"]
        assert cases.single_case(before.id, 1) == SingleCase(before.id, 1, upper=False)
        await q.schema.run("ALTER TABLE v MODIFY capital VARCHAR(9) FIRST, ADD COLUMN b VARCHAR(5) DEFAULT 'Bb'")
        after = q.engine.catalog.tables["d", "v"]
        assert after.id != before.id and [c.name for c in after.columns] == ["capital", "k", "small", "b"]
        assert cases.single_case(after.id, 0) == SingleCase(after.id, 0, upper=True)
        assert (
            cases.single_case(after.id, 2) == SingleCase(after.id, 2, upper=False)
            and cases.single_case(after.id, 3) is None
        )
        await q.schema.run("ALTER TABLE w RENAME TO u")
        renamed = q.engine.catalog.tables["d", "u"]
        assert cases.single_case(renamed.id, 1) == SingleCase(renamed.id, 1, upper=False)
        assert cases.single_case(renamed.id, 4) is None
        again = CaseStats(cases.encode({renamed.id: renamed}))
        assert (
            again.single_case(renamed.id, 2) == SingleCase(renamed.id, 2, upper=True)
            and again.single_case(after.id, 2) is None
        )
        assert again.are_valid([SingleCase(renamed.id, 1, upper=False)]) and not again.are_valid(
            [SingleCase(after.id, 2, upper=False)]
        )

    run(tmp_path, work)


def test_unrelated_error_in_transaction_is_not_retried(tmp_path: Path) -> None:
    """A query that fails for a reason other than letter case must not rerun in a closed read view."""

    async def work(q: QuerySession) -> None:
        plan = planned(q, "SELECT small, 9223372036854775800 + n * 4 FROM w WHERE small LIKE 'a%' OR n > 3")
        assert plan.select.lower().assumed and not plan.select.lower().narrowed
        with pytest.raises(MySQLError) as caught:
            await rows_of(q, plan, autocommit=False)
        assert caught.value.errno == 1690 and not plan.needs_exact

    run(tmp_path, work)

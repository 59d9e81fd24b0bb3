"""Test that 64-bit sums of products and reduced GROUP BY keys give the same results as the general path."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from decimal import Decimal
from typing import Any

import pytest

from aurora_mysql.engine.transaction.read_view import start_snapshot
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.run.row_query import through_duckdb
from aurora_mysql.sql.statements.select import select_plan
from aurora_mysql.sql.statements.select.locking_query import LockingQuery
from aurora_mysql.sql.statements.select.planner import plan_select
from aurora_mysql.sql.statements.select.select_plan import SelectPlan
from tests.support import query_session
from tests.support.query_session import QuerySession, parse
from tests.support.schema_session import SchemaSession
from tests.support.shared_engine import with_shared_session

PRODUCT = "SUM(price * (1 - discount) * (1 + tax))"


def run(work: Callable[[QuerySession], Awaitable[None]], largest: str = "2.50") -> None:
    async def main(schema: SchemaSession) -> None:
        await schema.run(
            "CREATE TABLE line (id INT PRIMARY KEY, price DECIMAL(15,2), discount DECIMAL(15,2), tax DECIMAL(15,2), "
            "n INT)"
        )
        rows = [(1, Decimal(largest), Decimal("0.10"), Decimal("0.25"), 7), (2, Decimal(2), Decimal(0), Decimal(0), 1)]
        await schema.rows("line", [*rows, (3, None, Decimal(1), Decimal(1), None)])
        await schema.run("CREATE TABLE kind (k VARCHAR(5) PRIMARY KEY, name VARCHAR(20), line INT, word VARCHAR(5))")
        await schema.rows(
            "kind", [("a", "Tea", 1, "1"), ("b", "Tea", 2, "2"), ("c", "tea", 1, "01"), ("d", None, 9, "9")]
        )
        await work(QuerySession(schema))

    with_shared_session(main)


def planned(q: QuerySession, sql: str) -> SelectPlan:
    plan = through_duckdb(plan_select(parse(sql), q.context(sql)))
    plan = plan._general if isinstance(plan, LockingQuery) else plan
    assert isinstance(plan, SelectPlan)
    return plan


async def rows_of(q: QuerySession, plan: SelectPlan, *, autocommit: bool = True) -> list[Any]:
    tx = q.engine.begin(q.ctx, autocommit=autocommit)
    try:
        result: Any = await plan.run(q.ctx, tx, ())
        return [tuple(row) for row in result.rows]
    finally:
        await tx.rollback()


def test_products_of_few_digits_are_summed_in_64_bits() -> None:
    async def work(q: QuerySession) -> None:
        plan = planned(q, f"SELECT {PRODUCT}, AVG(price * tax), SUM(n * price) FROM line")
        assert plan.exact is not None and "my_decimal_product" not in plan.select.sql
        expected = [(Decimal("4.812500"), Decimal("0.31250000"), Decimal("19.50"))]
        assert await rows_of(q, plan) == expected
        assert not plan.needs_exact
        assert await rows_of(q, plan.exact) == expected

    run(work)


def test_overflowing_products_fall_back_to_exact_plan() -> None:
    """The 64-bit query fails, and the exact query answers this and all later executions."""

    async def work(q: QuerySession) -> None:
        plan = planned(q, f"SELECT {PRODUCT} FROM line")
        exact = Decimal("9999999999999.99") * Decimal("0.90") * Decimal("1.25") + 2
        assert await rows_of(q, plan) == [(exact,)]
        assert plan.needs_exact
        assert await rows_of(q, plan) == [(exact,)]
        assert q.ctx.warnings == []

    run(work, "9999999999999.99")


def test_transaction_uses_64_bit_sums_while_its_snapshot_is_current(monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(q: QuerySession) -> None:
        plan = planned(q, f"SELECT {PRODUCT} FROM line")
        assert plan.exact is not None
        ran: list[str] = []
        query_stream = select_plan.query_stream

        async def noting(tx: Transaction, sql: str, *args: Any, **options: Any) -> Any:
            ran.append("narrow" if sql == plan.select.sql else "exact")
            stream = await query_stream(tx, sql, *args, **options)
            if len(ran) == 2:
                # Another session commits while the rows are streaming.
                await q.schema.rows("line", [(4, Decimal(1), Decimal(0), Decimal(0), 1)])
            return stream

        monkeypatch.setattr(select_plan, "query_stream", noting)
        tx = q.engine.begin(q.ctx, autocommit=False)
        for _ in range(3):
            assert await query_session.rows_of(plan, q.ctx, tx) == [(Decimal("4.812500"),)]
        assert ran == ["narrow", "narrow", "exact", "exact"]
        await tx.rollback()
        assert await rows_of(q, plan, autocommit=False) == [(Decimal("5.812500"),)]
        assert ran[4:] == ["narrow"]

    run(work)


def test_an_open_transaction_does_not_see_a_table_that_was_altered_since() -> None:
    async def work(q: QuerySession) -> None:
        tx = q.engine.begin(q.ctx, autocommit=False)
        await start_snapshot(tx)
        await q.schema.rows("line", [(4, Decimal(1), Decimal(0), Decimal(0), 1)])
        await q.schema.run("ALTER TABLE line MODIFY n VARCHAR(9)")
        with pytest.raises(MySQLError) as caught:
            await query_session.rows_of(planned(q, f"SELECT {PRODUCT} FROM line"), q.ctx, tx)
        assert caught.value.errno == 1412
        await tx.rollback()

    run(work)


def test_transaction_keeps_read_view_after_overflow() -> None:
    async def work(q: QuerySession) -> None:
        plan, count = planned(q, f"SELECT {PRODUCT} FROM line"), planned(q, "SELECT COUNT(*), SUM(n) FROM line")
        tx = q.engine.begin(q.ctx, autocommit=False)
        exact = Decimal("9999999999999.99") * Decimal("0.90") * Decimal("1.25") + 2
        assert await query_session.rows_of(plan, q.ctx, tx) == [(exact,)]
        assert plan.needs_exact
        await q.schema.rows("line", [(4, Decimal(1), Decimal(0), Decimal(0), 1)])
        assert await query_session.rows_of(plan, q.ctx, tx) == [(exact,)]
        assert await query_session.rows_of(count, q.ctx, tx) == [(3, Decimal(8))]
        await tx.rollback()

    run(work, "9999999999999.99")


@pytest.mark.parametrize(
    "sql",
    [
        # The first rows may be sent before the second sum fails.
        f"SELECT n FROM line UNION ALL SELECT {PRODUCT} FROM line",
        # These rows are streamed.
        "SELECT price * (1 - discount) * (1 + tax) FROM line",
        f"SELECT {PRODUCT}, SLEEP(0.001) FROM line",
        f"SELECT {PRODUCT} INTO @total FROM line",
        f"SELECT {PRODUCT} FROM line FOR UPDATE",
    ],
)
def test_non_retryable_queries_use_exact_arithmetic(sql: str) -> None:
    async def work(q: QuerySession) -> None:
        plan = planned(q, sql)
        assert plan.exact is None and not plan.select.lower().narrowed

    run(work)


@pytest.mark.parametrize("largest", ["2.50", "9999999999999.99"])
@pytest.mark.parametrize(
    "sql",
    [
        "SELECT SUM(CASE WHEN n > 1 THEN price * (1 - tax) ELSE 0 END), SUM(IF(n > 1, price * tax, n)) FROM line",
        "SELECT n, SUM(v), MAX(v) FROM (SELECT n, price * (1 - discount) - tax * n AS v FROM line) AS d GROUP BY n",
        "SELECT AVG(v) FROM (SELECT SUM(price * tax) AS v FROM line GROUP BY n) AS d",
        "SELECT id FROM line WHERE price * 2 > (SELECT AVG(price * tax) FROM line)",
        "SELECT n FROM line GROUP BY n HAVING SUM(price * n) >= (SELECT SUM(price * n) * 0.0000000001 FROM line)",
    ],
)
def test_narrow_and_exact_plans_agree(sql: str, largest: str) -> None:
    async def work(q: QuerySession) -> None:
        plan = planned(q, sql)
        assert plan.exact is not None
        assert sorted(await rows_of(q, plan), key=repr) == sorted(await rows_of(q, plan.exact), key=repr)

    run(work, largest)


def test_wide_product_is_compared_in_38_digits_until_overflow() -> None:
    """A sum times a factor may need 65 digits, and DuckDB has no such type."""

    async def work(q: QuerySession) -> None:
        await q.schema.run("CREATE TABLE huge (id INT PRIMARY KEY, v DECIMAL(30,2))")
        await q.schema.rows("huge", [(1, Decimal(3)), (2, Decimal(1))])
        sql = "SELECT id FROM huge GROUP BY id HAVING SUM(v) > (SELECT SUM(v) * 0.5000000000 FROM huge)"
        plan = planned(q, sql)
        assert plan.exact is not None and "BIGNUM" in plan.exact.select.sql and "BIGNUM" not in plan.select.sql
        assert await rows_of(q, plan) == [(1,)] and not plan.needs_exact
        await q.schema.rows("huge", [(3, Decimal("9" * 28))])
        assert await rows_of(q, plan) == [(3,)] and plan.needs_exact

    run(work)


@pytest.mark.parametrize(
    ("sql", "keys", "expected"),
    [
        # One row of `kind` for each key, one of `line` for each row of `kind`.
        (
            "SELECT k, name, price, COUNT(*) FROM kind JOIN line ON line.id = kind.line GROUP BY k, name, price",
            1,
            [("a", "Tea", Decimal("2.50"), 1), ("b", "Tea", Decimal("2.00"), 1), ("c", "tea", Decimal("2.50"), 1)],
        ),
        # Some rows of the left table have no match in the right table.
        (
            "SELECT line, price, COUNT(*) FROM kind LEFT JOIN line ON line.id = kind.line AND k <> 'c' "
            "GROUP BY line, price",
            2,
            [(1, None, 1), (1, Decimal("2.50"), 1), (2, Decimal("2.00"), 1), (9, None, 1)],
        ),
        # Several strings may equal the same number.
        (
            "SELECT id, word, COUNT(*) FROM line, kind WHERE word = id GROUP BY id, word",
            2,
            [(1, "01", 1), (1, "1", 1), (2, "2", 1)],
        ),
        # Constants determine each other, but one key must stay so that empty input gives no group.
        ("SELECT n, COUNT(*) FROM line WHERE n = 8 GROUP BY n", 1, []),
    ],
)
def test_functionally_dependent_columns_leave_group_by(sql: str, keys: int, expected: list[tuple[Any, ...]]) -> None:
    async def work(q: QuerySession) -> None:
        plan = planned(q, sql)
        assert len(plan.select.sql.rpartition(" GROUP BY ")[2].partition(" ORDER BY ")[0].split(",")) == keys
        assert sorted(await rows_of(q, plan), key=repr) == sorted(expected, key=repr)
        assert plan.columns is not None and plan.columns[0].org_table in ("kind", "line")

    run(work)

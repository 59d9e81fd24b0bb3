"""Test exact arithmetic: hidden digits of quotients, wide products, averages and conversion warnings."""

from __future__ import annotations

from decimal import Decimal
from typing import Any

import pytest

from tests.support.query_session import QuerySession
from tests.support.schema_session import SchemaSession
from tests.support.shared_engine import with_shared_session


def rows(sql: str) -> tuple[list[tuple[Any, ...]], list[tuple[int, str]]]:
    """Return the rows and warnings of `sql`."""

    async def main(schema: SchemaSession) -> Any:
        await schema.run(
            "CREATE TABLE n (id INT PRIMARY KEY, d DECIMAL(10,2), b BIGINT, u INT UNSIGNED, s VARCHAR(10))"
        )
        await schema.rows(
            "n", [(1, Decimal("12345678.90"), 9007199254740993, 7, "12x"), (2, Decimal("0.10"), 10, 4294967295, "b")]
        )
        query = QuerySession(schema)
        found = await query.select(sql)
        return found, [(w.errno, w.message) for w in query.ctx.warnings]

    found: tuple[list[tuple[Any, ...]], list[tuple[int, str]]] = with_shared_session(main)
    return found


@pytest.mark.parametrize(
    ("expression", "values"),
    [
        ("d * d", ["152415787501905.2100", "0.0100"]),
        ("1 / 3 * 100", ["33.3333", "33.3333"]),
        ("2 / 3 * 1000000", ["666666.6660", "666666.6660"]),
        ("d / 0.001", ["12345678900.000000", "100.000000"]),
        ("b / 7", ["1286742750677284.7143", "1.4286"]),
        ("CONCAT(1 / 3)", ["0.3333", "0.3333"]),
        ("10 / 65 % 2", ["0.1538", "0.1538"]),
        ("BIT_COUNT(u)", [3, 32]),
        ("GREATEST('a', 'Abc')", ["Abc", "Abc"]),
        ("CONCAT(0.1)", ["0.1", "0.1"]),
    ],
)
def test_an_expression_has_the_digits_that_mysql_shows(expression: str, values: list[Any]) -> None:
    found, _ = rows(f"SELECT {expression} FROM n ORDER BY id")
    assert [type(v)(str(r[0])) if isinstance(v, str) else r[0] for v, r in zip(values, found, strict=True)] == values


def test_averages_are_exact() -> None:
    found, _ = rows("SELECT AVG(b), AVG(d) FROM n")
    assert [str(v) for v in found[0]] == ["4503599627370501.5000", "6172839.500000"]


def test_conversions_warn_once_for_each_value() -> None:
    _, warnings = rows("SELECT s + 0, id / 0 FROM n")
    texts = ["Division by 0"] * 2 + [f"Truncated incorrect DOUBLE value: '{s}'" for s in ("12x", "b")]
    assert sorted(message for _, message in warnings) == texts
    assert {number for number, _ in warnings} == {1292, 1365}


def test_null_dividend_and_valid_division_do_not_warn() -> None:
    _, warnings = rows("SELECT NULL / 0, 1 / 2 FROM n")
    assert warnings == []


def test_string_with_huge_exponent_converts_to_decimal() -> None:
    found, _ = rows(
        "SELECT CAST(CONCAT(s, 'e1') AS DECIMAL(5,2)), CAST('1e999999999' AS DECIMAL(5,2)), "
        "CAST('-1e99999999' AS DECIMAL(7,2)), CAST('1e-99999999' AS DECIMAL(5,2)), "
        "CAST('0e999999999' AS DECIMAL(9,2)), d < '1e99999999' FROM n WHERE id = 1",
    )
    assert [str(v) for v in found[0]] == ["12.00", "999.99", "-99999.99", "0.00", "0.00", "1"]


@pytest.mark.parametrize(
    ("long", "fine", "expected"),
    [
        ("9" * 30, "0.000000000001", [1, 1, 0, 0]),
        ("-" + "9" * 30, "0.000000000001", [0, 0, 0, 1]),
        ("0", "0.000000000000", [0, 1, 1, 0]),
        ("7", "7.000000000001", [0, 0, 0, 1]),
    ],
)
def test_decimals_of_any_scale_are_compared(long: str, fine: str, expected: list[int]) -> None:
    """128 bits cannot hold both one operand's integer digits and the other's decimals."""

    async def main(schema: SchemaSession) -> Any:
        await schema.run("CREATE TABLE m (id INT PRIMARY KEY, a DECIMAL(38,2), b DECIMAL(38,12))")
        await schema.rows("m", [(1, Decimal(long), Decimal(fine)), (2, None, Decimal(1))])
        return await QuerySession(schema).select("SELECT a > b, a >= b, a = b, b > a FROM m ORDER BY id")

    assert [list(row) for row in with_shared_session(main)] == [expected, [None] * 4]

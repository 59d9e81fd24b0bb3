"""Test that Arrow batches and Python values give the same rows in the binary protocol."""

from __future__ import annotations

import math
import random
from typing import Any

import duckdb
import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.session.mysql.protocol import constants
from aurora_mysql.sql.result import ResultColumn
from aurora_mysql.sql.result_types import ZEROFILL
from tests.support.result_encoding import column_encoder, encode_both_ways


@pytest.fixture(scope="module")
def duck() -> Any:
    with duckdb.connect() as connection:
        yield connection


INTEGERS = ["0", "1", "-1", "127", "-128", "255"]
DATETIMES = [
    "2024-02-29 01:02:03",
    "2024-02-29",
    "1970-01-01",
    "1969-12-31 23:59:59.999999",
    "0001-01-01",
    "9999-12-31",
]
DATETIMES += ["9999-12-31 23:59:59.999999", "2000-03-01 00:00:00.000001", "1900-01-01 12:00:00", "2024-12-31 00:00:01"]
#: As catalog/values/zero_date.py stores '0000-00-00', '0000-02-03' and '2024-00-15'.
DAYS = [-720162, -720162 + 2 * 32 + 3, 2932896 + 100_000 + 2024 * 13 * 32 + 15]
ZERO = [f"date_add(DATE '1970-01-01', INTERVAL ({day}) DAY)" for day in DAYS]
CASES: list[tuple[str, int, list[str], dict[str, int]]] = [
    ("BIGINT", constants.TYPE_TINY, ["0", "-1", "127", "-128"], {}),
    ("BIGINT", constants.TYPE_TINY, ["0", "255"], {"flags": constants.FLAG_UNSIGNED}),
    ("BIGINT", constants.TYPE_SHORT, [*INTEGERS, "32767", "-32768"], {}),
    ("BIGINT", constants.TYPE_LONG, [*INTEGERS, "2147483647", "-2147483648"], {}),
    ("BIGINT", constants.TYPE_LONGLONG, [*INTEGERS, "9223372036854775807", "-9223372036854775808"], {}),
    ("UBIGINT", constants.TYPE_LONGLONG, ["0", "18446744073709551615"], {"flags": constants.FLAG_UNSIGNED}),
    ("BOOLEAN", constants.TYPE_LONGLONG, ["true", "false"], {}),
    ("BIGINT", constants.TYPE_YEAR, ["0", "1999", "2155"], {}),
    ("BIGINT", constants.TYPE_LONG, ["5"], {"flags": ZEROFILL | constants.FLAG_UNSIGNED, "length_bytes": 10}),
    ("DOUBLE", constants.TYPE_DOUBLE, ["0", "-1.5", "1e300", "0.1"], {}),
    ("FLOAT", constants.TYPE_FLOAT, ["0", "-1.5", "0.1", "3e38"], {}),
    ("DECIMAL(10,2)", constants.TYPE_NEWDECIMAL, ["0", "-1.5", "99999999.99"], {}),
    ("HUGEINT", constants.TYPE_NEWDECIMAL, ["0", "170141183460469231731687303715884105727"], {}),
    ("VARCHAR", constants.TYPE_VAR_STRING, ["''", "'é'", "repeat('x', 250)", "repeat('x', 251)", "repeat('é', 40000)"],
     {}),
    ("BLOB", constants.TYPE_BLOB, ["''::BLOB", "'\\x00\\xFF'::BLOB", "repeat('x', 70000)::BLOB"], {}),
    ("DATE", constants.TYPE_DATE, [f"DATE '{m[:10]}'" for m in DATETIMES], {}),
    ("TIMESTAMP", constants.TYPE_DATETIME, [f"TIMESTAMP '{m}'" for m in DATETIMES], {"decimals": 6}),
    ("DATE", constants.TYPE_DATE, [f"{zero}::DATE" for zero in ZERO], {}),
    ("TIMESTAMP", constants.TYPE_DATETIME, [f"{zero}::TIMESTAMP + INTERVAL 3661000005 MICROSECOND" for zero in ZERO],
     {}),
    ("TIMESTAMP", constants.TYPE_DATETIME, [f"{zero}::TIMESTAMP" for zero in ZERO], {}),
    ("INTERVAL", constants.TYPE_TIME, ["'0 seconds'", "'-838:59:59'", "'1 month 1 day 02:03:04.5'"], {}),
    ("VARCHAR", constants.TYPE_DATE, ["'2024-02-29'", "'0000-00-00'"], {}),
    ("HUGEINT", constants.TYPE_LONGLONG, INTEGERS, {}),
]  # fmt: skip


@pytest.mark.parametrize(("kind", "code", "values", "more"), CASES)
def test_each_type_matches_python_values(
    duck: Any, kind: str, code: int, values: list[str], more: dict[str, int]
) -> None:
    column = ResultColumn("v", code, **more)  # type: ignore[arg-type]
    for given in (values, ["NULL", *values, "NULL"], ["NULL"]):
        rows = ", ".join(f"(CAST({value} AS {kind}))" for value in given)
        packed, encoded = encode_both_ways(duck, f"SELECT v AS c1 FROM (VALUES {rows}) t(v)", [column], binary=True)
        assert packed == encoded


def test_many_columns_and_batches_match_python_values(duck: Any) -> None:
    """Cover all NULL patterns, a multi-byte NULL bitmap, and batches that start at an offset in Arrow's arrays."""
    random.seed(5)
    kinds = [("BIGINT", constants.TYPE_LONG), ("VARCHAR", constants.TYPE_VAR_STRING), ("DOUBLE", constants.TYPE_DOUBLE)]
    kinds += [
        ("TIMESTAMP", constants.TYPE_DATETIME),
        ("DECIMAL(12,3)", constants.TYPE_NEWDECIMAL),
        ("DATE", constants.TYPE_DATE),
    ]
    chosen = [kinds[i % len(kinds)] for i in range(23)]
    made = {"VARCHAR": "repeat('ab', i % 200)", "TIMESTAMP": "TIMESTAMP '2024-01-01' + to_microseconds(i * 999983)"}
    made |= {"DATE": "DATE '2000-01-01' + i::INTEGER", "BIGINT": "i - 2000", "DOUBLE": "i / 7"}
    parts = [
        f"CASE WHEN hash(i * {n + 1}) % 3 = 0 THEN NULL ELSE {made.get(kind, f'CAST(i AS {kind})')} END AS c{n + 1}"
        for n, (kind, _) in enumerate(chosen)
    ]
    columns = [ResultColumn(f"c{n}", code) for n, (_, code) in enumerate(chosen)]
    packed, encoded = encode_both_ways(duck, f"SELECT {', '.join(parts)} FROM range(5000) t(i)", columns, binary=True)
    assert packed == encoded


def test_out_of_range_number_in_batch_raises_error(duck: Any) -> None:
    with pytest.raises(MySQLError, match="1690"):
        encode_both_ways(duck, "SELECT 256::BIGINT", [ResultColumn("v", constants.TYPE_TINY)], binary=True)


@pytest.mark.parametrize(
    ("code", "value"), [(constants.TYPE_LONGLONG, 2**63), (constants.TYPE_TINY, 200), (constants.TYPE_DOUBLE, math.inf)]
)
def test_out_of_range_number_raises_error(code: int, value: float) -> None:
    with pytest.raises(MySQLError, match="1690"):
        column_encoder(ResultColumn("a", code, 63, 0, 0), binary=True)(value)

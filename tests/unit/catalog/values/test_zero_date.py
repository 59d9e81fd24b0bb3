"""Test zero dates: their order, their representation in DuckDB, and the SQL modes that allow them."""

from __future__ import annotations

import datetime as dt
import random

import duckdb
import msgpack
import pytest

from aurora_mysql.catalog.values.zero_date import (
    ANY_DATE,
    REAL_DATE,
    DateRules,
    ZeroDate,
    decode_zero_date,
    encode_zero_date,
)
from aurora_mysql.engine.rows.duckdb_values import fetch_all
from aurora_mysql.errors import CorruptRecordError
from aurora_mysql.redo.values import VALUE_EXTENSIONS, pack_value, unpack_value
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.context.variables.variable_definitions import DEFAULT_SQL_MODE

SAMPLES = [
    ZeroDate(0, 0, 0),
    ZeroDate(0, 0, 0, 0),
    ZeroDate(0, 12, 31, 86_399_999_999),
    ZeroDate(1, 0, 0),
    ZeroDate(2024, 0, 15, 1),
    ZeroDate(2024, 2, 31),
    ZeroDate(9999, 12, 0, 86_399_000_000),
]


@pytest.mark.parametrize("value", SAMPLES, ids=str)
def test_zero_dates_round_trip_through_duckdb_and_redo(value: ZeroDate) -> None:
    kind = "DATE" if value.clock is None else "TIMESTAMP"
    connection = duckdb.connect()
    ((found,),) = fetch_all(connection.execute(f"SELECT CAST('{encode_zero_date(value)}' AS {kind})"))
    assert found == value and found.clock == value.clock
    packed = msgpack.packb(value, default=pack_value)
    again = msgpack.unpackb(packed, ext_hook=lambda c, d: unpack_value(c, d) if c in VALUE_EXTENSIONS else None)
    assert again == value and again.clock == value.clock


def test_sorts_among_real_dates_as_mysql_does() -> None:
    wanted = [
        ZeroDate(0, 0, 0),
        dt.date(1, 1, 1),
        dt.date(2023, 12, 31),
        ZeroDate(2024, 0, 15),
        ZeroDate(2024, 1, 0),
        dt.date(2024, 1, 1),
        dt.date(2024, 2, 29),
        ZeroDate(2024, 2, 31),
        dt.date(2024, 3, 1),
    ]
    mixed = wanted[:]
    random.Random(5).shuffle(mixed)
    assert sorted(mixed) == wanted  # type: ignore[type-var]
    assert ZeroDate(2024, 0, 15, 5) > ZeroDate(2024, 0, 15) and ZeroDate(2024, 1, 0, 7) < dt.datetime(2024, 1, 1)


@pytest.mark.parametrize("text", ["rubbish", "2024-01-01", "0002-11-28", "9999-12-31 23:59:59"])
def test_invalid_zero_date_encoding_is_rejected(text: str) -> None:
    with pytest.raises(CorruptRecordError):
        decode_zero_date(text)


@pytest.mark.parametrize(
    ("mode", "zero", "partial", "invalid"),
    [
        (DEFAULT_SQL_MODE, False, False, False),
        ("", True, True, False),
        ("STRICT_TRANS_TABLES,NO_ZERO_DATE", False, True, False),
        ("NO_ZERO_IN_DATE", True, False, False),
        ("ALLOW_INVALID_DATES,NO_ZERO_DATE,NO_ZERO_IN_DATE", False, False, True),
    ],
)
def test_sql_mode_controls_allowed_dates(mode: str, zero: bool, partial: bool, invalid: bool) -> None:
    rules = SessionSettings.from_variables({"sql_mode": mode}).date_rules
    found = [rules.allow(ZeroDate(0, 0, 0)), rules.allow(ZeroDate(2024, 0, 1)), rules.allow(ZeroDate(2024, 2, 31))]
    assert found == [zero, partial, invalid]
    assert DateRules.from_bits(rules.bits) == rules


def test_dates_that_duckdb_missorts_are_reported() -> None:
    told: list[int] = []
    rules = ANY_DATE.with_callback(lambda: told.append(1))
    assert rules.allow(ZeroDate(0, 0, 0)) and not told
    assert rules.allow(ZeroDate(2024, 0, 0)) and told
    assert not REAL_DATE.allow(ZeroDate(0, 0, 0))

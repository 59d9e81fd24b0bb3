"""Test that native DuckDB expressions match the general MySQL-compatible functions, also for irregular values."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import duckdb
import pytest

from aurora_mysql.sql.builtins.scalar.intervals import write_timestampdiff
from aurora_mysql.sql.builtins.scalar.json import write_json_length, write_json_member
from aurora_mysql.sql.builtins.scalar.regexps import try_native_regex
from aurora_mysql.sql.builtins.scalar.rounding import write_round_double
from aurora_mysql.sql.builtins.scalar.string_search import write_locate
from aurora_mysql.sql.builtins.scalar.substrings import write_substring_index
from aurora_mysql.sql.builtins.scalar.temporal import write_week, write_yearweek
from aurora_mysql.sql.builtins.scalar.temporal_formats import write_str_to_date
from aurora_mysql.sql.lower.duckdb import duckdb_forms
from aurora_mysql.sql.udf.registry import install

STRINGS = [
    "0", "1", "-1", "007", "+5", "-0", "12.50", "12.", ".5", "1e3", "1_000", "0x10", " 7", "7 ", "7x", "x", "",
    " ", "inf",
    "123456789012345678", "1234567890123456789", "99999999999999999999", "0.123456789012345678", "12345678.125",
    "-99.995",
    "2020-02-29", "2021-02-29", "0000-00-00", "0000-01-01", "2020-00-10", "0001-01-01", "9999-12-31", "2020-1-5",
    "2020-02-29 23:59:59", "2020-02-29 24:00:00", "2020-02-29 10:60:00", "2020-02-29T10:00:00", "2020-02-29 10:00",
    "2020-02-29 10:00:00.5", "29.02.2020", "02/29/2020", "2020-02-29 ", "20200229",
    "a@b@c", "@", "@@", "no", "A@b", "É@é", "straße@x", "a\nb", "ab\n", "Example7", "EXample77", "line\\",
    "\u212aelvin", 'q"',
]  # fmt: skip
DATETIMES = [
    "0001-01-01 00:00:00", "0999-12-31 23:59:59.999999", "1969-12-31 23:59:59.5", "1970-01-01 00:00:00",
    "2000-02-29 12:00:00", "2019-12-30 00:00:00", "2020-01-31 08:00:00", "2020-02-29 07:00:00",
    "2020-12-31 09:30:00.25",
    "2021-01-01 00:00:00", "2021-01-03 00:00:00", "2024-12-29 00:00:00", "2024-12-30 00:00:00", "2024-12-31 23:00:00",
    "2026-01-04 00:00:00", "9999-12-31 23:59:59",
]  # fmt: skip
DOUBLES = [
    0.0, -0.0, 1.0, -1.5, 0.1, 2.5, 0.125, 1.005, -0.004, 0.0001, 0.00009, 1e14, 1e15, 123456789012345.6, 1e22, 1e300,
    -1e300,    1 / 3, 90908.78787878787, 5e-324,
]  # fmt: skip
DOCUMENTS = [
    '{"a": 1}', '{"a": -1}', '{"a": 1.5}', '{"a": 1.0}', '{"a": 1e20}', '{"a": 1e-7}', '{"a": 12345678901234567890123}',
    '{"a": "text"}', '{"a": "é/x"}', '{"a": "q\\"q"}', '{"a": "\\u0001"}', '{"a": ""}', '{"a": null}', '{"a": true}',
    '{"a": {"b": 2}}', '{"a": [1, 2]}', '{"b": 1}', "[1, 2, 3]", "[]", "{}", "5", '"a"', '""',
    "null", '{"a": "a\\\\b"}',
]  # fmt: skip


@pytest.fixture(scope="module")
def duck() -> Iterator[duckdb.DuckDBPyConnection]:
    connection = duckdb.connect()
    install(connection)
    connection.execute("CREATE TABLE texts (v VARCHAR, w VARCHAR)")
    connection.executemany(
        "INSERT INTO texts VALUES (?, ?)", [(v, STRINGS[n * 7 % len(STRINGS)]) for n, v in enumerate(STRINGS)]
    )
    connection.execute("CREATE TABLE moments (v TIMESTAMP)")
    connection.executemany("INSERT INTO moments VALUES (CAST(? AS TIMESTAMP))", [(v,) for v in DATETIMES])
    connection.execute("CREATE TABLE doubles (v DOUBLE)")
    connection.executemany("INSERT INTO doubles VALUES (?)", [(v,) for v in DOUBLES])
    connection.execute("CREATE TABLE documents (v VARCHAR)")
    connection.executemany("INSERT INTO documents VALUES (?)", [(v,) for v in DOCUMENTS])
    for table in ("texts", "moments", "doubles", "documents"):
        connection.execute(f"INSERT INTO {table} (v) VALUES (NULL)")
    yield connection
    connection.close()


def assert_equivalent(duck: duckdb.DuckDBPyConnection, source: str, form: str, slow: str) -> None:
    """Assert that `form` equals `slow` for every row, and that the two are different SQL."""
    assert form != slow
    rows: list[tuple[Any, ...]] = duck.execute(f"SELECT *, {form}, {slow} FROM {source}").fetchall()
    assert [row for row in rows if repr(row[-1]) != repr(row[-2])] == []


NO_WARNING = "CAST(0 AS BIGINT)"


def test_string_to_number_matches_udf(duck: duckdb.DuckDBPyConnection) -> None:
    slow = f"my_num(v, {NO_WARNING})"
    assert_equivalent(duck, "texts", duckdb_forms.string_to_double("v", slow), slow)
    slow = f"my_int(v, {NO_WARNING})"
    assert_equivalent(duck, "texts", duckdb_forms.string_to_integer("v", slow), slow)
    for precision, scale in ((10, 2), (10, 0), (38, 20), (3, 1)):
        slow = f"CAST(my_dec(v, {precision}, {scale}, {NO_WARNING}) AS DECIMAL({precision},{scale}))"
        assert_equivalent(duck, "texts", duckdb_forms.string_to_decimal("v", precision, scale, slow), slow)


def test_string_to_datetime_matches_udf(duck: duckdb.DuckDBPyConnection) -> None:
    for slow in (f"my_datetime(v, {NO_WARNING})", f"my_moment(v, 7, {NO_WARNING})"):
        assert_equivalent(duck, "texts", duckdb_forms.string_to_datetime("v", slow), slow)


@pytest.mark.parametrize("pattern", ["%Y-%m-%d", "%d.%m.%Y", "%m/%d/%Y", "%Y%m%d", "%Y-%m-%d %H:%i:%s"])
def test_str_to_date_matches_udf(duck: duckdb.DuckDBPyConnection, pattern: str) -> None:
    slow = f"my_str_to_date(v, '{pattern}', 7, {NO_WARNING})"
    assert_equivalent(duck, "texts", write_str_to_date("v", pattern, slow), slow)


def test_value_to_string_matches_udf(duck: duckdb.DuckDBPyConnection) -> None:
    for digits in (0, 3, 6):
        slow = f"my_datetime_text(v, {digits})"
        for zero in (False, True):
            assert_equivalent(duck, "moments", duckdb_forms.datetime_to_string("v", digits, zero=zero, slow=slow), slow)
    assert_equivalent(duck, "doubles", duckdb_forms.double_to_string("v", "my_dstr(v)"), "my_dstr(v)")


def test_locate_matches_udf(duck: duckdb.DuckDBPyConnection) -> None:
    for exact in (False, True):
        for needle in ("'b'", "'@'", "''", "'É'", "'ss'", "w"):
            slow = f"my_locate({needle}, v, 0, {exact})"
            assert_equivalent(duck, "texts", write_locate(needle, "v", exact=exact, slow=slow), slow)


@pytest.mark.parametrize("count", [1, 2, 5, -1, -2, -5])
def test_substring_index_matches_udf(duck: duckdb.DuckDBPyConnection, count: int) -> None:
    for divider in ("'@'", "'no'"):
        assert_equivalent(
            duck,
            "texts",
            write_substring_index("v", divider, count),
            f"my_substring_index(v, {divider}, {count})",
        )


@pytest.mark.parametrize(
    "pattern",
    [
        "b",
        "^a",
        "b$",
        "a.b",
        "ex[a-z]+[0-9]",
        "ex[a-z]+[0-9]{2}$",
        "(a|b)@",
        "[^a-z@0-9]",
        r"\.",
        "a?b*@",
        "7{2,}",
        "k",
    ],
)
def test_simple_regexp_matches_udf(duck: duckdb.DuckDBPyConnection, pattern: str) -> None:
    plain = try_native_regex(pattern)
    assert plain is not None
    for flags in ("", "i"):
        quoted = plain.replace("'", "''")
        assert_equivalent(
            duck, "texts", f"regexp_matches(v, '{quoted}', '{flags}')", f"my_regexp(v, '{pattern}', '{flags}', 32, 0)"
        )


@pytest.mark.parametrize(
    "pattern", ["a)", "(a", "(?i)a", r"\d", r"a\b", "[[:alpha:]]", "a**", "*", "[b-a]", "é", "a$b", "b$|^x"]
)
def test_complex_regexp_is_left_to_python(pattern: str) -> None:
    assert try_native_regex(pattern) is None


def test_week_matches_udf(duck: duckdb.DuckDBPyConnection) -> None:
    for mode in range(8):
        slow = f"my_week(v, {mode})"
        form = write_week("v", mode, slow)
        assert (form == slow) == (mode in (2, 6, 7))
        if form != slow:
            assert_equivalent(duck, "moments", form, slow)
    for mode in range(4):
        slow = f"my_yearweek(v, {mode})"
        assert_equivalent(duck, "moments", write_yearweek("v", mode, slow), slow)


@pytest.mark.parametrize("unit", ["MICROSECOND", "SECOND", "MINUTE", "HOUR", "DAY", "WEEK", "MONTH", "QUARTER", "YEAR"])
def test_timestampdiff_matches_udf(duck: duckdb.DuckDBPyConnection, unit: str) -> None:
    slow = f"my_timestampdiff('{unit}', a.v, b.v)"
    assert_equivalent(duck, "moments a, moments b", write_timestampdiff(unit, "a.v", "b.v", slow), slow)


@pytest.mark.parametrize("places", [0, 1, 2, 5, 22])
def test_rounding_matches_udf(duck: duckdb.DuckDBPyConnection, places: int) -> None:
    for half in (True, False):
        slow = f"my_round_double(v, {places}, {half})"
        assert_equivalent(duck, "doubles", write_round_double("v", places, half=half, slow=slow), slow)


def test_json_functions_match_udf(duck: duckdb.DuckDBPyConnection) -> None:
    for path in ("$.a", "$.a.b"):
        slow = f"my_json_extract(v, '{path}')"
        assert_equivalent(duck, "documents", write_json_member("v", path, slow), slow)
        assert_equivalent(duck, "documents", duckdb_forms.json_unquote(slow), f"my_json_unquote({slow})")
    assert_equivalent(duck, "documents", write_json_length("v", "my_json_length(v, '$')"), "my_json_length(v, '$')")
    quoted, broken = "'\"' || v || '\"'", ("'q\"'", "'line\\'")
    for value in ("v", "'\"' || v"):
        assert_equivalent(duck, "(SELECT v FROM texts)", duckdb_forms.json_unquote(value), f"my_json_unquote({value})")
    whole = f"(SELECT v FROM texts EXCEPT SELECT unnest([{', '.join(broken)}]))"
    assert_equivalent(duck, whole, duckdb_forms.json_unquote(quoted), f"my_json_unquote({quoted})")
    for text in broken:
        with pytest.raises(duckdb.InvalidInputException, match="3141"):
            duck.execute(f"SELECT {duckdb_forms.json_unquote(quoted)} FROM texts WHERE v = {text}").fetchall()


def test_long_arguments_are_not_repeated() -> None:
    long = "upper(" * 50 + "v" + ")" * 50 + " || " + "v" * 200
    assert duckdb_forms.string_to_double(long, "slow") == "slow"
    assert write_locate("w", long, exact=False, slow="slow") == "slow"

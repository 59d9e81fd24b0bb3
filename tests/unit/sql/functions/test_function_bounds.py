"""Test that invalid function arguments give MySQL's error or NULL, and that no result exceeds the packet size."""

from __future__ import annotations

import json
from pathlib import Path

import pyarrow as pa
import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.lower.duckdb import size_guard
from aurora_mysql.sql.udf import size_guard as udf_size_guard
from tests.support.query_session import DuckDbSession
from tests.support.schema_session import SchemaSession, with_session


def test_invalid_arguments_raise_mysql_errors(tmp_path: Path) -> None:
    async def work(schema: SchemaSession) -> None:
        q = DuckDbSession(schema)
        for sql, errno in {
            "SELECT UUID_TO_BIN('x')": 1411,
            "SELECT BIN_TO_UUID('x')": 1411,
            "SELECT JSON_OVERLAPS('[', '[1]')": 3141,
            "SELECT JSON_OVERLAPS('[1]', '')": 3141,
        }.items():
            with pytest.raises(MySQLError) as caught:
                await q.select(sql)
            assert caught.value.errno == errno, sql

    with_session(tmp_path, work)


def test_unknown_time_zone_gives_null(tmp_path: Path) -> None:
    async def work(schema: SchemaSession) -> None:
        q = DuckDbSession(schema)
        for name in ("America", "a" * 10_000, "../x"):
            assert await q.select(f"SELECT CONVERT_TZ('2024-01-01', '{name}', '+00:00')") == [(None,)]

    with_session(tmp_path, work)


def test_growing_string_is_limited_to_packet_size(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(udf_size_guard, "MAX_RESULT_BYTES", 1000)
    monkeypatch.setattr(udf_size_guard, "ORDINARY_TEXT", 100)
    monkeypatch.setattr(size_guard, "ORDINARY_TEXT", 100)

    async def work(schema: SchemaSession) -> None:
        q = DuckDbSession(schema)
        for form in (
            "HEX({})",
            "TO_BASE64({})",
            "EXPORT_SET(1, 'a', {}, ',', 4)",
            "REPLACE({}, 'a', 'bb')",
            "JSON_QUOTE(REPLACE({}, 'a', '\"'))",
            "QUOTE(REPLACE({}, 'a', X'27'))",
        ):
            few, many = (form.format(f"REPEAT('a', {count})") for count in (200, 990))
            assert await q.select(f"SELECT {few} IS NULL, {many} IS NULL") == [(0, 1)], form

    with_session(tmp_path, work)


def test_replace_with_size_guard_gives_correct_results(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(size_guard, "ORDINARY_TEXT", 1)

    async def work(schema: SchemaSession) -> None:
        q = DuckDbSession(schema)
        sql = (
            "SELECT REPLACE('abab', 'b', 'cc'), REPLACE('ab', '', 'x'), REPLACE('ab', 'b', ''), REPLACE(NULL, 'a', 'b')"
        )
        assert await q.select(sql) == [("accacc", "ab", "a", None)]

    with_session(tmp_path, work)


def test_quote_escapes_special_characters(tmp_path: Path) -> None:
    async def work(schema: SchemaSession) -> None:
        q = DuckDbSession(schema)
        assert await q.select("SELECT QUOTE('it''s \\\\'), QUOTE(NULL)") == [("'it\\'s \\\\'", "NULL")]
        assert await q.select("SELECT QUOTE('a\\0\\Z')") == [("'a\\0\\Z'",)]


def test_json_quote_escapes_special_characters(tmp_path: Path) -> None:
    async def work(schema: SchemaSession) -> None:
        q = DuckDbSession(schema)
        letters = '/"\\\n\x7fé😀'
        for text in (letters, letters + "\x1f\x01"):
            written = text.encode().hex()
            [(found,)] = await q.select(f"SELECT JSON_QUOTE(CONVERT(X'{written}' USING utf8mb4))")
            assert found == json.dumps(text, ensure_ascii=False)

    with_session(tmp_path, work)


def test_doubling_strings_are_limited_to_packet_size(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A derived table's column may have any length."""
    monkeypatch.setattr(udf_size_guard, "MAX_RESULT_BYTES", 1000)
    monkeypatch.setattr(size_guard, "ORDINARY_TEXT", 100)

    async def work(schema: SchemaSession) -> None:
        q = DuckDbSession(schema)
        for levels, length in ((9, 512), (10, None)):
            source = "(SELECT 'a' AS x) d"
            for _ in range(levels):
                source = f"(SELECT CONCAT(UPPER(x), x) AS x FROM {source}) d"
            assert await q.select(f"SELECT LENGTH(x) FROM {source}") == [(length,)]

    with_session(tmp_path, work)


def test_total_size_of_long_strings_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(udf_size_guard, "_MAX_VECTOR_BYTES", 5_000_000)

    def fits(*sizes: int) -> list[bool]:
        columns = (["repeat"] * len(sizes), sizes, [0] * len(sizes))
        found: list[bool] = udf_size_guard.fits(*(pa.chunked_array([column]) for column in columns)).to_pylist()
        return found

    assert fits(2_000_000, 2_000_000, udf_size_guard.MAX_RESULT_BYTES + 1) == [True, True, False]
    with pytest.raises(MySQLError) as caught:
        fits(2_000_000, 2_000_000, 2_000_000)
    assert caught.value.errno == 1041


@pytest.mark.parametrize("innermost", ["s", "CAST(s AS BINARY)", "(SELECT s)"])
def test_nested_string_results_count_toward_size_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, innermost: str
) -> None:
    sql = f"SELECT {'REVERSE(' * 18}{innermost}{')' * 18} = s FROM (SELECT REPEAT('ab', {{}}) s UNION SELECT NULL) d"

    async def work(schema: SchemaSession) -> None:
        q = DuckDbSession(schema)
        assert set(await q.select(sql.format(5000))) == {(1,), (None,)}
        monkeypatch.setattr(udf_size_guard, "available_bytes", lambda: 100_000)
        assert set(await q.select(sql.format(50))) == {(1,), (None,)}
        with pytest.raises(MySQLError) as caught:
            await q.select(sql.format(5000))
        assert caught.value.errno == 1041

    with_session(tmp_path, work)


def test_many_long_strings_are_concatenated(tmp_path: Path) -> None:
    async def work(schema: SchemaSession) -> None:
        q = DuckDbSession(schema)
        parts = ", ".join(["REPEAT('a', 10000)"] * 1_500)
        assert await q.select(f"SELECT LENGTH(CONCAT({parts}))") == [(15_000_000,)]

    with_session(tmp_path, work)

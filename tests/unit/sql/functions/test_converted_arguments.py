"""Test that both executors convert a function's arguments as MySQL does."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.query_session import DuckDbSession, QuerySession
from tests.support.schema_session import SchemaSession, with_session

in_both_executors = pytest.mark.parametrize("session_class", [QuerySession, DuckDbSession])


async def create_table(schema: SchemaSession) -> None:
    await schema.run("CREATE TABLE t (id INT PRIMARY KEY)")
    await schema.rows("t", [(1,), (2,)])


@in_both_executors
def test_strcmp_reads_a_decimal_with_the_scale_of_its_branch(tmp_path: Path, session_class: type[QuerySession]) -> None:
    async def work(schema: SchemaSession) -> None:
        await create_table(schema)
        sql = "SELECT STRCMP(IF(id = 1, 1.5, 2.25), '1.5'), STRCMP('1.50', IF(id = 1, 1.5, 2.25)) FROM t ORDER BY id"
        assert await session_class(schema).select(sql) == [(0, 1), (1, -1)]

    with_session(tmp_path, work)


@in_both_executors
def test_conv_reads_a_literal_beyond_64_bits_as_zero(tmp_path: Path, session_class: type[QuerySession]) -> None:
    async def work(schema: SchemaSession) -> None:
        await create_table(schema)
        session = session_class(schema)
        for call in ("CONV(0x313233343536373839, 16, 10)", "BIN(0x313233343536373839)"):
            assert await session.select(f"SELECT {call} FROM t WHERE id = 1") == [("0",)]
            assert [(warning.errno, warning.message) for warning in session.ctx.warnings] == [
                (1292, "Truncated incorrect BINARY value: 'x'313233343536373839''")
            ]
        assert await session.select("SELECT CONV(0x0000000000000000FF, 16, 10) FROM t WHERE id = 1") == [("255",)]
        assert not session.ctx.warnings

    with_session(tmp_path, work)

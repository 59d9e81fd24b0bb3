"""Plan and run the recorded queries on an engine in this process."""

from __future__ import annotations

import asyncio
from decimal import Decimal
from pathlib import Path
from typing import Any

from sqlglot import exp

from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.errors import MySQLError, StalePlanError
from aurora_mysql.session.mysql.protocol.results import ResultEncoder
from aurora_mysql.session.mysql.protocol.wire import Reader
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from aurora_mysql.sql.parse.meta_keys import PARAM
from aurora_mysql.sql.result import EncodedResult, EncodedRows, ResultColumn
from aurora_mysql.sql.run.row_query import through_duckdb
from aurora_mysql.sql.statements.select.planner import plan_select
from aurora_mysql.sql.statements.select.select_plan import ENCODING_THRESHOLD_ROWS, SelectPlan
from tests.golden.select.data import ROWS, TABLES
from tests.support.engine_world import MemoryVolume
from tests.support.query_session import QuerySession, parse
from tests.support.result_encoding import column_encoder
from tests.support.schema_session import SchemaSession


class Golden:
    """An engine with the golden tables, on its own event loop."""

    def __init__(self, path: Path) -> None:
        self.loop = asyncio.new_event_loop()
        self.loop.run_until_complete(self._open(path))

    async def _open(self, path: Path) -> None:
        options = EngineOptions(memory_limit_bytes=256 << 20)
        engine = await Engine.open(path, instance_id="instance-1", options=options, bootstrap=bootstrap)
        volume = MemoryVolume()
        volume.attach(engine)
        self.session = SchemaSession(engine, volume)
        await self.session.run("CREATE DATABASE d")
        for name, definition in TABLES.items():
            await self.session.run(definition)
            rows = ROWS[name]
            if not engine.catalog.tables["d", name].key_index:
                rows = [(*row, number) for number, row in enumerate(rows, 1)]
            await self.session.rows(name, rows)
        self.query = QuerySession(self.session)

    def answer(self, sql: str, *, lifted: bool, packed: bool = False) -> Any:
        return self.loop.run_until_complete(self._answer(sql, lifted=lifted, packed=packed))

    async def _answer(self, sql: str, *, lifted: bool, packed: bool) -> Any:
        try:
            ast = parse(sql)
            params = parameterize(ast) if lifted else []
            context = self.query.context(sql)
            context.params = params
            plan = plan_select(ast, context)
            if packed:
                plan = through_duckdb(plan)
            tx = self.session.engine.begin(self.session.ctx, autocommit=True)
            try:
                result: Any
                if packed and isinstance(plan, SelectPlan):
                    plan.last_rows = ENCODING_THRESHOLD_ROWS
                    result = await plan.run_packed(self.session.ctx, tx, params)
                    if isinstance(result, EncodedResult):
                        batches = (
                            [result.rows] if isinstance(result.rows, EncodedRows) else [b async for b in result.rows]
                        )
                        return [row for batch in batches for row in decode_rows(batch, result.columns)]
                else:
                    result = await plan.run(self.session.ctx, tx, params)
                return [
                    [None if v is None else format_cell(v, c) for v, c in zip(row, result.columns, strict=True)]
                    for row in result.rows
                ]
            finally:
                await tx.rollback()
        except StalePlanError:  # the table's value statistics were not known yet
            return await self._answer(sql, lifted=lifted, packed=packed)
        except MySQLError as error:
            return error.errno

    def close(self) -> None:
        self.loop.run_until_complete(self.session.engine.close())
        self.loop.close()


def format_cell(value: Any, column: Any) -> str:
    data = Reader(column_encoder(column)(value)).lenenc_bytes()
    return data.decode("latin-1") if column.collation_id == 63 and isinstance(value, bytes) else data.decode()


def decode_rows(batch: EncodedRows, columns: list[ResultColumn]) -> list[list[str | None]]:
    """Decode wire-encoded rows into their cell values."""
    out: list[Any] = []
    ResultEncoder(columns, "utf8mb4_0900_ai_ci").encoded_rows(batch, 1, out)
    packets = Reader(bytes(out[0]))
    rows = []
    for _ in range(len(batch)):
        row = Reader(packets.take(packets.uint(3) + 1), 1)
        cells: list[str | None] = []
        for column in columns:
            if row.data[row.pos] == 0xFB:
                row.take(1)
                cells.append(None)
                continue
            data = row.lenenc_bytes()
            cells.append(data.decode("latin-1") if column.collation_id == 63 else data.decode())
        assert not row.remaining
        rows.append(cells)
    assert not packets.remaining
    return rows


def parameterize(ast: exp.Expression) -> list[Any]:
    """Number the literals, as the statement cache does."""
    params: list[Any] = []
    for node in ast.find_all(exp.Literal):
        PARAM.set(node, len(params))
        text = str(node.this)
        params.append(text if node.is_string else int(text) if text.isdigit() else Decimal(text))
    return params

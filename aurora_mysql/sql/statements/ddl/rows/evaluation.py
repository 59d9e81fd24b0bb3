"""Evaluate generated columns, defaults and constraints for a table's existing rows during ALTER TABLE."""

from __future__ import annotations

import asyncio
import dataclasses
from collections.abc import Sequence

from aurora_mysql.catalog.model import Catalog, Check, Column, ColumnType, Index, IndexPart, Table
from aurora_mysql.engine.time_slice import TimeSlice, clear_in_slices
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.record import Row, TableChange
from aurora_mysql.sql.builtins.scalar.regexps import allow_old_syntax
from aurora_mysql.sql.compiler.compiled_query import CompiledQuery
from aurora_mysql.sql.compiler.queries import compile_select
from aurora_mysql.sql.functions.column_coercion import for_column
from aurora_mysql.sql.lower.duckdb.parameters import bind_sources
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.parse.parser import parse_one_mysql
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.ddl.populate import open_scratch_table
from aurora_mysql.sql.type_rules.truth import is_true

_ROW_NUMBER = "#n"


def _add_row_number(table: Table) -> Table:
    """Return `table` with a trailing row number column as its primary key."""
    columns = (
        *(dataclasses.replace(c, auto_increment=False) for c in table.columns),
        Column(_ROW_NUMBER, ColumnType("bigint"), nullable=False),
    )
    indexes = (Index("PRIMARY", (IndexPart(_ROW_NUMBER),), unique=True),)
    return dataclasses.replace(table, columns=columns, indexes=indexes, foreign_keys=(), checks=())


async def evaluate(
    run: DdlRun, table: Table, rows: Sequence[Row], expressions: Sequence[str], targets: Sequence[Column] = ()
) -> list[tuple[Value, ...]]:
    """Evaluate `expressions` (SQL text) for each storage row of `table`, adapted to the `targets` columns if given."""
    width = len(table.columns)
    async with open_scratch_table(run, _add_row_number(table)) as memory:
        numbered = await asyncio.to_thread(lambda: [(*row[:width], n) for n, row in enumerate(rows)])
        await run.ctx.temporary.apply([TableChange(memory.table.id, upserts=numbered)])
        await clear_in_slices(numbered)
        catalog = Catalog(tables={(memory.table.database, memory.table.name): memory.table})
        sql = f"SELECT {', '.join(expressions)} FROM {backtick(memory.table.name)} ORDER BY `{_ROW_NUMBER}`"
        plan_ctx = run.make_context(catalog, sql, memory.table.database)
        query = parse_one_mysql(sql)
        allow_old_syntax(query)
        for item, target in zip(list(query.expressions), targets, strict=False):
            item.replace(for_column(item, target, table))
        values = await run_compiled(run, compile_select(query, plan_ctx))
        await clear_in_slices(memory.rows)
    return await asyncio.to_thread(_replace_booleans, values)


async def run_compiled(run: DdlRun, query: CompiledQuery) -> Sequence[Row]:
    """Run a query in DuckDB on the latest committed state."""
    async with run.open_transaction() as transaction:
        values = bind_sources(query.sources, run.ctx, None, [])
        return (await run_query(transaction, query.sql, values, tables=query.tables)).rows


def _replace_booleans(rows: Sequence[Row]) -> list[tuple[Value, ...]]:
    return [tuple(int(v) if isinstance(v, bool) else v for v in row) for row in rows]


async def validate_checks(run: DdlRun, table: Table, checks: Sequence[Check], rows: Sequence[Row]) -> None:
    """Raise 3819 if a row violates one of `checks`."""
    if not checks or not rows:
        return
    time_slice = TimeSlice(run.ctx)
    for row in await evaluate(run, table, rows, [f"({check.expression})" for check in checks]):
        if time_slice.is_over():
            await time_slice.yield_now()
        for check, value in zip(checks, row, strict=True):
            if value is not None and not is_true(value):
                raise mysql_error(ER.CHECK_CONSTRAINT_VIOLATED, check.name)

"""Store the strings of a client that doesn't use UTF-8 in binary columns as the bytes that the client sent."""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import NON_UTF8_CODECS
from aurora_mysql.catalog.model import Column
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.context.plan import Plan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.dialect import LITERAL_CHARSET
from aurora_mysql.sql.result import Result, Value
from aurora_mysql.sql.statements.dml.insert import InsertPlan
from aurora_mysql.sql.type_rules import types


def _is_binary(column: Column | None) -> bool:
    return column is not None and types.from_column_type(column.type).kind == "binary"


def mark_literal_charset(tree: exp.Expression, charset: str) -> None:
    """Flag the client's string literals, to distinguish them from those that views and definitions add later."""
    for node in tree.find_all(exp.Literal):
        if node.is_string and "param" in node.meta:
            node.meta[LITERAL_CHARSET] = charset


def wrap_insert(plan: Plan, charset: str) -> Plan:
    """Wrap an INSERT plan so that string literals for binary columns are encoded in `charset`."""
    if not isinstance(plan, InsertPlan):
        return plan
    pairs = [pair for row in plan.rows for pair in zip(row, plan.targets, strict=True)]
    positions = [source for source, column in pairs if type(source) is int and _is_binary(column)]
    return _BytesInsert(plan, positions, NON_UTF8_CODECS[charset]) if positions else plan


class _BytesInsert:
    """A `Plan` wrapper. `positions` index the literals for binary columns (in the first row, if rows are uniform)."""

    def __init__(self, plan: InsertPlan, positions: Sequence[int], codec: str) -> None:
        self._plan, self._positions, self._codec = plan, positions, codec
        self.columns, self.writes, self.is_ddl, self.ignore = plan.columns, plan.writes, plan.is_ddl, plan.ignore
        self.needs_transaction, self.cacheable = plan.needs_transaction, plan.cacheable

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        values, step, time_slice = list(params), self._plan.params_per_row, TimeSlice(ctx)
        for first in (0, *(range(step + self._plan.tail_params, len(values), step) if step else ())):
            if time_slice.is_over():
                await time_slice.yield_now()
            for position in self._positions:
                if isinstance(text := values[first + position], str):
                    values[first + position] = text.encode(self._codec, "replace")
        return await self._plan.run(ctx, tx, values)

"""Lets DuckDB compute one node that the row executor lacks, from operands that the row executor supplies.

Such a call takes a few hundred microseconds, but reads no table.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby

import duckdb

from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.engine.transaction.queries import query_value
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.bound_tree.operators import DuckDBCall
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error
from aurora_mysql.sql.lower.duckdb.expression import as_number
from aurora_mysql.sql.lower.duckdb.parameters import ParamSource, bind_sources
from aurora_mysql.sql.lower.duckdb.rules import make_lowering
from aurora_mysql.sql.parse.samples import PackedParams
from aurora_mysql.sql.plan.joins import AccessPlanner
from aurora_mysql.sql.result import Value


@dataclass(frozen=True, slots=True)
class _Query:
    """A query of one value. The sources count the operands from the end of the parameters."""

    sql: str
    sources: Sequence[ParamSource]
    #: The statement can't start again in DuckDB, so the SQL handles all values.
    is_final: bool

    async def __call__(self, run: tree.Run, *operands: Value) -> Value:
        if run.tx is None or (not self.is_final and any(isinstance(one, ZeroDate) for one in operands)):
            raise tree.RestartInDuckDB  # the SQL handles zero dates only if the applier had seen one
        if isinstance(run.params, PackedParams):
            raise tree.RestartInDuckDB
        values = bind_sources(self.sources, run.ctx, run.tx, [*run.params, *reversed(operands)])
        warning_count = len(run.ctx.warnings)
        try:
            result: Value = await query_value(run.tx, self.sql, values)
        except duckdb.InterruptException:
            raise
        except duckdb.Error as error:
            raise map_duckdb_error(error) from error
        if self.is_final:
            run.ctx.warnings[warning_count:] = [one for one, _ in groupby(run.ctx.warnings[warning_count:])]
        elif len(run.ctx.warnings) > warning_count:
            raise tree.RestartInDuckDB  # DuckDB repeats the warnings of constants
        return result


def lower_single_node(call: DuckDBCall) -> tree.PythonFunction:
    """Return the function that has DuckDB compute the node of `call` from its operands."""
    builder = Builder(call.settings, call.services, is_in_condition=call.is_in_condition)
    e = make_lowering(builder, AccessPlanner()).lower(call.node)
    sql, sources = builder.finish(f"SELECT {as_number(e).sql if e.type.kind == 'bool' else e.sql}")
    return tree.PythonFunction(_Query(sql, sources, call.is_final), may_wait=True)

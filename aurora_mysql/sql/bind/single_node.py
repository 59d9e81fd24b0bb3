"""Lets DuckDB compute one node that the row executor lacks, from operands that the row executor supplies.

Such a call takes a few hundred microseconds, but reads no table.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby

import duckdb
from sqlglot import exp

from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.engine.rows.duckdb_values import to_duckdb_param
from aurora_mysql.engine.transaction.queries import query_value
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.bind.operations.binder import is_volatile
from aurora_mysql.sql.bind.operations.nodes import get_bound
from aurora_mysql.sql.bind.operations.site import Site
from aurora_mysql.sql.bound_tree import tree
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_number
from aurora_mysql.sql.lower.duckdb.parameters import ParamSource, bind_sources
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types


@dataclass(frozen=True, slots=True)
class _Query:
    """A query of one value. The sources count the operands from the end of the parameters."""

    sql: str
    sources: Sequence[ParamSource]
    wide_operands: frozenset[int]
    #: The statement can't start again in DuckDB, so the SQL handles all values.
    is_final: bool

    async def __call__(self, run: tree.Run, *operands: Value) -> Value:
        if run.tx is None or (not self.is_final and any(isinstance(one, ZeroDate) for one in operands)):
            raise tree.RestartInDuckDB  # the SQL handles zero dates only if the applier had seen one
        texts = [f"{one:f}" if at in self.wide_operands and one is not None else one for at, one in enumerate(operands)]
        values = bind_sources(self.sources, run.ctx, run.tx, [*run.params, *map(to_duckdb_param, reversed(texts))])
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


def compute_in_duckdb(
    make_translator: Callable[[Builder, Mapping[int, TypedSql]], ExpressionTranslator],
    site: Site,
    *,
    is_final: bool = False,
) -> tree.Expr | None:
    """Return the call of DuckDB for a node, or None if the node needs more than its operands."""
    if site.queries or is_volatile(site) or isinstance(site.node, exp.Window) or _reads_list(site):
        return None
    builder = Builder(site.translator.builder.plan_ctx, is_in_condition=site.translator.builder.is_in_condition)
    operands = {id(node): e for node, e in site.operands if not e.is_literal}
    given = {key: read_operand(builder, -1 - at, describe_operand(e)) for at, (key, e) in enumerate(operands.items())}
    warnings = builder.plan_ctx.ctx.warnings
    warning_count, translator = len(warnings), make_translator(builder, given)
    try:
        e = translator.expr(site.node, Scope(database=site.scope.database))
    except MySQLError:
        return None  # it reads a column or a group by itself
    finally:
        del warnings[warning_count:]
    if builder.calls or builder.stored_calls or builder.sleeps or builder.tables:
        return None
    sql, sources = builder.finish(
        f"SELECT {translator.expand_shared(as_number(e).sql if e.type.kind == 'bool' else e.sql)}"
    )
    wide = frozenset(at for at, one in enumerate(operands.values()) if one.type.kind == "wide")
    function = tree.PythonFunction(_Query(sql, sources, wide, is_final), may_wait=True)
    return tree.PythonCall(site.type, tuple(map(get_bound, operands.values())), function=function)


def _reads_list(site: Site) -> bool:
    """Return True if a literal of the node stands for a long list, or for the values of nested calls."""
    lists = {at for at, value in enumerate(site.translator.builder.plan_ctx.params) if isinstance(value, tuple)}
    return bool(lists) and any(one.meta.get("param") in lists for one in site.node.find_all(exp.Literal))


def describe_operand(e: TypedSql) -> TypedSql:
    """Return what another query must know about a value that it receives as a parameter."""
    t = replace(e.type, irregular=e.type.kind == "string" or e.type.irregular)
    names = ("name", "explicit", "is_implicit", "is_system_constant", "is_date_string", "may_be_time")
    return TypedSql("", t, **{name: getattr(e, name) for name in names})


def read_operand(builder: Builder, source: ParamSource, described: TypedSql) -> TypedSql:
    """Translate the parameter `source`, for which `describe_operand` has returned `described`."""
    placeholder, t = builder.param(source), described.type
    if t.textual:
        builder.long_strings.add(placeholder)
    if t.kind == "wide":
        return replace(described, sql=f"my_wide(CAST({placeholder} AS VARCHAR))")
    return replace(described, sql=f"CAST({placeholder} AS {types.duckdb_type(t)})")

"""Lowers deeply nested calls of one function as a loop (see `sql/parse/rewrites/nested_calls.py`)."""

from __future__ import annotations

from aurora_mysql.sql.bound_tree.operators import RepeatedCall
from aurora_mysql.sql.lower.duckdb.comparison_keys import strip_collation
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, with_sql
from aurora_mysql.sql.lower.duckdb.facts import SqlFacts
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.lower.duckdb.parameters import ConvertedParam
from aurora_mysql.sql.type_rules.types import duckdb_type


@lowers(RepeatedCall, shares_operands=False)
def _lower_repeated_call(lowering: Lowering, node: RepeatedCall) -> str:
    positions = {index: position for position, index in enumerate(node.lists, 1)}
    for e in node.level.walk():
        if e.param_index is not None and (position := positions.get(e.param_index)):
            lowering.known[e] = TypedSql(f"CAST(level_[{position}] AS {duckdb_type(e.type)})", e.type)
    lowering.known[node.accumulator] = with_sql(node.accumulator, "within_", facts=SqlFacts(may_be_long=True))
    first, body = (
        strip_collation(e.sql) if e.collated else e.sql for e in map(lowering.lower, (*node.args, node.level))
    )
    if node.level.operation in ("upper", "lower") and node.type.kind == "binary":  # bytes have no letters
        return first
    bind = lowering.builder.param
    levels = ", ".join(f"CAST({bind(ConvertedParam(at, list))} AS {duckdb_type(t)}[])" for at, t in node.lists.items())
    return f"list_reduce(list_zip({levels}), lambda within_, level_: {body}, {first})"

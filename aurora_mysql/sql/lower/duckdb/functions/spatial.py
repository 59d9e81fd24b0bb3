"""Lowers the spatial functions, which share one UDF for each result type."""

from __future__ import annotations

from aurora_mysql.sql.functions.parameters import DOUBLE, INT, SHAPE
from aurora_mysql.sql.functions.spatial.definition import EVALUATORS
from aurora_mysql.sql.lower.duckdb.functions.calls import COERCIONS, SqlCall, lowers_call
from aurora_mysql.sql.type_rules import types


@lowers_call(*EVALUATORS)
def _lower_spatial(call: SqlCall) -> str:
    if call.name == "st_geohash":
        wanted = (SHAPE, INT) if len(call.args) == 2 else (DOUBLE, DOUBLE, INT)
        coerced = [COERCIONS[parameter](arg) for parameter, arg in zip(wanted, call.args, strict=True)]
    else:
        pairs = zip(call.coerce(), call.function.parameters(len(call.args)), strict=True)
        coerced = [f"CAST({sql} AS {parameter.duckdb_type})" for sql, parameter in pairs]
    return f"my_spatial_{types.duckdb_type(call.node.type).lower()}({', '.join([repr(call.name), *coerced])})"

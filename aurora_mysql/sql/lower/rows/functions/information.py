"""Spells the functions that change the state of the session."""

from __future__ import annotations

from aurora_mysql.sql.bound_tree.calls import FunctionCall, PythonCall
from aurora_mysql.sql.bound_tree.expressions import Constant, Expr, Unsupported
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, Run
from aurora_mysql.sql.functions.scalar.information import store_insert_id
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.functions.calls import row_rule
from aurora_mysql.sql.lower.rows.operations.conversions import to_int


@row_rule("last_insert_id")
def _build_last_insert_id(_: RowContext, e: FunctionCall) -> Expr:
    def store(run: Run, value: int | None) -> int | None:
        return store_insert_id(run.ctx, value)

    (value,) = e.args
    return PythonCall(
        e.type, (value if value.type.integral else to_int(value),), function=PythonFunction(store), is_stateful=True
    )


row_rule("benchmark")(lambda _, e: Constant(e.type, value=0))


row_rule("default")(lambda _, e: Unsupported(e.type))

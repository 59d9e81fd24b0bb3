"""Binds a variable that an earlier item of SELECT ... INTO assigns, as that item's value in the variable's type.

The node is stateful, so the item is computed only once, even if it is volatile.
"""

from __future__ import annotations

from functools import partial

from sqlglot import exp

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.sql.bind.metadata import define_result_column
from aurora_mysql.sql.bind.operations.variables import convert_variable, round_variable, widen_variable
from aurora_mysql.sql.bind.stateful import StatefulStatement
from aurora_mysql.sql.bound_tree.calls import PythonCall
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, Run
from aurora_mysql.sql.functions.column_coercion import find_variable_type
from aurora_mysql.sql.parse.into_targets import ASSIGNED_ITEMS, find_target_name
from aurora_mysql.sql.result import ResultColumn, Value, drop_collation
from aurora_mysql.sql.routines.variables import convert_row, value_converter
from aurora_mysql.sql.type_rules.program_variables import derive_variable_type
from aurora_mysql.sql.type_rules.result_coercion import to_user_variables
from aurora_mysql.sql.type_rules.types import SqlType


def bind_target_read(state: StatefulStatement, node: exp.Expression, variable: Expr) -> Expr:
    """Return the value of a marked `node`. `variable` has the value from before the statement."""
    items = state.items
    if not (earlier := [items[at] for at in ASSIGNED_ITEMS.read(node) if at < len(items)]):
        return variable
    item, output = earlier[-1]
    column = define_result_column(output)
    if isinstance(node, exp.Parameter):
        t = variable.type
        function = PythonFunction(partial(_to_user_variable, column, t))
        value = PythonCall(widen_variable(t), (item,), operation="target_read", function=function, is_stateful=True)
        return round_variable(value, t)
    declared = find_variable_type(node) or ColumnType("json")  # A document is a plain CAST.
    function = PythonFunction(partial(_to_local_variable, column, find_target_name(node) or "", declared))
    t = derive_variable_type(declared)
    return PythonCall(t, (item,), operation="target_read", function=function, is_stateful=True)


def _to_user_variable(column: ResultColumn, t: SqlType, _: Run, value: Value) -> Value:
    return convert_variable(drop_collation(to_user_variables([value], [column])[0]), t)


def _to_local_variable(column: ResultColumn, name: str, declared: ColumnType, run: Run, value: Value) -> Value:
    if (value := convert_row([value], [column], [declared])[0]) is None:
        return None
    # The assignment itself reports the warnings.
    return value_converter(name, declared, run.ctx)(value, 1, lambda *_: None)

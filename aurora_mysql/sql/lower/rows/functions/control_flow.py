"""Spells the functions that choose one of their arguments."""

from __future__ import annotations

from aurora_mysql.catalog.values.zero_date import ZERO_DATE, ZERO_DATETIME, ZeroDate
from aurora_mysql.core.programs.operands import ComparisonOperator
from aurora_mysql.sql.bound_tree.calls import FunctionCall, PythonCall
from aurora_mysql.sql.bound_tree.expressions import Expr, make_constant, relabel, share
from aurora_mysql.sql.bound_tree.operators import Case
from aurora_mysql.sql.bound_tree.predicates import Comparison, Or, is_null, negate
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, RestartInDuckDB, Run
from aurora_mysql.sql.functions.scalar.control_flow import measure_datetime_literal, measure_datetime_type
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.functions.calls import row_rule
from aurora_mysql.sql.lower.rows.operations.conversions import convert, to_datetime, to_text
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import CONNECTION_COLLATION
from aurora_mysql.sql.udf.registry import find_udf
from aurora_mysql.sql.udf.temporal_text import datetime_text


def _build_extreme_date(e: FunctionCall, *, is_stored: bool) -> Expr:
    """Compare dates with values that may be dates. GREATEST ignores an invalid or zero one; LEAST compares texts."""
    is_least, count, collation = e.operation == "least", len(e.args), e.type.collation or CONNECTION_COLLATION
    has_time = any(arg.type.kind == "datetime" for arg in e.args)
    lengths = [0 if arg.type.kind == "string" and arg.is_literal else measure_datetime_type(arg.type) for arg in e.args]

    def choose(_: Run, *values: Value) -> object:
        texts, dates = values[:count], [date for date in values[count:] if date is not None]
        if len(dates) < count and not is_stored:
            raise RestartInDuckDB  # a query's number of warnings must not depend on its executor
        if is_least and (len(dates) < count or any(date in (ZERO_DATE, ZERO_DATETIME) for date in dates)):
            return find_udf("my_least")(collation, *texts)
        date = min(dates) if is_least else max(dates)
        text = date.text(6) if isinstance(date, ZeroDate) else datetime_text(date, 6)
        length = max(known or measure_datetime_literal(one) for known, one in zip(lengths, texts, strict=True))
        return text[:length] if has_time else text.partition(" ")[0]

    dates = (to_datetime(value if value.type.temporal else to_text(value)) for value in e.args)
    result = PythonCall(e.type, (*map(to_text, e.args), *dates), function=PythonFunction(choose))
    has_null = Or(types.BOOL, tuple(map(is_null, e.args)))
    return share(e.args, Case(e.type, (negate(has_null), result, make_constant(None))))


@row_rule("greatest", "least")
def _build_extreme(context: RowContext, e: FunctionCall) -> Expr:
    t = e.type
    operator: ComparisonOperator = ">" if e.operation == "greatest" else "<"
    if not e.keywords:
        return share(e.args, make_constant(None))
    if e.is_date_string:
        return _build_extreme_date(e, is_stored=context.stores_values)
    result, *others = (relabel(convert(value, t), t) for value in e.args)
    for other in others:
        collation = (t.collation or context.settings.collation_connection) if t.kind == "string" else None
        wins = Comparison(types.BOOL, (other, result), operator=operator, collation=collation)
        result = share([result, other], Case(t, (wins, other, negate(wins), result, make_constant(None))))
    return result


row_rule("name_const")(lambda _, e: e.args[1])

"""Lowers a call with the first that its function has: a hook, a definition, an `sql` template or a UDF."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.operators import RepeatedCall
from aurora_mysql.sql.functions import parameters
from aurora_mysql.sql.functions.definitions import UdfCall, defines, make_bytewise
from aurora_mysql.sql.functions.registry import ALL, FUNCTIONS, Function, Rules
from aurora_mysql.sql.lower.duckdb import expression
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.comparison_keys import search_operand, strip_collation, strip_inherited_collation
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, blob_literal, text_literal, with_sql
from aurora_mysql.sql.lower.duckdb.facts import WARN, SqlFacts
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.lower.duckdb.parameters import ConvertedParam
from aurora_mysql.sql.type_rules.types import duckdb_type


@dataclass(slots=True)
class SqlCall:
    """A bound call with the SQL of its arguments."""

    lowering: Lowering
    node: FunctionCall
    function: Function
    args: list[TypedSql]

    @property
    def name(self) -> str:
        return self.node.operation

    @property
    def builder(self) -> Builder:
        return self.lowering.builder

    def coerce(self, args: Sequence[TypedSql] | None = None) -> list[str]:
        """Return the SQL of the coerced arguments, or of other `args`, followed by the defaults of omitted ones."""
        args = self.args if args is None else args
        coerced = [COERCIONS[p](arg) for p, arg in zip(self.function.parameters(len(args)), args, strict=True)]
        return [*coerced, *map(_default_sql, self.function.list_defaults(len(args)))]

    def udf_call(self, coerced: Sequence[str] | None = None) -> str:
        """Return the SQL that calls the Python body, with the call's own arguments unless `coerced` replaces them."""
        assert self.function.udf is not None, f"{self.name} has no UDF"
        implicit = [IMPLICIT_SQL[parameter](self) for parameter in self.function.implicit]
        return f"{self.function.udf}({', '.join([*(coerced or self.coerce()), *implicit])})"


#: Returns SQL of the node's type, a finished `TypedSql`, or None for the template or else the UDF.
Hook = Callable[[SqlCall], str | TypedSql | None]
lowers_call = Rules[Hook]()

#: How an argument becomes each kind of parameter. The themes add their own kinds to both tables.
COERCIONS: dict[parameters.Parameter, Callable[[TypedSql], str]] = {
    parameters.ANY: lambda arg: arg.sql,
    parameters.STRING: expression.as_string,
    parameters.BYTES: expression.as_blob,
    parameters.SHAPE: expression.as_blob,
    parameters.INT: expression.as_integer,
    parameters.UNSIGNED: expression.as_unsigned,
    parameters.DOUBLE: expression.as_double,
    parameters.DATETIME: expression.as_calendar_datetime,
    parameters.DATE: expression.as_calendar_date,
    parameters.DATETIME_OR_ZERO: expression.as_datetime,
    parameters.TIME: expression.as_time,
    parameters.JSON_VALUE: expression.as_json,
    parameters.DOCUMENT: expression.as_document,
}
IMPLICIT_SQL: dict[parameters.Implicit, Callable[[SqlCall], str]] = {
    parameters.WARNINGS: lambda call: WARN,
    parameters.CASE_SENSITIVE: lambda call: "TRUE" if parameters.is_case_sensitive(call.args) else "FALSE",
}


def _default_sql(value: str | bytes | int) -> str:
    if isinstance(value, bytes):
        return blob_literal(value)
    return text_literal(value) if isinstance(value, str) else str(value)


@lowers(FunctionCall)
def _lower_call(lowering: Lowering, node: FunctionCall) -> TypedSql:
    function = FUNCTIONS[node.operation]
    converted = make_bytewise(node) if node.is_bytewise else node
    args = lowering.lower_args(converted)
    if function.compares is not None:
        args = list(map(search_operand, args))
    call, hook = SqlCall(lowering, node, function, args), lowers_call.get(node.operation)
    sql = None if hook is None else hook(call)
    if isinstance(sql, TypedSql):
        return sql
    if sql is None and (define := defines.get(node.operation)) and (value := define(lowering.settings, converted)):
        sql = lowering.lower(value).sql
    if sql is None:
        sql = call.udf_call() if function.sql is None else function.sql.format(*call.coerce())
        lowering.facts.is_random |= function.is_random
    if node.type.kind != "string":
        return with_sql(node, f"my_latin1_bytes({sql})" if node.is_bytewise and node.type.kind == "binary" else sql)
    result = with_sql(node, sql, one_case=args[0].one_case if function.keeps_characters else None)
    return result if function.is_special else strip_inherited_collation(result, args[function.joins or ALL])


@lowers(UdfCall)
def _lower_udf_call(lowering: Lowering, node: UdfCall) -> str:
    return f"{node.udf}({', '.join([*(e.sql for e in lowering.lower_args(node)), *[WARN] * node.warns])})"


@lowers(RepeatedCall, shares_operands=False)
def _lower_repeated_call(lowering: Lowering, node: RepeatedCall) -> str:
    """Lower deeply nested calls of one function as a loop (see `sql/parse/rewrites/nested_calls.py`)."""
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

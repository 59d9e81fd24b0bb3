"""Bind the aggregates that the row executor computes exactly as PostgreSQL does."""

from __future__ import annotations

from aurora_mysql.core.programs import opcodes
from aurora_mysql.postgresql.bind.comparisons import NULL, TRUE, make_sort_key
from aurora_mysql.postgresql.bind.scope import RowScope
from aurora_mysql.postgresql.bind.value_types import Bound, NoOpcode
from aurora_mysql.postgresql.bind.values import cast
from aurora_mysql.postgresql.tree import Node
from aurora_mysql.sql.bound_tree.calls import Call
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.groups import BoundAggregate
from aurora_mysql.sql.bound_tree.operators import Case
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB
from aurora_mysql.sql.type_rules.operations import Operator

_EXTREMES: dict[str, Operator] = {"min": "min", "max": "max", "bool_and": "min", "bool_or": "max", "every": "min"}


def bind_aggregate(scope: RowScope, node: Node) -> Bound:
    try:
        return _bind(scope, node)
    except NoOpcode:
        raise NeedsDuckDB from None


def _bind(scope: RowScope, node: Node) -> Bound:
    binding, args = scope.binding, scope.bind_all([entry["expr"] for entry in node["args"] or ()])
    name, result = binding.builtins.get_function(node["aggfnoid"]).name, binding.find_type(node["aggtype"])
    if node["agglevelsup"] or node["aggorder"] or node["aggdirectargs"] or len(args) > 1:
        raise NoOpcode
    value = args[0] if args else Bound(TRUE, result)
    if node["aggfilter"]:
        branches = scope.bind(node["aggfilter"]).expr, value.expr, NULL
        value = Bound(Case(value.type.sql_type, branches), value.type)
    is_distinct = bool(node["aggdistinct"])
    keys = (make_sort_key(value),) if is_distinct or name in _EXTREMES else ()

    def add(operation: Operator) -> Expr:
        aggregate = BoundAggregate(
            result.sql_type, (value.expr,), operation=operation, block=scope.block, is_distinct=is_distinct, keys=keys
        )
        scope.aggregates.append(aggregate)
        return aggregate

    if name == "count":
        return Bound(add("count"), result)
    # Of equal numerics and floats, PostgreSQL returns the last, which may be printed differently.
    if name in _EXTREMES and (value.type.family != "numeric" or value.column is not None):
        return Bound(add(_EXTREMES[name]), result._replace(typmod=value.type.typmod))
    if name == "sum" and value.type.family in ("int", "numeric", "double"):
        total = Bound(add("sum"), result)
        return cast(total, result, opcodes.Postgresql.integer("int8")) if result.family == "int" else total
    if name == "avg" and value.type.family in ("int", "numeric"):
        operands = add("sum"), add("count")
        return Bound(Call(result.sql_type, operands, opcode=opcodes.Postgresql.DIVIDE_NUMERICS), result)
    raise NoOpcode

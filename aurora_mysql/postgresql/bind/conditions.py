"""Bind logical operators, tests and conditional expressions."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.bind.comparisons import (
    FALSE,
    NULL,
    TRUE,
    compare,
    test_list,
    test_membership,
)
from aurora_mysql.postgresql.bind.scope import Handler, RowScope
from aurora_mysql.postgresql.bind.value_types import Bound, NoOpcode, ValueType
from aurora_mysql.postgresql.translate.conditions import list_operands
from aurora_mysql.postgresql.tree import Node
from aurora_mysql.sql.bound_tree.expressions import Expr, Let
from aurora_mysql.sql.bound_tree.operators import Case, Coalesce
from aurora_mysql.sql.bound_tree.predicates import And, Comparison, Or, is_null, negate
from aurora_mysql.sql.type_rules.types import BOOL


def make_condition(scope: RowScope, expr: Expr) -> Bound:
    return Bound(expr, scope.binding.find_type(types.BOOL))


def _bind_logic(scope: RowScope, node: Node) -> Bound:
    if node["boolop"] == "not":
        return make_condition(scope, negate(scope.bind(node["args"][0]).expr))
    operands = tuple(operand.expr for operand in scope.bind_all(list_operands(node)))
    return make_condition(scope, (And if node["boolop"] == "and" else Or)(BOOL, operands))


def _bind_null_test(scope: RowScope, node: Node) -> Bound:
    if node["argisrow"]:
        raise NoOpcode
    test = is_null(scope.bind(node["arg"]).key)
    return make_condition(scope, negate(test) if node["nulltesttype"] else test)


def _bind_boolean_test(scope: RowScope, node: Node) -> Bound:
    number, is_negated = divmod(node["booltesttype"], 2)
    test = Comparison(BOOL, (scope.bind(node["arg"]).expr, (TRUE, FALSE, NULL)[number]), operator="<=>")
    return make_condition(scope, negate(test) if is_negated else test)


def _bind_equal_pair(scope: RowScope, node: Node) -> list[Bound]:
    if scope.binding.builtins.operators[node["opno"]] != "=":
        raise NoOpcode
    return scope.bind_all(node["args"])


def _bind_distinct(scope: RowScope, node: Node) -> Bound:
    return make_condition(scope, negate(compare("<=>", *_bind_equal_pair(scope, node))))


def _bind_nullif(scope: RowScope, node: Node) -> Bound:
    value, other = _bind_equal_pair(scope, node)
    own = value.type.sql_type
    return Bound(Let(own, (value.expr, Case(own, (compare("=", value, other), NULL, value.expr)))), value.type)


def _unify(scope: RowScope, type_oid: int, branches: Sequence[Bound]) -> ValueType:
    typmods = {branch.type.typmod for branch in branches if branch.expr is not NULL}
    return scope.binding.find_type(type_oid, typmods.pop() if len(typmods) == 1 else -1)


def _bind_coalesce(scope: RowScope, node: Node) -> Bound:
    args = scope.bind_all(node["args"])
    own = _unify(scope, node["coalescetype"], args)
    return Bound(Coalesce(own.sql_type, tuple(arg.expr for arg in args)), own)


def _bind_case(scope: RowScope, node: Node) -> Bound:
    subjects = scope.bind_all([node["arg"]] if node["arg"] else [])
    conditions = scope.with_operands(subjects).bind_all([branch["expr"] for branch in node["args"]])
    results = scope.bind_all([*(branch["result"] for branch in node["args"]), node["defresult"]])
    own, pairs = _unify(scope, node["casetype"], results), zip(conditions, results, strict=False)
    case = Case(own.sql_type, (*(part.expr for pair in pairs for part in pair), results[-1].expr))
    return Bound(Let(own.sql_type, (subjects[0].expr, case)) if subjects else case, own)


def _bind_array_comparison(scope: RowScope, node: Node) -> Bound:
    """Bind IN and NOT IN with a list, and `= ANY` and `<> ALL` with an array that is written out or a parameter."""
    binding, array = scope.binding, node["args"][1]
    if (binding.builtins.operators[node["opno"]], node["useOr"]) not in (("=", True), ("<>", False)):
        raise NoOpcode
    subject = scope.bind(node["args"][0])
    if array["node"] == "ARRAYCOERCEEXPR" and _only_relabels(array["elemexpr"]):
        array = array["arg"]
    if array["node"] == "ARRAYEXPR" and array["elements"] and not array["multidims"]:
        test = test_membership(subject, scope.bind_all(array["elements"]))
    elif array["node"] == "PARAM" and not array["paramkind"]:
        own, index = binding.find_type(array["paramtype"]), array["paramid"] - 1
        if own.oid != array["paramtype"] or binding.find_type(own.element_oid).family != subject.type.family:
            raise NoOpcode
        binding.parameters[index], test = own.describe_list(), test_list(subject, index)
    else:
        raise NoOpcode
    test = test if node["useOr"] else negate(test)
    return make_condition(scope, test)


def _only_relabels(element: Node) -> bool:
    return bool(
        element.get("resulttype") == types.TEXT
        and element["node"] == "RELABELTYPE"
        and element["arg"]["node"] == "CASETESTEXPR"
    )


HANDLERS: dict[str, Handler] = {
    "BOOLEXPR": _bind_logic,
    "NULLTEST": _bind_null_test,
    "BOOLEANTEST": _bind_boolean_test,
    "DISTINCTEXPR": _bind_distinct,
    "NULLIFEXPR": _bind_nullif,
    "COALESCEEXPR": _bind_coalesce,
    "CASEEXPR": _bind_case,
    "SCALARARRAYOPEXPR": _bind_array_comparison,
}

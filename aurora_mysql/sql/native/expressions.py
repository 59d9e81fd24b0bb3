"""Compiles the syntax tree of an expression."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace

from sqlglot import exp

from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.functions.builtins import FUNCTIONS, find_function
from aurora_mysql.sql.native import calls, operators
from aurora_mysql.sql.native.coercion import NUMBER_KINDS, convert, make_comparable
from aurora_mysql.sql.native.operands import (
    INT,
    NULL,
    TEXT,
    Data,
    NotNativeError,
    Operand,
    Source,
    require,
    require_only,
)
from aurora_mysql.sql.native.scope import Scope, read_column
from aurora_mysql.sql.syntax.keywords import BARE_FUNCTIONS

_COMPARISONS: dict[type[exp.Expression], str] = {
    exp.EQ: "equal", exp.NEQ: "not_equal", exp.NullSafeEQ: "null_safe_equal", exp.LT: "less", exp.LTE: "less_or_equal",
    exp.GT: "greater", exp.GTE: "greater_or_equal",
}  # fmt: skip
_ARITHMETIC: dict[type[exp.Expression], str] = {
    exp.Add: "add", exp.Sub: "subtract", exp.Mul: "multiply", exp.IntDiv: "integer_divide", exp.Mod: "modulo",
}  # fmt: skip
_MAX_INT_DIGITS = 18
_NULL = Operand("Null", NULL)
#: A subquery counts as this many nodes towards the size limit of an expression.
_SUBQUERY_SIZE = 200


@dataclass(frozen=True, slots=True)
class CompiledQuery:
    """Holds a query's plan, its named select items, and the sources of enclosing queries that it reads."""

    data: Data
    items: list[tuple[str, Operand]]
    outer_sources: frozenset[Source]


class ExpressionCompiler:
    """Compiles the expressions of one scope. Without `plan_query`, subqueries are rejected."""

    def __init__(
        self, scope: Scope, plan_query: Callable[[exp.Expression, Scope], CompiledQuery] | None = None
    ) -> None:
        self.scope, self._builder, self._plan_query = scope, scope.builder, plan_query
        #: Added to the index of each literal, because the rows of an INSERT share the first row's tree.
        self.literal_offset = 0

    def compile(self, node: exp.Expression) -> Operand:
        operand = self._compile_node(node)
        return self._builder.call("not", INT, operand) if node.args.get("negate") else operand

    def compile_condition(self, node: exp.Expression) -> Operand:
        condition = self.compile(node)
        require(condition.kind in ("int", "null"), PythonReason.DATA_TYPE)
        return condition

    def compile_conjuncts(self, node: exp.Expression | None) -> list[Operand]:
        """Compile an optional WHERE, HAVING or ON clause."""
        if isinstance(node, exp.Where | exp.Having):
            node = node.this
        return [] if node is None else operators.split_conjuncts(self.compile_condition(node))

    def _compile_node(self, node: exp.Expression) -> Operand:
        if opcode := _COMPARISONS.get(type(node)):
            return operators.compare(self._builder, opcode, self.compile(node.this), self.compile(node.expression))
        if opcode := _ARITHMETIC.get(type(node)):
            return operators.calculate(self._builder, opcode, self.compile(node.this), self.compile(node.expression))
        return _HANDLERS.get(type(node), ExpressionCompiler._compile_call)(self, node)

    def _compile_literal(self, node: exp.Expression) -> Operand:
        if (index := node.meta.get("param")) is not None:
            index += self.literal_offset
            return Operand({"Slot": index}, self._builder.literal_types[index])
        if node.is_string:
            return Operand({"Text": node.name}, TEXT)
        require(node.name.replace(".", "", 1).isdecimal() and len(node.name) <= _MAX_INT_DIGITS, PythonReason.DATA_TYPE)
        if "." not in node.name:
            return Operand({"Int": int(node.name)}, INT)
        number = convert(self._builder, Operand({"Text": node.name}, TEXT), "decimal")
        return replace(number, type=replace(number.type, scale=None))

    def _compile_column(self, node: exp.Expression) -> Operand:
        assert isinstance(node, exp.Column)
        # The parser takes keywords such as CURRENT_TIMESTAMP and DEFAULT for columns.
        if not node.table and not node.this.args.get("quoted") and node.name.upper() in (*BARE_FUNCTIONS, "DEFAULT"):
            function = FUNCTIONS.get(node.name.lower())
            require(function is not None and function.opcode == "now", PythonReason.FUNCTION)
            return calls.compile_now(self._builder, 0)
        return self.scope.resolve(node)

    def _compile_connective(self, node: exp.Expression) -> Operand:
        conditions = [self.compile_condition(part) for part in (node.this, node.expression)]
        if isinstance(node, exp.And):
            conditions = [part for condition in conditions for part in operators.split_conjuncts(condition)]
        return operators.connect(self._builder, type(node).__name__, conditions)

    def _compile_not(self, node: exp.Expression) -> Operand:
        return self._builder.call("not", INT, self.compile_condition(node.this))

    def _compile_negation(self, node: exp.Expression) -> Operand:
        number = self.compile(node.this)
        require(number.kind in NUMBER_KINDS, PythonReason.DATA_TYPE)
        return self._builder.call("negate", replace(number.type, is_unsigned=False), number)

    def _compile_is(self, node: exp.Expression) -> Operand:
        if isinstance(node.expression, exp.Boolean):
            expected = Operand({"Int": int(not node.expression.this)}, INT)
            return self._builder.call("null_safe_equal", INT, self._compile_not(node), expected)
        require(isinstance(node.expression, exp.Null), PythonReason.CLAUSE)
        value = self.compile(node.this)
        if value.kind in ("date", "datetime"):
            # IS NULL may be true for a zero date, which this conversion declines.
            value = self._builder.call("to_datetime", value.type, value)
        return self._builder.call("is_null", INT, value)

    def _compile_between(self, node: exp.Expression) -> Operand:
        require_only(node, "this", "low", "high")
        return operators.compile_between(
            self._builder, [self.compile(node.args[arg]) for arg in ("this", "low", "high")]
        )

    def _compile_like(self, node: exp.Expression) -> Operand:
        return operators.compile_like(self._builder, self.compile(node.this), self.compile(node.expression))

    def _compile_in(self, node: exp.Expression) -> Operand:
        require_only(node, "this", "expressions", "query")
        value = self.compile(node.this)
        if node.args.get("query") is None:
            return operators.compile_in_list(self._builder, [value, *map(self.compile, node.expressions)])
        query = self._plan_subquery(node.args["query"])
        item = query.items[0][1]
        require(len(query.items) == 1 and item.kind == value.kind, PythonReason.DATA_TYPE)
        value, item = make_comparable(self._builder, [value, item], is_ordered=False)
        choices = Operand(
            {"Query": query.data | {"items": [item.data]}}, item.type, query.outer_sources, _SUBQUERY_SIZE
        )
        return operators.compile_in(self._builder, value, choices, [item])

    def _compile_subquery(self, node: exp.Expression) -> Operand:
        is_exists = isinstance(node, exp.Exists)
        query = self._plan_subquery(node.this if is_exists else node)
        # MySQL replaces the LIMIT of EXISTS, and drops its DISTINCT.
        require(query.data["offset"] is None if is_exists else len(query.items) == 1, PythonReason.CLAUSE)
        data, result = ({"Exists": query.data}, INT) if is_exists else ({"Scalar": query.data}, query.items[0][1].type)
        require(result.kind != "enum" and result != TEXT, PythonReason.DATA_TYPE)
        return self._builder.combine(data, result, [Operand(data, result, query.outer_sources, _SUBQUERY_SIZE)])

    def _plan_subquery(self, node: exp.Expression) -> CompiledQuery:
        if self._plan_query is None:
            raise NotNativeError(PythonReason.CLAUSE)
        while isinstance(node, exp.Subquery):
            require_only(node, "this")
            node = node.this
        return self._plan_query(node, Scope(self._builder, self.scope))

    def _compile_case(self, node: exp.Expression) -> Operand:
        branches = node.args.get("ifs") or [node]
        if isinstance(node, exp.Case) and node.this is not None:
            operands = [self.compile(part.this) for part in (node, *branches)]
            value, *choices = make_comparable(self._builder, operands, is_ordered=False)
            conditions = [self._builder.call("equal", INT, value, choice) for choice in choices]
        else:
            conditions = [self.compile_condition(branch.this) for branch in branches]
        default = node.args.get("default") or node.args.get("false") or exp.Null()
        results = [self.compile(result) for result in (*(branch.args["true"] for branch in branches), default)]
        return operators.compile_case(self._builder, conditions, results)

    def _compile_call(self, node: exp.Expression) -> Operand:
        name, proposed = call_name(node), self.scope.proposed
        if name in calls.AGGREGATES:
            return self._compile_aggregate(name, node)
        if name == "values" and proposed is not None:
            return read_column(self._builder, proposed, proposed.names.index(node.expressions[0].name.lower()))
        function = find_function(node)
        if function is None:
            raise NotNativeError(PythonReason.TEXT if isinstance(node, exp.HexString) else PythonReason.FUNCTION)
        arguments = function.argument_nodes(node)
        if function.opcode != "now":
            return calls.compile_function(self._builder, function, list(map(self.compile, arguments)))
        require(all(isinstance(digits, exp.Literal) and digits.is_int for digits in arguments), PythonReason.FUNCTION)
        self._builder.plan_ctx.pin_literals(node)
        return calls.compile_now(self._builder, int(arguments[0].name) if arguments else 0)

    def _compile_aggregate(self, name: str, node: exp.Expression) -> Operand:
        arguments = [node.this, *node.expressions] if isinstance(node, exp.Count) else node.expressions
        is_distinct = len(arguments) == 1 and isinstance(arguments[0], exp.Distinct)
        arguments = arguments[0].expressions if is_distinct else arguments
        require(len(arguments) == 1, PythonReason.FUNCTION)
        argument = Operand({"Int": 1}, INT) if isinstance(arguments[0], exp.Star) else self.compile(arguments[0])
        return calls.compile_aggregate(self.scope, name, argument, is_distinct=is_distinct)


_HANDLERS: dict[type[exp.Expression], Callable[[ExpressionCompiler, exp.Expression], Operand]] = {
    exp.Paren: lambda compiler, node: compiler.compile(node.this),
    exp.Null: lambda _, __: _NULL,
    exp.Boolean: lambda _, node: Operand({"Int": int(node.this)}, INT),
    exp.Literal: ExpressionCompiler._compile_literal,
    exp.Column: ExpressionCompiler._compile_column,
    exp.And: ExpressionCompiler._compile_connective,
    exp.Or: ExpressionCompiler._compile_connective,
    exp.Not: ExpressionCompiler._compile_not,
    exp.Neg: ExpressionCompiler._compile_negation,
    exp.Is: ExpressionCompiler._compile_is,
    exp.Between: ExpressionCompiler._compile_between,
    exp.Like: ExpressionCompiler._compile_like,
    exp.In: ExpressionCompiler._compile_in,
    exp.Exists: ExpressionCompiler._compile_subquery,
    exp.Subquery: ExpressionCompiler._compile_subquery,
    exp.Case: ExpressionCompiler._compile_case,
    exp.If: ExpressionCompiler._compile_case,
}

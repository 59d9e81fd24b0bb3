"""What a rule knows about the node that it binds."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from sqlglot import exp

from aurora_mysql.sql.bind.operations.nodes import NoRowFormError, get_operand
from aurora_mysql.sql.bound_tree.tree import Expr, Query
from aurora_mysql.sql.functions.registry import Function
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.scope import Scope
from aurora_mysql.sql.lower.duckdb.translator_protocol import ExpressionTranslator
from aurora_mysql.sql.type_rules.types import SqlType


@dataclass(slots=True)
class Site:
    """A syntax node, with its operands and subqueries in the order in which their names and types were resolved."""

    translator: ExpressionTranslator
    node: Any
    scope: Scope
    operands: list[tuple[exp.Expression, TypedSql]] = field(default_factory=list)
    #: Each subquery with a description of its columns.
    queries: list[tuple[Query, list[TypedSql]]] = field(default_factory=list)
    #: The built-in function that the node calls.
    function: Function | None = None
    result: TypedSql = field(init=False)

    @property
    def type(self) -> SqlType:
        return self.result.type

    @property
    def args(self) -> list[TypedSql]:
        return [e for _, e in self.operands]

    @property
    def values(self) -> list[Expr]:
        return [get_operand(e) for _, e in self.operands]

    def get_arg(self, node: exp.Expression) -> TypedSql:
        for operand, e in self.operands:
            if operand is node:
                return e
        raise NoRowFormError

    def get_value(self, node: exp.Expression) -> Expr:
        return get_operand(self.get_arg(node))

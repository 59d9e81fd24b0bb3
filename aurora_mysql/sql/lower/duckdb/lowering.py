"""Writes the DuckDB SQL of bound expressions. For example, ``a + 1`` becomes ``(r1.a + CAST($1 AS BIGINT))``.

The other modules of this package register a rule for each kind of node with `@lowers`, and `rules` imports them all.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from aurora_mysql.sql.bound_tree.expressions import BoundExpr
from aurora_mysql.sql.bound_tree.queries import BoundQuery
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.common_subexpressions import Subexpressions
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_boolean, with_sql
from aurora_mysql.sql.lower.duckdb.names import QueryNames, QuerySql
from aurora_mysql.sql.lower.duckdb.size_guard import UNCHECKED_LEVELS, guard_memory
from aurora_mysql.sql.plan.joins import AccessPlanner

#: Takes the lowering and a node. A plain string has the type and the facts of the node.
Rule = Callable[["Lowering", Any], str | TypedSql]
_Rule = TypeVar("_Rule", bound=Rule)
_RULES: dict[type[BoundExpr] | str, tuple[Rule, bool]] = {}


def lowers(*kinds: type[BoundExpr] | str, shares_operands: bool = True) -> Callable[[_Rule], _Rule]:
    """Register the rule for subclasses of `BoundExpr`, or for the operations of plain nodes.

    A rule that `shares_operands` gets a placeholder for each long operand (see `common_subexpressions`). This requires
    that all its operands come from the current row, unlike those of an aggregate.
    """

    def register(rule: _Rule) -> _Rule:
        _RULES.update(dict.fromkeys(kinds, (rule, shares_operands)))
        return rule

    return register


class Lowering:
    """Lowers the expressions of one statement. `lower_query` lowers the queries within them."""

    def __init__(
        self, builder: Builder, planner: AccessPlanner, lower_query: Callable[[Lowering, BoundQuery], QuerySql]
    ) -> None:
        self.builder, self.settings, self._lower_query = builder, builder.settings, lower_query
        self.shared = Subexpressions()
        #: The SQL of the nodes that have been lowered, or that stand for a value from elsewhere.
        self.known: dict[BoundExpr, TypedSql] = {}
        self.names = QueryNames(planner)
        #: The nesting depth of string functions in the most recently lowered expression.
        self._string_depth = 0

    def lower(self, node: BoundExpr) -> TypedSql:
        """Return the SQL of an expression. Raises 1436 if it is nested too deeply for DuckDB."""
        shared = self.shared
        if (e := self.known.get(node)) is None:
            rule, shares_operands = _RULES.get(type(node)) or _RULES[node.operation]
            outer = shared.accepts_placeholder, self._string_depth
            shared.accepts_placeholder, self._string_depth = shares_operands, 0
            result = rule(self, node)
            e = with_sql(node, result) if isinstance(result, str) else result
            e.has_literals = node.has_literals
            if (
                shares_operands
                and node.args
                and e.type.textual
                and not (e.is_literal or e.origin or node.operation == "case")
            ):
                self._string_depth += 1
                e = e if self._string_depth % UNCHECKED_LEVELS else guard_memory(e)
            shared.accepts_placeholder, self._string_depth = outer[0], max(outer[1], self._string_depth)
            e = self.known[node] = shared.finish(e, marked=False)
        return shared.finish(e, marked=True) if shared.accepts_placeholder else e

    def lower_args(self, node: BoundExpr) -> list[TypedSql]:
        return list(map(self.lower, node.args))

    def lower_condition(self, node: BoundExpr) -> str:
        """Return the SQL of the condition of WHERE, ON or HAVING."""
        was_in_condition, self.builder.is_in_condition = self.builder.is_in_condition, True
        e = self.lower(node)
        self.builder.is_in_condition = was_in_condition
        return as_boolean(e)

    def lower_query(self, query: BoundQuery) -> QuerySql:
        outer, self.shared.accepts_placeholder = self.shared.accepts_placeholder, False
        lowered = self._lower_query(self, query)
        self.shared.accepts_placeholder = outer
        return lowered

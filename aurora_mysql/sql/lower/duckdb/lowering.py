"""Writes the DuckDB SQL of bound expressions. For example, ``a + 1`` becomes ``(r1.a + CAST($1 AS BIGINT))``.

The other modules of this package register a rule for each kind of node with `@lowers`, and `rules` imports them all.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.index_searches import BoundMatch
from aurora_mysql.sql.bound_tree.query_base import Query
from aurora_mysql.sql.bound_tree.relations import Relation
from aurora_mysql.sql.bound_tree.subqueries import Subquery
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.common_subexpressions import Subexpressions, needs_placeholder
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_boolean, with_sql
from aurora_mysql.sql.lower.duckdb.facts import SqlFacts, label_warnings
from aurora_mysql.sql.lower.duckdb.names import QueryNames, QuerySql
from aurora_mysql.sql.lower.duckdb.size_guard import UNCHECKED_LEVELS, guard_memory
from aurora_mysql.sql.plan.joins import AccessPlanner

#: Takes the lowering and a node. A plain string has the type and the facts of the node.
Rule = Callable[["Lowering", Any], str | TypedSql]
_RULES: dict[type[Expr] | str, tuple[Rule, bool]] = {}
#: The nodes whose own SQL has a subquery.
_SUBQUERY_NODES = (Subquery, BoundMatch)
#: The written AND and OR, whose conditions DuckDB's optimizer must see.
CONNECTIVES = ("and", "or")


def lowers[RuleT: Rule](*kinds: type[Expr] | str, shares_operands: bool = True) -> Callable[[RuleT], RuleT]:
    """Register the rule for subclasses of `Expr`, or for the operations of the other nodes.

    A rule that `shares_operands` gets a placeholder for each long operand (see `common_subexpressions`). This requires
    that all its operands come from the current row, unlike those of an aggregate.
    """

    def register(rule: RuleT) -> RuleT:
        _RULES.update(dict.fromkeys(kinds, (rule, shares_operands)))
        return rule

    return register


@dataclass(slots=True)
class _Frame:
    """The state of lowering one node."""

    shares_operands: bool = False
    facts: SqlFacts = field(default_factory=SqlFacts)
    #: The SQL has a subquery that no placeholder stands for.
    shows_subquery: bool = False
    #: The deepest nesting of string functions so far.
    string_depth: int = 0


class Lowering:
    """Lowers the expressions of one statement. `lower_query` lowers the queries within them."""

    def __init__(
        self, builder: Builder, planner: AccessPlanner, lower_query: Callable[[Lowering, Query], QuerySql]
    ) -> None:
        self.builder, self.settings, self._lower_query = builder, builder.settings, lower_query
        self._shared = Subexpressions()
        #: The SQL of the nodes that have been lowered, or that stand for a value from elsewhere.
        self.known: dict[Expr, TypedSql] = {}
        self.names = QueryNames(planner)
        self._frame = _Frame()
        self._table_numbers: dict[Relation | str | None, int] = {}

    @property
    def facts(self) -> SqlFacts:
        """The facts of the node that is being lowered. Each operand adds its own when it is lowered."""
        return self._frame.facts

    def record_table(self, table: Relation | str | None) -> None:
        """Record that the current node reads a relation, or a table that only has an alias."""
        if (number := self._table_numbers.setdefault(table, len(self._table_numbers))) not in self.facts.tables:
            self.facts.tables |= {number}

    def record_subquery(self) -> None:
        """Record that the SQL of the current node has a subquery, although the statement has none there."""
        self._frame.shows_subquery = self.facts.has_subquery = True

    def lower(self, node: Expr) -> TypedSql:
        """Return the SQL of an expression. Raises 1436 if it is nested too deeply for DuckDB."""
        if not node.operation:
            # An implicit node is a part of the SQL of the written node above it.
            result = _RULES[type(node)][0](self, node)
            return TypedSql(result, node.type) if isinstance(result, str) else result
        outer = self._frame
        if (e := self.known.get(node)) is None:
            rule, shares_operands = _RULES.get(type(node)) or _RULES[node.operation]
            frame = self._frame = _Frame(shares_operands and node.operation not in CONNECTIVES)
            frame.shows_subquery = frame.facts.has_subquery = isinstance(node, _SUBQUERY_NODES)
            result = rule(self, node)
            e = self.known[node] = self._finish(node, with_sql(node, result) if isinstance(result, str) else result)
            self._frame, outer.string_depth = outer, max(outer.string_depth, frame.string_depth)
        outer.facts.add(e.facts)
        if outer.shares_operands:
            outer.shows_subquery |= e.facts.has_subquery and not needs_placeholder(e)
            e = self._shared.abbreviate(e)
        return e

    def _finish(self, node: Expr, e: TypedSql) -> TypedSql:
        """Give the result of a rule its facts, its memory check and the SQL of its long operands."""
        frame = self._frame
        frame.facts.add(e.facts)
        e.has_literals, e.facts, e.explicit = node.has_literals, frame.facts, e.explicit or node.explicit
        # A guard within a subquery must not read the outer row.
        e.sql = label_warnings(e.sql, frozenset() if isinstance(node, Subquery) else e.facts.tables)
        is_computed = node.args and not (e.is_literal or e.origin or node.operation == "case")
        if frame.shares_operands and is_computed and e.type.textual:
            frame.string_depth += 1
            e = e if frame.string_depth % UNCHECKED_LEVELS else guard_memory(e)
        return self._shared.expand(e, allows_lambda=not frame.shows_subquery)

    def lower_args(self, node: Expr) -> list[TypedSql]:
        return list(map(self.lower, node.args))

    def lower_condition(self, node: Expr) -> str:
        return as_boolean(self.lower(node))

    def lower_query(self, query: Query) -> QuerySql:
        outer, self._frame.shares_operands = self._frame.shares_operands, False
        lowered = self._lower_query(self, query)
        self._frame.shares_operands = outer
        return lowered

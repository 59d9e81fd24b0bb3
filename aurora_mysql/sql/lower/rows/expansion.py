"""The table of the rules that spell bound nodes with the row executor's opcodes. `rules` imports all of them.

A rule rewrites one node into simpler ones, whose leaves are that node's arguments. The compiler applies it when it
reaches the node. The planner has seen only the bound node, so the result must not read anything else.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import tzinfo
from typing import Any

from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.settings import SessionSettings


@dataclass(frozen=True, slots=True)
class RowContext:
    """Tells the rules about a statement. One of PostgreSQL has no `session`, and needs no rule that uses it."""

    zone: tzinfo
    session: tuple[SessionSettings, InstanceServices] | None = None
    #: The statement stores the values that it computes.
    stores_values: bool = False
    #: The statement can't start again in DuckDB.
    is_final: bool = False
    #: The number of the statement's written nodes.
    node_count: int = 0

    @classmethod
    def from_plan(cls, plan_ctx: PlanContext, *, is_final: bool = False, node_count: int = 0) -> RowContext:
        settings = plan_ctx.settings
        return cls(settings.tzinfo, (settings, plan_ctx.services), plan_ctx.stores_values, is_final, node_count)

    @property
    def settings(self) -> SessionSettings:
        assert self.session is not None
        return self.session[0]

    @property
    def services(self) -> InstanceServices:
        assert self.session is not None
        return self.session[1]


#: Takes a node of the kind for which it is registered. It may raise NoOperationError or NeedsDuckDB.
Rule = Callable[[RowContext, Any], Expr]

RULES: dict[type[Expr] | str, Rule] = {}


def expands[RuleT: Rule](*kinds: type[Expr] | str) -> Callable[[RuleT], RuleT]:
    """Register the rule for subclasses of `Expr`, or for the operations of plain nodes."""

    def register(rule: RuleT) -> RuleT:
        RULES.update(dict.fromkeys(kinds, rule))
        return rule

    return register

"""The table of the rules that bind each class of syntax node. `expressions` imports all modules that have rules."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.expressions import Expr

#: Each rule takes the class of syntax nodes for which it is registered.
SyntaxRule = Callable[[Binder, Any, Scope], Expr]
RULES: dict[type, SyntaxRule] = {}


def binds[Rule: SyntaxRule](*classes: type) -> Callable[[Rule], Rule]:
    """Register a rule. It binds the operands of a node, and derives its type."""

    def register(rule: Rule) -> Rule:
        RULES.update(dict.fromkeys(classes, rule))
        return rule

    return register

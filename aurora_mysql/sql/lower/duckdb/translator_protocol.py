"""The interface of the expression translator, for the packages below `sql/bind` that call back into it."""

from __future__ import annotations

from typing import Any, Protocol

from sqlglot import exp

from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.expression import TypedSql
from aurora_mysql.sql.lower.duckdb.scope import Scope


class ExpressionTranslator(Protocol):
    """Translates the expressions of one statement to DuckDB SQL."""

    builder: Builder

    def expr(self, node: exp.Expression, scope: Scope) -> TypedSql:
        """Translate a scalar expression."""
        ...

    def column(self, node: exp.Column, scope: Scope) -> TypedSql:
        """Resolve and translate a column reference."""
        ...

    def constant(self, e: TypedSql) -> Any:
        """Return the value of a literal and pin it in the plan, or None if `e` is not a literal."""
        ...

    def owner_of(self, node: exp.Expression, scope: Scope) -> Scope:
        """Return the scope of the innermost query whose columns `node` refers to."""
        ...

    def expand_shared(self, sql: str) -> str:
        """Return `sql` with the placeholders of common subexpressions replaced by their SQL."""
        ...

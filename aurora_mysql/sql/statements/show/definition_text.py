"""Format the expressions in a table definition as MySQL does: ``a + b * 2`` becomes ``(`a` + (`b` * 2))``."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache, partial
from typing import Any

from sqlglot import exp

from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.sql.bind.scope import ResolvedNames
from aurora_mysql.sql.bound_tree.relations import RelationColumn
from aurora_mysql.sql.parse.ddl.stored_expressions import canonicalize, parenthesize, referenced_columns
from aurora_mysql.sql.parse.parser import parse_one_mysql
from aurora_mysql.sql.statements.show.expression_text import Unprintable, print_expression


class _ScalarPrinter:
    """A :class:`aurora_mysql.sql.statements.show.expression_text.Printer` for expressions without subqueries."""

    names = ResolvedNames()
    introducer = "_utf8mb4"

    def qualified_column(self, column: RelationColumn) -> str:
        raise Unprintable

    def query(self, node: exp.Expression) -> str:
        raise Unprintable

    def order(self, order: exp.Expression) -> str:
        raise Unprintable

    def expr(self, node: Any) -> str:
        return print_expression(self, node)

    def list(self, nodes: Sequence[exp.Expression]) -> str:
        return ",".join(map(self.expr, nodes))


@lru_cache(maxsize=1024)
def format_stored_expression(expression: str) -> str:
    """Format an expression from the catalog.

    Fall back to the stored text if CREATE TABLE would reject the formatted text, because dumps must load.
    """
    try:
        text = _ScalarPrinter().expr(parse_one_mysql(f"SELECT {expression}", []).expressions[0])
        canonicalize(text, {name: name for name in referenced_columns(expression)}, partial(mysql_error, 3820, ""))
    except (Unprintable, MySQLError):
        return parenthesize(expression)
    return text

"""Parses the expressions and defaults that the catalog stores as text."""

from __future__ import annotations

from functools import lru_cache

from sqlglot import exp

from aurora_mysql.sql.bind.operations.literals import literal_bytes
from aurora_mysql.sql.builtins.scalar.regexps import allow_old_syntax
from aurora_mysql.sql.parse.ddl.stored_expressions import unquote_keywords
from aurora_mysql.sql.parse.parser import parse_one_mysql
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.result import Value


def parse_stored_expression(text: str) -> exp.Expression:
    return _parse(text).copy()


@lru_cache(maxsize=256)
def _parse(text: str) -> exp.Expression:
    """Return a shared tree. It has no links to parents, so it is freed as soon as it leaves the cache."""
    tree = parse_one_mysql(f"SELECT {unquote_keywords(text)}")
    allow_old_syntax(tree)
    node: exp.Expression = tree.expressions[0]
    for part in list_nodes(tree):
        part.parent = None
    return node


def parse_default_literal(text: str) -> Value:
    """Parse a literal default, which the catalog stores as SQL text: 'abc', 5, NULL, b'1'."""
    node = _parse(text or "NULL")
    if isinstance(node, exp.Null):
        return None
    if isinstance(node, exp.Neg):
        return "-" + str(node.this.this)
    if isinstance(node, exp.HexString | exp.BitString):
        return literal_bytes(node)
    if isinstance(node, exp.Boolean):
        return int(node.this)
    return str(node.this) if isinstance(node, exp.Literal) else text.strip("'")

"""Store the strings of a client that doesn't use UTF-8 in binary columns as the bytes that the client sent."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import NON_UTF8_CODECS
from aurora_mysql.catalog.model import Column
from aurora_mysql.sql.context.plan import Plan
from aurora_mysql.sql.parse.dialect import LITERAL_CHARSET
from aurora_mysql.sql.parse.meta_keys import PARAM
from aurora_mysql.sql.statements.dml.insert import InsertPlan
from aurora_mysql.sql.type_rules import types


def _is_binary(column: Column | None) -> bool:
    return column is not None and types.from_column_type(column.type).kind == "binary"


def mark_literal_charset(tree: exp.Expression, charset: str) -> None:
    """Flag the client's string literals, to distinguish them from those that views and definitions add later."""
    for node in tree.find_all(exp.Literal):
        if node.is_string and PARAM.is_on(node):
            LITERAL_CHARSET.set(node, charset)


def set_insert_codecs(plan: Plan, charset: str) -> None:
    """Have an INSERT encode its string literals for binary columns in `charset`."""
    if isinstance(plan, InsertPlan):
        pairs = [pair for row in plan.rows for pair in zip(row, plan.targets, strict=True)]
        plan.codecs = {at: NON_UTF8_CODECS[charset] for at, column in pairs if type(at) is int and _is_binary(column)}

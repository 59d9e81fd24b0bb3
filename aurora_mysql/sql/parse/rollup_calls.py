"""Decide whether ``GROUP BY rollup(a)`` is MySQL 8.4's form of WITH ROLLUP, or calls a stored function.

The function takes precedence if it exists, because statements and views of earlier releases call it in this way.
"""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.sql.parse.grammar.cursor import OFFSET
from aurora_mysql.sql.parse.grammar.queries import ROLLUP_CALL


def restore_rollup_calls(tree: exp.Expression, catalog: Catalog, database: str) -> exp.Expression:
    """Turn that form into a call if `database` has the function, and return the newly parsed `tree`."""
    if catalog.routine(database, "FUNCTION", "rollup") is not None:
        for group in list(tree.find_all(exp.Group)):
            if ROLLUP_CALL.is_on(group):
                call = exp.Anonymous(this="rollup", expressions=group.expressions)
                if (offset := ROLLUP_CALL.read(group)) is not None:
                    OFFSET.set(call, offset)
                group.set("rollup", None)
                group.set("expressions", [call])
    return tree

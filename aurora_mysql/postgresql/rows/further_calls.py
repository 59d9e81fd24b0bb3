"""Refuse a query whose functions have had effects for rows that its LIMIT leaves unread.

The row executor fills a subquery in FROM before it reads the first row, and PostgreSQL computes its rows on demand.
"""

from __future__ import annotations

from aurora_mysql.postgresql.bind.mirror_values import Inputs
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.query.evaluator import Evaluator
from aurora_mysql.postgresql.rows.deferred import replace_limit
from aurora_mysql.postgresql.statement import Statement
from aurora_mysql.postgresql.translate.call_counts import reads_all_input
from aurora_mysql.postgresql.translate.varying_code import may_leave_effects
from aurora_mysql.postgresql.tree import Node, walk


async def refuse_further_calls(
    statement: Statement, builtins: Builtins, root: Node, inputs: Inputs, row_count: int
) -> None:
    """Check a run of the query `root`, which has found `row_count` rows. Those of an inner query are unknown."""
    for query in walk(root):
        if not query.get("limitCount") or reads_all_input(query):
            continue
        sources = [one["subquery"] for one in query["rtable"] or () if one.get("subquery")]
        if not may_leave_effects(sources, builtins, statement.schema.catalog):
            continue
        if query is root:
            counts = [query["limitOffset"] or replace_limit(query, 0)["limitCount"], query["limitCount"]]
            ((offset, limit),) = await Evaluator(statement, counts).evaluate(inputs.session, inputs.params, [()])
            if limit is None or row_count < int(limit) or inputs.last_effect_call <= int(offset or 0) + int(limit):
                continue
        feature = "a function with effects in a subquery or a union whose rows LIMIT may leave unread"
        raise unsupported(feature, "Call it in the outermost select list, or move the LIMIT into the subquery.")

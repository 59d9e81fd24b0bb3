"""Carry the row order of a derived table, view or CTE to the query that reads it.

MySQL reads a materialized table in the order in which it was filled, and ORMs rely on that for JSON_ARRAYAGG and
GROUP_CONCAT. DuckDB loses the order in joins and correlated subqueries. So an ordered inner query also selects its sort
keys, as hidden columns, and the outer query sorts by them again.
"""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.lower.duckdb.order_terms import split_term


def export_order(terms: Sequence[str]) -> tuple[str, list[str]]:
    """Return the text to append to a select list, and the ORDER BY `terms` rewritten over the query's output."""
    items, exported = [], []
    for number, term in enumerate(terms, 1):
        key, direction = split_term(term)
        if key.isdigit():
            name = f"c{key}"
        else:
            name = f"sort_key{number}"
            items.append(f", {key} AS {name}")
        exported.append(name + direction)
    return "".join(items), exported

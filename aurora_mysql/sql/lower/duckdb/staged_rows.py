"""Turns the rows of a FROM clause into a derived table, so that a window can apply before the later clauses."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.bound_tree.relations import Source
from aurora_mysql.sql.lower.duckdb.lowering import Lowering
from aurora_mysql.sql.lower.duckdb.names import RelationSql


def stage_rows(lowering: Lowering, tables: Sequence[Source], rows: str, alias: str, *more_items: str) -> str:
    """Return the table `alias`, which selects the columns of `tables` from `rows`. Later clauses read them from it."""
    names, items = lowering.names, list(more_items)

    def select(sql: str) -> str:
        items.append(f"{sql} AS c{len(items) + 1}")
        return f"c{len(items)}"

    for table in tables:
        for column in table.columns:
            old = names.columns[column]
            sql, key, text = (one and f"{alias}.{select(one)}" for one in (old.sql, old.key_sql, old.text_sql))
            names.columns[column] = old._replace(sql=sql, key_sql=key, text_sql=text)
        relation = names.relations[table]
        order = [term._replace(key=select(f"{relation.alias}.{term.key}")) for term in relation.order]
        if relation.has_level:
            items.append(f"{relation.alias}.lvl")
        names.relations[table] = RelationSql(alias, order, relation.has_level)
    return f"(SELECT {', '.join(items)} {rows}) AS {alias}"

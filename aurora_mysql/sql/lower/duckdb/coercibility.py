"""Gives DuckDB's strings the collations that MySQL's rules derive, and removes those that they wrongly inherit."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.comparison_keys import duckdb_collation, strip_collation
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_string
from aurora_mysql.sql.type_rules.collations import NONE, combine_collations, derive_collated_type, is_implicit_collation
from aurora_mysql.sql.type_rules.types import JSON_TEXT


def apply_collation(e: TypedSql, name: str) -> TypedSql:
    """Lower ``e COLLATE name``."""
    sql, common = as_string(e), is_implicit_collation(name)
    if not common and _may_be_collated(e):
        sql = strip_collation(sql)
    elif common and not e.collated:
        sql = f"({sql} COLLATE {duckdb_collation(name)})"
    return TypedSql(sql, derive_collated_type(e, name), explicit=True, collated=common, has_literals=e.has_literals)


def adopt_left_collation(builder: Builder, a: TypedSql, c: TypedSql) -> TypedSql:
    """Return `c`, a value in a list of rows compared with `a`, in the collation of `a` if the two conflict."""
    connection = builder.settings.collation_connection
    if a.type.kind != "string" or c.type.kind != "string" or combine_collations([a, c], connection)[1] != NONE:
        return c
    return apply_collation(c, a.type.collation or connection)


def search_operand(e: TypedSql) -> TypedSql:
    """Return `e` as the operand of a string search. JSON values are searched case-sensitively."""
    return TypedSql(as_string(e), JSON_TEXT) if e.type.kind == "json" else e


def _may_be_collated(e: TypedSql) -> bool:
    """Return True if DuckDB may attach a collation to `e`. Function results inherit the collation of a column."""
    return e.collated or (e.type.kind == "string" and is_implicit_collation(e.type.collation) and not e.is_literal)


def strip_inherited_collation(result: TypedSql, parts: Sequence[TypedSql]) -> TypedSql:
    """Strip from `result` a DuckDB collation that it would wrongly inherit from one of its `parts`."""
    if result.type.collation and not is_implicit_collation(result.type.collation) and any(map(_may_be_collated, parts)):
        result.sql = strip_collation(result.sql)
    return result

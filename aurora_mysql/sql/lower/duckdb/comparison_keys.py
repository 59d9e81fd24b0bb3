"""Key expressions that make DuckDB compare, group and sort values by MySQL's collation and type rules."""

from __future__ import annotations

from dataclasses import replace

from aurora_mysql.catalog.collations.keys import (
    is_accent_sensitive,
    pads_space,
    sorts_by_code_point,
)
from aurora_mysql.catalog.collations.sort_keys import sort_key_call
from aurora_mysql.sql.lower.duckdb import duckdb_forms, zero_dates
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_json, as_number, enum_position
from aurora_mysql.sql.type_rules.collations import CONNECTION_COLLATION, is_ci, is_implicit_collation, is_irregular

#: The only collation that a DuckDB expression may carry implicitly (`TypedSql.collated`): DuckDB refuses to mix
#: several.
_IMPLICIT_COLLATION = "NOCASE.NOACCENT"


def duckdb_collation(collation: str | None) -> str:
    return "NOCASE" if is_accent_sensitive(collation) else _IMPLICIT_COLLATION


def strip_collation(sql: str) -> str:
    return f"decode(encode({sql}))"


def collated_sql(e: TypedSql) -> str:
    """Return the SQL of `e` with the DuckDB collation that matches its MySQL collation."""
    if e.type.kind != "string" or e.collated or not is_ci(e.type.collation):
        return f"encode({e.sql})" if e.type.kind == "string" and e.collated and not is_ci(e.type.collation) else e.sql
    return f"({e.sql} COLLATE {duckdb_collation(e.type.collation)})"


def group_key(e: TypedSql) -> str:
    """Return an expression whose values DuckDB considers equal exactly when MySQL considers those of `e` equal."""
    if e.type.kind == "json":
        return duckdb_forms.json_group_key(e.sql)
    if not needs_group_key(e):
        return collated_sql(e)
    text_ = _without_padding(e)
    if is_irregular(e):
        return string_sort_key(e)
    return f"({text_} COLLATE {duckdb_collation(e.type.collation)})" if is_ci(e.type.collation) else f"encode({text_})"


def bytewise(sql: str) -> str:
    """Return `sql` with a binary collation, overriding that of the column."""
    return f"({sql} COLLATE C)"


def needs_group_key(e: TypedSql) -> bool:
    """Return True if `e` is a string that needs a separate grouping key.

    That is so if it may have insignificant trailing spaces, irregular characters, or a collation that DuckDB does not
    carry implicitly. A document needs one too.
    """
    if e.type.kind != "string":
        return e.type.kind == "json"
    return (
        _may_be_padded(e)
        or is_irregular(e)
        or (is_ci(e.type.collation) and not is_implicit_collation(e.type.collation))
    )


def _may_be_padded(e: TypedSql) -> bool:
    stored_unpadded = e.type.declared is not None and e.type.declared.name in ("char", "enum", "set")
    return pads_space(e.type.collation) and not stored_unpadded


def _without_padding(e: TypedSql) -> str:
    return f"rtrim({e.sql}, ' ')" if _may_be_padded(e) else e.sql


def string_sort_key(e: TypedSql) -> str:
    """Return the sort key of a string. PAD SPACE collations ignore trailing spaces."""
    collation, text_ = e.type.collation or CONNECTION_COLLATION, _without_padding(e)
    return collated_sql(replace(e, sql=text_)) if sorts_by_code_point(collation) else sort_key_call(text_, collation)


def sort_key(e: TypedSql) -> str:
    if e.utc_sql:
        return sort_key(TypedSql(e.utc_sql, e.type))  # the instant, also where the local time repeats
    if e.type.kind == "string" and e.type.declared is not None and e.type.declared.name == "enum":
        return enum_position(e)
    if e.type.kind == "string" and e.type.declared is not None and e.type.declared.name == "set":
        return as_number(e).sql
    if e.type.kind == "json":
        return f"my_json_order({as_json(e)})"
    if e.type.zero == 2:
        return zero_dates.sort_key(e.sql, e.type.kind)
    return string_sort_key(e) if e.type.kind == "string" else e.sql

"""Writes the SQL that reads the columns of tables, and that converts values to the columns of a result."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.bound_tree.expressions import ColumnRef, Expr
from aurora_mysql.sql.bound_tree.query_base import OutputColumn
from aurora_mysql.sql.bound_tree.relations import RelationColumn
from aurora_mysql.sql.lower.duckdb.casts import cast_to
from aurora_mysql.sql.lower.duckdb.comparison_keys import collated_sql, strip_collation
from aurora_mysql.sql.lower.duckdb.expression import (
    BranchText,
    TypedSql,
    as_boolean,
    as_number,
    as_string,
    round_to_display_scale,
    text_literal,
)
from aurora_mysql.sql.lower.duckdb.lowering import Lowering, lowers
from aurora_mysql.sql.lower.duckdb.names import QuerySql
from aurora_mysql.sql.type_rules.collations import is_ci, is_implicit_collation
from aurora_mysql.sql.type_rules.types import SqlType, duckdb_type

#: String types of at most 64 KB.
_SHORT_STRING_TYPES = frozenset(("char", "varchar", "binary", "varbinary", "enum", "set", "tinytext", "tinyblob"))


def read_column(lowering: Lowering, column: RelationColumn) -> TypedSql:
    """Return the value of a column as the session sees it."""
    (sql, collated, key_sql, one_case, _), declared = lowering.names.columns[column], column.type.declared
    e = TypedSql(sql, column.type, collated, key_sql, name=column.name, origin=column, one_case=one_case)
    lowering.record_table(column.relation)
    if collated and not is_implicit_collation(e.type.collation):
        e.sql, e.collated = strip_collation(sql), False
    if e.type.textual and (declared is None or declared.name not in _SHORT_STRING_TYPES):
        lowering.facts.may_be_long = True
    if declared is not None and column.is_padded(lowering.settings):
        e.sql = f"rpad({e.sql}, {declared.length or 1}, ' ')"
    if column.is_converted_from_utc(lowering.settings):
        e.sql, e.utc_sql = f"my_convert_tz({sql}, 'UTC', {text_literal(lowering.settings.zone_name)})", sql
    return e


@lowers(ColumnRef, "column", shares_operands=False)
def _lower_column(lowering: Lowering, node: Expr) -> TypedSql:
    if node.origin is None:
        assert isinstance(node, ColumnRef)
        return lowering.names.compared_row[node.position]
    if node.operation != "column":
        lowering.record_table(node.origin.relation)
        return TypedSql(lowering.names.columns[node.origin].sql, node.type)
    e = read_column(lowering, node.origin)
    if node.branch_scale is not None:
        text = lowering.names.columns[node.origin].text_sql
        e.branch_text = BranchText(text, text)
    return e


@lowers("instant_text", shares_operands=False)
def _lower_instant_text(lowering: Lowering, node: Expr) -> str:
    local = lowering.lower(node.args[0])
    utc = TypedSql(local.utc_sql, local.type)
    return f"({as_string(utc)} || CASE WHEN {as_boolean(utc)} THEN '+00:00' ELSE '' END)"


def convert_item(e: TypedSql, t: SqlType) -> TypedSql:
    """Convert a select item to the type `t` of its output column."""
    if e.type.kind == "bool":
        return as_number(e)
    return round_to_display_scale(e) if t.display_scale is None else e


def cast_columns(
    query: QuerySql, columns: Sequence[OutputColumn], targets: Sequence[OutputColumn], alias: str, *more_items: str
) -> QuerySql:
    """Cast the `columns` of `query`, a branch of a set operation or recursive CTE, to the types of `targets`."""
    items = []
    results: list[TypedSql] = []
    is_unchanged = not more_items
    for e, column, target in zip(query.read_columns(alias), columns, targets, strict=True):
        # A column carries the DuckDB collation in which the set operation compares it.
        ignores_case = target.type.kind == "string" and is_ci(target.type.collation)
        result = TypedSql(f"c{len(results) + 1}", target.type, collated=ignores_case)
        results.append(result)
        needs_cast, needs_padding = _needs_cast(e.type, target.type), column.needs_padding(target)
        sql = _cast_column(e, target) if needs_cast else e.sql
        if needs_padding:
            sql = f"({sql} || repeat(from_hex('00'), {target.padded_bytes} - octet_length({sql})))"
        is_converted = needs_cast or needs_padding
        is_collated = e.collated and not is_converted
        if result.collated != is_collated:
            sql = strip_collation(sql) if is_collated else collated_sql(TypedSql(sql, target.type))
        is_unchanged = is_unchanged and not is_converted and result.collated == is_collated
        items.append(f"{sql} AS {result.sql}")
    if is_unchanged:
        return QuerySql(query.sql, results, query.has_level, query.row)
    if query.has_level:
        items.append(f"{alias}.lvl AS lvl")
    selected = ", ".join([*items, *more_items])
    return QuerySql(f"SELECT {selected} FROM ({query.sql}) AS {alias}", results, query.has_level)


def _needs_cast(t: SqlType, target: SqlType) -> bool:
    if t.kind == "decimal" and t.display_scale is not None:
        return t.without_declaration() != target.without_declaration()
    if target.kind in ("uint", "bit", "decimal"):
        return duckdb_type(t) != duckdb_type(target)
    return t.kind == "null" or t.kind != target.kind


def _cast_column(e: TypedSql, target: OutputColumn) -> str:
    kind = e.type.kind
    if target.numeric_width and kind == "double" and not e.type.scale:
        return f"my_short_dstr({e.sql})"
    if target.float_chars and kind == "float":
        return f"my_fitted_dstr(CAST({e.sql} AS DOUBLE), {target.float_chars})"
    return cast_to(e, target.type)

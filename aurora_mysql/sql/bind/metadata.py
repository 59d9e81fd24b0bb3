"""Derives the metadata of a query's output columns."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.sql.bind.scope import Grouping
from aurora_mysql.sql.bind.trimmed_items import ItemTrimmer
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.query_base import OutputColumn
from aurora_mysql.sql.bound_tree.relations import ColumnOrigin
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.result import ResultColumn
from aurora_mysql.sql.result_types import (
    AUTO_INCREMENT,
    BINARY,
    MULTIPLE_KEY,
    NOT_NULL,
    PART_KEY,
    PRI_KEY,
    UNIQUE_KEY,
    from_type,
    table_column,
)
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.lengths import Lengths, TrimmedItem
from aurora_mysql.sql.type_rules.result_columns import ItemSizer, define_column
from aurora_mysql.sql.type_rules.stored_columns import choose_column_type

_TYPE_NULL, _TYPE_BLOB, _TYPE_STRING = 6, 252, 254
#: The flags that a column loses in a temporary table.
_KEY_FLAGS = PRI_KEY | UNIQUE_KEY | MULTIPLE_KEY | PART_KEY | AUTO_INCREMENT
#: A column of a longer set operation is described by its longest branch.
_MAX_UNION_ITEMS = 64


def set_origin(out: OutputColumn, e: Expr, group: Grouping | None, *, is_materialized: bool) -> None:
    """Record how the select item `e` is computed. With `is_materialized`, MySQL reads it from a temporary table."""
    value, nullable = ItemTrimmer(has_null_rows=group is not None and (group.implicit or group.rollup)).trim(e)
    out.nullable = nullable or (group is not None and group.rollup and value.operation != "count")
    source = None if out.column is None or out.table is None else (out.column, out.table)
    inner = e.origin.computed_by if e.origin is not None and value.operation == "derived" else None
    if inner is not None and inner.is_complete:
        assert e.origin is not None and e.origin.relation is not None
        source, is_materialized = inner.source, is_materialized or inner.is_materialized
        out.alias = e.origin.relation.shown_alias
    out.origin = ColumnOrigin(
        value, out.nullable, source=source, is_materialized=is_materialized, is_explicit=e.explicit
    )


def set_union_origin(plan_ctx: PlanContext, out: OutputColumn, sides: Sequence[OutputColumn]) -> None:
    """Record that the column `out` of a set operation gets the values of `sides`, and derive how they must fit it."""
    t, items = out.type, list[TrimmedItem]()
    for side in sides:
        e = TrimmedItem("column", side.type) if side.origin is None else side.origin.value
        items += e.args if e.operation == "union" else [e]
    if len(items) > _MAX_UNION_ITEMS:
        items = [max(items, key=Lengths().chars) if t.textual else TrimmedItem("column", t)]
    union, out.nullable = TrimmedItem("union", t, items), any(side.nullable for side in sides)
    out.origin = ColumnOrigin(union, out.nullable, is_materialized=True, is_explicit=any(s.is_explicit for s in sides))
    has_float_text = t.kind == "string" and any(side.type.kind == "float" for side in sides)
    if t.kind == "binary" and t.declared is None:
        definition = define_result_column(out)
        out.padded_bytes = definition.length_bytes if definition.type_code == _TYPE_STRING else 0
    elif has_float_text and define_result_column(out).type_code != _TYPE_BLOB:
        lengths = Lengths()
        out.float_chars = lengths.chars(union)
        plan_ctx.pinned_params.update(lengths.used_params)


def derive_stored_type(out: OutputColumn, connection: str, *, is_view: bool = False) -> ColumnType:
    """Return the type of a table or view column for the values of `out`, whose literals have the given collation."""
    e = TrimmedItem("unknown", out.type) if out.origin is None else out.origin.value
    return choose_column_type(e, out.type, connection, is_view=is_view)


def define_result_column(out: OutputColumn) -> ResultColumn:
    """Return the column definition for the wire protocol."""
    source = None if out.origin is None else out.origin.source
    if out.column is not None and out.table is not None:
        source = out.column, out.table
    if out.view_column is not None:
        result = replace(out.view_column, name=out.name)
        if out.type.textual and out.type.declared is None:
            result.org_table = ""  # the row encoder relies on the length of a table's column
    elif out.type.kind == "null":
        result = ResultColumn(out.name, _TYPE_NULL, 63, 0, BINARY)
    else:
        result = _define_computed(out) if source is None else table_column(*source, alias=out.alias, name=out.name)
    if out.nullable:
        result.flags &= ~NOT_NULL
    if out.origin is not None and out.origin.is_materialized:
        result.flags &= ~(_KEY_FLAGS | (BINARY if out.type.numeric else 0))
        result.decimals = 0 if out.type.kind in ("string", "binary") else result.decimals
    result.byte_codec = out.type.byte_codec
    is_variable = out.origin is not None and out.origin.value.operation in ("program_variable", "supplied")
    is_bit_string = out.type.kind == "bit" and (out.column is not None or is_variable)
    result.source_collation = "binary" if is_bit_string else out.type.collation or out.type.literal_charset
    return result


def _define_computed(out: OutputColumn) -> ResultColumn:
    if out.origin is None:
        result = from_type(out.name, types.result_type(out.type))
    else:
        lengths = Lengths()
        result = define_column(out.name, out.origin.value, out.type, lengths)
        if lengths.used_params:
            result.sizer = ItemSizer(out.origin.value, out.type, frozenset(lengths.used_params))
    is_computed = out.computed or (out.origin is not None and out.origin.value.operation == "derived")
    result.flags |= (0 if out.nullable else NOT_NULL) | (BINARY if is_computed and out.type.numeric else 0)
    if out.drops_enum_index:
        result.members = ()
    return result

"""Describes a written table to the core: how values are stored, and its constraints."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.model import Column, ForeignKey, Table
from aurora_mysql.catalog.values.converters import INTEGER_RANGES, TEXT_BYTES
from aurora_mysql.engine.ordering import MAX_BYTES
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.dml.rows.table_writer import parse_stored_expression
from aurora_mysql.sql.expressions.scope import Scope
from aurora_mysql.sql.expressions.types import SqlType, from_column_type
from aurora_mysql.sql.native.builder import CommandBuilder, find_positions
from aurora_mysql.sql.native.refusal import NotNativeError, require
from aurora_mysql.sql.rows.assembler import Data, Register


def parse_stored(builder: CommandBuilder, text: str) -> exp.Expression:
    """Parse a default or a CHECK constraint."""
    return builder.plan_ctx.track_temporary(parse_stored_expression(text))


def classify(t: SqlType) -> str:
    """Return the kind of values that the core stores for a type, or "other"."""
    declared = t.declared
    if declared is not None and (declared.zerofill or declared.name in ("set", "year", "bit") or t.is_geometry):
        return "other"
    if t.kind == "double" and (t.scale or (declared is not None and declared.scale is not None)):
        return "other"
    if t.kind == "string":
        return "enum" if declared is not None and declared.name == "enum" else "text"
    return (
        "int"
        if t.integral
        else t.kind
        if t.kind in ("null", "decimal", "double", "binary", "date", "datetime")
        else "other"
    )


def describe_target(builder: CommandBuilder, table: Table, scope: Scope, first: Register, written: set[int]) -> Data:
    """Return the `Target` whose row is in `scope`, with the constraints that involve the `written` columns."""
    require(
        table.partitioning is None and all(column.generated is None for column in table.columns), PythonReason.TABLE
    )
    automatic = {at for at, column in enumerate(table.columns) if column.auto_increment}

    unique_keys, parents = [], []
    for index in table.indexes:
        positions = find_positions(table, index.columns)
        if index.declared_unique and not written.isdisjoint(positions):
            require(index.unique and not any(part.length for part in index.parts), PythonReason.TABLE)
            if index is not table.key_index:
                require(
                    automatic.isdisjoint(positions), PythonReason.TABLE
                )  # Constraints are checked before the id is generated.
                unique_keys.append((index.name, builder.describe_lockable(table, positions)))
    for key in table.foreign_keys:
        positions = find_positions(table, key.columns)
        if not written.isdisjoint(positions):
            require(automatic.isdisjoint(positions), PythonReason.TABLE)
            parents.append(_describe_parent(builder, table, key))

    indexed = {at for index in table.indexes for at in find_positions(table, index.columns)}
    referenced = {name.lower() for _, key in _list_children(builder, table) for name in key.ref_columns}
    columns = [
        {
            "storage": _describe_storage(builder, column),
            "is_nullable": column.nullable,
            "is_indexed": at in indexed,
            "is_fixed": at in table.key_positions or at in automatic or column.name.lower() in referenced,
        }
        for at, column in enumerate(table.columns)
    ]
    checks = [parse_stored(builder, check.expression) for check in table.checks if check.enforced]
    return {
        "first_register": first,
        "columns": columns,
        "primary_key": builder.describe_lockable(table, table.key_positions),
        "unique_keys": unique_keys,
        "parents": parents,
        "checks": [builder.compile_fragment(builder.bind_condition(check, scope)) for check in checks],
    }


def describe_children(builder: CommandBuilder, table: Table) -> list[Data]:
    """Return the lookups that find the rows which reference a row of `table`."""
    children = _list_children(builder, table)
    return [_describe_lookup(builder, table, key.ref_columns, child, key.columns) for child, key in children]


def _list_children(builder: CommandBuilder, table: Table) -> list[tuple[Table, ForeignKey]]:
    return builder.plan_ctx.catalog.referencing.get((table.database, table.name), [])


def _describe_parent(builder: CommandBuilder, table: Table, key: ForeignKey) -> Data:
    parent = builder.plan_ctx.catalog.table(key.ref_database, key.ref_table)
    if parent is None:
        raise NotNativeError(PythonReason.TABLE)
    lookup = _describe_lookup(builder, table, key.columns, parent, key.ref_columns)
    require(lookup["index"]["is_whole_key"], PythonReason.TABLE)
    return lookup


def _describe_lookup(
    builder: CommandBuilder, table: Table, names: tuple[str, ...], other: Table, other_names: tuple[str, ...]
) -> Data:
    for name, other_name in zip(names, other_names, strict=True):
        # With foreign_key_checks off, DDL can leave a key whose columns don't match.
        own, referenced = table.column(name), other.column(other_name)
        require(own and referenced and _describe_key_type(own) == _describe_key_type(referenced), PythonReason.TABLE)
    index = builder.describe_lockable(other, find_positions(other, other_names))
    return {"index": index, "positions": find_positions(table, names)}


def _describe_key_type(column: Column) -> object:
    declared = column.type
    return classify(from_column_type(declared)), declared.collation, declared.scale, declared.unsigned, declared.values


def _describe_storage(builder: CommandBuilder, column: Column) -> Data:
    declared, settings = column.type, builder.plan_ctx.settings
    name, scale = declared.name, declared.scale or 0
    length = TEXT_BYTES.get(name, 1 if declared.length is None else declared.length)
    storage: Data = "Other"
    match classify(from_column_type(declared)):
        case "int":
            low, high = INTEGER_RANGES[name, declared.unsigned]
            storage = {"Int": {"min": low, "max": high}}
        case "decimal":
            storage = {
                "Decimal": {"precision": declared.length or 10, "scale": scale, "is_unsigned": declared.unsigned}
            }
        case "double" if not declared.unsigned:
            storage = "Double"
        case "text" if max_byte := MAX_BYTES.get(declared.charset or ""):
            limits = {"max_length": length, "counts_chars": name not in TEXT_BYTES, "max_byte": max_byte}
            storage = {"Text": {**limits, "trims": name == "char"}}
        case "binary":
            storage = {"Bytes": {"min_length": length if name == "binary" else 0, "max_length": length}}
        case "enum":
            storage = {"Enum": declared.values}
        case "date":
            storage = "Date"
        case "datetime":
            rounds = not settings.date_rules.truncates_fractions
            storage = {"DateTime": {"digits": scale, "rounds": rounds, "is_timestamp": name == "timestamp"}}
    return storage

"""The physical layout of a MySQL table in DuckDB: types, hidden collation key columns and indexes.

A physical table has the logical columns, in order and under their own names, then one hidden ``__k_<column>`` VARCHAR
for every case-insensitive column in a unique key or the row key. Rows in memory and in the redo log have only the
logical columns; the applier adds the hidden ones.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from decimal import Decimal

from aurora_mysql.catalog.collations.keys import (
    KEYS_VERSION,
    build_plain_ascii_test,
    collation_key,
    get_keys_version,
    has_plain_ascii,
    has_version_2,
    has_version_3,
    is_accent_sensitive,
    is_binary_collation,
    is_case_sensitive,
    is_language_collation,
    key_call,
    pads_space,
    to_version_2,
    to_version_3,
)
from aurora_mysql.catalog.collations.unicode.collator import has_unspelled_weights
from aurora_mysql.catalog.model import COLLATION_KEY_PREFIX, Catalog, Column, ColumnType, Index, Table
from aurora_mysql.catalog.type_names import BINARY_TYPES, CHARACTER_TYPES, GEOMETRY_TYPES
from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.catalog.values.wide_decimal import is_wide, to_bignum
from aurora_mysql.errors import unsupported
from aurora_mysql.util.formats import Format, Formats

_INTEGER = {"tinyint", "smallint", "mediumint", "int", "bigint", "year"}
#: The entry of `Table.options` that has the version of the table's collation keys, if it is not 2. It is not a
#: field because instances of an earlier version read the log during an upgrade and fail on unknown fields.
KEYS_OPTION = "KEYS_VERSION"
#: The value of that entry for keys of version 3 among which the writer has found control characters.
VERSION_3_WITH_CONTROLS = "3 with controls"


def quote(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def duckdb_type(column_type: ColumnType) -> str:
    """Return the DuckDB storage type of a MySQL type.

    All integer types except BIGINT UNSIGNED are stored as BIGINT, so arithmetic follows MySQL's 64-bit rules; ranges
    are checked on assignment. TIME is an INTERVAL because it can exceed 24 hours. TIMESTAMP is stored in UTC.

    Raises:
        MySQLError: 1235 for an unknown type.
    """
    name = column_type.name
    if name == "bigint" and column_type.unsigned:
        return "UBIGINT"
    if name in _INTEGER:
        return "BIGINT"
    if name == "bit":
        return "UBIGINT"
    if name == "decimal":
        precision = column_type.length if column_type.length is not None else 10
        if is_wide(column_type):
            return "BIGNUM"
        return f"DECIMAL({precision},{column_type.scale or 0})"
    if name == "float":
        return "FLOAT"
    if name == "double":
        return "DOUBLE"
    if name in CHARACTER_TYPES:
        return "VARCHAR"
    if name == "json":
        return "VARCHAR"
    if name in BINARY_TYPES or name in GEOMETRY_TYPES:
        return "BLOB"
    if name == "date":
        return "DATE"
    if name in {"datetime", "timestamp"}:
        return "TIMESTAMP"
    if name == "time":
        return "INTERVAL"
    raise unsupported(f"column type {name.upper()}")


def duckdb_collation(column_type: ColumnType) -> str | None:
    """Return the DuckDB collation that is closest to the column's MySQL collation, or None for byte comparison."""
    if column_type.name not in CHARACTER_TYPES or is_binary_collation(column_type.collation):
        return None
    if column_type.collation is not None and is_accent_sensitive(column_type.collation):
        return None if is_case_sensitive(column_type.collation) else "NOCASE"
    return "NOCASE.NOACCENT"


def needs_collation_key(column: Column) -> bool:
    """Return True if the column needs a hidden key column when it is part of a key.

    Strings need one if equal values can have different bytes. Wide decimals need one because they can't be bound as
    query parameters.
    """
    if column.type.name in CHARACTER_TYPES:
        return not is_binary_collation(column.type.collation) or pads_space(column.type.collation)
    return is_wide(column.type)


def physical_key(value: StorageValue, collation: str | None) -> StorageValue:
    """Return what the hidden key column stores for `value`."""
    if isinstance(value, str):
        return collation_key(value, collation)
    return to_bignum(value) if isinstance(value, Decimal) else value


def collation_key_columns(table: Table) -> list[Column]:
    """Return the logical columns that have a hidden ``__k_`` column."""
    key_names = {c.lower() for index in table.indexes if index.unique for c in index.columns}
    key_names |= {c.lower() for c in table.key_columns}
    return [c for c in table.columns if c.name.lower() in key_names and needs_collation_key(c)]


def has_old_keys(table: Table) -> bool:
    """Return True if the table has unique text keys of version 2."""
    return KEYS_OPTION not in table.options and any(
        has_version_2(column.type.collation) for column in collation_key_columns(table)
    )


def list_version_3_columns(table: Table) -> list[Column]:
    """Return the unique columns whose keys keep control characters that the collation ignores."""
    return [column for column in collation_key_columns(table) if get_keys_version(key_collation(table, column)) == 3]


def list_inexact_columns(table: Table) -> list[Column]:
    """Return the unique columns that may hold equal values under different keys, so that queries can't use the keys."""
    return list_version_3_columns(table) if table.options.get(KEYS_OPTION) == VERSION_3_WITH_CONTROLS else []


def with_keys_option(table: Table, value: str) -> Table:
    return replace(table, options={**table.options, KEYS_OPTION: value})


def with_current_keys(table: Table) -> Table:
    """Return the definition with keys of the current version. The table must be new, or about to be rebuilt."""
    is_current = not has_old_keys(table) and not list_version_3_columns(table)
    return table if is_current else with_keys_option(table, str(KEYS_VERSION))


def with_writable_keys(table: Table, formats: Formats) -> Table:
    """Return the result of :func:`with_current_keys` with version 3 if a process may not know version 4 yet."""
    if table.options.get(KEYS_OPTION) != str(KEYS_VERSION) or formats.is_active(Format.COLLATION_KEYS_4):
        return table
    return with_keys_option(table, "3")


def key_collation(table: Table, column: Column) -> str | None:
    """Return the collation name, for :func:`physical_key`, by which the table looks up values of `column`."""
    collation, version = column.type.collation, table.options.get(KEYS_OPTION)
    if version == str(KEYS_VERSION) or not (has_version_2(collation) or has_version_3(collation)):
        return collation
    name = column.name.lower()
    is_unique = any(name == part.column.lower() for index in table.indexes if index.unique for part in index.parts)
    if not is_unique:
        return collation
    return to_version_2(collation) if version is None else to_version_3(collation)


def key_collations(table: Table, columns: Iterable[str]) -> list[str | None]:
    """Return the :func:`key_collation` of each of the named columns."""
    return [key_collation(table, table.columns[table.position[name.lower()]]) for name in columns]


def key_column_name(table: Table, column: str) -> str:
    """Return the physical column whose bytes identify `column`'s value: the column itself or its hidden key."""
    logical = table.column(column)
    assert logical is not None, f"{column} is not in {table.name}"
    return COLLATION_KEY_PREFIX + logical.name if needs_collation_key(logical) else logical.name


def key_expression(table: Table, column: Column, expression: str) -> str:
    """Return DuckDB SQL that computes :func:`physical_key` for an expression with values of `column`."""
    if is_wide(column.type):
        return f"CAST({expression} AS VARCHAR)"
    # The result would inherit the DuckDB collation of the column, which takes some distinct keys as equal.
    return f"({key_call(expression, key_collation(table, column))} COLLATE C)"


def equality_expression(collation: str | None, expression: str) -> str:
    """Return DuckDB SQL for the collation key of a simple expression, which calls Python only where it must."""
    if not has_plain_ascii(collation):
        return key_call(expression, collation)
    text = f"rtrim({expression}, ' ')" if pads_space(collation) else expression
    text = text if is_case_sensitive(collation) else f"lower({text})"
    is_plain = build_plain_ascii_test(expression, collation)
    return f"(CASE WHEN {is_plain} THEN {text} ELSE {key_call(expression, collation)} END COLLATE C)"


def needs_key_comparison(column: Column, *, is_irregular: bool) -> bool:
    """Return True if DuckDB's ``=`` may miss equal values. `is_irregular` says that one side has irregular strings."""
    collation = column.type.collation
    return is_language_collation(collation) or (is_irregular and not is_binary_collation(collation))


def match_condition(column: Column, collation: str | None, stored: str, wanted: str, *, is_irregular: bool) -> str:
    """Return a DuckDB condition that holds at least where two values of `column` have the same key in `collation`."""
    sides = [stored, wanted]
    if needs_key_comparison(column, is_irregular=is_irregular):
        return " = ".join(equality_expression(collation, f"CAST({side} AS VARCHAR)") for side in sides)
    return " = ".join(f"rtrim({side}, ' ')" if pads_space(column.type.collation) else side for side in sides)


def prefix_key_expression(
    table: Table, column: Column, length: int, keys: Iterable[object], *, is_irregular: bool
) -> str:
    """Return DuckDB SQL for a column's prefix, to be compared with the normalized values `keys`."""
    prefix, collation = prefix_expression(column, length), key_collation(table, column)
    is_irregular = is_irregular or any(isinstance(key, str) and has_unspelled_weights(key) for key in keys)
    if needs_key_comparison(column, is_irregular=is_irregular):
        return equality_expression(collation, prefix)
    return prefix


def prefix_expression(column: Column, length: int, table: str = "") -> str:
    """Return DuckDB SQL for the first `length` characters or bytes of a column, qualified by the alias `table`."""
    name = f"{table}.{quote(column.name)}" if table else quote(column.name)
    return f"array_slice({name}, 1, {length})" if column.type.name in BINARY_TYPES else f"left({name}, {length})"


def create_table_statements(table: Table, *, indexes_only_key: bool = False) -> list[str]:
    """Return the DuckDB statements that create the empty physical table and its key indexes.

    DuckDB constraints are not used: uniqueness, NOT NULL and foreign keys are checked before the redo is written, and
    the applier must never fail. The indexes are not unique and only serve lookups by key.
    """
    indexed = {
        number: index.columns
        for number, index in enumerate(table.indexes)
        if index.unique and all(p.length is None for p in index.parts) and _is_indexable(table, index.columns)
        if index is table.key_index or not indexes_only_key
    }
    if table.key_index is None:
        indexed[len(table.indexes)] = table.key_columns
    keys = {key_column_name(table, column) for columns in indexed.values() for column in columns}
    parts = []
    for column in table.columns:
        kind, collation = duckdb_type(column.type), duckdb_collation(column.type)
        collated = f" COLLATE {collation}" if collation else ""
        parts.append(
            f"{quote(column.name)} {kind}{collated}{_compression_clause(column.name in keys and kind in _STRING_TYPES)}"
        )
    for column in collation_key_columns(table):
        name = COLLATION_KEY_PREFIX + column.name
        parts.append(f"{quote(name)} VARCHAR{_compression_clause(name in keys)}")
    statements = [f"CREATE TABLE {table.physical_name} ({', '.join(parts)})"]
    return statements + [index_statement(table, number, columns) for number, columns in indexed.items()]


def list_lookup_keys(table: Table) -> dict[str, Index]:
    """Return by physical column the unique keys for which DuckDB can search an index: those of one whole column."""
    return {
        key_column_name(table, index.columns[0]): index
        for index in reversed(table.indexes)
        if index.unique and [part.length for part in index.parts] == [None] and _is_indexable(table, index.columns)
    }


_STRING_TYPES = ("VARCHAR", "BLOB")


def _compression_clause(is_text_key: bool) -> str:
    """Return the clause that disables compression for an indexed string column.

    A delete reads the row's keys to update the indexes, which takes 0.1 ms (100 times longer) if they are compressed.
    """
    return " USING COMPRESSION uncompressed" if is_text_key else ""


def _is_indexable(table: Table, columns: Sequence[str]) -> bool:
    """Return False if one of the columns is an INTERVAL, which DuckDB can't index."""
    return not any((c := table.column(name)) is not None and duckdb_type(c.type) == "INTERVAL" for name in columns)


def drop_table_statements(tables: Iterable[Table]) -> list[str]:
    statements = []
    for table in tables:
        if table.stored is not None:
            statements.append(f"DROP VIEW vol.main.{table.physical_name}")
        statements.append(f"DROP TABLE vol.main.{table.storage_name}")
    return statements


def drop_unshared_statements(tables: Iterable[Table], remaining: Catalog) -> list[str]:
    """Return the statements that drop what `tables` use in DuckDB, unless one of the `remaining` tables uses it."""
    gone = [table for table in tables if table.id not in remaining.tables_by_id]
    storage = {table.storage_name for table in gone} - {one.storage_name for one in remaining.tables_by_id.values()}
    views = [f"DROP VIEW vol.main.{table.physical_name}" for table in gone if table.stored is not None]
    # After a crash, another statement may drop a table before the new writer has dropped its drafts.
    return views + [f"DROP TABLE IF EXISTS vol.main.{name}" for name in sorted(storage)]


def stored_names(table: Table) -> dict[str, str]:
    """Map the physical column names, including hidden ones, to their names in :attr:`Table.storage_name`."""
    names = {column.name: stored for column, stored in zip(table.columns, table.stored_columns, strict=True)}
    hidden = {COLLATION_KEY_PREFIX + c.name: COLLATION_KEY_PREFIX + names[c.name] for c in collation_key_columns(table)}
    return names | hidden


def name_delta_tables(table_id: int) -> tuple[str, str]:
    """Return the names of the DuckDB tables for the keys and the rows of a table's delta."""
    return f"vol.main.t{table_id}_delta_keys", f"vol.main.t{table_id}_delta_rows"


def is_delta_table(name: str) -> bool:
    return name.endswith(("_delta_keys", "_delta_rows"))


def has_row_ids(table: Table) -> bool:
    """Return False if a column of the table hides DuckDB's rowid."""
    return all(name.lower() != "rowid" for name in table.stored_columns)


def add_column_statement(storage_name: str, stored_name: str, column: Column, value: str) -> str:
    """Return the statement that adds a column to a DuckDB table. `value` is the SQL of its value in existing rows."""
    collation = duckdb_collation(column.type)
    kind = f"{duckdb_type(column.type)}{f' COLLATE {collation}' if collation else ''}"
    return f"ALTER TABLE vol.main.{storage_name} ADD COLUMN {quote(stored_name)} {kind} DEFAULT {value}"


def find_added_value(statement: str, storage_name: str, stored_name: str) -> str | None:
    """Return the `value` of a logged :func:`add_column_statement` for this column, or None for another statement."""
    start = f"ALTER TABLE vol.main.{storage_name} ADD COLUMN {quote(stored_name)} "
    return (statement[len(start) :].partition(" DEFAULT ")[2] or None) if statement.startswith(start) else None


def view_statement(table: Table) -> str:
    """Return the CREATE VIEW for a table that was altered in place. It also exposes DuckDB's rowid."""
    items = [f"{quote(stored)} AS {quote(name)}" for name, stored in stored_names(table).items()]
    if "rowid" not in table.position:
        items.append("rowid")
    return f"CREATE VIEW vol.main.{table.physical_name} AS SELECT {', '.join(items)} FROM vol.main.{table.storage_name}"


def index_statement(table: Table, number: int, columns: tuple[str, ...]) -> str:
    names = ", ".join(quote(key_column_name(table, c)) for c in columns)
    return f"CREATE INDEX {table.physical_name}_i{number} ON {table.physical_name} ({names})"

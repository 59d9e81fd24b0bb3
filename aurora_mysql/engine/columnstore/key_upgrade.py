"""Brings the collation keys and the flags of irregular values in a DuckDB file up to date, when the file is opened.

This never changes which rows share a key: each table's definition says which version of the keys it uses. But a release
that doesn't know that version has computed its own keys for the table, and marks the file with its own `keys_version`.
Releases before `keys_unicode` also used the interpreter's Unicode version. Only non-ASCII strings are affected.
Their files have no stored deltas. A further version must merge those first, because they have keys too.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence

import msgpack

from aurora_mysql.catalog.collations import unicode14
from aurora_mysql.catalog.collations.keys import (
    build_control_test,
    get_keys_version,
    has_irregular_chars,
    has_plain_ascii,
    is_binary_collation,
    may_be_irregular,
)
from aurora_mysql.catalog.duckdb_schema import (
    key_collation,
    key_expression,
    quote,
    stored_names,
)
from aurora_mysql.catalog.model import COLLATION_KEY_PREFIX, Catalog, Table
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.rows.irregular_values import Irregular, IrregularValues

log = logging.getLogger(__name__)

#: The marker stays 3, because a release that doesn't know the keys of version 4 refuses their format.
_VERSION, _FILE_VERSION = "keys_version", 3
_UNICODE, _UNICODE_VERSION = "keys_unicode", b"14.0"
#: The metadata of a file that needs no upgrade.
CURRENT_MARKERS = {_VERSION: bytes([_FILE_VERSION]), _UNICODE: _UNICODE_VERSION}


def upgrade_keys(column_store: ColumnStore, catalog: Catalog) -> None:
    """Upgrade the file to the keys of version 3 and Unicode 14.0, if necessary."""
    version = (column_store.meta(_VERSION) or b"\x01")[0]
    if version == _FILE_VERSION and column_store.meta(_UNICODE) == _UNICODE_VERSION:
        return
    irregular = IrregularValues(column_store.meta("odd_values"))
    for table_id in msgpack.unpackb(column_store.meta("date_facts") or b"\x90"):
        irregular.add(table_id, Irregular.DATES)
    column_store.root.execute("BEGIN")
    for table in catalog.tables.values():
        _upgrade_table(column_store, table, irregular, version)
    column_store.put_meta(irregular.to_metadata(catalog.tables_by_id) | CURRENT_MARKERS)
    column_store.root.execute("COMMIT")
    if catalog.tables:
        log.info("the collation keys of %d tables are up to date", len(catalog.tables))


def load_irregular_values(column_store: ColumnStore, catalog: Catalog) -> IrregularValues:
    """Return the file's flags. If an earlier release has stored them, all tables with strings are unscanned."""
    irregular = IrregularValues(column_store.meta("odd_values"))
    if not irregular.covers_controls:
        irregular.add_unscanned(id_ for id_, table in catalog.tables_by_id.items() if list_folded_columns(table))
    return irregular


def list_folded_columns(table: Table) -> list[str]:
    """Return the names of the columns that DuckDB compares in one of its own collations."""
    return [column.name for column in table.columns if may_be_irregular(column.type.collation)]


def write_control_search(sources: Mapping[str, Sequence[str]]) -> str:
    """Return a query that has a row if one of these columns, listed by DuckDB table, has a control character."""
    searches = []
    for table_name, names in sources.items():
        tests = " OR ".join(build_control_test(quote(name)) for name in names)
        searches.append(f"SELECT 1 FROM {table_name} WHERE {tests or 'false'}")
    return " UNION ALL ".join(searches) + " LIMIT 1"


def _has_controls(column_store: ColumnStore, table_name: str, column_names: Sequence[str]) -> bool:
    return bool(column_store.root.execute(write_control_search({table_name: column_names})).fetchall())


def _upgrade_table(column_store: ColumnStore, table: Table, irregular: IrregularValues, version: int) -> None:
    """Record the table's irregular strings, and rebuild its stale keys. Rows whose keys then collide are all kept."""
    name, stored = f"vol.main.{table.storage_name}", stored_names(table)
    for column in table.columns:
        collation, text = column.type.collation, quote(stored[column.name])
        if is_binary_collation(collation):
            continue
        characters = _find_non_ascii(column_store, name, text)
        if has_irregular_chars(characters, collation):
            irregular.add(table.id, Irregular.STRINGS)
        hidden = stored.get(COLLATION_KEY_PREFIX + column.name)
        is_plain = has_plain_ascii(collation)
        was_known = version == 2 and get_keys_version(key_collation(table, column)) == 2
        if hidden is None or (is_plain and not characters):
            continue
        if was_known and all(map(unicode14.is_assigned, characters)):
            continue
        key = key_expression(table, column, text)
        stale = f"{quote(hidden)} <> {key}"
        if is_plain:
            stale = f"CASE WHEN strlen({text}) <> length({text}) THEN {stale} END"
        ((count,),) = column_store.root.execute(f"UPDATE {name} SET {quote(hidden)} = {key} WHERE {stale}").fetchall()
        if count:
            log.warning(
                "rebuilt %d keys of %s.%s that another version had made; `aurora-mysql verify` reports duplicates",
                *(count, table.database, table.name),
            )


def record_changed_collations(
    column_store: ColumnStore, table: Table, sources: Sequence[Table], irregular: IrregularValues
) -> None:
    """Flag a table that took over the rows of `sources` if a column's new collation makes its strings irregular."""
    before = {
        name: column.type.collation
        for source in sources
        for name, column in zip(source.stored_columns, source.columns, strict=True)
    }
    is_copy, stored = table.stored is None, stored_names(table)
    for column in table.columns:
        collation = column.type.collation
        # In a table that was altered in place, an unknown column is new, and has the same value in every row.
        if before.get(stored[column.name], None if is_copy else collation) == collation or is_binary_collation(
            collation
        ):
            continue
        name = f"vol.main.{table.storage_name}"
        characters = _find_non_ascii(column_store, name, quote(stored[column.name]))
        has_controls = may_be_irregular(collation) and _has_controls(column_store, name, [stored[column.name]])
        if has_controls or has_irregular_chars(characters, collation):
            irregular.add(table.id, Irregular.STRINGS)


def _find_non_ascii(column_store: ColumnStore, table_name: str, column_name: str) -> str:
    """Return each character outside ASCII that occurs in the column, once."""
    characters = f"unnest(regexp_extract_all(({column_name} COLLATE C), '[^\\x00-\\x7F]'))"
    sql = f"SELECT DISTINCT {characters} FROM {table_name} WHERE strlen({column_name}) <> length({column_name})"
    return "".join(character for (character,) in column_store.root.execute(sql).fetchall())

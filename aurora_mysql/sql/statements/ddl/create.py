"""Build a catalog table from a parsed CREATE TABLE."""

from __future__ import annotations

import datetime as dt
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace

from aurora_mysql.catalog.collations.charsets import resolve
from aurora_mysql.catalog.declared_collations import with_declared_collations
from aurora_mysql.catalog.duckdb_schema import with_current_keys
from aurora_mysql.catalog.histograms import with_histograms
from aurora_mysql.catalog.model import Catalog, Database, Table
from aurora_mysql.catalog.shown_attributes import with_declared_btrees, with_disabled_keys, with_written_check
from aurora_mysql.engine.auto_increment import AUTO_INCREMENT_LIMIT
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.parse.ddl.nodes import CheckSpec, KeySpec, TableSpec
from aurora_mysql.sql.parse.ddl.stored_expressions import referenced_columns, restore_spelling, strip_qualifiers
from aurora_mysql.sql.statements.ddl.foreign_keys import (
    add_foreign_key,
    check_self_references,
    find_last_number,
    list_other_tables,
)
from aurora_mysql.sql.statements.ddl.table_builder import (
    build_check,
    build_column,
    build_index,
    check_identifier,
    finish_table,
)

ENGINES = {"innodb", "myisam", "memory", "heap", "aria", "archive", "csv", "ndb", "ndbcluster"}


def build_table(spec: TableSpec, database: Database, catalog: Catalog, zone: dt.tzinfo, *, fk_checked: bool) -> Table:
    """Build the table that `spec` describes, with the catalog's next id. Raises MySQL's error if it is invalid."""
    name = check_identifier(spec.name)
    charset = resolve(spec.options.get("CHARSET"), spec.options.get("COLLATE"), (database.charset, database.collation))
    keys = list(spec.keys)
    for column in spec.columns:
        if column.primary:
            keys.insert(0, KeySpec("PRIMARY", "", [(column.name, None, False)]))
        if column.unique:
            keys.append(KeySpec("UNIQUE", "", [(column.name, None, False)]))
    primary = {part[0].lower() for key in keys if key.kind == "PRIMARY" for part in key.parts}
    columns = tuple(build_column(c, charset, zone, primary=c.name.lower() in primary) for c in spec.columns)
    taken = [k.name for k in keys if k.name]
    indexes = []
    for key in keys:
        index = build_index(key, columns, taken)
        if not key.name:
            taken.append(index.name)
        indexes.append(index)
    # Without such a column, the counter would number the hidden keys.
    first_id = int(spec.options.get("AUTO_INCREMENT", "1")) if any(c.auto_increment for c in columns) else 1
    table = Table(
        id=catalog.next_table_id,
        database=database.name,
        name=name,
        columns=columns,
        indexes=tuple(indexes),
        engine=resolve_engine(spec.options.get("ENGINE", "InnoDB")),
        charset=charset[0],
        collation=charset[1],
        comment=spec.options.get("COMMENT", ""),
        auto_increment=min(max(first_id, 1), AUTO_INCREMENT_LIMIT),
        create_time_us=time.time_ns() // 1000,
        options=filter_stored_options(spec.options),
    )
    table = with_declared_collations(
        table, {c.name.lower() for c in spec.columns if c.declares_collation(table.collation)}
    )
    table = with_current_keys(finish_table(table))
    table = add_checks(table, [c for column in spec.columns for c in column.checks] + spec.checks, catalog)
    clause_names = [index.name for index in indexes[sum(column.primary for column in spec.columns) :]]
    for key_spec in spec.foreign_keys:
        table = add_foreign_key(table, key_spec, catalog, clause_names[key_spec.key_position :], checked=fk_checked)
    check_self_references(table, [fk.name for fk in table.foreign_keys])
    return with_declared_btrees(
        table, [one.name for key, one in zip(keys, indexes, strict=True) if key.using == "BTREE"]
    )


def add_checks(table: Table, specs: Sequence[CheckSpec], catalog: Catalog) -> Table:
    """Return `table` with the CHECK constraints added.

    Raises:
        MySQLError: 3822 if the schema already has the name, 3818 if a check reads an AUTO_INCREMENT column, 3813 if a
            column's check reads another column.
    """
    if not specs:
        return table
    automatic = {c.name.lower() for c in table.columns if c.auto_increment}
    prefix = f"{table.name}_chk_"
    number = find_last_number(prefix, [c.name for c in table.checks])
    used = {c.name.lower() for other in (table, *list_other_tables(table, catalog)) for c in other.checks}
    checks = list(table.checks)
    for spec in specs:
        name = spec.name or f"{prefix}{number + 1}"
        if name.lower() in used:
            raise mysql_error(ER.CHECK_CONSTRAINT_DUP_NAME, name)
        expression = strip_qualifiers(spec.expression, table)
        check = build_check(replace(spec, expression=expression), name, table)
        table = with_written_check(table, check, restore_spelling(check.expression, expression))
        used_columns = referenced_columns(check.expression)
        if spec.column and used_columns - {spec.column.lower()}:
            raise mysql_error(ER.COLUMN_CHECK_CONSTRAINT_REFERENCES_OTHER_COLUMN, name)
        if used_columns & automatic:
            raise mysql_error(ER.CHECK_CONSTRAINT_REFERS_AUTO_INCREMENT_COLUMN, name)
        checks.append(check)
        used.add(name.lower())
        number = max(number, find_last_number(prefix, [name]))
    return replace(table, checks=tuple(checks))


def resolve_engine(name: str) -> str:
    """Return "InnoDB", the only engine, for any engine name that dumps may contain. Raises 1286 for unknown names."""
    if name.lower() not in ENGINES:
        raise mysql_error(ER.UNKNOWN_STORAGE_ENGINE, name)
    return "InnoDB"


_SWITCHES = ("PACK_KEYS", "STATS_PERSISTENT", "STATS_AUTO_RECALC")
_UNSET_BY_ZERO = (
    "ROW_FORMAT", "KEY_BLOCK_SIZE", "AVG_ROW_LENGTH", "MAX_ROWS", "MIN_ROWS", "STATS_SAMPLE_PAGES", "CHECKSUM",
    "DELAY_KEY_WRITE",
)  # fmt: skip


def filter_stored_options(options: Mapping[str, str]) -> dict[str, str]:
    """Return the table options that are stored: those for SHOW CREATE TABLE, and the uninterpreted ENGINE_ATTRIBUTE."""
    attribute = {name: value for name, value in options.items() if name == "ENGINE_ATTRIBUTE" and value}
    return attribute | {
        name: value.upper()
        for name, value in options.items()
        if value.upper() != "DEFAULT" and (name in _SWITCHES or (name in _UNSET_BY_ZERO and value != "0"))
    }


def build_table_like(source: Table, database: str, name: str, catalog: Catalog) -> Table:
    """Copy the definition of `source` for CREATE TABLE ... LIKE. As in MySQL, drop foreign keys and rename checks."""
    source = with_disabled_keys(source, False)
    return replace(
        with_current_keys(with_histograms(source, {}).with_new_storage(catalog.next_table_id)),
        database=database,
        name=check_identifier(name),
        foreign_keys=(),
        checks=tuple(replace(c, name=f"{name}_chk_{n}") for n, c in enumerate(source.checks_by_name, 1)),
        temporary=False,
        auto_increment=1,
        create_time_us=time.time_ns() // 1000,
    )

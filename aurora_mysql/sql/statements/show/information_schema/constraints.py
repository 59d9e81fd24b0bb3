"""KEY_COLUMN_USAGE, TABLE_CONSTRAINTS, REFERENTIAL_CONSTRAINTS, CHECK_CONSTRAINTS."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.model import FUNCTIONAL_PREFIX, ForeignKey, Table
from aurora_mysql.catalog.shown_attributes import get_written_check
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.statements.ddl.foreign_keys import find_parent_index
from aurora_mysql.sql.statements.show.create_statements import escape_expression
from aurora_mysql.sql.statements.show.expression_text import expression_text
from aurora_mysql.sql.statements.show.scan import Scan
from aurora_mysql.sql.statements.show.system_table_builders import INFORMATION_SCHEMA, INT, LONGTEXT, UBIGINT
from aurora_mysql.util.memoize import attribute_cache


@INFORMATION_SCHEMA.table("key_column_usage", [
    "CONSTRAINT_CATALOG", "CONSTRAINT_SCHEMA", "CONSTRAINT_NAME", "TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME",
    "COLUMN_NAME", ("ORDINAL_POSITION", INT), ("POSITION_IN_UNIQUE_CONSTRAINT", UBIGINT), "REFERENCED_TABLE_SCHEMA",
    "REFERENCED_TABLE_NAME", "REFERENCED_COLUMN_NAME",
], is_filtered=True)  # fmt: skip
def _key_column_usage(scan: Scan) -> list[Row]:
    rows: list[Row] = []
    for t in scan.list_tables():
        column_privileges = scan.visibility.column_privileges(t.database, t.name)
        keys: list[tuple[str, Sequence[str], ForeignKey | None]]
        keys = [(index.name, index.columns, None) for index in t.indexes if index.declared_unique]
        keys += [(fk.name, fk.columns, fk) for fk in t.foreign_keys]
        for key, columns, fk in keys:
            for n, column in enumerate(columns, 1):
                if column_privileges(column) and not column.startswith(FUNCTIONAL_PREFIX):
                    parent = (None,) * 4 if fk is None else (n, fk.ref_database, fk.ref_table, fk.ref_columns[n - 1])
                    rows.append(("def", t.database, key, "def", t.database, t.name, column, n, *parent))
    return rows


@INFORMATION_SCHEMA.table("table_constraints", [
    "CONSTRAINT_CATALOG", "CONSTRAINT_SCHEMA", "CONSTRAINT_NAME", "TABLE_SCHEMA", "TABLE_NAME", "CONSTRAINT_TYPE",
    "ENFORCED",
], is_filtered=True)  # fmt: skip
def _table_constraints(scan: Scan) -> list[Row]:
    rows: list[Row] = []
    for t in scan.list_tables():
        entries = [
            (i.name, "PRIMARY KEY" if i.name == "PRIMARY" else "UNIQUE", "YES") for i in t.indexes if i.declared_unique
        ]
        entries += [(fk.name, "FOREIGN KEY", "YES") for fk in t.foreign_keys]
        entries += [(c.name, "CHECK", "YES" if c.enforced else "NO") for c in t.checks_by_name]
        rows += [("def", t.database, name, t.database, t.name, kind, enforced) for name, kind, enforced in entries]
    return rows


@INFORMATION_SCHEMA.table("referential_constraints", [
    "CONSTRAINT_CATALOG", "CONSTRAINT_SCHEMA", "CONSTRAINT_NAME", "UNIQUE_CONSTRAINT_CATALOG",
    "UNIQUE_CONSTRAINT_SCHEMA", "UNIQUE_CONSTRAINT_NAME", "MATCH_OPTION", "UPDATE_RULE", "DELETE_RULE", "TABLE_NAME",
    "REFERENCED_TABLE_NAME",
], is_filtered=True)  # fmt: skip
def _referential_constraints(scan: Scan) -> list[Row]:
    rows: list[Row] = []
    for t in scan.list_tables():
        for fk in t.foreign_keys:
            parent = scan.catalog.table(fk.ref_database, fk.ref_table)
            index = None if parent is None else find_parent_index(parent, fk.ref_columns)
            key = index.name if index is not None and index.unique else None
            rows.append(
                ("def", t.database, fk.name, "def", fk.ref_database, key, "NONE", fk.on_update, fk.on_delete, t.name,
                 fk.ref_table)
            )  # fmt: skip
    return rows


@INFORMATION_SCHEMA.table("check_constraints", [
    "CONSTRAINT_CATALOG", "CONSTRAINT_SCHEMA", "CONSTRAINT_NAME", ("CHECK_CLAUSE", LONGTEXT),
], is_filtered=True)  # fmt: skip
def _checks(scan: Scan) -> list[Row]:
    return [row for table in scan.list_tables() if table.checks for row in _list_checks(table)]


@attribute_cache
def _list_checks(table: Table) -> list[Row]:
    return [
        ("def", table.database, check.name, escape_expression(expression_text(get_written_check(table, check))))
        for check in table.checks_by_name
    ]

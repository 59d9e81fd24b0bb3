"""The information_schema tables that describe schema objects: SCHEMATA, TABLES, COLUMNS, VIEWS and others."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cache

from aurora_mysql.catalog.collations.charsets import CHARSETS
from aurora_mysql.catalog.histograms import read_histograms
from aurora_mysql.catalog.model import FUNCTIONAL_PREFIX, Column, ColumnType, Table
from aurora_mysql.catalog.partitions import Partitioning
from aurora_mysql.catalog.shown_attributes import has_disabled_keys
from aurora_mysql.catalog.type_names import INTEGER_DIGITS
from aurora_mysql.catalog.values.converters import TEXT_BYTES
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.services import InstanceServices, SystemTables
from aurora_mysql.sql.parse.ddl.printer import type_text
from aurora_mysql.sql.statements.dml.view_definition import is_updatable
from aurora_mysql.sql.statements.show.create_statements import (
    column_key,
    create_options_text,
    default_text,
    escape_expression,
    extra_text,
    key_expression_text,
    partition_values_text,
)
from aurora_mysql.sql.statements.show.expression_text import expression_text
from aurora_mysql.sql.statements.show.scan import SYSTEM_DATABASES, Scan
from aurora_mysql.sql.statements.show.system_table_builders import (
    BIGINT,
    DATETIME,
    INFORMATION_SCHEMA,
    INT,
    LONGTEXT,
    UBIGINT,
    text,
    to_datetime,
)
from aurora_mysql.sql.statements.show.table_sizes import estimate_cardinality, estimate_size, refresh_statistics
from aurora_mysql.sql.statements.show.view_text import view_columns, view_text
from aurora_mysql.util.memoize import attribute_cache

ALL_PRIVILEGES = "select,insert,update,references"
#: The position of PRIVILEGES in COLUMNS.
_PRIVILEGES_AT = 18


@INFORMATION_SCHEMA.table("schemata", [
    "CATALOG_NAME", "SCHEMA_NAME", "DEFAULT_CHARACTER_SET_NAME", "DEFAULT_COLLATION_NAME", "SQL_PATH",
    "DEFAULT_ENCRYPTION",
])  # fmt: skip
def _schemata(scan: Scan) -> list[Row]:
    rows: list[Row] = []
    for name in scan.list_databases():
        if (database := scan.catalog.databases.get(name)) is not None:
            rows.append(("def", name, database.charset, database.collation, None, "NO"))
        elif name == "information_schema":
            rows.append(("def", name, "utf8mb3", "utf8mb3_general_ci", None, "NO"))
        else:
            rows.append(("def", name, "utf8mb4", "utf8mb4_0900_ai_ci", None, "NO"))
    return rows


def build_table_status(table: Table, services: InstanceServices) -> Row:
    """Return the columns ENGINE to TABLE_COMMENT of TABLES, which SHOW TABLE STATUS also has."""
    counter = services.engine.auto_increment.peek(table) if table.auto_increment_column is not None else None
    return table.engine, 10, "Dynamic", *estimate_size(services, table), 0, 0, 0, counter, *_describe_options(table)


@attribute_cache
def _describe_options(table: Table) -> Row:
    """Return the columns CREATE_TIME to TABLE_COMMENT of TABLES."""
    created = to_datetime(table.create_time_us // 1_000_000)
    return created, None, None, table.collation, None, create_options_text(table), table.comment


@INFORMATION_SCHEMA.table("tables", [
    "TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME", "TABLE_TYPE", "ENGINE", ("VERSION", INT), "ROW_FORMAT",
    ("TABLE_ROWS", UBIGINT), ("AVG_ROW_LENGTH", UBIGINT), ("DATA_LENGTH", UBIGINT), ("MAX_DATA_LENGTH", UBIGINT),
    ("INDEX_LENGTH", UBIGINT), ("DATA_FREE", UBIGINT), ("AUTO_INCREMENT", UBIGINT), ("CREATE_TIME", DATETIME),
    ("UPDATE_TIME", DATETIME), ("CHECK_TIME", DATETIME), "TABLE_COLLATION", ("CHECKSUM", BIGINT),
    ("CREATE_OPTIONS", text(256)), ("TABLE_COMMENT", text(2048)),
], is_filtered=True)  # fmt: skip
def _tables(scan: Scan) -> list[Row]:
    rows: list[Row] = []
    for table in scan.list_tables():
        rows.append(("def", table.database, table.name, "BASE TABLE", *build_table_status(table, scan.services)))
    rows += [("def", view.database, view.name, "VIEW", *[None] * 16, "VIEW") for view in scan.list_views()]
    for database in filter(scan.includes_database, scan.services.system_tables.by_database):
        kind = "SYSTEM VIEW" if database == "information_schema" else "BASE TABLE"
        for name in scan.services.system_tables.list_names(database):
            if scan.includes_table(database, name.lower()):
                rows.append(("def", database, name, kind, None, 10, None, *[0] * 6, *[None] * 6, "", ""))
    return rows


def _describe_partitions(partitioning: Partitioning | None) -> list[tuple[Row, str]]:
    """Return the columns PARTITION_NAME to PARTITION_DESCRIPTION and the comment of each (sub)partition."""
    if partitioning is None:
        return [((None,) * 9, "")]
    methods = partitioning.method, partitioning.sub_method or None
    expressions = partitioning.expression, partitioning.sub_expression or None
    described: list[tuple[Row, str]] = []
    for position, part in enumerate(partitioning.partitions, 1):
        rest = *methods, *expressions, partition_values_text(partitioning, part) or None
        if not partitioning.sub_method:
            described.append(((part.name, None, position, None, *rest), part.comment))
        for sub_position, sub in enumerate(partitioning.list_subpartitions(part), 1):
            described.append(((part.name, sub.name, position, sub_position, *rest), sub.comment))
    return described


@INFORMATION_SCHEMA.table("partitions", [
    "TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME", "PARTITION_NAME", "SUBPARTITION_NAME",
    ("PARTITION_ORDINAL_POSITION", INT), ("SUBPARTITION_ORDINAL_POSITION", INT), "PARTITION_METHOD",
    "SUBPARTITION_METHOD", "PARTITION_EXPRESSION", "SUBPARTITION_EXPRESSION", "PARTITION_DESCRIPTION",
    ("TABLE_ROWS", UBIGINT), ("AVG_ROW_LENGTH", UBIGINT), ("DATA_LENGTH", UBIGINT), ("MAX_DATA_LENGTH", UBIGINT),
    ("INDEX_LENGTH", UBIGINT), ("DATA_FREE", UBIGINT), ("CREATE_TIME", DATETIME), ("UPDATE_TIME", DATETIME),
    ("CHECK_TIME", DATETIME), ("CHECKSUM", UBIGINT), "PARTITION_COMMENT", "NODEGROUP", "TABLESPACE_NAME",
], is_filtered=True)  # fmt: skip
def _partitions(scan: Scan) -> list[Row]:
    """Return the rows of PARTITIONS. An unpartitioned table has one unnamed partition.

    Row counts are estimates that assume an even distribution across partitions.
    """
    result: list[Row] = []
    for table in scan.list_tables():
        parts = _describe_partitions(table.partitioning)
        rows, width, size = estimate_size(scan.services, table)
        for details, comment in parts:
            result.append(
                ("def", table.database, table.name, *details, rows // len(parts), width, size // len(parts), 0, 0, 0,
                 to_datetime(table.create_time_us // 1_000_000), None, None, None, comment,
                 "" if table.partitioning is None else "default", None)
            )  # fmt: skip
    return result


def type_dimensions(t: ColumnType) -> tuple[int | None, int | None, int | None, int | None, int | None]:
    """Return a type's character length, octet length, numeric precision, numeric scale and datetime precision."""
    if t.name in INTEGER_DIGITS:
        extra = 1 if t.name == "bigint" and t.unsigned else 0
        return None, None, INTEGER_DIGITS[t.name] + extra, 0, None
    if t.name == "decimal":
        return None, None, t.length if t.length is not None else 10, t.scale or 0, None
    if t.name in ("float", "double"):
        return None, None, t.length or (12 if t.name == "float" else 22), t.scale, None
    if t.name == "bit":
        return None, None, t.length or 1, None, None
    if t.name in ("datetime", "timestamp", "time"):
        return None, None, None, None, t.scale or 0
    width = CHARSETS[t.charset].max_bytes if t.charset in CHARSETS else 1
    if t.name in TEXT_BYTES:
        return TEXT_BYTES[t.name], TEXT_BYTES[t.name], None, None, None
    if t.name in ("char", "varchar", "binary", "varbinary"):
        length = t.length if t.length is not None else 1
    elif t.name in ("enum", "set"):
        length = max(map(len, t.values), default=0) if t.name == "enum" else len(",".join(t.values))
    else:
        return None, None, None, None, None
    return length, length * width, None, None, None


def _column_row(database: str, table: str, position: int, c: Column, key: str, privileges: str) -> Row:
    return (
        "def", database, table, c.name, position, default_text(c), "YES" if c.nullable else "NO", c.type.name,
        *type_dimensions(c.type), c.type.charset, c.type.collation, type_text(c.type), key, extra_text(c),
        privileges, c.comment, "" if c.generated is None else escape_expression(expression_text(c.generated)),
        c.type.srid,
    )  # fmt: skip


@attribute_cache
def _describe_columns(table: Table) -> list[Row]:
    return [
        _column_row(table.database, table.name, position, column, column_key(table, column), ALL_PRIVILEGES)
        for position, column in enumerate(table.user_columns, 1)
    ]


@INFORMATION_SCHEMA.table("columns", [
    "TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME", "COLUMN_NAME", ("ORDINAL_POSITION", UBIGINT),
    ("COLUMN_DEFAULT", LONGTEXT), ("IS_NULLABLE", text(3)), ("DATA_TYPE", LONGTEXT),
    ("CHARACTER_MAXIMUM_LENGTH", BIGINT), ("CHARACTER_OCTET_LENGTH", BIGINT), ("NUMERIC_PRECISION", UBIGINT),
    ("NUMERIC_SCALE", UBIGINT), ("DATETIME_PRECISION", UBIGINT), "CHARACTER_SET_NAME", "COLLATION_NAME",
    ("COLUMN_TYPE", LONGTEXT), ("COLUMN_KEY", text(3)), ("EXTRA", text(256)), ("PRIVILEGES", text(154)),
    ("COLUMN_COMMENT", LONGTEXT), ("GENERATION_EXPRESSION", LONGTEXT), ("SRS_ID", UBIGINT),
], is_filtered=True)  # fmt: skip
def column_rows(scan: Scan) -> list[Row]:
    rows: list[Row] = []
    for table in scan.list_tables():
        privileges_on = scan.visibility.column_privileges(table.database, table.name)
        for column, row in zip(table.user_columns, _describe_columns(table), strict=True):
            privileges = privileges_on(column.name)
            if privileges == ALL_PRIVILEGES:
                rows.append(row)
            elif privileges:
                rows.append((*row[:_PRIVILEGES_AT], privileges, *row[_PRIVILEGES_AT + 1 :]))
    for view in scan.list_views():
        privileges_on = scan.visibility.column_privileges(view.database, view.name)
        for position, column in enumerate(view_columns(view, scan.ctx, scan.services), 1):
            if privileges := privileges_on(column.name):
                rows.append(_column_row(view.database, view.name, position, column, "", privileges))
    for database in filter(scan.includes_database, SYSTEM_DATABASES):
        for name, columns in _system_table_columns(scan.services.system_tables, database).items():
            if scan.includes_table(database, name):
                rows += columns
    return rows


@cache
def _system_table_columns(tables: SystemTables, database: str) -> dict[str, list[Row]]:
    """Return the COLUMNS rows of a system database's tables, by table name."""
    rows: dict[str, list[Row]] = {}
    for name, relation in sorted(tables.by_database[database].items()):
        table_name = name.upper() if database == "information_schema" else name
        rows[table_name] = [
            _column_row(database, table_name, position, Column(column_name, kind), "", ALL_PRIVILEGES)
            for position, (column_name, kind) in enumerate(relation.columns, 1)
        ]
    return rows


#: MySQL reports this as the prefix length of a SPATIAL index.
_BOUNDING_BOX_BYTES = 32


def statistics_rows(table: Table, services: InstanceServices, may_see_column: Callable[[str], bool]) -> Iterator[Row]:
    """Yield NON_UNIQUE and the columns INDEX_NAME to EXPRESSION of STATISTICS for each visible key part."""
    for index in table.indexes:
        state = "disabled" if has_disabled_keys(table) and not index.declared_unique else ""
        for number, part in enumerate(index.parts, 1):
            column = table.column(part.column)
            functional = column is not None and column.name.startswith(FUNCTIONAL_PREFIX)
            if not functional and not may_see_column(part.column):
                continue
            order = None if index.kind == "FULLTEXT" else "D" if part.descending else "A"
            length = _BOUNDING_BOX_BYTES if index.kind == "SPATIAL" else part.length
            yield (
                0 if index.declared_unique else 1, index.name, number, None if functional else part.column, order,
                estimate_cardinality(services, table, index, number), length, None,
                "YES" if column is not None and column.nullable else "", index.shown_kind, state, index.comment,
                "YES" if index.visible else "NO",
                escape_expression(key_expression_text(column)) if functional and column is not None else None,
            )  # fmt: skip


@INFORMATION_SCHEMA.table("statistics", [
    "TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME", ("NON_UNIQUE", INT), "INDEX_SCHEMA", "INDEX_NAME",
    ("SEQ_IN_INDEX", UBIGINT), "COLUMN_NAME", "COLLATION", ("CARDINALITY", BIGINT), ("SUB_PART", BIGINT), "PACKED",
    "NULLABLE", "INDEX_TYPE", "COMMENT", ("INDEX_COMMENT", text(2048)), "IS_VISIBLE", ("EXPRESSION", LONGTEXT),
], is_filtered=True, refreshes={"cardinality": refresh_statistics})  # fmt: skip
def _statistics(scan: Scan) -> list[Row]:
    rows: list[Row] = []
    for table in scan.list_tables():
        may_see_column = scan.visibility.index_column_filter(table.database, table.name)
        for non_unique, *rest in statistics_rows(table, scan.services, may_see_column):
            rows.append(("def", table.database, table.name, non_unique, table.database, *rest))
    return rows


@INFORMATION_SCHEMA.table("column_statistics", [
    "SCHEMA_NAME", "TABLE_NAME", "COLUMN_NAME", ("HISTOGRAM", ColumnType("json")),
], is_filtered=True)  # fmt: skip
def _histograms(scan: Scan) -> list[Row]:
    return [
        (table.database, table.name, *histogram)
        for table in scan.list_tables()
        for histogram in sorted(read_histograms(table).items())
    ]


@INFORMATION_SCHEMA.table("views", [
    "TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME", ("VIEW_DEFINITION", LONGTEXT), "CHECK_OPTION", "IS_UPDATABLE",
    ("DEFINER", text(288)), "SECURITY_TYPE", "CHARACTER_SET_CLIENT", "COLLATION_CONNECTION",
], is_filtered=True)  # fmt: skip
def _views(scan: Scan) -> list[Row]:
    return [
        ("def", v.database, v.name,
         view_text(v, scan.ctx, scan.services, qualified=True)[0] if scan.visibility.can_see_view_definition(v) else "",
         v.check_option, "YES" if is_updatable(v, scan.ctx, scan.services) else "NO", v.definer, v.security, v.charset,
         v.collation)
        for v in scan.list_views()
    ]  # fmt: skip


INFORMATION_SCHEMA.add("files", [
    ("FILE_ID", BIGINT), "FILE_NAME", "FILE_TYPE", "TABLESPACE_NAME", "TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME",
    "LOGFILE_GROUP_NAME", ("LOGFILE_GROUP_NUMBER", BIGINT), "ENGINE", "FULLTEXT_KEYS", ("DELETED_ROWS", BIGINT),
    ("UPDATE_COUNT", BIGINT), ("FREE_EXTENTS", BIGINT), ("TOTAL_EXTENTS", BIGINT), ("EXTENT_SIZE", BIGINT),
    ("INITIAL_SIZE", BIGINT), ("MAXIMUM_SIZE", BIGINT), ("AUTOEXTEND_SIZE", BIGINT), ("CREATION_TIME", DATETIME),
    "STATUS", "EXTRA",
])  # fmt: skip

"""The information_schema tables that describe schema objects: SCHEMATA, TABLES, COLUMNS, VIEWS and others."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cache

from aurora_mysql.catalog.collations.charsets import CHARSETS
from aurora_mysql.catalog.histograms import read_histograms
from aurora_mysql.catalog.model import FUNCTIONAL_PREFIX, Catalog, Column, ColumnType, Table
from aurora_mysql.catalog.partitions import Partitioning
from aurora_mysql.catalog.shown_attributes import has_disabled_keys
from aurora_mysql.catalog.type_names import INTEGER_DIGITS
from aurora_mysql.catalog.values.converters import TEXT_BYTES
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.context.services import NO_FILTER, InstanceServices, ObjectFilter, SystemTable, SystemTables
from aurora_mysql.sql.context.session import SessionContext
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
from aurora_mysql.sql.statements.show.programs import event_rows, information_trigger_rows, parameter_rows, routine_rows
from aurora_mysql.sql.statements.show.system_table_builders import (
    bigint,
    columns_of,
    datetime_type,
    empty,
    integer,
    longtext,
    text,
    utc_datetime,
)
from aurora_mysql.sql.statements.show.table_sizes import TableSizes, refresh_cardinalities
from aurora_mysql.sql.statements.show.view_text import view_columns, view_text
from aurora_mysql.util.memoize import attribute_cache

SYSTEM_DATABASES = ("information_schema", "mysql", "performance_schema", "sys")
ALL_PRIVILEGES = "select,insert,update,references"
#: The position of PRIVILEGES in COLUMNS.
_PRIVILEGES_AT = 18


def database_names(ctx: SessionContext, services: InstanceServices) -> list[str]:
    """Return the sorted names of the databases that the user may see."""
    catalog = services.engine.catalog
    visibility = Visibility(catalog, ctx)
    names = {*catalog.databases, *SYSTEM_DATABASES}
    return sorted(n for n in names if visibility.can_see_database(n))


@attribute_cache
def group_tables(catalog: Catalog) -> dict[str, list[Table]]:
    """Return the tables of each database, with both in the order of their names."""
    by_database: dict[str, list[Table]] = {}
    for key in sorted(catalog.tables):
        by_database.setdefault(key[0], []).append(catalog.tables[key])
    return by_database


def _find_tables(catalog: Catalog, name_filter: ObjectFilter) -> list[list[Table]]:
    """Return the tables that may match a filter, in order, as lists whose tables have the same database."""
    if name_filter.tables is None:
        return [tables for name, tables in group_tables(catalog).items() if name_filter.may_match_database(name)]
    by_name = catalog.table_keys_by_name
    keys = [key for name in (*name_filter.tables, None) for key in by_name.get(name, ())]
    databases = set(filter(name_filter.may_match_database, {key[0] for key in keys}))
    return [[catalog.tables[key]] for key in sorted([key for key in keys if key[0] in databases])]


def visible_tables(
    ctx: SessionContext, services: InstanceServices, name_filter: ObjectFilter = NO_FILTER
) -> Iterator[Table]:
    catalog = services.engine.catalog
    visibility = Visibility(catalog, ctx)
    for tables in _find_tables(catalog, name_filter):
        sees_all = visibility.can_see_table(tables[0].database, "")
        yield from tables if sees_all else [one for one in tables if visibility.can_see_table(one.database, one.name)]


def _schemata(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    databases = services.engine.catalog.databases
    rows = []
    for name in database_names(ctx, services):
        database = databases.get(name)
        charset, collation = (database.charset, database.collation) if database else _system_charset(name)
        rows.append(("def", name, charset, collation, None, "NO"))
    return rows


def _system_charset(name: str) -> tuple[str, str]:
    return ("utf8mb3", "utf8mb3_general_ci") if name == "information_schema" else ("utf8mb4", "utf8mb4_0900_ai_ci")


def build_table_status(table: Table, sizes: TableSizes, services: InstanceServices) -> Row:
    """Return the columns ENGINE to TABLE_COMMENT of TABLES, which SHOW TABLE STATUS also has."""
    counter = services.engine.auto_increment.peek(table) if table.auto_increment_column is not None else None
    return table.engine, 10, "Dynamic", *sizes.estimate_size(table), 0, 0, 0, counter, *_describe_options(table)


@attribute_cache
def _describe_options(table: Table) -> Row:
    """Return the columns CREATE_TIME to TABLE_COMMENT of TABLES."""
    created = utc_datetime(table.create_time_us)
    return created, None, None, table.collation, None, create_options_text(table), table.comment


def _tables(ctx: SessionContext, services: InstanceServices, name_filter: ObjectFilter = NO_FILTER) -> list[Row]:
    engine = services.engine
    sizes = TableSizes(services)
    rows: list[Row] = []
    for table in visible_tables(ctx, services, name_filter):
        rows.append(("def", table.database, table.name, "BASE TABLE", *build_table_status(table, sizes, services)))
    visibility = Visibility(engine.catalog, ctx)
    for view in engine.catalog.views.values():
        if name_filter.may_match(view.database, view.name) and visibility.can_see_table(view.database, view.name):
            rows.append(("def", view.database, view.name, "VIEW", *[None] * 16, "VIEW"))
    for database in services.system_tables.by_database:
        if not name_filter.may_match_database(database) or not visibility.can_see_database(database):
            continue
        kind = "SYSTEM VIEW" if database == "information_schema" else "BASE TABLE"
        for name in services.system_tables.list_names(database):
            if name_filter.may_match(database, name) and visibility.can_see_table(database, name.lower()):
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


def _partitions(ctx: SessionContext, services: InstanceServices, name_filter: ObjectFilter = NO_FILTER) -> list[Row]:
    """Return the rows of PARTITIONS. An unpartitioned table has one unnamed partition.

    Row counts are estimates that assume an even distribution across partitions.
    """
    sizes = TableSizes(services)
    result: list[Row] = []
    for table in visible_tables(ctx, services, name_filter):
        parts = _describe_partitions(table.partitioning)
        rows, width, size = sizes.estimate_size(table)
        for details, comment in parts:
            result.append(
                ("def", table.database, table.name, *details, rows // len(parts), width, size // len(parts), 0, 0, 0,
                 utc_datetime(table.create_time_us), None, None, None, comment,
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


def _list_column_rows(table: Table, privileges_on: Callable[[str], str]) -> list[Row]:
    """Return the rows of COLUMNS for the columns of a table on which the session has a privilege."""
    return [
        row if privileges == ALL_PRIVILEGES else (*row[:_PRIVILEGES_AT], privileges, *row[_PRIVILEGES_AT + 1 :])
        for column, row in zip(table.user_columns, _describe_columns(table), strict=True)
        if (privileges := privileges_on(column.name))
    ]


def _columns(ctx: SessionContext, services: InstanceServices, name_filter: ObjectFilter = NO_FILTER) -> list[Row]:
    rows: list[Row] = []
    catalog = services.engine.catalog
    visibility = Visibility(catalog, ctx)
    for table in visible_tables(ctx, services, name_filter):
        rows += _list_column_rows(table, visibility.column_privileges(table.database, table.name))
    for view in catalog.views.values():
        if name_filter.may_match(view.database, view.name) and visibility.can_see_table(view.database, view.name):
            privileges_on = visibility.column_privileges(view.database, view.name)
            for position, column in enumerate(view_columns(view, ctx, services), 1):
                if privileges := privileges_on(column.name):
                    rows.append(_column_row(view.database, view.name, position, column, "", privileges))
    for database in SYSTEM_DATABASES:
        if name_filter.may_match_database(database) and visibility.can_see_database(database):
            sees_all = visibility.can_see_table(database, "")
            for name, columns in _system_table_columns(services.system_tables, database).items():
                if name_filter.may_match(database, name) and (sees_all or visibility.can_see_table(database, name)):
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


def statistics_rows(table: Table, sizes: TableSizes, may_see_column: Callable[[str], bool]) -> Iterator[Row]:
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
                sizes.estimate_cardinality(table, index, number), length, None,
                "YES" if column is not None and column.nullable else "", index.shown_kind, state, index.comment,
                "YES" if index.visible else "NO",
                escape_expression(key_expression_text(column)) if functional and column is not None else None,
            )  # fmt: skip


async def refresh_statistics(ctx: SessionContext, services: InstanceServices, name_filter: ObjectFilter) -> None:
    await refresh_cardinalities(ctx, services, visible_tables(ctx, services, name_filter))


def _statistics(ctx: SessionContext, services: InstanceServices, name_filter: ObjectFilter = NO_FILTER) -> list[Row]:
    rows: list[Row] = []
    visibility, sizes = Visibility(services.engine.catalog, ctx), TableSizes(services)
    for table in visible_tables(ctx, services, name_filter):
        may_see_column = visibility.index_column_filter(table.database, table.name)
        for non_unique, *rest in statistics_rows(table, sizes, may_see_column):
            rows.append(("def", table.database, table.name, non_unique, table.database, *rest))
    return rows


def _histograms(ctx: SessionContext, services: InstanceServices, name_filter: ObjectFilter = NO_FILTER) -> list[Row]:
    return [
        (table.database, table.name, *histogram)
        for table in visible_tables(ctx, services, name_filter)
        for histogram in sorted(read_histograms(table).items())
    ]


def _views(ctx: SessionContext, services: InstanceServices, name_filter: ObjectFilter = NO_FILTER) -> list[Row]:
    catalog = services.engine.catalog
    visibility = Visibility(catalog, ctx)
    return [
        ("def", v.database, v.name,
         view_text(v, ctx, services, qualified=True)[0] if visibility.can_see_view_definition(v) else "",
         v.check_option, "YES" if is_updatable(v, ctx, services) else "NO", v.definer, v.security, v.charset,
         v.collation)
        for v in catalog.views.values()
        if name_filter.may_match(v.database, v.name) and visibility.can_see_table(v.database, v.name)
    ]  # fmt: skip


RELATIONS: dict[str, SystemTable] = {
    "schemata": SystemTable(
        columns_of("CATALOG_NAME", "SCHEMA_NAME", "DEFAULT_CHARACTER_SET_NAME", "DEFAULT_COLLATION_NAME", "SQL_PATH",
                   "DEFAULT_ENCRYPTION"),
        _schemata,
    ),
    "tables": SystemTable(
        columns_of("TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME", "TABLE_TYPE", "ENGINE", ("VERSION", integer()),
                   "ROW_FORMAT", ("TABLE_ROWS", bigint()), ("AVG_ROW_LENGTH", bigint()), ("DATA_LENGTH", bigint()),
                   ("MAX_DATA_LENGTH", bigint()), ("INDEX_LENGTH", bigint()), ("DATA_FREE", bigint()),
                   ("AUTO_INCREMENT", bigint()), ("CREATE_TIME", datetime_type()), ("UPDATE_TIME", datetime_type()),
                   ("CHECK_TIME", datetime_type()), "TABLE_COLLATION", ("CHECKSUM", bigint(False)),
                   ("CREATE_OPTIONS", text(256)), ("TABLE_COMMENT", text(2048))),
        _tables,
        _tables,
    ),
    "columns": SystemTable(
        columns_of("TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME", "COLUMN_NAME", ("ORDINAL_POSITION", bigint()),
                   ("COLUMN_DEFAULT", longtext()), ("IS_NULLABLE", text(3)), ("DATA_TYPE", longtext()),
                   ("CHARACTER_MAXIMUM_LENGTH", bigint(False)), ("CHARACTER_OCTET_LENGTH", bigint(False)),
                   ("NUMERIC_PRECISION", bigint()), ("NUMERIC_SCALE", bigint()), ("DATETIME_PRECISION", bigint()),
                   "CHARACTER_SET_NAME", "COLLATION_NAME", ("COLUMN_TYPE", longtext()), ("COLUMN_KEY", text(3)),
                   ("EXTRA", text(256)), ("PRIVILEGES", text(154)), ("COLUMN_COMMENT", longtext()),
                   ("GENERATION_EXPRESSION", longtext()), ("SRS_ID", bigint())),
        _columns,
        _columns,
    ),
    "statistics": SystemTable(
        columns_of("TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME", ("NON_UNIQUE", integer()), "INDEX_SCHEMA",
                   "INDEX_NAME", ("SEQ_IN_INDEX", bigint()), "COLUMN_NAME", "COLLATION", ("CARDINALITY", bigint(False)),
                   ("SUB_PART", bigint(False)), "PACKED", "NULLABLE", "INDEX_TYPE", "COMMENT",
                   ("INDEX_COMMENT", text(2048)), "IS_VISIBLE", ("EXPRESSION", longtext())),
        _statistics,
        _statistics,
        {"cardinality": refresh_statistics},
    ),
    "views": SystemTable(
        columns_of("TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME", ("VIEW_DEFINITION", longtext()), "CHECK_OPTION",
                   "IS_UPDATABLE", ("DEFINER", text(288)), "SECURITY_TYPE", "CHARACTER_SET_CLIENT",
                   "COLLATION_CONNECTION"),
        _views,
        _views,
    ),
    "routines": SystemTable(
        columns_of(
        "SPECIFIC_NAME", "ROUTINE_CATALOG", "ROUTINE_SCHEMA", "ROUTINE_NAME", "ROUTINE_TYPE", "DATA_TYPE",
        ("CHARACTER_MAXIMUM_LENGTH", bigint(False)), ("CHARACTER_OCTET_LENGTH", bigint(False)),
        ("NUMERIC_PRECISION", integer()), ("NUMERIC_SCALE", integer()), ("DATETIME_PRECISION", integer()),
        "CHARACTER_SET_NAME", "COLLATION_NAME",
        "DTD_IDENTIFIER", "ROUTINE_BODY", ("ROUTINE_DEFINITION", longtext()), ("EXTERNAL_NAME", integer()),
        "EXTERNAL_LANGUAGE", "PARAMETER_STYLE", "IS_DETERMINISTIC", "SQL_DATA_ACCESS", "SQL_PATH", "SECURITY_TYPE",
        ("CREATED", datetime_type()), ("LAST_ALTERED", datetime_type()), "SQL_MODE", "ROUTINE_COMMENT", "DEFINER",
        "CHARACTER_SET_CLIENT", "COLLATION_CONNECTION", "DATABASE_COLLATION",
        ),
        routine_rows,
        routine_rows,
    ),
    "parameters": SystemTable(
        columns_of(
        "SPECIFIC_CATALOG", "SPECIFIC_SCHEMA", "SPECIFIC_NAME", ("ORDINAL_POSITION", bigint()), "PARAMETER_MODE",
        "PARAMETER_NAME", "DATA_TYPE", ("CHARACTER_MAXIMUM_LENGTH", bigint(False)),
        ("CHARACTER_OCTET_LENGTH", bigint(False)), ("NUMERIC_PRECISION", integer()), ("NUMERIC_SCALE", bigint(False)),
        ("DATETIME_PRECISION", integer()), "CHARACTER_SET_NAME", "COLLATION_NAME", "DTD_IDENTIFIER", "ROUTINE_TYPE",
        ),
        parameter_rows,
        parameter_rows,
    ),
    "triggers": SystemTable(
        columns_of(
        "TRIGGER_CATALOG", "TRIGGER_SCHEMA", "TRIGGER_NAME", "EVENT_MANIPULATION", "EVENT_OBJECT_CATALOG",
        "EVENT_OBJECT_SCHEMA", "EVENT_OBJECT_TABLE", ("ACTION_ORDER", integer()), "ACTION_CONDITION",
        ("ACTION_STATEMENT", longtext()), "ACTION_ORIENTATION", "ACTION_TIMING", "ACTION_REFERENCE_OLD_TABLE",
        "ACTION_REFERENCE_NEW_TABLE", "ACTION_REFERENCE_OLD_ROW", "ACTION_REFERENCE_NEW_ROW",
        ("CREATED", datetime_type(2)), "SQL_MODE", "DEFINER", "CHARACTER_SET_CLIENT", "COLLATION_CONNECTION",
        "DATABASE_COLLATION",
        ),
        information_trigger_rows,
        information_trigger_rows,
    ),
    "column_statistics": SystemTable(
        columns_of("SCHEMA_NAME", "TABLE_NAME", "COLUMN_NAME", ("HISTOGRAM", ColumnType("json"))),
        _histograms,
        _histograms,
    ),
    "events": SystemTable(
        columns_of(
        "EVENT_CATALOG", "EVENT_SCHEMA", "EVENT_NAME", "DEFINER", "TIME_ZONE", "EVENT_BODY",
        ("EVENT_DEFINITION", longtext()), "EVENT_TYPE", ("EXECUTE_AT", datetime_type()), "INTERVAL_VALUE",
        "INTERVAL_FIELD", "SQL_MODE", ("STARTS", datetime_type()), ("ENDS", datetime_type()), "STATUS", "ON_COMPLETION",
        ("CREATED", datetime_type()), ("LAST_ALTERED", datetime_type()), ("LAST_EXECUTED", datetime_type()),
        "EVENT_COMMENT", ("ORIGINATOR", integer()), "CHARACTER_SET_CLIENT", "COLLATION_CONNECTION",
        "DATABASE_COLLATION",
        ),
        event_rows,
    ),
    "files": empty(
        ("FILE_ID", bigint(False)), "FILE_NAME", "FILE_TYPE", "TABLESPACE_NAME", "TABLE_CATALOG", "TABLE_SCHEMA",
        "TABLE_NAME", "LOGFILE_GROUP_NAME", ("LOGFILE_GROUP_NUMBER", bigint(False)), "ENGINE", "FULLTEXT_KEYS",
        ("DELETED_ROWS", bigint(False)), ("UPDATE_COUNT", bigint(False)), ("FREE_EXTENTS", bigint(False)),
        ("TOTAL_EXTENTS", bigint(False)), ("EXTENT_SIZE", bigint(False)), ("INITIAL_SIZE", bigint(False)),
        ("MAXIMUM_SIZE", bigint(False)), ("AUTOEXTEND_SIZE", bigint(False)), ("CREATION_TIME", datetime_type()),
        "STATUS", "EXTRA",
    ),
    "partitions": SystemTable(
        columns_of(
            "TABLE_CATALOG", "TABLE_SCHEMA", "TABLE_NAME", "PARTITION_NAME", "SUBPARTITION_NAME",
            ("PARTITION_ORDINAL_POSITION", integer()), ("SUBPARTITION_ORDINAL_POSITION", integer()), "PARTITION_METHOD",
            "SUBPARTITION_METHOD", "PARTITION_EXPRESSION", "SUBPARTITION_EXPRESSION", "PARTITION_DESCRIPTION",
            ("TABLE_ROWS", bigint()), ("AVG_ROW_LENGTH", bigint()), ("DATA_LENGTH", bigint()),
            ("MAX_DATA_LENGTH", bigint()), ("INDEX_LENGTH", bigint()), ("DATA_FREE", bigint()),
            ("CREATE_TIME", datetime_type()), ("UPDATE_TIME", datetime_type()), ("CHECK_TIME", datetime_type()),
            ("CHECKSUM", bigint()), "PARTITION_COMMENT", "NODEGROUP", "TABLESPACE_NAME",
        ),
        _partitions,
        _partitions,
    ),
}  # fmt: skip

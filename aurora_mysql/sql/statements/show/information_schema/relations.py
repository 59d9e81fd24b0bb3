"""The registry of all system tables, which planners reach through `InstanceServices.system_tables`."""

from __future__ import annotations

from dataclasses import replace

from aurora_mysql.catalog.engine_versions import MYSQL_80, MYSQL_84
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.visibility import check_can_see_sessions
from aurora_mysql.sql.context.services import InstanceServices, SystemTable, SystemTables
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.keywords import word_set

# Importing these modules adds their tables to the system databases.
from aurora_mysql.sql.statements.show import programs  # noqa: F401
from aurora_mysql.sql.statements.show.information_schema import (  # noqa: F401
    aurora,
    constraints,
    digests,
    grants,
    innodb,
    instance,
    language,
    load,
    locks,
    objects,
    spatial,
    status,
    sys_views,
    system,
    time_zones,
    usage,
)
from aurora_mysql.sql.statements.show.system_table_builders import (
    INFORMATION_SCHEMA,
    MYSQL,
    MYSQL_OF_84,
    PERFORMANCE_SCHEMA,
    PERFORMANCE_SCHEMA_OF_84,
    SYS,
)

#: See `SystemTables.catalog_tables`.
_CATALOG_NAMES = word_set("""
    check_constraints column_statistics columns events files key_column_usage parameters partitions
    referential_constraints routines schemata statistics table_constraints tables triggers views
""")
#: These columns of information_schema are case-sensitive in MySQL, except in the tables of privileges.
_BINARY_COLUMNS = word_set("""
    CATALOG_NAME SCHEMA_NAME TABLE_CATALOG TABLE_SCHEMA TABLE_NAME TABLE_TYPE ROW_FORMAT CONSTRAINT_CATALOG
    CONSTRAINT_SCHEMA CONSTRAINT_TYPE ENFORCED CHECK_CLAUSE COLUMN_DEFAULT DATA_TYPE COLUMN_TYPE COLUMN_KEY
    COLUMN_COMMENT GENERATION_EXPRESSION INDEX_SCHEMA INDEX_TYPE INDEX_COMMENT EXPRESSION REFERENCED_TABLE_SCHEMA
    REFERENCED_TABLE_NAME UNIQUE_CONSTRAINT_SCHEMA UPDATE_RULE DELETE_RULE VIEW_SCHEMA VIEW_NAME VIEW_DEFINITION
    CHECK_OPTION IS_UPDATABLE DEFINER SECURITY_TYPE SPECIFIC_SCHEMA PARAMETER_MODE DTD_IDENTIFIER ROUTINE_SCHEMA
    ROUTINE_TYPE ROUTINE_DEFINITION ROUTINE_COMMENT SQL_DATA_ACCESS TRIGGER_SCHEMA EVENT_MANIPULATION
    EVENT_OBJECT_SCHEMA EVENT_OBJECT_TABLE ACTION_STATEMENT ACTION_TIMING EVENT_SCHEMA EVENT_DEFINITION EVENT_COMMENT
    PARTITION_EXPRESSION PARTITION_DESCRIPTION PARTITION_COMMENT
""")
#: See `SystemTable.name_columns`. MySQL includes the names of a table's parts, which queries combine with its own.
_NAME_COLUMNS = word_set("""
    CATALOG_NAME SCHEMA_NAME TABLE_CATALOG TABLE_SCHEMA TABLE_NAME CONSTRAINT_CATALOG CONSTRAINT_SCHEMA CONSTRAINT_NAME
    COLUMN_NAME INDEX_SCHEMA INDEX_NAME REFERENCED_TABLE_SCHEMA REFERENCED_TABLE_NAME REFERENCED_COLUMN_NAME
    UNIQUE_CONSTRAINT_CATALOG UNIQUE_CONSTRAINT_SCHEMA UNIQUE_CONSTRAINT_NAME VIEW_CATALOG VIEW_SCHEMA VIEW_NAME
    SPECIFIC_CATALOG SPECIFIC_SCHEMA ROUTINE_CATALOG ROUTINE_SCHEMA TRIGGER_CATALOG TRIGGER_SCHEMA EVENT_OBJECT_CATALOG
    EVENT_OBJECT_SCHEMA EVENT_OBJECT_TABLE EVENT_CATALOG EVENT_SCHEMA PARTITION_NAME SUBPARTITION_NAME
""")


def _finish(name: str, relation: SystemTable) -> SystemTable:
    """Give a table of information_schema its collations, or the privilege check of InnoDB's tables."""

    def read_checked(ctx: SessionContext, services: InstanceServices) -> list[Row]:
        check_can_see_sessions(services.engine.catalog, ctx)
        return relation.rows(ctx, services)

    if name.startswith("innodb_"):
        return SystemTable(relation.columns, read_checked)
    if name.endswith("_privileges"):
        return relation
    columns = [
        (column, replace(kind, collation="utf8mb3_bin") if column in _BINARY_COLUMNS else kind)
        for column, kind in relation.columns
    ]
    return replace(relation, columns=columns, name_columns=_NAME_COLUMNS)


_BY_DATABASE = {
    "information_schema": {name: _finish(name, relation) for name, relation in INFORMATION_SCHEMA.tables.items()},
    "performance_schema": PERFORMANCE_SCHEMA.tables,
    "mysql": MYSQL.tables,
    "sys": SYS.tables,
}
_CHANGED_IN_84 = {
    "performance_schema": PERFORMANCE_SCHEMA.tables | PERFORMANCE_SCHEMA_OF_84.tables,
    "mysql": MYSQL.tables | MYSQL_OF_84.tables,
}
_CATALOG_TABLES = {name: _BY_DATABASE["information_schema"][name] for name in _CATALOG_NAMES}
SYSTEM_TABLES = {
    MYSQL_80: SystemTables(_BY_DATABASE, _CATALOG_TABLES),
    MYSQL_84: SystemTables(_BY_DATABASE | _CHANGED_IN_84, _CATALOG_TABLES),
}

"""The registry of all system tables, which planners reach through `InstanceServices.system_tables`."""

from __future__ import annotations

from dataclasses import replace

from aurora_mysql.catalog.engine_versions import MYSQL_80, MYSQL_84
from aurora_mysql.sql.context.services import SystemTable, SystemTables
from aurora_mysql.sql.parse.tokens.keywords import word_set
from aurora_mysql.sql.statements.show.information_schema import (
    aurora,
    constraints,
    empty,
    grants,
    gtids,
    innodb,
    innodb_metrics,
    instance,
    language,
    load,
    objects,
    spatial,
    stages,
    system,
    usage,
)
from aurora_mysql.sql.statements.show.system_table_builders import require_process_privilege

_INFORMATION_SCHEMA = {
    **objects.RELATIONS,
    **constraints.RELATIONS,
    **instance.RELATIONS,
    **grants.RELATIONS,
    **aurora.RELATIONS,
    **language.RELATIONS,
    **load.RELATIONS,
    **spatial.RELATIONS,
}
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
    if name.startswith("innodb_"):
        return require_process_privilege(relation)
    if name.endswith("_privileges"):
        return relation
    columns = [
        (column, replace(kind, collation="utf8mb3_bin") if column in _BINARY_COLUMNS else kind)
        for column, kind in relation.columns
    ]
    return replace(relation, columns=columns, name_columns=_NAME_COLUMNS)


_BY_DATABASE: dict[str, dict[str, SystemTable]] = {
    "information_schema": {
        name: _finish(name, relation)
        for name, relation in empty.add_missing_tables(
            "information_schema",
            _INFORMATION_SCHEMA,
            innodb.ROW_SOURCES | innodb_metrics.ROW_SOURCES | usage.ROW_SOURCES,
        ).items()
    },
    "performance_schema": empty.add_missing_tables("performance_schema", system.PERFORMANCE_SCHEMA, stages.ROW_SOURCES),
    "mysql": system.MYSQL | aurora.MYSQL,
    "sys": system.SYS,
}
_CHANGED_IN_84 = {
    "performance_schema": _BY_DATABASE["performance_schema"] | empty.PERFORMANCE_SCHEMA_OF_84,
    "mysql": _BY_DATABASE["mysql"] | gtids.MYSQL,
}
_CATALOG_TABLES = {name: _BY_DATABASE["information_schema"][name] for name in objects.RELATIONS | constraints.RELATIONS}
SYSTEM_TABLES = {
    MYSQL_80: SystemTables(_BY_DATABASE, _CATALOG_TABLES),
    MYSQL_84: SystemTables(_BY_DATABASE | _CHANGED_IN_84, _CATALOG_TABLES),
}

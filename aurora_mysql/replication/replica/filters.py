"""These functions decide which databases and tables are replicated."""

from __future__ import annotations

from collections.abc import Iterable

from aurora_mysql.replication.replica.messages import TableName
from aurora_mysql.sql.context.replica_control import Filters
from aurora_mysql.sql.statements.ddl.plan import SYSTEM_SCHEMAS
from aurora_mysql.sql.udf.like import matches_exactly

_ACCOUNT_TABLE = ("mysql", "user")


def rewrite_database(filters: Filters, database: str) -> str:
    return next((new for old, new in filters.rewrite_db if old == database), database)


def includes_table(filters: Filters, table: TableName) -> bool:
    """Return whether a table is replicated. Our system schemas have no stored tables, so the source's never are."""
    return (
        table[0] not in SYSTEM_SCHEMAS
        and _passes_database_rules(filters, table[0])
        and _passes_table_rules(filters, table)
    )


def includes_accounts(filters: Filters) -> bool:
    return _passes_database_rules(filters, _ACCOUNT_TABLE[0]) and _passes_table_rules(filters, _ACCOUNT_TABLE)


def _passes_database_rules(filters: Filters, database: str) -> bool:
    return database in filters.do_db if filters.do_db else database not in filters.ignore_db


def _passes_table_rules(filters: Filters, table: TableName) -> bool:
    """Return whether the rules include a table. An empty table name stands for the database and its programs."""
    name = ".".join(table)
    if name in filters.do_table or name in filters.ignore_table:
        return name in filters.do_table
    if _matches_any(filters.wild_do_table, name):
        return True
    if _matches_any(filters.wild_ignore_table, name):
        return False
    if not table[1] and any(listed.startswith(name) for listed in filters.do_table):
        return True
    return not filters.do_table and not filters.wild_do_table


def _matches_any(patterns: Iterable[str], name: str) -> bool:
    return any(matches_exactly(pattern, name) for pattern in patterns)

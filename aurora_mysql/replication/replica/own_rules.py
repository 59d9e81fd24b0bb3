"""Decides which of a table's constraints and generated columns the replica must apply itself.

A definition that the source shares is not evaluated again, because its result may depend on the settings of the session
that wrote the row. A source other than a cluster doesn't name its definitions, so the replica evaluates all that can't
depend on the session's time zone.
"""

from __future__ import annotations

from typing import NamedTuple

from aurora_mysql.binlog.source_rules import (
    fingerprint_check,
    fingerprint_column,
    fingerprint_key,
    fingerprint_postgresql_type,
)
from aurora_mysql.catalog.model import Catalog, Column, ForeignKey, Table
from aurora_mysql.sql.builtins import select_names
from aurora_mysql.sql.parse.ddl.stored_expressions import analyze_expression, referenced_columns

_TIME_ZONE_FUNCTIONS = select_names(lambda function: function.reads_time_zone)


class OwnExpressions(NamedTuple):
    """The replica evaluates the checks with these names, and the generated columns at these positions."""

    checks: frozenset[str]
    generated: frozenset[int]


def find_own_expressions(table: Table, fingerprints: frozenset[bytes] | None) -> OwnExpressions:
    generated = {at: column.generated for at, column in enumerate(table.columns) if column.generated}
    if fingerprints is None:
        return OwnExpressions(
            frozenset(check.name for check in table.checks_by_name if not _uses_time_zone(table, check.expression)),
            frozenset(at for at, expression in generated.items() if not _uses_time_zone(table, expression)),
        )
    changed = {column.name.lower() for column in table.columns if fingerprint_column(column) not in fingerprints}
    for at, expression in generated.items():
        if changed & referenced_columns(expression):
            changed.add(table.columns[at].name.lower())
    checks = frozenset(
        check.name
        for check in table.checks_by_name
        if fingerprint_check(check.expression) not in fingerprints or changed & referenced_columns(check.expression)
    )
    return OwnExpressions(checks, frozenset(at for at in generated if table.columns[at].name.lower() in changed))


def _uses_time_zone(table: Table, expression: str) -> bool:
    if any(call.name in _TIME_ZONE_FUNCTIONS for call in analyze_expression(expression).calls):
        return True
    return any(
        column.type.name == "timestamp" or (column.generated is not None and _uses_time_zone(table, column.generated))
        for column in filter(None, map(table.column, referenced_columns(expression)))
    )


def find_own_types(table: Table, catalog: Catalog, fingerprints: frozenset[bytes] | None) -> dict[int, Column]:
    """Return, by position, the columns with a PostgreSQL type that the source is known to lack."""
    if fingerprints is None:
        return {}
    return {
        at: column
        for at, column in enumerate(table.columns)
        if column.postgresql and fingerprint_postgresql_type(table, column, catalog) not in fingerprints
    }


def is_own_key(child: Table, key: ForeignKey, fingerprints: frozenset[bytes] | None) -> bool:
    """Return whether the source is known to lack a foreign key."""
    return fingerprints is not None and fingerprint_key(child, key) not in fingerprints

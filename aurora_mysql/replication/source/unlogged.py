"""Recognize the commits whose effect a follower of the binary log doesn't get, or gets only in part.

Such a commit stores its description in the log's state table, where a blue/green deployment finds it.
"""

from __future__ import annotations

import itertools
import time
from collections.abc import Iterator

from aurora_mysql.catalog.model import INTERNAL_DATABASE, Catalog
from aurora_mysql.redo.record import Commit, Row
from aurora_mysql.replication.source.layout import pack_state_row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.util.display import format_time

SKIPPED, POSTGRESQL_DEFINITIONS, ACCOUNTS = "skipped", "postgresql", "accounts"
#: By kind, the key of the state table's row that describes the last such commit.
UNLOGGED_ROWS = {SKIPPED: 4, POSTGRESQL_DEFINITIONS: 5, ACCOUNTS: 6}
_MAX_NAMES = 3


def list_unlogged_rows(commit: Commit, ctx: SessionContext, catalog: Catalog) -> list[Row]:
    """Return the row that records the commit as unlogged, or nothing if a follower gets all of it."""
    kind = _classify(commit, ctx)
    if kind is None or not (names := list(itertools.islice(_list_names(commit, catalog), _MAX_NAMES))):
        return []
    time_us = time.time_ns() // 1000
    text = f"{', '.join(dict.fromkeys(names))} at {format_time(time_us / 1e6)}.{time_us % 1_000_000:06d} UTC"
    return [pack_state_row(UNLOGGED_ROWS[kind], (text.encode(errors="replace").decode(),))]


def _classify(commit: Commit, ctx: SessionContext) -> str | None:
    if not ctx.variables.get("sql_log_bin", True):
        return SKIPPED
    if commit.schema is None:
        return None
    delta, is_postgresql = commit.schema.delta, ctx.private_catalog is not None
    if delta.objects or (is_postgresql and not ctx.ddl.text.startswith("TRUNCATE")):
        return POSTGRESQL_DEFINITIONS
    # The log has only MySQL's hash of a password. The manager's resets, which have no connection, reach both clusters.
    has_password = "IDENTIFIED" in ctx.ddl.text.upper() or "PASSWORD" in ctx.ddl.text.upper()
    return ACCOUNTS if delta.users and ctx.connection_id and has_password else None


def _list_names(commit: Commit, catalog: Catalog) -> Iterator[str]:
    if commit.schema is not None:
        delta = commit.schema.delta
        yield from (f"{kind.lower()} {identity}" for _, kind, identity in delta.objects)
        yield from (f"database {name}" for name in delta.databases)
        named = (*delta.tables, *delta.views, *delta.routines, *delta.triggers, *delta.events)
        yield from (f"{key[0]}.{key[-1]}" for key in named if key[0] != INTERNAL_DATABASE)
        yield from (f"account {key[0]}" for key in (*delta.users, *delta.grants))
    for change in commit.changes:
        if (table := catalog.tables_by_id.get(change.table_id)) is not None and table.database in catalog.databases:
            yield f"{table.database}.{table.name}"

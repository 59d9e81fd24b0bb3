"""System tables that describe the instance: engines, character sets, processes and plugins."""

from __future__ import annotations

import time

from aurora_mysql.catalog.collations.charsets import CHARSETS, COLLATIONS
from aurora_mysql.catalog.engine_versions import MYSQL_84
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.visibility import can_see_sessions
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.statements.show.information_schema.locks import list_waiting_states
from aurora_mysql.sql.statements.show.scan import Scan
from aurora_mysql.sql.statements.show.system_table_builders import (
    INFORMATION_SCHEMA,
    INT,
    LONGTEXT,
    PERFORMANCE_SCHEMA,
    UBIGINT,
    Heading,
    text,
)


def process_rows(scan: Scan) -> list[Row]:
    """Return (id, user, host, db, command, time_s, state, info) for each session that the user may see."""
    sees_all = can_see_sessions(scan.catalog, scan.ctx)
    now, waiting = time.time(), list_waiting_states(scan.services.engine)
    rows: list[Row] = []
    for session in scan.services.processes:
        if not sees_all and session.user.user != scan.ctx.user.user:
            continue
        seconds = max(int(now - session.activity.command_started_s), 0)
        rows.append(
            (session.connection_id, session.client.login_user or session.user.user, session.client.login_host,
             session.database or None, session.activity.command, seconds,
             waiting.get(session.session_id, session.activity.state), session.shown_info)
        )  # fmt: skip
    return rows


@INFORMATION_SCHEMA.table("engines", ["ENGINE", "SUPPORT", ("COMMENT", text(80)), "TRANSACTIONS", "XA", "SAVEPOINTS"])
def engine_rows(scan: Scan) -> list[Row]:
    return [("InnoDB", "DEFAULT", "Supports transactions, row-level locking, and foreign keys", "YES", "YES", "YES")]


@INFORMATION_SCHEMA.table("character_sets", [
    "CHARACTER_SET_NAME", "DEFAULT_COLLATE_NAME", ("DESCRIPTION", text(2048)), ("MAXLEN", INT),
])  # fmt: skip
def _character_sets(scan: Scan) -> list[Row]:
    return [(c.name, c.default_collation, c.description, c.max_bytes) for c in CHARSETS.values()]


@INFORMATION_SCHEMA.table("collations", [
    "COLLATION_NAME", "CHARACTER_SET_NAME", ("ID", UBIGINT), "IS_DEFAULT", "IS_COMPILED", ("SORTLEN", INT),
    "PAD_ATTRIBUTE",
])  # fmt: skip
def collation_rows(scan: Scan) -> list[Row]:
    return [
        (c.name, c.charset, c.id, "Yes" if CHARSETS[c.charset].default_collation == c.name else "", "Yes", c.sortlen,
         c.pad)
        for c in COLLATIONS.values()
    ]  # fmt: skip


@INFORMATION_SCHEMA.table("collation_character_set_applicability", ["COLLATION_NAME", "CHARACTER_SET_NAME"])
def _applicability(scan: Scan) -> list[Row]:
    return [(c.name, c.charset) for c in COLLATIONS.values()]


def list_plugins(services: InstanceServices) -> list[tuple[str, str]]:
    """Return the name and type of each plugin."""
    return [*((name, "AUTHENTICATION") for name in services.auth_plugins), ("InnoDB", "STORAGE ENGINE")]


@INFORMATION_SCHEMA.table("plugins", [
    "PLUGIN_NAME", "PLUGIN_VERSION", "PLUGIN_STATUS", "PLUGIN_TYPE", "PLUGIN_TYPE_VERSION", "PLUGIN_LIBRARY",
    "PLUGIN_LIBRARY_VERSION", "PLUGIN_AUTHOR", ("PLUGIN_DESCRIPTION", LONGTEXT), "PLUGIN_LICENSE", "LOAD_OPTION",
])  # fmt: skip
def _plugins(scan: Scan) -> list[Row]:
    return [
        (name, "1.0", "ACTIVE", kind, "80045.0", None, None, "Oracle Corporation", "", "GPL", "FORCE")
        for name, kind in list_plugins(scan.services)
    ]


_PROCESS_COLUMNS: list[Heading] = [
    ("ID", UBIGINT), "USER", ("HOST", text(261)), "DB", "COMMAND", ("TIME", INT), "STATE", ("INFO", LONGTEXT),
]  # fmt: skip


@INFORMATION_SCHEMA.table("processlist", _PROCESS_COLUMNS)
@PERFORMANCE_SCHEMA.table("processlist", _PROCESS_COLUMNS)
def _read_processlist(scan: Scan) -> list[Row]:
    if scan.catalog.engine_version >= MYSQL_84:
        scan.services.count_deprecated_use("i_s_processlist")
    return process_rows(scan)

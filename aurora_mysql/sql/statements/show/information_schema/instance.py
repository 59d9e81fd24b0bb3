"""System tables that describe the instance: engines, character sets, processes, plugins and InnoDB tables."""

from __future__ import annotations

import time

from aurora_mysql.catalog.collations.charsets import CHARSETS, COLLATIONS
from aurora_mysql.catalog.engine_versions import MYSQL_84
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.visibility import can_see_sessions
from aurora_mysql.sql.context.services import InstanceServices, SystemTable
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.show.information_schema.locks import INNODB_TRX, list_waiting_states
from aurora_mysql.sql.statements.show.system_table_builders import bigint, columns_of, integer, longtext, text


def process_rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    """Return (id, user, host, db, command, time_s, state, info) for each session that the user may see."""
    sees_all = can_see_sessions(services.engine.catalog, ctx)
    now, waiting = time.time(), list_waiting_states(services.engine)
    rows: list[Row] = []
    for session in services.processes:
        if not sees_all and session.user.user != ctx.user.user:
            continue
        seconds = max(int(now - session.activity.command_started_s), 0)
        rows.append(
            (session.connection_id, session.client.login_user or session.user.user, session.client.login_host,
             session.database or None, session.activity.command, seconds,
             waiting.get(session.session_id, session.activity.state), session.shown_info)
        )  # fmt: skip
    return rows


def engine_rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [("InnoDB", "DEFAULT", "Supports transactions, row-level locking, and foreign keys", "YES", "YES", "YES")]


def _character_sets(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [(c.name, c.default_collation, c.description, c.max_bytes) for c in CHARSETS.values()]


def collation_rows(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (c.name, c.charset, c.id, "Yes" if CHARSETS[c.charset].default_collation == c.name else "", "Yes", c.sortlen,
         c.pad)
        for c in COLLATIONS.values()
    ]  # fmt: skip


def _applicability(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [(c.name, c.charset) for c in COLLATIONS.values()]


def list_plugins(services: InstanceServices) -> list[tuple[str, str]]:
    """Return the name and type of each plugin."""
    return [*((name, "AUTHENTICATION") for name in services.auth_plugins), ("InnoDB", "STORAGE ENGINE")]


def _plugins(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (name, "1.0", "ACTIVE", kind, "80045.0", None, None, "Oracle Corporation", "", "GPL", "FORCE")
        for name, kind in list_plugins(services)
    ]


def _read_processlist(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    if services.engine_version >= MYSQL_84:
        services.count_deprecated_use("i_s_processlist")
    return process_rows(ctx, services)


RELATIONS: dict[str, SystemTable] = {
    "engines": SystemTable(
        columns_of("ENGINE", "SUPPORT", ("COMMENT", text(80)), "TRANSACTIONS", "XA", "SAVEPOINTS"), engine_rows
    ),
    "character_sets": SystemTable(
        columns_of("CHARACTER_SET_NAME", "DEFAULT_COLLATE_NAME", ("DESCRIPTION", text(2048)), ("MAXLEN", integer())),
        _character_sets,
    ),
    "collations": SystemTable(
        columns_of("COLLATION_NAME", "CHARACTER_SET_NAME", ("ID", bigint()), "IS_DEFAULT", "IS_COMPILED",
                   ("SORTLEN", integer()), "PAD_ATTRIBUTE"),
        collation_rows,
    ),
    "collation_character_set_applicability": SystemTable(
        columns_of("COLLATION_NAME", "CHARACTER_SET_NAME"), _applicability
    ),
    "processlist": SystemTable(
        columns_of(("ID", bigint()), "USER", ("HOST", text(261)), "DB", "COMMAND", ("TIME", integer()), "STATE",
                   ("INFO", longtext())),
        _read_processlist,
    ),
    "plugins": SystemTable(
        columns_of("PLUGIN_NAME", "PLUGIN_VERSION", "PLUGIN_STATUS", "PLUGIN_TYPE", "PLUGIN_TYPE_VERSION",
                   "PLUGIN_LIBRARY", "PLUGIN_LIBRARY_VERSION", "PLUGIN_AUTHOR", ("PLUGIN_DESCRIPTION", longtext()),
                   "PLUGIN_LICENSE", "LOAD_OPTION"),
        _plugins,
    ),
    "innodb_trx": INNODB_TRX,
}  # fmt: skip

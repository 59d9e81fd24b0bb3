"""Handle a source on Aurora or RDS, where no account can set variables, and the service writes to the binary log."""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Iterable, Sequence

from aurora_mysql.errors import ER
from aurora_mysql.migration.checks import list_global_privileges
from aurora_mysql.migration.client import Client, MigrationError, StatementError, quote_name, quote_text
from aurora_mysql.migration.following import Position, read_position
from aurora_mysql.migration.inventory import SYSTEM_DATABASES, list_objects
from aurora_mysql.migration.state import Selection
from aurora_mysql.migration.write_guard import is_read_only

SERVICE_USERS = ("rdsadmin", "rdsrepladmin", "rdsrepladmin_priv_checks_user", "rdsproxyadmin", "rdswriteforwarduser")
#: If the source stays writable, its log must have no write for this long.
QUIET_S = 1
_MAX_EVENTS = 100_000
_STILL_WRITTEN = "the source is still being written"
_TABLE_MAP = re.compile(r"table_id: \d+ \((.*)\)", re.S)
#: The service logs its heartbeats as statements, whatever binlog_format is.
_HARMLESS_QUERY = re.compile(
    r"(use `(?:[^`]|``)*`; )?(SET STATEMENT \S+ FOR )?"
    r"(BEGIN$|COMMIT$|FLUSH |(INSERT INTO|REPLACE INTO|DELETE FROM|UPDATE) `?mysql`?\.`?rds_)",
    re.I,
)
#: The accounts to which read_only doesn't apply, whether or not their roles are active.
_EXEMPT_USERS = """
    WITH RECURSIVE exempt (user, host) AS (
        SELECT user, host FROM mysql.global_grants WHERE priv = 'CONNECTION_ADMIN'
        UNION SELECT user, host FROM mysql.user WHERE super_priv = 'Y'
        UNION SELECT to_user, to_host FROM mysql.role_edges JOIN exempt ON from_user = user AND from_host = host
    ) SELECT user FROM exempt"""


def _list_own_privileges(source: Client) -> set[str]:
    return list_global_privileges(grant for (grant,) in source.run("SHOW GRANTS"))


def is_rds(source: Client) -> bool:
    """Return True for Aurora and RDS. A server that was restored from their dump can have rdsadmin too."""
    if source.fetch_value("SELECT @@basedir").startswith("/rdsdbbin"):
        return True
    if _list_own_privileges(source) & {"SUPER", "SYSTEM_VARIABLES_ADMIN", "ALL PRIVILEGES"}:
        return False
    return bool(source.run("SELECT 1 FROM mysql.user WHERE user = 'rdsadmin' AND host = 'localhost'"))


def read_retention_hours(source: Client) -> int:
    """Return how long the service keeps the binary log, or 0 if that isn't set or the account may not ask."""
    try:
        rows = source.run("CALL mysql.rds_show_configuration()")
    except StatementError as error:
        if error.errno not in (ER.PROCACCESS_DENIED_ERROR, ER.SP_DOES_NOT_EXIST):
            raise
        return 0
    return next((int(row[1]) for row in rows if row[0] == "binlog retention hours" and row[1].isdigit()), 0)


def require_event_privileges(source: Client, running_events: int) -> None:
    """Raise MigrationError if read_only would keep the cutover from disabling the source's events."""
    if running_events and is_read_only(source) and "CONNECTION_ADMIN" not in _list_own_privileges(source):
        raise MigrationError(
            "the source's account can't disable events while read_only is on: "
            "grant it rds_superuser_role as a default role, or stop the writes yourself and pass --keep-writable"
        )


def find_write(events: Iterable[Sequence[str]], databases: Collection[str]) -> str | None:
    """Describe the first row of SHOW BINLOG EVENTS that may change `databases`, or any database if there are none."""
    for _, _, kind, _, _, text in events:
        if kind == "Table_map" and (match := _TABLE_MAP.match(text)):
            listed = match[1].startswith(tuple(f"{name}." for name in databases or SYSTEM_DATABASES))
            if listed == bool(databases):
                return f"table {match[1]} has changed"
        elif kind in ("Query", "Query_compressed", "Execute_load_query") and not _HARMLESS_QUERY.match(text):
            return "it has logged a statement"  # the text may have a password hash
    return None


class WriteCheck:
    """Verifies that the operator has stopped the source's writes, which the cutover can't do itself."""

    def __init__(self, source: Client, selection: Selection, *, keeps_writable: bool) -> None:
        self._selection, self._keeps_writable = selection, keeps_writable
        self._own_session = source.fetch_value("SELECT CONNECTION_ID()")

    def require_no_writers(self, source: Client) -> None:
        """Raise MigrationError unless read_only stops every connected client, or the operator has waived that."""
        if self._keeps_writable:
            return
        if not is_read_only(source):
            raise MigrationError(
                "Aurora and RDS don't let the cutover make the source read-only. Set read_only to 1 in its parameter "
                "group, stop the applications that have rds_superuser_role, and run the command again. "
                "Or stop all writes yourself, and pass --keep-writable"
            )
        if "PROCESS" not in _list_own_privileges(source):
            raise MigrationError("the source's account can't see who is connected: grant it PROCESS ON *.*")
        if sessions := self._list_exempt_sessions(source):
            raise MigrationError(
                f"read_only doesn't stop these sessions on the source: {', '.join(sessions)}. Stop their applications, "
                "end what remains with CALL mysql.rds_kill(ID), and run the command again"
            )

    def _list_exempt_sessions(self, source: Client) -> list[str]:
        if source.is_mariadb:  # RDS gives no customer READ_ONLY ADMIN
            return []
        exempt = {user for (user,) in source.run(_EXEMPT_USERS)}.difference(SERVICE_USERS)
        rows = source.run(
            "SELECT id, user, host FROM information_schema.processlist "
            f"WHERE id NOT IN (CONNECTION_ID(), {int(self._own_session)}) AND command NOT LIKE 'Binlog Dump%'"
        )
        return [f"{user} from {host} (ID {number})" for number, user, host in rows if user in exempt]

    def require_no_writes(self, source: Client, position: Position) -> None:
        """Raise MigrationError if there is a write after `position`, or if a session may still commit one."""
        self.require_no_writers(source)
        if self._keeps_writable:
            time.sleep(QUIET_S)
        self._wait_for_transactions(source)
        if read_position(source) == position:
            return
        for name, *_ in source.run("SHOW BINARY LOGS"):
            if Position(name, position.offset).order < position.order:
                continue
            start = f" FROM {position.offset}" if name == position.file else ""
            events = source.run(f"SHOW BINLOG EVENTS IN {quote_text(name)}{start} LIMIT {_MAX_EVENTS}")
            write = find_write(events, self._selection.databases)
            if write or len(events) == _MAX_EVENTS:
                reason = write or "its log grows too fast to check"
                raise MigrationError(f"{_STILL_WRITTEN}: {reason}. Stop its applications, and run the command again")

    def _wait_for_transactions(self, source: Client) -> None:
        """Wait for uncommitted writes, which the log doesn't show yet. They block a read lock on their tables."""
        rows = list_objects(source, self._selection, "tables", "table_schema", "table_name, table_type")
        locks = [f"{quote_name(database, name)} READ" for database, name, kind in rows if kind != "VIEW"]
        if not locks:
            return
        try:
            source.run(f"LOCK TABLES {', '.join(locks)}")
        except StatementError as error:
            if error.errno != ER.LOCK_WAIT_TIMEOUT:
                raise
            raise MigrationError(
                f"{_STILL_WRITTEN}: a transaction is open. End it, and run the command again"
            ) from error
        source.run("UNLOCK TABLES")

"""Make one server follow another, and wait for it."""

from __future__ import annotations

import json
import re
import secrets
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from aurora_mysql.migration.client import (
    Client,
    MigrationError,
    Server,
    quote_list,
    quote_name,
    quote_text,
)
from aurora_mysql.migration.inventory import SYSTEM_DATABASES
from aurora_mysql.migration.state import Selection

CLEAR_FILTER = (
    "CHANGE REPLICATION FILTER REPLICATE_WILD_DO_TABLE = (), REPLICATE_WILD_IGNORE_TABLE = (), "
    "REPLICATE_IGNORE_TABLE = ()"
)
_POLL_S = 0.01
_RECONNECT_S = 2


@dataclass(frozen=True, slots=True)
class Position:
    """A position in a binary log. `gtids` is None if the server doesn't use GTIDs."""

    file: str
    offset: int
    gtids: str | None = None

    @property
    def order(self) -> tuple[int, int]:
        return int(self.file.rpartition(".")[2] or 0), self.offset


def read_log_status(client: Client) -> dict[str, str]:
    return client.fetch_record("SHOW BINARY LOG STATUS" if client.has_84_syntax else "SHOW MASTER STATUS")


def read_position(client: Client) -> Position:
    status = read_log_status(client)
    if not status:
        raise MigrationError(f"the binary log of {client.server.label} is off")
    if client.is_mariadb:
        gtids = client.fetch_value("SELECT @@gtid_binlog_pos") or None
    else:
        gtids = status["Executed_Gtid_Set"] if client.fetch_value("SELECT @@gtid_mode") == "ON" else None
    return Position(status["File"], int(status["Position"]), gtids)


def read_replica_status(client: Client) -> dict[str, str]:
    """Return SHOW REPLICA STATUS with MySQL's column names. It is empty if the server has no source."""
    status = client.fetch_record("SHOW REPLICA STATUS")
    status = {name.replace("Master", "Source").replace("Slave", "Replica"): value for name, value in status.items()}
    if status.get("Last_SQL_Error", "").startswith("Coordinator stopped"):  # only MySQL's workers know the cause
        cause = "SELECT MAX(last_error_message) FROM performance_schema.replication_applier_status_by_worker"
        status["Last_SQL_Error"] = client.fetch_value(cause) or status["Last_SQL_Error"]
    return status


def find_failure(status: dict[str, str]) -> str | None:
    """Return the reason if replication has stopped."""
    if not status:
        return "replication is not configured"
    if "No" in (status["Replica_IO_Running"], status["Replica_SQL_Running"]):
        return status["Last_SQL_Error"] or status["Last_IO_Error"] or "replication is stopped: run START REPLICA"
    return None


def _poll_status(replica: Client, timeout_s: float) -> Iterator[dict[str, str]]:
    """Yield the status of a connected replica repeatedly. Raise MigrationError if it stops or the time is over."""
    deadline_s = time.monotonic() + timeout_s
    while True:
        status = read_replica_status(replica)
        if failure := find_failure(status):
            raise MigrationError(f"{replica.server.label} is not following: {failure}")
        if status["Replica_IO_Running"] == "Yes":
            yield status
        if time.monotonic() > deadline_s:
            reason = status["Last_IO_Error"] or "see `aurora-mysql migrate status`"
            raise MigrationError(f"{replica.server.label} has not caught up in time: {reason}")
        time.sleep(_POLL_S)


def wait_until_connected(replica: Client, timeout_s: float) -> None:
    next(_poll_status(replica, timeout_s))


def wait_for_position(replica: Client, position: Position, timeout_s: float) -> None:
    for status in _poll_status(replica, timeout_s):
        if Position(status["Relay_Source_Log_File"], int(status["Exec_Source_Log_Pos"])).order >= position.order:
            return


def catch_up(origin: Client, replica: Client, timeout_s: float) -> None:
    """Wait until `replica` is close behind. The second round applies what was written during the first."""
    for _ in range(2):
        wait_for_position(replica, read_position(origin), timeout_s)


def change_source(replica: Client, source: Server, position: Position) -> None:
    """Point `replica` at `source`. With GTIDs, the replica must already know which ones it has."""
    options: dict[str, str | int] = {"HOST": source.host, "PORT": source.port, "USER": source.user}
    options.update(PASSWORD=source.password, CONNECT_RETRY=_RECONNECT_S, SSL=int(source.ssl_mode != "disabled"))
    if source.ssl_ca:
        material = json.dumps({"ssl_ca": Path(source.ssl_ca).read_text()})
        replica.run(f"CALL mysql.rds_import_binlog_ssl_material({quote_text(material)})")
        options.update(SSL_VERIFY_SERVER_CERT=int(source.ssl_mode == "verify-identity"))
    if position.gtids is None:
        options.update(LOG_FILE=position.file, LOG_POS=position.offset)
    else:
        options.update(AUTO_POSITION=1)
    prefix = "MASTER" if replica.is_mariadb else "SOURCE"
    clauses = ", ".join(
        f"{prefix}_{name} = {quote_text(value) if isinstance(value, str) else value}" for name, value in options.items()
    )
    if replica.is_mariadb:
        replica.run(f"CHANGE MASTER TO {clauses}, MASTER_USE_GTID = no")
    else:
        replica.run(f"CHANGE REPLICATION SOURCE TO {clauses}, SOURCE_RETRY_COUNT = 86400, GET_SOURCE_PUBLIC_KEY = 1")


def _build_filter(selection: Selection, ignored: Iterable[str]) -> str:
    def list_patterns(databases: Iterable[str]) -> str:
        return quote_list(re.sub(r"[\\%_]", r"\\\g<0>", name) + ".%" for name in databases)

    excluded = ", ".join(quote_name(*name.split(".", 1)) for name in selection.excluded)
    return (
        f"CHANGE REPLICATION FILTER REPLICATE_WILD_DO_TABLE = {list_patterns(selection.databases)}, "
        f"REPLICATE_WILD_IGNORE_TABLE = {list_patterns([*SYSTEM_DATABASES, *ignored])}, "
        f"REPLICATE_IGNORE_TABLE = ({excluded})"
    )


def stop_following(replica: Client) -> None:
    replica.run("STOP REPLICA")
    replica.run("RESET REPLICA ALL")


def start_following(
    cluster: Client, source: Client, selection: Selection, position: Position, other_databases: Iterable[str]
) -> None:
    """Replicate the selection from `position`, but nothing into the cluster's `other_databases`."""
    # A replica skips the events that have its own server id, and 1 is every server's default.
    if cluster.fetch_value("SELECT @@server_id") in ("1", source.fetch_value("SELECT @@server_id")):
        cluster.run(f"SET PERSIST server_id = {2**30 + secrets.randbelow(2**30)}")
    if position.gtids is not None:
        cluster.run(f"SET GLOBAL gtid_purged = {quote_text(position.gtids)}")
    change_source(cluster, source.server if source.uses_tls else replace(source.server, ssl_mode="disabled"), position)
    cluster.run(_build_filter(selection, other_databases))
    cluster.run("START REPLICA")

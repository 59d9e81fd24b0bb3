"""Make one server replicate from another. Either can be a cluster, MySQL or MariaDB."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from pymysql.cursors import DictCursor

from tests.support.cluster import PASSWORD, Cluster, wait_for
from tests.support.source_servers import SourceServer

Server = Cluster | SourceServer


def _is_kind(server: Server, kind: str) -> bool:
    return isinstance(server, SourceServer) and server.kind == kind


def read_log_position(source: Server) -> tuple[str, int]:
    has_old_name = _is_kind(source, "mysql") or _is_kind(source, "mariadb") or isinstance(source, Cluster)
    return source.query("SHOW MASTER STATUS" if has_old_name else "SHOW BINARY LOG STATUS")[0][:2]


def start_replication(source: Server, replica: Server, *, auto_position: bool = False) -> None:
    """Start replication at the source's current position or, with `auto_position`, at its first missing GTID."""
    if isinstance(source, Cluster):
        # MariaDB's replica has no caching_sha2_password.
        source.query(f"CREATE USER IF NOT EXISTS replicator IDENTIFIED WITH mysql_native_password BY '{PASSWORD}'")
        source.query("GRANT REPLICATION SLAVE ON *.* TO replicator")
        user = "replicator" if _is_kind(replica, "mariadb") else "admin"
        options = {"PORT": source.endpoints["cluster"][1], "USER": user, "PASSWORD": PASSWORD}
    else:
        options = {"PORT": source.port, "USER": source.user, "PASSWORD": source.password}
    options |= {"HOST": "127.0.0.1", "CONNECT_RETRY": 1}
    if auto_position:
        options["AUTO_POSITION"] = 1
    else:
        options["LOG_FILE"], options["LOG_POS"] = read_log_position(source)
    if _is_kind(replica, "mariadb"):
        replica.query("CHANGE MASTER TO " + ", ".join(f"MASTER_{name} = {value!r}" for name, value in options.items()))
    else:
        assignments = ", ".join(f"SOURCE_{name} = {value!r}" for name, value in options.items())
        replica.query(f"CHANGE REPLICATION SOURCE TO {assignments}, GET_SOURCE_PUBLIC_KEY = 1")
    replica.query("START REPLICA")


@contextmanager
def replicate(source: Server, replica: Server) -> Iterator[None]:
    start_replication(source, replica)
    try:
        yield
    finally:
        replica.query("STOP REPLICA")
        replica.query("RESET REPLICA ALL")


def read_running_status(replica: Server) -> dict[str, Any]:
    """Return SHOW REPLICA STATUS with MySQL's column names. Raise AssertionError if an error stopped replication."""
    with replica.connect() as connection, connection.cursor(DictCursor) as cursor:
        cursor.execute("SHOW REPLICA STATUS")
        row = cursor.fetchone() or {}
    status = {name.replace("Master", "Source").replace("Slave", "Replica"): value for name, value in row.items()}
    for thread in ("IO", "SQL"):
        if status.get(f"Replica_{thread}_Running") == "No":
            assert not status[f"Last_{thread}_Errno"], status[f"Last_{thread}_Error"]
    return status


def wait_until_applied(source: Server, replica: Server, timeout_s: float = 60) -> None:
    target = read_log_position(source)

    def is_applied() -> bool:
        status = read_running_status(replica)
        return (status["Relay_Source_Log_File"], status["Exec_Source_Log_Pos"]) >= target

    wait_for(is_applied, timeout_s, f"the replica to reach {target}")

"""The Aurora-specific system tables that drivers query: the status of the instances, regions and deployments."""

from __future__ import annotations

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.cluster_view import ReplicaStatus
from aurora_mysql.sql.statements.show.scan import Scan
from aurora_mysql.sql.statements.show.system_table_builders import (
    DATETIME_US,
    DOUBLE,
    INFORMATION_SCHEMA,
    INT,
    MYSQL,
    UBIGINT,
    text,
    to_datetime,
)
from aurora_mysql.util.lsn import Lsn


@INFORMATION_SCHEMA.table("replica_host_status", [
    ("SERVER_ID", text(100)), ("SESSION_ID", text(100)), ("IS_CURRENT", ColumnType("tinyint")), ("CPU", DOUBLE),
    ("REPLICA_LAG_IN_MILLISECONDS", DOUBLE), ("LAST_UPDATE_TIMESTAMP", DATETIME_US),
    ("OLDEST_READ_VIEW_TRX_ID", UBIGINT), ("OLDEST_READ_VIEW_LSN", UBIGINT),
])  # fmt: skip
@MYSQL.table("ro_replica_status", [
    ("Server_id", text(100)), ("Session_id", text(100)), ("Is_current", ColumnType("tinyint")), ("Cpu", DOUBLE),
    ("Replica_lag_in_msec", DOUBLE), ("Last_update_timestamp", DATETIME_US), ("Oldest_read_view_trx_id", UBIGINT),
    ("Oldest_read_view_lsn", UBIGINT),
])  # fmt: skip
def _replica_host_status(scan: Scan) -> list[Row]:
    rows = []
    for status in scan.services.cluster.replica_host_status():
        updated = to_datetime(status.last_update_us / 1e6, scan.ctx.settings.tzinfo)
        view = _describe_oldest_view(status)
        rows.append((status.server_id, status.session_id, 1, status.cpu_percent, status.lag_ms, updated, *view))
    return rows


def _describe_oldest_view(status: ReplicaStatus) -> tuple[Lsn | None, Lsn | None]:
    """Return OLDEST_READ_VIEW_TRX_ID and _LSN. The only id of a transaction that all instances know is its LSN."""
    return status.oldest_view_lsn or None, status.oldest_view_lsn or None


@INFORMATION_SCHEMA.table("aurora_global_db_status", [
    ("AWS_REGION", text(100)), ("HIGHEST_LSN_WRITTEN", UBIGINT), ("DURABILITY_LAG_IN_MILLISECONDS", DOUBLE),
    ("RPO_LAG_IN_MILLISECONDS", DOUBLE), ("LAST_LAG_CALCULATION_TIMESTAMP", DATETIME_US),
    ("OLDEST_READ_VIEW_TRX_ID", UBIGINT),
])  # fmt: skip
def _region_status(scan: Scan) -> list[Row]:
    """Return one row per region. As in Aurora, the writer's region has lag -1."""
    rows: list[Row] = []
    for region in scan.services.cluster.list_regions():
        oldest_lsn = min(filter(None, (status.oldest_view_lsn for status, _ in region.instances)), default=None)
        lag_ms = -1.0 if region.is_primary else region.lag_ms
        measured = to_datetime(region.measured_us / 1e6, scan.ctx.settings.tzinfo)
        rows.append((region.name, region.lsn, lag_ms, lag_ms, measured, oldest_lsn))
    return rows


@INFORMATION_SCHEMA.table("aurora_global_db_instance_status", [
    ("SERVER_ID", text(100)), ("SESSION_ID", text(100)), ("AWS_REGION", text(100)), ("DURABLE_LSN", UBIGINT),
    ("HIGHEST_LSN_RCVD", UBIGINT), ("OLDEST_READ_VIEW_TRX_ID", UBIGINT), ("OLDEST_READ_VIEW_LSN", UBIGINT),
    ("VISIBILITY_LAG_IN_MSEC", DOUBLE),
])  # fmt: skip
def _instance_status(scan: Scan) -> list[Row]:
    return [
        (status.server_id, status.session_id, region.name, region.lsn, lsn, *_describe_oldest_view(status),
         max(status.lag_ms, region.lag_ms or 0.0))
        for region in scan.services.cluster.list_regions()
        for status, lsn in region.instances
    ]  # fmt: skip


@MYSQL.table("rds_topology", [
    ("id", text(100)), ("endpoint", text(255)), ("port", INT), ("role", text(100)), ("status", text(100)),
    ("version", text(10)),
])  # fmt: skip
def _rds_topology(scan: Scan) -> list[Row]:
    return [tuple(row) for row in scan.services.deployment_rows]

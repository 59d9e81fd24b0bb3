"""The Aurora-specific system tables that drivers query: the status of the instances, regions and deployments."""

from __future__ import annotations

import datetime as dt

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.cluster_view import ReplicaStatus
from aurora_mysql.sql.context.services import InstanceServices, SystemTable
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.show.system_table_builders import bigint, columns_of, datetime_type, double, text
from aurora_mysql.util.lsn import Lsn


def _replica_host_status(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    zone = ctx.settings.tzinfo
    rows = []
    for status in services.cluster.replica_host_status():
        updated = dt.datetime.fromtimestamp(status.last_update_us / 1e6, zone).replace(tzinfo=None)
        view = _describe_oldest_view(status)
        rows.append((status.server_id, status.session_id, 1, status.cpu_percent, status.lag_ms, updated, *view))
    return rows


def _describe_oldest_view(status: ReplicaStatus) -> tuple[Lsn | None, Lsn | None]:
    """Return OLDEST_READ_VIEW_TRX_ID and _LSN. The only id of a transaction that all instances know is its LSN."""
    return status.oldest_view_lsn or None, status.oldest_view_lsn or None


def _region_status(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    """Return one row per region, from its least lagging instance. As in Aurora, the writer's region has lag -1."""
    rows: dict[str, Row] = {}
    instances = services.cluster.regional_status()
    for db in sorted(instances, key=lambda db: db.status.lag_ms):
        views = (other.status.oldest_view_lsn for other in instances if other.region == db.region)
        oldest_lsn = min(filter(None, views), default=None)
        lag_ms = db.status.lag_ms or -1.0
        measured = dt.datetime.fromtimestamp(db.status.last_update_us / 1e6, ctx.settings.tzinfo).replace(tzinfo=None)
        rows.setdefault(db.region, (db.region, db.lsn, lag_ms, lag_ms, measured, oldest_lsn))
    return list(rows.values())


def _instance_status(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    return [
        (db.status.server_id, db.status.session_id, db.region, db.lsn, db.lsn, *_describe_oldest_view(db.status),
         db.status.lag_ms)
        for db in services.cluster.regional_status()
    ]  # fmt: skip


RELATIONS: dict[str, SystemTable] = {
    "replica_host_status": SystemTable(
        columns_of(("SERVER_ID", text(100)), ("SESSION_ID", text(100)), ("IS_CURRENT", ColumnType("tinyint")),
                   ("CPU", double()), ("REPLICA_LAG_IN_MILLISECONDS", double()),
                   ("LAST_UPDATE_TIMESTAMP", datetime_type(6)), ("OLDEST_READ_VIEW_TRX_ID", bigint()),
                   ("OLDEST_READ_VIEW_LSN", bigint())),
        _replica_host_status,
    ),
    "aurora_global_db_status": SystemTable(columns_of(
        ("AWS_REGION", text(100)), ("HIGHEST_LSN_WRITTEN", bigint()), ("DURABILITY_LAG_IN_MILLISECONDS", double()),
        ("RPO_LAG_IN_MILLISECONDS", double()), ("LAST_LAG_CALCULATION_TIMESTAMP", datetime_type(6)),
        ("OLDEST_READ_VIEW_TRX_ID", bigint())), _region_status,
    ),
    "aurora_global_db_instance_status": SystemTable(columns_of(
        ("SERVER_ID", text(100)), ("SESSION_ID", text(100)), ("AWS_REGION", text(100)), ("DURABLE_LSN", bigint()),
        ("HIGHEST_LSN_RCVD", bigint()), ("OLDEST_READ_VIEW_TRX_ID", bigint()), ("OLDEST_READ_VIEW_LSN", bigint()),
        ("VISIBILITY_LAG_IN_MSEC", double())), _instance_status,
    ),
}  # fmt: skip
MYSQL: dict[str, SystemTable] = {
    "rds_topology": SystemTable(
        columns_of(("id", text(100)), ("endpoint", text(255)), ("port", ColumnType("int")), ("role", text(100)),
                   ("status", text(100)), ("version", text(10))),
        lambda ctx, services: [tuple(row) for row in services.deployment_rows],
    ),
    "ro_replica_status": SystemTable(
        columns_of(("Server_id", text(100)), ("Session_id", text(100)), ("Is_current", ColumnType("tinyint")),
                   ("Cpu", double()), ("Replica_lag_in_msec", double()), ("Last_update_timestamp", datetime_type(6)),
                   ("Oldest_read_view_trx_id", bigint()), ("Oldest_read_view_lsn", bigint())),
        _replica_host_status,
    ),
}  # fmt: skip

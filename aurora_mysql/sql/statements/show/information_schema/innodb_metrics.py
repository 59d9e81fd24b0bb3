"""information_schema.INNODB_METRICS: those of MySQL's default counters that this server measures."""

from __future__ import annotations

import time

from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.services import InstanceServices, Rows
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.statements.show.information_schema.status import status_rows
from aurora_mysql.sql.statements.show.system_table_builders import utc_datetime

#: The name, subsystem and type of each metric that repeats a status variable, and the variable.
_FROM_STATUS = (
    ("lock_deadlocks", "lock", "counter", "Innodb_deadlocks"),
    ("lock_threads_waiting", "lock", "value", "Innodb_row_lock_current_waits"),
    ("lock_row_lock_current_waits", "lock", "status_counter", "Innodb_row_lock_current_waits"),
    ("lock_row_lock_time", "lock", "status_counter", "Innodb_row_lock_time"),
    ("lock_row_lock_time_max", "lock", "value", "Innodb_row_lock_time_max"),
    ("lock_row_lock_waits", "lock", "status_counter", "Innodb_row_lock_waits"),
    ("lock_row_lock_time_avg", "lock", "value", "Innodb_row_lock_time_avg"),
    ("buffer_pool_reads", "buffer", "status_counter", "Innodb_buffer_pool_reads"),
    ("buffer_pool_read_requests", "buffer", "status_counter", "Innodb_buffer_pool_read_requests"),
    ("buffer_pool_pages_total", "buffer", "value", "Innodb_buffer_pool_pages_total"),
    ("buffer_pool_pages_data", "buffer", "value", "Innodb_buffer_pool_pages_data"),
    ("buffer_pool_bytes_data", "buffer", "value", "Innodb_buffer_pool_bytes_data"),
    ("buffer_pool_pages_free", "buffer", "value", "Innodb_buffer_pool_pages_free"),
    ("innodb_page_size", "server", "value", "Innodb_page_size"),
    ("dml_inserts", "dml", "status_counter", "Innodb_rows_inserted"),
    ("dml_deletes", "dml", "status_counter", "Innodb_rows_deleted"),
    ("dml_updates", "dml", "status_counter", "Innodb_rows_updated"),
)


def measure_history_length(services: InstanceServices) -> int:
    """Return the number of redo records since the oldest snapshot that is open on any instance."""
    engine = services.engine
    views = [status.oldest_view_lsn for status in services.cluster.replica_host_status()]
    return engine.visible_lsn - min(lsn for lsn in (engine.visible_lsn, engine.oldest_view_lsn, *views) if lsn)


def _list_metrics(ctx: SessionContext, services: InstanceServices) -> list[Row]:
    engine = services.engine
    status: dict[str, str] = dict(status_rows("GLOBAL")(ctx, services))
    commits = 0 if engine.log is None else engine.log.pipeline.appended_count
    metrics: list[Row] = [
        *[(*metric, int(status[source]), f"The status variable {source}") for *metric, source in _FROM_STATUS],
        ("lock_timeouts", "lock", "counter", engine.locks.statistics.timeouts, "Lock waits that timed out"),
        ("buffer_pool_size", "server", "value", engine.options.row_store_bytes, "The row store's memory in bytes"),
        ("log_write_requests", "log", "status_counter", commits, "Commits that were written to the redo log"),
        ("trx_rseg_history_len", "transaction", "value", measure_history_length(services),
         "Redo records since the oldest open snapshot in the cluster"),
    ]  # fmt: skip
    started_s = services.cluster.started_s
    enabled_at, elapsed_s = utc_datetime(int(started_s) * 1_000_000), max(int(time.time() - started_s), 1)
    return [
        (name, subsystem, count, None, None, None if kind == "value" else count // elapsed_s, count, None, None, None,
         enabled_at, None, elapsed_s, None, "enabled", kind, comment)
        for name, subsystem, kind, count, comment in metrics
    ]  # fmt: skip


ROW_SOURCES: dict[str, Rows] = {"innodb_metrics": _list_metrics}

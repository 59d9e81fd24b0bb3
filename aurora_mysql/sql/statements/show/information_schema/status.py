"""The counters of SHOW STATUS and INNODB_METRICS. A MySQL counter that this server doesn't measure is left out."""

from __future__ import annotations

import os
import time

from aurora_mysql.catalog.engine_versions import MYSQL_84
from aurora_mysql.engine.engine import Engine
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.statistics.statement_stats import COUNTER_NAMES
from aurora_mysql.sql.context.variables.variable_definitions import VARIABLES
from aurora_mysql.sql.statements.show.scan import Scan
from aurora_mysql.sql.statements.show.system_table_builders import INFORMATION_SCHEMA, to_datetime

#: These counters are shown from the start, so that monitoring sees their first increase.
_INITIAL = dict.fromkeys(
    (*COUNTER_NAMES, "Aborted_clients", "Aborted_connects", "Bytes_received", "Bytes_sent", "Questions",
     "Connection_errors_max_connections", "Prepared_stmt_count", "Max_execution_time_exceeded",
     "Max_execution_time_set", "Aurora_native_statements"),
    0,
)  # fmt: skip
#: These count mechanisms of MySQL that never run here: MyISAM's key cache, the table cache, threads for connections,
#: and two ways of reading rows. Tools compute ratios from them.
_UNUSED = dict.fromkeys(
    ("Key_blocks_used", "Key_blocks_unused", "Key_read_requests", "Key_reads", "Opened_tables", "Slow_launch_threads",
     "Threads_created", "Threads_cached", "Handler_read_rnd", "Select_range_check"),
    0,
)  # fmt: skip
_INITIAL_OF_84 = {
    "Deprecated_use_fk_on_non_standard_key_count": 0,
    "Deprecated_use_fk_on_non_standard_key_last_timestamp": 0,
    "Deprecated_use_i_s_processlist_count": 0,
    "Deprecated_use_i_s_processlist_last_timestamp": 0,
    "Telemetry_metrics_supported": "OFF",
}
_PAGE_BYTES: int = VARIABLES["innodb_page_size"].default


def _engine_status(engine: Engine) -> dict[str, int]:
    """Return InnoDB's counters. The row store takes the place of the buffer pool."""
    locks, store = engine.locks.statistics, engine.row_store
    total_pages, used_pages = engine.options.row_store_bytes // _PAGE_BYTES, store.file.memory_bytes // _PAGE_BYTES
    return {
        "Innodb_page_size": _PAGE_BYTES,
        "Aurora_row_store_bytes": store.file.run_bytes,
        "Aurora_row_store_fetched_blocks": store.file.fetches.blocks,
        "Aurora_row_store_fetched_bytes": store.file.fetches.size_bytes,
        "Aurora_row_store_fetches": store.file.fetches.requests,
        "Aurora_row_store_unmerged_partitions": store.file.unmerged_runs,
        "Aurora_row_store_written_bytes": store.file.written_bytes,
        "Aurora_run_scan_fallbacks": engine.run_scans.fallbacks,
        "Aurora_run_scan_rows": engine.run_scans.rows,
        "Aurora_run_scans": engine.run_scans.count,
        "Innodb_buffer_pool_bytes_data": store.file.memory_bytes,
        "Innodb_buffer_pool_pages_total": total_pages,
        "Innodb_buffer_pool_pages_data": used_pages,
        "Innodb_buffer_pool_pages_free": max(total_pages - used_pages, 0),
        "Innodb_buffer_pool_read_requests": store.hits + store.misses,
        "Innodb_buffer_pool_reads": store.misses,
        "Innodb_rows_inserted": engine.collector.rows_inserted,
        "Innodb_rows_updated": engine.collector.rows_updated,
        "Innodb_rows_deleted": engine.collector.rows_deleted,
        "Aurora_uncommitted_tables": len(engine.catalog.drafts),
        "Innodb_deadlocks": locks.deadlocks,
        "Innodb_row_lock_current_waits": locks.waiting,
        "Innodb_row_lock_waits": locks.waits,
        "Innodb_row_lock_time": round(locks.total_wait_s * 1000),
        "Innodb_row_lock_time_avg": round(locks.total_wait_s * 1000 / max(locks.waits, 1)),
        "Innodb_row_lock_time_max": round(locks.max_wait_s * 1000),
    }


def _work_status(services: InstanceServices) -> dict[str, int]:
    """Return the counters of scans, sorts and table locks."""
    scans, locks = services.engine.column_store.scans, services.engine.locks
    return {
        **services.digests.count_work(),
        "Handler_read_first": scans.tables,
        "Handler_read_rnd_next": scans.rows,
        "Select_full_join": scans.joins,
        "Sort_merge_passes": scans.spills,
        "Created_tmp_disk_tables": scans.spills,
        "Table_locks_immediate": locks.table_locks_immediate,
        "Table_locks_waited": locks.table_locks_waited,
    }


def _session_status(services: InstanceServices) -> dict[str, int]:
    processes = services.processes
    return {
        "Uptime": int(time.time() - services.cluster.started_s),
        "Threads_connected": len(processes),
        "Threads_running": sum(1 for session in processes if session.activity.command != "Sleep"),
        "Open_files": len(os.listdir("/proc/self/fd")),
        "Connections": processes.total_connections,
        "Max_used_connections": processes.max_used_connections,
        "Queries": services.status["Questions"],
        "Select_scan": services.statements.scan_count,
        "Slow_queries": services.statements.slow_count,
        **{f"Aurora_python_reason_{reason}": count for reason, count in services.statements.python_counts.items()},
        **{f"Aurora_duckdb_reason_{reason}": count for reason, count in services.statements.duckdb_counts.items()},
    }


def status_rows(scope: str, scan: Scan) -> list[Row]:
    """Return the (name, value) of the status counters in `scope` ('GLOBAL' or 'SESSION'), sorted by name."""
    services = scan.services
    services.statements.flush()
    values: dict[str, object] = {
        **_INITIAL,
        **(_INITIAL_OF_84 if scan.catalog.engine_version >= MYSQL_84 else {}),
        **_UNUSED,
        **_work_status(services),
        **_engine_status(services.engine),
        **_session_status(services),
        **services.planning_counters.list_status(),
        "Aurora_plans_listed": len(services.shapes),
        **services.status,
        **services.cluster.status_counters(),
    }
    for name in ("Ssl_cipher", "Ssl_version"):  # these describe the session in the global scope too
        values[name] = scan.ctx.status.get(name, "")
    validity = None if services.certificate is None else services.certificate.validity
    dates = ("", "") if validity is None else [f"{day:%b} {day.day:2} {day:%H:%M:%S %Y} GMT" for day in validity]
    values["Ssl_server_not_before"], values["Ssl_server_not_after"] = dates
    if scope == "SESSION":
        values.update(Compression="OFF", Compression_algorithm="", Compression_level=0)
        values.update(scan.ctx.status)
    return sorted((name, str(value)) for name, value in values.items())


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


@INFORMATION_SCHEMA.table("innodb_metrics")
def _list_metrics(scan: Scan) -> list[Row]:
    engine = scan.services.engine
    status: dict[str, str] = dict(status_rows("GLOBAL", scan))
    commits = 0 if engine.log is None else engine.log.pipeline.appended_count
    metrics: list[Row] = [
        *[(*metric, int(status[source]), f"The status variable {source}") for *metric, source in _FROM_STATUS],
        ("lock_timeouts", "lock", "counter", engine.locks.statistics.timeouts, "Lock waits that timed out"),
        ("buffer_pool_size", "server", "value", engine.options.row_store_bytes, "The row store's memory in bytes"),
        ("log_write_requests", "log", "status_counter", commits, "Commits that were written to the redo log"),
        ("trx_rseg_history_len", "transaction", "value", measure_history_length(scan.services),
         "Redo records since the oldest open snapshot in the cluster"),
    ]  # fmt: skip
    started_s = scan.services.cluster.started_s
    enabled_at, elapsed_s = to_datetime(int(started_s)), max(int(time.time() - started_s), 1)
    return [
        (name, subsystem, count, None, None, None if kind == "value" else count // elapsed_s, count, None, None, None,
         enabled_at, None, elapsed_s, None, "enabled", kind, comment)
        for name, subsystem, kind, count, comment in metrics
    ]  # fmt: skip

"""An instance's metric definitions. If Aurora has an equivalent metric, the help text starts with its CloudWatch name.

All values are read from memory: no function waits for a disk or another process.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, get_args

from aurora_mysql.engine.rowstore.warming import Activity
from aurora_mysql.engine.waits import Wait
from aurora_mysql.monitoring.families import Family, Labels, counter, gauge, state_gauge
from aurora_mysql.sql.context.statistics.statement_stats import KINDS, StatementTimes, kind_of
from aurora_mysql.storage.chunks.scrubber import ChunkScrubStatus
from aurora_mysql.storage.quorum.layout import CopyState, VolumeStatus
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

if TYPE_CHECKING:
    from aurora_mysql.engine.engine import Engine
    from aurora_mysql.sql.context.binary_log import BinaryLog
    from aurora_mysql.sql.context.process_list import ProcessList
    from aurora_mysql.sql.context.replica_control import ReplicaControl
    from aurora_mysql.sql.context.statistics.statement_recorder import StatementRecorder
    from aurora_mysql.storage.volume.volume import Volume

STATES = ("starting", "available", "promoting", "stopping")


def collect_instance(
    *,
    state: str,
    is_writer: bool,
    supervised: bool,
    uptime_s: float,
    max_gc_pause_s: float,
    labels: Mapping[str, str],
) -> Sequence[Family]:
    """Return the instance's identity and state. `labels` name the instance, the cluster and the version."""
    return (
        Family("aurora_mysql_instance_info", "gauge", "Identity and version of the instance; always 1.", tuple(labels),
               {tuple(labels.values()): 1}),
        state_gauge("instance_state", "state", STATES, state, "1 for the state that the instance is in."),
        gauge("writer", is_writer, "1 on the writer, 0 on readers."),
        gauge("supervised", supervised, "1 while a supervisor is connected; failover requires one."),
        gauge("uptime_seconds", uptime_s, "EngineUptime: time since the instance's process started."),
        gauge("longest_collection_seconds", max_gc_pause_s, "Longest garbage collection pause."),
    )  # fmt: skip


def collect_stalls(stalls: int, max_stall_s: float) -> Sequence[Family]:
    """Return the event loop's stall metrics (see cluster/process/stall_detector.py)."""
    return (
        counter("stalls", stalls, "Event loop stalls longer than 100 ms; the instance's log has the causes."),
        gauge("longest_stall_seconds", max_stall_s, "Longest event loop stall."),
    )


def collect_discarded(ranges: int) -> Family:
    return gauge("discarded_ranges", ranges, "Ranges of commits that this instance had, and that the log has lost.")


def collect_sessions(processes: ProcessList, status: Mapping[str, int], max_connections: int) -> Sequence[Family]:
    running = sum(1 for session in processes if session.activity.command != "Sleep")
    return (
        gauge("connections", len(processes), "DatabaseConnections: open client connections."),
        gauge("connections_running", running, "Connections that are running a statement."),
        gauge("connections_limit", max_connections, "Current value of max_connections."),
        counter("connections_opened", status["Connections"], "Connections that clients have opened."),
        counter("login_failures", status["Aurora_login_failures"], "LoginFailures: logins that were refused."),
        counter("received_bytes", status["Bytes_received"], "NetworkReceiveThroughput: bytes that clients have sent."),
        counter("sent_bytes", status["Bytes_sent"], "NetworkTransmitThroughput: bytes sent to clients."),
    )


def collect_certificate(expiry_s: float) -> Sequence[Family]:
    """Return the metrics of the certificate that clients see. `expiry_s` is a Unix time."""
    return (gauge("tls_certificate_expiry_timestamp_seconds", expiry_s, "When the certificate for clients expires."),)


def collect_statements(status: Mapping[str, int], times: StatementTimes) -> Sequence[Family]:
    counts = Counter({kind: 0 for kind in KINDS})
    for name, count in list(status.items()):
        if name.startswith("Com_"):
            counts[kind_of(name)] += count
    return (
        counter("queries", status["Questions"], "Queries: statements that clients have sent."),
        Family("aurora_mysql_statements_total", "counter",
               "SelectThroughput, InsertThroughput, ...: statements by kind.", ("kind",),
               {(kind,): count for kind, count in counts.items()}),
        Family("aurora_mysql_statement_duration_seconds", "histogram",
               "SelectLatency, InsertLatency, ...: statement execution time.",
               ("kind",), durations={(kind,): durations for kind, durations in times.by_kind.items()}),
        counter("offloaded_reads", status["Aurora_offloaded_reads"], "Reads that this writer offloaded to readers."),
    )  # fmt: skip


def collect_fallbacks(recorder: StatementRecorder) -> Sequence[Family]:
    return (
        Family("aurora_mysql_python_statements_total", "counter",
               "Statements that ran in Python instead of the native core, by reason.", ("reason",),
               {(reason.value,): count for reason, count in recorder.python_counts.items()}),
        Family("aurora_mysql_duckdb_statements_total", "counter",
               "Statements that ran a DuckDB query, by reason.", ("reason",),
               {(reason.value,): count for reason, count in recorder.duckdb_counts.items()}),
    )  # fmt: skip


def collect_load(seconds: Mapping[Wait, int]) -> Sequence[Family]:
    text = "DBLoad: time that sessions have spent running or waiting, sampled once a second."
    samples: dict[tuple[str, ...], float] = {(wait.value,): count for wait, count in seconds.items()}
    return (Family("aurora_mysql_load_seconds_total", "counter", text, ("wait",), samples),)


def collect_engine(engine: Engine) -> Sequence[Family]:
    """Return the metrics for commits, locks, the row store and DuckDB's applied LSN."""
    rows, blocks, locks = engine.row_store, engine.column_store.file, engine.locks.statistics
    families = [
        gauge("visible_lsn", engine.visible_lsn, "LSN of the newest commit that queries see here."),
        gauge("applied_lsn", engine.applied_lsn, "LSN of the newest commit applied to the DuckDB file."),
        gauge(
            "backlog_ratio",
            engine.backpressure.get_pressure(),
            "Largest backlog of committed rows, as a share of its limit.",
        ),
        counter("throttled_seconds", engine.throttle.throttled_s, "Time for which a backlog has limited commits."),
        counter("row_cache_hits", rows.hits, "BufferCacheHitRatio: row reads served from the row store."),
        counter("row_cache_misses", rows.misses, "BufferCacheHitRatio: row reads that had to query DuckDB."),
        gauge("row_cache_bytes", rows.file.memory_bytes, "Memory used by the row store's page cache and memtables."),
        gauge(
            "row_cache_limit_bytes",
            engine.options.row_store_bytes,
            "innodb_buffer_pool_size: size limit of the row store.",
        ),
        gauge("cache_file_bytes", rows.file.size_bytes, "Size of the row store's file."),
        counter("cache_file_reads", rows.file.reads, "Pages read from the row store's file."),
        counter("row_store_fetched_blocks", rows.file.fetches.blocks, "Those pages that came from the chunk store."),
        counter("row_store_fetches", rows.file.fetches.requests, "The row store's requests to the chunk store."),
        counter("row_store_fetched_bytes", rows.file.fetches.size_bytes, "The bytes of those requests."),
        gauge("row_store_unmerged_runs", rows.file.unmerged_runs, "Runs that wait for a merge."),
        gauge(
            "database_file_bytes", blocks.size(), "Size of the DuckDB file, including the blocks that aren't cached."
        ),
        gauge("block_cache_bytes", blocks.disk_bytes, "The part of the DuckDB file that is on this instance's disk."),
        counter("block_cache_fetched_bytes", blocks.fetched_bytes, "Bytes fetched from the chunk store."),
        gauge("row_store_warm_ratio", rows.warming.percent / 100, "Share of the rows in use that the row store has."),
        state_gauge("row_store_state", "state", tuple(Activity), rows.warming.activity, "The row store's activity."),
        Family(
            "aurora_mysql_memory_share_bytes",
            "gauge",
            "The instance's memory limits, by their settings.",
            ("setting",),
            {(name,): size for name, size in engine.options.list_memory_shares().items()},
        ),
        counter("deadlocks", locks.deadlocks, "Deadlocks: deadlocks detected and resolved."),
        counter("lock_waits", locks.waits, "BlockedTransactions: lock requests that had to wait."),
        counter("lock_timeouts", locks.timeouts, "Waits for a lock that ended with error 1205."),
        gauge("crashed_tables", len(engine.crashed), "Tables marked as crashed (error 1194)."),
        gauge("blocked_transactions", locks.waiting, "Transactions that are waiting for a lock."),
    ]
    if engine.log is not None:
        text = "CommitLatency, CommitThroughput: time until a commit is durable on four copies."
        families.append(
            Family("aurora_mysql_commit_duration_seconds", "histogram", text, durations={(): engine.log.durations})
        )
    return families


def collect_reader(lag_ms: float | None, lag_records: int) -> Sequence[Family]:
    """Return a reader's replication lag. `lag_ms` is None until it has been measured."""
    behind = gauge("replica_lag_records", lag_records, "Records that the writer has announced, not yet visible here.")
    if lag_ms is None:
        return (behind,)
    return (
        gauge("replica_lag_seconds", lag_ms / 1000, "AuroraReplicaLag: time until a commit is visible here."),
        behind,
    )


def collect_replication(binlog: BinaryLog, replica: ReplicaControl) -> Sequence[Family]:
    """Return the writer's metrics for its binary log and for following an external source."""
    lag_s = -1 if replica.lag_s is None else replica.lag_s
    return (
        gauge("binlog_bytes", binlog.size_bytes, "SumBinaryLogSize: size of the binary log, before compression."),
        gauge("binlog_pending_transactions", binlog.pending_transactions, "Commits that the binary log still lacks."),
        gauge(
            "binlog_replica_lag_seconds", lag_s, "AuroraBinlogReplicaLag: lag behind the source; -1 if not connected."
        ),
        gauge("binlog_replica_error", replica.failure.errno, "Error that keeps the source from being followed, or 0."),
    )


def collect_followers(followers: Collection[object]) -> Sequence[Family]:
    return (gauge("followers", len(followers), "Readers that receive the writer's redo."),)


def collect_volume(volume: Volume, chunks: ChunkScrubStatus) -> Sequence[Family]:
    """Return the storage metrics, which only the writer has."""
    status = volume.status()
    usage, scrub = status.usage, status.scrub
    has_disk_usage = any(copy.free_bytes is not None for copy in status.copies)
    log_bytes = (
        (gauge("volume_log_bytes", status.size_bytes, "Size of the retained redo in one copy."),)
        if has_disk_usage
        else ()
    )
    return (
        gauge("volume_vdl", status.vdl, "LSN up to which commits are durable."),
        gauge("volume_epoch", status.epoch, "Volume epoch; increases with each new writer."),
        gauge("volume_writable", status.writable, "1 while there is a write quorum."),
        gauge("volume_used_bytes", usage.used_bytes, "VolumeBytesUsed: current size of the database."),
        gauge("volume_left_bytes", usage.left_bytes, "AuroraVolumeBytesLeftTotal: space left before error 1114."),
        gauge("volume_limit_bytes", usage.max_bytes, "Maximum size of the volume."),
        *log_bytes,
        counter("volume_writes", volume.batches, "VolumeWriteIOPs: batches of redo; each is written to six copies."),
        counter("volume_written_bytes", volume.appended_bytes, "Redo bytes written, before replication."),
        *_collect_copies(status),
        counter("scrub_rounds", scrub.rounds, "Completed scrubs of the redo in all copies."),
        gauge("scrub_checked_bytes", scrub.checked_bytes, "Bytes checked by the current or last redo scrub."),
        counter("scrub_damaged_copies", scrub.damaged, "Copies that were found damaged and repaired."),
        counter("chunk_scrub_rounds", chunks.rounds, "Completed scrubs of all chunks."),
        gauge("chunk_scrub_checked_bytes", chunks.checked_bytes, "Bytes checked by the current or last chunk scrub."),
        gauge("chunks_repaired", chunks.repaired, "Chunks repaired by the current or last scrub."),
        gauge("chunks_lost", chunks.lost, "Chunks with no intact replica in the current or last scrub."),
    )


def _collect_copies(status: VolumeStatus) -> Sequence[Family]:
    copies = [((str(copy.id), copy.az), copy) for copy in status.copies]

    def per_copy(name: str, text: str, values: Mapping[tuple[str, str], float | None]) -> Family:
        samples: dict[Labels, float] = {labels: value for labels, value in values.items() if value is not None}
        return Family(f"aurora_mysql_copy_{name}", "gauge", text, ("copy", "az"), samples)

    states: tuple[str, ...] = get_args(CopyState)
    return (
        Family("aurora_mysql_copy_state", "gauge", "1 for the state that the copy is in.", ("copy", "az", "state"),
               {(*labels, state): float(copy.state == state) for labels, copy in copies for state in states}),
        per_copy("scl", "The copy's highest LSN without a gap before it.", {key: copy.scl for key, copy in copies}),
        per_copy("behind_records", "Durable records that the copy is missing.",
             {key: max(status.vdl - copy.scl, 0) for key, copy in copies}),
        per_copy("bytes", "Size of the copy's redo segments.",
             {key: None if copy.free_bytes is None else copy.bytes for key, copy in copies}),
        per_copy("free_bytes", "Free space on the copy's disk.", {key: copy.free_bytes for key, copy in copies}),
        per_copy("discarded_ranges", "Ranges of commits that the copy had, and that the log has lost.",
             {key: len(copy.discarded) for key, copy in copies}),
        per_copy("filled_ratio", "Progress of rebuilding the copy from its peers; 1 when complete.",
             {key: copy.filled_percent / 100 for key, copy in copies}),
        per_copy("write_seconds", "Recent latency of a synced write to the copy.",
             {key: None if copy.latency_ms is None else copy.latency_ms / 1000 for key, copy in copies}),
    )  # fmt: skip


@dataclass(frozen=True, slots=True)
class BackupStats:
    """Backup statistics: the earliest restorable point, the number of checkpoints, and the newest checkpoint.

    Times are Unix seconds. `begin_s` is 0 if it is unknown. `is_shortened` marks a window that is incomplete.
    """

    begin_s: float
    begin_lsn: Lsn
    checkpoints: int = 0
    newest_lsn: Lsn = ZERO_LSN
    newest_s: float = 0.0
    is_shortened: bool = False


def collect_archive(lag_s: float, problems: int) -> Sequence[Family]:
    return [
        gauge("archive_lag_seconds", lag_s, "How far the redo archive is behind."),
        gauge("backup_problems", problems, "Reasons why the bucket can't restore all that it should."),
    ]


def collect_clock(*, commits_ahead_s: float, expiry_held_s: float, skew_s: float) -> Sequence[Family]:
    return [
        gauge("commit_times_ahead_seconds", commits_ahead_s, "How far retained commit times are ahead of the clock."),
        gauge("expiry_held_back_seconds", expiry_held_s, "How far the clock has jumped ahead of backups' expiry."),
        gauge("clock_skew_seconds", skew_s, "The largest difference between the writer's clock and another machine's."),
    ]


def collect_backups(stats: BackupStats, *, vdl: Lsn, window_s: float, now_s: float) -> Sequence[Family]:
    """Return the backup and backtrack metrics. `window_s` is the configured backtrack window."""
    actual_window_s = min(window_s, max(now_s - stats.begin_s, 0)) if stats.begin_s else 0
    families = [
        gauge("backtrack_window_seconds", actual_window_s,
              "BacktrackWindowActual: how far back a backtrack can go."),
        gauge("backtrack_change_records", max(vdl - stats.begin_lsn, 0),
              "BacktrackChangeRecordsStored: records that a backtrack can use."),
        gauge("earliest_restorable_timestamp_seconds", stats.begin_s, "Earliest restorable point in time."),
        gauge("restore_window_shortened", int(stats.is_shortened),
              "1 while a full disk has left the restore window shorter than configured."),
        gauge("checkpoints", stats.checkpoints, "Number of retained checkpoints."),
    ]  # fmt: skip
    if stats.checkpoints:
        families += (
            gauge("newest_checkpoint_lsn", stats.newest_lsn, "LSN of the newest checkpoint."),
            gauge("newest_checkpoint_timestamp_seconds", stats.newest_s, "When the newest checkpoint was made."),
        )
    return families

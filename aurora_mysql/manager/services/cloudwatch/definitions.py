"""Derive Aurora's metrics from the measurements of a cluster's instances. This module does no I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from aurora_mysql.cluster.process.measurement import Measurement, compute_cpu_percent
from aurora_mysql.cluster.process.region_reports import RegionsStatus
from aurora_mysql.engine.waits import CPU_WAITS, Wait

NAMESPACE = "AWS/RDS"
SAMPLE_INTERVAL_S = 5

_RATE, _MILLISECONDS = "Count/Second", "Milliseconds"
#: By metric, the unit, the Prometheus gauge and the factor between them.
_GAUGES = {
    "AuroraBinlogReplicaLag": ("Seconds", "binlog_replica_lag_seconds", 1),
    "AuroraReplicaLag": (_MILLISECONDS, "replica_lag_seconds", 1000),
    "AuroraVolumeBytesLeftTotal": ("Bytes", "volume_left_bytes", 1),
    "BacktrackChangeRecordsStored": ("Count", "backtrack_change_records", 1),
    "BacktrackWindowActual": ("Count", "backtrack_window_seconds", 1 / 60),
    "BlockedTransactions": (_RATE, "blocked_transactions", 1),
    "DatabaseConnections": ("Count", "connections", 1),
    "EngineUptime": ("Seconds", "uptime_seconds", 1),
    "VolumeBytesUsed": ("Bytes", "volume_used_bytes", 1),
}
_STATEMENT_KINDS = {
    **{name: (name.lower(),) for name in ("Select", "Insert", "Update", "Delete", "DDL")},
    "DML": ("insert", "update", "delete"),
}
#: By metric, the unit and the counters whose increase per second it is.
_RATES = {
    **{
        f"{name}Throughput": (_RATE, [f"statements_total:{k}" for k in kinds])
        for name, kinds in _STATEMENT_KINDS.items()
    },
    "CommitThroughput": (_RATE, ["commit_duration_seconds_count"]),
    "DBLoad": ("None", [f"load_seconds_total:{wait}" for wait in Wait]),
    "DBLoadCPU": ("None", [f"load_seconds_total:{wait}" for wait in CPU_WAITS]),
    "DBLoadNonCPU": ("None", [f"load_seconds_total:{wait}" for wait in Wait if wait not in CPU_WAITS]),
    "Deadlocks": (_RATE, ["deadlocks_total"]),
    "LoginFailures": (_RATE, ["login_failures_total"]),
    "NetworkReceiveThroughput": ("Bytes/Second", ["received_bytes_total"]),
    "NetworkTransmitThroughput": ("Bytes/Second", ["sent_bytes_total"]),
    "NetworkThroughput": ("Bytes/Second", ["received_bytes_total", "sent_bytes_total"]),
    "Queries": (_RATE, ["queries_total"]),
}
#: By metric, the histograms whose mean it is. The placeholder stands for "sum" or "count".
_LATENCIES = {
    **{
        f"{name}Latency": [f"statement_duration_seconds_{{}}:{k}" for k in kinds]
        for name, kinds in _STATEMENT_KINDS.items()
    },
    "CommitLatency": ["commit_duration_seconds_{}"],
}
#: Only `db.serverless` instances have these metrics.
SERVERLESS_UNITS = {"ServerlessDatabaseCapacity": "Count", "ACUUtilization": "Percent"}
#: Only secondary regions have these metrics.
GLOBAL_METRICS = ("AuroraGlobalDBReplicationLag", "AuroraGlobalDBRPOLag")
#: The units of all metrics.
UNITS = {
    **{name: definition[0] for name, definition in (*_GAUGES.items(), *_RATES.items())},
    **dict.fromkeys((*_LATENCIES, "AuroraReplicaLagMaximum", "AuroraReplicaLagMinimum"), _MILLISECONDS),
    **dict.fromkeys(GLOBAL_METRICS, _MILLISECONDS),
    "BufferCacheHitRatio": "Percent",
    "CPUUtilization": "Percent",
    "FreeableMemory": "Bytes",
    "VolumeWriteIOPs": "Count",
    **SERVERLESS_UNITS,
}


@dataclass(frozen=True, slots=True)
class Sample:
    """One value of a metric. A latency or a ratio has the number of its events as its `weight` in averages."""

    metric: str
    instance: str
    role: str
    value: float
    weight: float = 1.0


def build_capacity_samples(instance: str, role: str, max_capacity: float, *, is_paused: bool) -> list[Sample]:
    """Return the samples of a serverless instance, which has its maximum capacity whenever it runs."""
    values = {"ServerlessDatabaseCapacity": max_capacity, "ACUUtilization": 100.0}
    if is_paused:
        values = dict.fromkeys((*values, "CPUUtilization", "DatabaseConnections"), 0.0)
    return [Sample(metric, instance, role.upper(), value) for metric, value in values.items()]


def build_global_samples(regions: RegionsStatus | None) -> list[Sample]:
    """Return the samples of a secondary, which belong to no instance. Both have its durability lag."""
    rows = () if regions is None else (one for one in regions["list"] if one["name"] == regions["own"])
    lags_ms = [one["lag_ms"] for one in rows if one["role"] == "secondary" and one["lag_ms"] is not None]
    return [Sample(metric, "", "READER", lag_ms) for lag_ms in lags_ms for metric in GLOBAL_METRICS]


class SampleBuilder:
    """Turns successive measurements of one cluster into samples."""

    def __init__(self) -> None:
        self._previous: Mapping[str, Measurement] = {}
        #: By instance, the last measurement that had counters.
        self._counted: dict[str, Measurement] = {}

    def build(self, measurements: Mapping[str, Measurement]) -> list[Sample]:
        readers = (m for m in measurements.values() if m["role"] == "reader" and m["state"] == "available")
        lags_ms = [
            m["values"]["replica_lag_seconds"] * 1000 for m in readers if "replica_lag_seconds" in m.get("values", ())
        ]
        samples = []
        for instance, measurement in measurements.items():
            values = list(self._derive(instance, measurement))
            if lags_ms and measurement["role"] == "writer":
                values += [("AuroraReplicaLagMaximum", max(lags_ms), 1), ("AuroraReplicaLagMinimum", min(lags_ms), 1)]
            role = measurement["role"].upper()
            samples += [Sample(metric, instance, role, value, weight) for metric, value, weight in values]
        self._previous = measurements
        self._counted = {name: m if "values" in m else self._counted.get(name, m) for name, m in measurements.items()}
        return samples

    def _derive(self, instance: str, later: Measurement) -> Iterator[tuple[str, float, float]]:
        yield "FreeableMemory", later["free_memory_bytes"], 1
        counted = _choose_baseline(self._counted.get(instance), later)
        earlier = _choose_baseline(self._previous.get(instance), later)
        # An instance that is too busy to answer has the cores that it reported last.
        if (
            earlier is not None
            and (percent := compute_cpu_percent(earlier if counted is None else counted | earlier, later)) is not None
        ):
            yield "CPUUtilization", percent, 1
        if "values" not in later:
            return
        for metric, (_, name, factor) in _GAUGES.items():
            if name in later["values"]:
                yield metric, later["values"][name] * factor, 1
        if counted is not None and "values" in counted and later["clock_s"] > counted["clock_s"]:
            yield from _derive_from_counters(counted["values"], later["values"], later["clock_s"] - counted["clock_s"])


def _choose_baseline(earlier: Measurement | None, later: Measurement) -> Measurement | None:
    """Return `earlier` if it is of the same process, or else the zeros with which a new process has just started."""
    if earlier is not None and earlier["pid"] == later["pid"]:
        return earlier
    uptime_s = later.get("values", {}).get("uptime_seconds")
    if uptime_s is None or uptime_s > 2 * SAMPLE_INTERVAL_S:
        return None
    # The process did nothing for the rest of the interval.
    return later | {"clock_s": later["clock_s"] - max(uptime_s, SAMPLE_INTERVAL_S), "cpu_s": 0, "values": {}}


def _derive_from_counters(
    earlier: Mapping[str, float], later: Mapping[str, float], elapsed_s: float
) -> Iterator[tuple[str, float, float]]:
    # FLUSH STATUS resets some counters.
    added = {
        name: value - before if value >= (before := earlier.get(name, 0)) else value for name, value in later.items()
    }
    for metric, (_, names) in _RATES.items():
        if names[0] in added:
            yield metric, sum(added[name] for name in names) / elapsed_s, 1
    for metric, names in _LATENCIES.items():
        if names[0].format("sum") in added:
            total_s, count = (sum(added[name.format(part)] for name in names) for part in ("sum", "count"))
            yield metric, 1000 * total_s / count if count else 0, count
    if "row_cache_hits_total" in added:
        reads = added["row_cache_hits_total"] + added["row_cache_misses_total"]
        yield "BufferCacheHitRatio", 100 * added["row_cache_hits_total"] / reads if reads else 100, reads
    if "volume_writes_total" in added:
        yield "VolumeWriteIOPs", added["volume_writes_total"], 1

"""Collect an instance's Prometheus metrics from its components."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Sequence
from functools import partial

import aurora_mysql
from aurora_mysql.backup.history import BackupHistory
from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.instance.multi_node import MultiNodeState
from aurora_mysql.cluster.instance.role import WriterRole
from aurora_mysql.cluster.process.instance_report import InstanceReport
from aurora_mysql.cluster.process.measurement import InstanceCounters
from aurora_mysql.cluster.process.status import fetch_readiness, try_call_process
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.errors import StorageError
from aurora_mysql.monitoring import metrics
from aurora_mysql.monitoring.api_cluster_metrics import collect_api_clusters
from aurora_mysql.monitoring.exposition import render_metrics
from aurora_mysql.monitoring.families import Family
from aurora_mysql.monitoring.health import HealthCheck
from aurora_mysql.monitoring.load_sampler import LoadSampler
from aurora_mysql.monitoring.log_metrics import collect_query_logs
from aurora_mysql.monitoring.machine_metrics import collect_machines
from aurora_mysql.monitoring.measurements import flatten_families
from aurora_mysql.monitoring.metrics import BackupStats
from aurora_mysql.monitoring.metrics_server import MetricsServer
from aurora_mysql.storage.chunks.scrubber import ChunkScrubStatus
from aurora_mysql.util.background_probe import BackgroundProbe

log = logging.getLogger(__name__)

#: Backup statistics come from disk or an object store, so they are refreshed in the background at this interval.
_BACKUP_STATS_INTERVAL_S = 60.0
#: The API's clusters are asked in the background too, and only while something scrapes the metrics.
_SURVEY_INTERVAL_S, _SURVEY_TIMEOUT_S = 10.0, 20.0


class InstanceMetrics:
    """The instance's metrics endpoint, which is available from process start to exit."""

    def __init__(
        self,
        instance: InstanceContext,
        role: WriterRole,
        multi_node: MultiNodeState,
        report: Callable[[], InstanceReport],
        is_supervised: Callable[[], bool],
    ) -> None:
        self._instance, self._role, self._multi_node = instance, role, multi_node
        self._build_report, self._is_supervised = report, is_supervised
        check = HealthCheck(
            instance.state.cluster_id,
            lambda: [self._report()],
            partial(fetch_readiness, instance.directory),
            instance.locator.node_dir.list_public_ids,
        )
        self._server = MetricsServer(
            lambda: partial(render_metrics, [*self.families(), *self._api_cluster_metrics()]), health=check
        )
        self._survey_probe = BackgroundProbe[str, Sequence[Family]]("metrics", _SURVEY_INTERVAL_S)
        self._began_s = time.monotonic()
        self._backup_probe = BackgroundProbe[str, BackupStats | None]("metrics", _BACKUP_STATS_INTERVAL_S)
        #: The listening port, or 0 if there is none.
        self.port = 0
        self.load_sampler: LoadSampler | None = None

    async def start(self) -> None:
        """Listen on the configured port. If it can't be bound, the instance still serves its clients."""
        config, port = self._instance.config, self._instance.spec.metrics_port
        if not config.metrics:
            return
        try:
            self.port = await self._server.start(config.metrics_host, port)
        except OSError as error:
            if config.metrics_port:
                log.error("no metrics: cannot listen on %s:%d: %s", config.metrics_host, port, error)
                return
            self.port = await self._server.start(config.metrics_host, 0)
            log.warning("port %d is taken: metrics are on port %d", port, self.port)

    async def stop(self) -> None:
        await self._server.stop()

    async def _report(self) -> InstanceReport:
        return self._build_report()

    def measure(self) -> InstanceCounters:
        """Return this instance's part of a measurement; see cluster/process/measurement.py."""
        values = flatten_families(self.families())
        connections = int(values.get("connections", 0))
        return {"vcpus": self._instance.config.duckdb_threads, "connections": connections, "values": values}

    def families(self) -> Sequence[Family]:
        """Return all metrics that are available without blocking."""
        instance = self._instance
        services, engine = instance.services, instance.started_engine
        families = [
            *metrics.collect_instance(
                state=instance.status,
                is_writer=instance.is_writer,
                supervised=self._is_supervised(),
                uptime_s=time.monotonic() - self._began_s,
                max_gc_pause_s=instance.garbage_collector.max_pause_s,
                labels={
                    "cluster": instance.state.name,
                    "id": instance.spec.id,
                    "version": aurora_mysql.__version__,
                },
            ),
            *metrics.collect_stalls(instance.stall_detector.stalls, instance.stall_detector.max_stall_s),
            metrics.collect_discarded(len(instance.set_aside.report)),
        ]
        if services is not None:
            services.statements.flush()
            families += metrics.collect_sessions(
                services.processes, services.status, services.variables.max_connections
            )
            families += metrics.collect_statements(services.status, services.times)
            families += metrics.collect_fallbacks(services.statements)
            if services.certificate is not None and services.certificate.validity is not None:
                families += metrics.collect_certificate(services.certificate.validity[1].timestamp())
        if self.load_sampler is not None:
            families += metrics.collect_load(self.load_sampler.seconds)
        if instance.query_logs is not None:
            families += collect_query_logs(instance.query_logs.logs, instance.query_logs.exports)
        if engine is not None:
            families += metrics.collect_engine(engine)
            if not engine.is_writer:
                lag_ms = instance.lag.lag_ms(time.time_ns() // 1000)
                families += metrics.collect_reader(lag_ms, instance.lag.lag_lsn(engine.visible_lsn))
        # Without a supervisor the states would be stale.
        if self._is_supervised() and (health := self._multi_node.health) is not None:
            families += collect_machines(
                machines=health["machines"],
                etcd_available=health["etcd_available"],
                etcd_members=health["etcd_members"],
            )
        return [*families, *self._writer_metrics()]

    def _api_cluster_metrics(self) -> Sequence[Family]:
        if not self._instance.config.manager:
            return ()
        return self._survey_probe.poll({"clusters": self._survey_api_clusters}).get("clusters", ())

    def _survey_api_clusters(self) -> Sequence[Family]:
        """Ask the supervisor about the API's clusters. Runs in a background thread."""
        request = SupervisorRpc.api_clusters()
        try:
            found = asyncio.run(try_call_process(self._instance.directory, "supervisor", request, _SURVEY_TIMEOUT_S))
        except OSError as error:
            log.warning("failed to collect the metrics of the API's clusters: %s", error)
            return ()
        if found is None:
            return ()
        health = {one["name"]: one["health"]["state"] for one in found["list"] if one["health"] is not None}
        return collect_api_clusters(health, len(found["problems"]))

    def _writer_metrics(self) -> Sequence[Family]:
        instance = self._instance
        volume, stream, scrubber = self._role.volume, self._role.stream, self._role.chunk_scrubber
        if volume is None or stream is None:
            return ()
        chunks = ChunkScrubStatus() if scrubber is None else scrubber.status()
        families = [*metrics.collect_followers(stream.followers), *metrics.collect_volume(volume, chunks)]
        if instance.replication is not None:
            families += metrics.collect_replication(instance.replication.binlog, instance.replication.replica)
        if (term := self._role.term) is not None:
            archive = term.backup.status()
            families += metrics.collect_archive(archive.lag_s, len(archive.problems))
            if term.clock is not None:
                skew_s = term.machine_clocks.find_largest_skew_s()
                families += metrics.collect_clock(**term.clock.report(), skew_s=skew_s)
        backup_stats = self._backup_probe.poll({"past": self._read_backup_stats}).get("past")
        if backup_stats is not None:
            window_s = instance.config.backtrack_window_s
            families += metrics.collect_backups(backup_stats, vdl=volume.vdl, window_s=window_s, now_s=time.time())
        return families

    def _read_backup_stats(self) -> BackupStats | None:
        """Read the backup statistics. Runs in a background thread."""
        instance = self._instance
        history = BackupHistory(
            instance.directory.root, instance.state.cluster_id, None, instance.state.medium, instance.root
        )
        window_s = instance.checkpoints.retention.window_s
        try:
            (begin_us, begin_lsn), checkpoints, shortened_by = history.summarize(window_s)
        except StorageError as error:
            log.warning("failed to collect backup metrics: %s", error)
            return None
        begin_s = begin_us / 1e6 if begin_us > 1 else 0.0
        if not checkpoints:
            return BackupStats(begin_s, begin_lsn)
        newest, is_shortened = checkpoints[0], shortened_by is not None
        return BackupStats(begin_s, begin_lsn, len(checkpoints), newest.lsn, newest.created_us / 1e6, is_shortened)

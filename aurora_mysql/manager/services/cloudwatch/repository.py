"""Sample every cluster into its history, and find the data of a metric by CloudWatch's dimensions."""

from __future__ import annotations

import asyncio
import logging
import sqlite3
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from aurora_mysql.cluster.process.measurement import Measurement
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.auto_pause import PAUSED
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.services.cloudwatch.definitions import (
    NAMESPACE,
    SAMPLE_INTERVAL_S,
    UNITS,
    Sample,
    SampleBuilder,
    build_capacity_samples,
    build_global_samples,
)
from aurora_mysql.manager.services.cloudwatch.history import MetricHistory, Periods, Summary
from aurora_mysql.manager.services.global_clusters.views import fetch_regions
from aurora_mysql.manager.services.rds.classes import SERVERLESS
from aurora_mysql.manager.services.rds.names import is_hidden
from aurora_mysql.manager.services.rds.observer import Observer, index_members
from aurora_mysql.manager.services.rds.records import list_instances
from aurora_mysql.manager.tables.monitoring import MetricSelector
from aurora_mysql.network.node_directory import NodeDirectory

log = logging.getLogger(__name__)

INSTANCE, CLUSTER, ROLE = "DBInstanceIdentifier", "DBClusterIdentifier", "Role"
_MEASURE_TIMEOUT_S = 3.0
_SUFFIX = ".sqlite"


def is_measured(metric: MetricSelector) -> bool:
    """Return True if `metric`, with the members Namespace, MetricName, Dimensions and Unit, can have data."""
    names = sorted(dimension["Name"] for dimension in metric.get("Dimensions", ()))
    unit = UNITS.get(metric.get("MetricName", ""))
    is_known = metric.get("Namespace") == NAMESPACE and unit is not None and metric.get("Unit") in (None, unit)
    return is_known and names in ([INSTANCE], [CLUSTER], [CLUSTER, ROLE])


class MetricRepository:
    """The histories of all clusters, in `manager/metrics/`. Use it on the event loop."""

    def __init__(self, manager: Manager) -> None:
        self._manager = manager
        self._directory = manager.directory.root / "metrics"
        #: By resource id.
        self._histories: dict[str, MetricHistory] = {}
        self._builders: dict[str, SampleBuilder] = {}
        # Queries get a thread of their own, so that they can't delay sampling or changes of the state.
        self._query_thread = ThreadPoolExecutor(1, "metric-queries")

    def get_history(self, cluster: ClusterRef) -> MetricHistory:
        if cluster.resource_id not in self._histories:
            self._histories[cluster.resource_id] = MetricHistory(self._directory / f"{cluster.resource_id}{_SUFFIX}")
        return self._histories[cluster.resource_id]

    async def keep_sampling(self) -> None:
        """Take one round of samples just after the start of each time slot."""
        while True:
            await self.remove_deleted()
            await asyncio.sleep(SAMPLE_INTERVAL_S - time.time() % SAMPLE_INTERVAL_S + 0.05)
            time_s = int(time.time())
            await asyncio.gather(*(self._sample(cluster, time_s) for cluster in self._manager.clusters.values()))

    async def _sample(self, cluster: ClusterRef, time_s: int) -> None:
        try:
            measurements = await cluster.measure(_MEASURE_TIMEOUT_S)
        except ControlError as error:  # the cluster is stopped or has no instance, so its metrics have a gap
            log.debug("cluster %s was not measured: %s", cluster.identifier, error)
            return
        samples = self._builders.setdefault(cluster.resource_id, SampleBuilder()).build(measurements)
        samples += self._sample_capacity(cluster, measurements)
        if NodeDirectory(cluster.directory.root).regions_path.exists():
            samples += build_global_samples(await fetch_regions(cluster))
        try:
            await asyncio.to_thread(self.get_history(cluster).add, time_s, samples)
        except (sqlite3.Error, OSError) as error:
            log.warning("the metrics of cluster %s can't be stored: %s", cluster.identifier, error)

    def _sample_capacity(self, cluster: ClusterRef, measurements: Mapping[str, Measurement]) -> Iterator[Sample]:
        members = index_members(self._manager.get_component(Observer).get_last(cluster.resource_id))
        for record in list_instances(self._manager.document, cluster.identifier):
            name = record["attributes"]["DBInstanceIdentifier"]
            seen = measurements.get(name) or members.get(name)
            scaling = cluster.attributes.get("ServerlessV2ScalingConfiguration")
            if seen is None or scaling is None or record["attributes"]["DBInstanceClass"] != SERVERLESS:
                continue
            if (is_paused := seen["state"] == PAUSED) or name in measurements:
                yield from build_capacity_samples(name, seen["role"], scaling["MaxCapacity"], is_paused=is_paused)

    async def remove_deleted(self) -> None:
        """Delete the histories of clusters that no longer exist, also those that an earlier process left behind."""
        stored = await asyncio.to_thread(lambda: {path.stem for path in self._directory.glob(f"*{_SUFFIX}")})
        existing = {cluster.resource_id for cluster in self._manager.clusters.values()}
        for resource_id in (stored | self._histories.keys()) - existing:
            # A state that is empty or has gone back in time lacks the records of clusters that do exist.
            if not self._manager.document["iam"] or (self._manager.directory.clusters / resource_id).exists():
                continue
            self._builders.pop(resource_id, None)
            history = self._histories.pop(resource_id, MetricHistory(self._directory / f"{resource_id}{_SUFFIX}"))
            await asyncio.to_thread(history.delete)

    async def list_metrics(self, since_s: float) -> list[tuple[str, tuple[tuple[str, str], ...]]]:
        """Return the name and the dimensions of each metric that has had a sample since `since_s`. Raises ApiError."""
        found: set[tuple[str, tuple[tuple[str, str], ...]]] = set()
        for cluster in self._manager.clusters.values():
            whole = (CLUSTER, cluster.identifier)
            for name, instance, role in await self._query(partial(self.get_history(cluster).list_series, since_s)):
                found |= {(name, (whole,)), (name, (whole, (ROLE, role)))}
                if instance and not is_hidden(instance):
                    found.add((name, ((INSTANCE, instance),)))
        return sorted(found)

    async def read(self, metric: MetricSelector, periods: Periods) -> dict[int, Summary]:
        """Return the periods in which `metric` (see :func:`is_measured`) has samples. Raises ApiError."""
        if not is_measured(metric):
            return {}
        wanted = {dimension["Name"]: dimension["Value"] for dimension in metric["Dimensions"]}
        # A deleted instance still has its history, so an instance is looked for in every cluster.
        clusters = [c for c in self._manager.clusters.values() if wanted.get(CLUSTER, c.identifier) == c.identifier]
        arguments = metric["MetricName"], wanted.get(INSTANCE), wanted.get(ROLE), periods
        return await self._query(partial(_read_all, [self.get_history(cluster) for cluster in clusters], *arguments))

    async def _query[T](self, function: Callable[[], T]) -> T:
        try:
            return await asyncio.get_running_loop().run_in_executor(self._query_thread, function)
        except (sqlite3.Error, OSError) as error:
            raise ApiError("ServiceUnavailable", f"The metric history can't be read: {error}", status=503) from None


def _read_all(
    histories: Sequence[MetricHistory], metric: str, instance: str | None, role: str | None, periods: Periods
) -> dict[int, Summary]:
    summaries: dict[int, Summary] = {}
    for history in histories:
        for start_s, summary in history.read(metric, instance, role, periods).items():
            summaries[start_s] = summary.merge(summaries.get(start_s))
    return summaries

"""Measure the clusters that have a scalable target, and create or delete their readers through the RDS API."""

from __future__ import annotations

import asyncio
import logging
import time
import uuid

from aurora_mysql.cluster.members.scaling import INTERVAL_S, Capacity, Decision, LoadHistory, decide
from aurora_mysql.cluster.process.measurement import Measurement
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.config import LAST_TIER
from aurora_mysql.cluster.supervisor.auto_scaler import read_rules as read_configured_rules
from aurora_mysql.manager.core.call_events import AUTO_SCALING_SERVICE
from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES, ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.services.autoscaling.records import (
    ACTIVITIES,
    READER_PREFIX,
    TARGETS,
    identify_resource,
    is_auto_scaled,
    read_rules,
)
from aurora_mysql.manager.services.rds.records import list_visible_instances
from aurora_mysql.manager.tables.document import Document, select_fields
from aurora_mysql.manager.tables.scaling import ActivityAttributes, ActivityRecord
from aurora_mysql.util.timers import sleep_aligned

log = logging.getLogger(__name__)

MAX_ACTIVITIES = 50
_MEASURE_TIMEOUT_S, _RETRY_S = 3.0, 30.0


async def keep_scaling(manager: Manager) -> None:
    """Run a step for each cluster in every interval."""
    scalers: dict[str, ClusterScaler] = {}
    while True:
        await (asyncio.sleep(INTERVAL_S) if scalers else sleep_aligned(INTERVAL_S))
        document = manager.document
        # An activity finishes even if its target is deregistered meanwhile.
        names = document[TARGETS].keys() | {name for name in document[ACTIVITIES] if _list_running(document, name)}
        scalers = {name: scalers.get(name) or ClusterScaler(manager, name) for name in names}
        await asyncio.gather(*(scaler.step() for scaler in scalers.values()))


def _list_running(document: Document, cluster: str) -> list[ActivityRecord]:
    return [one for one in document[ACTIVITIES].get(cluster, ()) if one["attributes"]["StatusCode"] == "InProgress"]


def _find_status(document: Document, instance: str) -> str | None:
    record = document[INSTANCES].get(instance)
    return None if record is None else record["attributes"]["DBInstanceStatus"]


class ClusterScaler:
    """Scales one cluster. Cooldowns and activities are in the state, so that a new manager continues them."""

    def __init__(self, manager: Manager, name: str) -> None:
        self._manager, self._name = manager, name
        self._history = LoadHistory()
        self._retry_s = 0.0

    async def step(self) -> None:
        if time.monotonic() < self._retry_s:
            return
        try:
            await self._finish_activities()
            cluster = self._manager.clusters.get(self._name)
            if cluster is not None and self._name in self._manager.document[TARGETS]:
                await self._scale(await self._measure(cluster))
        except ApiError as error:
            log.warning("auto scaling of %s failed, and tries again in %g s: %s", self._name, _RETRY_S, error)
            self._retry_s = time.monotonic() + _RETRY_S

    async def _measure(self, cluster: ClusterRef) -> dict[str, Measurement]:
        """Return the instances' measurements, or none if the cluster must not be scaled now."""
        if cluster.is_home and read_configured_rules(self._manager.config) is not None:
            return {}  # its supervisor scales it
        try:
            return await cluster.measure(_MEASURE_TIMEOUT_S)
        except (ControlError, OSError) as error:
            log.debug("cluster %s can't be measured: %s", self._name, error)
            return {}

    async def _scale(self, measurements: dict[str, Measurement]) -> None:
        self._history.record(time.monotonic(), measurements)
        document = self._manager.document
        target = document[TARGETS].get(self._name)
        if target is None or document[CLUSTERS][self._name]["attributes"]["Status"] != "available":
            return
        visible = list_visible_instances(document, self._name)
        instances = {one["attributes"]["DBInstanceIdentifier"]: one for one in visible}
        statuses = {name: one["attributes"]["DBInstanceStatus"] for name, one in instances.items()}
        writer = next((name for name, one in measurements.items() if one["role"] == "writer"), "")
        if statuses.get(writer) != "available":
            return
        readers = [name for name, status in statuses.items() if name != writer and status != "deleting"]
        own = [name for name in readers if is_auto_scaled(instances[name])]
        states = {*statuses.values(), *(one["state"] for one in measurements.values())}
        capacity = Capacity(
            len(readers),
            len(own) if measurements.keys() >= set(readers) else 0,  # an unmeasured reader may be busy
            states != {"available"} or bool(_list_running(document, self._name)),
            abs(time.time() - target["scaled_out_s"]),  # a clock that went back must not prolong a cooldown
            abs(time.time() - target["scaled_in_s"]),
        )
        decision = decide(read_rules(target), capacity, self._history.samples)
        if decision is not None:
            new = [f"{READER_PREFIX}{uuid.uuid4()}" for _ in range(decision.change)]
            instance_class = instances[writer]["attributes"]["DBInstanceClass"]
            await self._apply(decision, len(readers), new or own[decision.change :], instance_class)

    async def _apply(self, decision: Decision, readers: int, names: list[str], instance_class: str) -> None:
        """Record an activity, and request the creation or deletion of the instances `names`."""
        attributes = select_fields(ActivityAttributes, identify_resource(self._name)) | {
            "ActivityId": str(uuid.uuid4()),
            "Description": f"Setting the number of readers to {readers + decision.change}.",
            "Cause": decision.cause,
            "StartTime": time.time(),
            "StatusCode": "InProgress",
            "Details": ", ".join(names),
        }
        activity: ActivityRecord = {"attributes": attributes, "instances": names, "is_scale_out": decision.change > 0}
        async with self._manager.store.change() as document:
            if self._name not in document[TARGETS]:
                return
            document[ACTIVITIES][self._name] = [activity, *document[ACTIVITIES].get(self._name, ())][:MAX_ACTIVITIES]
        try:
            for name in names:
                if decision.change > 0:
                    await self._create_reader(name, instance_class)
                else:
                    params = {"DBInstanceIdentifier": name}
                    await self._manager.invoke(None, "rds", "DeleteDBInstance", params, AUTO_SCALING_SERVICE)
        except ApiError as error:
            async with self._manager.store.change() as document:
                for failed in _list_running(document, self._name)[:1]:
                    failed["attributes"] |= {
                        "StatusCode": "Failed",
                        "StatusMessage": str(error),
                        "EndTime": time.time(),
                    }
            raise

    async def _create_reader(self, name: str, instance_class: str) -> None:
        params = {
            "DBInstanceIdentifier": name,
            "DBClusterIdentifier": self._name,
            "DBInstanceClass": instance_class,
            "Engine": self._manager.clusters[self._name].attributes["Engine"],
            "PromotionTier": LAST_TIER,
            "Tags": [{"Key": "application-autoscaling:resourceId", "Value": f"cluster:{self._name}"}],
        }
        await self._manager.invoke(None, "rds", "CreateDBInstance", params, AUTO_SCALING_SERVICE)

    async def _finish_activities(self) -> None:
        """End the activities whose instances have settled, which starts their cooldown."""
        if not self._list_settled(self._manager.document):
            return
        async with self._manager.store.change() as document:
            for activity in self._list_settled(document):
                is_out = activity["is_scale_out"]
                if all((name in document[INSTANCES]) == is_out for name in activity["instances"]):
                    result: ActivityAttributes = {"StatusCode": "Successful"}
                else:
                    result = {"StatusCode": "Unfulfilled", "StatusMessage": "The activity was interrupted."}
                activity["attributes"] |= {**result, "EndTime": time.time()}
                if (target := document[TARGETS].get(self._name)) is not None:
                    target["scaled_out_s" if is_out else "scaled_in_s"] = time.time()

    def _list_settled(self, document: Document) -> list[ActivityRecord]:
        return [
            activity
            for activity in _list_running(document, self._name)
            if all(_find_status(document, name) not in ("creating", "deleting") for name in activity["instances"])
        ]

"""Perform the steps that `plan` chooses. A request may change the records while a step waits, so each checks again."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from aurora_mysql.cluster.process.methods import Request
from aurora_mysql.cluster.process.rpc import ControlError, NoResponseError
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.supervisor.shutdown import STOP_TIMEOUT_S
from aurora_mysql.errors import AuroraError
from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES, ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.settings_publisher import SettingsPublisher
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.addresses import get_routing_address
from aurora_mysql.manager.services.rds.engines import get_mysql_port
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.home import sync_home
from aurora_mysql.manager.services.rds.lifecycle import remove_cluster_record, remove_instance_record
from aurora_mysql.manager.services.rds.names import is_hidden
from aurora_mysql.manager.services.rds.observer import (
    PATIENT_TIMEOUT_S,
    Observer,
    find_writer,
    index_members,
    is_following,
)
from aurora_mysql.manager.services.rds.reconciler import directory, disposal
from aurora_mysql.manager.services.rds.reconciler.launcher import Launcher, stop_processes
from aurora_mysql.manager.services.rds.reconciler.operations import REQUEST_TIMEOUT_S, check_listening
from aurora_mysql.manager.services.rds.reconciler.plan import Kind, Observation, Step
from aurora_mysql.manager.services.rds.records import CREATE_DATABASE, SET_PASSWORD, UPGRADE_ENGINE, list_instances
from aurora_mysql.manager.services.rds.restart_events import RestartReporter
from aurora_mysql.manager.tables.clusters import ClusterRecord, InstanceEndpoint
from aurora_mysql.manager.tables.document import Document

_WRITING_OPERATIONS = (SET_PASSWORD, CREATE_DATABASE, UPGRADE_ENGINE)
#: By the status that ends, an instance's event.
_INSTANCE_EVENTS = {
    "creating": ("creation", "DB instance created"),
    "rebooting": ("availability", "DB instance restarted"),
    "renaming": ("notification", "DB instance renamed"),
    "modifying": ("configuration change", "Finished applying modification to DB instance"),
}


@dataclass(frozen=True, slots=True)
class StepRunner:
    """Runs one step. `document` is the state from which the step was planned, and is older than `seen`."""

    manager: Manager
    cluster: ClusterRef
    document: Document
    seen: Observation
    launcher: Launcher

    async def run(self, step: Step) -> None:
        """Raises AuroraError or OSError if the step has to be repeated."""
        if step.instance:
            await {
                Kind.NOTE_WRITER: self._note_writer,
                Kind.ADD_INSTANCE: self._add_instance,
                Kind.REMOVE_INSTANCE: lambda name: self._request(
                    SupervisorRpc.instance_remove(id=self.cluster.get_process_id(name))
                ),
                Kind.FORGET_INSTANCE: self._forget_instance,
                Kind.SET_TIER: self._set_tier,
                Kind.NOTE_PID: self._note_pid,
                Kind.REBOOT: lambda name: self._request(
                    SupervisorRpc.instance_reboot(id=self.cluster.get_process_id(name))
                ),
                Kind.FAIL_OVER: lambda _: self._request(SupervisorRpc.failover(target=None)),
                Kind.MARK_AVAILABLE: self._mark_available,
            }[step.kind](step.instance)
        else:
            await {
                Kind.CREATE_DIRECTORY: self._create_directory,
                Kind.DELETE_CLUSTER: self._delete_cluster,
                Kind.START_PROCESSES: self._start_processes,
                Kind.STOP_PROCESSES: self._stop_processes,
                Kind.MARK_STARTED: self._mark_started,
                Kind.MARK_STOPPED: lambda: self._advance("stopping", "stopped", "notification", "DB cluster stopped"),
                Kind.MARK_FAILED: self._mark_failed,
                Kind.RUN_OPERATION: self._run_operation,
            }[step.kind]()

    @property
    def _record(self) -> ClusterRecord:
        return self.document[CLUSTERS][self.cluster.identifier]

    async def _request(self, request: Request[object]) -> None:
        await self.cluster.call("supervisor", request, timeout_s=REQUEST_TIMEOUT_S)

    async def _publish_settings(self) -> None:
        await self.manager.get_component(SettingsPublisher).publish(self.cluster.identifier)

    async def _advance(self, old: str, new: str, category: str, message: str) -> None:
        async with self.manager.store.change() as document:
            attributes = document[CLUSTERS][self.cluster.identifier]["attributes"]
            if attributes["Status"] == old:
                attributes["Status"] = new
                record_event(document, "db-cluster", self.cluster.identifier, [category], message)

    # -- clusters -----------------------------------------------------------------------------------------------

    async def _create_directory(self) -> None:
        try:
            await self._write_directory()
        except (NoResponseError, ApiError):
            raise
        except (AuroraError, OSError) as error:
            await self._vacate_directory()
            await self._advance("creating", "failed", "failure", f"The DB cluster can't be created: {error}")
        else:
            await self._advance("creating", "available", "creation", "DB cluster created")

    async def _write_directory(self) -> None:
        cluster, source = self.cluster, self._record["source"]
        await self._vacate_directory()
        await asyncio.to_thread(disposal.mark_unused, cluster.directory)
        await hooks.SOURCES[source["kind"]](self.manager, cluster, source)
        await asyncio.to_thread(directory.configure, cluster, (), self.manager.config)

    async def _vacate_directory(self) -> None:
        """Make room for a new cluster. The directory is that of an earlier attempt, unless the record is outdated."""
        await self._stop_processes()
        await asyncio.to_thread(disposal.vacate, self.cluster.directory, "the records say that it is yet to be created")

    async def _delete_cluster(self) -> None:
        cluster = self.cluster
        await self._prepare_deletion()
        await asyncio.to_thread(disposal.delete, cluster.directory)
        async with self.manager.store.change() as document:
            remove_cluster_record(self.manager, document, cluster.identifier)

    async def _prepare_deletion(self) -> None:
        if self.cluster.directory.exists():
            for prepare in hooks.BEFORE_DELETE:
                await prepare(self.manager, self.cluster, self._record)
        if any(reads(self.manager.document, self.cluster.identifier) for reads in hooks.VOLUME_READERS):
            raise ControlError("a snapshot still needs the cluster's data, which the leading manager's machine lacks")

    async def _start_processes(self) -> None:
        cluster = self.cluster
        if not cluster.directory.exists():
            raise ControlError(f"{cluster.directory.root} contains no cluster")
        if self.seen.has_processes and self.seen.is_outdated:
            await self._stop_processes()
        await self._publish_settings()
        instances = list_instances(self.document, cluster.identifier)
        await asyncio.to_thread(directory.configure, cluster, instances, self.manager.config)
        await asyncio.to_thread(disposal.mark_used, cluster.directory)
        await self.launcher.launch(cluster.directory)

    async def _stop_processes(self) -> None:
        await stop_processes(self.cluster.directory, self.manager.config.drain_timeout_s + STOP_TIMEOUT_S)

    async def _mark_failed(self) -> None:
        await self._advance("available", "failed", "failure", f"The DB cluster has failed: {self.seen.start_failure}")

    async def _mark_started(self) -> None:
        if self.seen.status is not None:
            await self._check_endpoints()
        await self._advance("starting", "available", "notification", "DB cluster started")

    async def _check_endpoints(self) -> None:
        attributes = self.cluster.attributes
        await check_listening(attributes["Endpoint"], attributes["Port"])
        if not self.cluster.is_home:
            await check_listening(attributes["ReaderEndpoint"], attributes["Port"])
            await check_listening(get_routing_address(attributes), get_mysql_port(attributes))

    async def _note_writer(self, name: str) -> None:
        async with self.manager.store.change() as document:
            self._record_writer(document, name)

    def _record_writer(self, document: Document, name: str) -> None:
        """Record a failover, whether the API, the command line or a failure has caused it."""
        record = document[CLUSTERS][self.cluster.identifier]
        names = record.get("last_writer", name), name
        if names[0] != name and not (is_following(self.seen.status) or any(map(is_hidden, names))):
            message = f"Completed failover to DB instance: {name}"
            record_event(document, "db-cluster", self.cluster.identifier, ["failover"], message)
            record_event(document, "db-instance", name, ["failover"], "DB instance promoted to writer")
        record["last_writer"] = name

    async def _run_operation(self) -> None:
        operation, name, failure = self._record["operations"][0], self.cluster.identifier, ""
        try:
            if operation["kind"] in _WRITING_OPERATIONS and is_following(self.seen.status):
                raise hooks.OperationError(f"A change ({operation['kind']}) is dropped, since this is now a secondary")
            await hooks.OPERATIONS[operation["kind"]](self.manager, self.cluster, operation["arguments"])
        except hooks.OperationError as error:
            failure = str(error)
        writer = find_writer(await self.manager.get_component(Observer).fetch(self.cluster))
        async with self.manager.store.change() as document:
            record = document[CLUSTERS][name]
            record["operations"] = [other for other in record["operations"] if other["id"] != operation["id"]]
            if writer is not None:  # a client that has waited for a failover then finds its event
                self._record_writer(document, writer)
            if failure:
                record_event(document, "db-cluster", name, ["failure"], failure)

    # -- instances ----------------------------------------------------------------------------------------------

    async def _add_instance(self, name: str) -> None:
        attributes = self.document[INSTANCES][name]["attributes"]
        endpoint = attributes.get("Endpoint", InstanceEndpoint(Address="", Port=0))
        await self._publish_settings()
        port = self.cluster.attributes.get("MysqlPort", endpoint["Port"])
        await self._request(
            SupervisorRpc.instance_add(
                id=self.cluster.get_process_id(name),
                host=endpoint["Address"],
                port=port,
                tier=attributes["PromotionTier"],
            )
        )

    async def _set_tier(self, name: str) -> None:
        await self._request(
            SupervisorRpc.instance_modify(
                id=self.cluster.get_process_id(name), tier=self.document[INSTANCES][name]["attributes"]["PromotionTier"]
            )
        )

    async def _forget_instance(self, name: str) -> None:
        if not self.seen.has_supervisor:
            await asyncio.to_thread(directory.forget_member, self.cluster.directory, self.cluster.get_process_id(name))
        async with self.manager.store.change() as document:
            if name in document[INSTANCES]:
                remove_instance_record(self.manager, document, name)
            if not list_instances(document, self.cluster.identifier):
                document[CLUSTERS][self.cluster.identifier].pop("last_writer", None)

    async def _note_pid(self, name: str) -> None:
        """Note the process that has to go. Any later one has read the settings, because they are published first."""
        await self._publish_settings()
        member = index_members(await self.cluster.fetch_status(PATIENT_TIMEOUT_S)).get(name)
        async with self.manager.store.change() as document:
            if document[INSTANCES].get(name) == self.document[INSTANCES][name]:
                document[INSTANCES][name]["restart"]["pid"] = None if member is None else member["pid"]

    async def _mark_available(self, name: str) -> None:
        planned = self.document[INSTANCES][name]
        if "Endpoint" not in planned["attributes"]:
            await sync_home(self.manager, PATIENT_TIMEOUT_S)
            return
        await self._publish_settings()
        await self.cluster.query("SELECT 1", instance=name)
        await self._check_endpoints()
        if planned["attributes"]["DBInstanceStatus"] == "renaming":
            await check_listening(planned["attributes"]["Endpoint"]["Address"], self.cluster.attributes["Port"])
        async with self.manager.store.change() as document:
            record = document[INSTANCES].get(name)
            if record == planned:
                category, message = _INSTANCE_EVENTS[record["attributes"]["DBInstanceStatus"]]
                record["attributes"]["DBInstanceStatus"] = "available"
                record.pop("restart", None)
                self.manager.get_component(RestartReporter).forget(self.cluster, name)
                record_event(document, "db-instance", name, [category], message)

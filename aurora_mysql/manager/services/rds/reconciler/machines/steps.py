"""The leader's steps for a cluster that spans machines, and the checks of requests for such a cluster."""

from __future__ import annotations

import asyncio
import time
from dataclasses import dataclass, replace
from typing import Unpack

from aurora_mysql.cluster.fleet.forced_recovery import is_recovered, is_recovery_unfinished
from aurora_mysql.cluster.fleet.join import bootstrap_first_node
from aurora_mysql.cluster.process.rpc import ControlError, NoResponseError
from aurora_mysql.cluster.process.supervisor_rpc import MachinesRpc
from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.lifecycle import remove_cluster_record
from aurora_mysql.manager.services.rds.reconciler import disposal
from aurora_mysql.manager.services.rds.reconciler.machines.agent import DELETED, INVITE, Agent, describe_node
from aurora_mysql.manager.services.rds.reconciler.machines.plan import (
    TOKEN_LIFETIME_S,
    HomeView,
    choose_machine,
    list_kept,
)
from aurora_mysql.manager.services.rds.reconciler.operations import DESCRIBE_PART, check_listening
from aurora_mysql.manager.services.rds.reconciler.plan import Kind, Step
from aurora_mysql.manager.services.rds.reconciler.steps import StepRunner
from aurora_mysql.manager.services.rds.records import list_instances
from aurora_mysql.manager.services.rds.zones import list_machine_zones
from aurora_mysql.manager.tables.clusters import ClusterRecord, Machines
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.roster import PORTS

#: The first cluster's ports begin this far above `[machines] port`.
_PORT_OFFSET = 10
#: A machine that is down during more deletions than this keeps the directories of the oldest ones.
_MAX_DELETED = 1000
_MAX_ABANDONED = 10
_NOT_CREATED = "the records say that its cluster is yet to be created"


def view_home(manager: Manager) -> HomeView:
    node_dir = NodeDirectory(manager.directory.home.root)
    machines = tuple(machine.name for machine in node_dir.roster.eligible_machines())
    return HomeView(node_dir.name, machines, time.time(), list_machine_zones(manager))


@dataclass(frozen=True, slots=True)
class MachineStepRunner(StepRunner):
    """Leaves directories and processes to the agents, which follow the records."""

    async def run(self, step: Step) -> None:
        if step.kind == Kind.PLACE_INSTANCE:
            await self._place_instance(step.instance)
        elif step.kind == Kind.REMOVE_MACHINE:
            await self._request(MachinesRpc.machine_remove(name=step.instance))
        elif step.kind == Kind.FOUND:
            await self._found()
        elif step.kind == Kind.INVITE:
            await self._invite()
        elif step.kind == Kind.MARK_SPREAD:
            await self._update(is_spread=True)
            await asyncio.to_thread(disposal.mark_used, self.cluster.directory)
        else:
            await StepRunner.run(self, step)

    async def _update(self, **fields: Unpack[Machines]) -> None:
        async with self.manager.store.change() as document:
            document[CLUSTERS][self.cluster.identifier]["machines"].update(fields)

    async def _invite(self) -> None:
        manager, shared, until_s = self.manager, self._record["machines"], time.time() + TOKEN_LIFETIME_S
        machine = view_home(manager).own if self.seen.status is not None else shared["founder"]
        await self._update(token=await INVITE.ask(manager, machine, self.cluster.resource_id), token_until_s=until_s)

    async def _write_directory(self) -> None:
        """Restore now, while the source exists. An empty volume waits for the writer that can copy it to the others."""
        if self._record["machines"].get("is_restored"):
            await self._found()

    async def _vacate_directory(self) -> None:
        agent = self.manager.get_component(Agent)
        async with agent.lock(self.cluster.resource_id):
            await agent.vacate(self.cluster.directory, _NOT_CREATED, ())

    async def _found(self) -> None:
        """Create the volume on this machine, and place the oldest instance here."""
        manager, cluster, source = self.manager, self.cluster, self._record["source"]
        agent, shared = manager.get_component(Agent), self._record["machines"]
        abandoned_ids = list(filter(None, [*shared.get("abandoned_ids", ()), shared["cluster_id"]]))[-_MAX_ABANDONED:]
        async with agent.lock(cluster.resource_id):
            if is_recovery_unfinished(cluster.directory) or is_recovered(cluster.directory):
                raise NoResponseError("this machine has recovered data of the cluster, which is yet to be adopted")
            await agent.vacate(cluster.directory, _NOT_CREATED, abandoned_ids)
            await asyncio.to_thread(disposal.mark_unused, cluster.directory)
            await hooks.SOURCES[source["kind"]](manager, cluster, source)
            config, own = describe_node(manager, cluster, self._record)
            state = cluster.directory.load()
            if not NodeDirectory(cluster.directory.root).exists:  # a secondary gets its roster from the primary
                membership = manager.document[CLUSTERS][cluster.identifier].get("global_cluster")
                region = manager.region.lstrip("-") if membership is None else membership["cluster_region"]
                own = replace(own, region=region)
                await asyncio.to_thread(bootstrap_first_node, config, cluster.directory, state, own)
            async with manager.store.change() as document:
                fields: Machines = {
                    "founder": own.name,
                    "cluster_id": state.cluster_id,
                    "abandoned_ids": abandoned_ids,
                    "token": "",
                    "token_until_s": 0,
                }
                document[CLUSTERS][cluster.identifier]["machines"].update(fields)
                for index, record in enumerate(list_kept(list_instances(document, cluster.identifier))):
                    record["machine"] = None if index else own.name

    async def _place_instance(self, name: str) -> None:
        async with self.manager.store.change() as document:
            instances, shared = list_instances(document, self.cluster.identifier), self._record["machines"]
            if (record := document[INSTANCES].get(name)) is None:
                return
            home = view_home(self.manager)
            if (
                machine := choose_machine(record, instances, self.seen, home)
                if shared["is_spread"]
                else shared["founder"]
            ):
                record["machine"] = machine
                record.pop("is_displaced", None)

    async def _forget_instance(self, name: str) -> None:
        async with self.manager.get_component(Agent).lock(self.cluster.resource_id):
            await StepRunner._forget_instance(self, name)

    async def _check_stopped_everywhere(self) -> None:
        """Raise ControlError if a machine still runs the cluster, as it does while its manager hangs."""
        node_dir = NodeDirectory(self.manager.directory.home.root)
        for machine in node_dir.roster.eligible_machines():
            try:
                await check_listening(await node_dir.resolve_async(machine.address), self._record["machines"]["port"])
            except OSError:
                continue
            raise ControlError(f"{machine.name} has not stopped it, so the final snapshot could lack commits")

    async def _delete_cluster(self) -> None:
        """Remove this machine's part, and leave a note for the other machines, which may be down now."""
        cluster, agent = self.cluster, self.manager.get_component(Agent)
        parts = await DESCRIBE_PART.ask_all(self.manager, cluster.resource_id)
        if self._record["final_snapshot"] and any(part["is_running"] for part in parts):
            return  # a writer on another machine may still commit
        if self._record["final_snapshot"] and len(parts) < len(list_machine_zones(self.manager)):
            await self._check_stopped_everywhere()
        await self._prepare_deletion()
        cluster_id = self._record["machines"]["cluster_id"]
        async with agent.lock(cluster.resource_id):
            await agent.delete(cluster.directory, cluster_id)
            async with self.manager.store.change() as document:
                remove_cluster_record(self.manager, document, cluster.identifier)
                document[DELETED] = dict(
                    [*document[DELETED].items(), (cluster.resource_id, cluster_id)][-_MAX_DELETED:]
                )


def _prepare_new_cluster(change: hooks.Change[ClusterRecord]) -> None:
    manager = change.call.manager
    if not (change.is_new and manager.has_several_machines):
        return
    source = change.record["source"]
    if source.get("key", source.get("new_key", "")).startswith(f"local:{manager.directory.root}"):
        raise InvalidParameter("On several machines, give a KmsKeyId that all of them have, or set `[encryption] key`.")
    taken = {record["machines"]["port"] for record in change.document[CLUSTERS].values() if "machines" in record}
    first = manager.config.machine_port + _PORT_OFFSET
    port = next(port for port in range(first, first + PORTS * (len(taken) + 1), PORTS) if port not in taken)
    change.record["machines"] = {
        "port": port,
        "is_spread": False,
        "is_restored": source["kind"] not in ("empty", "secondary"),
        "token_until_s": 0,
        "founder": "",
        "cluster_id": "",
        "token": "",
    }


hooks.CLUSTER_CHECKS.append(_prepare_new_cluster)

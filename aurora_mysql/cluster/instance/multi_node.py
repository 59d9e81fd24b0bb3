"""The state that an instance has only in a multi-machine cluster."""

from __future__ import annotations

import asyncio

from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.instance.writer_role import WriterTerm
from aurora_mysql.cluster.process.instance_rpc import FleetHealth, SeedResult
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.region_promotion import staging_dir
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.remote.sockets import SocketLink
from replicas.checkpointer import Checkpointer


class MultiNodeState:
    """An instance's link to the writer's machine, and the clock offset.

    Attributes:
        regions: the region of every instance, by instance id.
        health: the states of the machines and of etcd, as the supervisor last sent them; None on a single machine.
        read_port: the port for reads that a writer on the same machine offloads.
    """

    def __init__(self, instance: InstanceContext) -> None:
        self._instance = instance
        self._writer_link: SocketLink | None = None
        self.regions: dict[str, str] = {}
        self.health: FleetHealth | None = None
        self.read_port = 0

    async def assign(self, regions: dict[str, str], writer_machine: str, term: WriterTerm | None) -> None:
        """Apply the supervisor's assignment. `writer_machine` is empty unless the writer is known and remote."""
        instance, self.regions = self._instance, regions
        link = instance.locator.socket_link(writer_machine) if writer_machine else None
        if self._writer_link is not None and self._writer_link is not link:
            self._writer_link.set_urgent(False)
        if link is not None:
            link.set_urgent(True)  # a promotion must not wait for the copies on the failed writer's machine
        self._writer_link = link
        if instance.receiver is not None:
            instance.receiver.read_port = 0 if writer_machine else self.read_port
        if term is not None:
            term.enable_multi_node()
        self.update_clock_offset()

    def update_clock_offset(self) -> None:
        """Update the clock offset, because lag is measured by the writer's clock."""
        if self._writer_link is not None:
            self._instance.lag.set_offset(round(self._writer_link.clock_offset_s * 1e6))
        elif self._instance.receiver is not None and self._instance.receiver.connected:
            self._instance.lag.set_offset(0)

    async def seed_volume(self) -> SeedResult:
        """Stop replicating, and publish the local data as the first checkpoint of a new volume."""
        instance = self._instance
        if instance.receiver is None or not instance.engine.has_all_data_locally():
            raise ControlError(f"{instance.spec.id} does not have all of its data yet")
        await instance.receiver.stop()
        store = CheckpointStore(
            staging_dir(instance.directory) / "volume", instance.state.cluster_id, root=instance.root
        )
        await Checkpointer(instance.engine, store).take()
        (state,) = await asyncio.to_thread(store.all)
        caught_up_us, missed = max(instance.lag.in_sync_us, state.time_us), instance.lag.lag_lsn(state.lsn)
        return {"lsn": state.lsn, "time_us": state.time_us, "level_us": caught_up_us, "missed": missed}

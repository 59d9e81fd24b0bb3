"""The state that an instance has only in a multi-machine cluster."""

from __future__ import annotations

from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.instance.writer_role import WriterTerm
from aurora_mysql.cluster.process.instance_rpc import FleetHealth
from aurora_mysql.storage.remote.sockets import SocketLink


class MultiNodeState:
    """An instance's link to the writer's machine, and the clock offset.

    Attributes:
        health: the states of the machines and of etcd, as the supervisor last sent them; None on a single machine.
        read_port: the port for reads that a writer on the same machine offloads.
    """

    def __init__(self, instance: InstanceContext) -> None:
        self._instance = instance
        self._writer_link: SocketLink | None = None
        self.health: FleetHealth | None = None
        self.read_port = 0

    async def assign(self, writer_machine: str, term: WriterTerm | None) -> None:
        """Apply the supervisor's assignment. `writer_machine` is empty unless the writer is known and remote."""
        instance = self._instance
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

"""Connect an instance to routers and gateways, and a reader's sessions to the writer."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence

from aurora_mysql.cluster.instance.commit_mark import CommitMark
from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.instance.plan_warm_up.exchange import ShapeExchange
from aurora_mysql.cluster.instance.postgresql_api import PostgresqlEndpoint
from aurora_mysql.cluster.instance.proxied_clients import listen_for_proxied
from aurora_mysql.cluster.process.instance_rpc import PeerAddress, WriterAddress
from aurora_mysql.cluster.state.config import connect_address
from aurora_mysql.cluster.state.identity import IDENTITY
from aurora_mysql.redo.stream import RedoStreamServer
from aurora_mysql.session.mysql.connection import Connection
from aurora_mysql.session.routing.forwarder import STATUS_VARIABLES, Forwarder
from aurora_mysql.session.routing.read_policy import ReadPolicy
from aurora_mysql.session.routing.routes import Target, TargetDocument
from replicas.hot_blocks import HotBlocks
from replicas.peer import Peer


class InstanceRouting:
    """The listener for links and proxied clients, and the writer to which this instance forwards writes."""

    def __init__(self, instance: InstanceContext) -> None:
        self._instance = instance
        self._listener: asyncio.Server | None = None
        self._writer: Target | None = None
        self._is_secondary = False
        self._endpoints: dict[str, tuple[str, int]] = {}
        self._hot_blocks: HotBlocks | None = None
        self.peers: list[Peer] = []
        self.port = 0
        self.commit_mark: CommitMark

    async def start(self, postgresql: PostgresqlEndpoint | None, shapes: ShapeExchange) -> None:
        """Listen on a free loopback port, and enable write forwarding. The instance's SQL server must exist."""
        instance = self._instance
        server = instance.server
        policy = ReadPolicy(server.services, self)
        self.commit_mark = CommitMark(instance.directory.run, instance.engine.native.core)
        instance.engine.native.on_waiting_reads = policy.wait_for_native_reads
        server.services.status.update(dict.fromkeys(STATUS_VARIABLES, 0))

        def create_forwarder(connection: Connection) -> Forwarder:
            return Forwarder(connection, policy, lambda: self._writer)

        server.create_forwarder = create_forwarder
        instance.managed.watch(IDENTITY, lambda _: self._update_endpoints())
        hot_blocks = self._hot_blocks = HotBlocks(instance.engine, instance.directory.token(), lambda: self.peers)
        self._listener = await listen_for_proxied(server, self._endpoints, policy, postgresql, shapes, hot_blocks)
        self.port = self._listener.sockets[0].getsockname()[1]

    def _update_endpoints(self) -> None:
        config, state = self._instance.config, self._instance.state
        self._endpoints["writer"] = connect_address(config.host), state.port
        self._endpoints["reader"] = connect_address(config.reader_host), state.reader_port

    async def stop_warm_up(self) -> None:
        for service in (self._hot_blocks, self._instance.warm_up):
            if service is not None:
                await service.stop()

    def set_peers(self, peers: Sequence[PeerAddress]) -> None:
        """Apply the `peers` of the supervisor's assignment."""
        others = [one for one in peers if one["id"] != self._instance.spec.id]
        self.peers = [
            Peer(one["id"], one["port"], one["machine"], one["is_writer"], one["has_tables"]) for one in others
        ]
        if self._instance.warm_up is not None:
            self._instance.warm_up.peers = self.peers

    def list_read_ports(self, stream: RedoStreamServer | None) -> dict[str, int]:
        """Return the read offload port of each connected reader that serves clients, by instance id."""
        if stream is None:
            return {}
        serving = {peer.id for peer in self.peers}
        return {name: one.read_port for name, one in stream.followers.items() if one.read_port and name in serving}

    def set_writer(self, writer: WriterAddress | None, primary: TargetDocument | None) -> None:
        """Apply the `writer` and the `primary` of the supervisor's assignment."""
        target = None
        if writer is not None:
            self._is_secondary = writer.get("is_following", False)
        if primary is not None:
            target = Target(primary["id"], primary["port"], primary["machine"])
        elif writer is not None and writer.get("link_port") and writer["id"] != self._instance.spec.id:
            target = Target(writer["id"], writer["link_port"], writer.get("machine", ""))
        if target != self._writer:
            self._writer = target
            for forwarder in self._instance.server.list_forwarders():
                forwarder.follow_writer()

    def request_sync(self, callback: Callable[[bool], None]) -> None:
        assert self._instance.receiver is not None
        if self._is_secondary:  # the region's leader can't tell what the writer has acknowledged
            asyncio.get_running_loop().call_soon(callback, False)
            return
        self.commit_mark.follow_if_due()
        self._instance.receiver.sync.request(callback)

    def get_lag_ms(self) -> float | None:
        return self._instance.lag.lag_ms(time.time_ns() // 1000)

"""The gateway sidecar, which proxies all traffic between machines except storage traffic.

It accepts connections from other machines, and forwards local clients and readers to instances on other machines, using
the routes that the supervisor last sent. Instances connect over loopback, so TLS costs their event loops nothing.
Python opens, routes and aborts the tunnels, and the core relays their data.
"""

from __future__ import annotations

import asyncio
import contextlib
import hmac
import logging
import random
import resource
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Unpack

from aurora_mysql.cluster.fleet import tunnels
from aurora_mysql.cluster.fleet.fleet_rpc import GatewayPorts, GatewayRoutes, GatewayRpc, PeerRpc
from aurora_mysql.cluster.fleet.problem_log import ProblemLog
from aurora_mysql.cluster.fleet.sidecars import GATEWAY
from aurora_mysql.cluster.fleet.tunnel_relay import TunnelRelay
from aurora_mysql.cluster.fleet.tunnels import (
    HEADER_TIMEOUT_S,
    Refusal,
    StreamPair,
    TunnelHeader,
    encode_line,
    read_header,
)
from aurora_mysql.cluster.process.instance_rpc import InstanceRpc
from aurora_mysql.cluster.process.methods import Request
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError, ControlServer, Handlers
from aurora_mysql.cluster.process.status import fetch_readiness, try_call_process
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.manager_dir import MANAGER_PEERS
from aurora_mysql.cluster.state.process_versions import PREVIOUS_RELEASE
from aurora_mysql.core._native import MachineTls
from aurora_mysql.errors import StorageError
from aurora_mysql.monitoring.health import HealthCheck, InstanceReport, Probe
from aurora_mysql.monitoring.metrics_server import MetricsServer
from aurora_mysql.network.addresses import listen_address
from aurora_mysql.network.certificates import fingerprint
from aurora_mysql.network.detachable_streams import DetachableStream, MachineStream
from aurora_mysql.network.node_directory import PROTOCOL_VERSIONS, NodeDirectory, is_local_peer, tune_socket
from aurora_mysql.network.region_map import SEPARATOR, RegionMap, qualify
from aurora_mysql.network.roster import Machine
from aurora_mysql.regions.protocol import TUNNEL_TARGET
from aurora_mysql.util.addresses import get_local_port
from aurora_mysql.util.formats import READABLE_FORMATS, find_oldest_release
from aurora_mysql.util.tcp_server import ConnectionServer, Serve

log = logging.getLogger(__name__)

#: The name under which the gateway publishes its control port.
GATEWAY_CONTROL = f"{GATEWAY}.control"
_JOIN_TIMEOUT_S, _HEALTH_TIMEOUT_S = 20.0, 1.0
_MAX_CONNECTIONS, _LISTEN_RETRY_S = 20_000, 5.0
_MAX_UNAUTHENTICATED = 16
_REGION_TARGETS = ("region", TUNNEL_TARGET)


class Gateway:
    def __init__(self, directory: DataDir, config: ClusterConfig, node_dir: NodeDirectory) -> None:
        self._directory, self._config, self._node_dir = directory, config, node_dir
        self._state, self._token = directory.load(), directory.token()
        self._problems = ProblemLog(log)
        self._routes = GatewayRoutes(ports={}, writer=None, readers=[], lost=[], deposed=[], forwarded=[], hosts=[])
        self._redo_port = self._link_port = self._unauthenticated = 0
        proxies: dict[str, Serve] = {
            "writer": self._proxy_to_writer,
            "reader": self._proxy_to_reader,
            "PostgreSQL writer": partial(self._proxy_to_writer, protocol="postgresql"),
            "PostgreSQL reader": self._proxy_postgresql_to_reader,
        }
        self._endpoints = {
            role: ConnectionServer(f"{role} endpoint", proxy, max_connections=_MAX_CONNECTIONS)
            for role, proxy in proxies.items()
        }
        self._forwarders: dict[tuple[str, int], ConnectionServer] = {}
        self._forwarders_lock = asyncio.Lock()
        #: The remote machine and the kind of each open tunnel. The kind is the tunnel's target, such as "writer", with
        #: the prefix "here: " if the tunnel is inbound.
        self._tunnels: dict[asyncio.Task[object], tuple[str, str]] = {}
        self._relay = TunnelRelay()
        self._retiring = asyncio.Event()
        readiness = partial(fetch_readiness, directory)
        check = HealthCheck(self._state.cluster_id, self._probes, readiness, node_dir.list_public_ids)
        self._health = MetricsServer(None, health=check)
        self.handlers = Handlers(GatewayRpc.route.bind(self._route), GatewayRpc.retire.bind(self._retire))

    async def run(self) -> None:
        """Serve until the gateway is retired and its last client has disconnected.

        Raises:
            OSError: an address can't be bound.
        """
        own = self._node_dir.own_machine
        max_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
        serve_machine = partial(self._serve_machine, self._node_dir.tls)
        listener = ConnectionServer("machine", serve_machine, max_connections=_MAX_CONNECTIONS)
        redo = ConnectionServer("redo", self._proxy_redo)
        links = ConnectionServer("link", self._proxy_link, max_connections=_MAX_CONNECTIONS)
        control = ControlServer(self.handlers.handle, self._token)
        self._node_dir.announced.clear()
        await listener.start(listen_address(own.address), own.port)
        self._redo_port = await redo.start()
        self._link_port = await links.start(backlog=1024)
        await self._health.start(self._config.host, own.health_port)
        self._directory.register_process(GATEWAY_CONTROL, await control.start())
        while not self._retiring.is_set():
            await self._update_forwarders()  # an address may have been in use at the last attempt
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._retiring.wait(), _LISTEN_RETRY_S)
        (self._directory.run / f"{GATEWAY_CONTROL}.json").unlink()
        for server in (listener, links, *self._endpoints.values(), *self._forwarders.values()):
            server.stop_listening()
        await asyncio.gather(redo.stop(), self._health.stop())
        await control.stop()
        for task, (_, kind) in self._tunnels.items():
            if not kind.endswith(("writer", "reader")):
                task.cancel()
        while self._tunnels:
            await asyncio.wait(list(self._tunnels))
        self._relay.close()

    def _probes(self) -> list[Probe]:
        """Query the instances for every health check, because a dead supervisor's last report would be stale."""
        return [self._probe(name) for name in self._routes["ports"]]

    async def _probe(self, name: str) -> InstanceReport | None:
        probe: Probe = try_call_process(self._directory, name, InstanceRpc.status())
        try:
            # The timeout includes connecting, which blocks once a stalled instance's backlog is full.
            return await asyncio.wait_for(probe, _HEALTH_TIMEOUT_S)
        except TimeoutError:
            return None

    async def _retire(self) -> None:
        self._retiring.set()

    async def _route(self, **routes: Unpack[GatewayRoutes]) -> GatewayPorts:
        self._routes = routes
        for task, (machine, kind) in self._tunnels.items():
            # Keep supervisor connections: they detect that a lost machine is back.
            if (machine in routes["lost"] and kind not in ("here: supervisor", "here: region")) or (
                machine in routes["deposed"] and kind == "writer"
            ):
                task.cancel()  # otherwise clients hang for minutes and transactions keep their locks
        if routes["hosts"] and routes["hosts"] != [self._config.host, self._config.reader_host]:
            await self._move(*routes["hosts"])
        config, state = self._config, self._state
        listens = await self._listen("writer", routes["writer"] is not None, config.host, state.port)
        listens &= await self._listen("reader", bool(routes["readers"]), config.reader_host, state.reader_port)
        if state.postgresql_port:
            listens &= await self._listen(
                "PostgreSQL writer", routes["writer"] is not None, config.host, state.postgresql_port
            )
            listens &= await self._listen(
                "PostgreSQL reader", bool(routes["readers"]), config.reader_host, state.postgresql_reader_port
            )
        await self._update_forwarders()
        return {"redo_port": self._redo_port, "link_port": self._link_port, "listens": listens}

    async def _move(self, host: str, reader_host: str) -> None:
        """Release the endpoints' addresses after a rename, and move the health checks."""
        self._config = replace(self._config, host=host, reader_host=reader_host)
        for server in self._endpoints.values():
            server.stop_listening()
        self._health.stop_listening()
        try:
            await self._health.start(host, self._node_dir.own_machine.health_port)
        except OSError as error:
            log.error("cannot serve the health checks on %s: %s", host, error)

    async def _listen(self, role: str, enabled: bool, host: str, port: int) -> bool:
        """Start or stop listening on an endpoint. Return False if an instance has not released the address yet."""
        server = self._endpoints[role]
        if not enabled:
            server.stop_listening()
        elif not server.is_listening:
            try:
                await server.start(host, port, reuse_port=role.endswith("reader"), backlog=1024)
            except OSError as error:
                log.debug("cannot listen on %s:%d yet: %s", host, port, error)
                return False
        return True

    async def _update_forwarders(self) -> None:
        """Listen on the forwarded addresses. Members on this machine listen there too, and the kernel shares them."""
        async with self._forwarders_lock:
            wanted = {(endpoint["host"], endpoint["port"]) for endpoint in self._routes["forwarded"]}
            for address in self._forwarders.keys() - wanted:
                self._forwarders.pop(address).stop_listening()
            for address in wanted - self._forwarders.keys():
                server = ConnectionServer(
                    "forwarded address", partial(self._proxy_to_member, address), max_connections=_MAX_CONNECTIONS
                )
                try:
                    await server.start(*address, reuse_port=True, backlog=1024)
                    self._forwarders[address] = server
                except OSError as error:
                    log.warning("cannot listen on %s:%d, and trying again: %s", *address, error.strerror)

    async def _proxy_to_member(
        self, address: tuple[str, int], reader: asyncio.StreamReader, client: asyncio.StreamWriter
    ) -> None:
        endpoint = next((one for one in self._routes["forwarded"] if (one["host"], one["port"]) == address), None)
        if endpoint is None:
            return
        header: TunnelHeader = {**_describe_client(client), "listener": address}
        targets = endpoint["targets"]
        if endpoint["protocol"]:  # a cancel request must reach the machine of its session
            header["protocol"] = endpoint["protocol"]
            chosen = max((target[0] for target in targets), key=lambda name: hash((name, header["client"])))
            targets = [target for target in targets if target[0] == chosen]
        machine, instance, role = random.choice(targets)
        await self._proxy((reader, client), machine, {**header, "to": role, "instance": instance})

    # -- outbound -------------------------------------------------------------------------------------------------

    async def _proxy_to_writer(
        self, reader: asyncio.StreamReader, client: asyncio.StreamWriter, protocol: str = ""
    ) -> None:
        if (writer := self._routes["writer"]) is not None:
            header: TunnelHeader = {**_describe_client(client), "to": "writer", "instance": writer[1]}
            if protocol:
                header["protocol"] = protocol
            await self._proxy((reader, client), writer[0], header)

    async def _proxy_to_reader(self, reader: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        if self._routes["readers"]:
            machine, instance = random.choice(self._routes["readers"])
            await self._proxy(
                (reader, client), machine, {**_describe_client(client), "to": "reader", "instance": instance}
            )

    async def _proxy_postgresql_to_reader(self, reader: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        """Choose the machine by the client's address, so that a cancel request reaches the machine of its session."""
        if readers := self._routes["readers"]:
            header = _describe_client(client)
            machine = max((name for name, _ in readers), key=lambda name: hash((name, header["client"])))
            instance = random.choice([instance for name, instance in readers if name == machine])
            await self._proxy(
                (reader, client), machine, {**header, "to": "reader", "instance": instance, "protocol": "postgresql"}
            )

    async def _proxy_link(self, reader: asyncio.StreamReader, link: asyncio.StreamWriter) -> None:
        """Tunnel a link from the router or a forwarding reader to the machine that its header names."""
        request = await read_header(reader)
        token, machine = str(request.pop("token", "")), str(request.pop("machine", ""))
        if not hmac.compare_digest(token.encode(), self._token.encode()):
            raise ValueError("wrong cluster token")
        if request.get("to") not in ("writer", "reader", TUNNEL_TARGET):
            raise ValueError("a link must lead to a writer, a reader or another region's leader")
        if machine not in self._routes["lost"]:
            await self._proxy((reader, link), machine, {**request, "port": None})  # exempt from security groups

    async def _proxy_redo(self, reader: asyncio.StreamReader, follower: asyncio.StreamWriter) -> None:
        if (leader := self._routes.get("leader", self._routes["writer"])) is not None:
            await self._proxy((reader, follower), leader[0], {"to": "redo", "instance": leader[1]})

    async def _proxy(self, local: StreamPair, name: str, request: TunnelHeader) -> None:
        machine = self._node_dir.find_machine(name)
        if machine is None:
            return
        tune_socket(local[1].get_extra_info("socket"), idle_s=600)
        with self._track_tunnel(name, request["to"]):
            remote = await tunnels.open_relayed_tunnel(self._node_dir, machine, request)
            await self._relay.relay(
                DetachableStream(*local), remote, "decompress" if request.get("packed") else "plain"
            )

    @contextlib.contextmanager
    def _track_tunnel(self, machine: str, kind: str) -> Iterator[None]:
        task = asyncio.current_task()
        assert task is not None
        self._tunnels[task] = machine, kind
        try:
            yield
        finally:
            del self._tunnels[task]

    # -- inbound --------------------------------------------------------------------------------------------------

    async def _serve_machine(self, tls: MachineTls, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        tune_socket(writer.get_extra_info("socket"))
        remote = MachineStream(reader, writer, tls.accept())
        async with asyncio.timeout(HEADER_TIMEOUT_S):
            certificate = fingerprint(await remote.shake_hands())
        if not certificate:
            await self._serve_unauthenticated(remote)
            return
        request = await read_header(remote)
        roster = self._node_dir.roster
        machine = roster.find_by_certificate(certificate)
        if machine is not None and (address := request.get("address")):
            self._node_dir.announced.record(machine.address, address)
        regions = self._node_dir.regions
        if machine is None and regions is not None and (machine := regions.find_by_certificate(certificate)):
            await self._serve_region(remote, request, machine, regions)
        elif machine is None:  # signed by the cluster's CA, so it is a former member or has only just joined
            refusal: Refusal = {"refused": "this machine is not a member of the cluster"}
            if request.get("to") not in _REGION_TARGETS:
                refusal["roster"] = roster.to_json()
            remote.write(encode_line(refusal if regions is None else {**refusal, "regions": regions.to_json()}))
        elif not set(request.get("versions", ())) & set(PROTOCOL_VERSIONS):
            remote.write(encode_line({"refused": f"{self._node_dir.name} runs an incompatible release"}))
        elif release := self._find_needed_release(request):
            reason = f"the cluster needs release {release} or later on {machine.name}"
            self._problems.report(f"release {machine.name}", logging.WARNING, "refused a machine: %s", reason)
            remote.write(encode_line({"refused": reason}))
        elif not (port := self._target_port(request)):
            remote.write(encode_line({"refused": f"{self._node_dir.name} has no {request.get('to')} now"}))
        else:
            with self._track_tunnel(machine.name, f"here: {request['to']}"):
                await self._accept_tunnel(remote, request, port)

    async def _serve_region(
        self, remote: MachineStream, request: TunnelHeader, machine: Machine, regions: RegionMap
    ) -> None:
        """Serve a machine of another region, which reaches only the writer and the services for regions."""
        target = request.get("to", "")
        if target == "writer":
            request["instance"] = request.get("instance", "").rpartition(SEPARATOR)[2]
        port = self._target_port(request) if target == "writer" else self._routes.get("region_ports", {}).get(target)
        if release := self._find_needed_release(request):
            remote.write(encode_line({"refused": f"the global database needs release {release} or later here"}))
        elif not port:  # the map tells a machine of release 0.6's second region that it has left this roster
            remote.write(
                encode_line({"refused": f"region {regions.own} has no {target} here", "regions": regions.to_json()})
            )
        else:
            with self._track_tunnel(qualify(machine.region, machine.name), f"here: {target}"):
                await self._accept_tunnel(remote, request, port)

    async def _accept_tunnel(self, remote: MachineStream, request: TunnelHeader, port: int) -> None:
        local = DetachableStream(*await asyncio.open_connection("127.0.0.1", port))
        try:
            remote.write(encode_line({}))
            if request["to"] in ("writer", "reader", TUNNEL_TARGET):
                local.write(encode_line({**request, "token": self._token}))
            elif request["to"] == "region":
                local.write(self._token.encode() + b"\n")
            await self._relay.relay(remote, local, "compress" if request.get("packed") else "plain")
        finally:
            local.abort()

    def _find_needed_release(self, request: TunnelHeader) -> str:
        """Return the release to which the sender must upgrade, as after a restore of its disk, or an empty string."""
        if "formats" not in request:  # release 0.5 or earlier
            return PREVIOUS_RELEASE
        lacking = READABLE_FORMATS.difference(request["formats"])
        if not lacking or request.get("to") in ("writer", "reader"):  # a retired gateway may still relay clients
            return ""
        try:
            return find_oldest_release(lacking & self._directory.formats.read().active)
        except StorageError as error:  # a failing disk must not cut this machine off
            self._problems.report(
                "formats", logging.WARNING, "the release of another machine is not checked: %s", error
            )
            return ""

    def _target_port(self, request: TunnelHeader) -> int:
        if process := {"supervisor": "supervisor", "manager": MANAGER_PEERS}.get(request.get("to", "")):
            return self._directory.find_control_port(process)
        client_port, redo_port = self._routes["ports"].get(request.get("instance", ""), (0, 0))
        return {"writer": client_port, "reader": client_port, "redo": redo_port}.get(request.get("to", ""), 0)

    async def _serve_unauthenticated(self, remote: MachineStream) -> None:
        """Serve a peer without a certificate. The supervisor checks its join token, or the signature of its request."""
        if self._unauthenticated >= _MAX_UNAUTHENTICATED:
            return
        self._unauthenticated += 1
        try:
            header = await read_header(remote)
            request: Request[Mapping[str, object]]
            if header.get("to") == "join" and isinstance(header.get("request"), dict):
                request = PeerRpc.join(request=header["request"])
            elif header.get("to") == "peer" and "signed" in header:
                request = PeerRpc.answer_peer(signed=header["signed"])
            else:
                raise ControlError("a client certificate is required")
            control = await ControlClient.connect(self._target_port({"to": "supervisor"}), self._token)
            try:
                answer = await control.call(request, timeout_s=_JOIN_TIMEOUT_S)
                remote.write(encode_line(answer))
            finally:
                control.close()
        except ControlError as error:
            remote.write(encode_line({"refused": str(error)}))
        finally:
            self._unauthenticated -= 1


def _describe_client(client: asyncio.StreamWriter) -> TunnelHeader:
    host = (client.get_extra_info("peername") or ("",))[0]
    return {"client": host, "own": is_local_peer(client.transport), "port": get_local_port(client.transport)}

"""Answer the other peers and the health checks while this machine is not yet a member of a cluster."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Sequence

from aurora_mysql.cluster.fleet.peer_messages import PeerState, Phase, describe_wrong_target
from aurora_mysql.cluster.fleet.signed_messages import WrongSecretError, open_request, read_secret
from aurora_mysql.cluster.fleet.tunnels import HEADER_TIMEOUT_S, encode_line, read_header
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.core._native import MachineTls
from aurora_mysql.errors import ConfigError
from aurora_mysql.monitoring.health import HealthCheck
from aurora_mysql.monitoring.metrics_server import MetricsServer
from aurora_mysql.network import certificates
from aurora_mysql.network.addresses import listen_address
from aurora_mysql.network.detachable_streams import MachineStream
from aurora_mysql.network.roster import HEALTH_PORT_OFFSET
from aurora_mysql.util.tcp_server import ConnectionServer

_MAX_CONNECTIONS = 64


class WaitingServer:
    """Listens on the ports that the gateway takes later, from entering the context until leaving it."""

    def __init__(self, config: ClusterConfig, peers: Sequence[str], address: str, phase: Phase) -> None:
        self._config = config
        self._peers = peers
        self._address = address
        self._state = self._describe(phase)
        authority_key = certificates.new_key()
        authority = certificates.new_authority(authority_key, "peer")
        key = certificates.new_key()
        public_key = certificates.public_key_pem(key)
        certificate = certificates.issue_certificate(authority, authority_key, public_key, "peer", address)
        self._fingerprint = certificates.fingerprint(certificate)
        self._tls = MachineTls(authority, certificate, key)
        self._listener = ConnectionServer("peer", self._serve, max_connections=_MAX_CONNECTIONS)
        self._health = MetricsServer(None, health=HealthCheck("", list, _report_not_ready))

    def set_phase(self, phase: Phase) -> None:
        self._state = self._describe(phase)

    def _describe(self, phase: Phase) -> PeerState:
        return {"phase": phase, "peers": self._peers, "incarnation": secrets.token_hex(8)}

    async def __aenter__(self) -> WaitingServer:
        port = self._config.machine_port
        try:
            await self._listener.start(listen_address(self._address), port)
            await self._health.start(self._config.host, port + HEALTH_PORT_OFFSET)
        except OSError as error:
            await self.__aexit__()
            raise ConfigError(f"cannot listen for the peers and the health checks: {error.strerror}") from None
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._listener.stop()
        await self._health.stop()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        remote = MachineStream(reader, writer, self._tls.accept())
        async with asyncio.timeout(HEADER_TIMEOUT_S):
            await remote.shake_hands()
        header = await read_header(remote)
        try:
            secret = read_secret(self._config.secret_file)
            exchange, request = open_request(secret, self._fingerprint, header.get("signed"))
        except WrongSecretError as error:
            remote.write(encode_line({"refused": str(error)}))
            return
        except ConfigError:  # this machine's own loop reports the details
            remote.write(encode_line({"refused": "it can't read its secret"}))
            return
        refusal = describe_wrong_target(request, self._address) or ("it has no cluster" if "join" in request else "")
        remote.write(encode_line(exchange.sign("answer", {"refused": refusal} if refusal else self._state)))


async def _report_not_ready() -> bool:
    return False

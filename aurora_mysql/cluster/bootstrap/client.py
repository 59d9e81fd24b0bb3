"""Send signed requests to the other peers."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Sequence
from typing import Any

from aurora_mysql.cluster.bootstrap.decision import Answers
from aurora_mysql.cluster.fleet.fleet_rpc import JoinRequest, JoinResponse
from aurora_mysql.cluster.fleet.join import create_unverified_context
from aurora_mysql.cluster.fleet.peer_messages import PeerRequest, PeerState
from aurora_mysql.cluster.fleet.signed_messages import Exchange
from aurora_mysql.cluster.fleet.tunnels import encode_line, peer_fingerprint
from aurora_mysql.errors import ConfigError
from aurora_mysql.network.addresses import resolve_async
from aurora_mysql.network.error_text import describe_error
from aurora_mysql.util.tcp_server import MAX_LINE_BYTES

_STATE_TIMEOUT_S = 3.0
_JOIN_TIMEOUT_S = 30.0
_MAX_REFUSAL_CHARS = 300


class PeerClient:
    """Asks the peers at `port`, which is the same on all of them."""

    def __init__(self, secret: bytes, port: int) -> None:
        self._secret = secret
        self._port = port

    async def fetch_states(self, addresses: Sequence[str]) -> Answers:
        answers = await asyncio.gather(*map(self._fetch_state, addresses))
        return dict(zip(addresses, answers, strict=True))

    async def _fetch_state(self, address: str) -> PeerState | str:
        try:
            state: PeerState = await self._call({"target": address}, _STATE_TIMEOUT_S)
        except ConfigError as error:
            return str(error)
        return state

    async def join(self, address: str, request: JoinRequest) -> JoinResponse:
        """Ask the member at `address` for admission. Raises ConfigError."""
        response: JoinResponse = await self._call({"target": address, "join": request}, _JOIN_TIMEOUT_S)
        return response

    async def _call(self, request: PeerRequest, timeout_s: float) -> Any:
        """Return the verified answer. Raises ConfigError if there is none, or if it is a refusal."""
        try:
            async with asyncio.timeout(timeout_s):
                exchange, received = await self._exchange(request)
        except TimeoutError:
            raise ConfigError("no answer in time") from None
        except (OSError, ValueError, RecursionError) as error:
            raise ConfigError(describe_error(error)) from None
        # A peer with another secret can't sign its refusal.
        answer: Any = (
            received if isinstance(received, dict) and "refused" in received else exchange.verify("answer", received)
        )
        if "refused" in answer:
            reason = str(answer["refused"])[:_MAX_REFUSAL_CHARS]
            raise ConfigError("".join(char for char in reason if char.isprintable()))
        return answer

    async def _exchange(self, request: PeerRequest) -> tuple[Exchange, object]:
        host = await resolve_async(request["target"])
        context = create_unverified_context()
        reader, writer = await asyncio.open_connection(host, self._port, ssl=context, limit=MAX_LINE_BYTES)
        try:
            exchange = Exchange(self._secret, peer_fingerprint(writer))
            writer.write(encode_line({"to": "peer", "signed": exchange.sign("request", request)}))
            if not (line := await reader.readline()):
                raise ConnectionError("the connection was closed")
            return exchange, json.loads(line)
        finally:
            if not writer.is_closing():
                writer.transport.abort()

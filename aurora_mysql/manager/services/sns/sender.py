"""Send one request to a subscriber, if the manager's configuration allows its destination."""

from __future__ import annotations

import asyncio
import base64
import ipaddress
import socket
import ssl
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property, partial
from urllib.parse import unquote_to_bytes

import aiohttp
from aiohttp.abc import AbstractResolver, ResolveResult
from yarl import URL

from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.webhook_urls import WebhookUrl, is_allowed, try_parse_url
from aurora_mysql.errors import AuroraError
from aurora_mysql.util.tls_context import create_client_context

TIMEOUT_S, _CONNECT_TIMEOUT_S = 15.0, 4.0
#: A lookup can't be cancelled, so a dead name server would fill the default pool, which writes the state.
_LOOKUPS = ThreadPoolExecutor(128, "subscriber-lookup")


class NoAnswerError(AuroraError):
    """A request was not sent, or not answered. The message has no part of the URL but its origin."""


class Sender:
    """Uses a new connection for each request, and no proxy, cookie or redirect."""

    def __init__(self, config: ClusterConfig) -> None:
        self._config = config

    @cached_property
    def _tls(self) -> ssl.SSLContext:
        context = create_client_context()
        if self._config.notification_ca:
            context.load_verify_locations(self._config.notification_ca)
        return context

    async def post(self, endpoint: str, build: Callable[[str], tuple[dict[str, str], bytes]]) -> int:
        """Return the answer's status. `build` gets the subscriber's IP address, and returns the headers and the body.

        Raises:
            NoAnswerError: the destination is not allowed, can't be reached, or doesn't answer in time.
        """
        url = try_parse_url(endpoint)
        if url is None or not is_allowed(url, self._config.notification_destinations):
            raise NoAnswerError("[manager] notification_destinations does not allow the endpoint")
        try:
            async with asyncio.timeout(TIMEOUT_S):
                addresses = await _resolve(url)
                return await self._send(url, addresses, *build(addresses[0]))
        except TimeoutError:
            raise NoAnswerError(f"{url.origin} did not answer in time") from None
        except OSError as error:
            reason = error.__cause__ if isinstance(error, aiohttp.ClientConnectorError) else error
            # The messages of aiohttp's own errors may quote the URL.
            text = type(reason).__name__ if isinstance(reason, aiohttp.ClientError) else str(reason)
            raise NoAnswerError(f"{url.origin} can't be reached: {text}") from None
        except aiohttp.ClientError as error:
            raise NoAnswerError(f"{url.origin} gave no valid answer: {type(error).__name__}") from None

    async def _send(self, url: WebhookUrl, addresses: list[str], headers: dict[str, str], body: bytes) -> int:
        if url.user:
            credentials = base64.b64encode(unquote_to_bytes(f"{url.user}:{url.password}"))
            headers = headers | {"Authorization": f"Basic {credentials.decode()}"}
        tls = self._tls if url.scheme == "https" else True
        connector = aiohttp.TCPConnector(resolver=_FixedResolver(addresses), ssl=tls, force_close=True)
        timeout = aiohttp.ClientTimeout(sock_connect=_CONNECT_TIMEOUT_S)
        target = URL(url.origin + url.path + url.query, encoded=True)
        async with (
            aiohttp.ClientSession(connector=connector, timeout=timeout, trust_env=False) as session,
            session.post(target, data=body, headers=headers, allow_redirects=False) as response,
        ):
            return response.status


async def _resolve(url: WebhookUrl) -> list[str]:
    try:
        return [str(ipaddress.ip_address(url.host))]
    except ValueError:
        look_up = partial(socket.getaddrinfo, url.host, url.port, type=socket.SOCK_STREAM)
    found = [str(entry[4][0]) for entry in await asyncio.get_running_loop().run_in_executor(_LOOKUPS, look_up)]
    addresses = [address for address in found if may_lead_to(url.host, address)]
    if not addresses:
        raise NoAnswerError(f"{url.host} resolves to {found[0]}, which is allowed only as an address in the URL")
    return addresses


def may_lead_to(name: str, text: str) -> bool:
    """Return False for loopback, link-local and similar addresses, at which the owner of a DNS name could point it."""
    address = ipaddress.ip_address(text)
    address = getattr(address, "ipv4_mapped", None) or address
    if name == "localhost":
        return address.is_loopback
    return not (address.is_loopback or address.is_link_local or address.is_unspecified or address.is_multicast)


class _FixedResolver(AbstractResolver):
    """Returns the addresses that were checked, because a second lookup could find others."""

    def __init__(self, addresses: list[str]) -> None:
        self._addresses = addresses

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        return [
            ResolveResult(
                hostname=host,
                host=address,
                port=port,
                family=socket.AF_INET6 if ":" in address else socket.AF_INET,
                proto=0,
                flags=socket.AI_NUMERICHOST,
            )
            for address in self._addresses
        ]

    async def close(self) -> None:
        """Do nothing, because there is nothing to release."""

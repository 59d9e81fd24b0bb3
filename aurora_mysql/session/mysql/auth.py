"""Server-side authentication: find the account, and run its plugin's exchange with the client.

A failed login must not reveal whether the account exists or has a password. An unknown user goes through the same
exchange as a known one, a wrong password costs the same work with every plugin, and secrets are compared in constant
time. IAM accounts are the exception, because only they are asked for a token. The plugins are in auth_plugins.py.
"""

from __future__ import annotations

import hmac
import logging
import os
import secrets
from collections.abc import Callable
from concurrent.futures import Executor
from contextlib import aclosing
from typing import Protocol

from mysql_mimic.auth import AbstractClearPasswordAuthPlugin, AuthPlugin, NoLoginAuthPlugin, Success
from mysql_mimic.auth import User as PluginUser

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.passwords import CACHING_SHA2, NATIVE
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.session.mysql.auth_plugins import (
    FAST_OK,
    UNMATCHABLE_SHA2_HASH,
    LoginInfo,
    PluginRegistry,
    has_password,
)
from aurora_mysql.session.mysql.protocol import server_packets
from aurora_mysql.session.mysql.protocol.client_packets import LoginRequest
from aurora_mysql.session.mysql.protocol.constants import CLIENT_PLUGIN_AUTH
from aurora_mysql.session.tls import LoginKey

log = logging.getLogger(__name__)

SCRAMBLE_LENGTH = 20
#: Limit for a cleartext password or token. mysql-mimic takes quadratic time to read one, on the event loop.
MAX_CLEAR_PASSWORD_BYTES = 16 << 10
_NOT_IN_SCRAMBLES = bytes((0, ord("$"), *range(128, 256)))
_RANDOM_BYTES = 4096
_FAST_OK_PACKET = server_packets.auth_more_data(FAST_OK)
#: One system call provides about a hundred scrambles.
_unused_scrambles: list[bytes] = []
os.register_at_fork(after_in_child=_unused_scrambles.clear)


def new_scramble() -> bytes:
    """Return 20 random ASCII bytes without NUL or '$', because clients treat the scramble as a string."""
    while not _unused_scrambles:
        data = secrets.token_bytes(_RANDOM_BYTES).translate(None, _NOT_IN_SCRAMBLES)
        _unused_scrambles.extend(
            [data[end - SCRAMBLE_LENGTH : end] for end in range(SCRAMBLE_LENGTH, len(data), SCRAMBLE_LENGTH)]
        )
    return _unused_scrambles.pop()


class LoginIO(Protocol):
    """Packet I/O during a login."""

    @property
    def secure(self) -> bool:
        """True if the connection uses TLS."""
        ...

    @property
    def is_unix_socket(self) -> bool: ...

    def send(self, payload: bytes) -> None: ...

    def hold(self, payload: bytes) -> None:
        """Buffer a packet and send it together with the next one."""
        ...

    async def receive(self) -> bytes:
        """Return the client's next packet. Raises ConnectionError if the client disconnected."""
        ...


class Authenticator:
    """Authenticates the logins of one instance."""

    def __init__(
        self,
        find_account: Callable[[str, str], User | None],
        key: LoginKey,
        default_plugin: str,
        pool: Executor,
        native_share: Callable[[], float] | None = None,
    ) -> None:
        """`native_share` returns the fraction of accounts with the native plugin. None means all use the default."""
        self._find_account = find_account
        self._native_share = native_share
        self.plugins = PluginRegistry(key, pool)
        self.default_plugin = default_plugin
        #: Called with the account, the client's host name and the result of each password check. It may raise.
        self.on_attempt: Callable[[User, str, bool], None] = lambda *_: None
        self._decoy_secret = secrets.token_bytes(32)

    async def login(
        self,
        io: LoginIO,
        request: LoginRequest,
        scramble: bytes,
        host: str,
        host_name: str,
        *,
        new_exchange: bool = False,
    ) -> User:
        """Run the authentication exchange and return the account.

        `scramble` comes from the greeting. `host` is the client's address and `host_name` its name in error messages.
        `new_exchange` forces a new scramble, because clients disagree on which old one COM_CHANGE_USER uses.

        Raises:
            MySQLError: 1045, 1251, 3118, 3159 or 3955. The caller must not read from the client afterwards.
        """
        account = self.resolve_account(request.user, host, host_name)
        if account is not None and account.plugin == self.plugins.iam.name and not io.secure:
            # With a decoy, the client would fail on its own: a token is too long to be encrypted with the RSA key.
            log.info("IAM login of %r refused: the connection does not use TLS", request.user)
            raise mysql_error(
                ER.ACCESS_DENIED_ERROR, request.user, host_name, "YES" if has_password(request.auth_response) else "NO"
            )
        is_private = io.secure or io.is_unix_socket  # clients then send a password without encrypting it
        real = account if account is not None and self._may_use_plugin(account, secure=io.secure) else None
        target = real if real is not None else self._make_decoy(request.user)
        plugin = self.plugins.get_plugin(target.plugin)
        assert plugin is not None
        # A client that lacks the greeting's plugin, such as a MariaDB replica, sends nothing until it gets a challenge.
        if request.plugin == NATIVE != self.default_plugin and target.auth_string and not request.auth_response:
            new_exchange = True
        scramble, response = await _negotiate_plugin(io, request, plugin, scramble, new_exchange=new_exchange)
        verified = plugin is self.plugins.caching_sha2 and plugin.matches_cache(target, response, scramble)
        if verified:
            io.hold(_FAST_OK_PACKET)
        else:
            info = LoginInfo(
                username=request.user,
                data=response,
                user=PluginUser(target.user, target.auth_string, plugin.name),
                connect_attrs=request.attributes,
                client_plugin_name=plugin.client_plugin_name or request.plugin,
                # Plugins take their challenge from these two fields, also after a switch of the plugin.
                handshake_auth_data=scramble,
                handshake_plugin_name=plugin.name,
                account=target,
                secure=is_private,
                address=host,
            )
            verified = await _run_plugin(io, plugin, info)
        if not verified and has_password(response) and plugin is not self.plugins.caching_sha2:
            await self.plugins.caching_sha2.simulate_refusal(scramble, secure=is_private)
        if real is not None:
            self.on_attempt(real, host_name, verified)
        if not verified or real is None or (real.require_ssl and not io.secure):
            raise mysql_error(
                ER.ACCESS_DENIED_ERROR, request.user, host_name, "YES" if has_password(response) else "NO"
            )
        if real.locked:
            raise mysql_error(ER.ACCOUNT_HAS_BEEN_LOCKED, request.user, host_name)
        return real

    def resolve_account(self, user: str, host: str, host_name: str) -> User | None:
        """Find the account. A loopback client also matches 'localhost', unless an account names its address."""
        account = self._find_account(user, host)
        if host_name == host or (account is not None and account.host == host):
            return account
        named = self._find_account(user, host_name)
        return named if account is None or (named is not None and named.host == host_name) else account

    def _may_use_plugin(self, account: User, *, secure: bool) -> bool:
        """Return False if the account must be refused in the same way as an unknown user."""
        plugin = self.plugins.get_plugin(account.plugin)
        # mysql_no_login has no exchange, so its immediate refusal would reveal that the account exists.
        if plugin is None or isinstance(plugin, NoLoginAuthPlugin):
            return False
        return secure or not isinstance(plugin, AbstractClearPasswordAuthPlugin)

    def _make_decoy(self, user: str) -> User:
        """Return a decoy for a missing account: the exchange is the same, but no password matches.
        Decoys use the native plugin in the same proportion as real accounts, and a name always gets the same plugin."""
        digest = hmac.new(self._decoy_secret, user.encode("utf-8", "replace"), "sha256").hexdigest()
        plugin = self.default_plugin
        if self._native_share is not None:
            plugin = NATIVE if int(digest[-8:], 16) < self._native_share() * 2**32 else CACHING_SHA2
        if plugin == NATIVE:
            return User(user, "%", NATIVE, "*" + digest[:40].upper())
        return User(user, "%", CACHING_SHA2, UNMATCHABLE_SHA2_HASH)


async def _negotiate_plugin(
    io: LoginIO, request: LoginRequest, plugin: AuthPlugin, scramble: bytes, *, new_exchange: bool
) -> tuple[bytes, bytes]:
    """Return the scramble and the client's first response for `plugin`, after switching the client to it if needed.

    Raises:
        MySQLError: 1251 if the client cannot switch.
    """
    wanted = plugin.client_plugin_name  # None accepts every client plugin
    if not request.capabilities & CLIENT_PLUGIN_AUTH:
        if wanted not in (None, NATIVE):
            raise mysql_error(ER.NOT_SUPPORTED_AUTH_MODE)
    elif wanted is not None and (new_exchange or request.plugin != wanted):
        scramble = new_scramble()
        io.send(server_packets.auth_switch(wanted, scramble))
        return scramble, await io.receive()
    return scramble, request.auth_response


async def _run_plugin(io: LoginIO, plugin: AuthPlugin, info: LoginInfo) -> bool:
    """Relay packets between the plugin and the client, and return True if the plugin accepts the login."""
    if isinstance(plugin, AbstractClearPasswordAuthPlugin) and not _is_valid_clear_password(info.data):
        return False
    decision, exchange = await plugin.start(info)
    async with aclosing(exchange):
        while isinstance(decision, bytes):
            io.send(server_packets.auth_more_data(decision))
            decision = await exchange.asend(info.copy(await io.receive()))
    return isinstance(decision, Success)


def _is_valid_clear_password(response: bytes) -> bool:
    """Return True for a short UTF-8 string that ends with NUL. Without a NUL, mysql-mimic would loop forever."""
    if len(response) > MAX_CLEAR_PASSWORD_BYTES or not response.endswith(b"\0"):
        return False
    try:
        response.decode()
    except UnicodeDecodeError:
        return False
    return True

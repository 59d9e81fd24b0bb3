"""The authentication plugins and their registry, built on mysql-mimic's interfaces.

A plugin does no I/O. Its `auth` generator yields bytes to send to the client, is resumed with the client's answer, and
finally yields `Success` or `Forbidden`; `Authenticator` in auth.py drives it. To add a plugin, subclass `AuthPlugin` or
`AbstractClearPasswordAuthPlugin`, and register an instance in `PluginRegistry.__init__`.
"""

from __future__ import annotations

import asyncio
import hashlib
import hmac
import logging
import time
from collections import OrderedDict, deque
from collections.abc import Collection, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass

from mysql_mimic.auth import (
    AbstractClearPasswordAuthPlugin,
    AuthInfo,
    AuthPlugin,
    AuthState,
    Forbidden,
    IdentityProvider,
    NativePasswordAuthPlugin,
    NoLoginAuthPlugin,
    Success,
)
from mysql_mimic.auth import User as PluginUser

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.passwords import CACHING_SHA2, verify_sha2
from aurora_mysql.iam.login_tokens import LoginRefusedError, TokenVerifier
from aurora_mysql.iam.request_context import Origin
from aurora_mysql.session.tls import LoginKey

log = logging.getLogger(__name__)

#: Maximum number of accounts with a cached digest for fast authentication.
CACHE_SIZE = 10_000
FAST_OK = b"\x03"
FULL_NEEDED = b"\x04"
REQUEST_PUBLIC_KEY = b"\x02"
#: A well-formed caching_sha2_password hash that no password has, because '!' is not in the digest's alphabet.
UNMATCHABLE_SHA2_HASH = "$A$005$" + "!" * 63


@dataclass
class LoginInfo(AuthInfo):
    """The `AuthInfo` that every plugin receives. `secure` is True with TLS and on a Unix socket.

    `address` is the client's own, also behind the router or a gateway.
    """

    account: User
    secure: bool
    address: str


def has_password(response: bytes) -> bool:
    """Return True if the client's first response contains a password. Clients send none as no bytes or as one NUL."""
    return bool(response.rstrip(b"\0"))


def xor(a: bytes, b: bytes) -> bytes:
    """Return `a` XOR `b`, with `b` repeated to the length of `a`."""
    n = len(a)
    repeated = (b * (n // len(b) + 1))[:n]
    return (int.from_bytes(a, "big") ^ int.from_bytes(repeated, "big")).to_bytes(n, "big")


def verify_native(response: bytes, scramble: bytes, auth_string: str) -> bool:
    """Return True if the client's response matches the stored ``*HEX`` password hash."""
    if not auth_string:
        return not response
    try:
        stored = bytes.fromhex(auth_string.removeprefix("*"))
    except ValueError:
        return False
    if len(response) != 20 or len(stored) != 20:
        return False
    candidate = xor(response, hashlib.sha1(scramble + stored).digest())
    return hmac.compare_digest(hashlib.sha1(candidate).digest(), stored)


def verify_fast_sha2(response: bytes, scramble: bytes, cached: bytes) -> bool:
    """Return True if the response matches the password whose SHA256(SHA256(password)) is `cached`."""
    if len(response) != 32:
        return False
    candidate = (int.from_bytes(response) ^ int.from_bytes(hashlib.sha256(cached + scramble).digest())).to_bytes(32)
    return hmac.compare_digest(hashlib.sha256(candidate).digest(), cached)


class NativePasswordPlugin(NativePasswordAuthPlugin):
    """mysql_native_password with MySQL's format of the stored hash, compared in constant time."""

    def password_matches(self, user: PluginUser, scramble: bytes, nonce: bytes) -> bool:
        # mysql-mimic calls the client's response `scramble`, and the server's challenge `nonce`.
        return verify_native(scramble, nonce, user.auth_string or "")


class CachingSha2PasswordPlugin(AuthPlugin):
    """caching_sha2_password, with a cache of the digests of verified passwords.

    Invariant: a cached digest is used only while the account still has the hash that it was verified against.
    """

    name = CACHING_SHA2
    client_plugin_name = CACHING_SHA2

    def __init__(self, key: LoginKey, pool: Executor) -> None:
        self._key = key
        self._pool = pool
        self._cache: OrderedDict[tuple[str, str], tuple[str, bytes]] = OrderedDict()
        #: The hashes and digests that the threads have verified last. After a failover, all clients miss the cache at
        #: once, and each would repeat the slow hash.
        self._verified: deque[tuple[str, bytes]] = deque(maxlen=16)
        self._wrong_answer = key.encrypt(b"")

    async def auth(self, auth_info: AuthInfo | None = None) -> AuthState:
        assert isinstance(auth_info, LoginInfo) and auth_info.handshake_auth_data
        account, scramble, encrypted = auth_info.account, auth_info.handshake_auth_data, not auth_info.secure
        if not has_password(auth_info.data):
            yield Forbidden() if account.auth_string else Success(account.user)
            return
        # As in MySQL, a mismatch with the cached digest falls through: only full authentication rejects a login.
        answer = yield FULL_NEEDED
        if encrypted and answer.data == REQUEST_PUBLIC_KEY:
            answer = yield self._key.public_pem
        # An account without a password takes as long to refuse as any other.
        stored = account.auth_string or UNMATCHABLE_SHA2_HASH
        digest = await self._check_in_thread(answer.data, encrypted, scramble, stored)
        if digest is None:
            yield Forbidden()
            return
        self._remember(account, digest)
        yield Success(account.user)

    async def simulate_refusal(self, scramble: bytes, *, secure: bool) -> None:
        """Do as much work as refusing a wrong password takes."""
        await self._check_in_thread(self._wrong_answer, not secure, scramble, UNMATCHABLE_SHA2_HASH)

    def matches_cache(self, account: User, response: bytes, scramble: bytes) -> bool:
        """Return True if fast authentication accepts the client, which then needs no exchange but `FAST_OK`."""
        cached = self._cache.get((account.user, account.host))
        return (
            cached is not None and cached[0] == account.auth_string and verify_fast_sha2(response, scramble, cached[1])
        )

    def _remember(self, account: User, digest: bytes) -> None:
        key = (account.user, account.host)
        self._cache[key] = (account.auth_string, digest)
        self._cache.move_to_end(key)
        if len(self._cache) > CACHE_SIZE:
            self._cache.popitem(last=False)

    def _check_in_thread(
        self, answer: bytes, encrypted: bool, scramble: bytes, auth_string: str
    ) -> asyncio.Future[bytes | None]:
        loop = asyncio.get_running_loop()
        return loop.run_in_executor(self._pool, self._check_full, answer, encrypted, scramble, auth_string)

    def _check_full(self, answer: bytes, encrypted: bool, scramble: bytes, auth_string: str) -> bytes | None:
        """Return the digest to cache if the password is right. Takes milliseconds of CPU, so it runs in a thread."""
        readable = True
        if encrypted:
            plain = self._key.decrypt(answer)
            readable = plain is not None
            answer = xor(plain, scramble) if plain else b""
        password = answer.removesuffix(b"\0")
        digest = hashlib.sha256(hashlib.sha256(password).digest()).digest()
        known = dict(self._verified.copy()).get(auth_string, b"")
        if hmac.compare_digest(digest, known) and readable:
            return digest
        if not verify_sha2(password, auth_string) or not readable:
            return None
        self._verified.append((auth_string, digest))
        return digest


class IamPlugin(AbstractClearPasswordAuthPlugin):
    """Takes an IAM token as the password. `verifier` is None while the cluster's IAM authentication is off."""

    name = "AWSAuthenticationPlugin"

    def __init__(self) -> None:
        self.verifier: TokenVerifier | None = None

    async def auth(self, auth_info: AuthInfo | None = None) -> AuthState:
        assert isinstance(auth_info, LoginInfo)
        user, token = auth_info.username, auth_info.data.partition(b"\0")[0].decode()
        yield Success(user) if self.accepts(user, token, Origin(auth_info.address, auth_info.secure)) else Forbidden()

    def accepts(self, user: str, token: str, origin: Origin) -> bool:
        try:
            if self.verifier is None:
                raise LoginRefusedError("IAM database authentication is not enabled for this cluster")
            principal = self.verifier.verify(token, user, origin, time.time())
        except LoginRefusedError as error:
            log.info("IAM login of %r refused: %s", user, str(error))
            return False
        log.debug("IAM login of %r by %s", user, principal.arn)
        return True

    async def check(self, username: str, password: str) -> str | None:
        """Refuse, because the inherited method accepts everyone and a token can't be checked without its origin."""
        return None


class PluginRegistry(IdentityProvider):
    """The plugins of one instance. `get_user` is not used, because finding an account needs the client's host."""

    def __init__(self, key: LoginKey, pool: Executor) -> None:
        self._plugins: dict[str, AuthPlugin] = {}
        self.caching_sha2 = CachingSha2PasswordPlugin(key, pool)
        self.iam = IamPlugin()
        self.register(NativePasswordPlugin())
        self.register(self.caching_sha2)
        self.register(NoLoginAuthPlugin())
        self.register(self.iam)

    def register(self, plugin: AuthPlugin) -> None:
        """Make `plugin` available to logins, CREATE USER and SHOW PLUGINS."""
        self._plugins[plugin.name] = plugin

    def get_plugin(self, name: str) -> AuthPlugin | None:
        return self._plugins.get(name)

    def get_plugins(self) -> Sequence[AuthPlugin]:
        return list(self._plugins.values())

    @property
    def names(self) -> Collection[str]:
        """A live view of the plugins' names."""
        return self._plugins.keys()

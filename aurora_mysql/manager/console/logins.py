"""The console's login sessions and its limit on failed logins. Both are in memory. This module does no I/O."""

from __future__ import annotations

import hmac
import math
import secrets
from dataclasses import dataclass, field, replace

from aurora_mysql.iam.identities import CredentialsError, Identities, Principal
from aurora_mysql.iam.request_context import Origin
from aurora_mysql.manager.core.errors import ApiError

MAX_LOGINS, MAX_LOGINS_PER_USER = 256, 16
MAX_AGE_S, MAX_IDLE_S = 12 * 3600, 3600
MAX_FAILURES, FAILURE_WINDOW_S = 5, 60
_MAX_FAILURE_RECORDS = 4096


def generate_token() -> str:
    return secrets.token_urlsafe(32)


def is_same_secret(given: str, expected: str) -> bool:
    """Compare in constant time. Nothing matches an empty secret."""
    return bool(expected) and hmac.compare_digest(given.encode(errors="replace"), expected.encode(errors="replace"))


@dataclass(slots=True)
class Login:
    """One logged-in browser. `token` is the value of its cookie."""

    principal: Principal
    key_id: str
    started_s: float
    used_s: float
    token: str = field(default_factory=generate_token)
    csrf_token: str = field(default_factory=generate_token)

    def has_expired(self, now_s: float) -> bool:
        return now_s - self.started_s > MAX_AGE_S or now_s - self.used_s > MAX_IDLE_S

    def copy_for(self, origin: Origin) -> Login:
        """Return the login as one request sees it. A browser's requests may come from different addresses."""
        return replace(self, principal=replace(self.principal, origin=origin))


class Logins:
    """The logins of one manager. At a limit, a new login replaces the one that has been idle longest."""

    def __init__(self) -> None:
        self._logins: dict[str, Login] = {}
        #: By client address and access key id, the time of the first recent failure and the number of failures.
        self._failures: dict[tuple[str, str], tuple[float, int]] = {}

    def log_in(self, identities: Identities, address: str, key_id: str, secret: str, now_s: float) -> Login:
        """Check an access key and return a new login. Raises ApiError."""
        client = (address, key_id[:128])
        first_s, failures = self._failures.get(client, (now_s, 0))
        if now_s - first_s >= FAILURE_WINDOW_S:
            first_s, failures = now_s, 0
        if failures >= MAX_FAILURES:
            wait_s = math.ceil(first_s + FAILURE_WINDOW_S - now_s)
            raise ApiError("Throttling", f"Too many failed logins. Try again in {wait_s} seconds.", status=429)
        self._failures.pop(client, None)
        principal, expected = _find_key(identities, key_id, now_s)
        if principal is None or not is_same_secret(secret, expected):
            self._failures[client] = (first_s, failures + 1)
            if len(self._failures) > _MAX_FAILURE_RECORDS:
                del self._failures[next(iter(self._failures))]
            raise ApiError("AccessDenied", "The access key or its secret is wrong, or the key is inactive.", status=403)
        self._evict(principal)
        login = Login(principal, key_id, now_s, now_s)
        self._logins[login.token] = login
        return login

    def resume(self, token: str, now_s: float) -> Login | None:
        """Return the login of a cookie and record its use, or return None if the login has ended."""
        login = self._logins.get(token)
        if login is None or login.has_expired(now_s):
            self.log_out(token)
            return None
        login.used_s = now_s
        return login

    def log_out(self, token: str) -> None:
        self._logins.pop(token, None)

    def end_revoked(self, identities: Identities, now_s: float) -> None:
        """End the logins whose access key has been disabled or deleted. Call this after each change of identities."""
        for login in list(self._logins.values()):
            principal, _ = _find_key(identities, login.key_id, now_s)
            if principal is None:
                self.log_out(login.token)
            else:
                login.principal = principal  # the user may have a new name

    def _evict(self, principal: Principal) -> None:
        own = [login for login in self._logins.values() if login.principal.id == principal.id]
        if len(own) >= MAX_LOGINS_PER_USER:
            self.log_out(min(own, key=lambda login: login.used_s).token)
        elif len(self._logins) >= MAX_LOGINS:
            self.log_out(min(self._logins.values(), key=lambda login: login.used_s).token)


def _find_key(identities: Identities, key_id: str, now_s: float) -> tuple[Principal | None, str]:
    try:
        return identities.find_credentials(key_id, "", now_s)
    except CredentialsError:
        return None, ""

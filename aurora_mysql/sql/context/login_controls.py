"""Enforce accounts' controls at login. As in MySQL, each instance keeps its own counts, in memory."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass

from aurora_mysql.catalog.account_controls import DAY_S, UNBOUNDED, has_password_expired, read_controls
from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.collations.charsets import WIDE_CHARSETS, get_collation
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.result import Value

_HOUR_S = 3600


@dataclass(slots=True)
class _Count:
    """Events since `since_s`. The count is void if the account's controls no longer have this `version`."""

    version: int
    since_s: float
    value: int = 0


class LoginControls:
    """Counts logins and failed logins, only for existing accounts that have a limit on them."""

    def __init__(self, get_global: Callable[[str], Value], clock: Callable[[], float] = time.time) -> None:
        self._get_global, self.clock = get_global, clock
        self._failures: dict[tuple[str, str], _Count] = {}
        self._logins: dict[tuple[str, str], _Count] = {}

    @property
    def connect_timeout_s(self) -> float:
        return float(self._get_global("connect_timeout"))

    @property
    def is_offline(self) -> bool:
        return bool(self._get_global("offline_mode"))

    @property
    def init_sql(self) -> str:
        return str(self._get_global("init_connect") or "")

    def choose_collation_id(self, requested_id: int) -> int:
        """Return the collation that a session starts with, given the one in the client's handshake."""
        if not self._get_global("skip_character_set_client_handshake"):
            return requested_id
        collation = get_collation(self._get_global("collation_server"))
        return requested_id if collation.charset in WIDE_CHARSETS else collation.id

    def has_password_expired(self, user: User) -> bool:
        return has_password_expired(user, self._get_global("default_password_lifetime"), self.clock())

    def record_attempt(self, user: User, host_name: str, is_verified: bool) -> None:
        """Record the result of a password check. Raises 3955 if the account is blocked, whatever the result."""
        controls, key, now_s = read_controls(user), (user.user, user.host), self.clock()
        if not (controls.failed_login_attempts and controls.lock_days):
            return
        failures = self._failures.get(key)
        if failures is None or failures.version != controls.lockout_version:
            failures = self._failures[key] = _Count(controls.lockout_version, now_s)
        is_unbounded = controls.lock_days == UNBOUNDED
        if not is_unbounded and failures.value >= controls.failed_login_attempts:
            has_lock_ended = _count_midnights(failures.since_s, now_s) >= controls.lock_days
            failures.value = 0 if has_lock_ended else failures.value
        if failures.value < controls.failed_login_attempts:
            failures.value, failures.since_s = 0 if is_verified else failures.value + 1, now_s
        if failures.value >= controls.failed_login_attempts:
            remaining_days = controls.lock_days - _count_midnights(failures.since_s, now_s)
            days = ("unlimited", "unlimited") if is_unbounded else (controls.lock_days, remaining_days)
            raise mysql_error(
                ER.USER_ACCESS_DENIED_FOR_USER_ACCOUNT_BLOCKED_BY_PASSWORD_LOCK,
                user.user,
                host_name,
                *days,
                controls.failed_login_attempts,
            )

    def admit(self, user: User, count_sessions: Callable[[], int]) -> None:
        """Count a login. Raises 1203 or 1226 at a limit. `count_sessions` returns the account's other sessions."""
        controls, key, now_s = read_controls(user), (user.user, user.host), self.clock()
        limit = controls.max_user_connections or self._get_global("max_user_connections")
        if limit and count_sessions() >= limit:
            if controls.max_user_connections:
                raise mysql_error(ER.USER_LIMIT_REACHED, user.user, "max_user_connections", limit)
            raise mysql_error(ER.TOO_MANY_USER_CONNECTIONS, user.user)
        if not controls.max_connections_per_hour:
            return
        logins = self._logins.get(key)
        if logins is None or logins.version != controls.limits_version or now_s - logins.since_s >= _HOUR_S:
            logins = self._logins[key] = _Count(controls.limits_version, now_s)
        if logins.value >= controls.max_connections_per_hour:
            raise mysql_error(
                ER.USER_LIMIT_REACHED, user.user, "max_connections_per_hour", controls.max_connections_per_hour
            )
        logins.value += 1

    def reset_hourly_counts(self) -> None:
        self._logins.clear()

    def reset_failures(self) -> None:
        self._failures.clear()


def _count_midnights(start_s: float, end_s: float) -> int:
    """Return the number of changes of the UTC date. MySQL measures a lock's time in calendar days."""
    return int(end_s // DAY_S - start_s // DAY_S)

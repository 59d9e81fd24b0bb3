"""An account's connection limits, lockout policy and password lifetime.

They are stored in `User.attributes`. Earlier releases keep that mapping unchanged, whereas a new field of `User` would
stop their readers during a rolling upgrade.
"""

from __future__ import annotations

import dataclasses
from functools import lru_cache

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.passwords import PASSWORD_PLUGINS

DAY_S = 86_400
#: The `lock_days` of PASSWORD_LOCK_TIME UNBOUNDED, and the `lifetime_days` of PASSWORD EXPIRE DEFAULT.
UNBOUNDED = DEFAULT_LIFETIME = -1


@dataclasses.dataclass(frozen=True, slots=True)
class AccountControls:
    """The field names are stored. A value of 0 turns a control off.

    Attributes:
        password_changed_s: Unix time. It is 0 if an earlier release set the password, which then doesn't age.
        limits_version: changes when a statement sets a limit, so that each instance restarts its hourly count.
        lockout_version: changes when a statement unlocks the account or sets its lockout policy, so that each instance
            forgets the failed logins.
    """

    max_user_connections: int = 0
    max_connections_per_hour: int = 0
    failed_login_attempts: int = 0
    lock_days: int = 0
    lifetime_days: int = DEFAULT_LIFETIME
    password_changed_s: int = 0
    limits_version: int = 0
    lockout_version: int = 0


_DEFAULTS = dataclasses.asdict(AccountControls())


def read_controls(user: User) -> AccountControls:
    return _parse_controls(tuple(map(user.attributes.get, _DEFAULTS)))


@lru_cache(maxsize=1024)
def _parse_controls(values: tuple[str | None, ...]) -> AccountControls:
    return AccountControls(**{name: int(it) for name, it in zip(_DEFAULTS, values, strict=True) if it is not None})


def with_controls(user: User, **changes: int) -> User:
    """Return `user` with new values for these fields of AccountControls."""
    attributes = {**user.attributes, **{name: str(value) for name, value in changes.items()}}
    return dataclasses.replace(user, attributes=attributes)


def with_login_restored(user: User, now_s: float) -> User:
    """Return `user`, whose password has just been reset, with a new password lifetime and no failed logins."""
    return with_controls(user, password_changed_s=int(now_s), lockout_version=int(now_s * 1e6))


def has_password_expired(user: User, default_lifetime_days: int, now_s: float) -> bool:
    if user.password_expired:
        return True
    controls = read_controls(user)
    days = default_lifetime_days if controls.lifetime_days == DEFAULT_LIFETIME else controls.lifetime_days
    if not (days and controls.password_changed_s) or user.plugin not in PASSWORD_PLUGINS:
        return False
    return now_s > controls.password_changed_s + days * DAY_S

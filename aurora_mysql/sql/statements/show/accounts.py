"""Describe an account for SHOW CREATE USER and mysql.user."""

from __future__ import annotations

import json

from aurora_mysql.catalog.account_controls import DEFAULT_LIFETIME, UNBOUNDED, AccountControls, read_controls
from aurora_mysql.catalog.accounts import User


def format_account_options(user: User, *, with_defaults: bool = False) -> str:
    """Return the clauses of CREATE USER that follow the credentials. `with_defaults` includes limits that are 0."""
    controls = read_controls(user)
    limits = _format_limits(
        with_defaults,
        MAX_CONNECTIONS_PER_HOUR=controls.max_connections_per_hour,
        MAX_USER_CONNECTIONS=controls.max_user_connections,
    )
    days = controls.lifetime_days
    lifetime = {DEFAULT_LIFETIME: " DEFAULT", 0: " NEVER"}.get(days, f" INTERVAL {days} DAY")
    lockout = _format_limits(
        with_defaults,
        FAILED_LOGIN_ATTEMPTS=controls.failed_login_attempts,
        PASSWORD_LOCK_TIME="UNBOUNDED" if controls.lock_days == UNBOUNDED else controls.lock_days,
    )
    return (
        f"REQUIRE {'SSL' if user.require_ssl else 'NONE'}{' WITH' if limits else ''}{limits} "
        f"PASSWORD EXPIRE{'' if user.password_expired else lifetime} ACCOUNT {'LOCK' if user.locked else 'UNLOCK'} "
        f"PASSWORD HISTORY DEFAULT PASSWORD REUSE INTERVAL DEFAULT PASSWORD REQUIRE CURRENT DEFAULT{lockout}"
    )


def format_user_attributes(controls: AccountControls) -> str | None:
    """Return the value of mysql.user.User_attributes."""
    if not (controls.failed_login_attempts or controls.lock_days):
        return None
    policy = {"failed_login_attempts": controls.failed_login_attempts, "password_lock_time_days": controls.lock_days}
    return json.dumps({"Password_locking": policy})


def _format_limits(with_defaults: bool, **options: int | str) -> str:
    return "".join(f" {name} {value}" for name, value in options.items() if value or with_defaults)

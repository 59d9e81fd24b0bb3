"""The options that follow the accounts in CREATE USER and ALTER USER."""

from __future__ import annotations

import dataclasses
import time
from typing import Any

from aurora_mysql.catalog.account_controls import DEFAULT_LIFETIME, UNBOUNDED, with_controls
from aurora_mysql.catalog.accounts import User
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor

_CONNECTION_LIMITS = ("MAX_CONNECTIONS_PER_HOUR", "MAX_USER_CONNECTIONS")
_STATEMENT_LIMITS = ("MAX_QUERIES_PER_HOUR", "MAX_UPDATES_PER_HOUR")
_UNSUPPORTED_POLICIES = (("PASSWORD", "HISTORY"), ("PASSWORD", "REUSE", "INTERVAL"))
_MAX_LIMIT, _MAX_LIFETIME_DAYS, _MAX_LOCKOUT_VALUE = 2**32 - 1, 65535, 32767


@dataclasses.dataclass
class AccountOptions:
    """New values for `fields` of User and for `controls`, the fields of AccountControls."""

    fields: dict[str, Any] = dataclasses.field(default_factory=dict)
    controls: dict[str, int] = dataclasses.field(default_factory=dict)

    def apply(self, user: User) -> User:
        # The time serves as a version, because a counter would repeat when an account is dropped and created again.
        controls, version = dict(self.controls), time.time_ns() // 1000
        if controls.keys() & {"max_connections_per_hour", "max_user_connections"}:
            controls["limits_version"] = version
        if controls.keys() & {"failed_login_attempts", "lock_days"} or self.fields.get("locked") is False:
            controls["lockout_version"] = version
        return with_controls(dataclasses.replace(user, **self.fields), **controls)


def parse_account_options(cur: TokenCursor) -> AccountOptions:
    """Parse REQUIRE, ACCOUNT, PASSWORD and resource limit options, up to the end of the statement."""
    options = AccountOptions()
    while not cur.at_end and not cur.peek_op(";"):
        if cur.accept_word("REQUIRE"):
            word = cur.accept_any("NONE", "SSL")
            if word is None:
                raise unsupported("REQUIRE with certificate conditions")
            options.fields["require_ssl"] = word == "SSL"
        elif cur.accept_word("ACCOUNT"):
            options.fields["locked"] = cur.expect_any("LOCK", "UNLOCK") == "LOCK"
        elif cur.accept_word("PASSWORD", "EXPIRE"):
            _parse_expiry(cur, options)
        elif cur.accept_word("WITH"):
            while (limit := cur.accept_any(*_CONNECTION_LIMITS, *_STATEMENT_LIMITS)) is not None:
                if limit in _STATEMENT_LIMITS:
                    _expect_disabled(cur, limit, "0")
                else:
                    options.controls[limit.lower()] = min(cur.expect_integer_part(), _MAX_LIMIT)
        elif cur.accept_word("FAILED_LOGIN_ATTEMPTS"):
            options.controls["failed_login_attempts"] = _parse_lockout_value(cur, "FAILED_LOGIN_ATTEMPTS")
        elif cur.accept_word("PASSWORD_LOCK_TIME"):
            is_unbounded = cur.accept_word("UNBOUNDED")
            options.controls["lock_days"] = (
                UNBOUNDED if is_unbounded else _parse_lockout_value(cur, "PASSWORD_LOCK_TIME")
            )
        elif cur.accept_word("PASSWORD", "REQUIRE", "CURRENT"):
            if not cur.accept_any("DEFAULT", "OPTIONAL"):
                raise unsupported("PASSWORD REQUIRE CURRENT")
        elif (policy := next((words for words in _UNSUPPORTED_POLICIES if cur.accept_word(*words)), None)) is not None:
            _expect_disabled(cur, " ".join(policy), "DEFAULT", "0")
        elif word := cur.accept_any("COMMENT", "ATTRIBUTE", "DISCARD", "ADD", "MODIFY", "DROP"):
            raise unsupported(f"{word} of accounts")
        else:
            raise cur.syntax_error()
    return options


def _parse_expiry(cur: TokenCursor, options: AccountOptions) -> None:
    if word := cur.accept_any("NEVER", "DEFAULT"):
        options.controls["lifetime_days"] = 0 if word == "NEVER" else DEFAULT_LIFETIME
    elif cur.accept_word("INTERVAL"):
        days = cur.expect_integer()
        cur.expect_word("DAY")
        if not 0 < days <= _MAX_LIFETIME_DAYS:
            raise mysql_error(ER.WRONG_VALUE, "DAY", days)
        options.controls["lifetime_days"] = days
    else:
        options.fields["password_expired"] = True


def _parse_lockout_value(cur: TokenCursor, option: str) -> int:
    """Parse a number. DEFAULT and ``0 DAY`` are not MySQL's syntax, but earlier releases accepted them."""
    value = 0 if cur.accept_word("DEFAULT") else cur.expect_integer()
    if value > _MAX_LOCKOUT_VALUE:
        raise mysql_error(ER.WRONG_VALUE, option, value)
    if not value:
        cur.accept_word("DAY")
    return value


def _expect_disabled(cur: TokenCursor, option: str, *allowed: str) -> None:
    """Parse an option that appears in account dumps. Only the values that disable it are supported."""
    value = cur.next().upper
    if value not in allowed:
        raise unsupported(f"{option} {value}")
    if value == "0":
        cur.accept_word("DAY")

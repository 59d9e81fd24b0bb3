"""Keep accounts from reusing a password, as `password_history` and `password_reuse_interval` ask.

The history is in `User.attributes`, which earlier releases keep. All its digests have the same salt, so that a check
costs the event loop one key derivation however long the history is.
"""

from __future__ import annotations

import dataclasses
import hashlib
import secrets

from aurora_mysql.catalog.account_controls import DAY_S
from aurora_mysql.catalog.accounts import User
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.sql.context.variables.variable_definitions import MAX_PASSWORD_HISTORY

#: The value is the salt, and then ``time:digest`` for each password, newest first, separated by spaces.
_ATTRIBUTE = "password_history"
_ITERATIONS, _SALT_BYTES, _DIGEST_BYTES = 5000, 16, 16


@dataclasses.dataclass(frozen=True, slots=True)
class ReusePolicy:
    """A new password must differ from the last `count`, and from those that were set in the last `days`."""

    count: int = 0
    days: int = 0

    def remember(self, user: User, password: str, now_s: int) -> User:
        """Return `user` with `password` in its history. Raises 3638. As in MySQL, the empty password is exempt."""
        if not password or not (self.count or self.days):
            return user
        salt, *entries = user.attributes.get(_ATTRIBUTE, secrets.token_hex(_SALT_BYTES)).split()
        secret = password.encode(errors="surrogatepass")
        digest = hashlib.pbkdf2_hmac("sha256", secret, salt.encode(), _ITERATIONS, _DIGEST_BYTES).hex()
        recent = [
            entry
            for number, entry in enumerate(entries)
            if number < self.count or now_s - int(entry.partition(":")[0]) < self.days * DAY_S
        ]
        if any(entry.endswith(digest) for entry in recent):
            account = f"'{user.user}@{user.host}'"
            message = f"Cannot use these credentials for {account} because they contradict the password history policy"
            raise MySQLError(ER.CREDENTIALS_CONTRADICT_TO_HISTORY, "HY000", message)
        history = " ".join((salt, f"{now_s}:{digest}", *recent[: MAX_PASSWORD_HISTORY - 1]))
        return dataclasses.replace(user, attributes={**user.attributes, _ATTRIBUTE: history})

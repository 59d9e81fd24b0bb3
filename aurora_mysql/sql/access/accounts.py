"""Match a login's user and host to an account."""

from __future__ import annotations

import ipaddress

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.sql.udf.like import matches_exactly


def find_account(catalog: Catalog, user: str, host: str) -> User | None:
    """Return the best match for `user` from `host`, in MySQL's order: most specific host, then named over anonymous."""
    matches = [
        account for account in catalog.users.values() if account.user in (user, "") and host_matches(account.host, host)
    ]
    return min(matches, key=lambda account: (_specificity(account.host), account.user == ""), default=None)


def host_matches(pattern: str, host: str) -> bool:
    """Return True if `host` matches a MySQL host pattern: % and _ wildcards, or address/netmask."""
    if "/" in pattern:
        try:
            return ipaddress.ip_address(host) in ipaddress.ip_network(pattern, strict=False)
        except ValueError:
            return False
    return matches_exactly(pattern.lower(), host.lower())


def _specificity(pattern: str) -> tuple[int, int]:
    wildcard = min((pattern.find(c) for c in "%_" if c in pattern), default=-1)
    if wildcard < 0:
        return (1, 0) if "/" in pattern else (0, 0)
    return (2, -wildcard) if pattern != "%" else (3, 0)

"""Derive an instance's connection limits from the operating system's file descriptor limit."""

from __future__ import annotations

import resource

#: Descriptors reserved for files, pending logins and other instances. A low hard limit reduces them.
RESERVED_FDS = 2560
#: The part of the reserve that pending logins cannot use.
_NON_LOGIN_FDS = 560
#: An idle writer has about 70 descriptors, half of them for six local copies. This adds room for journals, new
#: segments, 8 core threads, 15 readers, other machines, a checkpoint and lent sockets.
_MIN_NON_LOGIN_FDS = 320
_MIN_RESERVED_FDS = _MIN_NON_LOGIN_FDS + 64
_MAX_LENT_SOCKETS = 1024


def get_max_connections() -> int | None:
    """Return the number of sessions that the hard limit allows, or None if it is unlimited."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    return None if hard == resource.RLIM_INFINITY else max(1, hard - _count_reserved(hard))


def get_max_logins() -> int:
    """Return the maximum number of connections that have not logged in yet."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    spare = _count_reserved(hard)
    return max(1, spare - _compute_share(spare, _MIN_NON_LOGIN_FDS, _NON_LOGIN_FDS))


def get_max_lent_sockets() -> int:
    """Return how many sockets the native core may serve. Each takes a second descriptor from the reserve."""
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return _MAX_LENT_SOCKETS if soft == resource.RLIM_INFINITY else min(_MAX_LENT_SOCKETS, soft // 16)


def _count_reserved(hard: int) -> int:
    return RESERVED_FDS if hard == resource.RLIM_INFINITY else _compute_share(hard, _MIN_RESERVED_FDS, RESERVED_FDS)


def _compute_share(total: int, minimum: int, maximum: int) -> int:
    """Return half of `total` within the bounds, but always leave an eighth, so that some clients can connect."""
    return min(max(total // 2, minimum), maximum, total - total // 8)


def raise_soft_limit(connections: int) -> bool:
    """Raise the soft limit to allow `connections` sessions. Return False if the hard limit is too low."""
    required = connections + RESERVED_FDS
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY or soft >= required:
        return True
    fits = hard == resource.RLIM_INFINITY or required <= hard
    resource.setrlimit(resource.RLIMIT_NOFILE, (required if fits else hard, hard))
    return fits

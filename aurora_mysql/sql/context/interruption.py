"""Decides which error the client of a killed statement receives."""

from __future__ import annotations

#: These errors say that the transaction has ended, or that it may still commit: a failed commit (1114, 1180, 1836), a
#: lock conflict (1205, 1213) or a rolled back XA transaction (1402, 1613, 1614).
_TRANSACTION_OUTCOMES = frozenset((1114, 1180, 1205, 1213, 1402, 1613, 1614, 1836))


def is_transaction_outcome(errno: int) -> bool:
    """Return True if the client must get this error although the statement was killed.

    An interruption tells the client that only the statement was undone, and that it is safe to repeat it.
    """
    return errno in _TRANSACTION_OUTCOMES

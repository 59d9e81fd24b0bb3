"""Decides which error the client of a killed statement receives."""

from __future__ import annotations

from aurora_mysql.errors import ER

#: These errors say that the transaction has ended, or that it may still commit: a failed commit (1114, 1180, 1836), a
#: lock conflict (1205, 1213) or a rolled back XA transaction (1402, 1613, 1614).
_TRANSACTION_OUTCOMES = frozenset(
    (
        ER.RECORD_FILE_FULL,
        ER.ERROR_DURING_COMMIT,
        ER.LOCK_WAIT_TIMEOUT,
        ER.LOCK_DEADLOCK,
        ER.XA_RBROLLBACK,
        ER.XA_RBTIMEOUT,
        ER.XA_RBDEADLOCK,
        ER.READ_ONLY_MODE,
    )
)


def is_transaction_outcome(errno: int) -> bool:
    """Return True if the client must get this error although the statement was killed.

    An interruption tells the client that only the statement was undone, and that it is safe to repeat it.
    """
    return errno in _TRANSACTION_OUTCOMES

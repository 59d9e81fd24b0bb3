"""Transactions, modelled on InnoDB. The core keeps each one's read view, locks, write set and savepoints.

Plain reads use the read view (REPEATABLE READ) or the newest committed state (READ COMMITTED, autocommit). Writes and
locking reads use the newest committed row, under strict two-phase locking. Writes stay in the write set until COMMIT.

`transaction.py` has Python's handle. The other modules have the operations that Python's executors run in it.
"""

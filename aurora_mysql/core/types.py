"""Names for the fields of the tuples that Python and the native core exchange."""

from __future__ import annotations

from typing import Any, NamedTuple

from aurora_mysql.core._native import StatementCache

_Row = tuple[Any, ...]


class SessionOptions(NamedTuple):
    """The session state that native statements depend on. Only a command that runs in Python can change it."""

    cache: StatementCache
    #: Identifies the session in its records.
    client: object
    #: The protocol's status flags outside a transaction.
    status: int
    deprecates_eof: bool
    max_command_bytes: int
    #: A slower statement produces a record. Other statements are only added to totals.
    record_above_s: float
    counts_found_rows: bool
    checks_foreign_keys: bool
    uses_real_time: bool
    is_repeatable_read: bool


class NativeRecord(NamedTuple):
    """One execution. `source` is the text of a query, or the parameters of a prepared statement."""

    client: Any
    tag: Any
    source: str | _Row
    age_s: float
    latency_s: float
    lock_wait_s: float
    rows_sent: int
    rows_affected: int


class NativeTotals(NamedTuple):
    """The sums of several executions of one statement. `buckets` has a count and a total time per latency bucket."""

    first_age_s: float
    last_age_s: float
    min_s: float
    lock_wait_s: float
    rows_sent: int
    rows_affected: int
    buckets: list[tuple[int, float]]


class NativeCounts(NamedTuple):
    """The core's counters since they were last taken."""

    received_bytes: int
    sent_bytes: int
    parallel_statements: int
    latch_wait_ns: int
    lock_waits: int
    lock_wait_us: int
    max_lock_wait_us: int


class NativeTransaction(NamedTuple):
    """An open transaction that continues in Python. Its row locks are already claimed."""

    age_s: float
    view_lsn: int | None
    locks: list[tuple[_Row, str]]
    #: The table id, the committed row and the new row of each change.
    rows: list[tuple[int, _Row | None, _Row | None]]


class Departure(NamedTuple):
    """The state of a session that has left the core."""

    statements: int
    row_count: int
    found_rows: int | None
    last_insert_id: int | None
    commit_lsn: int
    transaction: _Row | None
    #: The response and the record of a statement whose commit is in flight.
    commit: tuple[bytes, _Row] | None
    #: The record of a statement that KILL has ended. It has no response yet.
    killed: _Row | None
    #: Decrypted packets whose commands have had no effect.
    unread: bytes
    #: Bytes that the socket has not taken.
    unsent: bytes
    is_broken: bool
    #: The `PythonReason` for which the core has not run the next command, if the core knows one.
    declined: str | None

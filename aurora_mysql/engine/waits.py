"""Names the waits of a running statement. docs/reference/load-history.md explains each wait to users."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Protocol

from aurora_mysql.engine.duckdb_reason import DuckDbReason


class Wait(StrEnum):
    """The values are stored, and appear in metrics and in the API, so they must not change."""

    CPU = "CPU"
    PLANNING = "planning"
    DUCKDB = "DuckDB"
    ROW_LOCK = "row lock"
    METADATA_LOCK = "metadata lock"
    NAMED_LOCK = "named lock"
    COMMIT = "commit"
    THROTTLING = "throttling"
    DISK_READ = "disk read"
    CLIENT = "client"
    READER = "reader"
    SLEEP = "sleep"


#: These use the instance's processors.
CPU_WAITS = (Wait.CPU, Wait.PLANNING, Wait.DUCKDB)
LOCK_WAITS = (Wait.ROW_LOCK, Wait.METADATA_LOCK, Wait.NAMED_LOCK)


@dataclass(slots=True)
class StatementUsage:
    """The engine writes these values while a statement runs, and the statement's record and the sampler read them."""

    #: The current wait, apart from locks. The load sampler's thread reads it.
    wait: Wait = Wait.CPU
    lock_wait_s: float = 0.0
    used_duckdb: bool = False
    #: The first reason that the statement has found for not using the row store.
    duckdb_reason: DuckDbReason | None = None


class WaitingSession(Protocol):
    """A session whose wait the sampler reads. Lock waits don't set it, because the lock manager lists them."""

    usage: StatementUsage


class Waiting:
    """A context manager that shows a session as waiting. It is a class because that is faster than a generator."""

    __slots__ = ("_outer", "_usage", "_wait")

    def __init__(self, session: WaitingSession, wait: Wait) -> None:
        self._usage, self._wait = session.usage, wait

    def __enter__(self) -> None:
        self._outer, self._usage.wait = self._usage.wait, self._wait

    def __exit__(self, *_: object) -> None:
        self._usage.wait = self._outer

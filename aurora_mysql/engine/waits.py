"""Names the waits of a running statement for the history of load. docs/load.md explains each wait to users."""

from __future__ import annotations

from enum import StrEnum
from typing import Protocol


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


class WaitingSession(Protocol):
    """A session whose wait the sampler reads. Lock waits don't set it, because the lock manager lists them."""

    wait: Wait


class Waiting:
    """A context manager that shows a session as waiting. It is a class because that is faster than a generator."""

    __slots__ = ("_outer", "_session", "_wait")

    def __init__(self, session: WaitingSession, wait: Wait) -> None:
        self._session, self._wait = session, wait

    def __enter__(self) -> None:
        self._outer, self._session.wait = self._session.wait, self._wait

    def __exit__(self, *_: object) -> None:
        self._session.wait = self._outer

"""The interface through which statements and sessions use the cluster's binary log."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import NamedTuple, Protocol

from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import SessionContext


class LogStatus(NamedTuple):
    """The name and size of each file, oldest first, and the GTIDs up to the end of the last one."""

    files: list[tuple[str, int]]
    gtids: str
    is_encrypted: bool


class BinaryLog(Protocol):
    """The binary log. Methods that wait can be killed, and raise 1381 unless :attr:`is_active`."""

    @property
    def is_active(self) -> bool:
        """True if this instance is the writer and log_bin is on."""
        ...

    @property
    def size_bytes(self) -> int: ...

    @property
    def pending_transactions(self) -> int:
        """The number of committed transactions that the log doesn't have yet."""
        ...

    def get_executed_gtids(self) -> str: ...

    def get_purged_gtids(self) -> str: ...

    async def apply_setting(self, ctx: SessionContext) -> None:
        """Wait until a change of log_bin has taken effect."""
        ...

    async def read_status(self, ctx: SessionContext) -> LogStatus:
        """Wait until the log has every committed transaction, and describe it."""
        ...

    async def rotate(self, ctx: SessionContext) -> None: ...

    async def purge(self, ctx: SessionContext, *, to_file: str | None = None, before_us: int = 0) -> None:
        """Delete the files before `to_file` (1373 if it is unknown), or those closed before a time."""
        ...

    def list_events(self, ctx: SessionContext, file: str, position: int) -> AsyncGenerator[list[Row]]:
        """Yield the rows of SHOW BINLOG EVENTS in batches. An empty `file` means the oldest."""
        ...

    def dump(self, ctx: SessionContext, command: bytes) -> AsyncGenerator[list[bytes]]:
        """Yield batches of the events that a dump command asks for. Raises 1236 if they are not available."""
        ...

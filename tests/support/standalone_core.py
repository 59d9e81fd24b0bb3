"""The core's lock manager and write set, without an engine."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from aurora_mysql.core import _native
from aurora_mysql.core.lock_names import Resource
from aurora_mysql.engine.keys import Key, TableKeys
from aurora_mysql.engine.locks.manager import LockManager, next_session_id
from aurora_mysql.engine.rows.own_rows import OwnRows
from aurora_mysql.engine.transaction.transaction import Mark
from aurora_mysql.redo.record import Row, TableChange
from aurora_mysql.redo.spilled_changes import ChangeSpool


def with_locks(work: Callable[[LockManager], Awaitable[None]], timeout_s: float = 30.0) -> None:
    """Run `work` on a fresh lock manager whose waits the event loop continues."""

    async def main() -> None:
        core, loop = _native.Core(_native.Counters(), 1), asyncio.get_running_loop()
        locks = LockManager(core)
        loop.add_reader(core.fileno(), lambda: locks.wake(core.poll()[1]))
        try:
            async with asyncio.timeout(timeout_s):
                await work(locks)
        finally:
            loop.remove_reader(core.fileno())
            core.stop()

    asyncio.run(main())


def row_lock(key: int | str) -> Resource:
    """Return the resource of a row of table 1."""
    return ("r", 1, (key,))


class WriteSet(OwnRows):
    """The uncommitted rows of one table, in a transaction of their own."""

    def __init__(self, keys: TableKeys) -> None:
        core = _native.Core(_native.Counters(), 1)
        self.handle = _native.Transaction(core, next_session_id(), "REPEATABLE-READ", False, False)
        super().__init__(self.handle, keys)

    def mark(self) -> Mark:
        return self.handle.mark()

    def rollback_to(self, mark: Mark) -> None:
        while not self.handle.roll_back(mark)[0]:
            pass

    def list_changes(self) -> list[TableChange]:
        """Return the changes that a commit would log."""
        with pytest.raises(StopIteration) as done:  # Many rows would need an event loop.
            self.collect_changes(ChangeSpool(None)).send(None)
        return done.value.value

    def read_images(self) -> dict[Key, Row | None]:
        return read_images(self)


def read_images(own: OwnRows) -> dict[Key, Row | None]:
    """Return each written key with its row, or with None if it is deleted."""
    images: dict[Key, Row | None] = {}
    for rows, deleted in own.read_rows():
        images |= {own.keys.row_key(row): row for row in rows} | dict.fromkeys(map(own.keys.row_key, deleted))
    return images

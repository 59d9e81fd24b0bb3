"""Fills a row store from a checkpoint, and keeps a reader off the shared endpoints until that store is warm."""

from __future__ import annotations

import asyncio
import logging
import math
import os
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress

from aurora_mysql.core._native import FetchError
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.rowstore.store_file import DISCARDED_NAME
from aurora_mysql.engine.rowstore.warming import Activity
from aurora_mysql.errors import ChunkUnavailableError, StorageError
from aurora_mysql.util.lsn import ZERO_LSN, Lsn
from aurora_mysql.util.threads import NoThreadError, start_thread
from aurora_mysql.util.timers import sleep_aligned
from replicas.peer import Peer
from replicas.prepared_indexes import apply_prepared_indexes
from replicas.receiver import Receiver
from replicas.shared_runs import ADOPTION_ERRORS, ReadRedo, RunAdopter

log = logging.getLogger(__name__)

_POLL_S = 0.02
#: If the runs of one checkpoint are lost this often, they may be damaged, and the tables are built instead.
_ATTEMPTS = 2
#: An instance whose disk can't hold the row store looks for a new checkpoint this often.
_ADOPTION_INTERVAL_S = 5.0
#: A table that the instance has lost in both forms is looked for this often.
_REOPEN_INTERVAL_S, _WARNING_INTERVAL_S = 1.0, 60.0
#: A serving reader leaves the shared endpoints when it has been colder than a peer for this long.
_WITHDRAW_AFTER_S = 5.0
_COLD_CHECK_INTERVAL_S = 0.25
#: Looking for the parts that replace a discarded row store takes at most 1/N of the time.
_REMOVAL_PAUSE_FACTOR = 10


class WarmUp:
    """Belongs to the event loop. `timeout_s` is the setting `warm_timeout_s`.

    Attributes:
        peers: the other instances that serve clients.
        is_overdue: this reader stays off the shared endpoints beyond `timeout_s`, because it lacks tables.
    """

    def __init__(self, engine: Engine, read_redo: ReadRedo, timeout_s: float, hydrate_above_bytes: int = 0) -> None:
        shared = engine.row_store.file.shared
        assert shared is not None
        self._engine, self._timeout_s, self._shared = engine, timeout_s, shared
        self._adopter = RunAdopter(engine, shared, read_redo, hydrate_above_bytes)
        self._warming = engine.row_store.warming
        self.peers: Sequence[Peer] = ()
        self.is_overdue = False
        self._attempts: Counter[Lsn] = Counter()
        self._next_adoption_s = self._next_warning_s = self._next_removal_s = 0.0
        self._task: asyncio.Task[None] | None = None
        self._is_current = asyncio.Event()

    def start(self, peers: Sequence[Peer]) -> None:
        """Fill the store now and whenever it loses its file."""
        self.peers, self._task = peers, asyncio.create_task(self._run(), name="warm-up")

    def mark_current(self) -> None:
        """Record that the engine's tables are up to date, so that those which no checkpoint has are built."""
        self._is_current.set()

    async def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait((self._task,))

    async def _run(self) -> None:
        needs_file = self._warming.needs_file
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(_REOPEN_INTERVAL_S if self._may_lose_tables else _ADOPTION_INTERVAL_S):
                    await needs_file.wait()
            is_filling = needs_file.is_set()
            try:
                await (self._fill() if is_filling else self._follow_checkpoints())
            except Exception:
                log.exception("opening the row store of a checkpoint failed unexpectedly")
            if is_filling:
                self._warming.allow_loads()

    @property
    def _may_lose_tables(self) -> bool:
        return bool(self._engine.column_store.uncopied)

    async def _fill(self) -> None:
        await self._open_missing()  # this runs while the engine is still replaying the redo
        while not self._is_current.is_set():
            with suppress(TimeoutError):
                await asyncio.wait_for(self._is_current.wait(), _REOPEN_INTERVAL_S)
            await self._open_uncopied()  # the instance may need those tables to finish its start
        await self._open_missing()
        # The saved file may have indexes for an ALTER TABLE that never committed.
        apply_prepared_indexes(self._engine)

    async def _open_missing(self) -> None:
        await self._engine.row_store.wait_until_caught_up()
        if await self._open_uncopied() or not self._warming.lacks_tables():
            return
        began_s = time.monotonic()
        try:
            lsn = await self._adopter.find_newest_lsn(self._engine.row_store.file.position[0])
            if lsn is not None and self._attempts[lsn] < _ATTEMPTS:
                await self._adopter.adopt(lsn, replaces=False)
                self._attempts = Counter({lsn: self._attempts[lsn] + 1})
                log.info("opened the row store of the checkpoint at LSN %d in %.1f s", lsn, time.monotonic() - began_s)
        except ADOPTION_ERRORS as error:
            log.info("the row store of the last checkpoint can't be opened: %s", error)

    async def _open_uncopied(self) -> bool:
        """Open the tables that nothing but a checkpoint has, and return whether there were any."""
        row_store = self._engine.row_store
        await row_store.wait_until_caught_up()
        if not (self._shared.is_required and row_store.lacks_uncopied_tables()):
            return False
        began_s, lsn = time.monotonic(), None
        try:
            lsns = await self._adopter.list_complete_lsns(row_store.file.position[0])
            lsns += [ZERO_LSN] if await asyncio.to_thread(self._adopter.has_whole_log) else []
            # Damage may show only later, so after some attempts an older state is tried.
            lsn = min(lsns, key=lambda one: (self._attempts[one] // _ATTEMPTS, -one), default=None)
            self._attempts = Counter({one: self._attempts[one] + (one == lsn) for one in lsns})
            if lsn is not None:
                await (self._adopter.adopt(lsn, replaces=False) if lsn else self._adopter.replay_log())
                log.info("opened the row store of the checkpoint at LSN %d in %.1f s", lsn, time.monotonic() - began_s)
        except ADOPTION_ERRORS as error:
            if lsn is not None and isinstance(error, FetchError | ChunkUnavailableError):
                self._attempts[lsn] -= 1
            if began_s >= self._next_warning_s:
                log.warning("some tables are unavailable, because no checkpoint can be opened: %s", error)
                self._next_warning_s = began_s + _WARNING_INTERVAL_S
        return True

    async def _follow_checkpoints(self) -> None:
        """Replace this instance's own runs by those of a new checkpoint, unless the disk has room for both."""
        engine = self._engine
        if await self._open_uncopied() or time.monotonic() < self._next_adoption_s:
            return
        self._next_adoption_s = time.monotonic() + _ADOPTION_INTERVAL_S / 2
        with suppress(StorageError):  # the next call tries again
            await engine.copy_keeper.find_run_checkpoint(self._shared.checkpoints)
        if engine.row_store.file.holds_all and not engine.row_store.exporter.list_missing():
            self._begin_removal()
        if not self._shared.is_overflowing:
            return
        file = self._engine.row_store.file
        try:
            # A checkpoint's runs lack the versions that older read views need.
            lsn = await self._adopter.find_newest_lsn(min(file.get_horizon_lsn(), file.position[0]))
            if lsn is not None and lsn > self._shared.lsn:
                await self._adopter.adopt(lsn, replaces=True)
                log.info("adopted the row store of the checkpoint at LSN %d", lsn)
        except ADOPTION_ERRORS as error:
            log.debug("the row store of the last checkpoint can't be adopted: %s", error)

    def _begin_removal(self) -> None:
        """The listing of a large database takes hours, for which neither adoptions nor a shutdown may wait."""
        path = self._engine.row_store.file.path.with_name(DISCARDED_NAME)
        if time.monotonic() >= self._next_removal_s and os.path.lexists(path):
            self._next_removal_s = math.inf
            try:
                start_thread(self._remove_discarded_file, "discarded-rows")
            except NoThreadError:  # it is logged
                self._next_removal_s = 0.0

    def _remove_discarded_file(self) -> None:
        file, began_s = self._engine.row_store.file, time.monotonic()
        path, store = file.path.with_name(DISCARDED_NAME), file.store
        try:
            if store is not None and path.exists() and self._shared.has_all_parts(store) and file.store is store:
                path.unlink()
        except (StorageError, OSError) as error:
            log.debug("the discarded row store stays for now: %s", error)
        self._next_removal_s = began_s + _REMOVAL_PAUSE_FACTOR * (time.monotonic() - began_s)

    def _is_colder_than_peers(self) -> bool:
        is_cold = self._warming.is_filling and not self._engine.is_writer
        return is_cold and self._timeout_s > 0 and any(peer.has_tables for peer in self.peers)

    async def wait_until_warm(self, receiver: Receiver, on_overdue: Callable[[], Awaitable[None]]) -> None:
        """Return when this instance should join the shared endpoints.

        DuckDB scans a large table for each lookup, so no timeout applies to missing tables while a peer has them.
        """
        warming, deadline_s = self._warming, time.monotonic() + self._timeout_s
        warming.update()
        while not self._engine.is_writer:
            is_late = time.monotonic() >= deadline_s
            if self._is_colder_than_peers():
                if is_late and not self.is_overdue:
                    self.is_overdue = True
                    await on_overdue()
            elif warming.is_warm or not receiver.target[0]:
                break
            elif warming.is_filling and warming.activity == Activity.BUILDING:
                break  # no instance is faster, as after a restore
            elif is_late:
                log.warning("accepting clients although the row store is only %g%% warm", warming.percent)
                break
            await asyncio.sleep(_POLL_S)
        self.is_overdue = False

    async def wait_until_cold(self) -> None:
        """Return when this reader should leave the shared endpoints, because it has to fill a new file."""
        since_s = time.monotonic()
        while True:
            await sleep_aligned(_COLD_CHECK_INTERVAL_S)
            if not self._is_colder_than_peers():
                since_s = time.monotonic()
            elif time.monotonic() >= since_s + _WITHDRAW_AFTER_S:
                self.is_overdue = True
                return

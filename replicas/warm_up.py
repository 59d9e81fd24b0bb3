"""Fills a row store from a peer's file, and keeps a reader off the shared endpoints until that store is warm."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress

from aurora_mysql.core._native import StoreError
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.rowstore.warming import Activity
from aurora_mysql.errors import StorageError
from aurora_mysql.util.timers import sleep_aligned
from replicas.build_lock import BuildLock
from replicas.prepared_indexes import apply_prepared_indexes
from replicas.receiver import Receiver
from replicas.store_transfer import Peer, copy_store, describe_failure

log = logging.getLogger(__name__)

_POLL_S, _FILL_POLL_S = 0.02, 0.2
#: A gateway may not know a peer yet that has only just started, so a broken connection is tried again.
_ATTEMPTS, _RETRY_S = 2, 0.5
#: If a copy is lost within this time, the peer's file may be damaged, and isn't copied again.
_DISTRUST_S = 3600.0
#: A serving reader leaves the shared endpoints when it has been colder than a peer for this long.
_WITHDRAW_AFTER_S = 5.0
_COLD_CHECK_INTERVAL_S = 0.25
#: The builder keeps its lock this long after it has the tables, until the supervisor has told the other instances.
_ANNOUNCEMENT_S = 5.0


class WarmUp:
    """Belongs to the event loop. `timeout_s` is the setting `warm_timeout_s`.

    If no peer has the large tables, the instance that gets `build_lock` builds them, and the others wait for its file.

    Attributes:
        peers: the other instances that serve clients, with the best source for a copy first.
        is_overdue: this reader stays off the shared endpoints beyond `timeout_s`, because it lacks large tables.
    """

    def __init__(self, engine: Engine, token: str, timeout_s: float, build_lock: BuildLock | None = None) -> None:
        self._engine, self._token, self._timeout_s = engine, token, timeout_s
        self._build_lock = build_lock
        self._waits_for_builder = False
        self._warming = engine.row_store.warming
        self.peers: Sequence[Peer] = ()
        self.is_overdue = False
        self._copied_at_s: dict[str, float] = {}
        self._task: asyncio.Task[None] | None = None
        self._is_current = asyncio.Event()

    def start(self, peers: Sequence[Peer]) -> None:
        """Fill the store now and whenever it loses its file."""
        self.peers, self._task = peers, asyncio.create_task(self._run(), name="warm-up")

    def mark_current(self) -> None:
        """Record that `peers` and the engine's tables are up to date, so that tables without a source are built."""
        self._is_current.set()

    async def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait((self._task,))
        if self._build_lock is not None:
            self._build_lock.release()

    async def _run(self) -> None:
        while True:
            await self._warming.needs_file.wait()
            try:
                await self._fill()
            except Exception:
                log.exception("copying a row store failed unexpectedly")
            self._waits_for_builder = False
            self._warming.allow_large_loads()
            if self._build_lock is not None and self._build_lock.is_held:
                await self._release_when_filled(self._build_lock)

    async def _release_when_filled(self, lock: BuildLock) -> None:
        needs_file = self._warming.needs_file
        while self._warming.is_filling and not needs_file.is_set():
            await asyncio.sleep(_FILL_POLL_S)
        with suppress(TimeoutError):
            async with asyncio.timeout(_ANNOUNCEMENT_S):
                await needs_file.wait()
        lock.release()

    async def _fill(self) -> None:
        attempts: dict[str, int] = {}
        while not self._is_current.is_set():  # the copy runs while the engine is still replaying the redo
            await self._copy_from_peers(attempts)
            with suppress(TimeoutError):
                async with asyncio.timeout(_FILL_POLL_S):
                    await self._is_current.wait()
        await self._copy_from_peers(attempts)
        while await self._needs_copy() and self._has_other_builder(attempts):
            if not self._waits_for_builder:
                log.info("waiting for the row store of another instance on this machine")
            self._waits_for_builder = True
            await asyncio.sleep(_FILL_POLL_S)
            await self._copy_from_peers(attempts)
        # The saved file may have indexes for an ALTER TABLE that never committed.
        apply_prepared_indexes(self._engine)

    def _has_other_builder(self, attempts: dict[str, int]) -> bool:
        """Take the build lock if it is free. After a failed copy on this machine, another wait would be in vain."""
        try:
            if self._build_lock is None or self._build_lock.try_acquire():
                return False
        except OSError as error:
            log.warning("building the row store without waiting for other instances: %s", error)
            return False
        return not any(peer.id in attempts for peer in self.peers if not peer.machine)

    async def _copy_from_peers(self, attempts: dict[str, int]) -> None:
        while await self._needs_copy() and (peer := self._choose_peer(attempts)) is not None:
            await asyncio.sleep(_RETRY_S * attempts.get(peer.id, 0))
            began_s = time.monotonic()
            try:
                await copy_store(self._engine.row_store, peer, self._token, self._engine.instance_id)
            except (OSError, StorageError, StoreError) as error:
                log.info("the row store of %s can't be copied: %s", peer.id, describe_failure(error))
                attempts[peer.id] = attempts.get(peer.id, 0) + 1 if isinstance(error, ConnectionError) else _ATTEMPTS
            else:
                attempts[peer.id], self._copied_at_s[peer.id] = _ATTEMPTS, time.monotonic()
                log.info("copied the row store of %s in %.1f s", peer.id, time.monotonic() - began_s)

    async def _needs_copy(self) -> bool:
        """Return True if the store lacks most rows of the large tables. A copy would replace those that it has."""
        await self._engine.row_store.wait_until_caught_up()
        stored_rows, missing_rows = self._warming.count_large_rows()
        return missing_rows > stored_rows

    def _choose_peer(self, attempts: dict[str, int]) -> Peer | None:
        recent = {name for name, at_s in self._copied_at_s.items() if time.monotonic() < at_s + _DISTRUST_S}
        peers = [one for one in self.peers if one.has_tables and one.id not in recent]
        peer = min(peers, key=lambda one: attempts.get(one.id, 0), default=None)
        return peer if peer is not None and attempts.get(peer.id, 0) < _ATTEMPTS else None

    def _is_colder_than_peers(self) -> bool:
        is_cold = self._warming.is_filling and not self._engine.is_writer
        return is_cold and self._timeout_s > 0 and any(peer.has_tables for peer in self.peers)

    async def wait_until_warm(self, receiver: Receiver, on_overdue: Callable[[], Awaitable[None]]) -> None:
        """Return when this instance should join the shared endpoints.

        DuckDB scans a large table for each lookup, so no timeout applies to those tables while a peer has them.
        """
        warming, deadline_s = self._warming, time.monotonic() + self._timeout_s
        warming.update()
        while not self._engine.is_writer:
            is_late = time.monotonic() >= deadline_s
            if self._is_colder_than_peers():
                if is_late and not self.is_overdue:
                    self.is_overdue = True
                    await on_overdue()
            elif (warming.is_warm and receiver.knows_stored_tables) or not receiver.target[0]:
                break
            elif warming.is_filling and (warming.activity == Activity.BUILDING or self._waits_for_builder):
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

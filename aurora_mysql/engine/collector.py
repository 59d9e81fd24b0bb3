"""Brings Python's state up to the commits that the core has made visible (docs/internals/design/visibility.md)."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from aurora_mysql.core._native import Core, Installer
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.codec import CommitAssembler
from aurora_mysql.redo.record import Commit
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.util.lsn import Lsn

#: Commits that nothing asks for are collected after this time.
COLLECT_INTERVAL_S = 0.02


class Collector:
    """Belongs to the event loop. `lsn` and `commit_time_us` are those of the last commit in Python's state.

    Args:
        max_rows: the core leaves a commit with more rows to the event loop.
        add_batch: adds a batch to the stores.
        publish: shows `lsn` to the core.
        on_failure: receives an error after which Python's state lacks a commit.
    """

    def __init__(
        self,
        core: Core,
        position: tuple[Lsn, int],
        *,
        max_rows: int,
        add_batch: Callable[[CommitBatch], None],
        publish: Callable[[], None],
        on_failure: Callable[[Exception], None],
    ) -> None:
        self.installer = Installer(core, COLLECT_INTERVAL_S, max_rows)
        self.lsn, self.commit_time_us = position
        self._add_batch = add_batch
        self._publish = publish
        self._on_failure = on_failure
        self._thread = threading.get_ident()
        self._is_collecting = False
        self._failure: Exception | None = None
        #: Each is called with every batch, once Python's state has it.
        self.listeners: list[Callable[[CommitBatch], None]] = []
        #: The net effect of the commits that this instance has written.
        self.rows_inserted = self.rows_updated = self.rows_deleted = 0

    def start(self) -> None:
        asyncio.get_running_loop().add_reader(self.installer.fileno(), self.drain)

    def close(self) -> None:
        """Collect for the last time, and keep the core from installing more."""
        asyncio.get_running_loop().remove_reader(self.installer.fileno())
        self.installer.pause()
        if self._failure is None:
            self.collect()

    def collect(self) -> Lsn:
        """Add all visible commits to Python's state, and return its LSN. Another thread only gets the visible LSN.

        Raises:
            StorageError: if an earlier failure has left Python's state without a visible commit.
        """
        visible_lsn = self.installer.visible_lsn
        if visible_lsn == self.lsn or threading.get_ident() != self._thread:
            return visible_lsn
        if self._failure is not None:
            raise StorageError(f"the engine has stopped at LSN {self.lsn}") from self._failure
        if not self._is_collecting and (fields := self.installer.collect()) is not None:
            self._is_collecting = True
            try:
                batch = CommitBatch(*fields)
                self._add_batch(batch)
                self._advance(batch)
            except Exception as error:
                self._fail(error)
                raise
            finally:
                self._is_collecting = False
        return self.lsn

    @contextmanager
    def pause(self) -> Iterator[None]:
        """Collect, and keep the core from installing records until the block ends. Commits wait meanwhile."""
        self.installer.pause()
        try:
            self.collect()
            yield
        finally:
            self.installer.resume()

    def pause_until_next_step(self) -> None:
        """Keep the committed rows as they are until the caller next suspends. Commits wait meanwhile."""
        self.installer.pause()
        asyncio.get_running_loop().call_soon(self.installer.resume)

    def drain(self) -> None:
        """Collect, and install the records that wait for the event loop."""
        has_waiting = self.installer.reset_timer()
        if self._failure is not None:
            return
        if not has_waiting:
            self.collect()
            return
        with self.pause():
            try:
                for lsn, epoch, content in self.installer.take_waiting():
                    batch = self._decode(lsn, epoch, content)
                    self._add_batch(batch)
                    self.make_visible(batch)
            except Exception as error:
                self._fail(error)
                raise
        self.installer.report_visible()

    def make_visible(self, batch: CommitBatch) -> None:
        """Publish a commit that the event loop has added to the stores during a pause."""
        self._advance(batch)
        self._publish()

    def count_written_rows(self, batch: CommitBatch) -> None:
        for _, upserts, inserted, deletes in batch.tables.values():
            self.rows_inserted += inserted
            self.rows_updated += upserts - inserted
            self.rows_deleted += deletes

    def _advance(self, batch: CommitBatch) -> None:
        self.lsn = batch.lsn
        self.commit_time_us = batch.commit_time_us
        for listener in self.listeners:
            listener(batch)

    def _decode(self, lsn: Lsn, epoch: int, content: bytes | tuple[Commit, Sequence[bytes]]) -> CommitBatch:
        if isinstance(content, bytes):
            decoded = CommitAssembler().feed(Record(lsn, epoch, True, content))
            assert decoded is not None
            return CommitBatch.of(decoded, [content])
        commit, parts = content
        commit.lsn = lsn
        commit.epoch = epoch
        return CommitBatch.of(commit, parts)

    def _fail(self, error: Exception) -> None:
        """Stop for good, because later commits must not reach DuckDB or a client without the one that is missing."""
        self.installer.pause()
        self._failure = error
        self._on_failure(error)

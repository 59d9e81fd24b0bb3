"""The manager's state: one JSON document that is encrypted, and replaced atomically by each change."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from pathlib import Path

from aurora_mysql.cluster.state.sealed_files import read_sealed, write_sealed
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import VolumeFormatError
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.replica_state import ReplicaState
from aurora_mysql.manager.tables.document import Document, format_document, parse_document

FORMAT_VERSION = 1
MAX_STATE_BYTES = 8 << 20


class Store:
    """Holds the document. Use it on the event loop.

    Attributes:
        document: the current state. Never modify it; use :meth:`change`.
        listeners: awaited after each change, before the code that made the change continues.
        replicate: among several machines, commits a new document on enough of them, including this one.
    """

    def __init__(self, path: Path, key: RootKey) -> None:
        self._path, self._key = path, key
        self._change_lock, self._write_lock = asyncio.Lock(), asyncio.Lock()
        self._changed = asyncio.Event()
        self.listeners: list[Callable[[], Awaitable[None]]] = []
        self.replicate: Callable[[str], Awaitable[None]] | None = None
        stored = json.loads(read_sealed(path, key) or "{}")
        if stored.get("format_version", FORMAT_VERSION) > FORMAT_VERSION:
            raise VolumeFormatError(f"{path} was written by a newer version")
        self.state = ReplicaState.from_json(stored)
        self.document = parse_document(self.state.tables)

    @property
    def revision(self) -> int:
        return self.state.revision

    def exclusive(self) -> AbstractAsyncContextManager[None]:
        """Return a context manager that keeps changes from starting."""
        return self._change_lock

    @asynccontextmanager
    async def change(self) -> AsyncIterator[Document]:
        """Yield a copy of the document, and commit it durably unless the block raises.

        Changes run one at a time, so the block must not wait for anything slow, or nest.

        Raises:
            ApiError: the state has reached its size limit, or can't be written.
        """
        async with self._change_lock:
            async with self._write_lock:  # a change that was cancelled may still be writing
                before = self.state.tables
            draft = parse_document(before)
            yield draft
            text = format_document(draft)
            if text == before:
                return
            if len(text) > max(MAX_STATE_BYTES, len(before)):
                raise ApiError("LimitExceeded", f"The manager's state has reached {MAX_STATE_BYTES >> 20} MiB.")
            if self.replicate is not None:
                await self.replicate(text)
            else:
                await self.update(lambda own: own._replace(revision=own.revision + 1, tables=text))
        await self.notify()

    async def update(self, derive: Callable[[ReplicaState], ReplicaState]) -> ReplicaState:
        """Store the state that `derive` returns for the current one, on this machine only. Raises ApiError."""
        return await asyncio.shield(self._update(derive))

    async def _update(self, derive: Callable[[ReplicaState], ReplicaState]) -> ReplicaState:
        async with self._write_lock:
            if (state := derive(self.state)) != self.state:
                content = json.dumps({"format_version": FORMAT_VERSION, **state._asdict()})
                try:
                    await asyncio.to_thread(write_sealed, self._path, content, self._key)
                except OSError as error:
                    message = f"The change can't be stored: {error.strerror}."
                    raise ApiError("ServiceUnavailable", message, status=503) from None
                self.state, self.document = state, parse_document(state.tables)
            return state

    async def wait_for_change(self, revision: int, timeout_s: float) -> None:
        """Return once the document is newer than `revision`, or after the timeout."""
        if self.revision == revision:
            with suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    await self._changed.wait()

    async def notify(self) -> None:
        """Wake the tasks that wait for a change, and run the listeners."""
        changed, self._changed = self._changed, asyncio.Event()
        changed.set()
        for listener in self.listeners:
            await listener()

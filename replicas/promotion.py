"""Promotes a reader to writer in this order: fence, recover, prove its history, catch up, lock prepared rows."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable

from aurora_mysql.encryption.redo_cipher import PLAIN_REDO, RedoCipher
from aurora_mysql.engine.commit_log import CommitLog
from aurora_mysql.engine.engine import Engine
from aurora_mysql.storage.io.disk import LOCAL_DISK, Disk
from aurora_mysql.storage.quorum.layout import CopyLayout, VolumeOptions, VolumeState
from aurora_mysql.storage.volume.volume import Volume
from replicas.prepared_indexes import set_prepared_indexes
from replicas.receiver import Receiver

log = logging.getLogger(__name__)


class VolumeListener:
    """Forwards the volume's changes of state to the commit log, and to `on_fenced`, on the event loop."""

    def __init__(self, on_fenced: Callable[[str], None]) -> None:
        self._loop = asyncio.get_running_loop()
        self._on_fenced = on_fenced
        self._state: VolumeState | None = None
        self._commit_log: CommitLog | None = None

    def state_changed(self, state: VolumeState) -> None:
        self._loop.call_soon_threadsafe(self._handle_state, state)

    def connect(self, commit_log: CommitLog) -> None:
        self._commit_log = commit_log
        if self._state is not None:
            self._handle_state(self._state)

    def _handle_state(self, state: VolumeState) -> None:
        self._state = state
        if state.fenced:
            self._on_fenced(state.reason)
        elif self._commit_log is not None:
            if not state.writable:
                log.warning("the volume has no write quorum (%d copies): %s", state.live_copies, state.reason)
            self._commit_log.writable_changed(state.writable, full=state.full)


async def promote(
    engine: Engine,
    receiver: Receiver,
    layout: list[CopyLayout],
    cluster_id: str,
    *,
    data_dir: str,
    min_epoch: int,
    options: VolumeOptions,
    disk: Disk = LOCAL_DISK,
    cipher: RedoCipher = PLAIN_REDO,
    listener: VolumeListener,
    before_writing: Callable[[Volume], Awaitable[None]] | None = None,
    may_write: Callable[[], bool] = lambda: True,
) -> Volume:
    """Open the volume for writing in an epoch of at least `min_epoch` and switch `engine` to it.

    Fencing precedes the final catch-up, so the old writer can't commit anything after it. `before_writing` runs during
    the catch-up, and may raise to abort. Unless `may_write` holds after it, the engine stays a reader.

    Raises:
        StorageError: if the volume can't be opened or read. The engine stays a reader of its previous writer.
    """
    followed = receiver.target
    await receiver.stop()
    opening = asyncio.ensure_future(
        asyncio.to_thread(
            Volume.open_for_writing,
            data_dir,
            layout,
            cluster_id,
            on_state=listener.state_changed,
            min_epoch=min_epoch,
            options=options,
            disk=disk,
            cipher=cipher,
        )
    )
    try:
        volume = await asyncio.shield(opening)
        waiting = None if before_writing is None else asyncio.ensure_future(before_writing(volume))
        try:
            await receiver.prove_history(volume.history)
            await receiver.catch_up(volume.vdl)
        finally:
            if waiting is not None:
                await waiting
        if may_write():
            await start_writing(engine, volume, listener)
    except BaseException:
        # After a failure or cancellation, close the volume, or it would hold its copies and threads forever.
        await asyncio.wait({opening})
        if not opening.cancelled() and opening.exception() is None:
            await asyncio.to_thread(opening.result().close)
        receiver.follow(*followed)
        raise
    return volume


async def start_writing(engine: Engine, volume: Volume, listener: VolumeListener) -> None:
    """Make an engine that has all records of the open `volume`, and follows no stream, its writer."""
    await engine.xa.recover()
    set_prepared_indexes(engine, [])  # their statement has ended with the previous writer
    listener.connect(engine.become_writer(volume))

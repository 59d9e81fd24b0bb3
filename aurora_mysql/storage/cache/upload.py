"""Store the changed chunks of an instance's file, for a checkpoint or to make room in the cache."""

from __future__ import annotations

from contextlib import ExitStack

from aurora_mysql.errors import DamagedFileError
from aurora_mysql.storage.cache.block_file import BlockFile
from aurora_mysql.storage.cache.frozen_file import FrozenFile
from aurora_mysql.storage.checkpoints.store import CheckpointStore


def upload_checkpoint(file: BlockFile, frozen: FrozenFile, store: CheckpointStore, pins: ExitStack) -> tuple[str, ...]:
    """Store what `store` lacks of the frozen state, and thaw it. Return its chunks, whose pin is added to `pins`.

    Raises:
        DamagedFileError: a block is not what was written. OSError, StorageError: the disk or the store fails.
    """
    try:
        # Storing much takes long, so a shared lock lets backtracks and clones pin checkpoints meanwhile.
        with store.lock("beside_others") as check, ExitStack() as own_pin:
            # An unchanged chunk may be gone: no checkpoint had it any more, or all its replicas were damaged.
            names, stored = _put_chunks(frozen, store, store.chunks.list_stored())
            pins.enter_context(store.pin_chunks(names))
            # A new volume's first checkpoint goes to a store that the file doesn't read from.
            if file.fetcher is None or file.fetcher.store.directory == store.directory:
                if file.is_pinned:
                    own_pin.enter_context(store.pin_chunks(names))
                check()
                file.record_upload(frozen, stored, own_pin if file.is_pinned else None)
        return names
    except DamagedFileError as error:
        file.on_failure(error)
        raise
    finally:
        file.thaw(frozen)


def upload_for_eviction(file: BlockFile, store: CheckpointStore) -> None:
    """Store the file's changed chunks under a new pin of its own. Raises like :func:`upload_checkpoint`."""
    frozen = file.freeze()
    try:
        if file.is_pinned:
            frozen.select(sorted(frozen.dirty))
        with store.lock("beside_others") as check, ExitStack() as pin:
            names, stored = _put_chunks(frozen, store, None if file.is_pinned else store.chunks.list_stored())
            pin.enter_context(store.pin_chunks(names))
            check()
            file.record_upload(frozen, stored, pin)
    finally:
        file.thaw(frozen)


def renew_pin(file: BlockFile, store: CheckpointStore) -> None:
    """Pin the file's chunks again: a pin on another machine ends when its storage service restarts."""
    frozen = file.freeze()
    try:
        frozen.select([])
        with store.lock("beside_others"), ExitStack() as pin:
            if file.is_pinned:
                pin.enter_context(store.pin_chunks(list(filter(None, frozen.names))))
                file.record_upload(frozen, {}, pin)
    finally:
        file.thaw(frozen)


def _put_chunks(
    frozen: FrozenFile, store: CheckpointStore, existing: set[str] | None
) -> tuple[tuple[str, ...], dict[int, str]]:
    """Store the chunks that have changed or are not among the `existing`. Return all names, and the new by position."""
    indexes = [
        index
        for index, name in enumerate(frozen.names)
        if index in frozen.dirty or (existing is not None and name not in existing)
    ]
    frozen.select(indexes)
    stored = dict(zip(indexes, store.chunks.put_all(map(frozen.read_chunk, indexes)), strict=True))
    return tuple(stored.get(index, name) for index, name in enumerate(frozen.names)), stored

"""Store the changed chunks of an instance's file, for a checkpoint or to make room in the cache."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack

from aurora_mysql.errors import DamagedFileError
from aurora_mysql.storage.cache.block_file import BlockFile
from aurora_mysql.storage.cache.frozen_file import FrozenFile
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.index import get_index, iter_changed, list_unknown


def upload_checkpoint(file: BlockFile, frozen: FrozenFile, store: CheckpointStore, pins: ExitStack) -> Sequence[str]:
    """Store what `store` lacks of the frozen state, and thaw it. Return its chunks, whose pin is added to `pins`.

    Raises:
        DamagedFileError: a block is not what was written. OSError, StorageError: the disk or the store fails.
    """
    try:
        if store.location.is_bucket:
            store.location.bucket.check_owner(store.cluster_id)
        # Storing much takes long, so a shared lock lets backtracks and clones pin checkpoints meanwhile.
        with store.lock("beside_others") as check, ExitStack() as own_pin:
            has_loss = store.loss_marker.is_set()
            names = _put_chunks(frozen, store, () if has_loss else _find_trusted(file, store))
            pins.enter_context(store.pin_chunks(names))
            # A new volume's first checkpoint goes to a store that the file doesn't read from.
            if file.fetcher is None or file.fetcher.store.directory == store.directory:
                if file.is_pinned:
                    own_pin.enter_context(store.pin_chunks(names))
                    store.collector.note_replaced(frozen.names, names)
                check()
                file.record_upload(frozen, names, own_pin if file.is_pinned else None)
            if has_loss:
                store.loss_marker.clear()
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
            names = _put_chunks(frozen, store, frozen.names if file.is_pinned else ())
            pin.enter_context(store.pin_chunks(names))
            check()
            file.record_upload(frozen, names, pin)
        if get_index(names):
            store.collector.note_replaced(frozen.names, names)
    finally:
        file.thaw(frozen)


def renew_pin(file: BlockFile, store: CheckpointStore) -> None:
    """Pin the file's chunks again: a pin on another machine ends when its storage service restarts."""
    frozen = file.freeze()
    try:
        frozen.select([])
        with store.lock("beside_others"), ExitStack() as pin:
            if file.is_pinned:
                pin.enter_context(store.pin_chunks(frozen.names))
                file.record_upload(frozen, None, pin)
    finally:
        file.thaw(frozen)


def _find_trusted(file: BlockFile, store: CheckpointStore) -> Sequence[str]:
    """Return chunks that need no check. A small file has none, because listing them costs little."""
    base = store.find_base(file.base_lsn) if store.name_lists.should_index(file.chunk_count) else None
    return base.chunks if base is not None and store.select_complete([base]) else ()


def _list_unstored(frozen: FrozenFile, store: CheckpointStore, trusted: Sequence[str]) -> list[int]:
    """Return the positions of the chunks that have changed, or whose name is unknown, or that a store lacks."""
    count = frozen.chunk_count
    # An unchanged chunk may be gone: no checkpoint had it any more, or all its replicas were damaged.
    doubtful = {at: name for at, name in iter_changed(frozen.names, trusted) if at < count and at not in frozen.dirty}
    missing = {"", *store.chunks.find_missing(set(filter(None, doubtful.values())), count)}
    unknown = (at for at in list_unknown(frozen.names, frozen.dirty) if at < count)
    return sorted(frozen.dirty.union(unknown, (at for at, name in doubtful.items() if name in missing)))


def _put_chunks(frozen: FrozenFile, store: CheckpointStore, trusted: Sequence[str]) -> Sequence[str]:
    """Store the frozen state, except for what it shares with the `trusted` chunks, and return its chunks."""
    positions = _list_unstored(frozen, store, trusted)
    frozen.select(positions)
    stored = dict(zip(positions, store.chunks.put_all(map(frozen.read_chunk, positions)), strict=True))
    return store.name_lists.put(frozen.names, stored, frozen.chunk_count, trusted)

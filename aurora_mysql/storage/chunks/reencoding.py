"""Copy a checkpoint's or a snapshot's chunks to a store with another codec, which encrypts them with a new key."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Sequence

from aurora_mysql.storage.chunks.index import IndexedNames, get_index
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.storage.chunks.run_files import reseal_runs
from aurora_mysql.storage.chunks.store import ChunkStore


def reencode(state: Checkpoint, source: ChunkStore, target: ChunkStore, progress: Callable[[int], None]) -> Checkpoint:
    """Copy every chunk of `state` from `source` to `target`, changing the codec, and return the new manifest.

    Raises:
        StorageError: a chunk is lost, or too few stores accepted one.
    """
    runs = state.runs
    names = list(dict.fromkeys((*state.chunks, *state.redo, *(() if runs is None else runs.redo))))
    copies: dict[str, str] = {}
    for name, copy in zip(names, target.put_all(source.get_all(names)), strict=True):
        copies[name] = copy
        progress(1)
    chunks: Sequence[str] = tuple(copies[name] for name in state.chunks)
    if index := get_index(state.chunks):
        chunks = IndexedNames.build(chunks, {}, len(chunks), target.read_index)
        target.put_index(chunks)
        progress(len(index))
    if runs is not None:

        def put_parts(parts: Sequence[tuple[str, bytes]]) -> None:
            target.put_parts(parts, is_required=True)
            progress(len(parts))

        runs = reseal_runs(runs, source, target.codec.run_secret, put_parts)
        runs = dataclasses.replace(runs, redo=tuple(copies[name] for name in runs.redo), read_index=target.read_index)
    return dataclasses.replace(
        state,
        chunks=chunks,
        redo=tuple(copies[name] for name in state.redo),
        root=target.codec.root_id,
        runs=runs,
    )

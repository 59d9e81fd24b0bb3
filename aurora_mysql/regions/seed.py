"""Send a copy of the whole database to another region, which stores it under its own key. The functions block.

Chunks travel as plaintext inside TLS. The sender seals the runs for the receiver, so no root key is sent.
"""

from __future__ import annotations

import dataclasses
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence

from aurora_mysql.backup.history import RestorePoint
from aurora_mysql.errors import StorageError
from aurora_mysql.regions.protocol import CHUNK, END, PARTS, FrameSocket, Section
from aurora_mysql.storage.checkpoints.manifests import SNAPSHOTS
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.manifest import decode_manifest, encode_manifest
from aurora_mysql.storage.chunks.run_files import reseal_runs

#: A received seed is a snapshot with this prefix, until it has become the region's checkpoint.
SNAPSHOT_PREFIX = "region-seed-"


def send_seed(link: FrameSocket, point: RestorePoint, run_secret: bytes, on_progress: Callable[[], None]) -> None:
    """Send the pinned state `point`. `on_progress` may raise to end the transfer. Raises StorageError or OSError."""
    base, chunks = point.base, point.store.chunks

    def send_chunks(section: Section, contents: Iterable[bytes]) -> None:
        for data in contents:
            link.send(CHUNK, (section, data))
            on_progress()

    def send_parts(parts: Sequence[tuple[str, bytes]]) -> None:
        link.send(PARTS, parts)
        on_progress()

    # The redo is first, because the log may be truncated during a long transfer, while the chunks are pinned.
    send_chunks("redo", point.redo_chunks())
    send_chunks("chunks", chunks.get_all(base.chunks))
    if (runs := base.runs) is not None:
        send_chunks("redo of runs", chunks.get_all(runs.redo))
        runs = dataclasses.replace(reseal_runs(runs, chunks, run_secret, send_parts), redo=())
    formats = base.formats | point.store.formats.read().active
    state = dataclasses.replace(
        base, lsn=point.lsn, time_us=point.time_us, chunks=(), redo=(), runs=runs, formats=formats
    )
    exact_us = point.time_us if point.lsn > base.lsn else base.commit_time_us
    link.send(END, (encode_manifest(state), exact_us))


def receive_seed(
    link: FrameSocket, store: CheckpointStore, on_progress: Callable[[int], None]
) -> tuple[Checkpoint, int]:
    """Store a seed as a snapshot. `on_progress` gets each frame's bytes. Raises StorageError or OSError.

    Returns:
        The snapshot, and the exact time of its last commit, which is 0 if that is unknown.
    """
    names, redo_bytes = defaultdict[Section, list[str]](list), 0
    # The lock holds off garbage collection. After a failure, the next full collection removes the chunks.
    with store.lock("beside_others") as check:
        while (frame := link.receive())[0] != END:
            kind, body = frame
            if kind == CHUNK:
                section, data = body
                names[section].append(store.chunks.put(data))
                redo_bytes += len(data) * (section == "redo")
                on_progress(len(data))
            elif kind == PARTS:
                store.chunks.put_parts([(name, data) for name, data in body], is_required=True)
                on_progress(sum(len(data) for _, data in body))
            else:
                raise StorageError(f"the seed has a frame of the unknown type {kind}")
        manifest, exact_us = frame[1]
        state = _complete(decode_manifest(manifest, "the seed", store.chunks.read_index), names, redo_bytes, store)
        store.manifests.write_new(SNAPSHOTS, state.name, state, check)
    return state, exact_us


def _complete(
    state: Checkpoint, names: dict[Section, list[str]], redo_bytes: int, store: CheckpointStore
) -> Checkpoint:
    now_us = time.time_ns() // 1000
    return dataclasses.replace(
        state,
        name=f"{SNAPSHOT_PREFIX}{now_us}",
        cluster_id=store.cluster_id,
        root=store.chunks.codec.root_id,
        # `commit_time_us` takes equal times to mean that the commit's is unknown.
        created_us=state.created_us if state.created_us == state.time_us else now_us,
        chunks=tuple(names["chunks"]),
        redo=tuple(names["redo"]),
        redo_bytes=redo_bytes,
        runs=state.runs and dataclasses.replace(state.runs, redo=tuple(names["redo of runs"])),
    )

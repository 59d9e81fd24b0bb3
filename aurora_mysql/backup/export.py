"""Export and import of a snapshot as a portable directory with ``manifest.json`` and ``chunks/``.

An encrypted snapshot includes its keyring, which opens with the key-management key. The manifest is written last, so a
directory without one is an incomplete export.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.blob_store import LocalBlobStore
from aurora_mysql.storage.chunks.keyrings import Keyrings
from aurora_mysql.storage.chunks.manifest import decode_manifest, encode_manifest
from aurora_mysql.storage.chunks.store import ChunkStore
from aurora_mysql.util.formats import Format

MANIFEST_FILE = "manifest.json"


def export_snapshot(
    source: ChunkStore,
    snapshot: Checkpoint,
    keyrings: Keyrings,
    directory: Path,
    progress: Callable[[int], None],
) -> None:
    """Write `snapshot` and its keyring to the absent or empty `directory`, verifying every chunk.

    Raises:
        StorageError: if a chunk is lost or a write fails. The directory has no manifest then.
    """
    target = ChunkStore([LocalBlobStore(directory)])
    for name in snapshot.iter_chunks():
        target.copy_from(source, name)
        progress(1)
    finish_export(snapshot, keyrings, directory)


def finish_export(snapshot: Checkpoint, keyrings: Keyrings, directory: Path) -> None:
    """Write the keyring and the manifest of an export that has all its chunks. Raises StorageError."""
    if snapshot.root:
        Keyrings([directory]).write(keyrings.newest(snapshot.root))
    try:
        LocalBlobStore(directory).write(MANIFEST_FILE, encode_manifest(snapshot))
    except OSError as error:
        raise StorageError(f"{directory}: {error.strerror}") from error


def is_export(directory: Path) -> bool:
    return (directory / MANIFEST_FILE).is_file()


def open_export(directory: Path) -> tuple[Checkpoint, ChunkStore]:
    """Return the snapshot in an exported directory, and its chunks.

    Raises:
        StorageError: if the directory has no readable snapshot.
    """
    try:
        data = (directory / MANIFEST_FILE).read_bytes()
    except OSError:
        raise StorageError(f"{directory} holds no exported snapshot (no {MANIFEST_FILE})") from None
    chunks = ChunkStore([LocalBlobStore(directory)])
    return decode_manifest(data, str(directory / MANIFEST_FILE), chunks.read_index), chunks


def import_snapshot(
    store: CheckpointStore,
    keyrings: Keyrings,
    directory: Path,
    name: str | None,
    progress: Callable[[int], None],
) -> Checkpoint:
    """Import a snapshot into `store`, optionally under a new `name`, and its keyring into `keyrings`.

    Raises:
        StorageError: if the export is unreadable, a chunk fails verification, or the name is taken.
        ConfigError: if the cluster has yet to turn on a format of the snapshot.
    """
    snapshot, source = open_export(directory)
    for needed in Format:
        if needed in snapshot.formats:
            store.formats.require(needed, "this snapshot")
    if snapshot.root and snapshot.root not in keyrings.root_ids():
        keyrings.add(Keyrings([directory]).newest(snapshot.root))
    return store.import_snapshot(snapshot, source, name or snapshot.name, progress)

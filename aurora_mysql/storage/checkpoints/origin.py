"""The bucket from which a restored cluster or a clone reads the chunks that it has not copied yet.

A snapshot in that bucket keeps the source cluster from deleting them. Every release honours a snapshot, and the
operator can delete it if the new cluster is abandoned. backup/origin_copy.py copies the chunks, and then ends both.
"""

from __future__ import annotations

import json
from pathlib import Path

from aurora_mysql.errors import ChunkUnavailableError, ConfigError
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.manifests import SNAPSHOTS
from aurora_mysql.storage.chunks.blob_store import BlobStore
from aurora_mysql.util import path_checks
from aurora_mysql.util.durable_files import write_durably

_FILE_NAME = "origin.json"


class Origin:
    """The origin of the volume in `volume_dir`, if it has one. Methods block."""

    def __init__(self, volume_dir: Path) -> None:
        self._path = volume_dir / _FILE_NAME
        self._opened: tuple[BlobStore, str] | None = None

    def begin(self, backend: ChunkBackend, snapshot_name: str) -> None:
        """Record that the named snapshot in `backend` has this volume's chunks. Raises OSError."""
        document = {"medium": backend.to_dict(), "snapshot": snapshot_name}
        write_durably(self._path, json.dumps(document).encode())

    def find_store(self) -> BlobStore | None:
        """Return the bucket, or None if no chunk is left there. Raises ChunkUnavailableError."""
        try:
            return self._open()[0] if path_checks.exists(self._path) else None
        except FileNotFoundError:  # the copy has just ended
            return None
        except (OSError, ValueError, KeyError, TypeError, ConfigError) as error:
            raise ChunkUnavailableError(f"the bucket that {self._path} names can't be opened: {error}") from error

    def end(self) -> None:
        """Delete the snapshot and forget the bucket, once this volume has all its chunks. Raises OSError."""
        bucket, snapshot_name = self._open()
        bucket.remove(f"{SNAPSHOTS}/{snapshot_name}.json")
        self._path.unlink(missing_ok=True)

    def _open(self) -> tuple[BlobStore, str]:
        if self._opened is None:
            document = json.loads(self._path.read_bytes())
            self._opened = ChunkBackend(**document["medium"]).open_bucket(), document["snapshot"]
        return self._opened

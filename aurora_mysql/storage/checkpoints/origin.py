"""The place from which a restored cluster or a clone reads the chunks that it has not copied to its zones yet.

That is the source's bucket, or a directory of hard links to the source's files. In a bucket, a snapshot keeps the
source from deleting the chunks. Every release honours a snapshot, and the operator can delete it if the new cluster is
abandoned. backup/origin_copy.py copies the chunks, and then ends the origin.
"""

from __future__ import annotations

import json
import shutil
from pathlib import Path

from aurora_mysql.errors import ChunkUnavailableError, ConfigError
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.manifests import SNAPSHOTS
from aurora_mysql.storage.chunks.blob_store import BlobStore, LocalBlobStore
from aurora_mysql.util import path_checks
from aurora_mysql.util.durable_files import write_durably

#: The name of the snapshot in the source's bucket is this and the new cluster's id.
SNAPSHOT_PREFIX = "origin-of-"
_FILE_NAME, _LINKS_DIR = "origin.json", "origin"


class Origin:
    """The origin of the volume in `volume_dir`, if it has one. Methods block."""

    def __init__(self, volume_dir: Path) -> None:
        self._path, self._links_dir = volume_dir / _FILE_NAME, volume_dir / _LINKS_DIR
        #: This store becomes the origin when it gets its first chunk.
        self.links = LocalBlobStore(self._links_dir)
        self._opened: tuple[BlobStore, str] | None = None

    def use_bucket(self, backend: ChunkBackend, snapshot_name: str) -> None:
        """Record that the named snapshot in `backend` has this volume's chunks. Raises OSError."""
        document = {"medium": backend.to_dict(), "snapshot": snapshot_name}
        write_durably(self._path, json.dumps(document).encode())

    def find_store(self) -> BlobStore | None:
        """Return the origin, or None if no chunk is left there. Raises ChunkUnavailableError."""
        try:
            if path_checks.exists(self._path):
                return self._open_bucket()[0]
            return self.links if path_checks.exists(self._links_dir) else None
        except FileNotFoundError:  # the copy has just ended
            return None
        except (OSError, ValueError, KeyError, TypeError, ConfigError) as error:
            raise ChunkUnavailableError(f"the bucket that {self._path} names can't be opened: {error}") from error

    def end(self) -> None:
        """Release the origin's chunks, once this volume needs none of them. Raises OSError."""
        if path_checks.exists(self._path):
            bucket, snapshot_name = self._open_bucket()
            bucket.remove(f"{SNAPSHOTS}/{snapshot_name}.json")
            self._path.unlink(missing_ok=True)
        if path_checks.exists(self._links_dir):
            shutil.rmtree(self._links_dir)

    def _open_bucket(self) -> tuple[BlobStore, str]:
        if self._opened is None:
            document = json.loads(self._path.read_bytes())
            self._opened = ChunkBackend(**document["medium"]).open_bucket(), document["snapshot"]
        return self._opened

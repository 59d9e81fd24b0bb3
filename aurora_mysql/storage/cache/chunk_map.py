"""The chunks that make up an instance's file, and their record beside it (docs/formats.md, "Checkpoints").

The record is valid only for the file, and the state of its headers, that it was written for. DuckDB changes a header
with each checkpoint, and in between writes only blocks that the headers don't reference. A block that the record misses
is therefore free. Without a valid record, every chunk counts as changed, and the next checkpoint hashes the file once.
"""

from __future__ import annotations

import hashlib
import json
import logging
import os
from pathlib import Path
from zlib import crc32

from aurora_mysql.storage.cache.geometry import list_chunks

log = logging.getLogger(__name__)


class ChunkMap:
    """For each chunk of a file, the name under which it was last stored, and whether it has changed since.

    Attributes:
        names: by position; empty for a chunk that was never stored.
        base_lsn: the LSN of the last checkpoint that the file was opened from or published as.
    """

    def __init__(self, names: list[str], size_bytes: int, base_lsn: int = 0) -> None:
        self.names, self.size_bytes, self.base_lsn = names, size_bytes, base_lsn
        self.dirty = {index for index, name in enumerate(names) if not name}

    def resize(self, size_bytes: int) -> range:
        """Follow a change of the file's size, and return the chunks that this changes."""
        if size_bytes == self.size_bytes:
            return range(0)
        count = len(list_chunks(0, size_bytes))
        changed = list_chunks(max(min(self.size_bytes, size_bytes) - 1, 0), size_bytes)
        self.dirty.difference_update(range(count, len(self.names)))
        del self.names[count:]
        self.names += [""] * (count - len(self.names))
        self.dirty.update(changed)
        self.size_bytes = size_bytes
        return changed

    def save(self, path: Path, identity: str) -> None:
        """Write the record. A failure or a power loss can only make it invalid, so it is not synced."""
        names = ["" if index in self.dirty else name for index, name in enumerate(self.names)]
        body = json.dumps({"file": identity, "size_bytes": self.size_bytes, "lsn": self.base_lsn, "chunks": names})
        try:
            path.write_text(f"{crc32(body.encode())} {body}")
        except OSError as error:
            log.info("%s is not saved: %s", path, error)

    @classmethod
    def load(cls, path: Path, identity: str, size_bytes: int) -> ChunkMap:
        """Return the recorded map if it is valid, or else one in which every chunk has changed."""
        chunk_map = cls([], 0)
        try:
            checksum, _, body = path.read_text().partition(" ")
            if int(checksum) == crc32(body.encode()) and (values := json.loads(body))["file"] == identity:
                chunk_map = cls(values["chunks"], values["size_bytes"], values["lsn"])
        except (OSError, ValueError, KeyError) as error:
            log.debug("%s is not used: %r", path, error)
        chunk_map.resize(size_bytes)
        return chunk_map


def identify_file(descriptor: int, headers: bytes) -> str:
    """Return a text that changes when the file is replaced or DuckDB checkpoints it."""
    return f"{os.fstat(descriptor).st_ino} {hashlib.blake2b(headers, digest_size=16).hexdigest()}"

"""The chunks that make up an instance's file, and their record beside it (docs/internals/formats.md, "Checkpoints").

The record is valid only for the file, and the state of its headers, that it was written for. DuckDB changes a header
with each checkpoint, and in between writes only blocks that the headers don't reference. A block that the record misses
is therefore free. Without a valid record, every chunk counts as changed, and the next checkpoint hashes the file once.
"""

from __future__ import annotations

import hashlib
import json
import logging
import os
from collections.abc import Iterable, Sequence
from pathlib import Path
from zlib import crc32

from aurora_mysql.storage.cache.geometry import list_chunks
from aurora_mysql.storage.chunks.index import IndexedNames, ReadIndex, get_index
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

log = logging.getLogger(__name__)


class ChunkMap:
    """For each chunk of a file, the name under which it was last stored, and whether it has changed since.

    Attributes:
        names: the chunks of the last upload, by position. The file may have grown or shrunk since.
        dirty: the positions that have changed since, or have no name.
        base_lsn: the LSN of the last checkpoint that the file was opened from or published as.
    """

    def __init__(
        self, names: Sequence[str], size_bytes: int, base_lsn: Lsn = ZERO_LSN, dirty: Iterable[int] = ()
    ) -> None:
        self.names, self.size_bytes, self.base_lsn, self.dirty = names, size_bytes, base_lsn, set(dirty)

    @property
    def count(self) -> int:
        return len(list_chunks(0, self.size_bytes))

    def resize(self, size_bytes: int) -> range:
        """Follow a change of the file's size, and return the chunks that this changes."""
        if size_bytes == self.size_bytes:
            return range(0)
        count = len(list_chunks(0, size_bytes))
        changed = list_chunks(max(min(self.size_bytes, size_bytes) - 1, 0), size_bytes)
        self.dirty.difference_update(range(count, self.count))
        self.dirty.update(changed)
        self.size_bytes = size_bytes
        return changed

    def save(self, path: Path, identity: str) -> None:
        """Write the record. A failure or a power loss can only make it invalid, so it is not synced."""
        values: dict[str, object] = {"file": identity, "size_bytes": self.size_bytes, "lsn": self.base_lsn}
        if index := get_index(self.names):
            values.update(index=index, chunk_count=len(self.names), changed=list(self.dirty))
        else:
            values["chunks"] = ["" if at in self.dirty else self.names[at] for at in range(self.count)]
        body = json.dumps(values)
        try:
            path.write_text(f"{crc32(body.encode())} {body}")
        except OSError as error:
            log.info("%s is not saved: %s", path, error)

    @classmethod
    def load(cls, path: Path, identity: str, size_bytes: int, read_index: ReadIndex) -> ChunkMap:
        """Return the recorded map if it is valid, or else one in which every chunk has changed."""
        chunk_map = cls((), 0)
        try:
            checksum, _, body = path.read_text().partition(" ")
            if int(checksum) == crc32(body.encode()) and (values := json.loads(body))["file"] == identity:
                names: Sequence[str]
                if "index" in values:
                    names, dirty = IndexedNames(values["index"], values["chunk_count"], read_index), values["changed"]
                else:
                    names, dirty = tuple(values["chunks"]), [at for at, name in enumerate(values["chunks"]) if not name]
                chunk_map = cls(names, values["size_bytes"], values["lsn"], dirty)
        except (OSError, ValueError, KeyError) as error:
            log.debug("%s is not used: %r", path, error)
        chunk_map.resize(size_bytes)
        return chunk_map


def identify_file(descriptor: int, headers: bytes) -> str:
    """Return a text that changes when the file is replaced or DuckDB checkpoints it."""
    return f"{os.fstat(descriptor).st_ino} {hashlib.blake2b(headers, digest_size=16).hexdigest()}"

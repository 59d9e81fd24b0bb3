"""Choose the form in which a manifest or a pin lists its chunks: plainly, or through index chunks."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, Manifests
from aurora_mysql.storage.chunks.index import IndexedNames, count_parts, get_index
from aurora_mysql.storage.chunks.store import ChunkStore
from aurora_mysql.util.formats import Format, Formats


class NameLists:
    """Uses index chunks once their format is active, or release 0.5 has stored some. Methods raise StorageError."""

    def __init__(self, chunks: ChunkStore, manifests: Manifests, formats: Formats) -> None:
        self._chunks = chunks
        self._manifests = manifests
        self._formats = formats
        self._may_index = False

    def should_index(self, length: int) -> bool:
        """Return True if a list of `length` chunks is long enough for index chunks, and no process predates them."""
        if count_parts(length) <= 1:
            return False
        if self._formats.is_active(Format.INDEX_CHUNKS):
            return True
        if not self._may_index:
            checkpoints = self._manifests.read_all(CHECKPOINTS, None).values()
            self._may_index = any(get_index(one.chunks) for one in checkpoints)
        return self._may_index

    def put(self, old: Sequence[str], changes: Mapping[int, str], length: int, stored: Sequence[str]) -> Sequence[str]:
        """Return the first `length` of the `old` names, with `changes` by position.

        This stores the index chunks that the `stored` names don't have, so the caller holds a GC lock.
        """
        if not self.should_index(length):
            return tuple(changes.get(position) or old[position] for position in range(length))
        names = IndexedNames.build(old, changes, length, self._chunks.read_index)
        self._chunks.put_index(names, stored)
        return names

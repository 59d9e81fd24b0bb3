"""Lists chunks in several blob stores, any of which may fail."""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.chunks.blob_store import DAMAGED_SUFFIX, BlobStore, log_level_for, write_quorum
from aurora_mysql.storage.chunks.chunk_set import ChunkSet

log = logging.getLogger(__name__)


class Listing:
    """One listing of a directory. It doesn't depend on the order of the names.

    Attributes:
        results: the chunks without a marker in each store whose listing has come to its end.
    """

    def __init__(self, stores: Sequence[BlobStore], directory: str) -> None:
        self._stores, self._directory = list(stores), directory
        self.results: list[ChunkSet] = []

    @property
    def has_all_stores(self) -> bool:
        return len(self.results) == len(self._stores)

    def iter_keys(self, *, is_quiet: bool = False) -> Iterator[str]:
        """Run the listing, and yield each object's key."""
        for store in self._stores:
            names, damaged = ChunkSet(), []
            try:
                for key in store.list_names(self._directory):
                    if (name := key.rpartition("/")[2]).endswith(DAMAGED_SUFFIX):
                        damaged.append(name.removesuffix(DAMAGED_SUFFIX))
                    else:
                        names.add(name)
                    yield key
            except OSError as error:
                level = logging.DEBUG if is_quiet else log_level_for(error)
                log.log(level, "%s not listed in %s: %s", self._directory, store, error)
                continue
            for name in damaged:
                names.discard(name)
            self.results.append(names)

    def select_common(self) -> ChunkSet:
        """Reduce the first result to the chunks that all have, and return it. Raises StorageError without a quorum."""
        if len(self.results) < write_quorum(self._stores):
            raise StorageError(f"only {len(self.results)} of {len(self._stores)} blob stores can be read")
        for other in self.results[1:]:
            self.results[0].keep_common(other)
        return self.results[0]

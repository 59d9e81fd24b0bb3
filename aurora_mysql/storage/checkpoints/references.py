"""Find everything that a cluster's manifests refer to, for callers that then delete or check the rest.

A manifest that can't be read may refer to any chunk, so these functions raise an error instead of leaving it out.
"""

from __future__ import annotations

import itertools
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from aurora_mysql.errors import ChunkUnavailableError, StorageError
from aurora_mysql.storage.checkpoints.bucket_record import BucketRecord
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, SNAPSHOTS, Manifests, to_manifest_name
from aurora_mysql.storage.chunks.index import IndexedNames, ReadIndex, decode_part, get_index, refuse_read
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.storage.chunks.store import ChunkStore
from aurora_mysql.util.gil import yield_gil
from aurora_mysql.util.lsn import ZERO_LSN

_DIGEST = re.compile(rb"[0-9a-f]{40}")
#: Either key identifies the remains of a manifest with index chunks. Any manifest may list the format "index_chunks".
_INDEX_KEYS = re.compile(rb"index(?!_chunks)|chunk_count")


class UnreadableManifestError(StorageError):
    """A manifest exists, but the chunks that it needs are unknown."""


def read_every_snapshot(manifests: Manifests, record: BucketRecord) -> list[Checkpoint]:
    """Return all snapshots, including those whose manifest the bucket has lost. Raises StorageError."""
    snapshots = manifests.read_all(SNAPSHOTS, None, require_quorum=True)
    for name in (manifests.list_all(SNAPSHOTS, require_quorum=True) | record.list_names(SNAPSHOTS)) - set(snapshots):
        if (copy := record.read(SNAPSHOTS, name)) is None:
            raise UnreadableManifestError(f"the manifest of the snapshot {name} can't be read")
        snapshots[name] = copy
    return list(snapshots.values())


def read_other_checkpoints(manifests: Manifests, record: BucketRecord, known: Iterable[Checkpoint]) -> list[Checkpoint]:
    """Return states with the chunks of all checkpoints other than the `known` ones. Raises StorageError.

    A damaged checkpoint stays until it expires, which may take weeks. It therefore retains only the chunks that its
    bytes still name, and stops garbage collection only if one of them is an unreadable index chunk.
    """
    names, states = manifests.list_all(CHECKPOINTS, require_quorum=True) | record.list_names(CHECKPOINTS), []
    for name in names - {to_manifest_name(checkpoint.lsn) for checkpoint in known}:
        if (copy := record.read(CHECKPOINTS, name)) is not None:
            states.append(copy)
        try:
            documents = manifests.read_documents(CHECKPOINTS, name)
        except OSError as error:
            raise UnreadableManifestError(f"the manifest of the checkpoint {name} can't be read: {error}") from error
        if copy is None and not documents:
            raise UnreadableManifestError(f"the manifest of the checkpoint {name} is listed, but can't be read")
        for document in documents:
            digests = tuple(digest.decode() for digest in _DIGEST.findall(document))
            chunks = IndexedNames(digests, 0, refuse_read) if _INDEX_KEYS.search(document) else digests
            states.append(Checkpoint(ZERO_LSN, 0, 1, "", chunks))
    return states


def iter_known_references(states: Sequence[Checkpoint], read: ReadIndex) -> Iterator[set[str]]:
    """Yield the chunks of the `states`, one part of their files at a time. Raises ChunkUnavailableError.

    The result has a lost index chunk, but not the chunks that it names. It is for checks, and never permits a deletion.
    """
    yield {name for state in states for name in state.stored_chunks}
    for versions in itertools.zip_longest(*(get_index(state.chunks) for state in states)):
        names = set[str]()
        for version in set(filter(None, versions)):
            try:
                names.update(decode_part(read(version)))
            except ChunkUnavailableError:
                raise
            except StorageError:
                continue  # the caller reports the index chunk when it checks that name
        yield names
        yield_gil()


class SortedNames:
    """A set of chunk names that takes 20 bytes for each, grouped by their first two digits."""

    def __init__(self, groups: Iterable[Iterable[str]] = ()) -> None:
        self._digests: defaultdict[str, bytearray] = defaultdict(bytearray)
        for name in itertools.chain.from_iterable(groups):
            self._digests[name[:2]] += bytes.fromhex(name)

    def __contains__(self, name: str) -> bool:
        return name in self.select(name[:2])

    def select(self, prefix: str) -> set[str]:
        return set(decode_part(bytes(self._digests.get(prefix, b""))))

    def iter_after(self, after: str) -> Iterator[str]:
        for prefix in sorted(prefix for prefix in self._digests if prefix >= after[:2]):
            yield from sorted(name for name in self.select(prefix) if name > after)


class ChunkListing:
    """One listing of all chunks, with which states can be compared. Raises StorageError."""

    def __init__(self, chunks: ChunkStore) -> None:
        self._chunks, self._stored = chunks, chunks.list_stored()
        self._missing_by_part: dict[str, set[str]] = {}

    def find_missing(self, state: Checkpoint) -> set[str]:
        """Return the missing chunks of `state`, without those that only a missing index chunk names."""
        parts = map(self._find_missing_in, self._stored.intersection(get_index(state.chunks)))
        return (state.stored_chunks - self._stored).union(*parts)

    def _find_missing_in(self, name: str) -> set[str]:
        if name not in self._missing_by_part:
            try:
                self._missing_by_part[name] = set(decode_part(self._chunks.read_index(name))) - self._stored
            except ChunkUnavailableError:
                raise
            except StorageError:
                self._missing_by_part[name] = {name}
        return self._missing_by_part[name]

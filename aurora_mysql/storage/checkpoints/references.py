"""Find everything that a cluster's manifests refer to, for callers that then delete or check the rest.

A manifest that can't be read may refer to any chunk, so these functions raise an error instead of leaving it out.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.bucket_record import BucketRecord
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, SNAPSHOTS, Manifests, to_manifest_name
from aurora_mysql.storage.chunks.index import IndexedNames, refuse_read
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.util.lsn import ZERO_LSN

_DIGEST = re.compile(rb"[0-9a-f]{40}")
#: Either key identifies the remains of a manifest with index chunks. Any manifest may list the format "index_chunks".
_INDEX_KEYS = re.compile(rb"index(?!_chunks|ed_tables)|chunk_count")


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

"""Find everything that a cluster's manifests refer to, for callers that then delete the rest.

A manifest that can't be read may refer to any chunk, so these functions raise an error instead of leaving it out.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.bucket_record import BucketRecord
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, SNAPSHOTS, Manifests, to_manifest_name
from aurora_mysql.storage.chunks.manifest import Checkpoint

_DIGEST = re.compile(rb"[0-9a-f]{40}")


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


def list_referenced_chunks(manifests: Manifests, record: BucketRecord, checkpoints: Iterable[Checkpoint]) -> set[str]:
    """Return the chunks of all snapshots, of the `checkpoints`, and of any other checkpoint. Raises StorageError.

    A damaged checkpoint stays until it expires, which may take weeks. It therefore retains only the chunks that its
    bytes still name, and doesn't stop garbage collection as a damaged snapshot does.
    """
    known = {to_manifest_name(checkpoint.lsn): checkpoint for checkpoint in checkpoints}
    chunks = {name for state in (*known.values(), *read_every_snapshot(manifests, record)) for name in state.all_chunks}
    for name in (manifests.list_all(CHECKPOINTS, require_quorum=True) | record.list_names(CHECKPOINTS)) - set(known):
        if (copy := record.read(CHECKPOINTS, name)) is not None:
            chunks.update(copy.all_chunks)
        try:
            documents = manifests.read_documents(CHECKPOINTS, name)
        except OSError as error:
            raise UnreadableManifestError(f"the manifest of the checkpoint {name} can't be read: {error}") from error
        chunks.update(digest.decode() for document in documents for digest in _DIGEST.findall(document))
    return chunks

"""Read and write checkpoint and snapshot manifests in several blob stores, any of which may fail or be stale."""

from __future__ import annotations

import dataclasses
import logging
from collections import Counter
from collections.abc import Callable, Sequence
from pathlib import PurePosixPath

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.chunks.blob_store import BlobStore, log_level_for, write_quorum
from aurora_mysql.storage.chunks.index import ReadIndex
from aurora_mysql.storage.chunks.manifest import Checkpoint, encode_manifest, try_decode_manifest
from aurora_mysql.storage.chunks.store import ChunkStore
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)

CHECKPOINTS, SNAPSHOTS = "checkpoints", "snapshots"


class Manifests:
    """Manifests named ``<kind>/<name>.json``. Writes need two stores (or the only one), or raise StorageError."""

    def __init__(self, stores: Sequence[BlobStore], read_index: ReadIndex | None = None) -> None:
        self._stores, self._read_index = stores, read_index or ChunkStore(stores).read_index
        #: The checkpoints that this process has read or written, by name, without their chunks.
        self._summaries: dict[str, Checkpoint] = {}

    def list_all(self, kind: str, *, require_quorum: bool = False) -> set[str]:
        """Return the names of the manifests in any store. Raises StorageError if too few answer, as `read_all` does."""
        names, answered, cause = set[str](), 0, ""
        for store in self._stores:
            try:
                names.update(manifest_name(key) for key in store.list_names(kind) if key.endswith(".json"))
                answered += 1
            except OSError as error:
                log.log(log_level_for(error), "%s not listed in %s: %s", kind, store, error)
                cause = str(error)
        self._check_answers(kind, answered, cause, require_quorum)
        return names

    def count_stores_by_lsn(self) -> Counter[Lsn]:
        """Count the stores that have each checkpoint, judging by manifest names only."""
        counts: Counter[Lsn] = Counter()
        for store in self._stores:
            try:
                counts.update(Lsn(name) for name in map(manifest_name, store.list_names(CHECKPOINTS)) if name.isdigit())
            except OSError as error:
                log.log(log_level_for(error), "%s not listed in %s: %s", CHECKPOINTS, store, error)
        return counts

    def read(self, kind: str, name: str) -> Checkpoint | None:
        """Return one manifest from the first store that has it intact, or None."""
        key = f"{kind}/{name}.json"
        for store in self._stores:
            try:
                if checkpoint := try_decode_manifest(store.read(key), f"{key} in {store}", self._read_index):
                    return checkpoint
            except OSError as error:
                log.log(log_level_for(error), "%s not read in %s: %s", key, store, error)
        return None

    def read_documents(self, kind: str, name: str) -> list[bytes]:
        """Return the bytes of a manifest from every store that has it. Raises OSError if any store fails."""
        return [data for store in self._stores if (data := store.read(f"{kind}/{name}.json")) is not None]

    def read_surely(self, kind: str, name: str) -> Checkpoint | None:
        """Return one manifest, or None if it is damaged or gone everywhere. Raises OSError if any store fails."""
        documents = self.read_documents(kind, name)
        states = (try_decode_manifest(data, f"{kind}/{name}.json", self._read_index) for data in documents)
        return next(filter(None, states), None)

    def summarize_checkpoints(self) -> list[Checkpoint]:
        """Return the checkpoints without their chunks, and read only the new manifests. Raises StorageError."""
        known, summaries = self._summaries, {}
        for name in self.list_all(CHECKPOINTS):
            if (checkpoint := known.get(name) or self.read(CHECKPOINTS, name)) is not None:
                summaries[name] = _summarize(checkpoint)
        self._summaries = summaries
        return list(summaries.values())

    def has_snapshot(self, name: str) -> bool:
        """Return whether any store has the snapshot. Raises StorageError if none answers."""
        return name in self.list_all(SNAPSHOTS)

    def write_new(self, kind: str, name: str, state: Checkpoint, check: Callable[[], None]) -> None:
        """Write the manifest of newly stored chunks. Remove it again if `check` shows that the GC lock was lost."""
        check()
        self.write(kind, name, state)
        try:
            check()
        except StorageError:
            self.drop(kind, lambda key: key == f"{kind}/{name}.json")
            raise

    def write(self, kind: str, name: str, checkpoint: Checkpoint) -> None:
        document = encode_manifest(checkpoint)
        key = f"{kind}/{name}.json"
        stored = 0
        for store in self._stores:
            try:
                if store.read(key) != document:
                    store.write(key, document)
                stored += 1
            except OSError as error:
                log.log(log_level_for(error), "manifest not stored in %s: %s", store, error)
        if stored < write_quorum(self._stores):
            raise StorageError(f"only {stored} of {len(self._stores)} blob stores could store the manifest")
        if kind == CHECKPOINTS:
            self._summaries = {**self._summaries, name: _summarize(checkpoint)}

    def read_all(self, kind: str, cluster_id: str | None, *, require_quorum: bool = False) -> dict[str, Checkpoint]:
        """Return the newest readable manifest of each name. A `cluster_id` of None matches every cluster.

        One store is enough to find a checkpoint. Pass `require_quorum` before concluding that no manifest refers to a
        chunk, because a single store may lack a manifest.

        Raises:
            StorageError: too few stores answered.
        """
        manifests: dict[str, Checkpoint] = {}
        answered, cause, decoded = 0, "", set[tuple[str, bytes | None]]()
        for store in self._stores:
            try:
                documents = {key: store.read(key) for key in store.list_names(kind) if key.endswith(".json")}
            except OSError as error:
                log.log(log_level_for(error), "%s not read in %s: %s", kind, store, error)
                cause = str(error)
                continue
            answered += 1
            for key, document in documents.items():
                if (key, document) in decoded:
                    continue
                decoded.add((key, document))
                checkpoint = try_decode_manifest(document, f"{key} in {store}", self._read_index)
                if checkpoint is None or (cluster_id is not None and checkpoint.cluster_id != cluster_id):
                    continue
                name = manifest_name(key)
                known = manifests.get(name)
                if known is None or (checkpoint.created_us, checkpoint.proved) > (known.created_us, known.proved):
                    manifests[name] = checkpoint
        self._check_answers(kind, answered, cause, require_quorum)
        if kind == CHECKPOINTS:
            self._summaries = {name: _summarize(checkpoint) for name, checkpoint in manifests.items()}
        return manifests

    def drop(self, kind: str, should_drop: Callable[[str], bool]) -> None:
        for store in self._stores:
            try:
                for key in [listed_key for listed_key in store.list_names(kind) if should_drop(listed_key)]:
                    store.remove(key)
            except OSError as error:
                log.log(log_level_for(error), "manifests not removed in %s: %s", store, error)

    def _check_answers(self, kind: str, answered: int, cause: str, require_quorum: bool) -> None:
        if answered < (write_quorum(self._stores) if require_quorum else 1):
            raise StorageError(f"{kind}: only {answered} of {len(self._stores)} blob stores can be read: {cause}")


def _summarize(checkpoint: Checkpoint) -> Checkpoint:
    runs = checkpoint.runs and dataclasses.replace(checkpoint.runs, files=(), index=())
    return dataclasses.replace(checkpoint, chunks=(), redo=(), runs=runs)


def to_manifest_name(lsn: Lsn) -> str:
    """Return the name of the checkpoint at `lsn`."""
    return f"{lsn:020d}"


def manifest_name(key: str) -> str:
    return PurePosixPath(key).stem

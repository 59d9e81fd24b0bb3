"""Store checkpoints and snapshots. Each is a list of chunks, described by a manifest in every blob store.

A checkpoint has the database at an LSN, and expires as the retention window moves. A snapshot has a name, may include
redo on top of a checkpoint, and stays until it is deleted.
"""

from __future__ import annotations

import dataclasses
import logging
import re
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from pathlib import Path

from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.bucket_record import BucketRecord, BucketSummary, RecordedManifests
from aurora_mysql.storage.checkpoints.clock_record import ClockRecord
from aurora_mysql.storage.checkpoints.collector import Collector, Retained
from aurora_mysql.storage.checkpoints.location import ChunkLocation
from aurora_mysql.storage.checkpoints.loss_marker import LossMarker
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, SNAPSHOTS, to_manifest_name
from aurora_mysql.storage.checkpoints.name_lists import NameLists
from aurora_mysql.storage.checkpoints.origin import Origin
from aurora_mysql.storage.checkpoints.other_history import ForeignCheckpoints
from aurora_mysql.storage.checkpoints.proof_record import ProofRecord
from aurora_mysql.storage.checkpoints.redo_archive import RedoArchive, RedoRange
from aurora_mysql.storage.checkpoints.retention import (
    MIN_CHECKPOINTS,
    Retention,
    choose_expired,
    choose_too_large,
    correct_times,
    find_conversion,
    needs_empty_database,
    to_points,
)
from aurora_mysql.storage.checkpoints.shortening import ShorteningRecord
from aurora_mysql.storage.chunks.blob_store import write_quorum
from aurora_mysql.storage.chunks.codec import ChunkCodec, codec_for
from aurora_mysql.storage.chunks.database_file import ByteCounter, write_chunks
from aurora_mysql.storage.chunks.gc_lock import LocalGcLock, LockKind
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.storage.chunks.reencoding import reencode
from aurora_mysql.storage.chunks.shared_runs import SharedRuns
from aurora_mysql.storage.chunks.store import ChunkStore
from aurora_mysql.storage.remote.gc_lock import DistributedGcLock
from aurora_mysql.storage.remote.locator import get_locator
from aurora_mysql.util.formats import ClusterFormats, Formats
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

__all__ = ["CHUNKS_ONLY_LSN", "MIN_CHECKPOINTS", "OTHER_HISTORY", "Checkpoint", "CheckpointStore"]
log = logging.getLogger(__name__)

#: The LSN of a pin that retains no redo.
CHUNKS_ONLY_LSN = Lsn(1 << 62)
#: A pin with this LSN retains no redo either, but a move to a bucket waits for it, as for any pinned checkpoint.
_NO_REDO_LSN = Lsn(CHUNKS_ONLY_LSN - 1)
OTHER_HISTORY = "the bucket has commits that this data directory lacks (see `aurora-mysql help bucket reclaim`)"
_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_.-]{0,62}")


class CheckpointStore:
    """The chunks and the manifests (``checkpoints/<lsn>.json``, ``snapshots/<name>.json``) of one cluster.

    Publishing is atomic: a manifest appears only after all its chunks are durable. One process publishes at a time,
    while others may pin; garbage collection is exclusive (chunks/gc_lock.py). It removes manifests before chunks, and
    only chunks that no manifest or pin references, so a crash can leak chunks but never lose one. Methods block; call
    them from a worker thread.

    Args:
        volume_dir: holds the lock files that the cluster's processes share.
        backend: where chunks and manifests are stored; by default the zones of `volume_dir`.
        retention: how far back :meth:`publish` keeps checkpoints.
        root: the root key of an encrypted cluster. All chunks and all files read or written are then encrypted, so no
            plaintext of a DuckDB file reaches a disk.
        is_foreign: tells whether a checkpoint belongs to another history. It may raise StorageError.
        formats: the cluster's formats; by default those of the data directory that contains `volume_dir`.
        is_local: all zones are on this machine, so the locks don't need its storage service, which may be stopped.
    """

    def __init__(
        self,
        volume_dir: Path,
        cluster_id: str,
        *,
        backend: ChunkBackend = ChunkBackend(),
        retention: Retention | None = None,
        root: RootKey | None = None,
        is_foreign: Callable[[Checkpoint], bool] = lambda _: False,
        formats: Formats | None = None,
        is_local: bool = False,
    ) -> None:
        self._is_local = is_local
        self.location = self._stores = ChunkLocation(backend, volume_dir)
        self.directory, self.cluster_id, self.root = volume_dir, cluster_id, root
        self._foreign = ForeignCheckpoints(is_foreign, self._list_confirmed_lsns)
        self.origin, self.loss_marker = Origin(volume_dir), LossMarker(self.location.zones)
        self.chunks = ChunkStore(self._stores, codec_for(root), self.origin.find_store, self.location.has_left)
        self.record = BucketRecord(self._stores, self.chunks.read_index)
        self.manifests = RecordedManifests(self._stores, self.record, self.chunks.read_index)
        self.formats = formats or ClusterFormats(volume_dir.parent)
        self.name_lists = NameLists(self.chunks, self.manifests, self.formats)
        self.collector = Collector(self.chunks, self.manifests, self.record, self.loss_marker, self.list_pins)
        self.retention, self.shortening = retention or Retention(), ShorteningRecord(self._stores)
        self.archive = RedoArchive(self._stores, cluster_id, root)
        self.proofs = ProofRecord(self.location.zones, root)
        self.clock = ClockRecord(self.location, cluster_id, self.formats)

    # -- checkpoints --------------------------------------------------------------------------------------------

    def publish(self, checkpoint: Checkpoint) -> None:
        """Add a verified checkpoint, whose chunks are stored and pinned, and drop the checkpoints that have expired.

        Raises:
            StorageError: fewer than two stores accepted it, or it is of another history; earlier checkpoints stay.
        """
        # Concurrent publishers could leave different manifests for one LSN, and the chunks of only one of them.
        with self.lock("publishing"), self.lock("alone") as check:
            # Once every zone has it, and a newer one exists, nothing compares it with the volume again. The log may
            # have restarted during the wait for the lock.
            if self._foreign.select([checkpoint]):
                raise StorageError(f"the checkpoint at LSN {checkpoint.lsn} is of another history")
            self._check_pinned(checkpoint)
            self.check_history()
            self.set_aside_foreign()
            # An instance that has dropped a columnar copy could get that table only from runs.
            if not checkpoint.has_only_runs and self.has_run_checkpoint():
                raise StorageError("the cluster's checkpoints have become runs meanwhile")
            self.manifests.write_new(CHECKPOINTS, to_manifest_name(checkpoint.lsn), checkpoint, check)
            self.collector.collect(check, *self._apply_retention(time.time_ns() // 1000), may_defer=True)

    def has_run_checkpoint(self) -> bool:
        return any(one.has_only_runs for one in self.summarize())

    def record_proof(self, checkpoint: Checkpoint) -> None:
        """Record that the published and pinned `checkpoint` was read in full. Raises StorageError."""
        with self.lock("alone"):
            self._check_pinned(checkpoint)
            # If it has expired during the proof, only an earlier checkpoint can have kept its redo.
            if not any(one.lsn <= checkpoint.lsn for one in self._read_checkpoints()):
                return
            proved = dataclasses.replace(checkpoint, proved=True)
            self.manifests.write(CHECKPOINTS, to_manifest_name(checkpoint.lsn), proved)

    def withdraw_unproved(self) -> int:
        """Drop the checkpoints after the newest proved one, which may share a damaged block. Return their number."""
        with self.lock("alone"):
            self.check_history()
            checkpoints = self._read_checkpoints()
            proved_lsn = max((one.lsn for one in self.select_complete(checkpoints) if one.proved), default=None)
            return 0 if proved_lsn is None else self._drop([one.lsn for one in checkpoints if one.lsn > proved_lsn])

    def collect(self) -> None:
        """Remove the chunks that nothing references, such as those of a failed checkpoint. Raises StorageError."""
        with self.lock("alone") as check:
            self.collector.collect(check, self._read_checkpoints())

    def collect_candidates(self) -> None:
        """Remove the garbage that this process knows of, without listing a large store. Raises StorageError."""
        with self.lock("alone") as check:
            self.collector.collect(check, self._read_checkpoints(), ())

    def drop_older_half(self) -> int:
        """Drop the older half of the checkpoints that only the retention window needs, and return their number.

        Snapshots, pinned checkpoints, the newest two verified checkpoints and the newest proved one keep their chunks.
        """
        with self.lock("alone") as check:
            checkpoints = self._read_checkpoints()
            needed = sorted(one.lsn for one in checkpoints if one.is_verified)[-MIN_CHECKPOINTS:]
            if len(needed) < MIN_CHECKPOINTS:
                return 0
            proved_lsn = max((one.lsn for one in checkpoints if one.proved), default=-1)
            lsns = {one.lsn for one in checkpoints} | {lsn for lsn in self._list_lsns() if lsn < proved_lsn}
            older = sorted(lsn for lsn in lsns if lsn < needed[0] and lsn != proved_lsn)
            if dropped := self._drop(older[: (len(older) + 1) // 2]):
                self.collector.collect(check, self._read_checkpoints())
        return dropped

    def summarize(self) -> list[Checkpoint]:
        """Return :meth:`all` without the names of the chunks. This reads only the manifests that are new."""
        self.location.refresh()
        return self._select_own(self.manifests.summarize_checkpoints())

    def find_newest(self, accept: Callable[[Checkpoint], bool]) -> Checkpoint | None:
        """Return the newest readable checkpoint whose summary is accepted, or None."""
        found = (self.manifests.read(CHECKPOINTS, to_manifest_name(one.lsn)) for one in self.summarize() if accept(one))
        return next(filter(None, found), None)

    def find_base(self, own_lsn: Lsn) -> Checkpoint | None:
        """Return the checkpoint at `own_lsn` if it is the newest proved one, and otherwise the newest verified one.

        An older manifest may be one that a zone has failed to delete, so its chunks can't be trusted.
        """
        is_own = next((one.lsn for one in self.summarize() if one.proved), None) == own_lsn
        return self.find_newest(lambda one: one.lsn == own_lsn if is_own else one.is_verified)

    def all(self) -> list[Checkpoint]:
        """Return every readable checkpoint of this cluster, newest first."""
        self.location.refresh()
        return self._select_own(self.manifests.read_all(CHECKPOINTS, self.cluster_id).values())

    def select_complete(self, checkpoints: Iterable[Checkpoint]) -> list[Checkpoint]:
        """Return the `checkpoints` without those for which the last check of the bucket has missed a chunk."""
        incomplete_lsns = self._read_summary().incomplete_lsns
        return [checkpoint for checkpoint in checkpoints if checkpoint.lsn not in incomplete_lsns]

    def select_foreign(self, checkpoints: Iterable[Checkpoint]) -> list[Checkpoint]:
        """Return the `checkpoints` that belong to another cluster or to another history."""
        listed = list(checkpoints)
        others = [one for one in listed if one.cluster_id != self.cluster_id]
        return others + self._foreign.select(one for one in listed if one.cluster_id == self.cluster_id)

    def check_own(self, checkpoint: Checkpoint) -> None:
        """Raise StorageError unless the volume confirms a checkpoint's history. :meth:`all` omits only known others."""
        self._foreign.check_own(checkpoint)

    def set_aside_foreign(self) -> None:
        """Turn the zones' checkpoints of another history into snapshots. The caller holds the exclusive lock."""
        summaries = () if self.location.is_bucket else self.manifests.summarize_checkpoints()
        for one in self._foreign.select(one for one in summaries if one.cluster_id == self.cluster_id):
            checkpoint = self.manifests.read(CHECKPOINTS, to_manifest_name(one.lsn))
            if checkpoint is not None and checkpoint.time_us == one.time_us:
                name = f"discarded-{one.lsn}-{one.time_us:x}"
                self.manifests.write(SNAPSHOTS, name, dataclasses.replace(checkpoint, name=name))
                log.warning("the checkpoint at LSN %d is of another history, and is now snapshot %s", one.lsn, name)
                self._remove_foreign(one.lsn)

    def _remove_foreign(self, lsn: Lsn) -> None:
        """Drop the manifest at `lsn`, or replace it if another zone has the cluster's own under the same name."""
        name = to_manifest_name(lsn)
        newest = self.manifests.read_all(CHECKPOINTS, self.cluster_id).get(name)
        if newest is None or self._foreign.select([newest]):
            self._drop([lsn])
        else:
            self.manifests.write(CHECKPOINTS, name, newest)

    def list_foreign(self) -> list[Checkpoint]:
        """Return the summaries of the bucket's foreign checkpoints. Raises StorageError."""
        return self.select_foreign(self.manifests.summarize_checkpoints()) if self.location.is_bucket else []

    def check_history(self) -> None:
        """Raise StorageError if the bucket has foreign objects, which may be the last copy of acknowledged commits."""
        summary = self._read_summary(require_quorum=True)
        if conflict := summary.conflict or (OTHER_HISTORY if self.list_foreign() else ""):
            raise StorageError(conflict)

    def newest_lsn(self) -> Lsn:
        """Return the LSN of the newest checkpoint, judging by manifest names only, or 0 if there is none."""
        self.location.refresh()
        return max(self.manifests.count_stores_by_lsn(), default=ZERO_LSN)

    def durable_lsn(self) -> Lsn:
        """Return the LSN of the newest checkpoint that a quorum of stores has, or 0 if there is none."""
        self.location.refresh()
        counts = self.manifests.count_stores_by_lsn()
        return max((lsn for lsn, count in counts.items() if count >= write_quorum(self._stores)), default=ZERO_LSN)

    def oldest_lsn(self) -> Lsn:
        """Return the LSN above which redo is needed. It is 0 until the empty database has left the window."""
        now_us, window_us = time.time_ns() // 1000, round(self.retention.window_s * 1e6)
        points = correct_times(to_points(self.select_complete(self.summarize())), self.clock.read_history(), now_us)
        if needs_empty_database(points, now_us, window_us) and self.shortening.read() is None:
            return ZERO_LSN
        return self.oldest_checkpoint_lsn()

    def oldest_checkpoint_lsn(self) -> Lsn:
        """Return the LSN above which a retained or pinned checkpoint needs redo.

        With fewer than two verified checkpoints there is no fallback, so the result is 0 and the whole log is kept.
        """
        return self._find_needed_lsn(lambda _: self._list_lsns()[0])

    def fallback_lsn(self) -> Lsn:
        """Return :meth:`oldest_checkpoint_lsn` as if only the newest two verified checkpoints were retained."""
        return self._find_needed_lsn(lambda verified: verified[MIN_CHECKPOINTS - 1].lsn)

    def _find_needed_lsn(self, choose: Callable[[Sequence[Checkpoint]], Lsn]) -> Lsn:
        with self.lock("alone"):
            self.check_history()
            verified = [one for one in self.select_complete(self.summarize()) if one.is_verified]
            if len(verified) < MIN_CHECKPOINTS:
                return ZERO_LSN
            return min((choose(verified), *(pin.lsn for pin in self.list_pins())))

    def _list_lsns(self) -> list[Lsn]:
        """Return the LSNs of all checkpoints in order, including those whose manifest is unreadable or lost."""
        names = self.manifests.list_all(CHECKPOINTS, require_quorum=True) | self.record.list_names(CHECKPOINTS)
        return sorted(Lsn(name) for name in names if name.isdigit())

    def record_shortening(self, cause: str) -> bool:
        """Give up the history before the oldest checkpoint. Return True if that is news, and shortens the window."""
        return self.shortening.record(cause, self.summarize()[-1].time_us, self.retention.window_s)

    def write_file(self, checkpoint: Checkpoint, target: Path) -> None:
        """Assemble the file of `checkpoint` at `target`. Nothing is written for the empty database.

        Raises:
            StorageError: no store has an intact copy of a chunk, or `target` can't be written.
        """
        assert not checkpoint.has_only_runs
        self.check_key(checkpoint)
        if not checkpoint.chunks:
            return
        temporary = target.with_name(target.name + ".restoring")
        try:
            size_bytes = write_chunks(temporary, self.root, self.chunks.get_all(checkpoint.chunks))
            if size_bytes != checkpoint.size_bytes:
                raise StorageError(f"it has {size_bytes} bytes, not {checkpoint.size_bytes}")
            temporary.rename(target)
        except OSError as error:
            raise StorageError(f"checkpoint at LSN {checkpoint.lsn} can't be restored: {error}") from error
        finally:
            temporary.unlink(missing_ok=True)

    def read_metadata(self, checkpoint: Checkpoint) -> bytes:
        """Return what a checkpoint that has only runs stores in place of a DuckDB file. Raises StorageError."""
        self.check_key(checkpoint)
        return b"".join(self.chunks.get_all(checkpoint.chunks))

    def read_redo(self, checkpoint: Checkpoint) -> Iterator[bytes]:
        """Iterate over the chunks of the checkpoint's archived redo. Raises StorageError if one is lost."""
        self.check_key(checkpoint)
        return self.chunks.get_all(checkpoint.redo)

    def check_key(self, checkpoint: Checkpoint) -> None:
        """Raise StorageError unless `checkpoint` uses this cluster's root key, or neither is encrypted."""
        if checkpoint.root != self.chunks.codec.root_id and checkpoint.listed_names:
            how = f"encrypted with root key {checkpoint.root}" if checkpoint.root else "not encrypted"
            raise StorageError(f"the state at LSN {checkpoint.lsn} is {how}, unlike this cluster")

    def adopt(self, checkpoint: Checkpoint) -> None:
        """Register `checkpoint`, whose chunks are already stored here, as a checkpoint of this cluster."""
        with self.lock("alone"):
            own = dataclasses.replace(checkpoint, cluster_id=self.cluster_id, name="")
            self.manifests.write(CHECKPOINTS, to_manifest_name(own.lsn), own)

    # -- snapshots ----------------------------------------------------------------------------------------------

    def snapshots(self) -> list[Checkpoint]:
        """Return every readable snapshot, sorted by name."""
        self.location.refresh()
        return [snapshot for _, snapshot in sorted(self.manifests.read_all(SNAPSHOTS, None).items())]

    def snapshot(self, name: str) -> Checkpoint:
        """Return the named snapshot. Raises StorageError if there is none."""
        for snapshot in self.snapshots():
            if snapshot.name == name:
                return snapshot
        raise StorageError(f"there is no snapshot {name!r}")

    def check_new_name(self, name: str) -> None:
        """Raise StorageError if the snapshot name is invalid or in use."""
        if not _NAME.fullmatch(name):
            raise StorageError(
                f"{name!r} is not a valid snapshot name: a letter, then letters, digits, '-', '_' or '.'"
            )
        self.location.refresh()
        if self.manifests.has_snapshot(name):
            raise StorageError(f"there is a snapshot {name!r} already")

    def add_snapshot(
        self, name: str, base: Checkpoint, redo_chunks: Iterable[bytes], end: Callable[[], tuple[Lsn, int]]
    ) -> Checkpoint:
        """Save the pinned checkpoint `base` and the archived redo that follows it as the snapshot `name`.

        Once `redo_chunks` is exhausted, `end` returns the LSN and the time of the last commit.

        Raises:
            StorageError: the name is invalid or in use, or fewer than two stores accepted the snapshot.
        """
        self.check_new_name(name)
        counted = ByteCounter(redo_chunks)
        with self.lock("alone") as check:
            self.check_new_name(name)
            redo = tuple(self.chunks.put_all(counted))
            lsn, time_us = end()
            snapshot = dataclasses.replace(
                base,
                lsn=lsn,
                created_us=time.time_ns() // 1000,
                time_us=time_us,
                redo=redo,
                redo_bytes=counted.bytes,
                name=name,
                root=self.chunks.codec.root_id,
                formats=base.formats | self.formats.read().active,
            )
            self.manifests.write_new(SNAPSHOTS, name, snapshot, check)
        return snapshot

    def keep_as_snapshot(self, state: Checkpoint, name: str) -> None:
        """Save a checkpoint or snapshot as the snapshot `name`. Raises like :meth:`add_snapshot`, or if it has expired.

        This needs no lock that the cluster's own processes honour. They drop a manifest before they list the snapshots
        and collect chunks, so a state that is still listed after this write has lost no chunk.
        """
        with self.lock("alone") as check:
            self.check_new_name(name)

            def check_retained() -> None:
                check()
                others = (*self.all(), *self.snapshots(), *self.list_pins())
                if not any(one.name != name and one.listed_names == state.listed_names for one in others):
                    raise StorageError(f"the state at LSN {state.lsn} has expired")

            snapshot = dataclasses.replace(state, name=name, created_us=time.time_ns() // 1000)
            self.manifests.write_new(SNAPSHOTS, name, snapshot, check_retained)

    def copy_snapshot(
        self, snapshot: Checkpoint, name: str, source: ChunkCodec, target: ChunkCodec, progress: Callable[[int], None]
    ) -> Checkpoint:
        """Copy `snapshot` to `name`, re-encrypting its chunks from codec `source` to codec `target`.

        Raises:
            StorageError: the name is invalid or in use, a chunk is lost, or fewer than two stores accepted the copy.
        """
        old, new = self.chunks.with_codec(source), self.chunks.with_codec(target)
        # The lock holds off garbage collection. After a crash here, the next collection removes the orphaned chunks.
        with self.lock("alone") as check:
            self.check_new_name(name)
            copy = dataclasses.replace(
                reencode(snapshot, old, new, progress), name=name, created_us=time.time_ns() // 1000
            )
            self.manifests.write_new(SNAPSHOTS, name, copy, check)
        return copy

    def import_snapshot(
        self, snapshot: Checkpoint, source: ChunkStore, name: str, progress: Callable[[int], None]
    ) -> Checkpoint:
        """Import a snapshot from the chunk store `source` as `name`. Its chunks are pinned during the import.

        Raises:
            StorageError: the name is invalid or in use, a chunk is damaged, or fewer than two stores accepted it.
        """
        self.check_new_name(name)
        if not self.name_lists.should_index(len(snapshot.chunks)):
            snapshot = dataclasses.replace(snapshot, chunks=tuple(snapshot.chunks))
        with self.pin(lambda _: snapshot):
            for digest in snapshot.iter_chunks():
                with self.lock("alone"):  # garbage collection would delete the temporary file of a running write
                    self.chunks.copy_from(source, digest)
                progress(1)
            with self.lock("alone"):
                self.check_new_name(name)
                imported = dataclasses.replace(snapshot, name=name)
                self.manifests.write(SNAPSHOTS, name, imported)
        return imported

    def delete_snapshot(self, name: str) -> int:
        """Remove a snapshot and the chunks that only it references. Return the number of chunk files removed.

        Raises:
            StorageError: there is no such snapshot.
        """
        with self.lock("alone") as check:
            if not _NAME.fullmatch(name) or not self.manifests.has_snapshot(name):
                raise StorageError(f"there is no snapshot {name!r}")
            snapshot = self.manifests.read(SNAPSHOTS, name)
            self.manifests.drop(SNAPSHOTS, lambda key: key == f"{SNAPSHOTS}/{name}.json")
            if self.location.is_bucket and self.manifests.has_snapshot(name):
                raise StorageError(f"the bucket has refused to delete the snapshot {name!r}")
            return self.collector.collect(check, self._read_checkpoints(), None if snapshot is None else [snapshot])

    # -- archived redo ------------------------------------------------------------------------------------------

    def add_redo(self, span: RedoRange, data: bytes, previous_us: int) -> None:
        """Archive the encoded records of `span`, which follow a commit at `previous_us`. Raises StorageError."""
        with self._prevent_move() as check:
            self.archive.put(span, data, previous_us)
            check()

    def expire_redo(self, below_lsn: Lsn) -> None:
        """Delete the archived redo below `below_lsn`. Raises StorageError."""
        if below_lsn > 1:
            with self._prevent_move():
                self.archive.remove_below(below_lsn)

    def _prevent_move(self) -> AbstractContextManager[Callable[[], None]]:
        """Keep the stores where they are. A bucket never moves, so its archive waits for no garbage collection."""
        return nullcontext(lambda: None) if self.location.is_bucket else self.lock("beside_others")

    # -- pins ---------------------------------------------------------------------------------------------------

    @contextmanager
    def pin(
        self, choose: Callable[[Sequence[Checkpoint]], Checkpoint], *, keeps_redo: bool = True
    ) -> Iterator[Checkpoint]:
        """Pin the checkpoint that `choose` picks from all checkpoints (newest first).

        Its chunks are retained until the context exits or this process dies, and with `keeps_redo` the later redo too.
        """
        gc_lock = self._gc_lock()
        with ExitStack() as pin:
            with self.lock("beside_others"):
                checkpoint = choose(self.all())
                without_redo = dataclasses.replace(checkpoint, lsn=_NO_REDO_LSN, base_lsn=_NO_REDO_LSN)
                pin.enter_context(gc_lock.pin(checkpoint if keeps_redo else without_redo))
            yield checkpoint

    def pin_chunks(self, names: Sequence[str]) -> AbstractContextManager[None]:
        """Return a context that retains stored chunks, but no redo. The caller enters it under the shared lock."""
        return self._gc_lock().pin(Checkpoint(CHUNKS_ONLY_LSN, 0, 1, self.cluster_id, names))

    def pin_runs(self, runs: SharedRuns) -> AbstractContextManager[None]:
        """Like :meth:`pin_chunks`, for runs. Their index chunks are stored, but their parts need not be yet."""
        runs = dataclasses.replace(runs, root="", has_all_tables=False)
        return self._gc_lock().pin(Checkpoint(CHUNKS_ONLY_LSN, 0, 1, self.cluster_id, (), runs=runs))

    def read_retained(self) -> Retained:
        """Return every manifest and pin, under the exclusive lock. Raises StorageError."""
        return self.collector.read_retained(self._read_checkpoints())

    def list_pins(self) -> list[Checkpoint]:
        """Return the pinned checkpoints. The caller holds the exclusive lock."""
        return self._gc_lock().pins(self.chunks.read_index)

    @contextmanager
    def lock(self, kind: LockKind) -> Iterator[Callable[[], None]]:
        """Take a GC lock, and yield a function that raises StorageError if it is lost."""
        with self._gc_lock().lock(kind) as check:
            self.location.refresh()
            yield check

    # -- internals ----------------------------------------------------------------------------------------------

    def _check_pinned(self, checkpoint: Checkpoint) -> None:
        """Raise StorageError if the pin has ended with its connections, because the chunks may then be collected."""
        pins = self.list_pins()
        pinned_runs = [pin.runs.listed_names for pin in pins if pin.runs is not None]
        if checkpoint.runs is not None and checkpoint.runs.listed_names not in pinned_runs:
            raise StorageError(f"the pin of the runs at LSN {checkpoint.lsn} was lost")
        if not any(pin.chunks == checkpoint.chunks for pin in pins):
            raise StorageError(f"the pin of the checkpoint at LSN {checkpoint.lsn} was lost during its verification")

    def _read_checkpoints(self) -> list[Checkpoint]:
        return list(self.manifests.read_all(CHECKPOINTS, self.cluster_id, require_quorum=True).values())

    def _drop(self, lsns: Sequence[Lsn]) -> int:
        keys = {f"{CHECKPOINTS}/{to_manifest_name(lsn)}.json" for lsn in lsns}
        self.manifests.drop(CHECKPOINTS, keys.__contains__)
        return len(keys)

    def _read_summary(self, *, require_quorum: bool = False) -> BucketSummary:
        return self.record.read_summary(require_quorum=require_quorum) or BucketSummary()

    def _select_own(self, checkpoints: Iterable[Checkpoint]) -> list[Checkpoint]:
        own = [one for one in checkpoints if one.cluster_id == self.cluster_id]
        foreign_lsns = {one.lsn for one in self.select_foreign(own)}
        return sorted((one for one in own if one.lsn not in foreign_lsns), key=lambda one: one.lsn, reverse=True)

    def _list_confirmed_lsns(self) -> set[Lsn]:
        if self.location.is_bucket:
            return {Lsn(name) for name in self.record.list_names(CHECKPOINTS) if name.isdigit()}
        return {lsn for lsn, count in self.manifests.count_stores_by_lsn().items() if count == len(self._stores)}

    def _apply_retention(self, now_us: int) -> tuple[list[Checkpoint], list[Checkpoint]]:
        """Drop the checkpoints that have expired. Return the retained states and the dropped ones."""
        checkpoints, window_us = self._read_checkpoints(), round(self.retention.window_s * 1e6)
        clock = self.clock.read_history()
        points = correct_times(to_points(checkpoints), clock, now_us)
        complete = correct_times(to_points(self.select_complete(checkpoints)), clock, now_us)
        expired = choose_expired(self._list_lsns(), points, complete, now_us, window_us)
        expired -= find_conversion(one for one in checkpoints if one.has_only_runs or one.lsn not in expired)
        if not self._read_summary().problems:  # after a gap in the redo, only a checkpoint can start a restore
            try:
                expired |= choose_too_large(one for one in self.select_complete(checkpoints) if one.lsn not in expired)
            except StorageError as error:
                log.warning("no checkpoint expires for its size: %s", error)
        if (proving := self.proofs.find_unfinished(checkpoints)) is not None:
            expired.discard(proving.lsn)
        keys = {f"{CHECKPOINTS}/{to_manifest_name(lsn)}.json" for lsn in expired}
        self.manifests.drop(CHECKPOINTS, lambda key: key in keys or key.endswith(".tmp"))
        retained = [one for one in checkpoints if one.lsn not in expired]
        return retained, [one for one in checkpoints if one.lsn in expired]

    def _gc_lock(self) -> LocalGcLock | DistributedGcLock:
        if self._is_local:
            return LocalGcLock(self.directory)
        return get_locator(self.directory.parent).gc_lock(self.directory)

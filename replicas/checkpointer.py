"""Takes checkpoints of a running instance: it stores what has changed, and has a subprocess verify the result."""

from __future__ import annotations

import asyncio
import dataclasses
import logging
import shutil
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import ExitStack, asynccontextmanager, suppress
from functools import partial

from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.rowstore.shared_files import SharedFiles
from aurora_mysql.errors import CheckpointBlockedError, DamagedFileError, StorageError
from aurora_mysql.storage.cache.upload import upload_checkpoint
from aurora_mysql.storage.checkpoints.missing_chunks import can_list_at_once
from aurora_mysql.storage.checkpoints.proof_record import ProofProgress
from aurora_mysql.storage.checkpoints.retention import is_mostly_new, is_proof_due, list_changed_chunks
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.checkpoints.sweep import Sweeper
from aurora_mysql.storage.chunks.chunk_set import count_parts
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.shielding import run_shielded
from aurora_mysql.util.threads import ThreadPool, create_on_thread
from replicas.proof import PROOF_PREFIX, verify_checkpoint
from replicas.run_checkpoints import RunCheckpoints
from replicas.shared_runs import ReadRedo

log = logging.getLogger(__name__)


#: An empty file that exists while the instance takes a checkpoint. Earlier releases kept a copy under this name.
IN_PROGRESS_MARKER = "checkpoint.copy"
#: A file of up to this size is proved at every checkpoint, and costs any instance about the same to store.
SMALL_FILE_BYTES = 64 << 20
#: Proofs of larger files may use this share of a core. Short proofs are exempt, and the pause is limited.
_PROOF_CPU_SHARE, _SHORT_PROOF_S, _MAX_PROOF_PAUSE_S = 0.1, 5.0, 3600.0
#: After this many blocked or damaged checkpoints in a row, another instance should try.
_MAX_FAILURES = 3
#: Release 0.6 may have left this directory of temporary files.
_CONTINUATION_DIRECTORY = "continuation"


class Checkpointer:
    """Takes checkpoints of `engine` on request, one at a time, while reads and writes continue.

    A checkpoint consists of the runs of all tables. Until the cluster may use that format, and this instance has
    compared its runs with DuckDB's tables, it is the DuckDB file instead.

    Each is checked before it is published. A proof reads all rows: at once if that costs little more, and otherwise in
    the background. The store keeps the newest proved checkpoint and all later redo. The proof of large runs reads
    `proof_bytes_per_s`, if that is given, and continues where an earlier process has stopped.
    """

    def __init__(
        self, engine: Engine, store: CheckpointStore, read_redo: ReadRedo | None = None, proof_bytes_per_s: int = 0
    ) -> None:
        self._proof_bytes_per_s = proof_bytes_per_s
        shared = engine.row_store.file.shared
        self._runs = RunCheckpoints(engine, shared, read_redo) if shared and read_redo else None
        if read_redo is None and engine.columnar_copies.may_drop:
            # This is the first checkpoint of a new volume. The engine gets no commits, so the runs need no redo.
            self._runs = RunCheckpoints(engine, SharedFiles(store, is_required=True), lambda *_: ())
        self._engine, self._store, self._file = engine, store, engine.column_store.file
        self._lock, self._threads = asyncio.Lock(), ThreadPool(2, "checkpoint")
        self._next_proof_s, self._failures, self._is_suspect = 0.0, 0, False
        #: The proof that is running in the background, or the last one.
        self.proof: asyncio.Task[None] | None = None
        self._sweeper = Sweeper(store)
        shutil.rmtree(engine.directory / _CONTINUATION_DIRECTORY, ignore_errors=True)
        for directory in engine.directory.glob(f"{PROOF_PREFIX}*"):  # a proof has been killed
            shutil.rmtree(directory, ignore_errors=True)

    @property
    def rank(self) -> int:
        """The instance with the highest rank has the least to store. 0 asks for another, and 1 is that of a small file.

        That is the instance whose files a recent checkpoint has.
        """
        if self._failures >= _MAX_FAILURES:
            return 0
        if (runs := self._runs) is not None and runs.is_required:
            if self._engine.row_store.list_unverified():
                return 0
            return 1 if self._engine.row_store.file.run_bytes <= SMALL_FILE_BYTES else 2 + runs.own_lsn
        return 1 if self._file.size() <= SMALL_FILE_BYTES else 2 + self._file.base_lsn

    def describe_problem(self) -> str:
        """Say what keeps this instance's runs out of checkpoints until an operator acts, or return an empty string."""
        if name := self._engine.copy_keeper.differing:
            return f"the columnar copy and the runs of {name} differ"
        return "" if self._runs is None else self._runs.shortage

    async def take(self, *, needs_proof: bool = False) -> Lsn:
        """Publish a checkpoint at the visible LSN, unless a complete one exists already.

        With `needs_proof` it is proved if the rate limit allows, so that the earlier ones and their redo can go.

        Returns:
            The LSN of the oldest restore point, above which redo must be kept. 0 means the whole log.

        Raises:
            StorageError: if the file can't be stored or verified. Earlier checkpoints are unaffected.
        """
        async with self._lock:
            lsn = self._engine.visible_lsn
            if await asyncio.to_thread(self._find_newest_complete_lsn) < lsn:
                await self._take_next(needs_proof)
            self._sweeper.start_if_due()
            if self._may_prove():
                self.proof = asyncio.create_task(self._prove_if_due(needs_proof), name="checkpoint-proof")
            return await asyncio.to_thread(self._store.oldest_lsn)

    def stop(self) -> None:
        self._sweeper.stop()
        if self.proof is not None:
            self.proof.cancel()

    async def _take_next(self, needs_proof: bool) -> None:
        if (runs := self._runs) is not None and await runs.should_take():
            try:
                return await self._publish_or_clean_up(partial(self._publish_runs, runs, needs_proof))
            except StorageError as error:
                if runs.is_required:
                    raise
                log.warning("the checkpoints stay DuckDB files for now: %s", error)
        return await self._publish_or_clean_up(partial(self._publish_file, needs_proof))

    def _find_newest_complete_lsn(self) -> Lsn:
        """Return -1 if there is no checkpoint. Raises StorageError if nothing may be published."""
        store = self._store
        store.check_history()
        return max((checkpoint.lsn for checkpoint in store.select_complete(store.summarize())), default=Lsn(-1))

    async def _publish_or_clean_up(self, publish: Callable[[], Awaitable[None]]) -> None:
        marker = self._engine.directory / IN_PROGRESS_MARKER
        try:
            marker.touch()
            await publish()
            self._failures = 0
        except CheckpointBlockedError:
            self._failures += 1
            raise
        except (OSError, StorageError) as error:
            self._failures += isinstance(error, DamagedFileError)
            await asyncio.to_thread(self._store.loss_marker.set)  # a lost chunk may be the cause
            # The new chunks may have filled the disk. A bucket keeps them, so that a throttled upload can continue.
            if not self._store.location.is_bucket:
                with suppress(StorageError):  # the first error says more, and the next checkpoint collects too
                    await asyncio.to_thread(self._store.collect)
            if isinstance(error, OSError):
                raise StorageError(f"failed to take a checkpoint: {error}") from error
            raise
        finally:
            marker.unlink(missing_ok=True)

    async def _publish_runs(self, runs: RunCheckpoints, needs_proof: bool) -> None:
        store, began_s, is_first = self._store, time.monotonic(), not runs.is_required
        await self._engine.copy_keeper.verify_tables()
        async with self._pinning(partial(runs.upload, *await runs.export())) as new:
            base = await asyncio.to_thread(store.find_newest, lambda one: one.is_verified and one.has_only_runs)
            added = await asyncio.to_thread(_count_new_chunks, new, base)
            is_proved = base is None or await asyncio.to_thread(self._should_prove_now, new, base, needs_proof)
            await (self._prove(new) if is_proved else verify_checkpoint(store, new, self._engine.directory, ()))
            new = dataclasses.replace(new, created_us=time.time_ns() // 1000, proved=is_proved, checked=not is_proved)
            runs.record_checkpoint(new)
            await asyncio.to_thread(store.publish, new)
        if is_first:
            log.info("the checkpoints are runs from now on")
        self._engine.copy_keeper.allow_drops()
        _log_checkpoint(new, added, began_s)

    async def _publish_file(self, needs_proof: bool) -> None:
        store, began_s = self._store, time.monotonic()
        if self._engine.column_store.uncopied:
            raise StorageError("this instance's DuckDB file lacks some tables")
        frozen, lsn, time_us = await self._engine.freeze_file()
        async with self._pinning(partial(upload_checkpoint, self._file, frozen, store)) as names:
            now_us, root_id = time.time_ns() // 1000, store.chunks.codec.root_id
            formats = store.formats.read().active
            new = Checkpoint(
                lsn, frozen.size_bytes, now_us, store.cluster_id, names, time_us, root=root_id, formats=formats
            )
            base = await asyncio.to_thread(store.find_base, self._file.base_lsn)
            changed = range(len(names)) if base is None else await asyncio.to_thread(list_changed_chunks, new, base)
            is_proved = base is None or await asyncio.to_thread(self._should_prove_now, new, base, needs_proof)
            await (self._prove(new) if is_proved else verify_checkpoint(store, new, self._engine.directory, changed))
            new = dataclasses.replace(new, created_us=time.time_ns() // 1000, proved=is_proved, checked=not is_proved)
            await asyncio.to_thread(store.publish, new)
        await asyncio.to_thread(self._file.record_checkpoint, lsn)
        _log_checkpoint(new, len(changed), began_s)

    def _should_prove_now(self, new: Checkpoint, base: Checkpoint, needs_proof: bool) -> bool:
        if new.has_only_runs and new.is_large and not (self._is_suspect and can_list_at_once([new])):
            return False  # it would hold up the checkpoints for minutes or days
        if new.data_bytes <= SMALL_FILE_BYTES or self._is_suspect:
            return True
        return self._may_prove() and (needs_proof or is_mostly_new(new, base))

    def _may_prove(self) -> bool:
        return time.monotonic() >= self._next_proof_s and (self.proof is None or self.proof.done())

    async def _prove(self, checkpoint: Checkpoint, bytes_per_s: int = 0) -> None:
        cpu_s = await verify_checkpoint(self._store, checkpoint, self._engine.directory, None, bytes_per_s)
        self._is_suspect = False
        if cpu_s > _SHORT_PROOF_S:
            self._next_proof_s = time.monotonic() + min(cpu_s / _PROOF_CPU_SHARE, _MAX_PROOF_PAUSE_S)

    async def _prove_if_due(self, is_needed: bool) -> None:
        store = self._store
        try:
            async with self._pinning(lambda pins: self._pin_if_due(pins, is_needed)) as newest:
                if newest is None:
                    return
                try:
                    await self._prove(newest, self._proof_bytes_per_s if newest.is_large else 0)
                except DamagedFileError as error:
                    self._is_suspect, self._failures = True, _MAX_FAILURES
                    count = await asyncio.to_thread(store.withdraw_unproved)
                    if newest.is_large:
                        await asyncio.to_thread(store.proofs.write, ProofProgress())
                    log.error("%s; the %d checkpoints since the last proved one are withdrawn", error, count)
                    return
                await asyncio.to_thread(store.record_proof, newest)
                log.info("the checkpoint at LSN %d is proved", newest.lsn)
        except (OSError, StorageError) as error:
            log.warning("the proof of a checkpoint is repeated after the next one: %s", error)
            await asyncio.to_thread(store.loss_marker.set)

    def _pin_if_due(self, pins: ExitStack, is_needed: bool) -> Checkpoint | None:
        store = self._store
        if not any(one.checked and not one.proved for one in store.summarize()[:1]):
            return None
        newest = store.find_newest(lambda _: True)
        proved = store.find_newest(lambda one: one.proved and bool(store.select_complete([one])))
        now_us, window_us = time.time_ns() // 1000, round(store.retention.window_s * 1e6)
        is_unfinished = store.proofs.find_unfinished(store.summarize()) is not None
        if newest is None or not (is_needed or is_unfinished or is_proof_due(newest, proved, now_us, window_us)):
            return None
        if is_unfinished:
            store.proofs.count_attempt()

        def choose(kept: Sequence[Checkpoint]) -> Checkpoint:
            return store.proofs.find_unfinished(store.select_complete(kept)) or (kept[0] if kept else newest)

        # A proof of a large database takes so long that the redo since its checkpoint could fill the six copies.
        return pins.enter_context(store.pin(choose, keeps_redo=False))

    @asynccontextmanager
    async def _pinning[T](self, work: Callable[[ExitStack], T]) -> AsyncIterator[T]:
        """Run `work` on a thread, and keep the pins that it adds until the context ends."""

        def run() -> tuple[T, ExitStack]:
            with ExitStack() as pins:
                return work(pins), pins.pop_all()

        result, pins = await create_on_thread(self._threads, run, lambda unused: unused[1].close())
        try:
            yield result
        finally:
            await run_shielded(asyncio.to_thread(pins.close), (StorageError, OSError))


def _count_new_chunks(new: Checkpoint, base: Checkpoint | None) -> int:
    if base is None or new.runs is None:
        return new.estimate_chunks()
    others = {*new.chunks, *new.runs.redo, *new.runs.index}.difference(base.listed_names)
    with suppress(StorageError):  # the base may have expired, and the number is only logged
        return len(others) + sum(map(count_parts, new.runs.select_new_files(base.runs)))
    return len(others)


def _log_checkpoint(new: Checkpoint, added_chunks: int, began_s: float) -> None:
    text, how = "checkpoint at LSN %d, %d bytes, %d new chunks, %s, took %.1f s", "proved" if new.proved else "checked"
    log.info(text, new.lsn, new.data_bytes, added_chunks, how, time.monotonic() - began_s)

"""Opens an instance's engine from its own DuckDB file, else the newest checkpoint, else an empty file."""

from __future__ import annotations

import asyncio
import fcntl
import logging
import math
import shutil
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

import duckdb

from aurora_mysql.engine.columnstore.database import Bootstrap
from aurora_mysql.engine.columnstore.file_errors import is_resource_shortage
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore.catch_up import RedoSource
from aurora_mysql.engine.rowstore.store_file import DISCARDED_NAME, remove_file
from aurora_mysql.engine.rowstore.store_file import FILE_NAME as ROW_STORE_NAME
from aurora_mysql.errors import AuroraError, StorageError, UnappliableError, VolumeFormatError
from aurora_mysql.redo.archive import unarchive
from aurora_mysql.redo.header import find_commit_time
from aurora_mysql.storage.cache.block_file import INCOMPLETE_MARKER, BlockFile, is_reusable
from aurora_mysql.storage.cache.fetcher import ChunkFetcher
from aurora_mysql.storage.cache.worker import CacheWorker, hydrate
from aurora_mysql.storage.checkpoints.missing_chunks import is_complete
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.util import path_checks
from aurora_mysql.util.discarded import Discarded
from aurora_mysql.util.durable_files import make_directory, sync_directory, write_durably
from aurora_mysql.util.lsn import ZERO_LSN, Lsn
from replicas.checked_file import CheckedFile
from replicas.checkpointer import IN_PROGRESS_MARKER
from replicas.history import HISTORY_NAME
from replicas.rebuild import ReadRedo, RebuildCheck, verify_chunks, verify_runs
from replicas.replay import ingest_records
from replicas.unusable import UNUSABLE, UnusableMark, read_mark

log = logging.getLogger(__name__)

FILE_NAME = "materialisation.duckdb"


@dataclass(frozen=True, slots=True)
class _Source:
    """The instance's own file, a checkpoint, or else an empty file. Unless `is_lazy`, all chunks are read first.

    The own file `is_fallback` when nothing can replace it.
    """

    is_own: bool = False
    is_fallback: bool = False
    checkpoint: Checkpoint | None = None
    is_lazy: bool = False

    def __str__(self) -> str:
        if self.checkpoint is not None:
            return f"checkpoint at LSN {self.checkpoint.lsn}"
        return "own file" if self.is_own else "empty file"


async def open_engine(
    directory: Path,
    *,
    instance_id: str,
    options: EngineOptions,
    bootstrap: Sequence[Bootstrap],
    checkpoints: CheckpointStore,
    first_lsn: Lsn,
    hydrate_above_bytes: int,
    vdl: Lsn | None = ZERO_LSN,
    redo: RedoSource | None = None,
    read_archive: ReadRedo = lambda _: (),
) -> Engine:
    """Return an engine that can continue with the log, which begins at `first_lsn`.

    A DuckDB file that is marked unusable, can't be opened or is older than the log is replaced, but only if a
    checkpoint and the redo up to `vdl` can rebuild it. `vdl` is None while the volume can't be read.

    A checkpoint larger than `hydrate_above_bytes` is used immediately, and its chunks are fetched later. If that fails,
    or the file may be damaged, all chunks are verified first, and a checkpoint that has lost one gives way to an older
    one. `read_archive` yields the records from an LSN up to `vdl`, also those that are older than the log.

    Raises:
        StorageError: if no file or checkpoint reaches the start of the log, or the machine lacks a resource.
    """
    mark = read_mark(directory)
    last_lsn = max(vdl or ZERO_LSN, first_lsn - 1)
    check = None if vdl is None else RebuildCheck(checkpoints, read_archive, last_lsn)
    failed_before = _extend_failed(range(0) if mark is None else mark.failed, last_lsn)
    sources = _list_sources(directory, mark, checkpoints, hydrate_above_bytes)
    is_stale = False
    # A damaged DuckDB file may have given wrong rows to the row store. One that is absent or incomplete has not.
    keeps_row_store = mark is None and not is_reusable(directory / FILE_NAME)
    source = await asyncio.to_thread(next, sources, None)
    while source is not None:
        file: BlockFile | None = None
        engine: Engine | None = None
        try:
            if not source.is_own:
                await asyncio.to_thread(_verify_replacement, directory, source, check, is_stale=is_stale)
                if mark is not None and mark.discarded is not None:
                    await asyncio.to_thread(_set_aside, directory, mark.discarded)
                await asyncio.to_thread(_discard, directory, keeps_row_store=keeps_row_store)
            file = await asyncio.to_thread(_open_file, directory, source, checkpoints, options)
            engine = await Engine.open(
                directory,
                instance_id=instance_id,
                options=options,
                bootstrap=bootstrap,
                file=file,
                failed_before=failed_before,
                redo=redo,
                metadata=await asyncio.to_thread(_read_metadata, source, checkpoints),
            )
            _divide_disk_cache(engine)
            if source.checkpoint is not None and source.checkpoint.redo:
                await ingest_records(engine, unarchive(checkpoints.read_redo(source.checkpoint)))
            if (source.is_fallback or not source.is_own) and engine.visible_lsn < first_lsn - 1:
                await asyncio.to_thread(_verify_history, read_archive, engine.visible_lsn, engine.last_commit_time_us)
                await ingest_records(engine, _read_until(read_archive(engine.visible_lsn + 1), first_lsn - 1))
            if engine.visible_lsn >= first_lsn - 1:
                return engine
            log.warning("the %s ends at LSN %d, the log begins at %d", source, engine.visible_lsn, first_lsn)
            is_stale = is_stale or source.is_own
            failure: Exception | None = None
        except (duckdb.Error, AuroraError, OSError) as error:
            log.warning("the %s can't be used: %s", source, error)
            failure = error if engine is None else engine.failure or error
        if engine is not None:
            await engine.close()
        elif file is not None:
            file.close()
        if isinstance(failure, VolumeFormatError):
            raise failure  # a newer release has written it, so no other source is a remedy
        if failure is not None and (is_resource_shortage(failure) if source.is_own else isinstance(failure, OSError)):
            raise StorageError(f"the {source} can't be opened in {directory}: {failure}") from failure
        if isinstance(failure, UnappliableError) and failure.lsns.start >= failed_before.stop:
            failed_before = _extend_failed(failure.lsns, last_lsn)  # the same source is tried again
        else:
            source = await asyncio.to_thread(next, sources, None)
    if is_reusable(directory / FILE_NAME):
        log.error("this instance's file is kept, because it may be the last copy of its data")
    raise StorageError(f"the log begins at LSN {first_lsn} and no checkpoint reaches it")


def _divide_disk_cache(engine: Engine) -> None:
    """Give the DuckDB file the part of the disk cache that the row store's file doesn't take."""
    blocks, rows, options = engine.column_store.file, engine.row_store.file, engine.options
    rows.on_resize = lambda size_bytes: blocks.set_limit(options.size_block_cache(size_bytes))
    rows.on_resize(rows.size_bytes)


def _extend_failed(failed: range, last_lsn: Lsn) -> range:
    """Return all LSNs that the rebuild after a failure replays, so that one rebuild finds every row that fails."""
    return range(max(failed.stop, last_lsn + 1)) if failed else failed


def _list_sources(
    directory: Path, mark: UnusableMark | None, checkpoints: CheckpointStore, hydrate_above_bytes: int
) -> Iterator[_Source]:
    """Yield the sources to try, in order. Raises StorageError at the end if the checkpoints can't be listed."""
    if mark is not None:
        log.warning("rebuilding this instance's file: %s", mark.reason)
    elif is_reusable(directory / FILE_NAME):
        yield _Source(is_own=True)
    may_fall_back = is_reusable(directory / FILE_NAME) and (mark is None or mark.is_fallback)
    try:
        yield from _list_checkpoints(checkpoints, hydrate_above_bytes if mark is None else math.inf)
        yield _Source()
    except StorageError as error:
        if not may_fall_back:
            raise
        log.warning("the checkpoints can't be listed: %s", error)
    if may_fall_back and is_reusable(directory / FILE_NAME):
        log.warning("trying this instance's file, because it can't be rebuilt")
        yield _Source(is_own=True, is_fallback=True)


def _list_checkpoints(checkpoints: CheckpointStore, lazy_above_bytes: float) -> Iterator[_Source]:
    tried: set[int] = set()
    # List again each time: a publisher may have replaced the checkpoints.
    while (checkpoint := checkpoints.find_newest(lambda one: one.lsn not in tried)) is not None:
        is_lazy, lazy_above_bytes = checkpoint.data_bytes > lazy_above_bytes, math.inf
        if not is_lazy:
            tried.add(checkpoint.lsn)
        yield _Source(checkpoint=checkpoint, is_lazy=is_lazy)


def _verify_replacement(directory: Path, source: _Source, check: RebuildCheck | None, *, is_stale: bool) -> None:
    """Raise StorageError if the instance has a complete file that `source` and the redo can't replace.

    A file that `is_stale` is older than the log. It gives way to a large checkpoint whose chunks are merely listed, so
    that a reader that was down for long serves as soon as a new one.
    """
    if not is_reusable(directory / FILE_NAME):
        return
    if check is None:
        raise StorageError("the redo that must follow it can't be read yet")
    if source.checkpoint is None or not (source.is_lazy and is_stale):
        check.verify(source.checkpoint)
    elif is_complete(source.checkpoint, None, check.store.chunks):
        check.verify_redo(source.checkpoint.lsn)
    else:
        raise StorageError("a zone lacks one of its chunks")


def _open_file(directory: Path, source: _Source, store: CheckpointStore, options: EngineOptions) -> BlockFile:
    if source.is_own:
        (directory / IN_PROGRESS_MARKER).unlink(missing_ok=True)
    row_file = directory / ROW_STORE_NAME
    limit_bytes = options.size_block_cache(row_file.stat().st_size if path_checks.exists(row_file) else 0)
    file = CheckedFile(directory / FILE_NAME, options.root_key, ChunkFetcher(store), limit_bytes)
    try:
        if (checkpoint := source.checkpoint) is not None:
            store.check_key(checkpoint)
            if not source.is_lazy:
                verify_chunks(store, checkpoint.redo)
                verify_runs(store, checkpoint)
            if checkpoint.chunks and not checkpoint.has_only_runs:
                _start_from(file, checkpoint, store, is_lazy=source.is_lazy)
        CacheWorker(file, store).start()
    except BaseException:
        file.close()
        raise
    return file


def _read_metadata(source: _Source, store: CheckpointStore) -> bytes | None:
    if (checkpoint := source.checkpoint) is None or not checkpoint.has_only_runs:
        return None
    metadata = store.read_metadata(checkpoint)
    log.info("restored the checkpoint at LSN %d, whose runs are fetched later", checkpoint.lsn)
    return metadata


def _start_from(file: BlockFile, checkpoint: Checkpoint, store: CheckpointStore, *, is_lazy: bool) -> None:
    with ExitStack() as pin:
        # A file that is fetched at once needs no pin, and so no majority of the machines.
        is_fetched_now = not is_lazy and file.fits_easily(checkpoint.size_bytes)
        if not is_fetched_now:
            with store.lock("beside_others"):
                if store.find_newest(lambda one: one.lsn == checkpoint.lsn) is None:
                    raise StorageError("it has expired meanwhile")
                pin.enter_context(store.pin_chunks(checkpoint.chunks))
        file.start_from(checkpoint, pin.pop_all())
    if is_fetched_now:
        hydrate(file)
        log.info("restored the checkpoint at LSN %d", checkpoint.lsn)
        return
    if not is_lazy:
        verify_chunks(store, checkpoint.chunks)  # while another checkpoint can still be chosen
    log.info("hydrating the checkpoint at LSN %d, %d bytes", checkpoint.lsn, checkpoint.size_bytes)


def _verify_history(read_archive: ReadRedo, lsn: Lsn, time_us: int) -> None:
    """Raise StorageError if the archive has another commit at `lsn`."""
    try:
        archived_us = find_commit_time(lambda from_lsn, _: read_archive(from_lsn), lsn)
    except StorageError as error:  # the replay needs only the records after it
        log.warning("the commit at LSN %d can't be compared with the archive: %s", lsn, error)
        return
    if archived_us and time_us and archived_us != time_us:
        raise StorageError(f"its commit at LSN {lsn} is of another history")


def _read_until(records: Iterable[Record], lsn: Lsn) -> Iterator[Record]:
    """Yield the records up to the end of the first commit that reaches `lsn`."""
    for record in records:
        yield record
        if record.cpl and record.lsn >= lsn:
            return


def _set_aside(directory: Path, discarded: Discarded) -> None:
    """Move the DuckDB file and its auxiliary files to a subdirectory, which also reports the loss."""
    target = directory / discarded.directory_name
    if path_checks.exists(target / FILE_NAME):
        return  # the present file is the beginning of its replacement
    make_directory(target)
    if path_checks.exists(directory / INCOMPLETE_MARKER):
        write_durably(target / INCOMPLETE_MARKER, b"")
    # The row store has the only copy of the tables that the DuckDB file lacks.
    row_store = [directory / ROW_STORE_NAME, directory / DISCARDED_NAME]
    for path in (*directory.glob(FILE_NAME + "?*"), *row_store, directory / FILE_NAME):
        with suppress(FileNotFoundError):
            path.rename(target / path.name)
    sync_directory(target)
    log.warning("this instance's file is set aside in %s", target)


def _discard(directory: Path, *, keeps_row_store: bool) -> None:
    """Remove the DuckDB file, its auxiliary and temporary files, the row store, and finally the marker files."""
    directory.mkdir(parents=True, exist_ok=True)
    with suppress(FileNotFoundError, PermissionError), (directory / FILE_NAME).open("rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)  # fails while another process uses the file
    if not keeps_row_store and path_checks.exists(directory / ROW_STORE_NAME):
        log.warning("the row store's file is discarded: the DuckDB file from which it was loaded is replaced")
        remove_file(directory / ROW_STORE_NAME, may_be_last_copy=True)
    for path in [*directory.glob(FILE_NAME + "*"), directory / IN_PROGRESS_MARKER, directory / HISTORY_NAME]:
        path.unlink(missing_ok=True)
    shutil.rmtree(directory / "spill", ignore_errors=True)
    for marker in (INCOMPLETE_MARKER, UNUSABLE):
        (directory / marker).unlink(missing_ok=True)

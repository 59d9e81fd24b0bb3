"""Opens an instance's engine from its own DuckDB file, else the newest checkpoint, else an empty file."""

from __future__ import annotations

import asyncio
import itertools
import json
import logging
import shutil
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import duckdb

from aurora_mysql.engine.columnstore.database import Bootstrap
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore.catch_up import RedoSource
from aurora_mysql.engine.rowstore.store_file import FILE_NAME as ROW_STORE_NAME
from aurora_mysql.errors import AuroraError, StorageError, UnappliableError
from aurora_mysql.redo.codec import CommitAssembler, archived_commits
from aurora_mysql.redo.record import Commit
from aurora_mysql.storage.cache.block_file import INCOMPLETE_MARKER, BlockFile, is_reusable
from aurora_mysql.storage.cache.fetcher import ChunkFetcher
from aurora_mysql.storage.cache.worker import CacheWorker, hydrate
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.util import path_checks
from replicas.checkpointer import IN_PROGRESS_MARKER
from replicas.unusable import UNUSABLE

log = logging.getLogger(__name__)

FILE_NAME = "materialisation.duckdb"
_BATCH_COMMITS = 500


@dataclass(frozen=True, slots=True)
class _Source:
    """The instance's own file, a checkpoint, or else an empty file. Unless `is_lazy`, all chunks are read first."""

    is_own: bool = False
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
    first_lsn: int,
    hydrate_above_bytes: int,
    redo: RedoSource | None = None,
    read_archive: Callable[[int], Iterable[Record]] = lambda _: (),
) -> Engine:
    """Return an engine that can continue with the log, which begins at `first_lsn`.

    A DuckDB file that can't be opened or is older than the log is discarded. A checkpoint larger than
    `hydrate_above_bytes` is used immediately, and its chunks are fetched later. If that fails, or the file was marked
    unusable, all chunks are verified first, and a checkpoint that has lost one gives way to an older one.
    `read_archive` yields the records from an LSN on, for a checkpoint that is older than the log.

    Raises:
        StorageError: if no file or checkpoint reaches the start of the log, or the disk fails.
    """
    failed_before = _read_failed_lsns(directory)
    sources = _list_sources(directory, checkpoints, hydrate_above_bytes)
    while (source := await asyncio.to_thread(next, sources, None)) is not None:
        file: BlockFile | None = None
        engine: Engine | None = None
        try:
            file = await asyncio.to_thread(_open_file, directory, source, checkpoints, options)
            engine = await Engine.open(
                directory,
                instance_id=instance_id,
                options=options,
                bootstrap=bootstrap,
                file=file,
                failed_before=failed_before,
                redo=redo,
            )
            if source.checkpoint is not None and source.checkpoint.redo:
                await _ingest(engine, archived_commits(checkpoints.read_redo(source.checkpoint)))
            if not source.is_own and engine.visible_lsn < first_lsn - 1:
                await _ingest(engine, _read_until(read_archive(engine.visible_lsn + 1), first_lsn - 1))
            if engine.visible_lsn >= first_lsn - 1:
                return engine
            log.warning("the %s ends at LSN %d, the log begins at %d", source, engine.visible_lsn, first_lsn)
        except (duckdb.Error, AuroraError) as error:
            log.warning("the %s can't be used: %s", source, error)
            if engine is not None and isinstance(engine.failure, UnappliableError):
                failed_before = engine.failure.lsns
        except OSError as error:
            if not source.is_own:
                raise StorageError(f"the {source} can't be written to {directory}: {error}") from error
            log.warning("the %s can't be used: %s", source, error)
        if engine is not None:
            await engine.close()
        elif file is not None:
            file.close()
    raise StorageError(f"the log begins at LSN {first_lsn} and no checkpoint reaches it")


def _read_failed_lsns(directory: Path) -> range:
    try:
        return range(*json.loads((directory / UNUSABLE).read_text())["failed"])
    except (OSError, ValueError, KeyError, TypeError):  # no marker, or one from an older version
        return range(0)


def _list_sources(directory: Path, checkpoints: CheckpointStore, hydrate_above_bytes: int) -> Iterator[_Source]:
    """Yield the sources to try, in order."""
    marker = directory / UNUSABLE
    may_be_lazy = not path_checks.exists(marker)
    if not may_be_lazy:
        log.warning("discarding this instance's file: %s", marker.read_text(errors="replace"))
    elif is_reusable(directory / FILE_NAME):
        yield _Source(is_own=True)
    tried: set[int] = set()
    # List again each time: a publisher may have replaced the checkpoints.
    while (checkpoint := checkpoints.find_newest(lambda one: one.lsn not in tried)) is not None:
        is_lazy, may_be_lazy = may_be_lazy and checkpoint.size_bytes > hydrate_above_bytes, False
        if not is_lazy:
            tried.add(checkpoint.lsn)
        yield _Source(checkpoint=checkpoint, is_lazy=is_lazy)
    yield _Source()


def _open_file(directory: Path, source: _Source, store: CheckpointStore, options: EngineOptions) -> BlockFile:
    if source.is_own:
        (directory / IN_PROGRESS_MARKER).unlink(missing_ok=True)
    else:
        _discard(directory)
    file = BlockFile(directory / FILE_NAME, options.root_key, ChunkFetcher(store), options.block_cache_bytes)
    try:
        if (checkpoint := source.checkpoint) is not None:
            store.check_key(checkpoint)
            if not source.is_lazy:
                _verify_chunks(store, checkpoint.redo)
            if checkpoint.chunks:
                _start_from(file, checkpoint, store, is_lazy=source.is_lazy)
        CacheWorker(file, store).start()
    except BaseException:
        file.close()
        raise
    return file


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
        _verify_chunks(store, checkpoint.chunks)
    log.info("hydrating the checkpoint at LSN %d, %d bytes", checkpoint.lsn, checkpoint.size_bytes)


def _verify_chunks(store: CheckpointStore, names: Iterable[str]) -> None:
    """Raise StorageError if a chunk is lost, while another checkpoint can still be chosen."""
    for _ in store.chunks.get_all(names):
        pass


def _read_until(records: Iterable[Record], lsn: int) -> Iterator[Commit]:
    """Yield the commits up to the first that reaches `lsn`."""
    for commit in filter(None, map(CommitAssembler().feed, records)):
        yield commit
        if commit.lsn >= lsn:
            return


async def _ingest(engine: Engine, commits: Iterator[Commit]) -> None:
    while batch := await asyncio.to_thread(_next_batch, commits):
        await engine.ingest(batch, batch[-1].lsn)
    log.info("replayed the archived redo to LSN %d", engine.visible_lsn)


def _next_batch(commits: Iterator[Commit]) -> list[Commit]:
    return list(itertools.islice(commits, _BATCH_COMMITS))


def _discard(directory: Path) -> None:
    """Remove the DuckDB file, its auxiliary and temporary files, the row store, and finally the marker files."""
    directory.mkdir(parents=True, exist_ok=True)
    if path_checks.exists(directory / ROW_STORE_NAME):
        log.warning("the row store's file is discarded: the DuckDB file from which it was loaded is replaced")
    for path in [*directory.glob(FILE_NAME + "*"), directory / IN_PROGRESS_MARKER, directory / ROW_STORE_NAME]:
        path.unlink(missing_ok=True)
    shutil.rmtree(directory / "spill", ignore_errors=True)
    for marker in (INCOMPLETE_MARKER, UNUSABLE):
        (directory / marker).unlink(missing_ok=True)

"""Opens an instance's engine from its own DuckDB file, else the newest checkpoint, else an empty file."""

from __future__ import annotations

import asyncio
import itertools
import json
import logging
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path

import duckdb

from aurora_mysql.engine.columnstore.database import Bootstrap
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore.catch_up import RedoSource
from aurora_mysql.engine.rowstore.store_file import FILE_NAME as ROW_STORE_NAME
from aurora_mysql.errors import AuroraError, StorageError, UnappliableError
from aurora_mysql.redo.codec import archived_commits
from aurora_mysql.redo.record import Commit
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.hydrating_file import HydratingFile
from aurora_mysql.util import path_checks
from replicas.unusable import UNUSABLE

log = logging.getLogger(__name__)

FILE_NAME = "materialisation.duckdb"
#: A marker file that forbids reusing the DuckDB file, because its hydration is incomplete.
_HYDRATING = "hydrating"
_OWN_FILE, _HYDRATED_CHECKPOINT, _CHECKPOINT, _EMPTY_FILE = (
    "own file",
    "hydrated checkpoint",
    "checkpoint",
    "empty file",
)
_BATCH_COMMITS = 500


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
) -> Engine:
    """Return an engine that can continue with the log, which begins at `first_lsn`.

    A DuckDB file that can't be opened or is older than the log is discarded. A checkpoint larger than
    `hydrate_above_bytes` is used immediately, while its chunks are fetched in the background (hydration). If that
    fails, or the file was marked unusable, the checkpoint is restored and verified in full first.

    Raises:
        StorageError: if no file or checkpoint reaches the start of the log.
    """
    file = directory / FILE_NAME
    failed_before = _read_failed_lsns(directory)
    for origin in _origins(directory):
        if origin != _OWN_FILE:
            await asyncio.to_thread(_discard, directory)
        restored: Checkpoint | None = None
        hydrating: HydratingFile | None = None
        if origin == _CHECKPOINT:
            restored = await asyncio.to_thread(checkpoints.restore, file)
            if restored is None:
                continue
            log.info("restored the checkpoint at LSN %d", restored.lsn)
        elif origin == _HYDRATED_CHECKPOINT:
            begun = await asyncio.to_thread(_hydrate, directory, checkpoints, hydrate_above_bytes)
            if begun is None:
                continue
            restored, hydrating = begun
            log.info("hydrating the checkpoint at LSN %d, %d bytes", restored.lsn, restored.size_bytes)
        engine: Engine | None = None
        try:
            engine = await Engine.open(
                directory,
                instance_id=instance_id,
                options=options,
                bootstrap=bootstrap,
                hydrating=hydrating,
                failed_before=failed_before,
                redo=redo,
            )
            if restored is not None:
                await _replay_checkpoint_redo(engine, checkpoints, restored)
        except (duckdb.Error, AuroraError) as error:
            log.warning("the %s can't be used: %s", origin, error)
            if engine is not None:
                if isinstance(engine.failure, UnappliableError):
                    failed_before = engine.failure.lsns
                await engine.close()
            elif hydrating is not None:
                hydrating.close()
            continue
        if engine.visible_lsn >= first_lsn - 1:
            return engine
        log.warning("the %s ends at LSN %d, the log begins at %d", origin, engine.visible_lsn, first_lsn)
        await engine.close()
    raise StorageError(f"the log begins at LSN {first_lsn} and no checkpoint reaches it")


def _read_failed_lsns(directory: Path) -> range:
    try:
        return range(*json.loads((directory / UNUSABLE).read_text())["failed"])
    except (OSError, ValueError, KeyError, TypeError):  # no marker, or one from an older version
        return range(0)


def _origins(directory: Path) -> list[str]:
    """Return the sources to try, in order."""
    marker = directory / UNUSABLE
    if path_checks.exists(marker):
        log.warning("discarding this instance's file: %s", marker.read_text(errors="replace"))
        return [_CHECKPOINT, _EMPTY_FILE]
    has_own_file = path_checks.exists(directory / FILE_NAME) and not path_checks.exists(directory / _HYDRATING)
    return [*([_OWN_FILE] if has_own_file else []), _HYDRATED_CHECKPOINT, _CHECKPOINT, _EMPTY_FILE]


def _hydrate(
    directory: Path, checkpoints: CheckpointStore, above_bytes: int
) -> tuple[Checkpoint, HydratingFile] | None:
    newest = next(iter(checkpoints.all()), None)
    if newest is None or newest.size_bytes <= above_bytes:
        return None
    marker = directory / _HYDRATING
    marker.touch()
    return checkpoints.hydrate(directory / FILE_NAME, marker.unlink)


async def _replay_checkpoint_redo(engine: Engine, checkpoints: CheckpointStore, checkpoint: Checkpoint) -> None:
    """Ingest the redo that belongs to a checkpoint."""
    if not checkpoint.redo:
        return
    commits = archived_commits(checkpoints.read_redo(checkpoint))
    while batch := await asyncio.to_thread(_next_batch, commits):
        await engine.ingest(batch, checkpoint.lsn)
    log.info("replayed the checkpoint's redo to LSN %d", engine.visible_lsn)


def _next_batch(commits: Iterator[Commit]) -> list[Commit]:
    return list(itertools.islice(commits, _BATCH_COMMITS))


def _discard(directory: Path) -> None:
    """Remove the DuckDB file, its auxiliary and temporary files, the row store, and finally the marker files."""
    directory.mkdir(parents=True, exist_ok=True)
    if path_checks.exists(directory / ROW_STORE_NAME):
        log.warning("the row store's file is discarded: the DuckDB file from which it was loaded is replaced")
    for path in [*directory.glob(FILE_NAME + "*"), directory / "checkpoint.copy", directory / ROW_STORE_NAME]:
        path.unlink(missing_ok=True)
    shutil.rmtree(directory / "spill", ignore_errors=True)
    for marker in (_HYDRATING, UNUSABLE):
        (directory / marker).unlink(missing_ok=True)

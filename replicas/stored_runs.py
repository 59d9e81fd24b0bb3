"""Opens a checkpoint of runs outside an instance, to verify it or to read its tables. This pins and uploads nothing."""

from __future__ import annotations

import asyncio
import base64
import errno
import os
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

from aurora_mysql.core._native import FetchError, IndexCheck, Store, StoreError, StoreFullError
from aurora_mysql.engine.columnstore.database import Bootstrap
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore.catch_up import RedoSource
from aurora_mysql.errors import ChunkUnavailableError, DamagedFileError, StorageError
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.run_files import attach_chunks
from replicas.proof_pacing import ProofPacer
from replicas.shared_runs import join_redo


@asynccontextmanager
async def open_stored_runs(
    store: CheckpointStore,
    checkpoint: Checkpoint,
    directory: Path,
    options: EngineOptions,
    bootstrap: Sequence[Bootstrap] = (),
) -> AsyncIterator[Engine]:
    """Yield an engine in the empty `directory` that is at the checkpoint's `base_lsn`, without columnar copies.

    Raises:
        DamagedFileError: the runs are damaged or lack a table. StorageError: they can't be read.
    """
    assert checkpoint.runs is not None
    options = replace(options, root_key=store.root, keeps_columnar_copies=False)
    metadata = await asyncio.to_thread(store.read_metadata, checkpoint)
    engine = await Engine.open(directory, instance_id="", options=options, bootstrap=bootstrap, metadata=metadata)
    failures, replace_store = list[Exception](), engine.row_store.file.on_failure

    def record_failure(failed: Store, error: Exception) -> None:
        failures.append(error)
        replace_store(failed, error)

    engine.row_store.file.on_failure = record_failure
    try:
        if engine.visible_lsn != checkpoint.base_lsn:
            raise DamagedFileError(f"its catalog is that of LSN {engine.visible_lsn}")
        file, redo = engine.row_store.file, RedoSource("", join_redo(store, checkpoint, lambda *_: ()))
        await asyncio.to_thread(file.create)
        assert file.store is not None
        attach_chunks(file.store, store.chunks)
        root = base64.b64decode(checkpoint.runs.root)
        await engine.row_store.open_shared(root, checkpoint.base_lsn, redo, replaces=False)
        require_all_tables(engine)
        yield engine
    except FetchError as error:
        raise ChunkUnavailableError(str(error)) from None
    except (StoreError, StorageError) as error:
        # A failed store is replaced, after which only the lack of its tables shows.
        if any(isinstance(one, StoreFullError) for one in (*failures, error)):
            raise StorageError(f"the redo can't be applied to the runs: {os.strerror(errno.ENOSPC)}") from None
        if isinstance(error, StorageError):
            raise
        raise DamagedFileError(str(error)) from None
    finally:
        await engine.close()


def require_all_tables(engine: Engine) -> None:
    """Raise DamagedFileError if the row store lacks a table."""
    if missing := engine.row_store.exporter.list_missing():
        raise DamagedFileError(f"its runs lack the table with the id {missing[0].id}")


async def prove_runs(engine: Engine, pacer: ProofPacer | None = None) -> None:
    """Compare all rows and indexes with their sums. Raises DamagedFileError, StoreError or FetchError."""

    def list_wrong(table_id: int, check: IndexCheck) -> list[int]:
        if pacer is not None and not pacer.begin_table(table_id, check):
            return []
        while (numbers := check.step()) is None:
            if pacer is not None:
                pacer.end_step(table_id, check)
        return numbers

    if pacer is not None:
        # A check sees only the runs, and each process that continues it must see the same rows.
        for copy in engine.row_store.exporter.list_copies():
            await copy.wait_until_idle()
        await engine.row_store.saver.flush()
        if (store := engine.row_store.file.store) is not None and store.memtable_bytes:
            raise StorageError("the redo can't be moved to the runs")
    for table_id in sorted(engine.catalog.tables_by_id):
        stored = engine.row_store.table(table_id)
        if stored is not None and stored.copy is not None:
            await stored.copy.wait_until_idle()
            if await asyncio.to_thread(list_wrong, table_id, IndexCheck(stored.copy.native)):
                raise DamagedFileError(f"the runs of the table with the id {table_id} don't match their checksums")
    require_all_tables(engine)

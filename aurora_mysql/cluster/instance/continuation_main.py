"""A subprocess that publishes a checkpoint without any instance's file: it applies the redo to the last checkpoint.

It fetches only the blocks that DuckDB reads, and stores only those that change. replicas/continuation.py starts it. The
first line of standard input is the cluster's root key, or empty, and the process exits when that input ends.
"""

from __future__ import annotations

import argparse
import asyncio
import dataclasses
import os
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

from aurora_mysql.backup.history import BackupHistory, RestorePoint
from aurora_mysql.backup.materialise import replay, start_replay_process
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.errors import StorageError
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from aurora_mysql.storage.cache.block_file import BlockFile
from aurora_mysql.storage.cache.fetcher import ChunkFetcher
from aurora_mysql.storage.cache.upload import upload_checkpoint
from aurora_mysql.storage.cache.worker import CacheWorker
from aurora_mysql.storage.checkpoints.retention import Retention, list_changed_chunks
from aurora_mysql.storage.checkpoints.store import Checkpoint
from aurora_mysql.util.redaction import redacted_traceback
from aurora_mysql.util.threads import start_thread
from replicas.proof import verify_checkpoint


def publish_continuation(history: BackupHistory, directory: Path, memory_bytes: int, cache_bytes: int) -> None:
    """Publish a checkpoint at the history's VDL, with temporary files in `directory`.

    Raises:
        AuroraError, OSError, duckdb.Error: a chunk or a record can't be read or applied, or a disk fails.
    """
    store, path = history.store, directory / "file.duckdb"

    def choose(checkpoints: Sequence[Checkpoint]) -> Checkpoint:
        for checkpoint in store.select_complete(checkpoints):
            if checkpoint.is_verified and checkpoint.chunks:
                return checkpoint
        raise StorageError("there is no verified checkpoint to continue from")

    with store.pin(choose) as base, ExitStack() as stack:
        if base.lsn >= history.vdl():
            return
        store.check_key(base)
        file = stack.enter_context(closing(BlockFile(path, store.root, ChunkFetcher(store), cache_bytes)))
        file.start_from(base, ExitStack())  # the pin of `base` outlives the file
        if not file.fits_easily(base.size_bytes):  # otherwise, the worker would only fetch unused blocks
            CacheWorker(file, store).start()
        tables = ColumnStore(
            path, threads=1, memory_limit_bytes=memory_bytes, bootstrap=bootstrap, root=store.root, file=file
        )
        stack.callback(tables.close)
        read = partial(history.read_redo, history.reader.read, previous_us=base.commit_time_us)
        state = RestorePoint(store, read, base, history.vdl(), None)
        replay(state, tables, failed_before=range(0), formats=store.formats)
        names = upload_checkpoint(file, file.freeze(), store, stack)
        now_us = time.time_ns() // 1000
        formats = store.formats.read().active
        new = Checkpoint(
            state.lsn, file.size(), now_us, store.cluster_id, names, state.time_us, root=base.root, formats=formats
        )
        asyncio.run(verify_checkpoint(store, new, directory, list_changed_chunks(new, base)))
        store.publish(dataclasses.replace(new, checked=True))
    store.collect_candidates()


def _exit_with_parent() -> None:
    os.read(sys.stdin.fileno(), 1)
    os._exit(1)


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("--directory", type=Path, required=True)
    parser.add_argument("--window-s", type=float, required=True)
    parser.add_argument("--cache-bytes", type=int, required=True)
    options, history = start_replay_process(parser)
    start_thread(_exit_with_parent, "watch-parent")
    history.store.retention = Retention(options.window_s)
    try:
        publish_continuation(history, options.directory, options.memory_bytes, options.cache_bytes)
    except Exception as error:
        print(repr(error) if history.store.root is None else redacted_traceback(error), file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())

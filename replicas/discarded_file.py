"""A subprocess that makes a snapshot of a DuckDB file that an instance has set aside. DuckDB may crash on that file.

If the file lacks tables, the row store beside it has them all. The first line of standard input is the cluster's root
key, or empty. The files are only read.
"""

from __future__ import annotations

import argparse
import asyncio
import dataclasses
import shutil
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import duckdb
import msgpack

from aurora_mysql.encryption.core_dumps import disable_core_dumps
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.columnstore.connection import open_read_only
from aurora_mysql.engine.columnstore.database import UNCOPIED_KEY
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore.catch_up import RedoSource
from aurora_mysql.engine.rowstore.store_file import FILE_NAME as ROW_STORE_NAME
from aurora_mysql.errors import AuroraError, CorruptRecordError, DamagedFileError, StorageError
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from aurora_mysql.storage.cache.block_file import INCOMPLETE_MARKER
from aurora_mysql.storage.cache.fetcher import ChunkFetcher, StoredFile
from aurora_mysql.storage.cache.geometry import list_pages, locate_page
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.codec import CHUNK_BYTES
from aurora_mysql.storage.chunks.database_file import DatabaseFile, open_database
from aurora_mysql.util import path_checks
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.private_files import keep_files_private
from aurora_mysql.util.redaction import redact
from aurora_mysql.util.unused_packages import hide_pandas
from replicas.proof import read_last_commit, verify_checkpoint
from replicas.run_checkpoints import RunCheckpoints


def save_file(store: CheckpointStore, path: Path, first_lsn: Lsn, name: str) -> None:
    """Store and prove the file at `path`, and save it as the snapshot `name` if it reaches `first_lsn`.

    Raises:
        DamagedFileError, duckdb.Error: the file can't be read. StorageError: it ends earlier, or the store fails.
    """
    with ExitStack() as stack:
        file = stack.enter_context(closing(open_database(path, store.root)))
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory()))  # DuckDB spills beside the file's name
        with store.lock("beside_others") as check:
            if store.location.is_bucket:
                store.location.bucket.check_owner(store.cluster_id)
            stored = dict(enumerate(store.chunks.put_all(_read_chunks(file))))
            names = store.name_lists.put((), stored, len(stored), ())
            stack.enter_context(store.pin_chunks(names))
            check()
        stored_file = StoredFile(ChunkFetcher(store), names, file.size())
        with open_read_only(scratch / path.name, store.root, stored_file) as connection:
            lsn, time_us = read_last_commit(connection)
            uncopied = connection.execute("SELECT v FROM aurora_meta WHERE k = $1", [UNCOPIED_KEY]).fetchall()
        if lsn < first_lsn:
            raise StorageError(f"it ends at LSN {lsn}, before the discarded commits")
        if uncopied and msgpack.unpackb(uncopied[0][0]):
            asyncio.run(_save_runs(store, path, scratch, name))
            return
        now_us, root_id, formats = time.time_ns() // 1000, store.chunks.codec.root_id, store.formats.read().active
        state = Checkpoint(lsn, file.size(), now_us, store.cluster_id, names, time_us, root=root_id, formats=formats)
        asyncio.run(verify_checkpoint(store, state, scratch, None))
        store.add_snapshot(name, dataclasses.replace(state, proved=True), (), lambda: (state.lsn, state.time_us))


async def _save_runs(store: CheckpointStore, path: Path, scratch: Path, name: str) -> None:
    """Save the row store, which must have the same commits as the file with its catalog, because the redo is gone."""
    if not path_checks.exists(rows := path.with_name(ROW_STORE_NAME)):
        raise StorageError("it lacks some tables, and so does its directory")
    for one in (path, rows):
        shutil.copyfile(one, scratch / one.name)
    options = EngineOptions(duckdb_threads=1, core_threads=1, root_key=store.root, formats=store.formats)
    redo = RedoSource(store.cluster_id, lambda *_: iter(()), store)
    engine = await Engine.open(scratch, instance_id="", options=options, bootstrap=bootstrap, redo=redo)
    try:
        engine.row_store.mark_current()
        await engine.row_store.wait_until_caught_up()
        if (shared := engine.row_store.file.shared) is None or engine.row_store.exporter.list_missing():
            raise StorageError("the instance has not saved all its tables at the same commit, as after a crash")
        await engine.copy_keeper.verify_tables()
        runs = RunCheckpoints(engine, shared, lambda *_: ())
        with ExitStack() as pins:
            state = await asyncio.to_thread(runs.upload, *await runs.export(), pins, is_set_aside=True)
            await verify_checkpoint(store, state, scratch, None)
            store.add_snapshot(name, dataclasses.replace(state, proved=True), (), lambda: (state.lsn, state.time_us))
    finally:
        await engine.close()


def _read_chunks(file: DatabaseFile) -> Iterator[bytes]:
    size_bytes, buffer = file.size(), b""
    for page in list_pages(0, size_bytes):
        length = min(locate_page(page + 1), size_bytes) - locate_page(page)
        try:
            buffer += file.read(length, locate_page(page))
        except CorruptRecordError:
            buffer += bytes(length)  # a crash may have torn a free page; the proof fails if DuckDB needs it
        if len(buffer) >= CHUNK_BYTES:
            yield buffer[:CHUNK_BYTES]
            buffer = buffer[CHUNK_BYTES:]
    if buffer:
        yield buffer


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("file", type=Path)
    parser.add_argument("first_lsn", type=int)
    parser.add_argument("name")
    parser.add_argument("--volume", type=Path, required=True)
    parser.add_argument("--cluster-id", required=True)
    parser.add_argument("--medium", type=ChunkBackend.from_json, required=True)
    options = parser.parse_args()
    if (root := RootKey.from_line(sys.stdin.buffer.readline())) is not None:
        disable_core_dumps()
    try:
        store = CheckpointStore(options.volume, options.cluster_id, backend=options.medium, root=root)
        save_file(store, options.file, options.first_lsn, options.name)
    except (AuroraError, OSError, duckdb.Error) as error:
        is_unreadable = isinstance(error, DamagedFileError | CorruptRecordError | duckdb.Error)
        if is_unreadable and path_checks.exists(options.file.with_name(INCOMPLETE_MARKER)):
            print("it has holes, because the instance had only a part of its data on this disk", file=sys.stderr)
        else:
            print(redact(error) if root is not None and isinstance(error, duckdb.Error) else error, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    hide_pandas()
    keep_files_private()
    sys.exit(main())

"""Verifies a checkpoint in a subprocess, because DuckDB may crash on a damaged file.

A proof reads all tables, and DuckDB tests the checksum of each block that it reads. A check loads the catalog and the
layout of all tables, and tests the checksums of their blocks in the changed chunks. The layout grows with the file, so
the check of a file with index chunks loads it only to find out whether a block with a wrong checksum is in use.

Both open a checkpoint of runs with its redo. Its proof also compares all rows and indexes with their sums.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import select
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

import duckdb
import numpy as np

from aurora_mysql.catalog.duckdb_schema import is_delta_table, quote
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.columnstore.connection import open_read_only
from aurora_mysql.engine.columnstore.file_errors import find_file_failure, is_resource_shortage
from aurora_mysql.engine.columnstore.memory_limit import MemoryLimit
from aurora_mysql.errors import DamagedFileError, StorageError
from aurora_mysql.redo.catalog_codec import decode_catalog
from aurora_mysql.storage.cache.fetcher import ChunkFetcher, StoredFile
from aurora_mysql.storage.cache.geometry import BLOCK_BYTES, list_pages, locate_page
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.codec import CHUNK_BYTES
from aurora_mysql.storage.chunks.index import get_index
from aurora_mysql.storage.chunks.manifest import decode_manifest, encode_manifest
from aurora_mysql.storage.remote.locator import get_locator
from aurora_mysql.util import subprocesses
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.private_files import keep_files_private
from aurora_mysql.util.redaction import redact
from aurora_mysql.util.threads import start_thread
from aurora_mysql.util.unused_packages import hide_pandas

#: This priority gets a tenth of a busy core, so a late answer of another machine means nothing. The lowest priority
#: would get a seventieth, and the redo is kept until the verification ends.
_NICE, _MACHINE_TIMEOUT_S = 10, 60.0
_MEMORY_BYTES = 256 << 20
#: Any other failure, such as an unreachable store or a lack of memory, says nothing about the file.
_EXIT_DAMAGED = 3
_DAMAGE_CODES = (_EXIT_DAMAGED, -signal.SIGSEGV, -signal.SIGBUS, -signal.SIGABRT)
#: Names the temporary directories of the verifications of runs.
PROOF_PREFIX = "checkpoint.proof."
_CHECKSUM_SEED, _CHECKSUM_FACTOR = 5381, 0xBF58476D1CE4E5B9


async def verify_checkpoint(
    store: CheckpointStore, checkpoint: Checkpoint, directory: Path, changed: Sequence[int] | None, bytes_per_s: int = 0
) -> float:
    """Check the `changed` chunks of the stored and pinned `checkpoint`, or prove all of it if that is None.

    DuckDB may spill below `directory`. A proof of runs with a rate of `bytes_per_s` also stores its progress.
    Return the CPU time used, in seconds.

    Raises:
        DamagedFileError: the file is damaged or holds another state. StorageError: it can't be read.
    """
    # A manifest has no time for a file without commits, or for one that its own redo continues.
    time_us = checkpoint.time_us if 0 < checkpoint.base_lsn == checkpoint.lsn else 0
    arguments = [str(directory / "checkpoint"), str(checkpoint.base_lsn), str(time_us)]
    arguments += ["--volume", str(store.directory), "--medium", store.location.backend.to_json()]
    arguments += ["--bytes-per-s", str(bytes_per_s)]
    key_line = b"\n" if store.root is None else store.root.to_line()
    process = await asyncio.create_subprocess_exec(
        *subprocesses.module_command("replicas.proof", *arguments),
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        env={"OPENBLAS_NUM_THREADS": "1", **os.environ},  # NumPy's unused threads spin when they start
    )
    try:
        request = key_line + encode_manifest(checkpoint) + b"\n" + json.dumps(changed).encode()
        stdout, stderr = await process.communicate(request)
    except BaseException:
        process.kill()
        await process.wait()
        raise
    if process.returncode:
        reason = stderr.decode(errors="replace").strip()[-500:] or f"the verifier exited with {process.returncode}"
        kind = DamagedFileError if process.returncode in _DAMAGE_CODES else StorageError
        raise kind(f"the checkpoint at LSN {checkpoint.lsn} failed verification: {reason}")
    return float(stdout)


def prove_file(path: Path, root: RootKey | None, lsn: Lsn, time_us: int) -> None:
    """Read all tables of a file in this process. Raises DamagedFileError or duckdb.Error."""
    with open_read_only(path, root) as connection:
        _verify(connection, lsn, time_us, lambda _: True)


def read_last_commit(connection: duckdb.DuckDBPyConnection) -> tuple[Lsn, int]:
    """Return the LSN and the time of the last commit in a file. Raises duckdb.Error."""
    meta = dict(connection.execute("SELECT k, v FROM aurora_meta WHERE k = 'commit_time_us'").fetchall())
    lsn = connection.execute("SELECT lsn FROM aurora_applied").fetchall()[0][0]
    return Lsn(lsn), int.from_bytes(meta["commit_time_us"], "little")


def _verify(connection: duckdb.DuckDBPyConnection, lsn: Lsn, time_us: int, needs_scan: Callable[[str], bool]) -> None:
    memory = MemoryLimit(connection, _MEMORY_BYTES)
    meta = dict(connection.execute("SELECT k, v FROM aurora_meta").fetchall())
    last_commit = read_last_commit(connection)
    if last_commit != (lsn, time_us or last_commit[1]):
        raise DamagedFileError(f"it ends with the commit {last_commit}, not {(lsn, time_us)}")
    catalog = decode_catalog(meta["catalog"])
    stored = connection.execute("SELECT table_name FROM duckdb_tables() WHERE database_name = 'vol'").fetchall()
    names = {table.storage_name for table in catalog.tables.values()} | {it for (it,) in stored if is_delta_table(it)}
    for name in filter(needs_scan, sorted(names)):
        _scan_table(connection, memory, name)


def _scan_table(connection: duckdb.DuckDBPyConnection, memory: MemoryLimit, table: str) -> None:
    while True:
        try:
            # The hash needs every value, and every block that is read has its checksum tested.
            connection.execute(f"SELECT bit_xor(hash(COLUMNS(*))) FROM main.{quote(table)}").fetchall()
            return
        except duckdb.Error as error:
            if not memory.try_raise_for(error):
                raise


def _list_pages(connection: duckdb.DuckDBPyConnection, table: str) -> set[int]:
    """Return the pages with the table's values. This reads only metadata."""
    sql = "SELECT DISTINCT unnest(list_append(additional_block_ids, block_id)) FROM pragma_storage_info($1)"
    return {block + 1 for (block,) in connection.execute(sql, [table]).fetchall() if block is not None and block >= 0}


def has_valid_checksum(block: bytes) -> bool:
    """Return True if the first eight bytes of a DuckDB block are the checksum of the others."""
    if len(block) != BLOCK_BYTES:
        return False
    words = np.frombuffer(block, "<u8")
    return int(words[0]) == _CHECKSUM_SEED ^ int(np.bitwise_xor.reduce(words[1:] * np.uint64(_CHECKSUM_FACTOR)))


def _verify_stored(
    options: argparse.Namespace, root: RootKey | None, manifest: bytes, changed: Iterable[int] | None
) -> None:
    cluster_id = decode_manifest(manifest, "the new manifest").cluster_id
    get_locator(options.volume.parent).set_heartbeat_timeout(_MACHINE_TIMEOUT_S)
    store = CheckpointStore(options.volume, cluster_id, backend=options.medium, root=root)
    checkpoint = decode_manifest(manifest, "the new manifest", store.chunks.read_index)
    if checkpoint.has_only_runs:
        with tempfile.TemporaryDirectory(prefix=PROOF_PREFIX, dir=options.file.parent) as directory:
            bytes_per_s = options.bytes_per_s if changed is None else None
            return asyncio.run(_verify_runs(store, checkpoint, Path(directory), options.time_us, bytes_per_s))
    file = StoredFile(ChunkFetcher(store), checkpoint.chunks, checkpoint.size_bytes)
    pages = {page for index in changed or () for page in list_pages(index * CHUNK_BYTES, (index + 1) * CHUNK_BYTES)}
    if is_large := bool(get_index(checkpoint.chunks)):
        existing = (page for page in sorted(pages) if page and locate_page(page) < file.size())
        pages = {page for page in existing if not has_valid_checksum(file.read(BLOCK_BYTES, locate_page(page)))}
    with open_read_only(options.file, root, file) as connection:

        def needs_scan(table: str) -> bool:
            if changed is None:
                return True
            if is_large and not pages:
                return False
            # If a checksum differs, DuckDB has the last word: a later version may compute them in another way.
            blocks = (file.read(BLOCK_BYTES, locate_page(n)) for n in sorted(_list_pages(connection, table) & pages))
            return not all(map(has_valid_checksum, blocks))

        return _verify(connection, options.lsn, options.time_us, needs_scan)


async def _verify_runs(
    store: CheckpointStore, checkpoint: Checkpoint, directory: Path, time_us: int, bytes_per_s: int | None
) -> None:
    """Open the checkpoint as a new instance would, and prove it unless `bytes_per_s` is None.

    The upload has already checked the new files against their sums.
    """
    # Loading the engine would double the time of most other verifications.
    from aurora_mysql.engine.options import EngineOptions  # noqa: PLC0415
    from replicas.proof_pacing import ProofPacer  # noqa: PLC0415
    from replicas.stored_runs import open_stored_runs, prove_runs  # noqa: PLC0415

    options = EngineOptions(duckdb_threads=1, core_threads=1, memory_limit_bytes=_MEMORY_BYTES)
    async with open_stored_runs(store, checkpoint, directory, options) as engine:
        if time_us and time_us != engine.last_commit_time_us:
            raise DamagedFileError(f"its last commit has the time {engine.last_commit_time_us}, not {time_us}")
        if bytes_per_s is not None:
            file, pacer = engine.row_store.file, None
            if bytes_per_s:
                pacer = ProofPacer(store.proofs, checkpoint, bytes_per_s, lambda: file.fetches.size_bytes)
            await prove_runs(engine, pacer)


def _exit_with_parent() -> None:
    """Exit once no process reads the standard output, because the proof of a large file can take hours."""
    poll = select.poll()
    poll.register(sys.stdout, select.POLLERR | select.POLLHUP)
    poll.poll()
    os._exit(1)


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("file", type=Path)
    parser.add_argument("lsn", type=int)
    parser.add_argument("time_us", type=int)
    parser.add_argument("--volume", type=Path, required=True)
    parser.add_argument("--medium", type=ChunkBackend.from_json)
    parser.add_argument("--bytes-per-s", type=int, default=0)
    options = parser.parse_args()
    root = RootKey.from_line(sys.stdin.buffer.readline())
    os.nice(_NICE)
    try:
        _verify_stored(options, root, sys.stdin.buffer.readline(), json.loads(sys.stdin.buffer.readline()))
    except DamagedFileError as error:
        print(error, file=sys.stderr)
        return _EXIT_DAMAGED
    except (StorageError, duckdb.Error) as error:
        failure = find_file_failure(error)
        print(failure or (error if root is None else redact(error)), file=sys.stderr)
        return 1 if failure or isinstance(error, StorageError) or is_resource_shortage(error) else _EXIT_DAMAGED
    print(time.process_time())
    return 0


if __name__ == "__main__":
    hide_pandas()
    keep_files_private()
    start_thread(_exit_with_parent, "watch-parent")
    sys.exit(main())

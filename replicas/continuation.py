"""Runs the subprocess that continues the last checkpoint with the redo (cluster/instance/continuation_main.py)."""

from __future__ import annotations

import asyncio
import shutil

from aurora_mysql.engine.engine import Engine
from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.util import subprocesses
from aurora_mysql.util.lsn import Lsn

_DIRECTORY = "continuation"


def remove_continuation_files(engine: Engine) -> None:
    shutil.rmtree(engine.directory / _DIRECTORY, ignore_errors=True)


async def continue_checkpoint(engine: Engine, store: CheckpointStore, lsn: Lsn) -> None:
    """Publish a checkpoint at the durable `lsn`, within the engine's limits. Raises OSError or StorageError."""
    options = {
        "data-dir": store.directory.parent,
        "directory": engine.directory / _DIRECTORY,
        "cluster-id": store.cluster_id,
        "medium": store.location.backend.to_json(),
        "window-s": store.retention.window_s,
        "lsn": lsn,
        "memory-bytes": engine.options.memory_limit_bytes,
        "cache-bytes": engine.column_store.file.limit_bytes,
    }
    arguments = [f"--{name}={value}" for name, value in options.items()]
    process = await asyncio.create_subprocess_exec(
        *subprocesses.module_command("aurora_mysql.cluster.instance.continuation_main", *arguments),
        stdin=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
    )
    assert process.stdin is not None and process.stderr is not None
    try:
        process.stdin.write(b"\n" if store.root is None else store.root.to_line())
        reason = (await process.stderr.read()).decode(errors="replace").strip()[-500:]
        if await process.wait():
            raise StorageError(reason or f"the process exited with {process.returncode}")
    finally:
        process.stdin.close()
        if process.returncode is None:
            process.kill()
            await process.wait()
        await asyncio.to_thread(remove_continuation_files, engine)

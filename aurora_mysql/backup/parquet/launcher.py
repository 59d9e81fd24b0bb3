"""Run an export in a child process. This module loads neither DuckDB nor Arrow."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

from aurora_mysql.backup.parquet.job import Job, Report
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.util.subprocesses import module_command

_MODULE = "aurora_mysql.backup.parquet.main"


async def run_export(job: Job, root: RootKey | None, on_progress: Callable[[Report], Awaitable[None]]) -> Report:
    """Return the export's last report. Cancelling ends the process. Raises OSError if that can't be started."""
    process = await asyncio.create_subprocess_exec(
        *module_command(_MODULE),
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        stderr=None if root is None else asyncio.subprocess.DEVNULL,  # a library's message may quote a row
    )
    assert process.stdin is not None and process.stdout is not None
    try:
        # The pipe stays open, because the process exits when it closes.
        process.stdin.write((b"\n" if root is None else root.to_line()) + job.to_line())
        while (line := await process.stdout.readline()).endswith(b"\n"):
            report = Report.from_line(line)
            if report.is_complete or report.failure:
                return report
            await on_progress(report)
        return Report(failure=f"the export's process ended with status {await process.wait()}", is_transient=True)
    finally:
        with suppress(ProcessLookupError):  # it has already ended
            process.kill()
        process.stdin.close()
        await process.wait()
        await asyncio.to_thread(remove_work_dir, Path(job.work_dir))


def remove_work_dir(path: Path) -> None:
    """Remove an export's temporary files. The export's process may be removing or adding some at the same time."""
    shutil.rmtree(path, ignore_errors=True)

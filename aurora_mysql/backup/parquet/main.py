"""Entry point of an export's process.

Standard input has the root key's line and the job, and closes when the parent ends. Reports go to standard output.
"""

from __future__ import annotations

import os
import signal
import sys
import threading
import time
from contextlib import ExitStack
from pathlib import Path
from typing import NoReturn

import duckdb

from aurora_mysql.backup.materialise import prepare_replay_process
from aurora_mysql.backup.parquet.exporter import Exporter
from aurora_mysql.backup.parquet.job import Job, Report
from aurora_mysql.backup.parquet.launcher import remove_work_dir
from aurora_mysql.backup.parquet.restore import restore_source
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import AuroraError, ChunkUnavailableError, StorageError
from aurora_mysql.storage.object_client.client import use_long_retries
from aurora_mysql.storage.object_client.failures import BucketError
from aurora_mysql.util.redaction import redact, redacted_traceback

_REPORT_INTERVAL_S = 0.1
_MAX_FAILURE_CHARS = 2000


class _Reporter:
    def __init__(self, job: Job) -> None:
        self._job, self._next_s = job, 0.0
        # What a library prints, such as DuckDB's progress bar, must not get between the reports.
        self._pipe = os.fdopen(os.dup(sys.stdout.fileno()), "wb")
        os.dup2(sys.stderr.fileno(), sys.stdout.fileno())

    def send_progress(self, report: Report) -> None:
        if time.monotonic() >= self._next_s:
            self._next_s = time.monotonic() + _REPORT_INTERVAL_S
            self.send(report)

    def send(self, report: Report) -> None:
        try:
            self._pipe.write(report.to_line())
            self._pipe.flush()
        except BrokenPipeError:
            _abandon(self._job)


def _export(job: Job, root: RootKey | None, reporter: _Reporter) -> Report:
    exporter, directory = Exporter(job, reporter.send_progress), Path(job.work_dir)
    exporter.prepare_folder()
    directory.mkdir(parents=True)
    with ExitStack() as stack:
        try:
            restored, time_us = stack.enter_context(restore_source(job.source, directory, root, job.memory_bytes))
        except StorageError as error:  # the copies on other machines may be restarting
            return _describe_failure(error, root, is_transient=True)
        try:
            return exporter.write_tables(restored, time_us)
        except ChunkUnavailableError as error:
            return _describe_failure(error, root, is_transient=True)


def _describe_failure(error: Exception, root: RootKey | None, *, is_transient: bool = False) -> Report:
    if isinstance(error, OSError) and error.filename:
        message = f"{error.filename}: {error.strerror}"
    elif isinstance(error, AuroraError | OSError | duckdb.Error):
        message = str(error if root is None else redact(error))
    else:
        message = redacted_traceback(error)
    return Report(failure=message[:_MAX_FAILURE_CHARS] or type(error).__name__, is_transient=is_transient)


def _exit_with_parent(job: Job) -> NoReturn:
    os.read(sys.stdin.fileno(), 1)
    _abandon(job)


def _abandon(job: Job) -> NoReturn:
    remove_work_dir(Path(job.work_dir))
    os._exit(1)


def main() -> int:
    # The terminal's signals also reach the parent. If that ends, this process removes its files and ends too.
    for number in (signal.SIGINT, signal.SIGHUP, signal.SIGQUIT):
        signal.signal(number, signal.SIG_IGN)
    root = prepare_replay_process()
    job = Job.from_line(sys.stdin.buffer.readline())
    signal.signal(signal.SIGTERM, lambda *_: _abandon(job))
    threading.Thread(target=_exit_with_parent, args=(job,), daemon=True).start()
    reporter = _Reporter(job)
    try:
        with use_long_retries():
            report = _export(job, root, reporter)
    except Exception as error:
        report = _describe_failure(error, root, is_transient=isinstance(error, BucketError) and error.is_transient)
    remove_work_dir(Path(job.work_dir))
    reporter.send(report)
    return 0 if report.is_complete else 1


if __name__ == "__main__":
    sys.exit(main())

"""Run the export tasks that the state asks for. After a crash or a change of the leader, a task starts again."""

from __future__ import annotations

import asyncio
import logging
import math
import secrets
import time
from functools import partial

from aurora_mysql.backup.parquet.job import Job, Report, Source
from aurora_mysql.backup.parquet.launcher import remove_work_dir, run_export
from aurora_mysql.backup.times import Position
from aurora_mysql.cluster.process.rpc import NoResponseError
from aurora_mysql.cluster.state.cluster_key import unlock_cluster
from aurora_mysql.cluster.state.snapshots import BucketSnapshot, ExportedSnapshot, SourceCluster, SourceSnapshot
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import AuroraError
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.services.backups.sources import CopyThreads, get_position, open_cluster, open_snapshot
from aurora_mysql.manager.services.exports import records
from aurora_mysql.manager.services.exports.records import NAME, find_task
from aurora_mysql.manager.services.exports.targets import authorize_target
from aurora_mysql.manager.tables.backups import ExportAttributes
from aurora_mysql.manager.tables.clusters import Source as StoredSource

log = logging.getLogger(__name__)

MAX_ATTEMPTS = 5
_MAX_PROCESSES = 2
_IDLE_INTERVAL_S, _RETRY_S, _SOURCE_TIMEOUT_S = 5.0, 2.0, 600.0
_MAX_FAILURE_CHARS = 1000


class ExportRunner:
    """Runs each unfinished task. The progress is only in memory, because each change of the state is replicated."""

    def __init__(self, manager: Manager) -> None:
        self._manager = manager
        self._slots = asyncio.Semaphore(_MAX_PROCESSES)
        self._work_root, self._work_prefix = manager.directory.root / "exports", secrets.token_hex(4)
        #: By the task's identifier.
        self._reports: dict[str, Report] = {}

    def describe_progress(self, name: str) -> ExportAttributes:
        return _describe_report(self._reports[name]) if name in self._reports else {}

    def remove_leftovers(self) -> None:
        """Remove the temporary files of earlier managers, which a power loss leaves behind. This blocks."""
        for path in self._work_root.glob("*"):
            if not path.name.startswith(self._work_prefix):
                remove_work_dir(path)

    async def run(self) -> None:
        """Keep an asyncio task running for each unfinished export, until cancelled."""
        store = self._manager.store
        running: dict[str, asyncio.Task[None]] = {}
        try:
            while True:
                revision = store.revision
                for name in [name for name, task in running.items() if task.done()]:
                    if not (task := running.pop(name)).cancelled() and (error := task.exception()) is not None:
                        log.error("export task %s is started again", name, exc_info=error)
                for record in records.list_unfinished(store.document):
                    name = record["attributes"][NAME]
                    if record["attributes"]["Status"] == records.CANCELING:
                        if (stopped := running.pop(name, None)) is not None:
                            stopped.cancel()
                            await asyncio.wait([stopped])
                        await self._finish(name, Report())
                    elif name not in running:
                        running[name] = asyncio.create_task(self._complete(name))
                await store.wait_for_change(revision, _IDLE_INTERVAL_S)
        finally:
            for task in running.values():
                task.cancel()

    async def _complete(self, name: str) -> None:
        waited_s = 0.0
        try:
            while True:
                try:
                    async with self._slots:
                        report = await self._attempt(name)
                except (AuroraError, OSError) as error:
                    waited_s += _RETRY_S
                    report = Report(failure=str(error), is_transient=_is_brief(error) and waited_s < _SOURCE_TIMEOUT_S)
                if not report.is_transient or find_task(self._manager.document, name)["attempts"] >= MAX_ATTEMPTS:
                    return await self._finish(name, report)
                log.info("export task %s is tried again: %s", name, report.failure)
                await asyncio.sleep(_RETRY_S)
        finally:
            self._reports.pop(name, None)

    async def _attempt(self, name: str) -> Report:
        manager = self._manager
        record = find_task(manager.document, name)
        if record["attempts"] >= MAX_ATTEMPTS:
            return Report(failure=f"the export was interrupted {MAX_ATTEMPTS} times")
        # The role or the settings may have changed since the request.
        target = await authorize_target(manager, record["attributes"], record["kms_key"])
        source, root = await self._open_source(find_task(manager.document, name)["source"])
        async with manager.store.change() as document:
            record = find_task(document, name)
            record["attempts"] += 1
            record["attributes"].setdefault("TaskStartTime", time.time())
        work_dir = self._work_root / f"{self._work_prefix}-{record['id']}-{record['attempts']}"
        only = tuple(record["attributes"].get("ExportOnly", ()))
        job = Job(source, target, str(work_dir), record["id"], record["attempts"], only)
        return await run_export(job, root, partial(self._note_progress, name))

    async def _open_source(self, source: StoredSource) -> tuple[Source, RootKey | None]:
        threads = self._manager.get_component(CopyThreads)
        if "snapshot" in source:
            snapshot = await open_snapshot(self._manager, source["snapshot"])
            return await threads.run(lambda _: _unlock_snapshot(snapshot))
        cluster = await open_cluster(self._manager, source["cluster"])
        return await threads.run(lambda _: _unlock_cluster(cluster, get_position(source)))

    async def _note_progress(self, name: str, report: Report) -> None:
        self._reports[name] = report
        if find_task(self._manager.document, name)["attributes"]["Status"] == records.STARTING:
            async with self._manager.store.change() as document:
                if (attributes := find_task(document, name)["attributes"])["Status"] == records.STARTING:
                    attributes["Status"] = records.IN_PROGRESS

    async def _finish(self, name: str, report: Report) -> None:
        async with self._manager.store.change() as document:
            record = find_task(document, name)
            if "source" not in record:  # it has ended while it was being cancelled
                return
            if report.is_complete:
                record["attributes"] |= _describe_report(report)
                records.finish_task(document, record, records.COMPLETE)
            elif record["attributes"]["Status"] == records.CANCELING:
                records.finish_task(document, record, records.CANCELED)
            else:
                log.warning("export task %s has failed: %s", name, report.failure)
                records.finish_task(document, record, records.FAILED, report.failure[:_MAX_FAILURE_CHARS])


def _is_brief(error: Exception) -> bool:
    """Return True if the cluster may be between two writers, or the managers between two leaders."""
    return isinstance(error, NoResponseError) or (isinstance(error, ApiError) and error.status >= 500)


def _describe_report(report: Report) -> ExportAttributes:
    members: ExportAttributes = {
        "PercentProgress": report.percent,
        "TotalExtractedDataInGB": math.ceil(report.data_bytes / (1 << 30)),
    }
    if report.warning:
        members["WarningMessage"] = report.warning
    return members


def _unlock_cluster(cluster: SourceCluster, position: Position | None) -> tuple[Source, RootKey | None]:
    directory, state = cluster.directory, cluster.directory.load()
    until_lsn = None if position is None else position.lsn
    source = Source(str(directory.root), state.cluster_id, state.medium, vdl=cluster.vdl, until_lsn=until_lsn)
    return source, unlock_cluster(directory, state, key=cluster.moved_key)


def _unlock_snapshot(snapshot: SourceSnapshot) -> tuple[Source, RootKey | None]:
    with snapshot.open() as opened:
        root = opened.unlock()
    if isinstance(snapshot, ExportedSnapshot):
        return Source(str(snapshot.path)), root
    if isinstance(snapshot, BucketSnapshot):
        return Source(str(snapshot.work_dir), opened.state.cluster_id, snapshot.backend, snapshot.name), root
    directory, state = snapshot.cluster.directory, snapshot.cluster.directory.load()
    return Source(str(directory.root), state.cluster_id, state.medium, snapshot.name), root

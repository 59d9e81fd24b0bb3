"""Expose the cluster's state and operations to the SQL statements that run on this instance."""

from __future__ import annotations

import logging
import os
import signal
import socket
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace

from aurora_mysql.backup.backtrack import BacktrackDocument
from aurora_mysql.cluster.instance.backtrack import BacktrackRunner
from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.instance.multi_node import MultiNodeState
from aurora_mysql.cluster.instance.role import WriterRole
from aurora_mysql.cluster.process.status_document import CopyDocument, VolumeDocument
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.context.cluster_view import RegionalStatus, ReplicaStatus
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.storage.chunks.scrubber import ChunkScrubStatus
from aurora_mysql.storage.quorum.layout import CopyStatus, VolumeStatus
from aurora_mysql.util.lsn import ZERO_LSN
from replicas import topology

log = logging.getLogger(__name__)

#: If the supervisor has not described the regions for longer than this, their lag grows with that time.
_FRESH_S = 1.5


class InstanceView:
    """Implements ClusterView over one instance."""

    def __init__(
        self, instance: InstanceContext, role: WriterRole, multi_node: MultiNodeState, backtracks: BacktrackRunner
    ) -> None:
        self._instance, self._role, self._multi_node, self._backtracks = instance, role, multi_node, backtracks
        self._id = instance.spec.id
        self.cluster_id = instance.state.cluster_id if instance.regions is None else instance.regions.database_id
        self.hostname = socket.gethostname()
        self.port = instance.spec.port
        self.started_s = time.time()

    @property
    def server_id(self) -> str:
        return self._instance.name

    def is_writer(self) -> bool:
        return self._instance.is_writer

    def replica_host_status(self) -> Sequence[ReplicaStatus]:
        return [self._replace_id(row) for row in self._list_statuses()]

    def _replace_id(self, row: ReplicaStatus) -> ReplicaStatus:
        return replace(row, server_id=self._instance.instance_names.get(row.server_id, row.server_id))

    def _list_statuses(self) -> Sequence[ReplicaStatus]:
        stream, receiver = self._role.stream, self._instance.receiver
        reported = stream.list_oldest_views() if stream else receiver.oldest_views if receiver else {}
        views = {**reported, self._id: self._instance.engine.oldest_view_lsn}
        return [replace(row, oldest_view_lsn=views.get(row.server_id, ZERO_LSN)) for row in self._list_instances()]

    def _list_instances(self) -> Sequence[ReplicaStatus]:
        instance = self._instance
        if self._role.term is not None:
            return self._role.term.replica_host_status()
        now_us = time.time_ns() // 1000
        receiver = instance.receiver
        if receiver is None:
            return []
        rows = topology.from_wire(receiver.topology)
        lag_ms = instance.lag.lag_ms(now_us)
        if lag_ms is None:
            return rows  # the lag has not been measured yet
        own = ReplicaStatus(self._id, receiver.session_id, instance.cpu.percent(), lag_ms, now_us)
        return topology.with_own_row(rows, own)

    def list_regions(self) -> Sequence[RegionalStatus]:
        if (news := self._instance.region_news) is None or len(news.status["list"]) < 2:
            return []
        age_s = time.monotonic() - news.received_s
        measured_us, added_ms = round((time.time() - age_s) * 1e6), age_s * 1000 * (age_s > _FRESH_S)
        return [
            RegionalStatus(
                region["name"],
                region["role"] == "primary",
                region["lsn"],
                None if region["lag_ms"] is None else region["lag_ms"] + added_ms,
                measured_us,
                [
                    (ReplicaStatus(name, session_id, 0.0, lag_ms, measured_us, view_lsn), lsn)
                    for name, session_id, lsn, view_lsn, lag_ms in region["instances"]
                ],
            )
            for region in news.status["list"]
        ]

    def status_counters(self) -> Mapping[str, int | float]:
        lag, volume = self._instance.lag.summary(), self._role.volume
        usage = None if volume is None else volume.usage
        return {
            **({} if usage is None else {"Aurora_volume_bytes_used": usage.used_bytes}),
            **({} if usage is None else {"Aurora_volume_bytes_left_total": usage.left_bytes}),
            **({} if (logs := self._instance.query_logs) is None else logs.status_counters()),
            "Aurora_replica_lag_samples": lag.samples,
            "Aurora_replica_lag_p50": round(lag.p50_ms, 3),
            "Aurora_replica_lag_p99": round(lag.p99_ms, 3),
            "Aurora_replica_lag_max": round(lag.max_ms, 3),
        }

    def reset_status(self) -> None:
        self._instance.lag.clear_samples()

    async def backtrack(self, ctx: SessionContext, to: str) -> BacktrackDocument:
        return await self._backtracks.call(ctx, to)

    def volume_status(self, patience_s: float = 0.0) -> VolumeDocument | None:
        volume = self._role.volume
        scrubber = self._role.chunk_scrubber
        chunks = ChunkScrubStatus() if scrubber is None else scrubber.status()
        term, relief = self._role.term, self._role.space_reclaimer
        if volume is None or term is None:
            return None
        document: VolumeDocument = {
            **volume_document(volume.status(patience_s), chunks),
            "passes": term.estimate_passes(),
            "disk": relief.document() if relief else {},
            "archive": term.backup.status().to_json(),
        }
        if term.clock is not None:
            document["clock"] = term.clock.report()
        return document

    def crash(self) -> None:
        log.error("ALTER SYSTEM CRASH: killing this instance")
        os.kill(os.getpid(), signal.SIGKILL)

    def simulate_reader_fault(self, percent: float, seconds: float, reader: str | None) -> None:
        instance = self._instance
        if self._role.stream is None:
            raise mysql_error(ER.READ_ONLY_MODE)
        readers = {
            instance.instance_names.get(member, member): member for member in instance.members if member != self._id
        }
        if reader is not None and reader not in readers:
            raise mysql_error(ER.WRONG_ARGUMENTS, "SIMULATE")
        log.warning("simulating a failure of %d%% of the redo sent to %s for %d s", percent, reader or "all", seconds)
        self._role.stream.sender.add_fault(None if reader is None else readers[reader], percent, seconds)

    def simulate_disk_fault(
        self,
        percent: float,
        seconds: float,
        *,
        delay_ms: tuple[float, float] | None,
        disk: int | None,
        node: int | None,
    ) -> None:
        if self._role.volume is None:
            raise mysql_error(ER.READ_ONLY_MODE)
        copies = self._role.volume.status().copies
        zones = sorted({copy.az for copy in copies})
        if (disk is not None and disk >= len(copies)) or (node is not None and node >= len(zones)):
            raise mysql_error(ER.WRONG_ARGUMENTS, "SIMULATE")
        chosen = [
            copy
            for number, copy in enumerate(copies)
            if (disk is None or number == disk) and (node is None or copy.az == zones[node])
        ]
        log.warning("simulating a fault of %d%% of the calls to %d disks for %d s", percent, len(chosen), seconds)
        self._instance.disk_faults.add([copy.path for copy in chosen], percent, seconds, delay_ms=delay_ms)


def volume_document(status: VolumeStatus, chunks: ChunkScrubStatus) -> VolumeDocument:
    """Return the `volume` object of `aurora-mysql status`."""
    usage, scrub = status.usage, status.scrub
    return {
        "vdl": status.vdl,
        "epoch": status.epoch,
        "is_writable": status.writable,
        "size_bytes": status.size_bytes,
        "usage": {
            "used_bytes": usage.used_bytes,
            "data_bytes": usage.data_bytes,
            "left_bytes": usage.left_bytes,
            "max_bytes": usage.max_bytes,
            "groups": usage.groups,
            "group_bytes": usage.group_bytes,
        },
        "copies": [_describe_copy(copy) for copy in status.copies],
        "scrub": {
            "rounds": scrub.rounds,
            "damaged": scrub.damaged,
            "copy": scrub.copy,
            "checked_bytes": scrub.checked_bytes,
        },
        "chunk_scrub": {
            "rounds": chunks.rounds,
            "checked_bytes": chunks.checked_bytes,
            "repaired": chunks.repaired,
            "lost": chunks.lost,
        },
        "membership": {"number": status.membership, "change": status.change},
    }


def _describe_copy(copy: CopyStatus) -> CopyDocument:
    return {
        "id": copy.id,
        "az": copy.az,
        "path": str(copy.path),
        "scl": copy.scl,
        "state": copy.state,
        "bytes": copy.bytes,
        "filled_percent": copy.filled_percent,
        "latency_ms": copy.latency_ms,
        "free_bytes": copy.free_bytes,
        "tail": copy.tail,
        "discarded": [one.to_json(copy.remote_path or copy.path) for one in copy.discarded],
        "machine": copy.machine,
    }

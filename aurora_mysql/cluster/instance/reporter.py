"""Describe an instance's state for the supervisor, the health checks and the command line."""

from __future__ import annotations

import os
import time
from collections.abc import Callable

from aurora_mysql.cluster.instance.client_access import ClientAccess
from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.instance.role import WriterRole
from aurora_mysql.cluster.instance.routing import InstanceRouting
from aurora_mysql.cluster.process.instance_report import CacheReport, InstanceReport, WriterReport
from aurora_mysql.util.lsn import ZERO_LSN

#: A heartbeat must fit into a datagram.
_MAX_DISCARDED = 4


class InstanceReporter:
    """Builds the reports. The heartbeat thread calls it too, so it only reads."""

    def __init__(
        self,
        instance: InstanceContext,
        role: WriterRole,
        routing: InstanceRouting,
        access: ClientAccess,
        get_metrics_port: Callable[[], int],
    ) -> None:
        self._instance, self._role, self._routing, self._get_metrics_port = instance, role, routing, get_metrics_port
        self._access = access

    def report(self) -> InstanceReport:
        instance, volume = self._instance, self._role.volume
        engine, resources = instance.started_engine, instance.resources
        report: InstanceReport = {
            "pid": os.getpid(),
            "state": instance.status,
            "role": "writer" if instance.is_writer else "reader",
            "visible_lsn": engine.visible_lsn if engine is not None else ZERO_LSN,
            # Programs poll this until it reaches the VDL, so it must not wait for the deferred commits.
            "applied_lsn": max(engine.applied_lsn, engine.apply_queue.deferral.lsn) if engine is not None else ZERO_LSN,
            "lag_ms": self._lag_ms(),
            "epoch": volume.epoch if volume is not None else 0,
            "stream_port": 0 if self._role.term is None else self._role.term.stream_port,
            "metrics_port": self._get_metrics_port(),
            "resources": {"memory_bytes": resources.memory_bytes, "threads": resources.threads},
            "checkpoint_wanted": any(
                part is not None and part.wants_checkpoint for part in (volume, self._role.space_reclaimer)
            ),
            "checkpoint_rank": 0 if instance.checkpointer is None else instance.checkpointer.rank,
        }
        if instance.checkpointer is not None and (problem := instance.checkpointer.describe_problem()):
            report["checkpoint_problem"] = problem
        if discarded := instance.set_aside.report:
            report["discarded"] = discarded[-_MAX_DISCARDED:]
        if instance.query_logs is not None and (problems := instance.query_logs.list_problems()):
            report["log_problems"] = problems
        if self._access.postgresql is not None and (problems := self._access.postgresql.list_problems()):
            report["postgresql_problems"] = problems
        if instance.accepts_clients:  # gateways and routers send clients as soon as they learn this port
            report["passed_port"] = self._routing.port
        if engine is not None and (catalog := engine.catalog).version:  # the first commit sets these
            report["engine"] = {
                "version": catalog.engine_version.major,
                "server_version": catalog.engine_version.server_version,
                "lower_case_table_names": int(catalog.lower_case_table_names),
            }
        if engine is not None and (regions := instance.regions) is not None:
            report["generation"] = regions.read_term(engine.catalog.primary_term).generation
        writer: WriterReport = {} if (term := self._role.term) is None else term.report()
        return {**report, **self._report_caches(), **writer}

    def report_to_supervisor(self) -> InstanceReport:
        """Return :meth:`report` for the supervisor.

        Supervisors promote only "available" instances, and name the writer only to those. An instance
        that is catching up needs one or the other, so a separate key says that it accepts no clients yet.
        """
        state = self._instance.phase
        is_catching_up = state == "available" and not self._instance.accepts_clients
        report = self.report()
        return {
            **report,
            "role": "writer" if report.get("is_following") else report["role"],  # a new supervisor adopts it as such
            "state": state,
            "catching_up": is_catching_up,
            "accepts_links": True,
            "planning": self._instance.is_planning,
        }

    def _lag_ms(self) -> float | None:
        lag_ms = 0.0 if self._instance.is_writer else self._instance.lag.lag_ms(time.time_ns() // 1000)
        return None if lag_ms is None else round(lag_ms, 3)

    def _report_caches(self) -> CacheReport:
        """Return the part of the instance's status that describes its memory and its row store."""
        engine, warm_up = self._instance.started_engine, self._instance.warm_up
        if engine is None or warm_up is None:
            return {"warm_percent": 0.0, "is_warm": False}
        warming, file = engine.row_store.warming, engine.row_store.file
        reads, fetches = file.reads, file.fetches
        return {
            "memory": engine.options.list_memory_shares(),
            "warm_percent": warming.percent,
            "is_warm": warming.is_warm and not engine.column_store.file.should_hydrate,
            "row_store": warming.activity.value,
            "has_tables": warming.has_tables,
            "unfit_tables": [{"table": name, "limit": limit} for name, limit in engine.row_store.loader.list_unfit()],
            "is_converted": engine.columnar_copies.may_drop,
            "uncopied_tables": [
                {"table": name, "reason": reason} for name, reason in engine.columnar_copies.scanned_without_copy
            ],
            "row_store_cache": {
                "hit_percent": round(100 * (1 - fetches.blocks / reads), 1) if reads else None,
                "fetches": fetches.requests,
                "unmerged_runs": file.unmerged_runs,
                "most_runs": file.most_runs,
                "is_failing": file.fetch_monitor.is_failing,
            },
            "is_overdue": warm_up.is_overdue,
        }

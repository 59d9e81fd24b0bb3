"""Run this machine's etcd member and check the health of all members regularly."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import shutil
from collections.abc import Callable

from aurora_mysql.cluster.fleet import etcd
from aurora_mysql.cluster.fleet.election import ElectionView
from aurora_mysql.cluster.fleet.etcd_health import FAILING, NOT_INSTALLED, OK, UNAVAILABLE, EtcdHealth
from aurora_mysql.cluster.fleet.sidecars import ETCD, Sidecar
from aurora_mysql.cluster.fleet.term_store import EtcdUnavailableError, TermStore
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.roster import Roster
from aurora_mysql.util import subprocesses
from aurora_mysql.util.timers import sleep_aligned

log = logging.getLogger(__name__)

_LAUNCHER_MODULE = "aurora_mysql.cluster.fleet.etcd_main"
_HEALTHY_INTERVAL_S, _UNHEALTHY_INTERVAL_S = 10.0, 1.0
#: How long a request waits for a new check before it takes the result of the last one.
_FRESH_WAIT_S = 2.0
#: A read involves no disk: a member that needs longer has no quorum.
_MAX_READ_S = 1.6
#: A member that exits this often without answering in between is failing.
_FAILING_EXITS = 3
#: A fault is logged after this many failed checks in a row: members restart and elect leaders in normal operation.
_CHECKS_BEFORE_WARNING = 5


class EtcdMonitor:
    """Monitors etcd from the supervisor's event loop. `view` returns this machine's view of the cluster."""

    def __init__(
        self,
        config: ClusterConfig,
        directory: DataDir,
        node_dir: NodeDirectory,
        cluster_id: str,
        view: Callable[[], ElectionView],
        on_exit: Callable[[], None],
    ) -> None:
        self._config, self._directory, self._node_dir = config, directory, node_dir
        self._cluster_id, self._view = cluster_id, view
        self.sidecar = Sidecar(ETCD, directory, on_exit)
        self._command: tuple[Roster, int, list[str] | None] | None = None
        self._started_for = ""
        self._is_installed = True
        self._probes: _Probes | None = None
        self._checking: asyncio.Task[None] | None = None
        self._failed_checks = 0

    @property
    def health(self) -> EtcdHealth | None:
        """The result of the last check of the current etcd; None before the first."""
        probes = self._probes
        return probes.health if probes is not None and probes.name == etcd.etcd_name(self._node_dir.roster) else None

    @property
    def own_fault(self) -> str:
        """FAILING or NOT_INSTALLED if that applies to this machine's member, else empty."""
        if not self._is_installed:
            return NOT_INSTALLED
        is_failing = self.sidecar.exits >= _FAILING_EXITS and self._started_for == etcd.etcd_name(self._node_dir.roster)
        return FAILING if is_failing else ""

    async def ensure_member(self) -> None:
        """Keep this machine's etcd member running if the machine is a voter."""
        roster, revision = self._node_dir.roster, self._node_dir.pinned.revision
        if self._command is None or self._command[0] is not roster or self._command[1] != revision:
            self._command = roster, revision, self._launch_command()
        command = self._command[2]
        self._is_installed = command is None or self.sidecar.is_running or shutil.which("etcd") is not None
        if self._is_installed and await self.sidecar.ensure_running(command):
            self._started_for = etcd.etcd_name(roster)
            await asyncio.to_thread(etcd.remove_stale_data, self._node_dir)

    def _launch_command(self) -> list[str] | None:
        member = None if self._config.etcd else etcd.member_command(self._node_dir, self._cluster_id)
        logging_options = f"--log={self._directory.log(ETCD)}", f"--log-bytes={self._config.log_bytes}"
        return (
            None if member is None else subprocesses.module_command(_LAUNCHER_MODULE, *logging_options, "--", *member)
        )

    async def run(self) -> None:
        """Check etcd regularly until cancelled."""
        try:
            while True:
                await self._start_check()
                await asyncio.sleep(_UNHEALTHY_INTERVAL_S)
                for _ in range(round(_HEALTHY_INTERVAL_S / _UNHEALTHY_INTERVAL_S) - 1):
                    if self._seems_healthy():
                        await sleep_aligned(_UNHEALTHY_INTERVAL_S)
        finally:
            if self._checking is not None:
                self._checking.cancel()

    def _seems_healthy(self) -> bool:
        health, reports = self.health, self._view().reports
        if health is None or health.summary != OK or self.sidecar.exits:
            return False
        return all(name in reports and not reports[name].etcd_fault for name in health.members)

    async def fresh_health(self) -> EtcdHealth:
        """Check now and return the result, or the previous one if etcd is slow to answer."""
        await asyncio.wait([self._start_check()], timeout=_FRESH_WAIT_S)
        return self.health or EtcdHealth("etcd has not answered yet")

    def _start_check(self) -> asyncio.Task[None]:
        """Return the running check, or a new one: callers share it, so that they can't use up the threads."""
        if self._checking is None or self._checking.done():
            self._checking = asyncio.create_task(self._check_and_log(), name="etcd-check")
        return self._checking

    async def _check_and_log(self) -> None:
        try:
            summary = (await self._check()).summary
        except Exception:
            log.exception("the etcd health check failed")
            return
        if summary == OK and self._failed_checks >= _CHECKS_BEFORE_WARNING:
            log.info("etcd is healthy again")
        self._failed_checks = 0 if summary == OK else self._failed_checks + 1
        if self._failed_checks == _CHECKS_BEFORE_WARNING:
            log.warning("etcd is not healthy: %s", summary)

    async def _check(self) -> EtcdHealth:
        view = self._view()
        if self._probes is None or self._probes.name != etcd.etcd_name(view.roster):
            self._probes = _Probes(self._config, self._node_dir, self._cluster_id)
        probes = self._probes
        errors = await asyncio.gather(*(_read_error(view, name, probe) for name, probe in probes.members.items()))
        # Without a quorum a write would only wait out its long timeouts.
        error = "; ".join(errors) if errors and all(errors) else await _error_of(probes.cluster.check_writable)
        failed = dict(zip(probes.members, errors, strict=True))
        if failed.get(view.own) == "":
            self.sidecar.exits = 0
        view = self._view()
        members = {name: _fault_of(view, name) if reason else OK for name, reason in failed.items()}
        health = probes.health = EtcdHealth(error, members)
        if probes.members and not error and not probes.is_seeded:
            # A new etcd is empty, and would grant a past term to a machine that has missed it.
            with contextlib.suppress(EtcdUnavailableError):  # the next check tries again
                await asyncio.to_thread(probes.cluster.claim, view.claim)
                probes.is_seeded = True
        return health


class _Probes:
    """The clients that check one etcd. They are separate from those that make claims, whose timeouts must start low."""

    def __init__(self, config: ClusterConfig, node_dir: NodeDirectory, cluster_id: str) -> None:
        self.name = etcd.etcd_name(node_dir.roster)
        self.cluster = etcd.open_term_store(config, node_dir, cluster_id)
        self.members = {
            machine.name: TermStore(
                cluster_id, [etcd.client_endpoint(machine)], node_dir.client_context, _MAX_READ_S, node_dir.resolve
            )
            for machine in (() if config.etcd else etcd.voters(node_dir.roster))
        }
        self.health: EtcdHealth | None = None
        self.is_seeded = False


def _fault_of(view: ElectionView, name: str) -> str:
    """Return the state of an unresponsive member. A report under another roster may be about an earlier etcd."""
    report = view.reports.get(name)
    return (report.etcd_fault if report is not None and report.version == view.roster.version else "") or UNAVAILABLE


async def _read_error(view: ElectionView, name: str, probe: TermStore) -> str:
    return f"{name} is lost" if view.is_lost(name) else await _error_of(probe.check_readable)


async def _error_of(probe: Callable[[], None]) -> str:
    try:
        await asyncio.to_thread(probe)
    except EtcdUnavailableError as error:
        return str(error)
    return ""

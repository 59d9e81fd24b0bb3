"""The `upgrade` command, which gives each cluster of this machine a rolling upgrade (supervisor/upgrade.py).

The configuration file's cluster goes first, and ends with the manager. The API's clusters follow one at a time, because
they turn on new formats only under an upgraded manager, and only that manager knows that their supervisors restart.
"""

from __future__ import annotations

import argparse
import contextlib
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from aurora_mysql import __version__
from aurora_mysql.cluster.commands.coverage import select_clusters
from aurora_mysql.cluster.commands.subcommands import CallSupervisor, format_command
from aurora_mysql.cluster.commands.versions import check_reported_machines
from aurora_mysql.cluster.fleet.sidecars import STORAGE
from aurora_mysql.cluster.process.methods import Request
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.status_document import StatusDocument
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.state.auto_pause import AUTO_PAUSE
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import ROUTER, DataDir, lock_file
from aurora_mysql.cluster.state.installation import InstalledCluster
from aurora_mysql.cluster.state.manager_dir import MANAGER, find_home
from aurora_mysql.cluster.state.process_versions import check_machine, get_version
from aurora_mysql.cluster.supervisor.shutdown import list_processes
from aurora_mysql.cluster.supervisor.upgrade import RESTART_TIMEOUT_S, list_health_problems
from aurora_mysql.errors import AuroraError

#: The time that a cluster gets to recover from an interrupted upgrade, or from that of the previous machine.
SETTLE_TIMEOUT_S = 30.0
#: The command waits this long for one process, because a reader may have to build its row store.
_BUILD_TIMEOUT_S = 86_400.0
_STATUS_TIMEOUT_S, _REQUEST_TIMEOUT_S = 20.0, 120.0
_POLL_S, _HEALTH_POLL_S = 0.05, 0.5


def upgrade(
    load_config: Callable[[argparse.Namespace], ClusterConfig], ask: CallSupervisor, options: argparse.Namespace
) -> int:
    """Upgrade the selected clusters. Raises AuroraError if one has failed, after the others have had their turn."""
    config = load_config(options)
    directory = DataDir(config.data_dir)
    directory.check_owner()
    check_machine(directory)
    listed = select_clusters(options, config)
    if not listed.clusters:
        directory.load()  # explains what is wrong with the directory
    if listed.problem:
        _warn(f"{listed.problem}; only the clusters that have a directory on this machine are known")
    is_selected = options.cluster is not None or find_home(directory) is not None
    upgrades = [_ClusterUpgrade(cluster, ask, options, is_selected) for cluster in listed.clusters]
    failed: list[str] = []

    @contextlib.contextmanager
    def isolate(one: _ClusterUpgrade) -> Iterator[None]:
        try:
            yield
        except (AuroraError, OSError) as error:
            if isinstance(error, BrokenPipeError) or (len(upgrades) == 1 and (is_selected or one.cluster.is_home)):
                raise
            print(f"aurora-mysql: {one.cluster.name}: {error}", file=sys.stderr)
            failed.append(one.cluster.name)

    ready, statuses, deadline_s = [], {}, time.monotonic() + SETTLE_TIMEOUT_S
    for one in upgrades:
        with isolate(one):
            if one.check(deadline_s) is not None:
                ready.append(one)
    for one in ready:
        with isolate(one):
            # Minutes may have passed, in which the cluster can have paused, resumed or stopped.
            if (status := one.check(time.monotonic() + SETTLE_TIMEOUT_S)) is not None:
                statuses[one.cluster.name] = status
                one.run(status)
    _warn_about_manager(find_home(directory) or directory)
    for line in describe_other_machines(statuses):
        _warn(line)
    if failed:
        repeat = format_command(options, "upgrade", "--cluster", failed[0] if len(failed) == 1 else "NAME")
        raise ControlError(f"not upgraded: {', '.join(failed)}. Correct the cause, and run `{repeat}`")
    return 0


def describe_other_machines(statuses: dict[str, StatusDocument]) -> list[str]:
    """Return a line for each other machine and release that differs from this one. `statuses` are by cluster."""
    clusters: dict[tuple[str, str], list[str]] = {}
    for name, status in statuses.items():
        if "machines" not in status:
            continue
        found = {(row["name"], row["release"]) for row in status["machines"]["list"]}
        found |= {
            (process.get("machine", ""), process["version"])
            for process in status.get("processes", ())
            if not process["name"].startswith(f"{ROUTER}.")  # a retired router stays for its last sessions
        }
        for machine, release in found:
            if machine != status["machines"]["own"] and release not in ("", __version__):
                clusters.setdefault((machine, release), []).append(name)
    return [
        f"{machine} still runs release {release} ({', '.join(names)}): install {__version__} there, and run `upgrade`"
        for (machine, release), names in sorted(clusters.items())
    ]


def _warn_about_manager(home: DataDir) -> None:
    if others := _list_other_releases(home, [MANAGER]):
        _warn(
            f"the manager was not upgraded: {others[0]}. It restarts with the configuration file's cluster;"
            " if `aurora-mysql api` runs it, restart that command"
        )


def _warn(message: str) -> None:
    print(f"aurora-mysql: note: {message}", file=sys.stderr)


@dataclass(frozen=True, slots=True)
class _ClusterUpgrade:
    """The upgrade of this machine's part of one cluster. `is_selected` means that the user has named the cluster."""

    cluster: InstalledCluster
    ask: CallSupervisor
    options: argparse.Namespace
    is_selected: bool

    def check(self, deadline_s: float) -> StatusDocument | None:
        """Wait until the cluster can be upgraded, and return its status, or None if it is skipped.

        Raises:
            AuroraError, OSError: it can't be upgraded. Nothing has changed.
        """
        cluster, is_waiting = self.cluster, False
        while True:
            # A stopped cluster's storage service runs only while a backup reads it.
            is_running = cluster.is_local and bool(set(list_processes(cluster.directory)) - {STORAGE, MANAGER})
            if not (is_running or cluster.is_home or self.is_selected):
                reason = "it is not running here" if cluster.is_local else "this machine has no part of it"
                _warn(f"skipped {cluster.name}, because {reason}; it starts with the installed release")
                return None
            try:
                return self._fetch_healthy_status()
            except ControlError as error:
                if not is_running or time.monotonic() > deadline_s:
                    raise
                if not is_waiting:
                    _warn(f"waiting for {cluster.name}: {error}")
                is_waiting = True
            time.sleep(_HEALTH_POLL_S)

    def run(self, status: StatusDocument) -> None:
        """Replace the cluster's processes. Raises AuroraError or OSError."""
        directory = self.cluster.directory
        with lock_file(directory.upgrade_lock_path, "another `aurora-mysql upgrade` is upgrading this cluster"):
            if _get_pause_state(status) == "paused":
                # Its one process starts all others from the installed release. The cluster then pauses again by itself.
                self._check_releases(self._wait_for_plan())
                self._print("resumed with the installed release")
                return
            if _get_pause_state(status) != "active":
                self._wait_for_plan()
            directory.keep_supervisor_registered()
            self._call(SupervisorRpc.upgrade(prefix=sys.prefix))
            names = self._wait_for_plan()
            # The supervisor starts the others from its own installation, so restarting them would only disturb clients.
            if _list_other_releases(directory, ["supervisor"]):
                self._check_releases(names)
            self._print("supervisor restarted")
            for name in names:
                self._call(SupervisorRpc.renew(name=name), _BUILD_TIMEOUT_S)
                self._print(f"{name} restarted")
            self._check_releases(names)

    def _fetch_healthy_status(self) -> StatusDocument:
        status = self._call(SupervisorRpc.status(), _STATUS_TIMEOUT_S)
        check_reported_machines(status)
        if _get_pause_state(status) == "active" and (problems := list_health_problems(status)):
            raise ControlError(f"{', '.join(problems)}: a rolling upgrade requires a healthy cluster")
        return status

    def _wait_for_plan(self) -> list[str]:
        """Return the processes to restart, once the supervisor is ready. The request resumes a paused cluster."""
        began_s = seen_s = time.monotonic()
        while True:
            time.sleep(_POLL_S)
            try:
                return self._call(SupervisorRpc.upgrade_plan())
            except ControlError as error:
                now_s = time.monotonic()
                if self.cluster.directory.find_process("supervisor") is not None:
                    seen_s = now_s
                # systemd or the manager replaces a supervisor that has exited.
                if now_s - began_s > RESTART_TIMEOUT_S or now_s - seen_s > SETTLE_TIMEOUT_S:
                    message = "the new supervisor did not start (see its log); running instances are still serving"
                    raise ControlError(f"{message}: {error}") from None

    def _call[R](self, request: Request[R], timeout_s: float = _REQUEST_TIMEOUT_S) -> R:
        options = self.options
        if not (self.cluster.is_home or self.is_selected):
            # The manager writes this cluster's configuration file.
            options = argparse.Namespace(**{**vars(options), "data_dir": self.cluster.directory.root, "config": None})
        return self.ask(options, request, timeout_s=timeout_s)

    def _print(self, line: str) -> None:
        print(line if self.cluster.is_home or self.is_selected else f"{self.cluster.name}: {line}", flush=True)

    def _check_releases(self, names: Sequence[str]) -> None:
        if others := _list_other_releases(self.cluster.directory, ["supervisor", *names]):
            raise ControlError(
                f"the upgrade has failed: these processes don't run this command's release, {__version__}:"
                f" {', '.join(others)}. They start from another installation, which the PYTHONPATH or the working"
                " directory of the cluster's start may have selected. Install the new release there and repeat the"
                " upgrade, or stop the cluster and start it with this command"
            )


def _get_pause_state(status: StatusDocument) -> str:
    return status[AUTO_PAUSE]["state"] if AUTO_PAUSE in status else "active"


def _list_other_releases(directory: DataDir, names: Sequence[str]) -> list[str]:
    """Describe the running processes among `names` whose release is not this command's."""
    versions = {name: get_version(process) for name in names if (process := directory.find_process(name))}
    return [f"{name} ({version})" for name, version in versions.items() if version != __version__]

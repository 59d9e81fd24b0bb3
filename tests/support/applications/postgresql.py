"""Run applications on the PostgreSQL endpoint and on PostgreSQL, and measure the servers' CPU time in each phase.

The applications run live, because their drivers' requests depend on the object ids of each server.
"""

from __future__ import annotations

import shutil
import socket
import socketserver
import tempfile
import threading
import time
from collections.abc import Collection
from contextlib import closing
from pathlib import Path

from tests.support.applications.capture import APPLICATIONS, Application, install_application, run_workload
from tests.support.applications.phases import assign_rounds
from tests.support.applications.protocol import OK, Channel
from tests.support.applications.report import Usage
from tests.support.applications.servers import ClusterTarget, PostgresqlTarget, read_total_cpu_s
from tests.support.postgresql import Server, run_endpoint, run_reference

#: The workloads that can use PostgreSQL, with the packages of their drivers.
DRIVERS = {"airflow": ("psycopg2-binary", "asyncpg"), "gitea": ()}
MEASURED_PHASES = ("install", "first", "steady")
_IDLE_S = 5


class _RoundMarks(socketserver.TCPServer):
    """Takes the place of the recording proxy for a workload's marks, and reads the server's clock at each round."""

    def __init__(self, target: ClusterTarget | PostgresqlTarget) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self._target = target
        self.readings = [self.read()]

    def read(self) -> Usage:
        return Usage(read_total_cpu_s(self._target), time.monotonic())

    def finish_request(self, request: socket.socket, client_address: object) -> None:
        with closing(Channel(request)) as client:
            client.send(OK)
            if client.read() == b"round":
                self.readings.append(self.read())
            client.send(OK)


def _measure(
    application: Application,
    directory: Path,
    server: Server,
    target: ClusterTarget | PostgresqlTarget,
    warm_up_share: float,
) -> dict[str, float]:
    """Return the CPU seconds of each phase, without what the server would have used while idle."""
    shutil.rmtree(directory / "site", ignore_errors=True)
    url = server.dsn(server.create_database())
    with _RoundMarks(target) as marks:
        threading.Thread(target=marks.serve_forever, args=[0.05], daemon=True).start()
        try:
            run_workload(application, directory, marks.server_address[1], url)
        finally:
            marks.shutdown()
        time.sleep(_IDLE_S)  # Background work ends.
        before = marks.read()
        time.sleep(_IDLE_S)
        idle = marks.read().subtract(before)
    rounds = {"install": range(-1, 0), **assign_rounds(application.round_count, (), warm_up_share)}
    usages = {
        phase: marks.readings[own.stop + 1].subtract(marks.readings[own.start + 1]) for phase, own in rounds.items()
    }
    return {phase: usage.cpu_s - usage.elapsed_s * idle.cpu_s / idle.elapsed_s for phase, usage in usages.items()}


def compare_with_postgresql(name: str, phases: Collection[str], warm_up_share: float) -> list[str]:
    """Return a line for each phase of one application."""
    application = APPLICATIONS[name]._replace(pypi=(*APPLICATIONS[name].pypi, *DRIVERS[name]))
    with tempfile.TemporaryDirectory() as site, tempfile.TemporaryDirectory() as data:
        install_application(application, Path(site))
        with run_endpoint(Path(data)) as endpoint:
            ours = _measure(application, Path(site), endpoint, ClusterTarget(endpoint.cluster), warm_up_share)
        with run_reference(fsync="on") as reference:
            theirs = _measure(application, Path(site), reference, PostgresqlTarget(reference.pid), warm_up_share)
    return [
        f"{name:10} {phase:8} {theirs[phase] / ours[phase]:6.2f} {ours[phase]:9.3f} {theirs[phase]:10.3f}"
        for phase in MEASURED_PHASES
        if phase in phases
    ]

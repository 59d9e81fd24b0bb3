"""Find a cluster's instances on all machines, and open a client session on each, for `verify`.

The sessions enter at the port for proxied clients, directly or through the gateway. Another machine's instance may
listen only on that machine's loopback address, and the cluster endpoints don't lead to a chosen instance.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import threading
import time
from collections.abc import Generator, Iterator
from dataclasses import dataclass, field
from typing import Any

import pymysql

from aurora_mysql.cluster.fleet.tunnels import TunnelHeader, encode_line
from aurora_mysql.cluster.process.instance_report import InstanceReport
from aurora_mysql.cluster.process.instance_rpc import InstanceRpc
from aurora_mysql.cluster.process.methods import Request
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError
from aurora_mysql.cluster.process.status import try_call_process
from aurora_mysql.cluster.process.status_document import StatusDocument
from aurora_mysql.cluster.process.supervisor_rpc import AutoPauseRpc, SupervisorRpc
from aurora_mysql.cluster.state.auto_pause import AUTO_PAUSE, PAUSED
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.network.node_directory import NodeDirectory

_LOGIN_TIMEOUT_S, _REQUEST_TIMEOUT_S, _STATUS_TIMEOUT_S, _RESUME_TIMEOUT_S = 10.0, 5.0, 30.0, 60.0
_POLL_S = 0.1

#: The driver chooses the type of each value.
Row = tuple[Any, ...]


class InstanceError(ControlError):
    """One instance can't be used. The message is the reason, and `errno` is MySQL's error number, or 0."""

    def __init__(self, instance: str, reason: str, errno: int = 0) -> None:
        super().__init__(reason)
        self.instance, self.errno = instance, errno


@dataclass(frozen=True, slots=True)
class Instance:
    """An instance. `machine` is empty if it runs on this one."""

    directory: DataDir
    id: str
    machine: str = ""

    def fetch_report(self) -> InstanceReport:
        """Raises InstanceError."""
        try:
            if self.machine:
                return _call(self.directory, "supervisor", SupervisorRpc.instance_status(id=self.id))
            return _call(self.directory, self.id, InstanceRpc.status())
        except ControlError as error:
            is_old = str(error).startswith("unknown request")
            reason = "a supervisor still runs an earlier release" if is_old else f"it does not answer ({error})"
            raise InstanceError(self.id, reason) from None


@dataclass(slots=True)
class Members:
    """The instances that serve clients, and by instance or machine the reason why the others are left out."""

    writer: str = ""
    serving: list[Instance] = field(default_factory=list)
    skipped: dict[str, str] = field(default_factory=dict)


@contextlib.contextmanager
def keep_active(directory: DataDir) -> Iterator[StatusDocument | None]:
    """Resume a paused cluster, and yield its status. It doesn't pause in the block, which must open the sessions.

    A pause lends only the clients' listeners, so it could begin between the status and a login.
    """
    if (status := _fetch_status(directory)) is None or AUTO_PAUSE not in status:
        yield status
        return
    began_s, deadline_s = time.time(), time.monotonic() + _RESUME_TIMEOUT_S
    _delay_pause(directory, 3 * _RESUME_TIMEOUT_S)
    try:
        while (status := _fetch_status(directory)) and _is_resuming(status, began_s) and time.monotonic() < deadline_s:
            time.sleep(_POLL_S)
        yield status
    finally:
        _delay_pause(directory, 0)


def find_members(directory: DataDir, status: StatusDocument | None) -> Members:
    """Find the cluster's instances. Raises ControlError if no writer can be used."""
    state, members = directory.load(), Members()
    instances = [Instance(directory, spec.id) for spec in state.members]
    if status is not None and "machines" in status:
        machines = status["machines"]
        # A machine without a supervisor may have instances of which this one has never heard.
        silent = {row["name"]: row["state"] for row in machines["list"] if row["state"] not in ("ok", "no storage")}
        members.skipped = {name: f'the machine\'s state is "{text}"' for name, text in silent.items()}
        for item in status["instances"]:
            if item["machine"] in silent:
                members.skipped[item["id"]] = f"{item['machine']} does not answer"
            elif item["machine"] != machines["own"]:
                instances.append(Instance(directory, item["id"], item["machine"]))
    elif state.machine:
        others = [machine.name for machine in NodeDirectory(directory.root).roster.machines]
        members.skipped = {name: "no supervisor answers on this machine" for name in others if name != state.machine}
    epoch = -1
    for instance in instances:
        try:
            report = instance.fetch_report()
        except InstanceError as error:
            members.skipped[instance.id] = str(error)
            continue
        if not report.get("passed_port"):
            members.skipped[instance.id] = f"it is {report['state']}"
            continue
        members.serving.append(instance)
        if report["role"] == "writer" and report["epoch"] > epoch:
            members.writer, epoch = instance.id, report["epoch"]
    if not members.writer:
        reasons = "".join(f"; {name}: {reason}" for name, reason in members.skipped.items())
        raise ControlError(f"no writer is reachable (see `aurora-mysql status`){reasons}")
    return members


def _fetch_status(directory: DataDir) -> StatusDocument | None:
    request = SupervisorRpc.status(is_routine=True)
    return asyncio.run(try_call_process(directory, "supervisor", request, _STATUS_TIMEOUT_S))


def _is_resuming(status: StatusDocument, since_s: float) -> bool:
    states = {item["state"] for item in status["instances"]}
    has_resumed = AUTO_PAUSE in status and status[AUTO_PAUSE]["resumed_s"] >= since_s
    return PAUSED in states or (has_resumed and states != {"available"})


def _delay_pause(directory: DataDir, duration_s: float) -> None:
    """Release 0.6 doesn't know the request, but resumes for it."""
    request = AutoPauseRpc.delay_pause(duration_s=duration_s)
    asyncio.run(try_call_process(directory, "supervisor", request, _RESUME_TIMEOUT_S))


def _call[R](directory: DataDir, process: str, request: Request[R]) -> R:
    async def call() -> R:
        if not (port := directory.find_control_port(process)):
            raise ControlError("it is not running")
        with contextlib.closing(await ControlClient.connect(port, directory.token())) as client:
            return await client.call(request, timeout_s=_REQUEST_TIMEOUT_S)

    return asyncio.run(call())


class InstanceSession:
    """A client session on one instance. The constructor and the methods raise InstanceError."""

    def __init__(self, instance: Instance, user: str, password: str, settings: str) -> None:
        self.instance = instance
        self._connection = pymysql.Connection(
            host=instance.id, user=user, password=password, autocommit=True, init_command=settings, defer_connect=True
        )
        with self._convert_errors():
            self._socket = _open_socket(instance)
        try:
            with self.limit_time(_LOGIN_TIMEOUT_S), self._convert_errors():
                self._connection.connect(self._socket.dup())
        except InstanceError:
            self._socket.close()
            raise

    @property
    def is_open(self) -> bool:
        return self._connection.open

    def execute(self, sql: str) -> None:
        with self._convert_errors():
            self._connection.query(sql)

    def stream_rows(self, sql: str) -> Generator[Row]:
        with self._convert_errors(), self._connection.cursor(pymysql.cursors.SSCursor) as cursor:
            cursor.execute(sql)
            yield from cursor

    @contextlib.contextmanager
    def limit_time(self, timeout_s: float) -> Iterator[None]:
        """End the session if the block takes longer. A scan may take any time, so the socket has no timeout."""
        timer = threading.Timer(timeout_s, self._shut_down)
        timer.start()
        try:
            yield
        finally:
            timer.cancel()

    def close(self) -> None:
        if self.is_open:
            self._connection.close()
        self._socket.close()

    def _shut_down(self) -> None:
        with contextlib.suppress(OSError):  # the session has ended meanwhile
            self._socket.shutdown(socket.SHUT_RDWR)

    @contextlib.contextmanager
    def _convert_errors(self) -> Iterator[None]:
        try:
            yield
        except pymysql.MySQLError as error:
            errno = error.args[0] if isinstance(error.args[0], int) else 0
            raise InstanceError(self.instance.id, f"its session has failed: {error}", errno) from error
        except (ControlError, OSError) as error:
            raise InstanceError(self.instance.id, f"it can't be reached: {error}") from error


def _open_socket(instance: Instance) -> socket.socket:
    directory = instance.directory
    header: TunnelHeader = {"token": directory.token(), "to": "reader", "client": "127.0.0.1", "own": True}
    if instance.machine:
        header |= {"machine": instance.machine, "instance": instance.id}
        port = _call(directory, "supervisor", SupervisorRpc.link_port())
    else:
        port = instance.fetch_report().get("passed_port", 0)
    if not port:
        raise ControlError("it accepts no clients yet")
    connection = socket.create_connection(("127.0.0.1", port), _LOGIN_TIMEOUT_S)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.sendall(encode_line(header))
    return connection

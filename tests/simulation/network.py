"""A network between three simulated machines, each of which runs the production storage service over its drives.

Each request runs as a thread of the service. It may be lost, be executed without a reply, or arrive long after
its sender has timed out and sent others. Each connection preserves order, like TCP.
"""

from __future__ import annotations

import struct
from collections import deque
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from aurora_mysql.core._native import AppendPipeline
from aurora_mysql.storage.quorum.layout import CopyLayout
from aurora_mysql.storage.remote import wire
from aurora_mysql.storage.remote.copy_service import CopyService
from aurora_mysql.storage.remote.locator import Locator
from aurora_mysql.storage.remote.methods import JournalSettings, StorageRpc
from aurora_mysql.storage.remote.service import StorageHandler
from tests.simulation.drives import Drives
from tests.simulation.kernel import Actor, Kernel, Process, SimLock, SimRuntime
from tests.simulation.log_driver import SimLog
from tests.simulation.service_disk import ServiceDisk

MACHINES = ("az-a", "az-b", "az-c")
#: The machine of a process that has no local copy.
NOWHERE = "nowhere"
_ROOT = Path("/sim")
#: The maximum time to detect an unresponsive machine.
_SILENCE_S = 0.02


class Network:
    """The network's state. `cuts` holds the (from, to) directions that drop all traffic."""

    def __init__(self, kernel: Kernel, drives: Drives) -> None:
        self.kernel, self.drives = kernel, drives
        self.cuts: set[tuple[str, str]] = set()
        self.delays_s: dict[str, float] = {}
        self.break_rate = 0.0
        self.next_home = ""
        self.services: dict[str, tuple[Process, CopyService]] = {}
        self._homes: dict[Process, str] = {}

    @property
    def is_healthy(self) -> bool:
        return not (self.cuts or self.delays_s or self.break_rate)

    def heal(self) -> None:
        self.cuts.clear()
        self.delays_s.clear()
        self.break_rate = 0.0

    def start(self) -> None:
        for machine in MACHINES:
            self.restart(machine)

    def restart(self, machine: str) -> None:
        if machine in self.services:
            self.kernel.kill(self.services[machine][0])
        process = self.kernel.process(f"service-{machine}")
        self.services[machine] = process, CopyService(_ROOT, ServiceDisk(self.drives, process), SimRuntime(process))

    def home_of(self, process: Process) -> str:
        if process not in self._homes:
            self._homes[process] = self.next_home or self.kernel.random.choice((*MACHINES, NOWHERE))
            self.next_home = ""
        return self._homes[process]

    def reach(self, process: Process) -> SimReach:
        return SimReach(self, process)


class SimReach(Locator):
    def __init__(self, network: Network, process: Process) -> None:
        super().__init__(_ROOT)
        self._network, self._process = network, process

    def is_local(self, place: CopyLayout) -> bool:
        return place.machine == self._network.home_of(self._process)

    def link(self, machine: str) -> SimLink:
        return SimLink(self._network, self._process, machine)


class SimLink(NamedTuple):
    network: Network
    process: Process
    machine: str

    def exchange(self, request: bytes, timeout_s: float | None = None) -> bytes:
        return self.connect().exchange(request)

    def connect(self) -> SimLine:
        return SimLine(*self)

    def open_stream(self, log: SimLog, settings: JournalSettings) -> wire.AppendStream:
        stream = SimStream(*self)
        wire.call_remote(stream, StorageRpc.stream(settings))
        return wire.AppendStream(stream.start(log), stream)


class SimLine:
    def __init__(self, network: Network, process: Process, machine: str) -> None:
        self._network, self._process, self._machine = network, process, machine
        self._service, self._copies = network.services[machine]
        self._conversation = StorageHandler(_ROOT, self._copies)
        self._answers: deque[bytes] = deque()
        self._waiting: deque[Actor] = deque()
        self._last: Actor | None = None
        self._is_broken = False

    def exchange(self, request: bytes, timeout_s: float | None = None) -> bytes:
        self.send(request)
        return self.receive()

    def send(self, request: bytes) -> None:
        network, kernel, random = self._network, self._network.kernel, self._network.kernel.random
        home, machine = network.home_of(self._process), self._machine
        delay_s = 5e-5 + (network.delays_s.get(home, 0.0) + network.delays_s.get(machine, 0.0)) * (home != machine)
        breaks = random.random() < network.break_rate
        is_cut = (home != machine and (home, machine) in network.cuts) or self._is_drive_cut_off(request)
        before = self._last

        def serve() -> None:
            kernel.pause(random.random() * (random.choice((delay_s, 0.05, 0.3)) if breaks else delay_s))
            if before is not None:
                kernel.join(before)
            answer = self._handle(request)
            kernel.pause(random.random() * delay_s)
            self._is_broken |= home != machine and (machine, home) in network.cuts
            if not self._is_broken:
                self._answers.append(answer)
            self._wake()

        if self._is_broken or is_cut or not self._service.alive or (breaks and random.random() < 0.3):
            self._is_broken = True
        else:
            self._last, self._is_broken = kernel.spawn(self._service, serve), breaks

    def receive(self) -> bytes:
        kernel = self._network.kernel
        while not (self._answers or self._is_broken) and self._service.alive:
            kernel.block(self._waiting, 0.5)
        if self._answers:
            return self._answers.popleft()
        kernel.pause(_SILENCE_S * kernel.random.random() * kernel.random.choice((0.01, 1.0)))
        raise wire.UnreachableError(f"{self._machine} does not answer")

    def delivered_bytes(self) -> int:
        return 0

    def _handle(self, request: bytes) -> bytes:
        return self._conversation.handle(request)

    def _wake(self) -> None:
        if self._waiting:
            self._network.kernel.wake(self._waiting.popleft())

    def _is_drive_cut_off(self, request: bytes) -> bool:
        """Return True if the request targets a drive that this process cannot reach."""
        cut_off = [drive for drive in self._network.drives.all if self._process in drive.cut_off]
        return any(drive.layout.path in self._list_paths(request) for drive in cut_off)

    def _list_paths(self, request: bytes) -> list[Path]:
        verb, arguments = wire.unpack(request)
        return [_ROOT / arguments[0][2]] if verb == "copy" else []

    def close(self) -> None:
        """Do nothing, since the connection holds no resources."""


class SimStream(SimLine):
    """Connects the core's pipeline to the core's appender, in place of remote/link.rs and remote/service.rs."""

    def start(self, log: SimLog) -> AppendPipeline:
        self._log = log
        self._kernel = self._network.kernel
        self._pipeline = AppendPipeline(log.native)
        self._service_thread = SimLock(self._kernel)
        self._has_timer = False
        self._is_closed = False
        log.after_call.append(self._send_requests)
        self._kernel.spawn(self._process, self._receive_responses)
        return self._pipeline

    def close(self) -> None:
        self._log.after_call.remove(self._send_requests)
        self._is_closed = True
        self._is_broken = True
        self._wake()
        if self._service.alive and self._kernel.random.random() < 0.7:  # or the service never learns of it
            self._kernel.spawn(self._service, self._end_service)

    def _send_requests(self) -> None:
        while (request := self._pipeline.take_request()) is not None:
            self.send(request)
        if self._is_broken or not self._service.alive:
            self._wake()

    def _receive_responses(self) -> None:
        try:
            while True:
                self._log.call(self._pipeline.handle_response, self.receive())
        except wire.UnreachableError as error:
            self._is_broken = True
            while not self._is_closed:
                self._log.call(self._pipeline.fail, str(error))
                self._kernel.block(self._waiting)

    def _list_paths(self, request: bytes) -> list[Path]:
        if self._conversation.appender is None:
            return []
        (count,) = struct.unpack_from("<20xQ", request)
        appenders = map(self._copies.find_appender, struct.unpack_from(f"<28x{count}Q", request))
        return [appender.copy.path for appender in appenders if appender is not None]

    def _handle(self, request: bytes) -> bytes:
        if (appender := self._conversation.appender) is None:
            return super()._handle(request)
        with self._service_thread:
            while True:
                with self._lock_copies():
                    appender.native.sync_if_due(self._kernel.now_s)
                    result = appender.native.append(request, self._kernel.now_s)
                if isinstance(result, bytes):
                    break
                appender.prepare(*result)
            if not self._has_timer:
                self._has_timer = True
                self._kernel.spawn(self._service, self._sync_when_due)
        return result

    def _sync_when_due(self) -> None:
        while True:
            with self._service_thread, self._lock_copies():
                remaining_s = self._conversation.appender.native.sync_if_due(self._kernel.now_s)
                if remaining_s is None:
                    self._has_timer = False
                    return
            self._kernel.pause(remaining_s + 1e-6)

    def _end_service(self) -> None:
        self._kernel.join(self._last)
        with self._service_thread:
            self._conversation.close()

    @contextmanager
    def _lock_copies(self) -> Iterator[None]:
        """Keep other greenlets from the copies' native locks, which would block the whole simulation."""
        with ExitStack() as locks:
            for appender in sorted(self._conversation.appender.copies.values(), key=lambda one: one.copy.id):
                locks.enter_context(appender.lock)
            yield
            self._kernel.pause(0.0)  # raises ProcessDied again, which the core has taken for a disk's error

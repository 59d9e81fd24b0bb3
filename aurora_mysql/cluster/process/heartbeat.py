"""Heartbeats from the instances to the supervisor: one UDP datagram every 100 ms.

A dedicated thread sends them, so that a stalled event loop does not look like a dead process. Each datagram has the
time since the loop last ran, and the supervisor treats the two cases differently. The same thread samples what a
stalled loop is running (stall_detector.py). An idle instance's loop sends them itself (instance/ticker.py).
"""

from __future__ import annotations

import asyncio
import json
import logging
import socket
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING

from aurora_mysql.cluster.process.instance_report import Heartbeat, InstanceReport

if TYPE_CHECKING:
    from aurora_mysql.cluster.process.stall_detector import StallDetector

log = logging.getLogger(__name__)

INTERVAL_S = 0.1
#: While the loop sends the heartbeats, the thread checks at least this often that it still does.
_MAX_IDLE_WAIT_S = 1.0


class HeartbeatSender:
    """Sends `report()`, the instance's identity and the event loop's state until stopped.

    `silence_s` is how long the supervisor tolerates a running process without heartbeats.
    """

    def __init__(
        self,
        instance_id: str,
        token: str,
        report: Callable[[], InstanceReport],
        stall_detector: StallDetector,
        silence_s: float,
    ) -> None:
        self._instance_id = instance_id
        self._token = token
        self._report = report
        self._port = 0
        self._stall_detector = stall_detector
        self._idle_wait_s = min(silence_s / 3, _MAX_IDLE_WAIT_S)
        self._is_idle = False
        self._is_stopped = False
        self._wakeup = threading.Event()
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self._socket.bind(("127.0.0.1", 0))  # the first datagram would bind it to all addresses
        self._thread = threading.Thread(target=self._run, name="heartbeat", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def set_target(self, port: int) -> None:
        """Send future heartbeats to this port."""
        self._port = port

    def stop(self) -> None:
        self._is_stopped = True
        self._wakeup.set()

    def set_idle(self, is_idle: bool) -> None:
        """Say whether the event loop calls :meth:`send` regularly. If it stalls, the thread takes over anyway."""
        was_idle = self._is_idle
        self._is_idle = is_idle
        if was_idle and not is_idle:
            self._wakeup.set()

    def send(self, loop_age_s: float = 0.0, loop_activity: str = "") -> None:
        if not self._port:
            return
        heartbeat: Heartbeat = {
            "id": self._instance_id,
            "token": self._token,
            "loop_age_s": loop_age_s,
            "loop_is_at": loop_activity,
            **self._report(),
        }
        try:
            self._socket.sendto(json.dumps(heartbeat).encode(), ("127.0.0.1", self._port))
        except OSError as error:
            log.debug("heartbeat not sent: %s", error)

    def _run(self) -> None:
        with self._socket:
            while not self._is_stopped:
                loop_age_s, loop_activity = self._stall_detector.sample()
                is_needed = bool(loop_activity) or not self._is_idle
                if is_needed:
                    self.send(loop_age_s, loop_activity)
                if self._wakeup.wait(INTERVAL_S if is_needed else self._idle_wait_s):
                    self._wakeup.clear()


class HeartbeatReceiver(asyncio.DatagramProtocol):
    """Passes authenticated heartbeats to a callback."""

    def __init__(self, token: str, on_heartbeat: Callable[[Heartbeat], None]) -> None:
        self._token = token
        self._on_heartbeat = on_heartbeat

    @classmethod
    async def listen(
        cls, token: str, on_heartbeat: Callable[[Heartbeat], None]
    ) -> tuple[asyncio.DatagramTransport, int]:
        """Listen on a free loopback port. Return the transport and the port."""
        loop = asyncio.get_running_loop()
        transport, _ = await loop.create_datagram_endpoint(
            lambda: cls(token, on_heartbeat), local_addr=("127.0.0.1", 0)
        )
        return transport, transport.get_extra_info("sockname")[1]

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        try:
            heartbeat: Heartbeat = json.loads(data)
        except ValueError:
            return
        if isinstance(heartbeat, dict) and heartbeat.pop("token", None) == self._token:
            self._on_heartbeat(heartbeat)

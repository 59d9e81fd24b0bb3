"""Heartbeats from the instances to the supervisor: one UDP datagram every 100 ms.

A dedicated thread sends them, so that a stalled event loop does not look like a dead process. Each datagram has the
time since the loop last ran, and the supervisor treats the two cases differently. The same thread samples what a
stalled loop is running (stall_detector.py).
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


class HeartbeatSender:
    """Sends `report()`, the instance's identity and the event loop's state until stopped."""

    def __init__(
        self, instance_id: str, token: str, report: Callable[[], InstanceReport], stall_detector: StallDetector
    ) -> None:
        self._instance_id = instance_id
        self._token = token
        self._report = report
        self._port = 0
        self._stall_detector = stall_detector
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, name="heartbeat", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def set_target(self, port: int) -> None:
        """Send future heartbeats to this port."""
        self._port = port

    def stop(self) -> None:
        self._stop.set()

    def _run(self) -> None:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
            sock.setblocking(False)
            while not self._stop.wait(INTERVAL_S):
                loop_age_s, loop_activity = self._stall_detector.sample()
                if not self._port:
                    continue
                heartbeat: Heartbeat = {
                    "id": self._instance_id,
                    "token": self._token,
                    "loop_age_s": loop_age_s,
                    "loop_is_at": loop_activity,
                    **self._report(),
                }
                try:
                    sock.sendto(json.dumps(heartbeat).encode(), ("127.0.0.1", self._port))
                except OSError as error:
                    log.debug("heartbeat not sent: %s", error)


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

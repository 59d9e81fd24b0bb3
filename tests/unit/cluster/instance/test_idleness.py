"""An idle instance checks less often, and still notices work and stalls."""

from __future__ import annotations

import asyncio
import json
import socket

from aurora_mysql.cluster.instance.idleness import Idleness
from aurora_mysql.cluster.process.heartbeat import HeartbeatSender
from aurora_mysql.cluster.process.stall_detector import StallDetector


def test_work_ends_an_idle_sleep() -> None:
    async def main() -> None:
        idleness = Idleness(0.0)
        idleness.update(1.0, cpu_s=0.01)
        assert not idleness.is_idle
        idleness.update(3.0, cpu_s=0.03)
        assert idleness.is_idle
        asyncio.get_running_loop().call_soon(idleness.update, 3.1, 0.1)
        async with asyncio.timeout(20):
            await idleness.sleep(1e9, 1e9)
        assert not idleness.is_idle

    asyncio.run(main())


def test_a_longer_tick_is_no_stall() -> None:
    detector = StallDetector()
    detector.tick(3600)
    assert detector.sample() == (0.0, "")


def test_the_thread_sends_heartbeats_when_an_idle_loop_stalls() -> None:
    sender = HeartbeatSender("a", "token", dict, StallDetector(), silence_s=0.3)
    with socket.socket(type=socket.SOCK_DGRAM) as supervisor:
        supervisor.bind(("127.0.0.1", 0))
        supervisor.settimeout(20)
        sender.set_target(supervisor.getsockname()[1])
        sender.set_idle(True)
        sender.start()
        try:
            assert json.loads(supervisor.recv(4096))["loop_is_at"]
            assert sender._socket.getsockname()[0] == "127.0.0.1"
        finally:
            sender.stop()

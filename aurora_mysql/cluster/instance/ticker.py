"""The periodic tick of an instance's event loop.

While the instance works, the loop ticks every 50 ms, and a thread samples it and sends the heartbeats. An idle instance
ticks less often, and sends a heartbeat from each tick, so that the thread can sleep.
"""

from __future__ import annotations

import asyncio
import time

from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.cluster.instance.multi_node import MultiNodeState
from aurora_mysql.cluster.instance.role_changes import WRITER_CHECK_INTERVAL_S, RoleChanges
from aurora_mysql.cluster.process.heartbeat import INTERVAL_S, HeartbeatSender
from aurora_mysql.cluster.process.stall_detector import TICK_S
from aurora_mysql.util.timers import compute_aligned_delay_s

#: This is below WRITER_CHECK_INTERVAL_S, so that the writer's right to serve doesn't lapse between two ticks.
_IDLE_TICK_S = 0.125


class Ticker:
    """Belongs to the event loop."""

    def __init__(
        self, instance: InstanceContext, roles: RoleChanges, multi_node: MultiNodeState, heartbeat: HeartbeatSender
    ) -> None:
        self._instance = instance
        self._roles = roles
        self._multi_node = multi_node
        self._heartbeat = heartbeat
        self._timer: asyncio.TimerHandle | None = None
        # The hang timeout counts from the last heartbeat, and must not end before the writer's right to serve.
        has_margin = instance.config.hang_timeout_s >= WRITER_CHECK_INTERVAL_S + _IDLE_TICK_S
        self._idle_tick_s = _IDLE_TICK_S if has_margin else INTERVAL_S

    def start(self) -> None:
        self._tick()

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None

    def prepare_for_command(self) -> None:
        """Confirm the role after a pause or while idle, and watch the loop closely, since the command may stall it."""
        if self._instance.idleness.is_idle and self._timer is not None:
            self._instance.idleness.note_work(time.monotonic())
            self._timer.cancel()
            self._schedule()
        self._roles.confirm_writer_role()

    def _schedule(self) -> None:
        is_idle = self._instance.idleness.is_idle
        delay_s = compute_aligned_delay_s(self._idle_tick_s) if is_idle else TICK_S
        self._timer = asyncio.get_running_loop().call_later(delay_s, self._tick)
        self._instance.stall_detector.tick(delay_s)
        self._heartbeat.set_idle(is_idle)

    def _tick(self) -> None:
        instance = self._instance
        instance.idleness.update(time.monotonic(), time.process_time())
        self._schedule()
        if instance.idleness.is_idle:
            self._heartbeat.send()
        instance.garbage_collector.tick()
        self._multi_node.update_clock_offset()
        if instance.started_server is not None:
            self._roles.confirm_writer_role()

"""Control connections to the supervisors of the other machines."""

from __future__ import annotations

import asyncio
import logging
import math
import time
from collections.abc import Callable

from aurora_mysql.cluster.fleet.fleet_rpc import PeerRpc
from aurora_mysql.cluster.fleet.reports import Report
from aurora_mysql.cluster.fleet.tunnels import RefusedError, open_tunnel
from aurora_mysql.cluster.process.methods import R, Request
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError
from aurora_mysql.network.error_text import describe_error
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.roster import Machine, Roster

log = logging.getLogger(__name__)

_POLL_INTERVAL_S = 0.1


class Peer:
    """Polls one machine for its report until :meth:`close`.

    Args:
        on_report: called after each report, with the peer's roster if it sent one.
        silence_s: the response timeout.

    Attributes:
        last_report: the newest report, however old.
        error: why the peer is unreachable; empty while it responds.
    """

    def __init__(
        self,
        node_dir: NodeDirectory,
        machine: Machine,
        token: str,
        on_report: Callable[[Roster | None], None],
        silence_s: float,
    ) -> None:
        self._silence_s = silence_s
        self._node_dir, self._machine, self._token, self._on_report = node_dir, machine, token, on_report
        self._control: ControlClient | None = None
        self._last_seen_s = -math.inf
        self.last_report: Report | None = None
        self.error = "no contact yet"
        self._task = asyncio.create_task(self._run(), name=f"peer-{machine.name}")

    @property
    def report(self) -> Report | None:
        """The newest report, or None if it is older than the timeout."""
        return self.last_report if time.monotonic() - self._last_seen_s < self._silence_s else None

    async def call(self, request: Request[R], timeout_s: float = 10.0) -> R:
        """Send a request. Raises ControlError, without waiting for `timeout_s` if the peer becomes unreachable."""
        if self._control is None:
            raise ControlError(f"{self._machine.name} does not answer: {self.error}")
        return await self._control.call(request, timeout_s=timeout_s)

    def close(self) -> None:
        self._task.cancel()

    async def _run(self) -> None:
        while True:
            try:
                await self._poll()
            except (OSError, ControlError, ValueError, KeyError, TypeError) as error:
                if not self.error:
                    log.warning("%s does not answer: %s", self._machine.name, describe_error(error))
                self.error = describe_error(error)
                if isinstance(error, RefusedError) and "roster" in error.answer:
                    self._on_report(Roster.from_json(error.answer["roster"]))
            except Exception:
                log.exception("polling %s failed", self._machine.name)
            await asyncio.sleep(_POLL_INTERVAL_S)

    async def _poll(self) -> None:
        reader, writer = await open_tunnel(self._node_dir, self._machine, "supervisor", timeout_s=self._silence_s)
        writer.write(self._token.encode() + b"\n")
        control = self._control = ControlClient(reader, writer)
        try:
            while True:
                sent_s = time.monotonic()
                request = PeerRpc.report(version=self._node_dir.roster.version)
                answer = await control.call(request, timeout_s=self._silence_s)
                if self.error:
                    log.info("%s answers", self._machine.name)
                self.last_report, self._last_seen_s, self.error = Report.from_json(answer), sent_s, ""
                self._on_report(Roster.from_json(answer["roster"]) if "roster" in answer else None)
                await asyncio.sleep(_POLL_INTERVAL_S)
        finally:
            self._control = None
            if not writer.is_closing():
                writer.transport.abort()  # a graceful TLS close would wait for the peer
            control.close()

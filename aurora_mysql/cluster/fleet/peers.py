"""Control connections to the supervisors of the other machines."""

from __future__ import annotations

import asyncio
import logging
import math
import time
from collections.abc import Callable, Mapping

from aurora_mysql.cluster.fleet.fleet_rpc import PeerRpc
from aurora_mysql.cluster.fleet.report_feed import MAX_HOLD_S
from aurora_mysql.cluster.fleet.reports import Progress, Report, ReportDocument
from aurora_mysql.cluster.fleet.tunnels import Refusal, RefusedError, open_tunnel
from aurora_mysql.cluster.process.methods import Request
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError
from aurora_mysql.cluster.state.process_versions import PREVIOUS_RELEASE, is_too_old
from aurora_mysql.network.addresses import listen_address
from aurora_mysql.network.error_text import describe_error
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.region_map import RegionMap
from aurora_mysql.network.roster import Machine, Roster

log = logging.getLogger(__name__)

#: The pause before a new connection.
_RETRY_INTERVAL_S = 0.1
_LATE_S = MAX_HOLD_S + 0.1


class Peer:
    """Polls one machine for its report until :meth:`close`.

    Args:
        on_change: called when the report or `is_late` may have changed, with the peer's roster if it sent one.
        silence_s: the response timeout.

    Attributes:
        is_late: an answer is overdue, so the machine may be about to count as failed.
        error: why the peer is unreachable; empty while it responds.
    """

    def __init__(
        self,
        node_dir: NodeDirectory,
        machine: Machine,
        token: str,
        on_change: Callable[[Roster | None], None],
        silence_s: float,
    ) -> None:
        self._silence_s = silence_s
        self._node_dir, self._machine, self._token, self._on_change = node_dir, machine, token, on_change
        self._control: ControlClient | None = None
        self._last_seen_s = -math.inf
        self._last_report: Report | None = None
        #: The progress that has arrived since `_last_report` was last read.
        self._progress: Mapping[str, Progress] = {}
        self.on_regions: Callable[[RegionMap], None] = lambda _: None
        self.is_late = True
        self.error = "no contact yet"
        self._task = asyncio.create_task(self._run(), name=f"peer-{machine.name}")

    @property
    def last_report(self) -> Report | None:
        """The newest report, however old."""
        if self._last_report is not None and self._progress:
            self._last_report = self._last_report.with_progress(self._progress)
            self._progress = {}
        return self._last_report

    @property
    def report(self) -> Report | None:
        """The newest report, or None if it is older than the timeout."""
        return self.last_report if time.monotonic() - self._last_seen_s < self._silence_s else None

    async def call[R](self, request: Request[R], timeout_s: float = 10.0) -> R:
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
                self._mark_late()
                if isinstance(error, RefusedError):
                    self._note_membership(error.answer)
            except Exception:
                log.exception("polling %s failed", self._machine.name)
            await asyncio.sleep(_RETRY_INTERVAL_S)

    async def _poll(self) -> None:
        address = listen_address(self._node_dir.own_machine.address)
        reader, writer = await open_tunnel(
            self._node_dir, self._machine, "supervisor", timeout_s=self._silence_s, own_address=address
        )
        writer.write(self._token.encode() + b"\n")
        control = self._control = ControlClient(reader, writer)
        try:
            revision = None
            while True:
                revision = await self._fetch(control, revision)
        finally:
            self._control = None
            if not writer.is_closing():
                writer.transport.abort()  # a graceful TLS close would wait for the peer
            control.close()

    async def _fetch(self, control: ControlClient, revision: int | None) -> int:
        """Wait for the next answer, and return its revision."""
        version = self._node_dir.roster.version
        request = PeerRpc.report(version=version)
        if revision is not None:
            request = PeerRpc.report(version=version, revision=revision)
        sent_s = time.monotonic()
        timer = asyncio.get_running_loop().call_later(_LATE_S, self._mark_late)
        try:
            answer = await control.call(request, timeout_s=self._silence_s + MAX_HOLD_S)
        finally:
            timer.cancel()
        if is_too_old(answer.get("release", "")):
            raise ControlError(f"it runs a release before {PREVIOUS_RELEASE}: stop it, and start it with this release")
        self._record(answer, sent_s)
        return answer["revision"]

    def _record(self, answer: ReportDocument, sent_s: float) -> None:
        if self.error:
            log.info("%s answers", self._machine.name)
        has_changed = self.is_late or "roster" in answer or "progress" not in answer
        if "progress" not in answer:
            self._last_report = Report.from_json(answer)
        self._progress = answer.get("progress", {})
        # The time of arrival would make an answer look new that has waited in the network, or for this process.
        self._last_seen_s = min(sent_s + answer["held_s"], time.monotonic())
        self.error = ""
        self.is_late = time.monotonic() - self._last_seen_s > _LATE_S
        if has_changed or self.is_late:
            self._note_membership(answer)

    def _note_membership(self, answer: ReportDocument | Refusal) -> None:
        if "regions" in answer:  # first, because it tells a machine that has left the roster from a removed one
            self.on_regions(RegionMap.from_json(answer["regions"]))
        self._on_change(Roster.from_json(answer["roster"]) if "roster" in answer else None)

    def _mark_late(self) -> None:
        if not self.is_late:
            self.is_late = True
            self._on_change(None)

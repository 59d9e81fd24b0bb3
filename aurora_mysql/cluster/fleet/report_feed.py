"""Answer the other machines' long polls for this machine's report.

A change is sent at once, under a new revision. Otherwise all polls are answered together four times a second, which
shows that this supervisor is alive. LSNs and lags change with every commit, so they are sent with each answer, and
don't count as a change.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable

from aurora_mysql.cluster.fleet.reports import Progress, Report, ReportDocument
from aurora_mysql.util.lsn import ZERO_LSN
from aurora_mysql.util.timers import wait_aligned

log = logging.getLogger(__name__)

MAX_HOLD_S = 0.25


class ReportFeed:
    """Belongs to the supervisor's event loop. `on_change` is called for each new revision."""

    def __init__(self, build_report: Callable[[], Report], on_change: Callable[[], None]) -> None:
        self._build_report = build_report
        self._on_change = on_change
        self._revision = 0
        #: The report of that revision, without its progress.
        self._report: Report | None = None
        self._progress: dict[str, Progress] = {}
        self._due = asyncio.Event()
        self._published = asyncio.Event()

    def publish_soon(self) -> None:
        """Answer the waiting polls once the caller has yielded, so that they see all of its changes or none."""
        self._due.set()

    async def run(self) -> None:
        """Publish until cancelled."""
        while True:
            await wait_aligned(self._due, MAX_HOLD_S)
            try:
                self._refresh()
            except Exception:
                log.exception("failed to build this machine's report")
                continue
            self._published.set()
            self._published.clear()

    async def answer(self, known_revision: int | None) -> ReportDocument:
        """Return the whole report, or after a wait only the progress, if the caller has the current revision."""
        began_s = time.monotonic()
        if known_revision == self._revision:
            await self._published.wait()
        held_s = time.monotonic() - began_s
        document: ReportDocument = (
            {"progress": self._progress} if known_revision == self._revision else self._refresh().to_json()
        )
        return {**document, "revision": self._revision, "held_s": held_s}

    def _refresh(self) -> Report:
        report = self._build_report()
        self._progress = report.list_progress()
        rest = report.with_progress(dict.fromkeys(self._progress, (ZERO_LSN, ZERO_LSN, None)))
        if rest != self._report:
            self._report = rest
            self._revision += 1
            self._on_change()
        return report

"""Turn on new formats when the last process of an earlier release has gone (state/format_activation.py)."""

from __future__ import annotations

import logging
from collections.abc import Callable

from aurora_mysql.cluster.fleet.fleet import Fleet
from aurora_mysql.cluster.fleet.problem_log import ProblemLog
from aurora_mysql.cluster.members.group import InstanceGroup
from aurora_mysql.cluster.state.format_activation import advance_formats
from aurora_mysql.errors import StorageError
from aurora_mysql.util.formats import READABLE_FORMATS

log = logging.getLogger(__name__)

_INTERVAL_S = 0.25


class FormatMonitor:
    """The supervisor's event loop calls this while the cluster serves, so a failed start changes no format."""

    def __init__(self, group: InstanceGroup, get_fleet: Callable[[], Fleet | None]) -> None:
        self._group = group
        self._get_fleet = get_fleet
        self._problems = ProblemLog(log)
        self._due_s = 0.0

    def advance_if_due(self, now_s: float) -> None:
        if now_s >= self._due_s:
            self._due_s = now_s + _INTERVAL_S
            self.advance()

    def advance(self) -> None:
        if self._group.state.formats.active == READABLE_FORMATS:
            return
        fleet = self._get_fleet()
        others = [] if fleet is None else [*fleet.state.list_other_formats(), *fleet.regions.list_formats()]
        try:
            advance_formats(self._group.directory, self._group.state, others)
        except (OSError, StorageError) as error:
            self._problems.report("formats", logging.WARNING, "failed to turn on new formats: %s", error)

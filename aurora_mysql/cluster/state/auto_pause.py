"""The managed settings that make an idle cluster pause, and the `auto_pause` object of its status."""

from __future__ import annotations

from typing import Final, Literal, TypedDict

from aurora_mysql.cluster.state.managed_settings import SettingsName


class PauseSettings(TypedDict):
    """An idle cluster pauses after `delay_s`, unless there are `reasons` against it, which only the manager knows."""

    delay_s: float
    reasons: list[str]


#: These managed settings are absent unless auto-pause is on.
PAUSE_SETTINGS = SettingsName[PauseSettings]("auto_pause")
#: The key in the status.
AUTO_PAUSE: Final = "auto_pause"
#: The state of the instances and the router in the status of a cluster that is pausing, paused or resuming.
PAUSED = "paused"


class Activity(TypedDict):
    """This reports why one process can't pause. `opened` counts the connections since its start."""

    connections: int
    opened: int
    reasons: list[str]


class PauseStatus(TypedDict):
    """Times are Unix seconds, or 0 for never. `is_overdue` means that only `reasons` other than clients remain."""

    state: Literal["active", "pausing", "paused", "resuming"]
    delay_s: float | None
    reasons: list[str]
    is_overdue: bool
    paused_s: float
    resumed_s: float

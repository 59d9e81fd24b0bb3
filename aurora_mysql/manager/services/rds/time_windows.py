"""Parse backup windows and maintenance windows, and find their occurrences. All times are UTC."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

DAY_S = 86_400
BACKUP_WINDOW: Final = "PreferredBackupWindow"
MAINTENANCE_WINDOW: Final = "PreferredMaintenanceWindow"
DEFAULTS = {BACKUP_WINDOW: "03:00-03:30", MAINTENANCE_WINDOW: "sun:04:00-sun:04:30"}
#: Unix time began on a Thursday.
_DAYS = ("thu", "fri", "sat", "sun", "mon", "tue", "wed")
_TIME = re.compile(rf"(?:({'|'.join(_DAYS)}):)?([01]?[0-9]|2[0-3]):([0-5][0-9])")


@dataclass(frozen=True, slots=True)
class Window:
    """A window that opens `start_s` after each multiple of `period_s` in Unix time."""

    start_s: int
    length_s: int
    period_s: int

    def find_last_start_s(self, now_s: float) -> float:
        return (now_s - self.start_s) // self.period_s * self.period_s + self.start_s

    def is_open(self, now_s: float) -> bool:
        return now_s < self.find_last_start_s(now_s) + self.length_s


def try_parse_window(member: str, text: str) -> Window | None:
    """Return the window that `text` describes in the format of the attribute `member`, or None."""
    is_weekly, times_s = member == MAINTENANCE_WINDOW, []
    for part in text.strip().lower().split("-"):
        if (match := _TIME.fullmatch(part)) is None or bool(match[1]) != is_weekly:
            return None
        times_s.append(_DAYS.index(match[1] or _DAYS[0]) * DAY_S + int(match[2]) * 3600 + int(match[3]) * 60)
    if len(set(times_s)) != 2 or len(times_s) != 2:
        return None
    period_s = 7 * DAY_S if is_weekly else DAY_S
    return Window(times_s[0], (times_s[1] - times_s[0]) % period_s, period_s)


def parse_window(member: str, text: str) -> Window:
    """Return the window, or the default one if `text` is invalid. Earlier releases have stored any text."""
    return try_parse_window(member, text) or parse_window(member, DEFAULTS[member])

"""Delays the next load of a table after a failure."""

from __future__ import annotations

from dataclasses import dataclass

_FIRST_RETRY_S, _MAX_RETRY_S = 10.0, 3600.0


@dataclass(slots=True)
class RetryDelay:
    """Each failure delays the next attempt four times as long as the previous one did."""

    _retry_at_s: float = 0.0
    _delay_s: float = _FIRST_RETRY_S

    def is_suspended(self, now_s: float) -> bool:
        return now_s < self._retry_at_s

    def end_suspension(self) -> None:
        self._retry_at_s = 0.0

    def record_failure(self, now_s: float) -> None:
        self._retry_at_s = now_s + self._delay_s
        self._delay_s = min(4 * self._delay_s, _MAX_RETRY_S)

"""Name the phases of the benchmark, and divide a recording's rounds among them."""

from __future__ import annotations

from collections.abc import Collection

#: The phases in the order in which they run, with their titles.
PHASES = {
    "install": "Installation",
    "first": "First use",
    "steady": "Steady use at full speed",
    "light": "Steady use at a few requests a second",
    "create-table": "After an unrelated CREATE TABLE",
    "add-column": "After ADD COLUMN on a side table",
    "failover": "After a failover",
    "restart": "After a restart",
}
_FIRST_ROUNDS = 2
_LATER_ROUNDS = {"light": 2, "create-table": 1, "add-column": 1, "failover": 1, "restart": 1}


def assign_rounds(round_count: int, phases: Collection[str], warm_up_share: float) -> dict[str, range]:
    """Return the rounds of each step after the installation.

    A round needs the rows of all earlier rounds, so none is skipped. The steps up to steady use always run, and have
    the same rounds whichever `phases` are chosen.
    """
    spare = round_count - _FIRST_ROUNDS - sum(_LATER_ROUNDS.values())
    warm_up = min(int(spare * warm_up_share), spare - 1)
    counts = {"first": _FIRST_ROUNDS, "warm-up": warm_up, "steady": spare - warm_up}
    counts |= {phase: count for phase, count in _LATER_ROUNDS.items() if phase in phases}
    steps = {}
    start = 0
    for step, count in counts.items():
        steps[step] = range(start, start + count)
        start += count
    return steps

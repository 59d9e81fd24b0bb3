"""Count the outcomes of statements, and check them against the compatibility goal."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from enum import StrEnum

MIN_EQUAL_SHARE = 0.98
MAX_SILENT_SHARE = 0.005


class Outcome(StrEnum):
    EQUAL = "equal"
    LOST = "lost"
    INTERNAL = "internal"
    ROWS = "rows"
    CATALOG = "catalog"
    REFUSED = "refused"
    OTHER_ERROR = "errno"
    ACCEPTED_WITH_WARNING = "warned"
    ACCEPTED = "accepted"
    SKIPPED = "skipped"
    DIVERGED = "diverged"
    LOOPED = "looped"


@dataclass
class FileReport:
    """`script_error` says why the test was not read to its end."""

    name: str
    executor: str
    counts: Counter[Outcome] = field(default_factory=Counter)
    differences: list[dict[str, object]] = field(default_factory=list)
    script_error: str = ""


def count_compared(counts: Counter[Outcome]) -> int:
    return counts.total() - counts[Outcome.SKIPPED] - counts[Outcome.DIVERGED] - counts[Outcome.LOOPED]


def compute_shares(counts: Counter[Outcome]) -> tuple[float, float]:
    """Return the equal share, leaving out statements accepted with a warning, and the silently different share."""
    compared = count_compared(counts)
    return (
        counts[Outcome.EQUAL] / max(1, compared - counts[Outcome.ACCEPTED_WITH_WARNING]),
        (counts[Outcome.ROWS] + counts[Outcome.CATALOG]) / max(1, compared),
    )


def list_failures(counts: Counter[Outcome]) -> list[str]:
    equal, silent = compute_shares(counts)
    checks = {
        "a statement hung or lost its connection": counts[Outcome.LOST] > 0,
        "a statement gave error 1815": counts[Outcome.INTERNAL] > 0,
        f"less than {MIN_EQUAL_SHARE:.0%} of the statements are equal": equal < MIN_EQUAL_SHARE,
        f"more than {MAX_SILENT_SHARE:.1%} of the statements are silently different": silent > MAX_SILENT_SHARE,
    }
    return [message for message, failed in checks.items() if failed]


def format_heading(executor: str) -> str:
    return f"{executor + ' executor':28}" + "".join(f"{outcome:>9}" for outcome in Outcome)


def format_counts(name: str, counts: Counter[Outcome]) -> str:
    return f"{name:28}" + "".join(f"{counts[outcome]:9}" for outcome in Outcome)


def format_summary(counts: Counter[Outcome]) -> str:
    equal, silent = compute_shares(counts)
    return (
        f"{count_compared(counts)} statements compared: {equal:.2%} equal (leaving out those accepted with a warning), "
        f"{silent:.2%} silently different"
    )

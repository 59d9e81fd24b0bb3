"""The marker file that makes an instance rebuild its DuckDB file at the next start.

The supervisor also writes the marker, so this module does not import DuckDB.
"""

from __future__ import annotations

import json
import logging
from dataclasses import dataclass
from pathlib import Path

log = logging.getLogger(__name__)

UNUSABLE = "unusable"


@dataclass(frozen=True, slots=True)
class UnusableMark:
    """The content of the marker. See :func:`mark_unusable`."""

    reason: str
    failed: range = range(0)
    is_fallback: bool = False


def mark_unusable(directory: Path, reason: str, failed: range = range(0), *, is_fallback: bool = False) -> None:
    """Make the next start rebuild this instance's file, which could otherwise fail every start in the same way.

    Args:
        failed: the LSNs of the redo that could not be applied. If they fail again, the file was not at fault, and the
            table is marked as crashed (see :mod:`aurora_mysql.engine.columnstore.crashed_tables`).
        is_fallback: the file belongs to the volume's history, so it is used again if it can't be rebuilt.
    """
    content = {"reason": reason, "failed": [failed.start, failed.stop], "is_fallback": is_fallback}
    try:
        (directory / UNUSABLE).write_text(json.dumps(content))
    except OSError as error:
        log.error("%s can't be marked as unusable: %s", directory, error)


def read_mark(directory: Path) -> UnusableMark | None:
    """Return the marker's content, or None if there is no marker. Raises OSError."""
    try:
        text = (directory / UNUSABLE).read_text(errors="replace")
    except FileNotFoundError:
        return None
    try:
        content = json.loads(text)
        return UnusableMark(content["reason"], range(*content["failed"]), content.get("is_fallback", False))
    except (ValueError, KeyError, TypeError):  # it was written in part, or by an older version
        return UnusableMark(text)

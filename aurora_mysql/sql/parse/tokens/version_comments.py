"""Decide whether the content of a version comment, such as ``/*!80400 ... */``, is executed.

Only a client's text needs the cluster's engine version. Splitting it removes the markers and the skipped comments, so
later stages see none, and a stored definition keeps its meaning when the version changes.
"""

from __future__ import annotations

import re

from aurora_mysql.catalog.engine_versions import MYSQL_84, EngineVersion

_MARKER_OF_80 = re.compile(r"/\*!(\d{5,6})?")
#: Without white space after it, a sixth digit belongs to the content.
_MARKER_OF_84 = re.compile(r"/\*!(\d{6}(?=\s)|\d{5})?")


def read_marker(sql: str, start: int, version: EngineVersion) -> tuple[bool, int]:
    """Return whether the version comment at `start` is executed, and the offset of its content.

    An engine version executes the comments for all of its patch releases.
    """
    marker = (_MARKER_OF_84 if version >= MYSQL_84 else _MARKER_OF_80).match(sql, start)
    assert marker is not None
    return int(marker[1] or 0) // 100 <= version.number // 100, marker.end()


def disable_later_comments(sql: str, version: EngineVersion) -> str:
    """Turn the comments for later versions into ordinary ones. This may also change the values of strings."""
    return re.sub(r"/\*!", lambda found: "/*!" if read_marker(sql, found.start(), version)[0] else "/* ", sql)

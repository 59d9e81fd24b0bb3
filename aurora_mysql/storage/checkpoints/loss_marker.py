"""A marker in the zones, with which any process reports that a chunk may be lost.

A large checkpoint trusts the chunks of the last one. While the marker exists, it looks for them instead, and stores
the missing ones again from the instance's disk.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.chunks.blob_store import BlobStore

log = logging.getLogger(__name__)

_KEY = "location/lost-chunks"


class LossMarker:
    """Methods block. They tolerate failures, because the next scrub or sweep reports the loss again."""

    def __init__(self, zones: Sequence[BlobStore]) -> None:
        self._zones = zones

    def set(self) -> None:
        self._ask_zones(lambda zone: zone.write(_KEY, b""))

    def clear(self) -> None:
        self._ask_zones(lambda zone: zone.remove(_KEY))

    def is_set(self) -> bool:
        return any(self._ask_zones(lambda zone: zone.has(_KEY)))

    def _ask_zones(self, request: Callable[[BlobStore], bool | None]) -> list[bool | None]:
        answers = []
        for zone in self._zones:
            try:
                answers.append(request(zone))
            except (OSError, StorageError) as error:
                log.debug("%s is unavailable in %s: %s", _KEY, zone, error)
        return answers

"""Small documents that every zone has a copy of, of which the last one written is valid."""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Callable, Sequence
from dataclasses import fields
from typing import Any

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.chunks.blob_store import BlobStore, write_quorum

log = logging.getLogger(__name__)


class ZoneDocuments:
    """Methods block, and tolerate the failure of one zone. Those that need a quorum raise StorageError without it."""

    def __init__(self, zones: Sequence[BlobStore]) -> None:
        self._zones = zones

    def read(self, key: str, kind: type, require_quorum: bool = False) -> dict[str, Any] | None:
        """Return the fields of the dataclass `kind` from the newest intact copy."""
        documents = self._read_all(key, require_quorum)
        if not documents:
            return None
        _, values = max(documents, key=lambda document: document[0])
        return {one.name: values[one.name] for one in fields(kind) if one.name in values}

    def write(self, key: str, values: dict[str, object]) -> None:
        # A zone that misses this write must not win because its copy was written under a faster clock.
        written_us = max((time.time_ns() // 1000, *(old_us + 1 for old_us, _ in self._read_all(key))))
        data = json.dumps({"written_us": written_us, "values": values}).encode()
        self.ask_quorum(lambda zone: zone.write(key, data))

    def _read_all(self, key: str, require_quorum: bool = False) -> list[tuple[int, dict[str, Any]]]:
        documents = []
        for data in self.read_copies(key, require_quorum):
            try:
                document = json.loads(data)
                documents.append((int(document["written_us"]), dict(document["values"])))
            except (ValueError, KeyError, TypeError) as error:
                log.warning("a copy of %s is damaged: %r", key, error)
        return documents

    def read_copies(self, key: str, require_quorum: bool = False) -> list[bytes]:
        ask = self.ask_quorum if require_quorum else self.ask
        return list(filter(None, ask(lambda zone: zone.read(key))))

    def ask_quorum[T](self, request: Callable[[BlobStore], T]) -> list[T]:
        if len(answers := self.ask(request)) < write_quorum(self._zones):
            raise StorageError(f"only {len(answers)} zones can keep the record of the bucket and of the checks")
        return answers

    def ask[T](self, request: Callable[[BlobStore], T]) -> list[T]:
        answers = []
        for zone in self._zones:
            try:
                answers.append(request(zone))
            except (OSError, StorageError) as error:
                log.debug("the records in %s are unavailable: %s", zone, error)
        return answers

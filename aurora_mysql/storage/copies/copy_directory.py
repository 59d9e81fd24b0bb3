"""The checks of a copy's directory that local and remote copies share."""

from __future__ import annotations

from typing import Protocol

from aurora_mysql.errors import CorruptRecordError, FencedError, StorageError
from aurora_mysql.storage.copies.format import (
    Fence,
)


class MissingCopyError(StorageError):
    """Raised when a copy's directory or identity file is missing. The class name is part of the wire protocol."""


class FencedCopy(Protocol):
    """A local or remote copy whose fence can be read."""

    id: int

    def read_fence(self) -> Fence: ...


def check_fence(copy: FencedCopy, fence: Fence) -> None:
    """Raise FencedError if a later writer has fenced `copy`, or OSError or StorageError if the check fails."""
    current = copy.read_fence()
    if current.epoch > fence.epoch or (current.epoch == fence.epoch and current != fence):
        raise FencedError(f"copy {copy.id} is fenced at epoch {current.epoch}")
    if current.epoch < fence.epoch:
        raise CorruptRecordError(f"the fence of copy {copy.id} went back to epoch {current.epoch}")

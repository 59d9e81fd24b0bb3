"""Share the writer's commit mark with the readers on its machine (see `core/native/src/session/freshness.rs`)."""

from __future__ import annotations

import asyncio
import logging
import os
import secrets
import struct
import time
from pathlib import Path

from aurora_mysql.core._native import Core
from aurora_mysql.util.memory_files import create_memory_file

log = logging.getLogger(__name__)

#: The token of a mark, and the process and the descriptor of its memory file.
_NAME = struct.Struct("<3Q")
_MARK_BYTES = 24
#: A reader without a valid mark looks for a new one at most this often.
_RETRY_S = 0.5


class CommitMark:
    """Belongs to the event loop."""

    def __init__(self, directory: Path, core: Core) -> None:
        self._path, self._core = directory / "commit-mark", core
        self._descriptor, self._token = -1, secrets.randbits(64)
        self._following: asyncio.Task[None] | None = None
        self._retry_at_s = 0.0

    async def replace(self, valid_s: float) -> None:
        """Invalidate the previous writer's mark, which can be valid for `valid_s` more. This precedes all commits."""
        try:
            if self._descriptor < 0:
                self._descriptor = create_memory_file("aurora-commit-mark")
            os.pwrite(self._descriptor, bytes(_MARK_BYTES), 0)
            await asyncio.to_thread(self._write_name)
        except OSError as error:
            log.warning("readers must ask this writer whether they are current: %s", error)
            self._close()
            await asyncio.sleep(valid_s)

    def _write_name(self) -> None:
        # Readers keep the file open, so it is never replaced or truncated.
        with open(os.open(self._path, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
            file.write(_NAME.pack(self._token, os.getpid(), self._descriptor))

    def _close(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
        self._descriptor = -1

    def publish(self) -> None:
        """Have the core keep the mark up to date, once this writer knows for how long it may serve."""
        if self._descriptor >= 0:
            with open(self._descriptor, "r+b", closefd=False) as file:
                self._core.keep_commit_mark(file, self._token)

    def follow_if_due(self) -> None:
        """Look for the current writer's mark in the background, unless the known one is valid."""
        if time.monotonic() >= self._retry_at_s and self._following is None and self._core.find_newest_lsn() is None:
            self._following = asyncio.create_task(self._follow(), name="commit-mark")

    async def _follow(self) -> None:
        try:
            await asyncio.to_thread(self._core.follow_commit_mark, self._path)
        except OSError as error:
            log.debug("this machine has no writer with a commit mark: %s", error)
        finally:
            self._following, self._retry_at_s = None, time.monotonic() + _RETRY_S

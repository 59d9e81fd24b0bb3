"""Prepare the files for the service's end of an append stream. The core executes its requests."""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path

from aurora_mysql.core._native import Appender
from aurora_mysql.errors import StorageError
from aurora_mysql.storage.copies.journal_file import create_journal, link_journal
from aurora_mysql.storage.remote.copy_appender import CopyAppender
from aurora_mysql.storage.remote.methods import JournalSettings

log = logging.getLogger(__name__)


class DiskAppender:
    """Appends to one writer's copies on one disk. Only the thread of the stream's connection uses it.

    Args:
        find_appender: returns the appender that has a handle, unless it was closed.
    """

    def __init__(self, find_appender: Callable[[int], CopyAppender | None], settings: JournalSettings) -> None:
        self.native = Appender(*settings)
        self.copies: dict[int, CopyAppender] = {}
        self._find_appender = find_appender
        self._journal_bytes = settings[0]
        self._links: dict[CopyAppender, Path] = {}
        self._has_warned = False

    def prepare(self, handles: Sequence[int], body_bytes: int, needs_new_journal: bool) -> None:
        """Do what the core needs for a request. A copy that fails here refuses it, and keeps the error."""
        self.copies = {handle: found for handle in (*self.copies, *handles) if (found := self._find_appender(handle))}
        self.native.set_copies({handle: appender.native for handle, appender in self.copies.items()})
        ready = []
        for appender in filter(None, map(self.copies.get, handles)):
            try:
                appender.make_room(body_bytes)
                ready.append(appender)
            except (OSError, StorageError) as error:
                log.debug("copy %d refuses a batch: %s", appender.copy.id, error)
        if needs_new_journal and not self.release_journal() and len(ready) > 1:
            try:
                self._create_journal(ready)
            except OSError as error:
                level = logging.DEBUG if self._has_warned else logging.WARNING
                log.log(level, "the copies can't use a journal, and each syncs its own segment: %s", error)
                self._has_warned = True
                self.release_journal()

    def release_journal(self) -> bool:
        """Stop using the journal, and return whether it had failed.

        A copy that can't sync its segment keeps its link, which its next bring-up replays and removes.
        """
        failure = self.native.end_journal()
        if failure is not None:
            log.info("a journal is retired: %s", failure)
        while self._links:
            appender, link = self._links.popitem()
            try:
                appender.sync()
                appender.copy.disk.remove(link)
            except (OSError, StorageError) as error:
                log.debug("%s is left to the copy's next bring-up: %s", link, error)
        return failure is not None

    def _create_journal(self, appenders: Sequence[CopyAppender]) -> None:
        first, *others = appenders
        file, path, seed = create_journal(first.copy, first.fence.epoch, self._journal_bytes)
        with closing(file):
            self._links = {appender: appender.copy.path / path.name for appender in appenders}
            for appender in others:
                link_journal(appender.copy, path, file.identity())
            links = {appender.handle: file.share(link) for appender, link in self._links.items()}
            self.native.begin_journal(file.share(path), seed, links)

"""Create a journal's file, and link it into the directories of copies. The functions raise OSError."""

from __future__ import annotations

import errno
from contextlib import ExitStack
from pathlib import Path

from aurora_mysql.storage.copies.journal_format import JournalName
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.io.disk import File, write_all

#: A journal is created only if the disk has this many times its size free, because segments need the space more.
_FREE_SPACE_FACTOR = 4


def create_journal(copy: LocalCopy, epoch: int, size_bytes: int) -> tuple[File, Path, int]:
    """Durably create a journal in the copy's directory, and return the open file, its path and its seed.

    The file is filled with zeros, so that a later sync changes no metadata.
    """
    disk = copy.disk
    if disk.free_bytes(copy.path) < _FREE_SPACE_FACTOR * size_bytes:
        raise OSError(errno.ENOSPC, "the disk is nearly full")
    name = JournalName(epoch, copy.allocator.new_seed())
    path = copy.path / name.file_name()
    with ExitStack() as undo:
        file = disk.open(path, "create")
        undo.callback(disk.remove, path)
        undo.callback(file.close)
        write_all(file, bytes(size_bytes), 0)
        file.sync()
        file.drop_cache()  # a direct write would have to evict the pages first
        disk.sync_directory(copy.path)
        undo.pop_all()
    return file, path, name.seed


def link_journal(copy: LocalCopy, path: Path, inode: int) -> None:
    """Durably link the journal at `path` into the copy's directory."""
    link = copy.path / path.name
    try:
        is_linked = copy.disk.identity(link) == inode
    except FileNotFoundError:
        is_linked = False
    if not is_linked:
        copy.disk.link(path, link)
    copy.disk.sync_directory(copy.path)

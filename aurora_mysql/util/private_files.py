"""Keep a cluster's files inaccessible to other accounts on the machine.

A directory is normally this account's own, and its mode keeps others out. The top directory of a container's volume is
different: it belongs to root, which lets a group or everyone write to it, and only root can change its mode. There,
each entry is private instead.
"""

from __future__ import annotations

import os
import pwd
import stat
from contextlib import suppress
from pathlib import Path

from aurora_mysql.errors import ConfigError
from aurora_mysql.util import path_checks

_GROUP_AND_OTHER = stat.S_IRWXG | stat.S_IRWXO
_ROOT_ID = 0
#: mkfs creates this in the top directory of a file system, and only root can read it.
_LOST_AND_FOUND = "lost+found"


def keep_files_private() -> None:
    """Set the umask, so that new files of this process and its children, including DuckDB's, are owner-only."""
    os.umask(_GROUP_AND_OTHER)


def is_secret_protected(status: os.stat_result) -> bool:
    """Return whether only its owner can use a file, or root owns it and lets one group read it, as in a Secret."""
    allowed = stat.S_IRGRP if status.st_uid == _ROOT_ID else 0
    return not status.st_mode & _GROUP_AND_OTHER & ~allowed


def list_content(directory: Path) -> list[Path]:
    """Return the sorted entries of a directory, without those of an empty file system. Raises OSError."""
    return sorted(entry for entry in directory.iterdir() if entry.name != _LOST_AND_FOUND)


def check_owner(path: Path, *, marker: str = "") -> None:
    """Raise ConfigError if `path` belongs to another account, which could not read the files written there.

    A volume's top directory belongs to the account that has files in it. Root may have some too, such as mount points,
    but not the file named `marker`.
    """
    try:
        status = path.stat()
        if not _is_volume_top(path, status):
            _check_user(path, status.st_uid)
            return
        for entry in list_content(path):
            with suppress(FileNotFoundError):  # running processes rename their temporary files
                owner = entry.lstat().st_uid
                if owner != _ROOT_ID or entry.name == marker:
                    _check_user(entry, owner)
    except (FileNotFoundError, NotADirectoryError):
        return
    except OSError as error:
        raise ConfigError(f"{path}: {error.strerror}") from None


def _is_volume_top(path: Path, status: os.stat_result) -> bool:
    """Return whether `path` is a directory of root that is open for writing to other accounts, including this one."""
    is_shared = stat.S_ISDIR(status.st_mode) and bool(status.st_mode & (stat.S_IWGRP | stat.S_IWOTH))
    return is_shared and status.st_uid == _ROOT_ID and os.access(path, os.R_OK | os.W_OK | os.X_OK)


def _check_user(path: Path, owner: int) -> None:
    if owner != os.geteuid():
        raise ConfigError(
            f"{path} belongs to {_user_name(owner)}, but this command runs as {_user_name(os.geteuid())};"
            " nothing was changed"
        )


def make_private(path: Path) -> None:
    """Remove group and other permissions from `path` or, in a volume's top directory, from this account's entries.

    If a directory was accessible, do the same for its contents. Some may be moved or copied out later, and Kubernetes
    gives the group access to all files of a volume when it starts a pod.

    Raises:
        ConfigError: another account owns it, or its mode can't be changed.
    """
    check_owner(path)
    try:
        path = path.resolve()
        for part in [path] if path.stat().st_uid == os.geteuid() else list_content(path):
            with suppress(FileNotFoundError):  # running instances may delete files
                _restrict_tree(part)
    except OSError as error:
        raise ConfigError(f"{path} can't be made private: {error.strerror}") from None


def _restrict_tree(path: Path) -> None:
    """Make `path` owner-only after its contents, so that the next call completes an interrupted one."""
    if not _needs_restriction(path.lstat()):
        return
    for directory, _, files in os.walk(path, topdown=False):
        for part in (*(Path(directory) / file for file in files), Path(directory)):
            with suppress(FileNotFoundError):  # running instances may delete files
                _restrict(part)
    _restrict(path)


def _needs_restriction(status: os.stat_result) -> bool:
    """Return whether others have access to a file. Symbolic links and other accounts' files are left alone."""
    is_own = status.st_uid == os.geteuid() and not stat.S_ISLNK(status.st_mode)
    return is_own and bool(status.st_mode & _GROUP_AND_OTHER)


def _restrict(path: Path) -> None:
    status = path.lstat()
    if _needs_restriction(status):
        path.chmod(stat.S_IMODE(status.st_mode) & ~_GROUP_AND_OTHER)


def make_owned_private(path: Path) -> None:
    """Make `path` private or, if another account owns it (a mount point, say), this account's entries in it."""
    user_id = os.geteuid()
    if path.stat().st_uid == user_id:
        make_private(path)
    elif path_checks.is_dir(path):
        for entry in path.iterdir():
            if entry.stat().st_uid == user_id:
                make_private(entry)


def _user_name(user_id: int) -> str:
    try:
        return pwd.getpwuid(user_id).pw_name
    except KeyError:
        return f"user {user_id}"

"""Create directories as the kubelet mounts them for a pod with `fsGroup`."""

from __future__ import annotations

import os
import shutil
import stat
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import pytest

#: Neither has a name on the machine.
POD_USER_ID = 53306
POD_GROUP_ID = 53307

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")


@contextmanager
def create_public_directory() -> Iterator[Path]:
    """Yield a temporary directory that, unlike pytest's, other accounts can reach."""
    with tempfile.TemporaryDirectory(prefix="aurora-pod-", dir="/tmp") as name:
        Path(name).chmod(0o755)
        yield Path(name)


def create_volume(path: Path, mode: int = 0o2775) -> Path:
    """Create the top directory of an empty file system."""
    (path / "lost+found").mkdir(mode=0o700, parents=True)
    os.chown(path, 0, POD_GROUP_ID)
    path.chmod(mode)
    return path


def apply_fs_group(volume: Path) -> None:
    """Give the group access to every file, as the kubelet does when it starts a pod."""
    for path in (volume, *volume.rglob("*")):
        if not path.is_symlink():
            os.chown(path, -1, POD_GROUP_ID)
            path.chmod(stat.S_IMODE(path.stat().st_mode) | (0o2770 if path.is_dir() else 0o660))


def write_secret(directory: Path, files: Mapping[str, bytes]) -> None:
    """Create or update a Secret's volume. Its files are links through `..data`, which is replaced in one step."""
    directory.mkdir(exist_ok=True)
    directory.chmod(0o755)
    outdated = list(directory.glob("..version*"))
    version = Path(tempfile.mkdtemp(prefix="..version", dir=directory))
    version.chmod(0o755)
    for name, content in files.items():
        (version / name).write_bytes(content)
        (version / name).chmod(0o440)
        if os.geteuid() == 0:
            os.chown(version / name, 0, POD_GROUP_ID)
    (directory / "..data_tmp").symlink_to(version.name)
    (directory / "..data_tmp").rename(directory / "..data")
    for name in files:
        if not (directory / name).is_symlink():
            (directory / name).symlink_to(f"..data/{name}")
    for path in outdated:
        shutil.rmtree(path)


def list_exposed(volume: Path) -> list[Path]:
    """Return the entries of a volume's top directory that belong to the pod's user, and that others can use."""
    return [path for path in volume.iterdir() if path.stat().st_uid == POD_USER_ID and path.stat().st_mode & 0o077]

"""Build a new volume beside the present one, and switch to it."""

from __future__ import annotations

import itertools
import shutil
from pathlib import Path

from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.network.roster import ZONES
from aurora_mysql.storage.copies.local_copy import create_volume
from aurora_mysql.storage.quorum.layout import default_layout
from aurora_mysql.util import path_checks
from aurora_mysql.util.durable_files import sync_directory


def staging_dir(directory: DataDir) -> Path:
    """Return the directory in which the new volume is assembled. It has the layout of a data directory."""
    return directory.root / "detached"


def begin(directory: DataDir) -> None:
    """Create an empty volume in the staging directory, with this machine's keyrings."""
    if path_checks.exists(staging_dir(directory)):
        shutil.rmtree(staging_dir(directory))
    for zone in ZONES:
        old, new = (root / "volume" / zone / "keyrings" for root in (directory.root, staging_dir(directory)))
        new.parent.mkdir(parents=True)
        if path_checks.exists(old):
            shutil.copytree(old, new)


def add_copies(directory: DataDir, cluster_id: str) -> None:
    """Create the redo copies of an empty database."""
    create_volume(staging_dir(directory), default_layout(staging_dir(directory)), cluster_id)


def finish(directory: DataDir) -> None:
    """Move the staged volume into place. The old one is renamed, not deleted, because it may have later commits.

    After a crash, a second call completes the remaining steps.
    """
    root, staged = directory.root, staging_dir(directory) / "volume"
    if path_checks.exists(staged):
        if path_checks.exists(root / "volume"):
            names = (root / f"volume-before-{number}" for number in itertools.count(1))
            (root / "volume").rename(next(path for path in names if not path_checks.exists(path)))
        staged.rename(root / "volume")
    if path_checks.exists(staging_dir(directory)):
        staging_dir(directory).rmdir()
    sync_directory(root)


def clear_instances(directory: DataDir, state: ClusterState) -> None:
    """Delete the instances' files, which may be ahead of the new log. Commits that were set aside stay."""
    for path in filter(path_checks.exists, (directory.instance(spec.id) for spec in state.members)):
        # The directory stays, as it may be a mount point or a link.
        for entry in set(path.iterdir()) - {path / "lost+found", *path.glob("discarded-*")}:
            if path_checks.is_dir(entry) and not path_checks.is_symlink(entry):
                shutil.rmtree(entry)
            else:
                entry.unlink()
        sync_directory(path)

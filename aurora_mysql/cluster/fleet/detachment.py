"""A second region goes on alone: a volume is made anew of what one of its readers has."""

from __future__ import annotations

import shutil
from pathlib import Path

from aurora_mysql.cluster.data_dir import DataDir
from aurora_mysql.durable_files import sync_directory
from aurora_mysql.network.roster import ZONES
from aurora_mysql.storage.copy import create_volume
from aurora_mysql.storage.layout import default_layout


def staging(directory: DataDir) -> Path:
    """Where the next volume is put together, as in a data directory of its own."""
    return directory.root / "detached"


def begin(directory: DataDir) -> None:
    """An empty volume in :func:`staging`, with this machine's keyrings."""
    if staging(directory).exists():
        shutil.rmtree(staging(directory))
    for zone in ZONES:
        old, new = (root / "volume" / zone / "keyrings" for root in (directory.root, staging(directory)))
        new.parent.mkdir(parents=True)
        if old.exists():
            shutil.copytree(old, new)


def add_copies(directory: DataDir, cluster_id: str, lsn: int) -> None:
    """The log goes on behind the checkpoint at `lsn`, which is there by now."""
    create_volume(staging(directory), default_layout(staging(directory)), cluster_id, first_lsn=lsn + 1)


def finish(directory: DataDir) -> None:
    """It takes the place of this machine's part of the old volume, which is put aside: that may have later commits."""
    root = directory.root
    aside = next(path for number in range(1, 1 << 30) if not (path := root / f"volume-before-{number}").exists())
    (root / "volume").rename(aside)
    (staging(directory) / "volume").rename(root / "volume")
    staging(directory).rmdir()
    sync_directory(root)

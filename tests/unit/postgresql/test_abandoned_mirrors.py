"""Test which directories of earlier mirrors a new mirror deletes."""

from __future__ import annotations

import os

from aurora_mysql.postgresql.mirror import process


def test_only_old_unlocked_directories_of_the_owner_are_deleted(tmp_path):
    abandoned, running, new = (tmp_path / f"{process._PREFIX}{name}" for name in ("abandoned", "running", "new"))
    foreign = tmp_path / "another-program"
    for path in (abandoned, running, new, foreign):
        (path / "data").mkdir(parents=True)
        if path != new:
            os.utime(path, (0, 0))
    lock = process._lock_directory(running)
    try:
        process._delete_abandoned(tmp_path, os.getuid() + 1)
        assert abandoned.exists()
        process._delete_abandoned(tmp_path, os.getuid())
    finally:
        os.close(lock)
    assert set(tmp_path.iterdir()) == {running, new, foreign}

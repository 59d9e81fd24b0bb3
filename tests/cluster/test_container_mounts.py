"""Run a cluster as a restricted pod does: not as root, with a read-only root, no home, a volume and a Secret."""

from __future__ import annotations

import shlex
import sys
from contextlib import closing
from pathlib import Path

import pytest

from aurora_mysql.encryption.local_key import create_key_file
from tests.support.cluster import ROOT, Cluster
from tests.support.kubernetes_volumes import (
    POD_GROUP_ID,
    POD_USER_ID,
    apply_fs_group,
    create_public_directory,
    create_volume,
    list_exposed,
    needs_root,
    write_secret,
)
from tests.support.skips import needs_programs

pytestmark = [needs_root, needs_programs("unshare", "setpriv"), pytest.mark.new_interpreters]


def write_launcher(directory: Path) -> str:
    """Return a program that runs Python as the pod's user, in a mount namespace with a writable `directory`."""
    user = ["setpriv", f"--reuid={POD_USER_ID}", f"--regid={POD_USER_ID}", f"--groups={POD_GROUP_ID}"]
    code = (ROOT, Path(sys.prefix), Path(sys.base_prefix))
    if not all(part.stat().st_mode & 0o001 for path in code for part in (path, *path.parents)):
        user += ["--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"]  # the checkout is in root's home
    steps = [
        f"mount --bind {directory} {directory}",
        "mount -o remount,bind,ro /",
        "if mountpoint -q /tmp; then mount -o remount,bind,ro /tmp; fi",
        f'exec {shlex.join(user)} env -u TMPDIR HOME=/nonexistent {shlex.quote(sys.executable)} "$@"',
    ]
    launcher = directory / "python"
    script = shlex.quote("; ".join(steps))
    launcher.write_text(f'#!/bin/sh\nexec unshare --mount --propagation private sh -ec {script} sh "$@"\n')
    launcher.chmod(0o755)
    return str(launcher)


def test_an_encrypted_cluster_restarts_and_is_restored_on_volumes() -> None:
    with create_public_directory() as directory:
        create_key_file(directory / "key")
        write_secret(directory / "secret", {"key": (directory / "key").read_bytes()})
        config = f'[encryption]\nenabled = true\nkey = "local:{directory}/secret/key"\n'
        python = write_launcher(directory)
        first, second = (Cluster(directory / name, readers=0, config=config, python=python) for name in "ab")
        for cluster in (first, second):
            create_volume(cluster.data_dir)
            cluster.data_dir.parent.chmod(0o755)
            (cluster.data_dir.parent / "cluster.toml").chmod(0o644)
        with closing(first):
            first.start(timeout_s=120)
            first.query("CREATE DATABASE shop")
            first.query("CREATE TABLE shop.t (id INT PRIMARY KEY)")
            first.query("INSERT INTO shop.t VALUES (1), (2)")
            assert not list_exposed(first.data_dir)
            first.kill_everything()
            apply_fs_group(first.data_dir)
            first.start(timeout_s=120)
            assert not list_exposed(first.data_dir)
            assert first.query("SELECT id, SUM(id) OVER () FROM shop.t ORDER BY id") == [(1, 3), (2, 3)]
            for command in (("snapshot", "create", "one"), ("snapshot", "restore", "one", str(second.data_dir))):
                done = first.cli(*command)
                assert done.returncode == 0, done.stderr
            first.assert_clean_logs()
        with closing(second):
            second.start(timeout_s=120)
            assert second.query("SELECT COUNT(*) FROM shop.t") == [(2,)]
            assert not list_exposed(second.data_dir)
            second.assert_clean_logs()

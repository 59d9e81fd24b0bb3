"""Test the rules of the module with which the command line and the API take snapshots and create clusters."""

from __future__ import annotations

from pathlib import Path

import pytest

from aurora_mysql.cluster import cli
from aurora_mysql.cluster.state import snapshots
from aurora_mysql.cluster.state.cluster_key import open_keyrings, unlock_cluster
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.guards import Guards, read_guards
from aurora_mysql.errors import ConfigError, StorageError
from aurora_mysql.storage.quorum.layout import default_layout
from aurora_mysql.storage.volume.volume import create_volume


def ignore(_: object) -> None:
    """Take a report of progress."""


@pytest.fixture
def stored(tmp_path: Path) -> snapshots.StoredSnapshot:
    """Return a snapshot of a cluster that has never run."""
    directory = DataDir(tmp_path / "source")
    state = directory.initialise(ClusterConfig())
    create_volume(directory.root, default_layout(directory.root), state.cluster_id)
    directory.save(state)
    cluster = snapshots.SourceCluster(directory, None, "")
    snapshots.take_snapshot(cluster.open_history(), "first", None, ignore)
    return snapshots.StoredSnapshot(cluster, "first")


@pytest.fixture
def key(tmp_path: Path) -> str:
    assert cli.main(["key", "create", str(tmp_path / "file.key")]) == 0
    return f"local:{tmp_path / 'file.key'}"


def test_a_cluster_from_an_export_has_its_guards_and_a_password(stored, tmp_path: Path) -> None:
    export, target = snapshots.ExportedSnapshot(tmp_path / "export", ""), DataDir(tmp_path / "target")
    export.path.mkdir()
    with stored.open() as opened:
        snapshots.write_export(opened, Guards(parameters={"max_connections": 7}), "renamed", export.path, ignore)
    with export.open() as opened:
        assert opened.state.name == "renamed"
        snapshots.create_cluster(
            opened.decrypt(), snapshots.NewCluster(target, "b", guards=export.read_guards()), ignore
        )
    assert target.load().name == "b" and read_guards(target, None).parameters == {"max_connections": 7}
    assert target.password(None)  # the first writer creates the administrator with it


def test_an_unencrypted_source_gets_a_key_only_if_that_is_allowed(stored, key: str, tmp_path: Path) -> None:
    target = DataDir(tmp_path / "target")
    with stored.open() as opened:
        with pytest.raises(ConfigError, match="can't encrypt unencrypted data"):
            snapshots.create_cluster(opened.decrypt(), snapshots.NewCluster(target, "b", new_key=key), ignore)
        assert not target.root.exists()
        new = snapshots.NewCluster(target, "b", new_key=key, may_encrypt=True)
        snapshots.create_cluster(opened.decrypt(), new, ignore)
    assert unlock_cluster(target, target.load()) is not None


@pytest.mark.parametrize("is_readable", [True, False])
def test_a_keyring_is_removed_only_if_every_snapshot_was_read(stored, key: str, monkeypatch, is_readable: bool) -> None:
    def fail(*_: object) -> None:
        raise StorageError("a zone is down")

    directory, store, warnings = stored.cluster.directory, stored.cluster.open_store(), []
    with stored.open() as opened:
        snapshots.copy_with_new_key(directory, store, opened, "second", key, ignore)
    root_id = store.snapshot("second").root
    if not is_readable:
        monkeypatch.setattr(snapshots, "read_every_snapshot", fail)
    snapshots.delete_snapshot(directory, store, "second", warnings.append)
    assert list(open_keyrings(directory).root_ids()) == ([] if is_readable else [root_id])
    assert warnings == ([] if is_readable else ["the snapshot's keyring is kept: a zone is down"])

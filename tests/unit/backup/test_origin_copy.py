"""A large restore reads its source's chunks until its writer has copied them."""

from __future__ import annotations

import random
import shutil

import pytest

from aurora_mysql.backup import new_cluster
from aurora_mysql.backup.export import export_snapshot, open_export
from aurora_mysql.backup.origin_copy import OriginCopier
from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.keyrings import Keyrings
from aurora_mysql.storage.chunks.object_store import ObjectStore
from tests.support.block_files import read_checkpoint
from tests.support.checkpoints import publish_file, scrub
from tests.support.object_store import object_store

CONTENT = random.Random(1).randbytes(3 << 20)


@pytest.fixture(autouse=True)
def everything_is_large(monkeypatch):
    monkeypatch.setattr(new_cluster, "MAX_COPIED_BYTES", 0)


def publish(store, directory, lsn=1, content=CONTENT):
    (directory / "file").write_bytes(content)
    return publish_file(store, directory / "file", lsn)


def restore(target, chunks, state, origin=None):
    options = {"share": True, "progress": lambda _: None, "origin": origin}
    created = new_cluster.create_from_checkpoint(target, chunks, state, None, lambda: (1, 1), **options)
    return created, CheckpointStore(target / "volume", created.cluster_id)


def list_files(target):
    return list(target.glob("volume/az-*/chunks/*/*"))


@pytest.mark.parametrize("kind", ["export", "one zone"])
def test_one_replica_is_linked_and_becomes_three_files(tmp_path, kind):
    source = CheckpointStore(tmp_path / "source" / "volume", "c")
    state, chunks = publish(source, tmp_path), source.chunks
    if kind == "export":
        export_snapshot(source.chunks, state, Keyrings([]), tmp_path / "source" / "export", lambda _: None)
        state, chunks = open_export(tmp_path / "source" / "export")
    else:
        for zone in ("az-a", "az-c"):
            shutil.rmtree(source.directory / zone)
    _, first = restore(tmp_path / "first", chunks, state)
    _, second = restore(tmp_path / "second", first.chunks, state, first)
    shutil.rmtree(tmp_path / "source")
    for store in (first, second):
        assert not list_files(store.directory.parent)
        assert read_checkpoint(store, state) == CONTENT and scrub(store) == []
        OriginCopier(store).copy()
        assert len({path.stat().st_ino for path in list_files(store.directory.parent)}) == 9
        assert store.origin.find_store() is None and read_checkpoint(store, state) == CONTENT


@pytest.fixture
def bucket(tmp_path):
    """The stores of a running cluster and of a restore, which share no lock."""
    with object_store() as objects:
        medium = objects.medium(tmp_path.name)
        yield [CheckpointStore(tmp_path / name / "volume", "c", backend=medium) for name in ("old", "new")]


def test_a_restore_from_the_bucket_alone_outlives_its_checkpoint(tmp_path, bucket):
    source, alone = bucket
    state = publish(source, tmp_path)
    created, own = restore(tmp_path / "new", alone.chunks, state, alone)
    assert created.origin_snapshot and not list_files(tmp_path / "new")
    for lsn in (2, 3):
        publish(source, tmp_path, lsn, b"other")
    assert state not in source.all() and read_checkpoint(own, state) == CONTENT
    OriginCopier(own).copy()
    assert source.snapshots() == [] and len(list_files(tmp_path / "new")) == 9


def test_a_checkpoint_that_expires_during_the_restore_is_an_error(tmp_path, bucket, monkeypatch):
    source, alone = bucket
    state, write = publish(source, tmp_path), alone.manifests.write

    def write_late(*arguments):
        for lsn in (2, 3):
            publish(source, tmp_path, lsn, b"other")
        write(*arguments)

    monkeypatch.setattr(alone.manifests, "write", write_late)
    with pytest.raises(StorageError, match="no intact replica"):
        restore(tmp_path / "new", alone.chunks, state, alone)
    assert source.snapshots() == []


def test_a_bucket_that_can_only_be_read_is_copied_at_once(tmp_path, bucket, monkeypatch):
    source, alone = bucket
    state = publish(source, tmp_path)

    def refuse(*_):
        raise PermissionError("denied")

    monkeypatch.setattr(ObjectStore, "write", refuse)
    created, own = restore(tmp_path / "new", alone.chunks, state, alone)
    assert not created.origin_snapshot and own.origin.find_store() is None
    assert read_checkpoint(own, state) == CONTENT

"""Test that no failed read counts as damage, and that nothing deletes the last replica of a chunk."""

from __future__ import annotations

import errno
import os
import shutil
import threading

import pytest

from aurora_mysql.errors import ChunkUnavailableError, StorageError
from aurora_mysql.network.roster import ZONES
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.redo_archive import RedoRange
from aurora_mysql.storage.checkpoints.relocation import Relocation
from aurora_mysql.storage.checkpoints.repair import StoreRepair
from aurora_mysql.storage.checkpoints.retention import Retention
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.blob_store import LocalBlobStore
from aurora_mysql.storage.chunks.store import ChunkScrubStats, ChunkStore
from tests.support.checkpoints import publish_file
from tests.support.faulty_bucket import FaultyBucket


def fail(*_):
    raise OSError(errno.EMFILE, "too many open files")


def test_a_bucket_that_refuses_reads_loses_nothing():
    bucket, stats = FaultyBucket(), ChunkScrubStats()
    store = ChunkStore([bucket])
    names, before = [store.put(b"one"), store.put(b"two")], dict(bucket.objects)
    bucket.refuse("GET")
    assert store.scrub(names, stats) == []
    assert bucket.objects == before and stats.unread == 2


def test_zones_that_cannot_be_read_lose_nothing(tmp_path, monkeypatch):
    store = ChunkStore([LocalBlobStore(tmp_path / zone) for zone in ZONES])
    name = store.put(b"rows")
    with monkeypatch.context() as patch:
        patch.setattr(LocalBlobStore, "read", fail)
        assert store.scrub([name]) == []
    assert store.get(name) == b"rows" and len(list(tmp_path.glob("*/chunks/*/*"))) == 3


def test_a_chunk_is_not_lost_while_a_zone_that_may_have_it_fails(tmp_path, monkeypatch):
    zones = [LocalBlobStore(tmp_path / zone) for zone in ZONES]
    store = ChunkStore(zones)
    name = store.put(b"rows")
    for zone in ZONES[:2]:
        next((tmp_path / zone).rglob(name)).write_bytes(b"rot")
    with monkeypatch.context() as patch:
        patch.setattr(zones[2], "read", fail)
        assert store.scrub([name]) == []
        with pytest.raises(ChunkUnavailableError):
            store.get(name)
    assert store.get(name) == b"rows"


def test_a_chunk_that_was_garbled_in_transit_is_kept():
    bucket = FaultyBucket()
    store = ChunkStore([bucket])
    name = store.put(b"rows")
    bucket.read = lambda _: b"<html>a proxy's page</html>"
    assert store.scrub([name]) == [name] and store.list_stored() == set()
    del bucket.read
    assert store.get(name) == b"rows"
    assert store.scrub([name]) == [] and store.list_stored() == {name}


def test_a_damaged_chunk_is_kept_until_it_is_stored_again():
    bucket = FaultyBucket()
    store = ChunkStore([bucket])
    name = store.put(b"rows")
    ((key, intact),) = bucket.objects.items()
    bucket.objects[key] = b"rot"
    assert store.scrub([name]) == [name]
    store.keep_only([name])
    assert bucket.objects[key] == b"rot" and store.list_stored() == set()
    ChunkStore([bucket]).put(b"rows")
    assert bucket.objects == {key: intact}


# -- garbage collection, moves and copies ---------------------------------------------------------------------------


@pytest.fixture
def store(tmp_path):
    """Return a store in the zones with three checkpoints in its window, which have one chunk each."""
    store = CheckpointStore(tmp_path / "volume", "c", retention=Retention(3600))
    for lsn in (10, 20, 30):
        publish(store, lsn)
    return store


def publish(store, lsn):
    (path := store.directory.with_name("file")).write_text(f"rows until {lsn}")
    return publish_file(store, path, lsn)


def list_files(store):
    return sorted(path for path in store.directory.glob("az-*/**/*") if path.is_file())


def test_directories_that_cannot_be_listed_are_not_empty(store, monkeypatch):
    before, scandir = list_files(store), os.scandir
    with monkeypatch.context() as patch:
        patch.setattr(os, "scandir", lambda path: fail() if str(path).endswith("checkpoints") else scandir(path))
        with pytest.raises(StorageError, match="too many open files"):
            store.collect()
    assert list_files(store) == before


def test_a_damaged_manifest_and_its_chunks_stay_until_they_expire(store):
    (chunk,) = store.all()[-1].chunks
    manifests = list(store.directory.glob(f"az-*/checkpoints/{10:020d}.json"))
    for path in manifests:
        path.write_bytes(path.read_bytes()[:-1])
    publish(store, 40)
    assert all(path.exists() for path in manifests) and store.chunks.get(chunk) == b"rows until 10"
    assert store.oldest_checkpoint_lsn() == 10
    store.retention = Retention(0)
    publish(store, 50)
    assert not any(path.exists() for path in manifests) and chunk not in store.chunks.list_stored()


def test_a_move_keeps_a_snapshot_that_it_cannot_read(store, monkeypatch):
    store.keep_as_snapshot(store.all()[0], "kept")
    for path in store.directory.glob("az-*/snapshots/*"):
        path.write_bytes(path.read_bytes()[:-1])
    before, bucket = list_files(store), FaultyBucket()
    monkeypatch.setattr(ChunkBackend, "open_bucket", lambda _: bucket)
    with pytest.raises(StorageError, match="snapshot kept"):
        Relocation(store, ChunkBackend("s3://bucket/path"), lambda _: None).run()
    assert list_files(store) == before


@pytest.mark.parametrize("prefix", ["redo", "checkpoints"])
def test_zones_are_not_replicated_while_the_one_with_the_data_fails(store, monkeypatch, prefix):
    store.archive.put(RedoRange(2, 1, 5), b"records")
    for zone in ZONES[1:]:
        shutil.rmtree(store.directory / zone)
    read = LocalBlobStore.read
    monkeypatch.setattr(
        LocalBlobStore,
        "read",
        lambda self, name: fail() if name.startswith(prefix) and str(self).endswith(ZONES[0]) else read(self, name),
    )
    with pytest.raises((StorageError, OSError), match="too many open files"):
        StoreRepair(store).replicate()


def test_a_bucket_deletes_chunks_concurrently_and_only_under_the_lock():
    bucket, both_delete, leases = FaultyBucket(), threading.Barrier(2, timeout=30), [1, 2]
    store, remove, bucket.concurrency = ChunkStore([bucket]), bucket.remove, 2
    for number in range(9):
        store.put(b"%d" % number)
    bucket.remove = lambda key: (both_delete.wait(), remove(key))

    def check():
        if not leases:
            raise StorageError("the lock is lost")
        leases.pop()

    with pytest.raises(StorageError, match="the lock is lost"):
        store.keep_only([], check)
    assert len(store.list_stored()) == 7


def test_a_damaged_chunk_keeps_its_marker_if_its_deletion_fails():
    bucket, has_removed_marker = FaultyBucket(), threading.Event()
    store, bucket.concurrency = ChunkStore([bucket]), 2
    bucket.remove = lambda key: has_removed_marker.set() if key.endswith(".damaged") else fail()
    assert store.remove_objects(["chunks/aa/aa.damaged", "chunks/aa/aa"], lambda: None) == 0
    assert not has_removed_marker.is_set()

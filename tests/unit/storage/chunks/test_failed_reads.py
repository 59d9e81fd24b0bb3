"""Test that the scrubber takes no failed read for damage, and never deletes the last replica of a chunk."""

from __future__ import annotations

import errno

import pytest

from aurora_mysql.errors import ChunkUnavailableError
from aurora_mysql.network.roster import ZONES
from aurora_mysql.storage.chunks.blob_store import LocalBlobStore
from aurora_mysql.storage.chunks.store import ChunkScrubStats, ChunkStore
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

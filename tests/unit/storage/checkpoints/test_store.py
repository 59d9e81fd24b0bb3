"""Test that chunks and manifests survive a lost zone, corruption, and interrupted or concurrent publishers."""

from __future__ import annotations

import fcntl
import json
import os
import shutil
import threading
from pathlib import Path

import pytest

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.blob_store import LocalBlobStore
from aurora_mysql.storage.chunks.store import CHUNK_BYTES, ChunkStore
from tests.support.checkpoints import publish_file, restore_newest, scrub

ZONES = ("az-a", "az-b", "az-c")


def chunk_files(root: Path) -> list[Path]:
    return sorted(path for zone in ZONES for path in (root / zone / "chunks").glob("??/*"))


def content(seed: int, chunks: int) -> bytes:
    """Return compressible data whose last chunk is short."""
    return b"".join(bytes((seed + i,)) * CHUNK_BYTES for i in range(chunks)) + b"end"


@pytest.fixture
def source(tmp_path: Path) -> Path:
    path = tmp_path / "file"
    path.write_bytes(content(1, 3))
    return path


def publish(root: Path, source: Path, *contents: tuple[int, bytes]) -> CheckpointStore:
    store = CheckpointStore(root, "c")
    for lsn, data in contents:
        source.write_bytes(data)
        publish_file(store, source, lsn)
    return store


def test_a_chunk_is_in_every_zone_once(tmp_path: Path) -> None:
    store = ChunkStore([LocalBlobStore(tmp_path / zone) for zone in ZONES])
    name = store.put(b"abc")
    assert store.put(b"abc") == name == store.codec.name(b"abc")
    assert [path.name for path in chunk_files(tmp_path)] == [name] * 3
    assert store.get(name) == b"abc"
    with pytest.raises(StorageError):
        store.get(store.codec.name(b"other"))


@pytest.mark.parametrize("damage", [b"", b"no frame", None])
def test_a_bad_chunk_is_read_elsewhere_and_repaired(tmp_path: Path, damage: bytes | None) -> None:
    store = ChunkStore([LocalBlobStore(tmp_path / zone) for zone in ZONES])
    name = store.put(b"abc" * 1000)
    files = chunk_files(tmp_path)
    good = files[0].read_bytes()
    for path in files[:2]:
        path.unlink() if damage is None else path.write_bytes(damage)
    assert store.get(name) == b"abc" * 1000
    assert [path.read_bytes() for path in files] == [good] * 3
    other = store.put(b"xyz")
    files[2].write_bytes(next(p for p in chunk_files(tmp_path) if p.name == other).read_bytes())
    assert store.scrub([name]) == []  # an intact chunk under the wrong name counts as damaged
    assert files[2].read_bytes() == good


def test_chunk_damaged_in_all_zones_is_reported_and_rewritten(tmp_path: Path) -> None:
    store = ChunkStore([LocalBlobStore(tmp_path / zone) for zone in ZONES])
    name = store.put(b"abc")
    for path in chunk_files(tmp_path):
        path.write_bytes(b"bad")
    with pytest.raises(StorageError):
        store.get(name)
    assert store.scrub([name]) == [name]
    assert store.put(b"abc") == name
    assert store.get(name) == b"abc"


def test_two_zones_are_enough_one_is_not(tmp_path: Path) -> None:
    store = ChunkStore([LocalBlobStore(tmp_path / zone) for zone in ZONES])
    (tmp_path / "az-a").write_text("no directory")
    name = store.put(b"abc")
    assert store.get(name) == b"abc"
    (tmp_path / "az-b" / "chunks").rename(tmp_path / "az-b" / "gone")
    (tmp_path / "az-b" / "chunks").write_text("no directory")
    with pytest.raises(StorageError, match="only 1 of 3 blob stores"):
        store.put(b"more")


def test_checkpoint_round_trips_and_shares_chunks(tmp_path: Path, source: Path) -> None:
    store = publish(tmp_path, source, (10, content(1, 3)), (20, content(1, 3)[:-3] + b"END"))
    assert [c.lsn for c in store.all()] == [20, 10]
    assert store.oldest_lsn() == 10
    assert len(chunk_files(tmp_path)) == 3 * 5  # three shared, two tails
    target = tmp_path / "restored"
    restored = restore_newest(store, target)
    assert restored is not None and (restored.lsn, restored.size_bytes) == (20, 3 * CHUNK_BYTES + 3)
    assert target.read_bytes() == content(1, 3)[:-3] + b"END"


def test_old_checkpoints_and_their_chunks_are_removed(tmp_path: Path, source: Path) -> None:
    store = publish(tmp_path, source, (10, content(1, 1)))
    assert store.oldest_lsn() == 0
    stray = tmp_path / "az-b" / "chunks" / "ab" / "abcd.0a0b.tmp"
    stray.parent.mkdir(exist_ok=True)
    stray.write_bytes(b"left by a crash")
    publish(tmp_path, source, (20, content(50, 1)), (30, content(90, 1)))
    assert [c.lsn for c in store.all()] == [30, 20]
    kept = {name for c in store.all() for name in c.chunks}
    assert {path.name for path in chunk_files(tmp_path)} == kept
    for zone in ZONES:
        assert sorted(p.name for p in (tmp_path / zone / "checkpoints").iterdir()) == [
            f"{20:020d}.json",
            f"{30:020d}.json",
        ]


def test_newest_intact_checkpoint_is_restored(tmp_path: Path, source: Path) -> None:
    store = publish(tmp_path, source, (10, content(1, 2)), (20, content(50, 2)))
    lost = next(c for c in store.all() if c.lsn == 20).chunks[1]
    for path in chunk_files(tmp_path):
        if path.name == lost:
            path.unlink()
    target = tmp_path / "restored"
    restored = restore_newest(store, target)
    assert restored is not None and restored.lsn == 10
    assert target.read_bytes() == content(1, 2)
    assert scrub(store) == [lost]
    shutil.rmtree(tmp_path / "az-a")
    shutil.rmtree(tmp_path / "az-b" / "checkpoints")
    again = restore_newest(store, target)
    assert again is not None and again.lsn == 10
    assert scrub(store) == [lost]
    assert (tmp_path / "az-a" / "checkpoints" / f"{10:020d}.json").exists()
    assert restore_newest(CheckpointStore(tmp_path, "another cluster"), target) is None


def test_damaged_and_newer_format_manifests_are_ignored(tmp_path: Path, source: Path) -> None:
    store = publish(tmp_path, source, (10, b"ten"), (20, b"twenty"))
    names = [tmp_path / zone / "checkpoints" / f"{20:020d}.json" for zone in ZONES]
    document = json.loads(names[0].read_text())
    names[0].write_text("{")
    names[1].write_text(json.dumps({**document, "crc32": 1}))
    assert store.all()[0].lsn == 20
    names[2].write_text(json.dumps({**document, "format_version": 99}))
    assert [c.lsn for c in store.all()] == [10]
    assert store.oldest_lsn() == 0


def test_a_failed_publication_leaves_the_earlier_checkpoints(tmp_path: Path, source: Path) -> None:
    store = publish(tmp_path, source, (10, b"ten"))
    for zone in ZONES[:2]:
        (tmp_path / zone / "checkpoints").rename(tmp_path / zone / "moved")
        (tmp_path / zone / "checkpoints").write_text("no directory")
    source.write_bytes(b"twenty")
    with pytest.raises(StorageError):
        publish_file(store, source, 20)
    for zone in ZONES[:2]:
        (tmp_path / zone / "checkpoints").unlink()
        (tmp_path / zone / "moved").rename(tmp_path / zone / "checkpoints")
    restored = restore_newest(store, tmp_path / "restored")
    assert restored is not None
    assert (tmp_path / "restored").read_bytes() in (b"ten", b"twenty")


def test_an_unwritable_target_is_an_error(tmp_path: Path, source: Path) -> None:
    store = publish(tmp_path, source, (10, b"ten"))
    with pytest.raises(StorageError, match="can't be restored"):
        restore_newest(store, tmp_path / "absent" / "file")


def test_publisher_waits_for_the_collection_lock(tmp_path: Path, source: Path) -> None:
    store = CheckpointStore(tmp_path, "c")
    descriptor = os.open(tmp_path / "checkpoints.lock", os.O_RDWR | os.O_CREAT)
    fcntl.flock(descriptor, fcntl.LOCK_EX)
    thread = threading.Thread(target=publish_file, args=(store, source, 10))
    thread.start()
    thread.join(0.05)
    assert thread.is_alive() and not chunk_files(tmp_path)
    os.close(descriptor)
    thread.join(10)
    assert store.all()[0].lsn == 10


def test_a_state_is_pinned_while_a_large_file_is_published(tmp_path: Path, source: Path) -> None:
    store = publish(tmp_path, source, (10, content(1, 2)))
    slow = tmp_path / "slow"
    os.mkfifo(slow)
    publishing = threading.Thread(target=publish_file, args=(store, slow, 20), daemon=True)
    publishing.start()
    pinned: list[int] = []

    def pin() -> None:
        with CheckpointStore(tmp_path, "c").pin(lambda found: found[0]) as state:
            pinned.append(state.lsn)

    with slow.open("wb", buffering=0) as file:  # returns once the store has started to read
        file.write(b"x" * 1000)
        pinning = threading.Thread(target=pin, daemon=True)
        pinning.start()
        pinning.join(20)
        assert pinned == [10]
    publishing.join(20)
    assert [checkpoint.lsn for checkpoint in store.all()] == [20, 10]
    assert store.all()[0].size_bytes == 1000

"""Test an instance's file against a model: within its limit, while frozen, after a crash and without its chunks."""

from __future__ import annotations

import errno
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ChunkUnavailableError, DamagedFileError, StorageError
from aurora_mysql.storage.cache import block_file
from aurora_mysql.storage.cache.block_file import BlockFile, is_reusable
from aurora_mysql.storage.cache.eviction import SegmentedLru
from aurora_mysql.storage.cache.fetcher import ChunkFetcher
from aurora_mysql.storage.cache.geometry import BLOCK_BYTES, HEADER_BYTES, locate_page
from aurora_mysql.storage.cache.upload import upload_checkpoint, upload_for_eviction
from aurora_mysql.storage.cache.worker import CacheWorker, hydrate
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.blob_store import LocalBlobStore
from tests.support.block_files import ModelFile, open_checkpoint, publish, read_checkpoint
from tests.support.cluster import wait_for

KEYS = pytest.mark.parametrize("key", [None, RootKey.generate()], ids=["plain", "encrypted"])


@pytest.fixture
def store(tmp_path):
    return CheckpointStore(tmp_path / "volume", "c")


def create(store, path: Path, blocks: int, limit_pages: int = 0) -> ModelFile:
    model = ModelFile(BlockFile(path, store.root, ChunkFetcher(store), limit_pages * BLOCK_BYTES), seed=1)
    for page in range(blocks + 1):
        model.write_page(page)
    return model


def count_puts(monkeypatch, store) -> list[bytes]:
    puts, put = [], store.chunks.put
    monkeypatch.setattr(store.chunks, "put", lambda data: puts.append(data) or put(data))
    return puts


@KEYS
def test_concurrent_reads_and_writes_stay_within_the_limit(tmp_path, key):
    store = CheckpointStore(tmp_path / "volume", "c", root=key)
    model = create(store, tmp_path / "a" / "file", 0, limit_pages=16)
    file = model.file
    CacheWorker(file, store).start()
    for page in range(1, 49):
        model.write_page(page)

    def work(seed):
        chance = random.Random(seed)
        for _ in range(60):
            page = chance.randrange(16) * 3 + seed + 1  # each thread has a third of the blocks, as in DuckDB
            if chance.random() < 0.3:
                model.write_page(page)
            else:
                model.check_page(page)
            assert file.disk_bytes <= 16 * BLOCK_BYTES

    with closing(file), ThreadPoolExecutor(3) as pool:
        list(pool.map(work, range(3)))
        assert file.path.stat().st_blocks * 512 < 17 * BLOCK_BYTES and not is_reusable(file.path)
        assert file.read(file.size(), 0) == model.content
        assert read_checkpoint(store, publish(file, store, 1)) == model.content


@KEYS
def test_frozen_state_survives_writes_growth_and_truncation(tmp_path, key):
    store = CheckpointStore(tmp_path / "volume", "c", root=key)
    model = create(store, tmp_path / "file", 12)
    with closing(model.file) as file:
        frozen, before = file.freeze(), model.content
        for page in (0, 3, 4, 4, 12, 14):
            model.write_page(page)
        model.truncate(6)
        assert read_checkpoint(store, publish(file, store, 1, frozen)) == before
        assert file.size() == len(model.content) == locate_page(7)
        assert read_checkpoint(store, publish(file, store, 2)) == model.content
    assert sorted(path.name for path in tmp_path.glob("file*")) == ["file", "file.chunks"]


def test_only_changed_chunks_are_stored_also_after_a_crash(tmp_path, store, monkeypatch):
    model = create(store, tmp_path / "file", 40)
    publish(model.file, store, 1)
    puts = count_puts(monkeypatch, store)
    model.write_page(18)
    model.write_page(0)
    model.file.sync()
    model.file.close()
    with closing(BlockFile(tmp_path / "file", None, ChunkFetcher(store))) as file:
        assert file.base_lsn == 1
        assert read_checkpoint(store, publish(file, store, 2)) == model.content
    assert len(puts) == 2


@pytest.mark.parametrize("event", ["another release has checkpointed", "record damaged", "chunks collected"])
def test_outdated_record_of_changes_is_not_trusted(tmp_path, store, event):
    model = create(store, tmp_path / "file", 12)
    first = publish(model.file, store, 1)
    model.file.close()
    expected, record = bytearray(model.content), tmp_path / "file.chunks"
    if event == "another release has checkpointed":
        expected[5000], expected[-1] = expected[5000] ^ 1, expected[-1] ^ 1
        with (tmp_path / "file").open("r+b") as raw:
            raw.write(expected)
    elif event == "record damaged":
        record.write_text(record.read_text().replace(first.chunks[1], first.chunks[2]))
    else:
        for path in store.directory.rglob(first.chunks[1]):
            path.unlink()
    with closing(BlockFile(tmp_path / "file", None, ChunkFetcher(store))) as file:
        assert read_checkpoint(store, publish(file, store, 2)) == expected


@KEYS
def test_block_that_the_disk_has_changed_is_never_stored(tmp_path, key):
    store = CheckpointStore(tmp_path / "volume", "c", root=key)
    with closing(create(store, tmp_path / "file", 8).file) as file, ExitStack() as pins:
        failures = []
        file.on_failure = failures.append
        with file.path.open("r+b") as raw:
            raw.seek(locate_page(6) + 1000)
            raw.write(b"rot")
        with pytest.raises(DamagedFileError, match="block 5 "):
            upload_checkpoint(file, file.freeze(), store, pins)
        assert len(failures) == 1


@KEYS
def test_checkpoint_is_pinned_until_it_is_hydrated(tmp_path, key):
    store = CheckpointStore(tmp_path / "volume", "c", root=key)
    source = create(store, tmp_path / "a" / "file", 18)
    first, content = publish(source.file, store, 1), source.content
    with closing(source.file), closing(open_checkpoint(store, tmp_path / "b" / "file", first)) as file:
        for lsn in (2, 3):
            for page in range(19):
                source.write_page(page)
            publish(source.file, store, lsn)
        assert [one.lsn for one in store.all()] == [3, 2] and store.oldest_lsn() == 2
        assert file.read(100, 3 << 20) == content[3 << 20 :][:100] and not is_reusable(file.path)
        hydrate(file)
        assert is_reusable(file.path) and file.read(len(content), 0) == content
        store.collect()
        with pytest.raises(StorageError, match="no intact replica"):
            store.chunks.get(first.chunks[0])


def test_lost_chunk_fails_the_file_but_an_outage_only_a_query(tmp_path, store, monkeypatch):
    source = create(store, tmp_path / "a" / "file", 18)
    checkpoint, failures, attempts = publish(source.file, store, 1), [], threading.Semaphore(0)

    def refuse(*_):
        attempts.release()
        raise OSError(errno.EHOSTUNREACH, "down")

    monkeypatch.setattr(block_file, "_RETRY_S", 0.001)
    with closing(source.file), closing(open_checkpoint(store, tmp_path / "b" / "file", checkpoint)) as file:
        file.on_failure = failures.append
        with ThreadPoolExecutor(1) as pool, monkeypatch.context() as outage, file.waiting_out_outages():
            outage.setattr(LocalBlobStore, "read", refuse)
            read = pool.submit(file.read, BLOCK_BYTES, locate_page(6))
            assert all(attempts.acquire(timeout=20) for _ in range(9))
            outage.undo()
            assert read.result(20) == source.content[locate_page(6) : locate_page(7)]
        with monkeypatch.context() as outage, pytest.raises(ChunkUnavailableError):
            outage.setattr(LocalBlobStore, "read", refuse)
            file.read(1, locate_page(10))
        assert not failures
        for path in store.directory.rglob(checkpoint.chunks[2]):
            path.unlink()
        with pytest.raises(StorageError, match="no intact replica"):
            file.read(1, locate_page(10))
        assert len(failures) == 1


def test_writes_exceed_the_limit_while_nothing_can_be_stored(tmp_path, store, monkeypatch):
    monkeypatch.setattr(block_file, "_MAX_STALL_S", 0.01)
    monkeypatch.setattr(block_file, "_RETRY_S", 0.01)
    model = create(store, tmp_path / "file", 20, limit_pages=8)
    with closing(model.file) as file:
        assert file.disk_bytes == HEADER_BYTES + 20 * BLOCK_BYTES and file.needs_upload
        upload_for_eviction(file, store)
        assert file.disk_bytes <= 8 * BLOCK_BYTES and not file.needs_upload
        assert file.read(file.size(), 0) == model.content


def test_the_file_follows_a_changing_limit(tmp_path, store):
    model = create(store, tmp_path / "a" / "file", 20, limit_pages=64)
    with closing(model.file) as file:
        CacheWorker(file, store).start()
        file.set_limit(8 * BLOCK_BYTES)
        wait_for(lambda: file.disk_bytes <= 8 * BLOCK_BYTES, 20, "the eviction")
        assert file.read(file.size(), 0) == model.content and not is_reusable(file.path)
        file.set_limit(64 * BLOCK_BYTES)
        wait_for(lambda: is_reusable(file.path), 20, "all pages")
        assert file.is_complete and file.read(file.size(), 0) == model.content


def test_second_process_cannot_open_the_file(tmp_path):
    with closing(BlockFile(tmp_path / "file")), pytest.raises(StorageError, match="in use"):
        BlockFile(tmp_path / "file")


def test_scan_does_not_evict_pages_that_were_used_again():
    order = SegmentedLru(4)
    for page in (1, 2, 3, 4):
        order.add(page)
        order.record_hit(page)
    for page in (10, 11):
        order.add(page)
    assert list(order) == [1, 10, 11, 2, 3, 4]

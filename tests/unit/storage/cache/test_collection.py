"""Interleave garbage collection with everything that needs chunks, and check that no needed chunk is ever missing.

Each actor is a generator that yields wherever a real process could be overtaken, or crash.
"""

from __future__ import annotations

import itertools
import random
import shutil
import time
from contextlib import ExitStack

import pytest

from aurora_mysql.backup import new_cluster
from aurora_mysql.backup.origin_copy import OriginCopier
from aurora_mysql.storage.cache.block_file import BlockFile, is_reusable
from aurora_mysql.storage.cache.fetcher import ChunkFetcher
from aurora_mysql.storage.cache.geometry import BLOCK_BYTES, list_pages
from aurora_mysql.storage.cache.upload import renew_pin, upload_checkpoint, upload_for_eviction
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.checkpoints.sweep import Sweeper
from aurora_mysql.storage.chunks import index
from aurora_mysql.util.formats import READABLE_FORMATS, FixedFormats
from tests.support.block_files import ModelFile, open_checkpoint, publish, read_checkpoint
from tests.support.checkpoints import scrub
from tests.support.exhaustive import mark_seeds

BLOCKS, STEPS = 20, 150


class World:
    def __init__(self, root, seed, backend):
        self.root, self.chance, self.numbers = root, random.Random(seed), itertools.count(2)
        self.store = CheckpointStore(root / "volume", "c", backend=backend, formats=FixedFormats(READABLE_FORMATS))
        first = ModelFile(BlockFile(root / "first" / "file"), seed)
        for page in range(BLOCKS + 1):
            first.write_page(page)
        self.contents = {publish(first.file, self.store, 1).chunks: first.content}
        first.file.close()

    def check(self, state, store=None):
        assert read_checkpoint(store or self.store, state) == self.contents[state.chunks]

    def run_instance(self, name, limit_pages):
        """Start from the own file or the newest checkpoint, and then write, evict, hydrate and publish."""
        store, chance, path = self.store, self.chance, self.root / name / "file"
        if is_reusable(path):
            file = BlockFile(path, None, ChunkFetcher(store), limit_pages * BLOCK_BYTES)
            content = path.read_bytes()
        else:
            shutil.rmtree(path.parent, ignore_errors=True)
            newest = store.all()[0]
            file, content = (
                open_checkpoint(store, path, newest, limit_pages * BLOCK_BYTES),
                self.contents[newest.chunks],
            )
        model = ModelFile(file, next(self.numbers), content)
        try:
            while True:
                yield
                model.check_page(chance.choice(list_pages(0, file.size())))
                if file.needs_upload:
                    upload_for_eviction(file, store)
                elif file.should_hydrate and chance.random() < 0.3:
                    file.hydrate_next(0, BLOCKS)
                elif not file.try_unpin() and chance.random() < 0.2:
                    renew_pin(file, store)
                model.write_page(chance.randrange(1, BLOCKS + 1))
                model.write_page(0)
                if chance.random() < 0.1:
                    model.truncate(BLOCKS - 2)
                file.sync()
                if chance.random() < 0.4:
                    yield from self.publish(model)
        finally:
            file.close()

    def publish(self, model):
        frozen, content = model.file.freeze(), model.content
        yield
        with ExitStack() as pins:
            names = upload_checkpoint(model.file, frozen, self.store, pins)
            self.contents[names] = content
            yield
            lsn, is_proved = next(self.numbers), self.chance.random() < 0.3
            flags = {"proved": is_proved, "checked": not is_proved}
            self.store.publish(Checkpoint(lsn, len(content), time.time_ns() // 1000, "c", names, **flags))
        model.file.record_checkpoint(lsn)

    def backtrack(self):
        with self.store.pin(self.chance.choice) as state:
            yield
            yield
            self.check(state)

    def take_snapshot(self):
        name = f"s{next(self.numbers)}"
        with self.store.pin(lambda kept: kept[0]) as state:
            yield
            self.store.add_snapshot(name, state, (), lambda: (state.lsn, 1))
        yield from range(4)
        self.check(self.store.snapshot(name))
        self.store.delete_snapshot(name)

    def clone(self):
        target = self.root / f"clone{next(self.numbers)}"
        with self.store.pin(lambda kept: kept[0]) as state:
            yield
            options = {"share": True, "progress": lambda _: None, "origin": self.store}
            created = new_cluster.create_from_checkpoint(
                target, self.store.chunks, state, None, lambda: (1, 1), **options
            )
        assert bool(created.origin_snapshot) == self.store.location.is_bucket
        own = CheckpointStore(target / "volume", created.cluster_id)
        yield from range(4)
        self.check(own.all()[0], own)
        assert scrub(own) == []
        OriginCopier(own).copy()
        assert created.origin_snapshot not in [one.name for one in self.store.snapshots()]
        yield from range(2)
        self.check(own.all()[0], own)

    def collect(self):
        yield
        self.chance.choice((self.store.collect, Sweeper(self.store).sweep_if_due))()
        yield
        self.store.drop_older_half()


@pytest.mark.parametrize("url", ["", "memory:///cluster"], ids=["zones", "bucket"])
@pytest.mark.parametrize("seed", mark_seeds(range(12), default=[0, 1]))
def test_no_needed_chunk_is_collected(tmp_path, monkeypatch, seed, url):
    if seed % 2:
        monkeypatch.setattr(index, "PART_CHUNKS", 2)
    monkeypatch.setattr(new_cluster, "MAX_COPIED_BYTES", 0)
    monkeypatch.setattr("os.fsync", lambda _: None)
    monkeypatch.setattr("aurora_mysql.storage.cache.block_file._MAX_STALL_S", -1)  # no thread uploads meanwhile
    if url:
        bucket = ChunkBackend(url).open_bucket()
        monkeypatch.setattr(ChunkBackend, "open_bucket", lambda _: bucket)
    world = World(tmp_path, seed, ChunkBackend(url))
    kinds = [
        *(lambda limit=limit: world.run_instance(f"instance{limit}", limit) for limit in (0, 8, 12)),
        *(world.backtrack, world.take_snapshot, world.clone, world.collect),
    ]
    actors = [start() for start in kinds]
    try:
        for _ in range(STEPS):
            number = world.chance.randrange(len(actors))
            if world.chance.random() < 0.05 or next(actors[number], "ended") == "ended":
                actors[number].close()  # like a crash, this ends the actor's pins
                actors[number] = kinds[number]()
            stored, kept = world.store.chunks.list_stored(), world.store.all()
            assert all(stored.issuperset(state.iter_chunks()) for state in (*kept, *world.store.snapshots()))
            assert any(checkpoint.proved for checkpoint in kept)
    finally:
        for actor in actors:
            actor.close()
    for state in world.store.all():
        world.check(state)
    assert len(world.contents) > 3

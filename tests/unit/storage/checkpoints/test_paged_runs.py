"""Test the collection and the checks of runs with pages, on a bucket whose listings are slow, paged or fail."""

import json
import random
import time
from contextlib import ExitStack, suppress
from dataclasses import replace
from zlib import crc32

import pytest

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints import collector, directories, missing_chunks, sweep
from aurora_mysql.storage.checkpoints.directories import References
from aurora_mysql.storage.checkpoints.origin import SNAPSHOT_PREFIX
from aurora_mysql.storage.checkpoints.repair import StoreRepair
from aurora_mysql.storage.checkpoints.retention import Retention
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.checkpoints.sweep import Sweeper
from aurora_mysql.storage.chunks import manifest
from aurora_mysql.storage.chunks.chunk_set import ChunkSet, list_parts
from aurora_mysql.storage.chunks.codec import name_part
from aurora_mysql.storage.chunks.shared_runs import SharedRuns
from aurora_mysql.storage.chunks.store import ChunkScrubStats, to_chunk_name, to_object_key
from tests.simulation.backups import BACKEND, CLUSTER_ID, simulated_bucket
from tests.support import faulty_bucket
from tests.support.exhaustive import mark_seeds
from tests.support.faulty_bucket import REFUSED, TIMED_OUT


class Database:
    """Pages of four files, and some other files. Each change replaces a file and its page, as a merge would."""

    def __init__(self, root, bucket, clock, pages, seed=0):
        self.root, self.bucket, self.clock, self.chance, self.lsn = root, bucket, clock, random.Random(seed), 0
        self.store, self.pin = self.open(), ExitStack()
        self.pages = [self._store_page([self._store_file() for _ in range(4)]) for _ in range(pages)]
        self.loose = [self._store_file()]
        self.publish()

    def open(self):
        return CheckpointStore(self.root / "volume", CLUSTER_ID, backend=BACKEND, retention=Retention(0))

    def _store_file(self):
        file = name_part(self.chance.randbytes(16).hex(), self.chance.randint(1, 3))
        self.store.chunks.put_parts([(name, b"rows") for name in list_parts([file])], is_required=True)
        return file

    def _store_page(self, members):
        return self._store_file(), self.store.chunks.put_index_chunk(bytes.fromhex("".join(sorted(members)))), members

    def describe(self):
        files, index, _ = zip(*self.pages, strict=True)
        return SharedRuns("root", (*files, *self.loose), (), index, True, read_index=self.store.chunks.read_index)

    def change(self):
        """Also move files between pages and the manifest, and leave some in two places, as an unfinished merge does."""
        at, other = (self.chance.randrange(len(self.pages)) for _ in range(2))
        members = self.chance.sample([*self.pages[at][2], *self.loose, self.pages[other][2][0]], 5)
        self.pages[at], self.loose = self._store_page([*members[:3], self._store_file()]), members[4:]
        self._renew_pin()

    def _renew_pin(self):
        earlier, self.pin = self.pin, ExitStack()
        self.pin.enter_context(self.store.pin_runs(self.describe()))
        earlier.close()

    def publish(self):
        self._renew_pin()
        self.lsn, self.clock.now_us = self.lsn + 1, self.clock.now_us + 10**6
        state = Checkpoint(self.lsn, 0, time.time_ns() // 1000, CLUSTER_ID, (), proved=True, runs=self.describe())
        self.store.publish(state)
        return state

    def list_stored(self):
        return {to_chunk_name(key) for key in self.bucket.objects if key.startswith("chunks/")}

    def list_needed(self):
        return {name for state in (*self.store.all(), *self.store.snapshots()) for name in state.iter_chunks()}


@pytest.fixture
def create(tmp_path, monkeypatch):
    monkeypatch.setattr(manifest, "MAX_SMALL_PARTS", 0)
    monkeypatch.setattr(directories, "_MAX_NAMES", 2048)
    monkeypatch.setattr(sweep, "NAMES_PER_S", 10**9)
    with simulated_bucket() as (bucket, clock), ExitStack() as stack:

        def create_database(pages, seed=0):
            database = Database(tmp_path, bucket, clock, pages, seed)
            stack.callback(lambda: database.pin.close())
            return database

        yield create_database


@pytest.mark.parametrize("seed", mark_seeds(range(40), default=(0, 1, 2)))
def test_no_collection_deletes_what_a_snapshot_a_clone_or_a_read_view_needs(create, monkeypatch, seed):
    monkeypatch.setattr(faulty_bucket, "PAGE_NAMES", 2)
    monkeypatch.setattr(collector, "_READS_PER_CHECKPOINT", 2)
    database, chance = create(8, seed), random.Random(seed)
    bucket, store, held = database.bucket, database.store, []

    def go_on():
        """Do what a cluster and its users do, without faults."""
        choose_fault, bucket.choose_fault = bucket.choose_fault, lambda *_: ""
        database.change()
        state = database.publish() if chance.random() < 0.7 else None
        if (kind := chance.choice(("snapshot-", SNAPSHOT_PREFIX, "view", "", ""))) == "view" and state is None:
            (pin := ExitStack()).enter_context(store.pin_runs(runs := database.describe()))
            held.append((set(runs.iter_chunks()), pin.close))
        elif kind not in ("view", "") and state is not None:
            store.keep_as_snapshot(state, name := f"{kind}{state.lsn}")
            held.append((set(state.iter_chunks()), lambda: database.open().delete_snapshot(name)))
        if len(held) > 4:
            held.pop(chance.randrange(len(held)))[1]()
        bucket.choose_fault = choose_fault

    def disturb(kind, name):
        # A sweep holds no lock while it lists a directory, so anything can happen between two of its pages.
        if kind == "LIST" and name.startswith("chunks/") and chance.random() < 0.01:
            go_on()
        return chance.choice((REFUSED, TIMED_OUT)) if kind in kinds and chance.random() < share else ""

    for _ in range(25):
        go_on()
        kinds, share = chance.choice((("LIST",), ("GET",), ("LIST", "DELETE"))), chance.choice((0, 0.01, 0.1))
        collecting, bucket.choose_fault = chance.choice((store, database.open())), disturb
        with suppress(StorageError, OSError):
            chance.choice((collecting.collect, collecting.collect_candidates, Sweeper(collecting).sweep_if_due))()
        bucket.refuse()
        assert database.list_stored() >= database.list_needed().union(*(names for names, _ in held))
    for _, release in held:
        release()
    database.publish()
    Sweeper(store).sweep_if_due()
    assert database.list_stored() == database.list_needed() and not store.loss_marker.is_set()


def test_garbage_is_collected_without_a_listing_even_after_a_pin_has_kept_it(create):
    database = create(40)
    database.bucket.refuse("LIST", prefix="chunks")
    with database.store.pin_runs(first := database.describe()):
        kept = set(first.iter_chunks())
        for _ in range(30):
            database.change()
            database.publish()
        database.store.collect_candidates()
        assert database.list_stored() == database.list_needed() | kept != database.list_needed()
    database.store.collect_candidates()
    assert database.list_stored() == database.list_needed()


def test_a_publication_makes_few_requests_however_many_pages_there_are(create):
    database = create(2000)
    for _ in range(4):
        database.change()
        database.bucket.requests.clear()
        database.publish()
        assert database.bucket.requests.total() < 50


def test_a_damaged_manifest_retains_its_files_and_the_members_of_its_pages(create):
    database = create(2)
    stored = database.list_stored()
    database.pin.close()
    (key,) = (key for key in database.bucket.objects if key.startswith("checkpoints/"))
    database.bucket.objects[key] = database.bucket.objects[key][5:]
    database.store.collect()
    assert database.list_stored() == stored


@pytest.mark.parametrize("max_listed", [0, 10**6])
def test_a_missing_member_is_found_and_charged_to_the_states_that_need_it(create, monkeypatch, max_listed):
    monkeypatch.setattr(missing_chunks, "MAX_LISTED_CHUNKS", max_listed)
    database = create(8)
    (old,), chunks = database.store.all(), database.store.chunks
    database.change()
    new = database.publish()
    assert missing_chunks.find_missing([old, new], chunks) == [set(), set()]
    assert missing_chunks.is_complete(new, old, chunks)
    shared = set(new.iter_chunks()) & set(old.iter_chunks())
    only_new = set(new.iter_chunks()) - shared
    lost = {max(names & set(new.runs.iter_parts())) for names in (only_new, shared)}
    for name in lost:
        del database.bucket.objects[to_object_key(name)]
    assert missing_chunks.find_missing([old, new], chunks) == [lost & shared, lost]
    del database.bucket.objects[to_object_key(min(only_new & set(new.runs.index)))]
    assert not missing_chunks.is_complete(new, old, chunks)


def test_the_scrubber_reads_each_chunk_once_with_a_few_directories_in_memory(create):
    database, stats = create(8), ChunkScrubStats()
    references = References(database.store.all, database.store.chunks)
    assert [name for one in references for name in one.iter_after("")] == sorted(database.list_needed())
    database.bucket.objects[to_object_key(damaged := next(list_parts(database.pages[3][2])))] += b"rot"
    after = ""
    while after := StoreRepair(database.store).scrub_batch(after, 7, stats):
        pass
    sizes = (len(database.bucket.objects[to_object_key(name)]) for name in database.list_needed())
    assert (stats.checked_bytes, stats.lost) == (sum(sizes), [damaged])


def test_a_manifest_that_lists_every_part_is_read():
    files = name_part("a" * 32, 17), name_part("b" * 32, 1)
    state = Checkpoint(1, 0, 1, "c", (), runs=SharedRuns("root", files, has_all_tables=True))
    body = json.loads((document := json.loads(manifest.encode_manifest(state)))["body"])
    body["runs"] |= {"parts": list(list_parts(body["runs"].pop("files"))), "indexed_tables": 0}
    document |= {"body": (text := json.dumps(body)), "crc32": crc32(text.encode())}
    assert manifest.decode_manifest(json.dumps(document).encode(), "test") == replace(state, chunks=())


def test_a_chunk_set_behaves_like_a_set():
    chance = random.Random(0)
    salts, numbers = [chance.randbytes(16).hex() for _ in range(4)], (0, 1, 2, 63, 4095, 4096, 2**32 - 1)
    names = [name_part(salt, number) for salt in salts for number in numbers]
    names += [f"{names[1]}.tmp", "0" * 37 + "tmp"]
    for _ in range(200):
        models = [set(chance.sample(names, 20)) for _ in range(2)]
        one, other = map(ChunkSet, models)
        one.discard(name := chance.choice(names))
        one.keep_common(other)
        expected, files = (models[0] - {name}) & models[1], [name_part(salt, 3) for salt in salts]
        assert sorted(one) == sorted(expected) == sorted(name for name in names if name in one)
        assert len(one) == len(expected) and set(one.list_missing(files)) == set(list_parts(files)) - expected

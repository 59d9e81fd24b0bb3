"""Test stores with index chunks: what a checkpoint costs, and that losses and orphans are found without its listing."""

from __future__ import annotations

import json
import shutil

import pytest

from aurora_mysql.backup.export import export_snapshot, import_snapshot
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import StorageError
from aurora_mysql.storage.cache.block_file import BlockFile
from aurora_mysql.storage.cache.fetcher import ChunkFetcher
from aurora_mysql.storage.checkpoints import collector
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.checkpoints.sweep import Sweeper
from aurora_mysql.storage.chunks import index
from aurora_mysql.storage.chunks.codec import PLAIN_CHUNKS, EncryptedChunks
from aurora_mysql.storage.chunks.keyrings import Keyrings
from aurora_mysql.storage.chunks.store import to_object_key
from aurora_mysql.util.formats import READABLE_FORMATS, FixedFormats
from tests.support.block_files import ModelFile, publish, read_checkpoint
from tests.support.checkpoints import scrub
from tests.support.large_store import simulate_database


@pytest.mark.parametrize(("chunks", "has_bucket"), [(1 << 20, False), (1 << 16, True)])
def test_a_checkpoint_after_one_row_moves_at_most_100_mb(tmp_path, chunks, has_bucket):
    with simulate_database(tmp_path, chunks, has_bucket=has_bucket) as database:
        for work in (database.add_row, database.restart_and_add_row):
            traffic = database.measure(work)
            assert traffic.moved_bytes < 100e6 and traffic.requests < 400


def choose_formats(is_upgraded):
    return FixedFormats(READABLE_FORMATS if is_upgraded else frozenset())


class Instance:
    """A file of six chunks, which has three index chunks."""

    def __init__(self, root):
        self.root, self.lsn, self.is_upgraded = root, 0, True
        self.model = ModelFile(self.open(), 1)
        for page in range(22):
            self.model.write_page(page)

    def open(self):
        self.store = CheckpointStore(self.root / "volume", "c", formats=choose_formats(self.is_upgraded))
        return BlockFile(self.root / "file", None, ChunkFetcher(self.store))

    def restart(self):
        self.model.file.close()
        self.model.file = self.open()

    def checkpoint(self):
        self.model.write_page(0)
        self.model.file.sync()
        self.lsn += 1
        return publish(self.model.file, self.store, self.lsn)

    def assert_exact(self):
        """Assert that the newest checkpoint is right, and that each zone has the needed chunks and no others."""
        needed = {
            to_object_key(name) for one in (*self.store.all(), *self.store.snapshots()) for name in one.iter_chunks()
        }
        assert [set(zone.list_names("chunks")) for zone in self.store.location] == [needed] * 3
        assert read_checkpoint(self.store, self.store.all()[0]) == self.model.content


@pytest.fixture
def instance(tmp_path, monkeypatch):
    monkeypatch.setattr(index, "PART_CHUNKS", 2)
    monkeypatch.setattr("os.fsync", lambda _: None)
    made = Instance(tmp_path)
    yield made
    made.model.file.close()


def test_garbage_is_collected_without_a_listing(instance, monkeypatch):
    instance.store.keep_as_snapshot(instance.checkpoint(), "first")
    for name in ("list_stored", "keep_only"):
        monkeypatch.setattr(instance.store.chunks, name, lambda *_: pytest.fail("the chunks were listed"))
    for page in (9, 30, 23, 14, 2, 2):  # the gap before page 30 has chunks of zeros
        instance.model.write_page(page)
        instance.checkpoint()
    instance.model.truncate(15)
    instance.checkpoint()
    instance.store.delete_snapshot("first")
    instance.assert_exact()


def test_a_replaced_chunk_stays_while_another_part_has_it(instance):
    instance.model.write_page(40)
    zeros = instance.checkpoint().chunks[6]
    instance.model.write_page(26)
    for _ in range(3):
        newest = instance.checkpoint()
    assert newest.chunks[6] != zeros == newest.chunks[8]
    instance.store.collect_candidates()
    instance.assert_exact()


def test_manifests_keep_their_format_until_all_processes_are_upgraded(instance):
    def read_version():
        return json.loads(max(instance.root.glob("volume/az-a/checkpoints/*")).read_text())["format_version"]

    # The last round is an upgrade from release 0.5, which has stored index chunks without recording the format.
    for instance.is_upgraded, version in ((False, 2), (True, 4), (False, 4)):
        instance.restart()
        instance.checkpoint()
        assert read_version() == version
        instance.store.collect_candidates()
        instance.assert_exact()


@pytest.mark.parametrize("is_index", [False, True])
@pytest.mark.parametrize("fault", ["removed", "damaged"])
def test_a_lost_chunk_is_found_and_stored_again(instance, fault, is_index):
    chunks = instance.checkpoint().chunks
    name, others = chunks.index_chunks[1] if is_index else chunks[3], instance.store.chunks.list_stored()
    for path in instance.root.glob(f"volume/*/{to_object_key(name)}"):
        path.unlink() if fault == "removed" else path.write_bytes(b"rot")
    instance.restart()
    if fault == "removed":
        Sweeper(instance.store).sweep_if_due()
    else:
        assert scrub(instance.store) == [name]
    assert instance.store.chunks.list_stored() == others - {name}
    instance.checkpoint()
    instance.assert_exact()
    assert not instance.store.loss_marker.is_set()


@pytest.mark.parametrize("is_permanent", [False, True])
def test_an_old_checkpoint_with_an_unreadable_index_keeps_its_chunks_until_it_expires(instance, caplog, is_permanent):
    store, old, content = instance.store, instance.checkpoint(), bytes(instance.model.content)
    instance.checkpoint()
    paths = instance.root.glob(f"volume/*/{to_object_key(old.chunks.index_chunks[0])}")
    replicas, stored = {path: path.read_bytes() for path in paths}, store.chunks.list_stored()
    for path in replicas:
        path.write_bytes(b"rot")
    Sweeper(store).sweep_if_due()
    store.collect()
    assert store.chunks.list_stored() == stored and not store.loss_marker.is_set()
    assert "an index chunk of the checkpoint at LSN 1 can't be read" in caplog.text
    if not is_permanent:
        for path, data in replicas.items():
            path.write_bytes(data)
        assert read_checkpoint(store, store.all()[-1]) == content
    instance.checkpoint()
    store.collect_candidates()
    instance.assert_exact()


def test_a_collection_that_spans_checkpoints_keeps_a_chunk_that_is_used_again(instance, monkeypatch):
    monkeypatch.setattr(collector, "_READS_PER_CHECKPOINT", 1)
    store = instance.store
    instance.model.write_page(120)
    instance.checkpoint()
    orphan, reused = store.chunks.put(b"orphan"), store.chunks.put(b"reused")
    store.collector.add_candidates(map(to_object_key, (orphan, reused)))
    instance.checkpoint()
    assert orphan in store.chunks.list_stored()
    with store.pin_chunks(store.name_lists.put([reused] * 3, {}, 3, ())):
        for _ in range(5):
            instance.checkpoint()
        assert store.chunks.list_stored() & {orphan, reused} == {reused}


def test_nothing_is_collected_while_the_record_of_a_bucket_is_unreadable(tmp_path, monkeypatch):
    def fail(_):
        raise OSError("the disk fails")

    with simulate_database(tmp_path, 16, has_bucket=True) as database:
        orphan = database.store.chunks.put(b"of another history")
        for zone in database.store.location.zones:
            monkeypatch.setattr(zone, "read", lambda key, read=zone.read: (fail if "summary" in key else read)(key))
        with pytest.raises(StorageError, match="record of the bucket"):
            database.store.collect()
        assert orphan in database.store.chunks.list_stored()


def test_the_sweep_removes_orphans_and_fills_a_zone_that_was_away(instance):
    instance.checkpoint()
    sweeper, zone = Sweeper(instance.store), instance.root / "volume" / "az-b"
    instance.store.chunks.put(b"an orphan")
    sweeper.sweep_if_due()
    instance.assert_exact()
    shutil.rmtree(zone)
    zone.touch()
    instance.checkpoint()
    sweeper.sweep_if_due()
    zone.unlink()
    sweeper.sweep_if_due()
    instance.assert_exact()


def test_a_checkpoint_that_expires_during_the_sweep_is_no_loss(instance, monkeypatch):
    first, sweeper = set(instance.checkpoint().iter_chunks()), Sweeper(instance.store)
    list_directory = sweeper._list

    def expire_and_list(directory):
        while instance.lsn < 4:
            instance.checkpoint()
            instance.store.collect_candidates()
        return list_directory(directory)

    monkeypatch.setattr(sweeper, "_list", expire_and_list)
    sweeper.sweep_if_due()
    assert first - instance.store.chunks.list_stored() and not instance.store.loss_marker.is_set()
    instance.assert_exact()


def test_a_damaged_manifest_retains_the_chunks_of_its_index(instance):
    names = set(instance.checkpoint().iter_chunks())
    for path in instance.root.glob("volume/*/checkpoints/*"):
        path.write_bytes(path.read_bytes()[5:])
    instance.store.collect()
    assert instance.store.chunks.list_stored() == names


def test_a_snapshot_is_encrypted_collected_without_a_key_and_exported(instance, tmp_path):
    store, root, keyrings = instance.store, RootKey.generate(), Keyrings([tmp_path / "keys"])
    state = instance.checkpoint()
    store.copy_snapshot(state, "encrypted", PLAIN_CHUNKS, EncryptedChunks(root), lambda _: None)
    store.collect()
    with_key = CheckpointStore(store.directory, "c", root=root)
    assert read_checkpoint(with_key, with_key.snapshot("encrypted")) == instance.model.content
    export_snapshot(store.chunks, state, keyrings, tmp_path / "export", lambda _: None)
    for is_upgraded in (False, True):
        other = CheckpointStore(tmp_path / f"{is_upgraded}" / "volume", "d", formats=choose_formats(is_upgraded))
        import_snapshot(other, keyrings, tmp_path / "export", "imported", lambda _: None)
        assert bool(index.get_index(other.snapshot("imported").chunks)) == is_upgraded
        assert read_checkpoint(other, other.snapshot("imported")) == instance.model.content

"""Test that a format is turned on only when all processes read it, and that stored data then refuses the others."""

from __future__ import annotations

import json
import random
from pathlib import Path

import pytest

from aurora_mysql.backup.export import export_snapshot, import_snapshot, open_export
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import ROUTER, ClusterState, DataDir
from aurora_mysql.cluster.state.format_activation import (
    MachineFormats,
    advance_formats,
    choose_initial_formats,
    decide_formats,
)
from aurora_mysql.cluster.state.manager_dir import MANAGER
from aurora_mysql.cluster.state.recovery_file import RecoveryFile, RecoveryUploader
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError, VolumeFormatError
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.blob_store import LocalBlobStore
from aurora_mysql.storage.chunks.keyrings import Keyrings
from aurora_mysql.util import formats
from aurora_mysql.util.formats import READABLE_FORMATS, Format, FormatState

ALL_ON = FormatState(READABLE_FORMATS, READABLE_FORMATS)


def create_released(root: Path) -> DataDir:
    """Create a directory without formats, as release 0.5 leaves it."""
    directory = DataDir(root)
    directory.prepare_run()
    directory.save(ClusterState("c", "aurora"))
    return directory


def register_released(directory: DataDir, name: str, **changes: object) -> None:
    directory.register_process(name, 0)
    process = {key: value for key, value in directory.find_process(name).items() if key not in ("version", "formats")}
    (directory.run / f"{name}.json").write_text(json.dumps(process | changes))


def activate(directory: DataDir) -> FormatState:
    advance_formats(directory, directory.load(), ())
    return directory.load().formats


def read_version(path: Path) -> int:
    return json.loads(path.read_text())["format_version"]


def test_no_format_is_active_while_a_machine_could_run_an_older_release():
    new = frozenset({"new"})
    for seed in range(200):
        rng = random.Random(seed)
        # Each machine has a history of reports, of which the others may see any. The first is that of a silent machine.
        histories = [[MachineFormats()] for _ in range(3)]
        for _ in range(40):
            history = rng.choice(histories)
            before = history[-1].stored
            readable = before.required | rng.choice([new, frozenset()])  # an upgrade, or a permitted rollback
            others = [rng.choice(other) for other in histories if other is not history]
            after = decide_formats(MachineFormats(readable, before), others)
            history.append(MachineFormats(readable, after))
            assert before.required <= after.required <= readable and before.active <= after.active
            assert all(after.active <= other[-1].stored.required for other in histories)
        for history in histories * 3:
            others = [other[-1] for other in histories if other is not history]
            history.append(MachineFormats(new, decide_formats(MachineFormats(new, history[-1].stored), others)))
        assert {history[-1].stored for history in histories} == {FormatState(new, new)}


def test_a_silent_machine_holds_a_format_back_unless_another_has_activated_it():
    upgraded = MachineFormats(READABLE_FORMATS)
    assert decide_formats(upgraded, [upgraded, MachineFormats()]) == FormatState()
    assert decide_formats(upgraded, [MachineFormats(READABLE_FORMATS, ALL_ON), MachineFormats()]) == ALL_ON


@pytest.mark.parametrize("name", ["instance-1", ROUTER, "machine.storage", MANAGER])
def test_a_process_of_an_earlier_release_holds_formats_back(tmp_path, name):
    home = create_released(tmp_path)
    managed = create_released(tmp_path / "manager" / "clusters" / "one")
    owner = home if name == MANAGER else managed
    register_released(owner, name)
    assert activate(managed) == FormatState()
    assert read_version(managed.state_path) == 5 and "formats" not in managed.state_path.read_text()
    with pytest.raises(ConfigError, match=r"a tag needs release 0\.6\.0 in every process"):
        managed.formats.require(Format.TAGGED_GTIDS, "a tag")

    register_released(owner, name, version="0.6.0", formats=[Format.TAGGED_GTIDS])
    assert activate(managed).active == {Format.TAGGED_GTIDS}
    assert managed.formats.is_active(Format.TAGGED_GTIDS) and not managed.formats.is_active(Format.INDEX_CHUNKS)

    register_released(owner, name, start_time=0)  # it has exited
    assert activate(managed) == managed.formats.read() == ALL_ON
    assert read_version(managed.state_path) == 7
    register_released(owner, name)
    assert activate(managed) == ALL_ON


@pytest.mark.parametrize("name", [f"{ROUTER}.123", "machine.etcd"])
def test_processes_that_outlive_an_upgrade_hold_nothing_back(tmp_path, name):
    directory = create_released(tmp_path)
    register_released(directory, name)
    assert activate(directory) == ALL_ON


def test_a_new_cluster_has_all_formats_unless_its_manager_has_older_machines(tmp_path):
    assert DataDir(tmp_path / "new").initialise(ClusterConfig()).formats == ALL_ON
    home = create_released(tmp_path / "home")
    managed = DataDir(home.root / "manager" / "clusters" / "one")
    assert choose_initial_formats(managed) == ALL_ON
    (home.root / "machine").mkdir()
    (home.root / "machine" / "roster.json").touch()
    assert choose_initial_formats(managed) == FormatState()


def test_the_requirement_travels_with_snapshots_exports_and_buckets(tmp_path, monkeypatch):
    directory = create_released(tmp_path / "data")
    store = CheckpointStore(directory.root / "volume", "c")
    bucket = LocalBlobStore(tmp_path / "bucket")
    uploader = RecoveryUploader(directory, None)
    keyrings = Keyrings([])
    for name, manifest_version, bucket_version in (("before", 2, 1), ("after", 5, 2)):
        snapshot = store.add_snapshot(name, Checkpoint(0, 0, 1, "c", ()), [b"redo"], lambda: (1, 2))
        export_snapshot(store.chunks, snapshot, keyrings, tmp_path / name, lambda _: None)
        uploader.upload(bucket)
        assert read_version(tmp_path / name / "manifest.json") == manifest_version
        assert read_version(tmp_path / "bucket" / "recovery.json") == bucket_version
        activate(directory)
    assert open_export(tmp_path / "after")[0].formats == RecoveryFile.try_read(bucket).formats == READABLE_FORMATS

    other = CheckpointStore(create_released(tmp_path / "other").root / "volume", "c")
    import_snapshot(other, keyrings, tmp_path / "before", None, lambda _: None)
    with pytest.raises(ConfigError, match="this snapshot needs release"):
        import_snapshot(other, keyrings, tmp_path / "after", None, lambda _: None)

    monkeypatch.setattr(formats, "READABLE_FORMATS", READABLE_FORMATS - {Format.TAGGED_GTIDS})
    for read in (directory.load, lambda: open_export(tmp_path / "after"), lambda: RecoveryFile.try_read(bucket)):
        with pytest.raises(VolumeFormatError, match=r"needs release [\d.]+ or later: .*\(tagged_gtids\)"):
            read()


def test_manifests_keep_their_format_while_a_machine_may_go_back(tmp_path):
    directory = create_released(tmp_path)
    advance_formats(directory, directory.load(), [MachineFormats(READABLE_FORMATS)])
    assert directory.formats.read() == FormatState(required=READABLE_FORMATS)
    store = CheckpointStore(tmp_path / "volume", "c")
    store.add_snapshot("one", Checkpoint(0, 0, 1, "c", ()), [b"redo"], lambda: (1, 2))
    assert set(map(read_version, tmp_path.glob("volume/*/snapshots/one.json"))) == {2}


def test_the_formats_of_a_damaged_checkpoint_do_not_stop_garbage_collection(tmp_path):
    root = RootKey.generate()
    store = CheckpointStore(tmp_path / "volume", "c", root=root)
    needed = store.chunks.put(b"needed")
    store.chunks.put(b"garbage")
    checkpoint = Checkpoint(1, 6, 1, "c", (needed,), root=root.id, formats=READABLE_FORMATS)
    store.manifests.write("checkpoints", f"{1:020d}", checkpoint)
    for path in tmp_path.glob("volume/*/checkpoints/*"):
        path.write_bytes(path.read_bytes()[5:])
    store.collect()
    assert store.chunks.list_stored() == {needed}

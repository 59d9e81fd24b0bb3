"""Test the shared journal on real directories. tests/simulation covers its races and torn writes."""

from __future__ import annotations

import errno
import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from aurora_mysql.encryption.redo_cipher import EncryptedRedo
from aurora_mysql.encryption.root_key import KEY_BYTES, RootKey
from aurora_mysql.errors import QuorumLostError
from aurora_mysql.storage.copies.format import SEGMENT_HEADER_BYTES
from aurora_mysql.storage.io.disk import LocalDisk
from aurora_mysql.storage.quorum.layout import VolumeOptions
from aurora_mysql.storage.volume.reader import VolumeReader
from aurora_mysql.storage.volume.volume import Volume
from tests.unit.storage.volume.test_volume import VolumeHarness, flip_bit, is_healthy, until, write

#: Segments are synced only when half of the journal is full.
OPTIONS = VolumeOptions(
    segment_bytes=512 << 10,
    retry_interval_s=0.02,
    watch_interval_s=0.05,
    journal_bytes=32 << 10,
    journal_round_s=3600.0,
    journal_after_batches=0,
)


@pytest.fixture
def rig(tmp_path: Path) -> Iterator[VolumeHarness]:
    harness = VolumeHarness(tmp_path / "data")
    yield harness
    harness.board.clear()
    harness.close()


def journals(rig: VolumeHarness) -> list[Path]:
    return sorted(rig.root.glob("volume/*/*/journal-*"))


def wait_for_journal(volume: Volume, copies: int = 6) -> Volume:
    until(lambda: sum(writer._link.journal is not None for writer in volume.writers()) == copies)
    return volume


def crash(rig: VolumeHarness, *, loses_power: bool) -> None:
    """Stop the writer and keep the files as they were. A power loss erases the batches in all segments."""
    until(lambda: is_healthy(rig.volumes[-1]))
    image = shutil.copytree(rig.root, rig.root.with_name("image"))
    rig.volumes.pop().close()
    shutil.rmtree(rig.root)
    image.rename(rig.root)
    for path in rig.root.rglob("*.redo") if loses_power else ():
        path.write_bytes(path.read_bytes()[:SEGMENT_HEADER_BYTES].ljust(OPTIONS.segment_bytes, b"\0"))


@pytest.mark.parametrize(("disks", "journaled"), [("aaaaaa", 6), ("aabbcc", 6), ("aaaaab", 5), ("abcdef", 0)])
def test_copies_on_a_disk_share_one_journal(
    rig: VolumeHarness, monkeypatch: pytest.MonkeyPatch, disks: str, journaled: int
) -> None:
    monkeypatch.setattr(LocalDisk, "device", lambda self, path: ord(disks[int(path.name[-1]) - 1]))
    volume = wait_for_journal(rig.open(OPTIONS), journaled)
    write(volume, 1)
    until(lambda: is_healthy(volume))
    assert len({path.stat().st_ino for path in journals(rig)}) == len(set(disks[:journaled]))
    assert all(path.read_bytes().count(b"AJE1") == 1 for path in journals(rig))


@pytest.mark.parametrize("first", ["read", "last_known_vdl", "recoverable_vdl", "writer"])
def test_first_consumer_after_a_power_loss_finds_every_commit(rig: VolumeHarness, first: str) -> None:
    last = write(wait_for_journal(rig.open(OPTIONS)), 10)
    crash(rig, loses_power=True)
    for copy in (1, 2, 3):
        rig.lose(copy)
    reader = VolumeReader(rig.root)
    consumers = {
        "read": lambda: len(list(reader.read(1, last))),
        "last_known_vdl": lambda: reader.last_known_vdl() + 1,  # a batch records the VDL before it
        "recoverable_vdl": reader.recoverable_vdl,
        "writer": lambda: rig.open().vdl,
    }
    assert consumers[first]() == last


def test_segments_are_complete_without_the_journal_after_a_process_crash(rig: VolumeHarness) -> None:
    """Earlier releases, which ignore journals, rely on this during a rolling upgrade."""
    last = write(wait_for_journal(rig.open(OPTIONS)), 10)
    crash(rig, loses_power=False)
    for path in journals(rig):
        path.unlink()
    assert rig.open().vdl == last


def test_gap_in_the_journal_and_all_segments_is_reported(rig: VolumeHarness) -> None:
    write(wait_for_journal(rig.open(OPTIONS)), 10)
    crash(rig, loses_power=True)
    for path in journals(rig):
        flip_bit(path, 1000)
    with pytest.raises(QuorumLostError):
        rig.open()


def test_batches_of_any_size_are_kept_and_no_journal_stays_after_a_stop(rig: VolumeHarness) -> None:
    write(wait_for_journal(rig.open(OPTIONS)), 1, 0)
    crash(rig, loses_power=True)
    volume = wait_for_journal(rig.open(OPTIONS))
    sizes = [*[3000] * 12, 2 * OPTIONS.journal_bytes, 10] * 2
    for size in sizes:
        write(volume, 1, size)
    until(lambda: is_healthy(volume))
    assert [path.stat().st_size for path in journals(rig)] == [OPTIONS.journal_bytes] * 6
    volume.close()
    assert journals(rig) == []
    assert [len(record.payload) - 20 for record in VolumeReader(rig.root).read(1, volume.vdl)] == [0, *sizes]


def test_deleted_journal_is_replaced(rig: VolumeHarness) -> None:
    volume = wait_for_journal(rig.open(replace(OPTIONS, journal_round_s=0.05)))
    for path in journals(rig):
        path.unlink(missing_ok=True)
    write(volume, 1)
    until(lambda: len(journals(rig)) == 6)
    assert all(state.writable for state in rig.states)


@pytest.mark.parametrize("reason", ["no hard links", "nearly full"])
def test_commits_go_on_until_a_journal_is_possible(
    rig: VolumeHarness, caplog: pytest.LogCaptureFixture, reason: str
) -> None:
    def refuse(*_: object) -> None:
        raise OSError(errno.EPERM, reason)

    with pytest.MonkeyPatch.context() as patch:
        if reason == "nearly full":
            patch.setattr(LocalDisk, "free_bytes", lambda self, directory: OPTIONS.journal_bytes)
        else:
            patch.setattr(LocalDisk, "link", refuse)
        volume = rig.open(OPTIONS)
        until(lambda: reason in caplog.text)
        assert write(volume, 5) == 5
    assert write(wait_for_journal(volume), 5) == 10


def test_journal_of_an_encrypted_volume_has_no_plain_text(rig: VolumeHarness) -> None:
    cipher = EncryptedRedo(RootKey("root", bytes(KEY_BYTES)), "c")
    volume = Volume.open_for_writing(
        rig.root, rig.layout, "c", on_vdl=rig.vdls.append, on_state=rig.states.append, options=OPTIONS, cipher=cipher
    )
    rig.volumes.append(volume)
    wait_for_journal(volume).append([b"confidential"])
    until(lambda: volume.vdl == 1)
    crash(rig, loses_power=True)
    assert b"confidential" not in journals(rig)[0].read_bytes()
    assert [record.payload for record in VolumeReader(rig.root, cipher=cipher).read(1, 1)] == [b"confidential"]

"""Test the volume on real directories with copies that are lost, full, slow or corrupt, and then recover."""

from __future__ import annotations

import contextlib
import dataclasses
import errno
import shutil
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from aurora_mysql.errors import CorruptRecordError, FencedError, QuorumLostError, StorageError, VolumeFormatError
from aurora_mysql.storage.copies.format import Fence
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.copies.segment import SegmentFile
from aurora_mysql.storage.io.disk import LOCAL_DISK
from aurora_mysql.storage.io.faults import FaultInjector, FaultyDisk
from aurora_mysql.storage.quorum.copy_health import SlowCopyPolicy
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.layout import VolumeOptions, VolumeState, default_layout
from aurora_mysql.storage.volume import copy_writer
from aurora_mysql.storage.volume.reader import VolumeReader
from aurora_mysql.storage.volume.volume import Volume, create_volume

OPTIONS = VolumeOptions(
    segment_bytes=16 << 10,
    retry_interval_s=0.02,
    watch_interval_s=0.05,
    scrub_interval_s=0.05,
    copy_queue_batches=8,
    slow=SlowCopyPolicy(after_s=1.0, floor_s=0.1),
)


class HangingInjector(FaultInjector):
    """Adds a fault that does not depend on timing: a disk that hangs until the test clears the faults."""

    def __init__(self) -> None:
        super().__init__()
        self._hung_prefixes: tuple[str, ...] = ()
        self._released = threading.Event()
        #: Set once a call is blocked.
        self.has_blocked = threading.Event()

    def hang(self, directory: Path) -> None:
        self._released.clear()
        self._hung_prefixes = (f"{directory}/",)
        self._notify_watchers()

    def clear(self) -> None:
        super().clear()
        self._hung_prefixes = ()
        self._released.set()

    def affects(self, path: str) -> bool:
        return path.startswith(self._hung_prefixes) or super().affects(path)

    def inject(self, path: str, *, takes_space: bool = False, is_cached: bool = False) -> None:
        if path.startswith(self._hung_prefixes):
            self.has_blocked.set()
            self._released.wait()
        super().inject(path, takes_space=takes_space, is_cached=is_cached)


class VolumeHarness:
    """A volume in a directory, with its writers and the callbacks that they made."""

    def __init__(self, root: Path, first_lsn: int = 1) -> None:
        self.root = root
        self.layout = default_layout(root)
        self.board = HangingInjector()
        self.states: list[VolumeState] = []
        self.vdls: list[int] = []
        self.volumes: list[Volume] = []
        create_volume(root, self.layout, "c", first_lsn=first_lsn)

    def open(self, options: VolumeOptions = OPTIONS) -> Volume:
        volume = Volume.open_for_writing(
            self.root,
            self.layout,
            "c",
            on_vdl=self.vdls.append,
            on_state=self.states.append,
            options=options,
            disk=FaultyDisk(LOCAL_DISK, self.board),
        )
        self.volumes.append(volume)
        return volume

    def reopen(self) -> Volume:
        self.volumes.pop().close()
        return self.open()

    def close(self) -> None:
        for volume in self.volumes:
            volume.close()

    def path(self, copy: int) -> Path:
        return self.layout[copy - 1].path

    def lose(self, copy: int) -> None:
        """Remove a copy atomically; a running volume would refill a copy that is deleted file by file."""
        gone = self.path(copy).with_name(f"copy-{copy}.gone")
        self.path(copy).rename(gone)
        shutil.rmtree(gone)

    def segments(self, copy: int) -> list[Path]:
        return sorted(self.path(copy).glob("*.redo"), key=lambda path: path.name[15:])

    def first_lsn(self, copy: int) -> int:
        """Return the copy's first LSN from its file names, since a running volume may remove a file at any time."""
        return int(self.segments(copy)[0].stem[15:])


@pytest.fixture
def rig(tmp_path: Path) -> Iterator[VolumeHarness]:
    made = VolumeHarness(tmp_path)
    try:
        yield made
    finally:
        made.board.clear()
        made.close()


def until(condition: Callable[[], bool], timeout_s: float = 20.0) -> None:
    deadline_s = time.monotonic() + timeout_s
    while not condition():
        assert time.monotonic() < deadline_s
        time.sleep(0.002)


def write(volume: Volume, count: int, size: int = 100) -> int:
    """Commit `count` records one by one and return the last LSN."""
    lsn = 0
    for _ in range(count):
        lsn = volume.append([b"%020d" % (volume.vdl + 1) + bytes(size)])
        until(lambda lsn=lsn: volume.vdl >= lsn)  # type: ignore[misc]
    return lsn


def states(volume: Volume) -> dict[int, str]:
    return {copy.id: copy.state for copy in volume.status().copies}


def is_healthy(volume: Volume) -> bool:
    return all(copy.state == "ok" and copy.scl >= volume.vdl for copy in volume.status().copies)


def flip_bit(path: Path, at: int) -> None:
    data = bytearray(path.read_bytes())
    data[at] ^= 1
    with path.open("r+b") as file:
        file.write(data)


def test_writer_and_readers_read_commits_in_order(rig: VolumeHarness) -> None:
    volume = rig.open()
    volume.append([b"a", b"b", b"c"])
    last = volume.append([b"d"])
    until(lambda: volume.vdl == last)
    expected = [(1, b"a", False), (2, b"b", False), (3, b"c", True), (4, b"d", True)]
    assert [(r.lsn, r.payload, r.cpl) for r in volume.read(1, 100)] == expected
    reader = VolumeReader(rig.root, rig.layout, "c")
    assert [(r.lsn, r.payload, r.cpl) for r in reader.read(1, last)] == expected
    until(lambda: rig.vdls[-1:] == [last])
    assert rig.vdls == sorted(rig.vdls)


def test_a_restart_keeps_everything_in_a_new_epoch(rig: VolumeHarness) -> None:
    last = write(rig.open(), 20)
    volume = rig.reopen()
    assert (volume.vdl, volume.epoch) == (last, 2)
    assert write(volume, 1) == last + 1
    assert [r.epoch for r in volume.read(last, last + 1)] == [1, 2]


def test_a_writer_reads_each_copy_once_before_it_opens(rig: VolumeHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    """Commits wait for this read, and the last segment may be full."""
    last = write(rig.open(), 20)
    read: list[int] = []
    whole = LocalCopy.scan_extent
    monkeypatch.setattr(LocalCopy, "scan_extent", lambda copy, history: (read.append(copy.id), whole(copy, history))[1])
    volume = rig.reopen()
    until(lambda: states(volume) == dict.fromkeys(range(1, 7), "ok"))
    assert sorted(read) == list(range(1, 7)) and volume.vdl == last


def test_segments_rotate_and_collection_leaves_what_is_needed(rig: VolumeHarness) -> None:
    volume = rig.open()
    last = write(volume, 100, 1000)
    until(lambda: is_healthy(volume))
    assert all(len(rig.segments(copy)) > 3 for copy in range(1, 7))
    volume.collect(50)
    starts = {rig.first_lsn(copy) for copy in range(1, 7)}
    assert 1 < max(starts) <= 50
    assert [r.lsn for r in volume.read(50, last)] == list(range(50, last + 1))
    volume = rig.reopen()
    assert [r.lsn for r in volume.read(50, last)] == list(range(50, last + 1))


def test_concurrent_collections_remove_each_segment_once(rig: VolumeHarness, caplog) -> None:
    volume = rig.open()
    last = write(volume, 300, 1000)
    until(lambda: is_healthy(volume))
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(volume.collect, [last] * 4))
    assert rig.first_lsn(1) > 1 and "can't be removed" not in caplog.text


def test_collection_keeps_redo_for_a_lagging_copy(rig: VolumeHarness) -> None:
    """After the loss of a zone and one more copy, only this copy and two others remain: too few to rebuild it."""
    volume = rig.open()
    write(volume, 10, 1000)
    until(lambda: is_healthy(volume))
    rig.board.add([rig.path(2)], 100, 600)
    last = write(volume, 100, 1000)
    until(lambda: states(volume)[2] == "behind" and all(volume.status().copies[n].scl == last for n in (2, 3, 4, 5)))
    volume.collect(90)
    rig.volumes.pop().close()
    for copy in (1, 5, 6):
        rig.lose(copy)
    rig.board.clear()
    volume = rig.open()
    until(lambda: is_healthy(volume))
    assert [r.lsn for r in volume.read(90, last)] == list(range(90, last + 1))


def test_redo_kept_for_a_lagging_copy_is_bounded(rig: VolumeHarness) -> None:
    volume = rig.open(dataclasses.replace(OPTIONS, hold_bytes=40 << 10))
    until(lambda: is_healthy(volume))
    rig.board.add([rig.path(2)], 100, 600)
    write(volume, 1)
    until(lambda: states(volume)[2] == "behind")
    for count, kept in ((20, True), (60, False)):
        last = write(volume, count, 1000)
        # A copy may be up to date and still excluded, if its queue overflowed on a busy machine.
        until(lambda last=last: [(c.state, c.scl) for c in volume.status().copies].count(("ok", last)) == 5)  # type: ignore[misc]
        volume.collect(last)
        assert (rig.first_lsn(3) == 1) == kept
    rig.board.clear()
    until(lambda: is_healthy(volume))


def test_collection_frees_space_on_a_full_disk(rig: VolumeHarness) -> None:
    volume = rig.open()
    last = write(volume, 60, 1000)
    until(lambda: is_healthy(volume))
    rig.board.add([rig.path(2)], 100, 600, error=errno.ENOSPC)
    write(volume, 20, 1000)
    until(lambda: states(volume)[2] == "full")
    assert rig.first_lsn(2) == 1
    volume.collect(last)
    until(lambda: rig.first_lsn(2) > 30)
    rig.board.clear()
    until(lambda: is_healthy(volume))


def test_lost_copies_are_refilled_while_commits_go_on(rig: VolumeHarness) -> None:
    volume = rig.open()
    write(volume, 30)
    for copy in (1, 4):
        rig.lose(copy)
    write(volume, 30)
    until(lambda: is_healthy(volume) and rig.path(1).exists() and rig.path(4).exists())
    last = volume.vdl
    rig.volumes.pop().close()
    for copy in (2, 3, 5):
        rig.lose(copy)
    assert rig.open().vdl == last


@pytest.mark.parametrize("commits", [1, 3 * OPTIONS.copy_queue_batches])
def test_copy_rejoins_although_commits_arrive_during_every_refill(
    rig: VolumeHarness, monkeypatch: pytest.MonkeyPatch, commits: int
) -> None:
    volume = rig.open()
    until(lambda: is_healthy(volume))
    join, rejoined = volume.join, threading.Event()

    def join_after_commits(writer: copy_writer.CopyWriter, scl: int) -> bool:
        for _ in range(commits):
            write(volume, 1)
        if not join(writer, scl):
            return False
        write(volume, 1)  # the backlog must not count as a full queue
        if writer.live:
            rejoined.set()
        return True

    monkeypatch.setattr(volume, "join", join_after_commits)
    rig.lose(1)
    assert rejoined.wait(20)
    until(lambda: volume.status().copies[0].scl == volume.vdl)


def test_full_copy_is_excluded_and_rejoins(rig: VolumeHarness) -> None:
    volume = rig.open()
    until(lambda: is_healthy(volume))
    rig.board.add([rig.path(2)], 100, 600, error=errno.ENOSPC)
    write(volume, 10)
    until(lambda: states(volume)[2] == "full")
    assert not any(state.writable is False for state in rig.states)
    rig.board.clear()
    until(lambda: is_healthy(volume))


def test_without_four_disks_commits_wait_and_nothing_is_lost(rig: VolumeHarness) -> None:
    volume = rig.open()
    before = write(volume, 5)
    rig.board.add([rig.path(copy) for copy in (1, 2, 3)], 100, 600, error=errno.ENOSPC)
    lsn = volume.append([b"waits"])
    until(lambda: bool(rig.states) and not rig.states[-1].writable)
    assert volume.vdl == before
    assert [r.lsn for r in volume.read(1, 100)] == list(range(1, before + 1))
    rig.board.clear()
    until(lambda: volume.vdl == lsn)
    assert rig.states[-1].writable


def test_commits_do_not_wait_for_a_hung_copy(rig: VolumeHarness) -> None:
    volume = rig.open()
    rig.board.hang(rig.path(6))
    write(volume, 60)
    until(rig.board.has_blocked.is_set)
    assert volume.status().copies[5].scl < volume.vdl
    rig.board.clear()
    until(lambda: is_healthy(volume))


SLOW = dataclasses.replace(
    OPTIONS, copy_queue_batches=1000, slow=SlowCopyPolicy(after_s=0.5, ratio=3.0, floor_s=0.1), scrub_bytes_per_s=0
)
#: The write delay of a slow copy. On a busy disk, the other copies take up to 100 ms.
DELAY_MS = (500, 500)


def write_until(volume: Volume, condition: Callable[[], bool]) -> int:
    """Commit until `condition` holds and return the last LSN."""
    deadline_s, lsn = time.monotonic() + 30, 0
    while not condition():
        assert time.monotonic() < deadline_s
        lsn = write(volume, 1)
    return lsn


def test_slow_copy_is_excluded_and_rejoins_when_fast(rig: VolumeHarness) -> None:
    volume = rig.open(SLOW)
    write(volume, 5)
    rig.board.add([rig.path(6)], 100, 600, delay_ms=DELAY_MS)
    write_until(volume, lambda: states(volume)[6] == "slow")
    assert not volume.log.get_progress(6).queued_batches
    last = write(volume, 20)
    found = volume.status().copies[5]
    assert (found.state, found.scl < last) == ("slow", True)
    until(lambda: (volume.status().copies[5].latency_ms or 0) >= DELAY_MS[0])
    assert volume.status().writable
    rig.board.clear()
    until(lambda: is_healthy(volume))
    copy = LocalCopy(rig.layout[5], "c")
    assert [r.lsn for r in copy.read(copy.read_history(), 1, last)] == list(range(1, last + 1))
    reopened = rig.reopen()
    until(lambda: is_healthy(reopened))


def test_slow_copy_rejoins_when_the_quorum_needs_it(rig: VolumeHarness) -> None:
    volume = rig.open(SLOW)
    write(volume, 5)
    rig.board.add([rig.path(6)], 100, 600, delay_ms=DELAY_MS)
    write_until(volume, lambda: states(volume)[6] == "slow")
    rig.board.clear()
    rig.board.add([rig.path(6)], 100, 600, delay_ms=(60, 60))
    rig.board.add([rig.path(1), rig.path(2)], 100, 600)
    lsn = volume.append([b"needs the slow one"])
    until(lambda: volume.vdl == lsn)
    assert states(volume)[6] in ("repairing", "ok")
    write(volume, 2)
    assert states(volume)[6] == "ok"


def test_close_does_not_wait_for_a_slow_copy(rig: VolumeHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    # If close() waited for this copy as it does for healthy ones, it would never return.
    monkeypatch.setattr(copy_writer, "_JOIN_S", 3600.0)
    volume = rig.open(SLOW)
    write(volume, 5)
    rig.board.add([rig.path(6)], 100, 600, delay_ms=DELAY_MS)
    write_until(volume, lambda: states(volume)[6] == "slow")
    rig.board.hang(rig.path(6))
    until(rig.board.has_blocked.is_set)
    closing = threading.Thread(target=volume.close)
    closing.start()
    until(lambda: not closing.is_alive())


@pytest.mark.parametrize("where", ["first segment", "last segment", "segment header", "fence", "identity", "history"])
def test_corruption_is_detected_and_repaired(rig: VolumeHarness, where: str) -> None:
    volume = rig.open()
    write(volume, 60, 1000)
    until(lambda: is_healthy(volume))
    path, at = {
        "first segment": (rig.segments(3)[0], 300),
        "last segment": (rig.segments(3)[-1], 300),
        "segment header": (rig.segments(3)[0], 20),
        "fence": (rig.path(3) / "fence", 9),
        "identity": (rig.path(3) / "copy.json", 12),
        "history": (next(rig.path(3).glob("epochs-*")), 14),
    }[where]
    flip_bit(path, at)
    if where in ("identity", "history"):  # read only when the volume is opened
        volume = rig.reopen()
    copy = LocalCopy(rig.layout[2], "c")

    def healthy() -> bool:
        try:
            copy.check_identity()
            history = copy.read_history()
            sum(copy.scrub(history, 1, volume.vdl))
            return is_healthy(volume) and copy.read_fence().epoch == volume.epoch and copy.is_complete()
        except (StorageError, OSError):
            return False

    until(healthy)
    write(volume, 1)


def test_a_later_writer_fences_the_first(rig: VolumeHarness) -> None:
    first = rig.open()
    last = write(first, 5)
    second = rig.open()
    assert (second.epoch, second.vdl) == (first.epoch + 1, last)
    until(lambda: any(state.fenced for state in rig.states))
    with pytest.raises(FencedError):
        first.append([b"too late"])
    write(second, 1)
    with pytest.raises(FencedError):
        LocalCopy(rig.layout[0], "c").raise_fence(Fence(first.epoch, bytes(16)))


def test_group_is_accepted_up_to_the_queue_limit(rig: VolumeHarness) -> None:
    volume = rig.open(dataclasses.replace(OPTIONS, max_queued_bytes=250))
    assert volume.append_group([[b"a" * 100], [b"b" * 50, b"c" * 50], [b"d" * 100]]) == [1, 3]
    until(lambda: volume.vdl == 3)
    assert volume.append_group([[b"d" * 100]]) == [4]
    until(lambda: volume.vdl == 4)
    assert [(r.lsn, r.payload[:1], r.cpl) for r in volume.read(1, 9)] == [
        (1, b"a", True), (2, b"b", False), (3, b"c", True), (4, b"d", True),
    ]  # fmt: skip


def open_with_short_wait(rig: VolumeHarness) -> None:
    """Open a volume that is expected to find no write quorum, without the usual ten seconds of waiting for one."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("aurora_mysql.storage.volume.volume._OPEN_WAIT_S", 1.5)
        rig.open()


def test_the_undecided_tail_is_cut_off_on_every_copy(rig: VolumeHarness) -> None:
    volume = rig.open()
    last = write(volume, 5)
    rig.board.add([rig.path(copy) for copy in (1, 2, 3)], 100, 600)
    volume.append([b"on three copies"])
    until(lambda: all(c.scl == last + 1 for c in volume.status().copies[3:]))
    rig.volumes.pop().close()
    rig.board.clear()
    for copy in (4, 5, 6):
        rig.path(copy).rename(rig.path(copy).with_name(f"away-{copy}"))
        rig.path(copy).write_text("not a directory")
    with pytest.raises(QuorumLostError, match="4 are needed"):
        open_with_short_wait(rig)
    rig.path(4).unlink()  # it can be rebuilt from the three copies without the tail
    volume = rig.open()
    assert volume.vdl == last
    volume.append([b"another"])
    until(lambda: volume.vdl == last + 1)
    for copy in (5, 6):
        # Replace atomically, because the volume would recreate a copy that is briefly missing.
        link = rig.path(copy).with_name("link")
        link.symlink_to(f"away-{copy}")
        link.replace(rig.path(copy))
    until(lambda: is_healthy(volume))
    for place in rig.layout:
        local = LocalCopy(place, "c")
        assert [r.payload for r in local.read(local.read_history(), last + 1, last + 1)] == [b"another"]


def test_recovered_records_are_shown_only_when_four_copies_have_them(rig: VolumeHarness) -> None:
    write(rig.open(), 3)
    rig.volumes.pop().close()
    rig.board.add([rig.path(copy) for copy in (1, 2, 3)], 100, 600)
    with pytest.raises(QuorumLostError):
        open_with_short_wait(rig)


def test_a_copy_of_another_cluster_or_format_is_refused(rig: VolumeHarness) -> None:
    rig.open()
    rig.volumes.pop().close()
    with pytest.raises(VolumeFormatError, match="belongs to cluster c"):
        LocalCopy(rig.layout[0], "another").check_identity()
    (rig.path(1) / "copy.json").write_text('{"format": 9, "cluster_id": "c", "copy": 1, "az": "az-a"}')
    with pytest.raises(VolumeFormatError, match="volume format 9"):
        rig.open()
    with pytest.raises(StorageError, match="already holds a copy"):
        create_volume(rig.root, rig.layout, "c")


class TestCopy:
    """Tests of a single copy."""

    HISTORY = EpochHistory(((1, 1),))

    def copy(self, rig: VolumeHarness) -> LocalCopy:
        write(rig.open(), 6, 10)
        until(lambda: is_healthy(rig.volumes[-1]))
        rig.volumes.pop().close()
        return LocalCopy(rig.layout[0], "c")

    def test_a_torn_tail_ends_the_log(self, rig: VolumeHarness) -> None:
        copy = self.copy(rig)
        path = rig.segments(1)[0]
        with SegmentFile(path) as segment:
            *_, (header, _, at) = segment.batches()
        flip_bit(path, at + 60)
        assert copy.scan_extent(self.HISTORY) == (header.first_lsn - 1, header.first_lsn - 1, False)

    def test_damage_before_the_end_is_no_torn_tail(self, rig: VolumeHarness) -> None:
        copy = self.copy(rig)
        path = rig.segments(1)[0]
        with SegmentFile(path) as segment:
            _, (_, _, at), *_ = segment.batches()
        flip_bit(path, at + 60)
        assert copy.scan_extent(self.HISTORY)[2]
        with pytest.raises(CorruptRecordError):
            sum(copy.scrub(self.HISTORY, 1, 6))

    def test_records_of_an_epoch_that_was_cut_off_do_not_count(self, rig: VolumeHarness) -> None:
        copy = self.copy(rig)
        later = self.HISTORY.with_epoch(2, 4)
        assert copy.scan_extent(later) == (3, 3, False)
        assert [r.lsn for r in copy.read(later, 1, 6)] == [1, 2, 3]

    def test_a_lost_segment_is_noticed(self, rig: VolumeHarness) -> None:
        volume = rig.open()
        write(volume, 60, 1000)
        until(lambda: is_healthy(volume))
        rig.volumes.pop().close()
        copy = LocalCopy(rig.layout[0], "c")
        rig.segments(1)[1].unlink()
        assert copy.scan_extent(self.HISTORY)[2]

    def test_a_short_segment_of_a_failed_writer_hides_nothing(self, rig: VolumeHarness) -> None:
        copy = self.copy(rig)
        for start in (3, 4):
            file, _ = copy.allocator.new_segment(2, start, 1, 4096)
            file.close()
        assert copy.scan_extent(self.HISTORY)[:2] == (6, 6)
        assert [r.lsn for r in copy.read(self.HISTORY, 5, 6)] == [5, 6]
        copy.remove_below(4, self.HISTORY)
        assert [r.lsn for r in copy.read(self.HISTORY, 4, 6)] == [4, 5, 6]

    def test_fenced_writer_deletes_nothing(self, rig: VolumeHarness) -> None:
        copy = self.copy(rig)
        held = copy.read_fence()
        file, _ = copy.allocator.new_segment(1, 7, 1, 4096)
        file.close()
        copy.raise_fence(Fence(9, bytes(16)))
        before = rig.segments(1)
        with pytest.raises(FencedError):
            copy.format("c", EpochHistory(), held, refilling_for=held.epoch)
        with pytest.raises(FencedError):
            copy.remove_void(self.HISTORY, 0, held)
        assert rig.segments(1) == before


class TestReplacingACopy:
    def test_copy_is_replaced_during_writes(self, rig: VolumeHarness, tmp_path: Path) -> None:
        volume = rig.open()
        for number in range(50):
            volume.append([b"%d" % number * 100])
        new = tmp_path / "new-disk" / "g"
        assert volume.replace_copy(6, new) == 7
        volume.append([b"meanwhile"])
        until(lambda: volume.membership.number == 3)
        assert [copy.id for copy in volume.status().copies] == [1, 2, 3, 4, 5, 7]
        last = volume.append([b"after"])
        until(lambda: volume.vdl == last)
        rig.lose(6)
        until(lambda: all(copy.scl == last for copy in volume.status().copies))
        volume = rig.reopen()
        assert [copy.path for copy in volume.status().copies][-1] == new
        records = list(VolumeReader(rig.root, rig.layout, "c").read(1, last))
        assert [record.lsn for record in records] == list(range(1, last + 1))

    def test_replacement_can_be_cancelled_while_the_copy_fills(self, rig: VolumeHarness, tmp_path: Path) -> None:
        volume = rig.open()
        new = tmp_path / "new"
        rig.board.add([new], 100, 60, delay_ms=(50, 50))
        volume.replace_copy(1, new)
        until(lambda: volume.membership.phase == "replacing")
        assert volume.status().change == "copy 1 is being replaced by copy 7"
        assert volume.cancel_replacement() == 1
        until(lambda: volume.membership.number == 3)
        last = volume.append([b"after"])
        until(lambda: volume.vdl == last)
        assert [copy.id for copy in volume.status().copies] == [1, 2, 3, 4, 5, 6]
        with pytest.raises(StorageError, match="no copy is being replaced"):
            volume.cancel_replacement()

    def test_next_writer_resumes_the_replacement(self, rig: VolumeHarness, tmp_path: Path) -> None:
        volume = rig.open()
        volume.append([b"x"])
        new = tmp_path / "new"
        rig.board.add([new], 100, 60, delay_ms=(100, 100))
        volume.replace_copy(3, new)
        until(lambda: volume.membership.phase == "replacing")
        rig.board.clear()
        volume = rig.reopen()
        until(lambda: volume.membership.number == 3)
        assert [copy.id for copy in volume.status().copies] == [1, 2, 7, 4, 5, 6]

    def test_a_replaced_copy_that_comes_back_takes_no_part(self, rig: VolumeHarness, tmp_path: Path) -> None:
        volume = rig.open()
        first = volume.append([b"x"])
        until(lambda: volume.vdl == first)
        kept = [tmp_path / f"kept-{copy}" for copy in (4, 5, 6)]
        for number, (copy, moved) in enumerate(zip((4, 5, 6), kept, strict=True), 1):
            volume.replace_copy(copy, tmp_path / f"new-{copy}")
            until(lambda number=number: volume.membership.number == 3 * number)  # type: ignore[misc]
            rig.path(copy).rename(moved)
        last = volume.append([b"y"])
        until(lambda: volume.vdl == last)
        rig.volumes.pop().close()
        for copy, moved in zip((4, 5, 6), kept, strict=True):
            moved.rename(rig.path(copy))
        for copy in (1, 2):
            rig.lose(copy)
        volume = rig.open()  # copy 3 and the new copies; the three replaced ones are stale
        assert volume.vdl == last

    @pytest.mark.parametrize("inside", ["", "deeper"])
    def test_a_directory_in_use_is_refused(self, rig: VolumeHarness, inside: str) -> None:
        volume = rig.open()
        with pytest.raises(StorageError, match="is where copy 2 is"):
            volume.replace_copy(1, rig.path(2) / inside)
        (rig.root / "mine").mkdir()
        (rig.root / "mine" / "letter").write_text("dear")
        with pytest.raises(StorageError, match="is not empty"):
            volume.replace_copy(1, rig.root / "mine")
        assert volume.membership.number == 0


def test_truncated_fence_is_repaired_without_a_crash(rig: VolumeHarness) -> None:
    """Reading a truncated fence through a memory map would raise SIGBUS."""
    volume = rig.open()
    last = volume.append([b"x"])
    until(lambda: volume.vdl == last)
    (rig.path(2) / "fence").write_bytes(b"")
    for number in range(20):
        last = volume.append([b"%d" % number])
    until(lambda: volume.vdl == last)
    until(lambda: all(copy.state == "ok" and copy.scl == last for copy in volume.status().copies))


def test_refilled_copy_is_not_trusted_if_three_others_are_fenced(rig: VolumeHarness) -> None:
    """A later writer may have used the copy before it was lost, and then it has fenced at least three others."""
    volume = rig.open()
    last = volume.append([b"x"])
    until(lambda: volume.vdl == last)
    later = Fence(volume.epoch + 1, bytes(16))
    for copy in (2, 3, 4):
        LocalCopy(rig.layout[copy - 1], "c").raise_fence(later)
    with pytest.raises(FencedError):
        volume.peers.verify_no_later_writer(1)


@pytest.mark.parametrize("records", [0, 3])
def test_a_restored_log_needs_no_records_from_before_its_start(tmp_path: Path, records: int) -> None:
    with contextlib.closing(VolumeHarness(tmp_path, first_lsn=500)) as rig:
        volume = rig.open()
        if records:
            write(volume, records)
        volume.collect(1)
        rounds = volume.status().scrub.rounds
        until(lambda: volume.status().scrub.rounds > rounds + 2)
        assert volume.status().scrub.damaged == 0 and is_healthy(volume)
        assert write(volume, 1) == 500 + records


def test_segment_collected_during_a_scrub_is_not_damage(rig: VolumeHarness) -> None:
    volume = rig.open(dataclasses.replace(OPTIONS, scrub_bytes_per_s=0))
    last = write(volume, 60, 1000)
    until(lambda: is_healthy(volume))
    copy = LocalCopy(rig.layout[2], "c")
    scrub = copy.scrub(volume.history, 1, last)
    next(scrub)  # it has listed the segments
    volume.collect(last)
    assert len(rig.segments(3)) < 3
    assert sum(scrub) > 0  # the rest, to the end
    rig.segments(3)[0].unlink()
    with pytest.raises(CorruptRecordError):
        list(copy.scrub(volume.history, last, last))

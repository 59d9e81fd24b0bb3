"""Test segment preallocation: the start LSN, a segment that is ready too late, and crash recovery."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from aurora_mysql.storage.copies.format import Fence, SegmentHeader
from aurora_mysql.storage.copies.local_copy import LocalCopy, create_volume
from aurora_mysql.storage.copies.preallocation import NO_LSN, SegmentPreallocator, estimate_next_start
from aurora_mysql.storage.copies.segment import SegmentFile
from aurora_mysql.storage.copies.segment_allocator import SegmentAllocator
from aurora_mysql.storage.io.disk import LOCAL_DISK
from aurora_mysql.storage.io.runtime import ThreadRuntime, Worker
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.layout import VolumeOptions, default_layout
from aurora_mysql.storage.volume.local_writer import LocalCopyWriter
from aurora_mysql.storage.volume.volume import Volume

OPTIONS = VolumeOptions(segment_bytes=16 << 10, retry_interval_s=0.02, watch_interval_s=0.05)


@pytest.mark.parametrize(
    ("start", "last", "used", "left", "expected"),
    [
        (1, 100, 1000, 1000, 176),  # three quarters of the remaining capacity
        (501, 600, 1000, 1000, 676),
        (1, 1, 1000, 1000, 2),  # with large records, the next LSN
        (1, 100, 1000, 0, 101),
        (1, 100, 1000, 10, 101),
    ],
)
def test_the_next_segment_begins_before_this_one_is_full(
    start: int, last: int, used: int, left: int, expected: int
) -> None:
    assert estimate_next_start(start, last, used, left) == expected


class ManualRuntime(ThreadRuntime):
    """A runtime that runs spawned work only when the test calls `run`."""

    def __init__(self) -> None:
        self.waiting: list[Callable[[], None]] = []

    def spawn(self, work: Callable[[], None], name: str) -> Worker:
        self.waiting.append(work)
        return super().spawn(lambda: None, name)

    def run(self) -> None:
        while self.waiting:
            self.waiting.pop(0)()


class TestOneCopy:
    FENCE = Fence(1, bytes(16))

    @pytest.fixture
    def copy(self, tmp_path: Path) -> LocalCopy:
        create_volume(tmp_path, default_layout(tmp_path), "c")
        copy = LocalCopy(default_layout(tmp_path)[0], "c")
        copy.raise_fence(self.FENCE)
        return copy

    def order(self, copy: LocalCopy, start: int) -> tuple[SegmentPreallocator, ManualRuntime]:
        runtime = ManualRuntime()
        following = SegmentPreallocator(copy, self.FENCE, runtime)
        following.request(SegmentHeader(1, start, 1, copy.allocator.new_seed(), ahead=True), 4096)
        return following, runtime

    def files(self, copy: LocalCopy) -> list[str]:
        return [name for name in LOCAL_DISK.names(copy.path) if name.startswith("seg-")]

    def test_segment_is_ready_at_its_start_lsn(self, copy: LocalCopy) -> None:
        following, runtime = self.order(copy, 50)
        assert following.start_lsn == 50
        runtime.run()
        made = following.take(50, 4096)
        assert made is not None and made.file is not None and made.file.size() == 4096
        assert following.start_lsn == NO_LSN and following.take(50, 10) is None
        made.file.close()
        assert [name.start_lsn for name in copy.segments()] == [50]

    @pytest.mark.parametrize(("start", "need"), [(49, 10), (51, 10), (50, 4097)])
    def test_unsuitable_segment_is_removed(self, copy: LocalCopy, start: int, need: int) -> None:
        following, runtime = self.order(copy, 50)
        runtime.run()
        assert following.take(start, need) is None
        assert self.files(copy) == []

    def test_abandoned_segment_never_replaces_another(self, copy: LocalCopy) -> None:
        following, runtime = self.order(copy, 50)
        assert following.take(50, 10) is None
        file, seed = copy.allocator.new_segment(1, 50, 1, 8192)
        runtime.run()
        assert file.identity() == LOCAL_DISK.identity(copy.path / self.files(copy)[0])
        file.close()
        with SegmentFile(copy.path / self.files(copy)[0]) as segment:
            assert (segment.header.seed, segment.header.ahead) == (seed, False)

    def test_fenced_writer_creates_no_segment(self, copy: LocalCopy) -> None:
        following, runtime = self.order(copy, 50)
        copy.raise_fence(Fence(2, bytes(16)))
        runtime.run()
        assert following.take(50, 10) is None
        assert self.files(copy) == []

    def test_crash_leftovers_are_ignored_and_removed(self, copy: LocalCopy) -> None:
        history = EpochHistory(((1, 1),))
        copy.write_history(history)
        file, _ = copy.allocator.new_segment(1, 1, 0, 4096)
        file.close()
        file, _ = copy.allocator.create_temp_segment(SegmentHeader(1, 90, 1, 7, ahead=True), 4096)  # no name yet
        file.close()
        _, runtime = self.order(copy, 50)
        runtime.run()
        assert copy.scan_extent(history) == (0, 0, False)
        copy.remove_below(60, history)
        assert [name.start_lsn for name in copy.segments()] == [1, 50]
        copy.remove_void(history, 0, self.FENCE)
        assert [name for name in self.files(copy) if not name.endswith("00001.redo")] == []


@pytest.fixture
def volume(tmp_path: Path) -> Iterator[Volume]:
    create_volume(tmp_path, default_layout(tmp_path), "c")
    opened = open_volume(tmp_path)
    try:
        yield opened
    finally:
        opened.close()


def open_volume(root: Path) -> Volume:
    layout = default_layout(root)
    return Volume.open_for_writing(root, layout, "c", on_vdl=lambda _: None, on_state=lambda _: None, options=OPTIONS)


def until(condition: Callable[[], bool]) -> None:
    deadline_s = time.monotonic() + 20
    while not condition():
        assert time.monotonic() < deadline_s
        time.sleep(0.002)


def write(volume: Volume, count: int) -> None:
    """Append records one by one, waiting each time for all copies and their preallocation."""
    for _ in range(count):
        lsn = volume.append([bytes(500)])
        until(lambda lsn=lsn: all(writer.scl >= lsn for writer in volume.writers()))  # type: ignore[misc]
        until(lambda: all(_is_preallocated(writer) for writer in volume.writers()))


def _is_preallocated(writer: LocalCopyWriter) -> bool:
    if writer.unused_bytes > OPTIONS.segment_bytes // 2:
        return True
    pending = writer._preallocator._pending
    return pending is not None and pending.ready


def test_no_commit_waits_for_a_new_segment(volume: Volume, monkeypatch: pytest.MonkeyPatch) -> None:
    until(lambda: all(writer.state == "ok" for writer in volume.writers()))

    def refuse(*_: object) -> None:
        raise AssertionError("a copy's thread makes a segment")

    monkeypatch.setattr(SegmentAllocator, "new_segment", refuse)
    write(volume, 120)
    for writer in volume.writers():
        assert len(writer.copy.segments()) > 4
    assert [record.lsn for record in volume.read(1, 120)] == list(range(1, 121))


def test_preallocated_segment_is_ignored_after_a_crash(volume: Volume, tmp_path: Path) -> None:
    until(lambda: all(writer.state == "ok" for writer in volume.writers()))
    write(volume, 20)
    assert all(writer._preallocator._pending is not None for writer in volume.writers())
    later = open_volume(tmp_path)  # the first one has not cleaned up
    try:
        assert later.vdl == 20
        until(lambda: all(writer.state == "ok" for writer in later.writers()))
        assert all(len(writer.copy.segments(later.history)) == 2 for writer in later.writers())
        write(later, 1)
        assert [record.lsn for record in later.read(1, 21)] == list(range(1, 22))
    finally:
        later.close()


def test_preallocation_does_not_expose_the_last_segment_to_collection(volume: Volume) -> None:
    until(lambda: all(writer.state == "ok" for writer in volume.writers()))
    write(volume, 20)
    volume.collect(21)
    write(volume, 1)
    assert all(writer.state == "ok" for writer in volume.writers())
    assert [record.lsn for record in volume.read(21, 21)] == [21]

"""Test reading a segment whose file is mostly preallocated space."""

from __future__ import annotations

from pathlib import Path

import pytest

from aurora_mysql.storage.copies.batch import build_batch
from aurora_mysql.storage.copies.format import SEGMENT_HEADER_BYTES, SegmentHeader
from aurora_mysql.storage.copies.segment import SegmentFile
from aurora_mysql.storage.io.disk import LOCAL_DISK, LocalFile, write_all

SIZE = 16 << 20


def write_segment(path: Path, *offsets: int) -> int:
    """Write a one-record batch at each offset, and return the end of the first batch."""
    header = SegmentHeader(1, 1, 0, 7)
    file = LOCAL_DISK.open(path, "replace")
    file.allocate(SIZE)
    write_all(file, header.encode(), 0)
    end = 0
    for number, offset in enumerate(offsets):
        batch = build_batch(1, 1 + number, ((b"row", True),), 0)
        data = b"".join(batch.encode(header.seed))
        write_all(file, data, offset)
        end = end or offset + len(data)
    file.close()
    return end


def test_unwritten_space_is_not_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Failover waits for this read on all six copies."""
    end = write_segment(tmp_path / "s", SEGMENT_HEADER_BYTES)
    read_bytes = 0
    read_at = LocalFile.read_at

    def counted(file: LocalFile, size: int, at: int) -> bytes:
        nonlocal read_bytes
        found = read_at(file, size, at)
        read_bytes += len(found)
        return found

    monkeypatch.setattr(LocalFile, "read_at", counted)
    with SegmentFile(tmp_path / "s") as opened:
        opened.sync_and_drop_cache()
        assert [header.first_lsn for header, _, _ in opened.batches()] == [1]
        last = opened.last_header()
        assert not opened.is_damaged_after(end) and last is not None and last.last_lsn == 1
    assert read_bytes < 50_000


@pytest.mark.parametrize("place", [4096, 1 << 20, SIZE - 4096 + 100])
def test_a_batch_behind_a_gap_means_damage(place: int, tmp_path: Path) -> None:
    end = write_segment(tmp_path / "s", SEGMENT_HEADER_BYTES, place)
    for settled in (True, False):
        with SegmentFile(tmp_path / "s") as opened:
            if settled:
                opened.sync_and_drop_cache()
            assert [header.first_lsn for header, _, _ in opened.batches()] == [1]
            last = opened.last_header()
            assert opened.is_damaged_after(end) and last is not None and last.last_lsn == 2

"""Test which files an instance writes to the disk early."""

import os
import tempfile

import pytest

from aurora_mysql.cluster.instance import write_back
from aurora_mysql.cluster.instance.write_back import GrowingFiles

MIB = 1 << 20


@pytest.fixture
def written(monkeypatch):
    """Record the inode, the offset and the size of each step."""
    steps = []
    write_range = write_back.write_range

    def record(descriptor, offset, size_bytes):
        steps.append((os.fstat(descriptor).st_ino, offset, size_bytes))
        write_range(descriptor, offset, size_bytes)

    monkeypatch.setattr(write_back, "write_range", record)
    monkeypatch.setattr(write_back, "GROWTH_BYTES", 3 * MIB)
    return steps


def test_a_file_is_written_each_time_that_it_has_grown(tmp_path, written):
    files = GrowingFiles(tmp_path)
    with tempfile.TemporaryFile(dir=tmp_path, buffering=0) as file:
        for size_mib, is_due in ((2, False), (4, True), (4, False), (6, False), (8, True)):
            os.pwrite(file.fileno(), b"x" * size_mib * MIB, 0)
            written.clear()
            files.write_grown()
            assert bool(written) == is_due
        ends = [offset + size_bytes for _, offset, size_bytes in written]
        assert [offset for _, offset, _ in written] == [0, *ends[:-1]] and ends[-1] >= 8 * MIB
        assert {inode for inode, _, _ in written} == {os.fstat(file.fileno()).st_ino}
        assert file.read() == b"x" * 8 * MIB


def test_files_of_other_directories_are_left_alone(tmp_path, written):
    (tmp_path / "instance-1").mkdir()
    (tmp_path / "instance-10").mkdir()
    with (tmp_path / "instance-10" / "file").open("wb", buffering=0) as file:
        file.write(b"x" * 4 * MIB)
        GrowingFiles(tmp_path / "instance-1").write_grown()
    assert not written


def test_the_steps_end_when_the_owner_closes_the_file(tmp_path, written, monkeypatch):
    record = write_back.write_range
    before = len(os.listdir("/proc/self/fd"))
    with tempfile.TemporaryFile(dir=tmp_path, buffering=0) as file:
        file.write(b"x" * 8 * MIB)
        monkeypatch.setattr(write_back, "write_range", lambda *step: (record(*step), file.close()))
        GrowingFiles(tmp_path).write_grown()
    assert len(written) == 1 and len(os.listdir("/proc/self/fd")) <= before

"""Test the volume with commits whose records are read on demand."""

import threading
import tracemalloc
from contextlib import closing

from aurora_mysql.storage.copies.spilled_records import SpilledRecords
from aurora_mysql.storage.quorum.layout import VolumeOptions
from tests.unit.storage.volume.test_volume import VolumeHarness, is_healthy, until, write


def test_a_commit_takes_little_memory_while_a_copy_hangs(tmp_path):
    reads = []

    def read(number):
        reads.append(number)
        return bytes([number]) * 100_000

    with closing(VolumeHarness(tmp_path)) as rig:
        volume = rig.open(VolumeOptions(retry_interval_s=0.02))
        until(lambda: is_healthy(volume))
        rig.board.hang(rig.path(2))
        tracemalloc.start()
        try:
            volume.append(SpilledRecords([100_000] * 80, read))
            until(lambda: rig.vdls == [80])
            assert tracemalloc.get_traced_memory()[1] < 4 << 20
        finally:
            tracemalloc.stop()
            rig.board.clear()
        until(lambda: is_healthy(volume))
        assert reads.count(40) > 1  # tracemalloc would not notice if the core kept the records
        assert [record.payload[-1] for record in rig.reopen().read(1, 80)] == list(range(80))


def test_recovery_discards_only_the_incomplete_commit_even_after_a_truncation(tmp_path):
    has_collected = threading.Event()

    def read(number):
        if number < 3:
            return bytes(20_000)
        has_collected.wait()
        raise OSError("the disk has failed")

    with closing(VolumeHarness(tmp_path)) as rig:
        volume = rig.open()
        write(volume, 5)
        until(lambda: is_healthy(volume))
        volume.append(SpilledRecords([20_000] * 9, read))
        until(lambda: sum(copy.scl == 8 for copy in volume.status().copies) >= 4)
        volume.collect(6)
        has_collected.set()
        until(lambda: rig.states[-1].fenced)
        assert "can't read record 9" in rig.states[-1].reason
        assert write(rig.reopen(), 1) == 6

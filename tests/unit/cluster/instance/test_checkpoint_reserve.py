"""The space that the next checkpoints need counts as used, and only until they are taken."""

from __future__ import annotations

import asyncio
import shutil
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from aurora_mysql.cluster.instance.checkpoint_reserve import CheckpointReserve
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.io.ballast import Ballast
from aurora_mysql.storage.quorum.layout import default_layout
from aurora_mysql.storage.quorum.volume_size import VolumeSize

MIB = 1 << 20


class Writer:
    """A writer whose redo, file and checkpoints the test sets."""

    def __init__(self, root):
        for copy in default_layout(root):
            copy.path.mkdir(parents=True)
        self.file, self.checkpoints, self.binlog = root / "file", [], Mock(pending_transactions=0)
        self.volume = SimpleNamespace(vdl=0, usage=VolumeSize(), has_free_space=True)
        instance = self.instance = Mock(config=ClusterConfig(), engine=AsyncMock(), data_bytes=AsyncMock())
        instance.directory.root, instance.locator.node_dir.exists = root, False
        instance.checkpoints.location.is_bucket = False
        instance.engine.columnar_copies.may_drop = False
        instance.engine.column_store.path, instance.replication.binlog = self.file, self.binlog
        instance.checkpoints.summarize = lambda: self.checkpoints
        self.reserve = CheckpointReserve(instance, self.volume)

    async def write(self, redo_mib, data_mib):
        """Add redo, and measure a database of `data_mib`."""
        self.volume.vdl += 1
        self.volume.usage = VolumeSize(self.volume.usage.used_bytes + redo_mib * MIB)
        with self.file.open("ab") as file:
            file.truncate(data_mib * MIB)
        self.instance.data_bytes.return_value = data_mib * MIB
        await self.reserve.measure()

    async def publish(self):
        self.checkpoints.insert(0, SimpleNamespace(lsn=self.volume.vdl, data_bytes=self.file.stat().st_size))
        await self.reserve.note_checkpoints(self.file.stat().st_size)
        self.volume.vdl += 1

    async def reserved_mib(self):
        return await self.reserve.update() / MIB


@pytest.mark.parametrize(("redo_mib", "data_mib", "reserved_mib"), [(20, 20, 100), (100, 4, 20), (1, 500, 12)])
def test_new_data_has_a_reserve_until_two_checkpoints_have_it(tmp_path, redo_mib, data_mib, reserved_mib):
    async def main():
        writer = Writer(tmp_path)
        await writer.write(redo_mib, data_mib)
        assert await writer.reserved_mib() == reserved_mib
        await writer.publish()
        assert await writer.reserved_mib() == min(2 * data_mib, reserved_mib)
        await writer.publish()
        assert await writer.reserved_mib() == 0

    asyncio.run(main())


def test_the_backlog_of_the_binary_log_has_a_reserve(tmp_path):
    async def main():
        writer = Writer(tmp_path)
        await writer.write(10, 10)
        await writer.write(10, 20)
        writer.binlog.pending_transactions, writer.binlog.needed_lsn = 1, 2
        assert await writer.reserved_mib() == 5 * 20 + (6 + 5) * 10
        writer.instance.config = ClusterConfig(shorten_windows_when_full=False)
        assert await writer.reserved_mib() == 0

    asyncio.run(main())


def test_rows_are_refused_if_they_would_take_the_reserve(tmp_path, monkeypatch):
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=40 * MIB, free=20 * MIB))
    ballast = Ballast(tmp_path / "held-back")
    assert [ballast.check(mib * MIB) for mib in (0, 17, 19, 13, 12)] == [True, True, False, False, True]


@pytest.mark.parametrize(("free_mib", "size_mib"), [(10_000, 16), (400, 4), (0, 1)])
def test_segments_are_smaller_on_a_disk_with_little_space(tmp_path, free_mib, size_mib):
    copy = LocalCopy(default_layout(tmp_path)[0], None, Mock(free_bytes=lambda _: free_mib * MIB))
    assert copy.allocator.choose_segment_size(16 * MIB) == size_mib * MIB

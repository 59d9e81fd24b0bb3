"""Test which disk calls a simulated congestion delays."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from unittest.mock import Mock

import pytest

from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.io import faults
from aurora_mysql.storage.io.disk import LOCAL_DISK
from aurora_mysql.storage.quorum.layout import default_layout
from aurora_mysql.storage.volume.volume import create_volume


@pytest.mark.parametrize("check", [LocalCopy.read_fence, lambda copy: copy.disk.identity(copy.path / "fence")])
def test_checks_after_a_write_can_fail_but_add_no_delay(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, check: Callable[[LocalCopy], object]
) -> None:
    layout = default_layout(tmp_path)
    create_volume(tmp_path, layout, "c")
    clock = Mock(monotonic=lambda: 0.0)
    monkeypatch.setattr(faults, "time", clock)
    injector = faults.FaultInjector()
    copy = LocalCopy(layout[0], "c", disk=faults.FaultyDisk(LOCAL_DISK, injector))
    segment = copy.disk.open(copy.path / "segment", "create")
    injector.add([copy.path], 100, 60, delay_ms=(100, 100))
    segment.write_synced([b"batch"], 0)
    segment.close()
    check(copy)
    clock.sleep.assert_called_once_with(0.1)

    injector.add([copy.path], 100, 60)
    with pytest.raises(OSError, match="simulated"):
        check(copy)

"""Test that a new writer warns about missing copies, but not about copies that were replaced."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.unit.storage.volume.test_volume import (
    VolumeHarness,
    rig,  # noqa: F401
    until,
)


@pytest.mark.parametrize("replaced", [(6,), (1, 4), (3, 7)])
def test_only_missing_members_cause_a_warning(
    rig: VolumeHarness,  # noqa: F811
    tmp_path: Path,
    replaced: tuple[int, ...],
    caplog: pytest.LogCaptureFixture,
) -> None:
    volume, removed = rig.open(), []
    for number, copy in enumerate(replaced, 1):
        (old,) = (status.path for status in volume.status().copies if status.id == copy)
        volume.replace_copy(copy, tmp_path / f"instead-of-{copy}")
        until(lambda number=number: volume.membership.number == 3 * number and volume.membership.phase == "stable")
        until(lambda copy=copy: copy not in [writer.id for writer in volume.writers()])
        removed.append(old)
    rig.volumes.pop().close()
    for path in removed:  # a replaced copy may finish a write until the volume is closed
        shutil.rmtree(path)
    rig.lose(2)
    caplog.clear()
    rig.open()
    warned = {message.partition(":")[0] for message in caplog.messages if "can't be opened" in message}
    assert warned == {"copy 2 can't be opened"}

"""Provides a pair of servers to each test."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.native_twins import Twins, run_twins


@pytest.fixture
def twins(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> Iterator[Twins]:
    with run_twins(tmp_path) as pair:
        yield pair
    # The server only logs a failure of the native planner.
    assert not [record for record in caplog.get_records("call") if record.name.endswith("native_statements")]

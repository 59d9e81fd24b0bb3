"""A pytest plugin with the fixture that turns on the unfinished format `run_checkpoints`."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from aurora_mysql.util import formats
from tests.support.preloaded.plugin import preload


@pytest.fixture(scope="session")
def preloaded_preview() -> Iterator[None]:
    with preload(**{formats.PREVIEW_VARIABLE: formats.Format.RUN_CHECKPOINTS.value}):
        yield


@pytest.fixture
def run_checkpoints(monkeypatch, preloaded_preview) -> frozenset[str]:
    """Let this process and its children use `Format.RUN_CHECKPOINTS`, and return all formats."""
    names = formats.READABLE_FORMATS | {formats.Format.RUN_CHECKPOINTS.value}
    monkeypatch.setattr(formats, "READABLE_FORMATS", names)
    monkeypatch.setenv(formats.PREVIEW_VARIABLE, formats.Format.RUN_CHECKPOINTS.value)
    return names

"""A pytest plugin: with ``--without-columnar-copies``, no engine in the tests' processes gives DuckDB a table."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import pytest

from aurora_mysql.util import formats
from tests.support.preloaded.plugin import preload


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--without-columnar-copies", action="store_true", help="keep all tables only in the row store")


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("--without-columnar-copies"):
        from aurora_mysql.engine.engine import Engine  # noqa: PLC0415

        initialize = Engine.__init__

        def initialize_without_copies(self, *arguments, options, **keywords):
            initialize(self, *arguments, options=replace(options, keeps_columnar_copies=False), **keywords)

        Engine.__init__ = initialize_without_copies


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

"""Load the project's pytest plugins."""

from __future__ import annotations

import gc
import os
from collections.abc import Iterator

import pytest

# OpenBLAS is unused. Its threads would spin at the start of every process, and make fork() unsafe.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")

# The umask can be read only by setting it.
_UMASK = os.umask(0o077)
os.umask(_UMASK)

pytest_plugins = [
    "tests.support.durations",
    "tests.support.exhaustive",
    "tests.support.installation",
    "tests.support.preloaded.plugin",
    "tests.support.scheduling",
    "tests.support.skips",
    "tests.support.temporary_directories",
    "tests.support.tiers",
]


def pytest_configure() -> None:
    # A manager costs each cluster a second of CPU time. Tests that need one enable it in their configuration.
    os.environ["AURORA_MYSQL_MANAGER"] = "off"
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Iterator[None]:
    """Keep the garbage collector from traversing the imported modules and the collected tests again and again."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.collect()
        gc.freeze()
        gc.enable()


@pytest.fixture(scope="module", autouse=True)
def freeze_earlier_objects() -> None:
    """Let the collections of each file traverse only that file's objects, and make them rare."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(20_000, 10, 10)


@pytest.fixture(autouse=True)
def restore_umask() -> Iterator[None]:
    """Undo the umask of a command that has run in this process, also in a fixture with a wider scope."""
    os.umask(_UMASK)
    yield
    os.umask(_UMASK)

"""Test that a sidecar serves until its replacement has loaded."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path

import pytest

from aurora_mysql.cluster.fleet.sidecars import STORAGE, Sidecar
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from tests.support.cluster import wait_for

#: Notes in the directory `argv[1]` when it has loaded and when it serves.
SERVICE = """
import os, pathlib, signal, sys
from aurora_mysql.cluster.fleet.standby import STANDBY_OPTION, wait_for_activation
pathlib.Path(sys.argv[1], f"loaded-{os.getpid()}").touch()
if STANDBY_OPTION not in sys.argv or wait_for_activation():
    pathlib.Path(sys.argv[1], f"serves-{os.getpid()}").touch()
    signal.pause()
"""


def list_pids(directory: Path, event: str) -> set[int]:
    return {int(path.name.partition("-")[2]) for path in directory.glob(f"{event}-*")}


@pytest.fixture
def directory(tmp_path: Path) -> DataDir:
    directory = DataDir(tmp_path / "data")
    directory.initialise(ClusterConfig())
    directory.prepare_run()
    return directory


def test_the_replacement_loads_before_the_sidecar_ends(directory: DataDir, tmp_path: Path) -> None:
    command = [sys.executable, "-c", SERVICE, str(tmp_path)]

    async def replace() -> None:
        sidecar = Sidecar(STORAGE, directory)
        try:
            await sidecar.ensure_running(command)
            (old,) = wait_for(lambda: list_pids(tmp_path, "serves"), 60, "the first process")
            await sidecar.prepare(command)
            (new,) = list_pids(tmp_path, "loaded") - {old}
            assert list_pids(tmp_path, "serves") == {old} and directory.find_process(STORAGE)["pid"] == old
            await sidecar.kill()
            assert await sidecar.ensure_running(command)
            assert directory.find_process(STORAGE)["pid"] == new
            wait_for(lambda: new in list_pids(tmp_path, "serves"), 60, "the replacement")
        finally:
            await sidecar.kill()

    asyncio.run(replace())


def test_a_replacement_that_cannot_load_leaves_the_sidecar_running(directory: DataDir, tmp_path: Path) -> None:
    async def replace() -> None:
        sidecar = Sidecar(STORAGE, directory)
        try:
            await sidecar.ensure_running([sys.executable, "-c", SERVICE, str(tmp_path)])
            with pytest.raises(ControlError, match="exited while it loaded"):
                await sidecar.prepare([sys.executable, "-c", "import missing_module"])
            assert directory.find_process(STORAGE) is not None
        finally:
            await sidecar.kill()

    asyncio.run(replace())

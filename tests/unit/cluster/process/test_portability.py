"""Test Python builds that lack system calls, processors that reorder loads, and the reaping of orphans."""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
from collections.abc import Awaitable, Callable
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from aurora_mysql.cluster.members.child_process import InstanceProcess
from aurora_mysql.cluster.members.instance_handle import InstanceHandle
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.config import ClusterConfig, InstanceSpec
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.supervisor.handlers import Requests
from aurora_mysql.cluster.supervisor.supervisor import Supervisor
from aurora_mysql.storage.io.disk import LocalDisk
from aurora_mysql.util.memory_files import create_memory_file
from tests.support.engine_world import until


@pytest.fixture
def minimal_python(monkeypatch: pytest.MonkeyPatch) -> None:
    """Remove what conda's builds lack."""
    for name in ("memfd_create", "pidfd_open", "RWF_DSYNC", "SEEK_DATA", "SEEK_HOLE"):
        monkeypatch.delattr(os, name, raising=False)
    monkeypatch.delattr(signal, "pidfd_send_signal", raising=False)


@pytest.mark.usefixtures("minimal_python")
def test_a_process_is_watched_and_killed_without_the_pidfd_functions() -> None:
    async def kill(pid: int) -> None:
        process = InstanceProcess(pid)
        process.kill()
        await asyncio.wait_for(process.exited.wait(), 10)

    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child:
        asyncio.run(kill(child.pid))
        assert child.wait() == -signal.SIGKILL
    assert InstanceProcess.adopt(child.pid) is None


@pytest.mark.usefixtures("minimal_python")
def test_a_write_is_synced_without_rwf_dsync(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "fdatasync", sync := Mock(wraps=os.fdatasync))
    file = LocalDisk().open(tmp_path / "file", "create")
    assert file.write_synced((b"head", b"body"), 0) == 8
    file.close()
    assert (tmp_path / "file").read_bytes() == b"headbody" and sync.call_count == 1


@pytest.mark.usefixtures("minimal_python")
def test_written_ranges_are_found_without_seek_data(tmp_path: Path) -> None:
    (tmp_path / "file").write_bytes(b"data")
    file = LocalDisk().open(tmp_path / "file", "read")
    assert (file.next_data_range(0), file.next_data_range(4)) == ((0, 4), None)
    file.close()


@pytest.mark.usefixtures("minimal_python")
@pytest.mark.parametrize("inheritable", [False, True])
def test_a_memory_file_is_created_without_memfd_create(inheritable: bool) -> None:
    with open(create_memory_file("name", inheritable=inheritable), "rb") as file:
        assert str(Path(f"/proc/self/fd/{file.fileno()}").readlink()) == "/memfd:name (deleted)"
        assert os.get_inheritable(file.fileno()) == inheritable
    with pytest.raises(OSError, match="Invalid argument"):
        create_memory_file("too long" * 100)


def run_supervisor(path: Path, members: list[InstanceSpec], condition: Callable[[], Awaitable[None]]) -> None:
    """Run a supervisor until `condition` returns or the supervisor raises."""
    # A supervisor that fails leaves its manager running for the next supervisor.
    config, directory = ClusterConfig(manager=False), DataDir(path)
    state = directory.initialise(config)
    state.members = members

    async def main() -> None:
        stop = asyncio.Event()
        waiting = asyncio.create_task(condition())
        waiting.add_done_callback(lambda _: stop.set())
        supervisor = Supervisor(config, directory, state)
        await supervisor.run(stop, Requests(supervisor).handle)
        await waiting

    asyncio.run(main())


@pytest.mark.parametrize("error", [AttributeError("pidfd_open"), OSError(24, "Too many open files"), KeyError("pid")])
def test_an_unexpected_error_ends_the_supervisor(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, error: Exception
) -> None:
    monkeypatch.setattr(InstanceHandle, "start", AsyncMock(side_effect=error))
    with pytest.raises(ControlError, match=f"can't watch one: {type(error).__name__}"):
        run_supervisor(tmp_path, [InstanceSpec("one")], lambda: until(lambda: False, "the supervisor to end", 5))
    assert "Traceback" in caplog.text


def test_the_supervisor_reaps_children_that_it_did_not_start(tmp_path: Path) -> None:
    pids = [os.posix_spawnp(name, [name], os.environ) for name in ("true", "false")]
    pids.append(os.posix_spawnp("sleep", ["sleep", "60"], os.environ))
    os.kill(pids[-1], signal.SIGKILL)

    def are_reaped() -> bool:
        return not any(Path(f"/proc/{pid}").exists() for pid in pids)

    run_supervisor(tmp_path, [], lambda: until(are_reaped, "the zombies to go", 30))

"""Test the fork server, which starts instances from a preloaded process. Running instances don't depend on it."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from aurora_mysql.cluster.fork_server import ForkServer
from aurora_mysql.cluster.members.child_process import InstanceProcess
from aurora_mysql.errors import ConfigError
from aurora_mysql.util import subprocesses
from tests.support.cluster import ROOT


@pytest.fixture(autouse=True)
def _finds_tests(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let child processes import the test support modules."""
    monkeypatch.setenv("PYTHONPATH", str(ROOT))


def run(work: Callable[[ForkServer], Awaitable[None]], module: str = "tests.support.fake_instance") -> None:
    async def main() -> None:
        forks = ForkServer(module)
        try:
            async with asyncio.timeout(60):
                await work(forks)
        finally:
            forks.close()

    asyncio.run(main())


def test_children_get_their_key_and_log_and_report_exit_codes(tmp_path: Path) -> None:
    async def work(forks: ForkServer) -> None:
        async def start(word: str) -> InstanceProcess:
            with (tmp_path / word).open("ab") as log_file:
                pid = await forks.fork(["--id", word], log_file, f"key of {word}\n".encode())
            return InstanceProcess(pid, forks)

        words = {"0": 0, "7": 7, "killed": -signal.SIGKILL, "nonsense": 1}
        processes = await asyncio.gather(*map(start, words))
        for process, (word, code) in zip(processes, words.items(), strict=True):
            await process.exited.wait()
            assert await process.exit_code() == code
            assert (tmp_path / word).read_text().startswith(f"key of {word} --id {word} True 1\n")
        assert "ValueError" in (tmp_path / "nonsense").read_text()

    run(work)


def test_child_that_exits_early_has_an_exit_code(tmp_path: Path) -> None:
    async def work(forks: ForkServer) -> None:
        with (tmp_path / "log").open("ab") as log_file:
            pid = await forks.fork(["--id", "7"], log_file, b"\n")
        while Path(f"/proc/{pid}").exists():
            await asyncio.sleep(0.01)
        process = InstanceProcess(pid, forks)
        assert process.exited.is_set() and await process.exit_code() == 7

    run(work)


def test_children_outlive_the_fork_server(tmp_path: Path) -> None:
    async def work(forks: ForkServer) -> None:
        with (tmp_path / "log").open("ab") as log_file:
            first = InstanceProcess(await forks.fork(["sleep"], log_file, b"\n"), forks)
            parent = int(Path(f"/proc/{first.pid}/stat").read_text().rpartition(")")[2].split()[1])
            assert parent != os.getpid()
            os.kill(parent, signal.SIGKILL)
            while forks._socket is not None:
                await asyncio.sleep(0.01)
            second = InstanceProcess(await forks.fork(["sleep"], log_file, b"\n"), forks)
        forks.close()
        for process in (first, second):
            assert not process.exited.is_set() and not process.activity().stopped
            process.kill()
            await process.exited.wait()
            assert await process.exit_code() is None

    run(work)


@pytest.mark.parametrize("exits_first", [False, True])
def test_import_failure_is_reported(tmp_path: Path, exits_first: bool) -> None:
    async def work(forks: ForkServer) -> None:
        if exits_first:
            forks.prepare()
            forks._process.kill()
            forks._process.wait(30)
        reason = "has exited" if exits_first else "ModuleNotFoundError: .*there_is_no_such_module"
        with (tmp_path / "log").open("ab") as log_file, pytest.raises(ConfigError, match=reason):
            await forks.fork(["0"], log_file, b"\n")
        assert exits_first or "Traceback" in (tmp_path / "log").read_text()

    run(work, "tests.support.there_is_no_such_module")


def _has_answered(forks: ForkServer) -> bool:
    """Return True if the fork server sleeps, which after a fork means that it waits for the next request."""
    return Path(f"/proc/{forks._process.pid}/stat").read_text().rpartition(")")[2].split()[0] == "S"


@pytest.mark.parametrize("closed", [False, True])
def test_child_of_a_cancelled_fork_is_killed(tmp_path: Path, closed: bool) -> None:
    async def work(forks: ForkServer) -> None:
        with (tmp_path / "log").open("ab") as log_file:
            await forks.fork(["0"], log_file, b"\n")
            with (tmp_path / "unwanted").open("ab") as unwanted:
                starting = asyncio.create_task(forks.fork(["sleep"], unwanted, b"\n"))
                await asyncio.sleep(0)
            while not (_writers_of(tmp_path / "unwanted") and _has_answered(forks)):
                time.sleep(0.01)  # block the event loop, so that the response arrives unread
            starting.cancel()
            if closed:
                forks.close()
            with pytest.raises(asyncio.CancelledError):
                await starting
            while _writers_of(tmp_path / "unwanted"):
                await asyncio.sleep(0.01)
            assert (forks._socket is None) == closed

    run(work)


def _writers_of(path: Path) -> list[int]:
    """Return the pids of the processes that log to `path`."""
    writers = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "fd/1").readlink() == path:
                writers.append(int(process.name))
    return writers


def test_nothing_is_imported_from_the_working_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("json", "signal", "duckdb", "logging", "argparse", "tests"):
        (tmp_path / f"{name}.py").write_text(f"open('{tmp_path}/imported', 'a').write('{name} ')\n")
    monkeypatch.chdir(tmp_path)

    async def work(forks: ForkServer) -> None:
        with (tmp_path / "log").open("ab") as log_file:
            process = InstanceProcess(await forks.fork(["0"], log_file, b"\n"), forks)
        await process.exited.wait()
        assert await process.exit_code() == 0

    run(work)
    helped = subprocess.run(
        subprocesses.module_command("aurora_mysql.backup.materialise", "--help"), capture_output=True
    )
    assert helped.returncode == 0, helped.stderr
    assert not (tmp_path / "imported").exists()


def test_only_one_module_starts_python_processes() -> None:
    packages = (ROOT / "aurora_mysql", ROOT / "replicas")
    # The crate's build directory has the earlier releases that the upgrade tests have built.
    paths = [
        path for package in packages for path in package.rglob("*.py") if "target" not in path.relative_to(ROOT).parts
    ]
    found = [path.name for path in paths if "sys.executable" in path.read_text()]
    # aurora_mysql.testing starts a cluster from outside, as a user does.
    assert sorted(found) == ["process.py", "subprocesses.py"]

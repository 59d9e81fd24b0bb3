"""Test that logs are followed across rotations and restarts, and that a blocked reader stalls nothing."""

from __future__ import annotations

import fcntl
import logging
import os
import re
import select
import sys
import threading
from contextlib import closing
from pathlib import Path

import pytest

from aurora_mysql.cluster.process import log_follower
from aurora_mysql.cluster.process.log_file import BACKUP_COUNT, LogFile
from aurora_mysql.cluster.process.log_follower import MAX_LINE_BYTES, LogFollower
from aurora_mysql.cluster.process.logs import LineFormatter
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.supervisor import log_forwarder
from aurora_mysql.cluster.supervisor.log_forwarder import LogForwarder, PrintedLines, forward_logs
from tests.support.cluster import wait_for


@pytest.fixture
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> DataDir:
    monkeypatch.setattr(log_forwarder, "_INTERVAL_S", 0.02)
    directory = DataDir(tmp_path / "data")
    directory.prepare_run()
    return directory


def append(path: Path, text: str) -> None:
    with path.open("a") as file:
        file.write(text)


def log_numbers(path: Path, numbers: range, max_bytes: int) -> None:
    with path.open("a", buffering=1) as stream:
        handler = LogFile(path, stream, (stream.fileno(),), max_bytes=max_bytes)
        for number in numbers:
            handler.emit(logging.makeLogRecord({"msg": f"{number:09}", "levelno": logging.DEBUG}))


def read_numbers(follower: LogFollower) -> list[int]:
    numbers = []
    while lines := follower.peek_lines():
        numbers += map(int, lines)
        follower.advance(sum(map(len, lines)))
    return numbers


def test_a_follower_reads_the_files_that_were_rotated_meanwhile(tmp_path: Path) -> None:
    path = tmp_path / "a.log"
    log_numbers(path, range(25), 100)
    with closing(LogFollower(path)) as follower:
        assert read_numbers(follower) == list(range(20, 25))
        log_numbers(path, range(25, 55), 100)
        assert read_numbers(follower) == list(range(25, 55))
        log_numbers(path, range(55, 200), 100)
        assert read_numbers(follower) == [*range(55, 60), *range(190 - 10 * BACKUP_COUNT, 200)]
        position = follower.position
    log_numbers(path, range(200, 225), 100)
    with closing(LogFollower(path)) as follower:
        follower.resume(position)
        assert read_numbers(follower) == list(range(200, 225))


@pytest.mark.parametrize("change", ["truncate", "delete", "move"])
def test_a_follower_copes_with_logrotate(tmp_path: Path, change: str) -> None:
    path = tmp_path / "a.log"
    log_numbers(path, range(12), 100)
    os.utime(tmp_path / "a.log.1", (1, 1))
    with closing(LogFollower(path)) as follower:
        assert read_numbers(follower) == [10, 11]
        if change == "truncate":
            os.truncate(path, 0)
        elif change == "delete":
            path.unlink()
        else:
            path.rename(tmp_path / "a.log-yesterday")
        log_numbers(path, range(12, 17), 100)
        assert read_numbers(follower) == list(range(12, 17))


def test_the_end_of_a_line_is_awaited_within_limits(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_follower, "_LINE_END_TIMEOUT_S", 1000)
    path = tmp_path / "a.log"
    append(path, "x" * MAX_LINE_BYTES + "half")
    with closing(LogFollower(path)) as follower:
        assert follower.peek_lines() == [b"x" * MAX_LINE_BYTES]
        follower.advance(MAX_LINE_BYTES)
        assert follower.peek_lines() == [] and follower.peek_lines(is_final=True) == [b"half"]
        monkeypatch.setattr(log_follower, "_LINE_END_TIMEOUT_S", 0)
        assert follower.peek_lines() == [b"half"]


def test_each_line_is_copied_once_and_names_its_process(directory: DataDir, capfd: pytest.CaptureFixture[str]) -> None:
    path = directory.log("one")
    formatted = LineFormatter("one").format(logging.makeLogRecord({"msg": "hello", "name": "x", "levelname": "INFO"}))
    append(path, "before it was turned on\n")
    with forward_logs(directory, is_enabled=True):
        append(path, f"{formatted}\n")
        append(directory.log("two"), "Segmentation fault")
        print("waiting", file=sys.stderr)
    append(path, "without a supervisor\n")
    with forward_logs(directory, is_enabled=True):
        append(path, "again\n")
    with forward_logs(directory, is_enabled=False):
        append(path, "while it was off\n")
    with forward_logs(directory, is_enabled=True):
        append(path, "last\n")
    lines = [re.sub(r"^\S+Z OUTPUT ", "", line) for line in capfd.readouterr().err.splitlines()]
    assert sorted(lines[:3]) == [formatted, "supervisor: waiting", "two: Segmentation fault"]
    assert lines[3:] == ["one: without a supervisor", "one: again", "one: last"]


@pytest.mark.parametrize("is_blocking", [True, False])
def test_a_full_pipe_delays_the_lines_but_not_the_end(
    directory: DataDir, monkeypatch: pytest.MonkeyPatch, is_blocking: bool
) -> None:
    monkeypatch.setattr(log_forwarder, "_CLOSE_TIMEOUT_S", 0.05)
    source, sink = os.pipe()
    fcntl.fcntl(sink, fcntl.F_SETPIPE_SZ, 4096)
    os.set_blocking(sink, is_blocking)
    forwarder = LogForwarder(directory, sink, {})
    forwarder.start()
    log_numbers(directory.log("one"), range(5000), 0)
    assert select.select([source], [], [], 30)[0]
    forwarder.close()
    with open(source, "rb") as pipe, open(sink, "wb"):
        assert [int(pipe.readline().split()[-1]) for _ in range(5000)] == list(range(5000))
        wait_for(lambda: all(one.name != "log-forwarder" for one in threading.enumerate()), 30, "the thread's end")


def test_a_closed_pipe_is_reported_once(directory: DataDir, caplog: pytest.LogCaptureFixture) -> None:
    source, sink = os.pipe()
    os.close(source)
    with open(sink, "wb"), closing(LogForwarder(directory, sink, {})) as forwarder:
        forwarder.start()
        append(directory.log("one"), "line\n")
        wait_for(lambda: caplog.messages, 30, "the warning")
    assert caplog.messages == ["failed to copy the log of one to standard error: [Errno 32] Broken pipe"]


def test_printed_lines_are_limited() -> None:
    printed = PrintedLines(2)
    for number in range(10_000):
        print(number, "x" * 10_000, file=printed)
    assert printed.lines[-1].startswith("9999 x") and sum(map(len, printed.lines)) <= 1 << 20

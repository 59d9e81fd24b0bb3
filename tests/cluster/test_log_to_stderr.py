"""Test `[cluster] log_to_stderr` with real processes."""

from __future__ import annotations

import os
import re
import shlex
import signal
import sys
from collections import Counter
from contextlib import closing, suppress
from pathlib import Path

import pytest

from tests.support.cluster import Cluster, create_encryption_config, wait_for

CONFIG = "[cluster]\nlog_to_stderr = true\n"
LOGGED = re.compile(r"\S+Z (?:DEBUG|INFO|WARNING|ERROR) \S+ \S+: ")

pytestmark = pytest.mark.new_interpreters


def redirect_stderr(path: Path) -> str:
    """Return a program that runs Python with its standard error on `path`."""
    launcher = path.with_name("python")
    launcher.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} "$@" 2>>{shlex.quote(str(path))}\n')
    launcher.chmod(0o700)
    return str(launcher)


def test_all_lines_appear_once_across_crashes_and_restarts(tmp_path: Path) -> None:
    errors = tmp_path / "stderr"
    config = CONFIG + "[manager]\nenabled = true\nport = 0\n" + create_encryption_config(tmp_path)
    with closing(Cluster(tmp_path, readers=0, config=config, python=redirect_stderr(errors))) as cluster:
        cluster.start()
        cluster.kill("instance-1", signal.SIGSEGV)
        crash = "OUTPUT instance-1: Fatal Python error: Segmentation fault"
        wait_for(lambda: crash in errors.read_text(), 30, "the crash report")
        cluster.wait_all_available(60)
        assert cluster.stop() == 0
        cluster.start()
        assert cluster.stop() == 0
        lines = errors.read_text().splitlines()
        logged = Counter(filter(LOGGED.match, lines))
        assert logged == Counter(filter(LOGGED.match, cluster.logs().splitlines()))
        assert {line.split()[2] for line in logged} >= {"supervisor", "instance-1", "machine.router", "manager"}
        assert sum("every instance has stopped" in line for line in lines) == 2
        unnamed = [line for line in lines if not LOGGED.match(line) and " OUTPUT " not in line]
        assert all(line.startswith("starting ") for line in unnamed), unnamed


def test_errors_of_the_supervisor_are_not_repeated(tmp_path: Path) -> None:
    errors = tmp_path / "stderr"
    config = CONFIG + create_encryption_config(tmp_path) + "check_interval_s = 0.1\n"
    with closing(Cluster(tmp_path, readers=0, config=config, python=redirect_stderr(errors))) as cluster:
        cluster.start()
        (tmp_path / "cluster.key").unlink()
        found = wait_for(lambda: re.search(r" ERROR supervisor \S+ (.+)", errors.read_text()), 30, "an error")
        assert errors.read_text().count(found[1]) == 1


def test_a_failover_and_a_stop_do_not_wait_for_standard_error(tmp_path: Path) -> None:
    errors = tmp_path / "stderr"
    os.mkfifo(errors)
    with (
        open(os.open(errors, os.O_RDWR | os.O_NONBLOCK), "wb", buffering=0) as pipe,
        closing(Cluster(tmp_path, readers=1, config=CONFIG, python=redirect_stderr(errors))) as cluster,
    ):
        cluster.start()
        with suppress(BlockingIOError):
            while True:
                os.write(pipe.fileno(), b"\n")
        writer = cluster.writer()
        cluster.kill(writer)
        wait_for(lambda: cluster.writer() != writer, 30, "the failover")
        cluster.wait_all_available(60)
        cluster.query("CREATE DATABASE shop")
        assert cluster.stop() == 0

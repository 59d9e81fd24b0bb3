"""Test that a fork of the preloaded process behaves like a new interpreter, and that the tests really get forks."""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest
import uvloop

from aurora_mysql.util.subprocesses import module_command

#: This module waits for its standard input.
WAITING = module_command("aurora_mysql.replication.source.encoder_main")


def is_forked(pid: int) -> bool:
    """Return whether the process has not executed a program since its fork: PF_FORKNOEXEC in proc_pid_stat(5)."""
    return bool(int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[6]) & 0x40)


@pytest.mark.parametrize("arguments", [["--version"], ["no-such-command"], ["status", "--data-dir", "missing"]])
def test_a_fork_answers_like_a_new_interpreter(tmp_path, arguments):
    def run(*flags):
        command = [sys.executable, *flags, "-m", "aurora_mysql", *arguments]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
        return done.returncode, done.stdout, done.stderr

    assert run() == run("-s")  # a fork can't reproduce this flag


def test_a_fork_is_an_ordinary_child(tmp_path):
    with subprocess.Popen(WAITING, stdin=subprocess.PIPE, cwd=tmp_path, start_new_session=True) as child:
        assert is_forked(child.pid) and os.getsid(child.pid) == child.pid
        assert Path(f"/proc/{child.pid}/cwd").readlink() == tmp_path
        assert WAITING[-1] in Path(f"/proc/{child.pid}/cmdline").read_text()
        child.terminate()
        assert child.wait(30) == -signal.SIGTERM


def test_uvloop_gets_forks_too():
    async def start_and_kill():
        child = await asyncio.create_subprocess_exec(*WAITING, stdin=subprocess.PIPE)
        assert is_forked(child.pid)
        child.kill()
        return await child.wait()

    assert uvloop.run(start_and_kill()) == -signal.SIGKILL


def test_a_variable_of_the_interpreter_gives_a_new_one():
    environment = {**os.environ, "PYTHONPROFILEIMPORTTIME": "1"}
    done = subprocess.run(module_command("aurora_mysql", "--version"), env=environment, capture_output=True, text=True)
    assert "aurora_mysql.cluster.cli" in done.stderr

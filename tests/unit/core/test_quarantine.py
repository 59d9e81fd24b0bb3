"""The statements that a panic of the core puts in quarantine, each in a process of its own."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time

from aurora_mysql.cluster.fleet import quarantine

#: Runs a program with the parameter "panic in a read" on a pool's thread, for the statement in its arguments.
CLIENT = """
import json, pathlib, sys
from aurora_mysql.core import _native
from aurora_mysql.sql.context.quarantine import bind_to_running
from aurora_mysql.util.threads import ThreadPool

directory, key, text = sys.argv[1:]
_native.watch_quarantine(pathlib.Path(directory), key.encode(), True)
ThreadPool.wrap_job = bind_to_running
statement = _native.StatementIdentity(b"d", text.encode(), [])
if remaining_s := statement.find_refusal_s():
    sys.exit(f"refused for {remaining_s}")
code = dict(instructions=["Halt"], labels=[0], constants=[], tables=[], found_rows=None, is_locking=False)
code.update(register_count=1, cursor_count=0, buffer_count=1)
program = _native.Program(json.dumps(code), (), [], 0, [])
arguments = program, ("panic in a read",), [], True, 100, False
statement.call(ThreadPool(1, "test").submit, _native.Execution, *arguments).result()
"""


def run(directory, text, key="key", *, panics="1"):
    environment = {**os.environ, "AURORA_MYSQL_TEST_PANICS": panics}
    command = [sys.executable, "-c", CLIENT, str(directory), key, text]
    return subprocess.run(command, env=environment, cwd=directory, capture_output=True, text=True, check=False)


def test_a_statement_is_refused_by_its_keyed_digest_for_a_limited_time(tmp_path):
    aborted = run(tmp_path, "SELECT 'secret'")
    assert aborted.returncode == -signal.SIGABRT, aborted.stderr
    assert "the native core panicked at src/" in aborted.stderr and "panic in a read" not in aborted.stderr
    (name,) = quarantine.list_names(tmp_path)
    assert (tmp_path / name).read_bytes() == b""
    assert 200 < int(run(tmp_path, "SELECT 'secret'").stderr.removeprefix("refused for ")) <= 300
    assert run(tmp_path, "SELECT 'secret'", "another key", panics="").returncode == 0

    expired = (tmp_path / name).rename(tmp_path / f"{name.partition('-')[0]}-{int(time.time())}")
    assert run(tmp_path, "SELECT 'secret'", panics="").returncode == 0
    assert not expired.exists()


def test_a_commit_is_never_refused(tmp_path):
    assert run(tmp_path, "COMMIT").returncode == -signal.SIGABRT
    assert quarantine.list_names(tmp_path) == ()


def test_a_machine_copies_only_valid_names_that_are_in_force(tmp_path):
    directory, now_s = quarantine.get_directory(tmp_path), int(time.time())
    assert quarantine.list_names(directory) == ()
    current = f"{'a' * 64}-{now_s + 100}"
    quarantine.add_names(directory, [current, f"{'b' * 64}-{now_s - 1}", "not a name"])
    assert os.listdir(directory) == [current]

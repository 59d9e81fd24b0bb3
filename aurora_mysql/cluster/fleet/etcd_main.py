"""The launcher of a machine's etcd member: it prepares the environment, flags and log, then becomes etcd.

etcd can't reopen its log file. So it writes to a pipe, and a child process copies the lines to the file and rotates it.
The child does not depend on the supervisor, and ends when etcd does.
"""

from __future__ import annotations

import argparse
import logging
import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

from aurora_mysql.cluster.process.log_file import LogFile

#: etcd sends its peer traffic to `https_proxy` and takes every `ETCD_*` variable as a flag, so it inherits only these.
#: Release 3.4 does not start on arm64 without ETCD_UNSUPPORTED_ARCH.
_INHERITED = ("PATH", "LD_LIBRARY_PATH", "TMPDIR", "TZ", "GOGC", "GOMAXPROCS", "GOMEMLIMIT", "ETCD_UNSUPPORTED_ARCH")
_MAX_LINE_BYTES = 64 << 10
#: The first segment of etcd's log. Its first entries list the members, as JSON.
_FIRST_SEGMENT = "member/wal/0000000000000000-0000000000000000.wal"
_MEMBER_LIST_BYTES = 64 << 10


def minimal_environment(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables of `environment` that etcd may see."""
    return {name: environment[name] for name in _INHERITED if name in environment}


def skip_san_flag(version_output: str) -> str:
    """Return the flag that lets a peer connect from an address that its certificate does not name.

    The kernel chooses the source address, which need not be the machine's `--address`. Peers still need the certificate
    of a machine in the roster. `version_output` is the output of `etcd --version`.
    """
    match = re.search(r"etcd Version: (\d+)\.(\d+)", version_output)
    is_experimental = match is not None and (int(match[1]), int(match[2])) < (3, 6)
    return f"--{'experimental-' if is_experimental else ''}peer-skip-client-san-verification=true"


def remove_unfinished_data(data_dir: Path) -> None:
    """Delete the data of a member that was killed between creating its log and writing the list of members.

    etcd would start from such a log without any voter, and never elect a leader. The member has sent no message yet.
    """
    segment = data_dir / _FIRST_SEGMENT
    if segment.exists():
        with segment.open("rb") as file:
            start = file.read(_MEMBER_LIST_BYTES)
        if b'"peerURLs"' not in start:
            print(f"deleting {data_dir}, because etcd was stopped before it had initialized it", flush=True)
            shutil.rmtree(data_dir)


def _copy_lines(source: int, path: Path, max_bytes: int) -> None:
    log_file = LogFile(path, sys.stderr, (1, 2), max_bytes=max_bytes)
    with open(source, "rb") as pipe:
        while line := pipe.readline(_MAX_LINE_BYTES):
            # LogFile does not limit the rate of DEBUG records.
            record = {"msg": line.decode(errors="replace").rstrip("\n"), "levelno": logging.DEBUG}
            log_file.emit(logging.makeLogRecord(record))


def main() -> None:
    """Standard output and standard error must be open on the log file."""
    parser = argparse.ArgumentParser()
    parser.add_argument("--log", type=Path, required=True)
    parser.add_argument("--log-bytes", type=int, required=True)
    parser.add_argument("command", nargs="+")
    options = parser.parse_args()
    program, environment = options.command[0], minimal_environment(os.environ)
    # With more, Go wakes other threads for every timer and message. This etcd serves a few requests a minute.
    environment.setdefault("GOMAXPROCS", "1")
    version = subprocess.run([program, "--version"], env=environment, capture_output=True, text=True, check=False)
    for flag, _, value in (argument.partition("=") for argument in options.command):
        if flag == "--data-dir":
            remove_unfinished_data(Path(value))
    source, sink = os.pipe()
    if os.fork() == 0:
        os.close(sink)
        _copy_lines(source, options.log, options.log_bytes)
        return
    for descriptor in (1, 2):
        os.dup2(sink, descriptor)
    # If the child is killed, etcd ends with its next line, and the supervisor starts both again.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.execvpe(program, [*options.command, skip_san_flag(version.stdout)], environment)


if __name__ == "__main__":
    main()

"""New user, mount, network, PID, UTS and IPC namespaces, whose root is an unprivileged user of the host.

A kubelet that ran as the real root would change the host's sysctls and control groups.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

#: The host's user and group id of the namespaces' root. No distribution assigns the 65,536 ids from here on.
FIRST_ID = 1_900_000_000
#: The programs are mounted here, because that user may be unable to reach their cache.
PROGRAMS = "/opt/programs"
_PRIVATE = ("run", "tmp", "var/log", "var/lib", "opt")
_ENVIRONMENT = {
    "PATH": f"{PROGRAMS}/conda/bin:{PROGRAMS}/debian/usr/bin:{PROGRAMS}/debian/usr/sbin:/usr/sbin:/usr/bin:/sbin:/bin",
    "HOME": "/run",
}
# The shell reaps orphans while it waits. It ends with its standard input, so also when our process is killed.
_HOLD = ("sh", "-c", "echo started; cat; exit")


class Namespaces:
    """Runs commands in the namespaces of the process `pid`. Their private directories are below `root` on the host."""

    def __init__(self, pid: int, root: Path) -> None:
        self.pid = pid
        self.root = root
        self.daemons: dict[str, subprocess.Popen[bytes]] = {}
        kinds = ("--user", "--mount", "--net", "--pid", "--uts", "--ipc")
        self._enter = ["nsenter", f"--target={pid}", *kinds]

    def run(self, script: str) -> None:
        subprocess.run([*self._enter, "sh", "-ec", script], env=_ENVIRONMENT, check=True)

    def start(self, *command: str) -> None:
        """Start a daemon, with its output in /var/log."""
        with (self.root / f"var/log/{command[0]}.log").open("ab") as log:
            self.daemons[command[0]] = subprocess.Popen(
                [*self._enter, *command],
                env=_ENVIRONMENT,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def write_file(self, path: str, text: str) -> None:
        file = self.root / path.removeprefix("/")
        file.write_text(text)
        os.chown(file, FIRST_ID, FIRST_ID)


@contextmanager
def _hold(*command: str | Path, directory: Path) -> Iterator[int]:
    """Keep the namespaces that `command` creates, and yield its process id."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([*command, *_HOLD], cwd=directory, start_new_session=True, **pipes) as process:
        assert process.stdout.readline() == b"started\n", f"no namespaces could be created by {command}"
        yield process.pid


@contextmanager
def create_namespaces(root: Path, programs: Path) -> Iterator[Namespaces]:
    """Create the namespaces, with their files in the new directory `root`. The kernel ends their processes at exit."""
    for name in (*_PRIVATE, PROGRAMS.removeprefix("/")):
        (root / name).mkdir(parents=True)
        os.chown(root / name, FIRST_ID, FIRST_ID)
    # The paths are relative, because `root` may be below a directory that one of these mounts hides.
    mounts = [f'mount --bind -o ro "$0" .{PROGRAMS}', *(f"mount -c --rbind {name} /{name}" for name in _PRIVATE)]
    outer = ["unshare", "--mount", "sh", "-ec", "; ".join([*mounts, 'exec unshare --user "$@"']), programs]
    with ExitStack() as stack:
        owner = stack.enter_context(_hold(*outer, directory=root))
        for name in ("uid_map", "gid_map"):
            Path(f"/proc/{owner}/{name}").write_text(f"0 {FIRST_ID} 65536\n")
        inner = ["nsenter", f"--target={owner}", "--user", "--mount", "unshare", "--mount", "--net", "--uts", "--ipc"]
        parent = stack.enter_context(_hold(*inner, "--pid", "--kill-child", "--mount-proc", directory=root))
        namespaces = Namespaces(int(Path(f"/proc/{parent}/task/{parent}/children").read_text()), root)
        try:
            yield namespaces
        finally:
            stack.close()
            for daemon in namespaces.daemons.values():
                daemon.wait()

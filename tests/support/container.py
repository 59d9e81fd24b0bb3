"""A disposable systemd container that overlays this machine's file system and reaches no other machine."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import sysconfig
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from tests.support.cluster import wait_for
from tests.support.installation import CARGO_HOME, MATURIN, PYTHON_VERSION, copy_project, find_rust

PACKAGES = Path(sysconfig.get_path("purelib"))
_PYTHON_PREFIX = Path(sys.base_prefix).resolve()
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class Container:
    """A container with its files in `root`, and bind mounts of host directories by container path.

    The mounts are read-only. The host directory `writable` is mounted at its own path. `network` is the path of a
    network namespace to join; without it, the container has only loopback.
    """

    def __init__(self, root: Path, mounts: Mapping[str, Path], writable: Path, network: str = "") -> None:
        self.root, self._mounts, self._writable = root, mounts, writable
        self._network = f"--network-namespace-path={network}" if network else "--private-network"
        self._process: subprocess.Popen[bytes] | None = None

    def boot(self) -> None:
        """Boot and wait for the services. Skip the test if containers cannot run."""
        command = ["systemd-nspawn", "--boot", self._network, "--register=no", "--keep-unit", "--link-journal=no"]
        command.append("--capability=CAP_NET_ADMIN")  # nspawn adds it only for a namespace that it has created
        command += [f"--directory={self.root}", "--hostname=localhost", "--console=passive"]
        command += [f"--bind-ro={outside}:{inside}" for inside, outside in self._mounts.items()]
        command.append(f"--bind={self._writable}")
        process = self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL)

        def is_up() -> bool:
            if process.poll() is not None:
                pytest.skip(f"systemd-nspawn can't run here: exit code {process.returncode}")
            return bool(self._init()) and self.run("systemctl is-active multi-user.target").returncode == 0

        wait_for(is_up, 60, "the container to boot", every_s=0.2)

    def _init(self) -> str:
        """Return the pid of the container's systemd, or "" until it runs."""
        assert self._process is not None
        found = subprocess.run(["pgrep", "-x", "systemd", "-P", str(self._process.pid)], capture_output=True, text=True)
        return found.stdout.strip()

    def open_shell(self) -> subprocess.Popen[str]:
        """Start a root shell that reads commands from its standard input."""
        command = ["nsenter", "--all", "--target", self._init(), "bash"]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.Popen(command, env={"PATH": _PATH, "LANG": "C.UTF-8", "HOME": "/root"}, text=True, **pipes)

    def cut_power(self) -> None:
        """Kill every process at once."""
        if self._process is not None and (pid := self._init()):
            os.kill(int(pid), signal.SIGKILL)
            self._process.wait(60)

    def run(self, commands: str) -> subprocess.CompletedProcess[str]:
        """Run `commands` as root in a shell that stops at the first failure."""
        return subprocess.run(
            ["nsenter", "--all", "--target", self._init(), "bash", "-ec", commands],
            env={"PATH": _PATH, "LANG": "C.UTF-8"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=500,
        )

    def shut_down(self) -> None:
        if self._process is not None:
            self._process.terminate()
            self._process.wait(180)


@contextmanager
def container(directory: Path, shown: Mapping[str, Path], writable: Path, network: str = "") -> Iterator[Container]:
    """Yield an unbooted container without the host's services. Skip the test if that is impossible."""
    if os.geteuid() != 0 or shutil.which("systemd-nspawn") is None:
        pytest.skip("a container needs root and systemd-nspawn")
    with ExitStack() as stack:

        def mount(kind: str, options: str, place: Path) -> None:
            if subprocess.run(["mount", "-t", kind, "-o", options, kind, str(place)]).returncode:
                pytest.skip(f"no {kind} can be mounted")
            stack.callback(subprocess.run, ["umount", "-l", str(place)], check=True)

        mount("tmpfs", "size=4g", directory)
        changes, work, root = (directory / name for name in ("changes", "work", "root"))
        for made in (changes, work, root):
            made.mkdir()
            made.chmod(0o755)
        mount("overlay", f"lowerdir=/,upperdir={changes},workdir={work}", root)
        for enabled in (root / "etc/systemd/system").glob("*.wants"):
            shutil.rmtree(enabled)
        (root / "etc/machine-id").write_text(f"{os.urandom(16).hex()}\n")
        found = Container(root, shown, writable, network)
        stack.callback(found.shut_down)
        yield found


def list_build_mounts() -> dict[str, Path]:
    """Return the mounts for `prepare_checkout`. Cargo reuses a build only if it finds everything at the same paths."""
    tools = (CARGO_HOME, find_rust(), _PYTHON_PREFIX)
    return {"/opt/packages": PACKAGES} | {str(path): path for path in tools if not path.is_relative_to("/usr")}


def _link_python(root: Path) -> None:
    """Make the tests' Python the one that the manual names, because the linked packages are compiled for it."""
    python = _PYTHON_PREFIX / f"bin/python{sysconfig.get_python_version()}"
    command = root / f"usr/local/bin/python{PYTHON_VERSION}"
    if command != root / python.relative_to("/"):
        command.unlink(missing_ok=True)
        command.symlink_to(python)
    # The service's user must reach it even in a private home directory. This changes only the overlay.
    for parent in (root / _PYTHON_PREFIX.relative_to("/")).parents:
        if parent.is_relative_to(root) and parent.exists():
            parent.chmod(parent.stat().st_mode | 0o001)


def prepare_checkout(root: Path) -> None:
    """Create a checkout under `root`, and link the tests' packages so that installation needs no network."""
    copy_project(root / "srv/checkout")
    shutil.copy(MATURIN, root / "usr/local/bin")
    (root / "etc/cargo-environment").write_text(f"CARGO_HOME={CARGO_HOME}\nCARGO_NET_OFFLINE=true\n")
    path = f"/usr/local/bin:{find_rust()}/bin:/usr/sbin:/usr/bin"
    (root / "etc/sudoers.d/cargo").write_text(f'Defaults env_file=/etc/cargo-environment, secure_path="{path}"\n')
    site = root / f"opt/aurora-mysql/lib/python{sysconfig.get_python_version()}/site-packages"
    site.mkdir(parents=True)
    for entry in PACKAGES.iterdir():
        if not entry.name.startswith(("aurora_mysql", "__", "pip")):
            (site / entry.name).symlink_to(f"/opt/packages/{entry.name}")
    options = "no-deps = 1\nno-index = 1\nno-build-isolation = 0\n"
    (root / "opt/aurora-mysql/pip.conf").write_text(f"[install]\n{options}")
    (root / "etc/apt/apt.conf.d/99-offline").write_text('APT::Get::Simulate "true";\n')
    _link_python(root)

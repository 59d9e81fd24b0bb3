"""An encrypted cluster on one or three machines, each with its own network namespace, file system and installation."""

from __future__ import annotations

import errno
import json
import os
import re
import shutil
import socket
import subprocess
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pymysql
from pymysql.constants import ER

from aurora_mysql.util.formats import READABLE_FORMATS
from replicas.checkpointer import IN_PROGRESS_MARKER
from tests.support.cluster import PASSWORD, ROOT, create_encryption_config, wait_for
from tests.support.installation import install
from tests.support.machines.drill import get_clock
from tests.support.machines.fleet import Fleet, Host
from tests.support.machines.network import CLIENT, address
from tests.support.seaweedfs import Seaweed, run_seaweedfs
from tests.support.slow_proxy import SlowProxy

_DISK_SIZE = "12G"
#: Segments and checkpoints are frequent, so that faults meet them. The timeouts are those for a busy host.
_CONFIG = """
[volume]
segment_bytes = "1M"
checkpoint_interval_s = 45
[failover]
hang_timeout_s = 3
machine_timeout_s = 5
"""
#: The row store's disk cache and its memory then hold only a part of the large tables.
_SMALL_CACHE_CONFIG = """
[engine]
cache_file_bytes = "24M"
row_store_bytes = "16M"
"""
_RECORD_START = re.compile(r"^(?=\d{4}-\d\d-\d\dT)", re.M)
_BAD_RECORD = re.compile(r"^\S+ ERROR |Traceback|panicked")
#: Release 0.6 logs the second one if a shutdown interrupts a checkpoint.
_HARMLESS = re.compile(r"No space left on device|in shielded future \| StorageError: the instance is shutting down")


class Testbed:
    """Starts the machines with the installation `release`, or else with the working tree. `stack` ends them.

    The calling thread stays in the clients' namespace. Every wait fails after `timeout_s`.
    """

    def __init__(
        self,
        stack: ExitStack,
        directory: Path,
        machines: int,
        release: Path | None,
        timeout_s: float,
        *,
        has_own_disks: bool = True,
        has_bucket: bool = False,
        has_small_cache: bool = False,
        compares_forms: bool = False,
    ) -> None:
        self.directory = directory
        self.timeout_s = timeout_s
        self.compares_forms = compares_forms
        #: The further errors that the current fault may cause, until all clients work again.
        self.fault_errors: set[int] = set()
        self.working_tree = _copy_working_tree(directory / "working-tree")
        numbers = range(1, machines + 1)
        for number in numbers if has_own_disks else ():
            _mount_disk(stack, directory / f"data-{number}")
        config = _CONFIG + create_encryption_config(directory) + _SMALL_CACHE_CONFIG * has_small_cache
        self.fleet = stack.enter_context(closing(Fleet(directory, config)))
        self.hosts = [self.fleet[number] for number in numbers]
        stack.enter_context(self.fleet.network.inside())
        self.bucket = self._start_bucket(stack) if has_bucket else None
        stack.callback(self._save_logs)
        for host in self.hosts:
            install(release or self.working_tree, self._get_site(host))
            site = {"PYTHONPATH": str(self._get_site(host)), "PYTHONSAFEPATH": "1"}
            host.environment = site | {"NO_PROXY": "*", "no_proxy": "*"} | get_clock(host).environment
            host.timeout_s = timeout_s
        if machines == 1:
            self.hosts[0].begin()
            self.hosts[0].wait_ready()
        else:
            self.fleet.bootstrap()
            self.fleet.join(*numbers[1:])
        self.wait_healthy()

    def _start_bucket(self, stack: ExitStack) -> tuple[Seaweed, SlowProxy]:
        server = stack.enter_context(run_seaweedfs(self.directory / "bucket"))
        proxy = stack.enter_context(closing(SlowProxy(server.endpoint, address(CLIENT))))
        with self.fleet.config.open("a") as file:
            file.write(replace(server, endpoint=proxy.endpoint).format_config("chaos"))
        return server, proxy

    def connect(self, host: Host | None = None, endpoint: str = "cluster", database: str = "") -> pymysql.Connection:
        number = (host or self.hosts[0]).number
        session = self.fleet.connect(number, endpoint, database=database, read_timeout=2 * self.timeout_s)
        # A machine that dies behind a partition can't close its connections.
        for option in (socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL):
            session._sock.setsockopt(socket.IPPROTO_TCP, option, 3)
        return session

    def connect_instance(self, host: Host, instance: dict[str, Any]) -> pymysql.Connection:
        """Connect to the own address of an instance that :meth:`list_instances` has returned."""
        name, _, port = instance["endpoint"].rpartition(":")
        login = {"user": "admin", "password": PASSWORD, "autocommit": True, "read_timeout": self.timeout_s}
        with self.fleet.network.inside(host.number):
            return pymysql.connect(host=name, port=int(port), **login)

    def wait_healthy(self) -> dict[str, Any]:
        """Wait until every machine reports that all instances and copies work, and return the status."""
        if len(self.hosts) > 1:
            return [self.fleet.wait_healthy(host.number, self.timeout_s) for host in self.hosts][-1]

        def read_healthy_status() -> dict[str, Any] | None:
            status = self.hosts[0].status()
            if not status or not status["volume"] or all(one["role"] != "writer" for one in status["instances"]):
                return None
            states = {one["state"] for one in (*status["instances"], *status["volume"]["copies"])}
            return status if states == {"ok", "available"} else None

        return wait_for(read_healthy_status, self.timeout_s, "a healthy cluster", every_s=0.2)

    def wait_caught_up(self) -> None:
        vdl = self.wait_healthy()["volume"]["vdl"]

        def is_applied() -> bool:
            return all(one["applied_lsn"] >= vdl for one in self.wait_healthy()["instances"])

        wait_for(is_applied, self.timeout_s, f"LSN {vdl} on every instance")

    def list_instances(self) -> list[tuple[Host, dict[str, Any]]]:
        """Return each instance's machine and status, the writer's first."""
        hosts = {host.name: host for host in self.hosts}
        instances = sorted(self.wait_healthy()["instances"], key=lambda one: (one["role"] != "writer", one["id"]))
        return [(hosts[one["machine"]] if len(hosts) > 1 else self.hosts[0], one) for one in instances]

    def upgrade(self, host: Host) -> None:
        install(self.working_tree, self._get_site(host))
        host.run("upgrade")

    def find_checkpoint_taker(self) -> tuple[Host, str] | None:
        """Return the machine and the id of an instance that is taking a checkpoint now."""
        markers = (
            (host, path) for host in self.hosts for path in host.data_dir.glob(f"instances/*/{IN_PROGRESS_MARKER}")
        )
        return next(((host, path.parent.name) for host, path in markers), None)

    def check_upgraded(self) -> None:
        def is_active(host: Host) -> bool:
            state = json.loads((host.data_dir / "cluster.json").read_text())
            return set(state.get("active_formats", ())) == READABLE_FORMATS

        wait_for(lambda: all(map(is_active, self.hosts)), self.timeout_s, "new formats")

    def has_converted(self) -> bool:
        return "the checkpoints are runs from now on" in self.fleet.logs()

    def fill_disk(self, host: Host) -> None:
        self.fault_errors = {ER.RECORD_FILE_FULL}
        with (host.data_dir / "filler").open("ab") as file:
            size_bytes = 1 << 30
            while size_bytes >= 4096:
                try:
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size_bytes)
                except OSError as error:
                    if error.errno != errno.ENOSPC:
                        raise
                    size_bytes //= 2

    def free_disk(self, host: Host) -> None:
        (host.data_dir / "filler").unlink()

    def list_logged_errors(self) -> list[str]:
        """Return the logs' errors, tracebacks and panics, except for the harmless ones."""
        return [
            f"{host.name}: {record.strip()}"
            for host in self.hosts
            for record in _RECORD_START.split(host.logs())
            if _BAD_RECORD.search(record) and not _HARMLESS.search(record)
        ]

    def _get_site(self, host: Host) -> Path:
        return self.directory / f"site-{host.number}"

    def _save_logs(self) -> None:
        (self.directory / "merged.log").write_text(self.fleet.logs())
        for host in self.hosts:
            (self.directory / f"{host.name}.log").write_text(host.logs())


def _copy_working_tree(site: Path) -> Path:
    """Copy the packages with the compiled core, so that edits of the checkout don't reach the machines."""
    for package in ("aurora_mysql", "replicas"):
        shutil.copytree(ROOT / package, site / package, ignore=shutil.ignore_patterns("target", "*.rs"))
    shutil.copy(ROOT / "pyproject.toml", site)
    return site


def _mount_disk(stack: ExitStack, directory: Path) -> None:
    """Mount a sparse image. Unlike tmpfs, it has real syncs and direct I/O, and filling it takes no memory."""
    image = directory.with_suffix(".img")
    directory.mkdir()
    subprocess.run(["mkfs.ext4", "-q", "-m", "0", image, _DISK_SIZE], check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["mount", "-o", "loop,noinit_itable", image, directory], check=True)
    stack.callback(subprocess.run, ["umount", "--lazy", directory], check=True)
    (directory / "lost+found").rmdir()

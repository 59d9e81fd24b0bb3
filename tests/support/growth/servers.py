"""A cluster and MySQL with the same memory, and the means to measure what their processes and files cost."""

from __future__ import annotations

import os
import re
import subprocess
import tempfile
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

import pymysql

from tests.support.cluster import PASSWORD, Cluster, ask_process, wait_for
from tests.support.growth import table
from tests.support.mysql_server import MySqlServer
from tests.support.sysbench import Server

TIMEOUT_S = 4 * 3600
_ROWS_PER_LOAD = 500_000
#: A server has settled once it has used less than this share of a core, and written less than this, for so long.
_IDLE_CPU_SHARE, _IDLE_BYTES, IDLE_S = 0.12, 1 << 20, 3.0


class Cost(NamedTuple):
    """The kernel charges a process for whole folios of up to 2 MiB, so `dirtied_bytes` overstates small writes.

    `written_bytes` is what the machine's disks have received from any process.
    """

    cpu_s: float = 0.0
    dirtied_bytes: int = 0
    written_bytes: int = 0

    def add(self, other: Cost, times: int = 1) -> Cost:
        return Cost(*(own + times * added for own, added in zip(self, other, strict=True)))


def list_family(*pids: int) -> dict[int, list[str]]:
    """Return the processes and their descendants, each with the fields of its stat file after the name."""
    stats = {}
    family = set(pids)
    for path in Path("/proc").glob("[0-9]*"):
        with suppress(FileNotFoundError, ProcessLookupError):  # it has ended, so its parent has its cost
            stats[int(path.name)] = (path / "stat").read_text().rpartition(")")[2].split()
    while children := {pid for pid, fields in stats.items() if int(fields[1]) in family} - family:
        family |= children
    return {pid: stats[pid] for pid in family & stats.keys()}


def read_cost(*pids: int) -> Cost:
    """Return what the processes and their running and finished children have cost so far."""
    disks = (device.with_name("stat") for device in Path("/sys/block").glob("*/device"))
    sectors = sum(int(path.read_text().split()[6]) for path in disks)
    total = Cost(written_bytes=512 * sectors)
    for pid, fields in list_family(*pids).items():
        with suppress(FileNotFoundError, ProcessLookupError):
            written = re.findall(r"\bwrite_bytes: (\d+)", Path(f"/proc/{pid}/io").read_text())[0]
            total = total.add(Cost(sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK"), int(written)))
    return total


def take_peak_mib(pid: int) -> int:
    """Return the peak resident memory since the last call."""
    peak_kib = int(Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0])
    Path(f"/proc/{pid}/clear_refs").write_text("5")
    return peak_kib >> 10


def count_allocated_bytes(path: Path, *, with_links: bool = True) -> int:
    total = 0
    for one in (path, *(Path(parent, name) for parent, _, names in os.walk(path) for name in names)):
        with suppress(FileNotFoundError):
            status = one.stat()
            total += status.st_blocks * 512 if with_links or status.st_nlink == 1 else 0
    return total


class MeasuredServer(ABC):
    """A server for the table of `rows` rows. The caller starts and closes it."""

    name: str
    address: Server

    def __init__(self, directory: Path, rows: int) -> None:
        self.directory, self.rows, self.idle_s = directory, rows, IDLE_S

    @abstractmethod
    def start(self) -> None: ...

    @abstractmethod
    def close(self) -> None: ...

    @abstractmethod
    def list_pids(self) -> list[int]:
        """Return the server's processes, the writer first."""

    @abstractmethod
    def list_files(self) -> list[Path]:
        """Return the files in which the writer keeps the table."""

    @abstractmethod
    def settle(self) -> None:
        """Wait for the background work that the statements so far have caused."""

    def query(self, sql: str, port: int = 0) -> list[tuple[Any, ...]]:
        to = self.address
        login = {"host": to.host, "port": port or to.port, "user": to.user, "password": to.password}
        options = {"autocommit": True, "local_infile": True, "ssl_disabled": True, "read_timeout": TIMEOUT_S}
        with pymysql.connect(**login, **options) as session, session.cursor() as cursor:
            cursor.execute(sql)
            return list(cursor.fetchall())

    def count_loaded(self) -> int:
        """Create the table if it is missing, and return how many rows earlier runs have loaded."""
        if not self.query("SHOW DATABASES LIKE 'd'"):
            self.query("CREATE DATABASE d")
            self.query(table.CREATE)
            return 0
        return self.query(f"SELECT COUNT(*) FROM d.t WHERE created < {self.rows}")[0][0]

    def load(self, start: int) -> Iterator[int]:
        """Load the rows from number `start` on, and yield the total after each statement."""
        for first in range(start, self.rows, _ROWS_PER_LOAD):
            numbers = range(first, min(first + _ROWS_PER_LOAD, self.rows))
            with tempfile.TemporaryDirectory(dir="/dev/shm") as in_memory:
                table.write_rows(Path(in_memory, "rows"), numbers, self.rows)
                self.query(f"LOAD DATA LOCAL INFILE '{in_memory}/rows' INTO TABLE d.t")
            yield numbers.stop

    def find_unused_range(self) -> int:
        return self.query("SELECT MAX(created) FROM d.t")[0][0] // table.CLIENT_RANGE + 1

    def run_clients(self, kind: str, **options: object) -> None:
        command = table.build_load_command(self.address, kind, self.rows, **options)
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S)
        assert not done.returncode and "FATAL" not in done.stdout, done.stdout[-1000:] + done.stderr

    def _wait_until_idle(self) -> None:
        def is_idle() -> bool:
            before = read_cost(*pids)
            time.sleep(self.idle_s)
            cost = read_cost(*pids).add(before, -1)
            return cost.cpu_s < _IDLE_CPU_SHARE * self.idle_s and cost.dirtied_bytes < _IDLE_BYTES

        pids = self.list_pids()
        wait_for(is_idle, TIMEOUT_S, "the background work")
        os.sync()


class MeasuredCluster(MeasuredServer):
    name = "aurora-mysql"

    def __init__(
        self,
        directory: Path,
        rows: int,
        memory_mib: int,
        readers: int,
        window_s: int,
        config: str,
        backtrack_s: int = 0,
    ) -> None:
        super().__init__(directory, rows)
        config += f'[engine]\nmemory_bytes = {memory_mib << 20}\n[backup]\nredo_limit_bytes = "512M"\n'
        config += f"backup_retention_s = {window_s}\nbacktrack_window_s = {backtrack_s}\n"
        self.cluster = Cluster(directory, readers=readers, config=config)

    def start(self) -> None:
        self.cluster.start(timeout_s=TIMEOUT_S)
        self.cluster.wait_all_available(TIMEOUT_S)
        self.address = Server(*self.cluster.endpoints["cluster"], "admin", PASSWORD, "d")

    def close(self) -> None:
        self.cluster.close()

    def list_pids(self) -> list[int]:
        pids = self.cluster.pids()
        return [pids.pop(self.cluster.writer()), *pids.values()]

    def list_files(self) -> list[Path]:
        return sorted((self.cluster.data_dir / "instances" / self.cluster.writer()).iterdir())

    def list_ports(self) -> dict[str, int]:
        return {one["id"]: int(one["endpoint"].rpartition(":")[2]) for one in self.cluster.status()["instances"]}

    def is_merged(self) -> bool:
        """Return True if all instances have merged the runs of the last bulk write."""
        sql = "SHOW GLOBAL STATUS LIKE 'Aurora_row_store_unmerged_partitions'"
        return all(self.query(sql, port)[0][1] == "0" for port in self.list_ports().values())

    def wait_until_warm(self) -> None:
        def is_warm() -> bool:
            return all(one["state"] == "available" and one["is_warm"] for one in self.cluster.status()["instances"])

        wait_for(is_warm, TIMEOUT_S, "the row stores", every_s=0.25)

    def settle(self) -> None:
        self._wait_until_idle()  # first, because asking for the status costs the server CPU time
        while not self.is_merged():
            self._wait_until_idle()
        self.cluster.wait_caught_up(TIMEOUT_S)
        self.wait_until_warm()
        self._wait_until_idle()

    def take_checkpoint(self) -> None:
        """Have the writer take a checkpoint and delete old redo, as the supervisor does."""
        data_dir, writer = self.cluster.data_dir, self.cluster.writer()
        done = ask_process(data_dir, writer, "checkpoint", TIMEOUT_S)
        below_lsn = done["kept_lsn"] + 1
        ask_process(data_dir, writer, "collect", TIMEOUT_S, below_lsn=below_lsn, data_bytes=done["data_bytes"])


class MeasuredMySql(MeasuredServer):
    name = "MySQL"

    def __init__(self, directory: Path, rows: int, memory_mib: int) -> None:
        super().__init__(directory, rows)
        options = [f"--innodb-buffer-pool-size={memory_mib}M", "--innodb-redo-log-capacity=512M", "--skip-log-bin"]
        self._server = MySqlServer(directory, options=options, needs_time_zones=False)

    def start(self) -> None:
        self._server.start()
        self.address = Server("127.0.0.1", self._server.port, "root", "", "d")

    def close(self) -> None:
        self._server.close()

    def list_pids(self) -> list[int]:
        return [self._server.process_id]

    def list_files(self) -> list[Path]:
        return sorted((self.directory / "data" / "d").iterdir())

    def settle(self) -> None:
        # At its default pace, an idle InnoDB needs minutes for its dirty pages and its change buffer.
        self.query("SET GLOBAL innodb_io_capacity_max = 20000, GLOBAL innodb_io_capacity = 20000")
        self._wait_until_idle()
        self.query("SET GLOBAL innodb_io_capacity = 200, GLOBAL innodb_io_capacity_max = 2000")

"""Inject disk faults into a running cluster under a self-checking load."""

from __future__ import annotations

import asyncio
import os
import random
import shutil
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pymysql
from pymysql.cursors import Cursor

from aurora_mysql.cluster.process.rpc import ControlClient
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.storage.copies.segment import SegmentName
from tests.support.cluster import Cluster, wait_for
from tests.support.ledger import Ledger

#: Settings that detect damage quickly and suit small disks.
CONFIG = """[volume]
scrub_interval_s = 0.5
segment_bytes = 1048576
checkpoint_interval_s = 5.0
commit_timeout_s = 120.0
slow_copy_after_s = 1.0
"""
SMALL_DISK_BYTES = 512 << 20
#: The zone and the copy that are on the small disk.
SMALL_DISK = ("az-b", "copy-3")


@dataclass
class Figures:
    """The results of one phase, with commit latencies as clients saw them.

    `whole_s` is the repair time from the end of the fault until all six copies were healthy. `normal_p99_ms` is from
    the period just before the fault.
    """

    name: str
    commits_per_s: float = 0.0
    p50_ms: float = 0.0
    p99_ms: float = 0.0
    longest_ms: float = 0.0
    normal_p99_ms: float = 0.0
    errors: dict[int, int] = field(default_factory=dict)
    whole_s: float = 0.0

    @property
    def ratio(self) -> float:
        return self.p99_ms / self.normal_p99_ms if self.normal_p99_ms else 0.0


class Reads:
    """Repeated point reads on both endpoints, none of which may fail."""

    def __init__(self, cluster: Cluster) -> None:
        self._connections = {name: cluster.connect(name, autocommit=True) for name in ("cluster", "reader")}

    def run_for(self, seconds: float) -> int:
        """Read for `seconds` and return the number of reads.

        Raises:
            pymysql.err.MySQLError: a read failed.
        """
        count, until_s = 0, time.monotonic() + seconds
        while time.monotonic() < until_s:
            for connection in self._connections.values():
                with connection.cursor() as cursor:
                    cursor.execute("SELECT balance FROM ledger.account WHERE id = %s", (count % 10,))
                    assert cursor.fetchone() is not None
            count += 1
            time.sleep(0.01)
        return count

    def close(self) -> None:
        for connection in self._connections.values():
            connection.close()


class FillerLoad:
    """Continuously writes large rows, `bytes_per_s` of log, so that segments are created and collected."""

    ROW_BYTES = 20_000

    def __init__(self, cluster: Cluster, bytes_per_s: int = 200_000) -> None:
        self._cluster, self._pace_s = cluster, self.ROW_BYTES / bytes_per_s
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._work, name="ballast", daemon=True)
        self.errors: list[str] = []
        cluster.query("CREATE TABLE ledger.ballast (id INT PRIMARY KEY AUTO_INCREMENT, v BLOB)")

    def write(self, size_bytes: int) -> None:
        """Write `size_bytes` of rows without pacing."""
        connection = self._cluster.connect(autocommit=True)
        with connection.cursor() as cursor:
            for _ in range(0, size_bytes, self.ROW_BYTES):
                self._row(cursor)
        connection.close()

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        self._stop.set()
        self._thread.join(30)
        assert not self._thread.is_alive(), "the ballast hangs"
        assert not self.errors, self.errors

    def _row(self, cursor: Cursor) -> None:
        cursor.execute(f"INSERT INTO ledger.ballast (v) VALUES (x'{os.urandom(self.ROW_BYTES).hex()}')")

    def _work(self) -> None:
        connection = self._cluster.connect(autocommit=True, read_timeout=150)
        try:
            with connection.cursor() as cursor:
                while not self._stop.wait(self._pace_s):
                    self._row(cursor)
        except pymysql.err.MySQLError as error:
            self.errors.append(str(error))
        finally:
            connection._force_close()


class Drill:
    """Runs fault phases on a cluster that was started with CONFIG. The full-disk phase also needs :func:`small_disk`.

    Args:
        ledger: a running load, at a rate that the machine can sustain.
        calm_s: how long the load is measured before each fault, and at least how long after it.
    """

    def __init__(self, cluster: Cluster, ledger: Ledger, *, calm_s: float, deadline_s: float = 60.0) -> None:
        self.cluster, self.ledger = cluster, ledger
        self._calm_s, self._deadline_s = calm_s, deadline_s
        self._random = random.Random(5)

    # -- phases -------------------------------------------------------------------------------------------------

    def delete_a_copy(self) -> Figures:
        return self._phase("a copy deleted", lambda: _remove(self._copy("az-a", "copy-1")))

    def flip_bytes(self) -> Figures:
        """Corrupt one byte of redo in each of two copies."""

        def flip() -> None:
            left = {2: "az-a", 5: "az-c"}
            before = {copy: self._losses(copy) for copy in left}
            for _ in range(5):
                healed = {copy: self._flip(self._copy(az, f"copy-{copy}")) for copy, az in left.items()}
                wait_for(
                    lambda healed=healed: all(self._losses(n) > before[n] or gone() for n, gone in healed.items()),  # type: ignore[misc]
                    self._deadline_s,
                    "the damage to be found",
                )
                left = {copy: az for copy, az in left.items() if self._losses(copy) == before[copy]}
                if not left:
                    return
            raise AssertionError(f"the damage of {left} is never found")

        return self._phase("bytes flipped in two", flip)

    def fill_a_disk(self) -> Figures:
        """Fill one copy's disk for a while."""

        def fill() -> float:
            filler = self._copy(*SMALL_DISK) / "filler"
            try:
                _fill(filler)
                # Only a new segment needs free space, so wait until the current one is used up.
                wait_for(lambda: self._states()[2] == "full", self._deadline_s, "the disk to be full", every_s=0.1)
                time.sleep(self._calm_s / 2)
            finally:
                filler.unlink(missing_ok=True)
            return time.monotonic()

        return self._phase("a disk full", fill)

    def slow_a_disk(self) -> Figures:
        """Make one disk 100 times slower for a while. Its copy must be reported as slow."""
        path = self._copy("az-c", "copy-6")
        slow_ms = max(10, round(100 * _synced_write_ms(path.parent)))
        seconds = max(6, round(self._calm_s))
        statement = (
            f"ALTER SYSTEM SIMULATE 100 PERCENT DISK CONGESTION BETWEEN {slow_ms} AND {slow_ms + 1} MILLISECONDS"
            f" IN DISK 5 FOR INTERVAL {seconds} SECOND"
        )

        def slow() -> float:
            over_s = time.monotonic() + seconds
            self.cluster.query(statement)
            wait_for(lambda: self._states()[5] == "slow", seconds, "the copy to be known as slow", every_s=0.1)
            time.sleep(max(0.0, over_s - time.monotonic()))
            return time.monotonic()

        return self._phase(f"a disk at {slow_ms} ms a call", slow)

    def remove_a_zone(self) -> Figures:
        """Delete a zone, including its checkpoint chunks."""
        return self._phase("an AZ removed", lambda: _remove(self.cluster.data_dir / "volume" / "az-c"))

    def az_plus_one(self) -> Figures:
        """Remove a zone and one more copy, and block their repair for a while. Commits must wait and reads continue."""
        zone, other = self.cluster.data_dir / "volume" / "az-a", self._copy("az-b", "copy-4")
        reads = Reads(self.cluster)

        def strike() -> float:
            with _blocked(zone), _blocked(other):
                wait_for(lambda: not self._writable(), self._deadline_s, "the write quorum to be lost")
                before = self.ledger.acknowledged
                assert reads.run_for(self._calm_s / 2) > 0
                assert self.ledger.acknowledged == before, "a commit was acknowledged without a write quorum"
            return time.monotonic()

        try:
            found = self._phase("AZ+1", strike)
        finally:
            reads.close()
        self.ledger.wait_for_commit_after(time.monotonic(), self._deadline_s)
        return found

    # -- one phase ----------------------------------------------------------------------------------------------

    def _phase(self, name: str, inject: Callable[[], float | None]) -> Figures:
        """Measure a baseline, inject a fault, and measure until it is repaired. `inject` returns a lasting fault's end
        time.
        """
        self.wait_repaired()
        calm_from_s = time.monotonic()
        time.sleep(self._calm_s)
        injected_s, errors = time.monotonic(), self._errors()
        over_s = inject() or injected_s
        self.wait_repaired()
        whole_s = time.monotonic() - over_s
        time.sleep(max(0.0, injected_s + self._calm_s - time.monotonic()))
        end_s = time.monotonic()
        calm, latencies = self._latencies_ms(calm_from_s, injected_s), self._latencies_ms(injected_s, end_s)
        wrong = {code: count - errors.get(code, 0) for code, count in self._errors().items()}
        return Figures(
            name,
            len(latencies) / (end_s - injected_s),
            statistics.median(latencies),
            _percentile(latencies, 99),
            latencies[-1],
            _percentile(calm, 99),
            {code: count for code, count in wrong.items() if count},
            whole_s,
        )

    def _errors(self) -> dict[int, int]:
        total: dict[int, int] = {}
        for result in self.ledger.results:
            for code, count in list(result.errors.items()):
                total[code] = total.get(code, 0) + count
        return total

    def _latencies_ms(self, from_s: float, to_s: float) -> list[float]:
        """Return the sorted latencies of the commits acknowledged in this interval."""
        commits = (commit for result in self.ledger.results for commit in list(result.commits))
        return sorted(took_s * 1000 for ended_s, took_s in commits if from_s <= ended_s < to_s)

    # -- monitoring ---------------------------------------------------------------------------------------------

    def wait_repaired(self) -> None:
        """Wait until all six copies are healthy and have reached the current VDL."""
        vdl = self._volume()["vdl"]

        def whole() -> bool:
            return all(copy["state"] == "ok" and copy["scl"] >= vdl for copy in self._volume()["copies"])

        wait_for(whole, self._deadline_s, f"six whole copies, but {self._states()}", every_s=0.1)

    def unreplicated_files(self) -> list[str]:
        """Return the chunks and manifests that some zone lacks."""
        zones = [self.cluster.data_dir / "volume" / zone for zone in ("az-a", "az-b", "az-c")]
        names = [
            {
                str(p.relative_to(zone))
                for kind in ("chunks", "checkpoints")
                for p in (zone / kind).rglob("*")
                if p.is_file()
            }
            for zone in zones
        ]
        return sorted(set.union(*names) - set.intersection(*names))

    def _copy(self, zone: str, name: str) -> Path:
        return self.cluster.data_dir / "volume" / zone / name

    def _volume(self) -> dict[str, Any]:
        """Return the volume status from the control channel. A CLI process per poll would cost more than the load."""
        directory = DataDir(self.cluster.data_dir)

        async def ask() -> Any:
            found = directory.find_process("supervisor")
            assert found is not None
            client = await ControlClient.connect(found["control_port"], directory.token())
            try:
                return await client.call(SupervisorRpc.status())
            finally:
                client.close()

        volume: dict[str, Any] = asyncio.run(ask())["volume"]
        return volume

    def _states(self) -> list[str]:
        return [copy["state"] for copy in self._volume()["copies"]]

    def _losses(self, copy: int) -> int:
        """Return how often the copy was declared lost."""
        return self.cluster.logs().count(f"copy {copy} of the volume is lost")

    def _writable(self) -> bool:
        return self._states().count("ok") >= 4

    def _flip(self, copy: Path) -> Callable[[], bool]:
        """Flip a random bit, and return a function that reports whether the damage has disappeared.

        The segment may be collected before it is scrubbed, and each commit rewrites the log's last block.
        """
        chosen = [path for path in copy.glob("*.redo") if SegmentName.parse(path.name) is not None]
        used = {path: len(path.read_bytes().rstrip(b"\0")) for path in chosen}
        path = self._random.choice(sorted(path for path in chosen if used[path] > 200))
        at = self._random.randrange(100, used[path] - 100)
        with path.open("r+b") as file:
            file.seek(at)
            byte = file.read(1)[0]
            file.seek(at)
            file.write(bytes([byte ^ (1 << self._random.randrange(8))]))

        def healed() -> bool:
            try:
                with path.open("rb") as file:
                    file.seek(at)
                    return file.read(1) in (b"", bytes([byte]))
            except FileNotFoundError:
                return True

        return healed


@contextmanager
def small_disk(cluster: Cluster) -> Iterator[bool]:
    """Move one copy of a stopped cluster to a 512 MiB disk. Yield False if mounting is not permitted."""
    place = cluster.data_dir / "volume" / SMALL_DISK[0] / SMALL_DISK[1]
    aside = place.with_name(place.name + ".aside")
    place.rename(aside)
    place.mkdir()
    size = f"size={SMALL_DISK_BYTES}"
    mounted = subprocess.run(["mount", "-t", "tmpfs", "-o", size, "tmpfs", str(place)], capture_output=True)
    if mounted.returncode:
        place.rmdir()
        aside.rename(place)
        yield False
        return
    try:
        shutil.copytree(aside, place, dirs_exist_ok=True)
        shutil.rmtree(aside)
        yield True
    finally:
        subprocess.run(["umount", "-l", str(place)], check=True)


def _remove(path: Path) -> None:
    """Remove a directory atomically, like a failing disk."""
    gone = path.with_name(path.name + ".gone")
    path.rename(gone)
    shutil.rmtree(gone)


@contextmanager
def _blocked(path: Path) -> Iterator[None]:
    """Delete a directory and prevent its recreation during the `with` block."""
    gone = path.with_name(path.name + ".gone")
    path.rename(gone)
    path.write_text("not a directory")
    shutil.rmtree(gone)
    try:
        yield
    finally:
        path.unlink()


def _fill(path: Path) -> None:
    """Write to `path` until the disk has no free block."""
    with path.open("wb", buffering=0) as file:
        for size in (1 << 20, 4096):
            try:
                while True:
                    file.write(bytes(size))
            except OSError:
                continue


def _synced_write_ms(directory: Path) -> float:
    """Return the median latency of a synced write."""
    path = directory / "probe"
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_DSYNC, 0o600)
    try:
        took = []
        for number in range(20):
            began_s = time.monotonic()
            os.pwrite(descriptor, bytes(4096), number * 4096)
            took.append((time.monotonic() - began_s) * 1000)
        return statistics.median(took)
    finally:
        os.close(descriptor)
        path.unlink()


def _percentile(ascending: list[float], percent: int) -> float:
    return ascending[min(len(ascending) - 1, len(ascending) * percent // 100)] if ascending else 0.0


def check_everywhere(cluster: Cluster, ledger: Ledger) -> None:
    """Check that no instance lacks an acknowledged commit, before and after killing every process."""
    for again in (False, True):
        cluster.wait_all_available()
        cluster.wait_caught_up()
        for name in cluster.endpoints:
            if name.startswith("instance"):
                connect: Callable[[], pymysql.connections.Connection] = lambda name=name: cluster.connect(name)  # type: ignore[misc] # noqa: E731
                ledger.check(connect, where=name)
        if not again:
            cluster.kill_everything()
            cluster.start()

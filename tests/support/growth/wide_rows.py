"""Measures the peak memory of all processes of a cluster whose tables have wide rows, for scripts/bench/growth."""

from __future__ import annotations

import os
import random
import shutil
import tempfile
import threading
import time
import zlib
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

from tests.support.cluster import create_encryption_config, wait_for
from tests.support.growth.servers import TIMEOUT_S, MeasuredCluster, list_family, take_peak_mib
from tests.support.seaweedfs import run_seaweedfs

PHASES = ("scan", "update-all", "alter", "backtrack", "restore", "verify", "kill", "rebuild", "snapshot")
_STATEMENT_BYTES = 20_000_000
#: A wide value repeats its random part, so that six copies of the redo fit on one disk.
_REPEATS = 8
_NARROW_BYTES = 1000
_SAMPLE_INTERVAL_S = 0.2
_WINDOW_S = 86_400


class _Peaks:
    """Samples the peak resident memory of this process's descendants, because some of them end during a phase."""

    def __init__(self, ignored_pid: int) -> None:
        self._ignored = {os.getpid(), ignored_pid}
        self._peaks_mib: dict[int, tuple[str, int]] = {}
        self._lock = threading.Lock()
        self._closed = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def _run(self) -> None:
        while not self._closed.wait(_SAMPLE_INTERVAL_S):
            self._sample()

    def _sample(self) -> None:
        with self._lock:
            for pid in list_family(os.getpid()).keys() - self._ignored:
                with suppress(FileNotFoundError, ProcessLookupError, IndexError):  # it has ended
                    words = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
                    name = words[words.index("-m") + 1].rpartition(".")[2] if "-m" in words else words[0]
                    self._peaks_mib[pid] = name, max(take_peak_mib(pid), self._peaks_mib.get(pid, ("", 0))[1])

    def take(self, names: Mapping[int, str]) -> dict[str, int]:
        """Return the peaks since the last call, by the name in `names` or else by the program."""
        self._sample()
        with self._lock:
            peaks, self._peaks_mib = self._peaks_mib, {}
        ascending = sorted(peaks.items(), key=lambda item: item[1][1])
        return {names.get(pid, name): peak_mib for pid, (name, peak_mib) in ascending}

    def close(self) -> None:
        self._closed.set()
        self._thread.join()


class WideRun:
    """Loads one table for each row size in `sizes`, which maps it to the table's bytes, and runs the phases."""

    def __init__(self, directory: Path, sizes: Mapping[int, int], memory_mib: int, readers: int) -> None:
        self._directory = directory
        self._sizes = sizes
        self._memory_mib = memory_mib
        self._readers = readers
        self._stack = ExitStack()
        #: The rows, the sum of their versions, and the sum of their checksums, by table.
        self._totals: dict[str, tuple[int, int, int]] = {}
        self._names: dict[int, str] = {}
        self.figures: dict[str, int] = {}

    def run(self, phases: tuple[str, ...], *, has_idle_transaction: bool, is_encrypted: bool) -> None:
        with self._stack as stack:
            seaweed = stack.enter_context(run_seaweedfs(self._directory / "bucket"))
            self._peaks = stack.enter_context(closing(_Peaks(seaweed.pid)))
            self._config = create_encryption_config(self._directory) if is_encrypted else ""
            self._server = server = self._create("source", seaweed.format_config("one"))
            server.start()
            server.query("CREATE DATABASE d")
            with self._idle_transaction() if has_idle_transaction else ExitStack(), self._measure("load"):
                for row_bytes, table_bytes in self._sizes.items():
                    self._load(row_bytes, table_bytes // row_bytes)
            for phase in PHASES:
                if phase in phases:
                    with self._measure(phase):
                        getattr(self, f"_run_{phase.replace('-', '_')}")()
            self._server.cluster.assert_clean_logs()

    def _create(self, name: str, config: str = "") -> MeasuredCluster:
        server = MeasuredCluster(
            self._directory / name, 0, self._memory_mib, self._readers, _WINDOW_S, self._config + config, _WINDOW_S
        )
        return self._stack.enter_context(closing(server))

    @contextmanager
    def _idle_transaction(self) -> Iterator[None]:
        """Keep a read view from before a schema change, which holds checkpoints back."""
        self._server.query("CREATE TABLE d.idle (id INT PRIMARY KEY)")
        with self._server.cluster.connect() as session, session.cursor() as cursor:
            cursor.execute("SELECT * FROM d.idle")
            yield
            with self._measure("end of the idle transaction"):
                session.commit()
                self._server.take_checkpoint()

    @contextmanager
    def _measure(self, phase: str) -> Iterator[None]:
        before = self._server.cluster.pids()
        began_s = time.monotonic()
        yield
        self._server.cluster.wait_caught_up(TIMEOUT_S)
        self._server.wait_until_warm()
        for port in self._server.list_ports().values():
            self._server.query("FLUSH ENGINE LOGS", port)
        after = self._server.cluster.pids()
        assert phase in ("kill", "rebuild", "snapshot") or before.items() <= after.items(), "a process has exited"
        self._names |= {pid: name for name, pid in (*before.items(), *after.items())}
        peaks = self._peaks.take(self._names)
        self.figures[f"{phase}, peak MiB"] = max(peaks.values())
        largest = ", ".join(f"{name} {peaks[name]}" for name in sorted(peaks, key=peaks.get, reverse=True)[:4])
        free_gb = shutil.disk_usage(self._directory).free / 1e9
        print(f"  {phase}: {time.monotonic() - began_s:.0f} s; peak MiB: {largest}; {free_gb:.0f} GB of the disk free")

    def _load(self, row_bytes: int, rows: int) -> None:
        table = f"d.t{row_bytes}"
        columns = "id BIGINT PRIMARY KEY, customer INT NOT NULL, version INT NOT NULL, body LONGTEXT NOT NULL"
        self._server.query(f"CREATE TABLE {table} ({columns}, KEY (customer))")
        dice = random.Random(row_bytes)
        repeats = _REPEATS if row_bytes > _NARROW_BYTES else 1
        step = max(_STATEMENT_BYTES // row_bytes, 1)
        checksum = 0
        for first in range(0, rows, step):
            with tempfile.NamedTemporaryFile(dir="/dev/shm") as file:
                for number in range(first, min(first + step, rows)):
                    body = dice.randbytes(row_bytes // repeats // 2).hex().encode() * repeats
                    checksum += zlib.crc32(body)
                    file.write(b"%d\t%d\t0\t%s\n" % (number, number % 1000, body))
                file.flush()
                self._server.query(f"LOAD DATA LOCAL INFILE '{file.name}' INTO TABLE {table}")
        self._totals[table] = rows, 0, checksum

    def _check(self, server: MeasuredCluster) -> None:
        for name, port in server.list_ports().items():
            for table, totals in self._totals.items():
                found = server.query(f"SELECT COUNT(*), SUM(version), SUM(CRC32(body)) FROM {table}", port)
                assert found == [totals], f"{table} on {name} has {found} instead of {totals}"

    def _command(self, *arguments: str) -> None:
        done = self._server.cluster.cli(*arguments, timeout_s=TIMEOUT_S)
        assert done.returncode == 0, done.stdout + done.stderr

    def _run_scan(self) -> None:
        self._check(self._server)

    def _run_update_all(self) -> None:
        for table, (rows, versions, checksum) in self._totals.items():
            self._server.query(f"UPDATE {table} SET version = version + 1")
            self._totals[table] = rows, versions + rows, checksum
        self._check(self._server)

    def _run_alter(self) -> None:
        for table in self._totals:
            self._server.query(f"ALTER TABLE {table} MODIFY customer BIGINT NOT NULL")
        self._check(self._server)

    def _run_backtrack(self) -> None:
        """Bring the dropped tables back, which needs a replay and a commit of all their rows."""
        moment_s = time.time()
        self._server.query(f"DROP TABLE {', '.join(self._totals)}")
        self._command("backtrack", "--to", str(moment_s))
        self._check(self._server)

    def _run_restore(self) -> None:
        restored = self._create("restored")
        self._command("restore", "--to", "now", str(restored.cluster.data_dir))
        restored.start()
        restored.wait_until_warm()
        self._check(restored)
        self._names |= {pid: f"restored {name}" for name, pid in restored.cluster.pids().items()}
        restored.close()
        shutil.rmtree(restored.directory)

    def _run_verify(self) -> None:
        self._command("backup", "verify", "--temp-dir", str(self._directory))

    def _run_kill(self) -> None:
        cluster = self._server.cluster
        writer = cluster.writer()
        killed_pid = cluster.pids()[writer]
        cluster.kill(writer)
        wait_for(lambda: cluster.pids().get(writer, killed_pid) != killed_pid, TIMEOUT_S, "the restart")
        cluster.wait_all_available(TIMEOUT_S)
        self._check(self._server)

    def _run_rebuild(self) -> None:
        self._server.cluster.stop()
        shutil.rmtree(self._server.cluster.data_dir / "instances")
        self._server.start()
        self._check(self._server)

    def _run_snapshot(self) -> None:
        """Restore a snapshot, after deleting the source's instance files to make room."""
        self._command("snapshot", "create", "wide")
        self._server.cluster.assert_clean_logs()
        self._server.cluster.stop()
        shutil.rmtree(self._server.cluster.data_dir / "instances")
        restored = self._create("from-snapshot")
        self._command("snapshot", "restore", "wide", str(restored.cluster.data_dir))
        self._server = restored
        restored.start()
        self._check(restored)

"""Start, load and measure the servers of a sysbench comparison."""

from __future__ import annotations

import re
import shutil
import sys
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from aurora_mysql.session.settings import ServerOptions
from aurora_mysql.session.tls import CERTIFICATE_FILE, server_context
from tests.support.cluster import PASSWORD, Cluster, create_encryption_config, wait_for
from tests.support.peers import PEERS
from tests.support.process_cost import precise_cpu_s, read_disk_bytes
from tests.support.sysbench import Figures, Server, run

DATABASE = "sb"
#: A server is idle when it uses less than this share of a CPU for an interval.
_IDLE_SHARE, _IDLE_INTERVAL_S = 0.1, 0.25


@dataclass(frozen=True)
class Setup:
    """Holds what all servers have in common. With `cache_bytes` 0, they keep their default caches."""

    directory: Path
    tables: int = 4
    table_size: int = 10_000
    cache_bytes: int = 0
    certificate: Path | None = None
    core_threads: int = 0


@dataclass(frozen=True)
class Sample:
    """Holds the results of one run. `cpu_us` and `disk_bytes` are per statement."""

    rate: float
    p95_ms: float
    cpu_us: float
    disk_bytes: float


@dataclass(frozen=True)
class Target:
    """Describes a running server and how sysbench connects to it. `cluster` is None for a peer."""

    name: str
    server: Server
    pids: tuple[int, ...]
    setup: Setup
    cluster: Cluster | None = None

    def run(self, script: str, command: str = "run", **options: Any) -> Figures:
        return run(self.server, script, command, tables=self.setup.tables, table_size=self.setup.table_size, **options)

    def use_tls(self) -> Target:
        """Return the same server, reached over TLS."""
        assert self.setup.certificate is not None
        server = replace(self.server, tls_directory=self.setup.certificate.parent)
        return replace(self, name=f"{self.name}, tls", server=server)

    def measure(self, script: str, settle_s: float, **options: Any) -> Sample:
        """Run `script`. The costs include up to `settle_s` of the background work that it leaves."""
        cpu_before_s, disk_before = self._read_cpu_s(), sum(map(read_disk_bytes, self.pids))
        figures = self.run(script, **options)
        if self.cluster is not None:
            self.cluster.query("SHOW MASTER STATUS")  # a lagging binary log would slow down the next server's run
        self.wait_until_idle(settle_s)
        cpu_us = (self._read_cpu_s() - cpu_before_s) * 1e6
        disk_bytes = sum(map(read_disk_bytes, self.pids)) - disk_before
        return Sample(figures.rate, figures.p95_ms, cpu_us / figures.statements, disk_bytes / figures.statements)

    def wait_until_idle(self, timeout_s: float) -> None:
        deadline_s = time.monotonic() + timeout_s
        while time.monotonic() < deadline_s:
            before_s = self._read_cpu_s()
            time.sleep(_IDLE_INTERVAL_S)
            if self._read_cpu_s() - before_s < _IDLE_SHARE * _IDLE_INTERVAL_S:
                return

    def _read_cpu_s(self) -> float:
        return sum(map(precise_cpu_s, self.pids))


def create_certificate(directory: Path) -> Path:
    """Create one self-signed certificate for all servers and for sysbench. Return the file that has it and its key."""
    server_context(ServerOptions(directory))
    for name in ("cacert.pem", "client-cert.pem", "client-key.pem"):
        shutil.copy(directory / CERTIFICATE_FILE, directory / name)
    return directory / CERTIFICATE_FILE


@contextmanager
def start_cluster(
    setup: Setup, name: str, *, readers: int, encrypted: bool = False, log_bin: bool = False
) -> Iterator[Target]:
    """Run a cluster whose row store has sysbench's tables. Afterwards, check its logs and compare its instances."""
    config = _configure_cluster(setup, encrypted)
    with closing(Cluster(setup.directory / name, readers=readers, config=config)) as cluster:
        try:
            cluster.start()
            if log_bin:
                cluster.query("SET PERSIST log_bin = ON")
            cluster.query(f"CREATE DATABASE {DATABASE}")
            server = Server(*cluster.endpoints["cluster"], "admin", PASSWORD, DATABASE)
            target = Target(name, server, tuple(cluster.pids().values()), setup, cluster)
            target.run("oltp_read_write", "prepare")
            _load_row_store(target, cluster)
            yield target
            if readers:
                cluster.assert_equal_tables(DATABASE)
            cluster.assert_clean_logs()
        except BaseException:
            print("\n".join(cluster.logs().splitlines()[-30:]), file=sys.stderr)
            raise


def _configure_cluster(setup: Setup, encrypted: bool) -> str:
    config = f"[engine]\ncore_threads = {setup.core_threads}\n"
    if setup.cache_bytes:
        config += f"row_store_bytes = {setup.cache_bytes}\n"
    if setup.certificate is not None:
        config += f'[tls]\ncert = "{setup.certificate}"\nkey = "{setup.certificate}"\n'
    if encrypted:
        config += create_encryption_config(setup.directory)
    return config


def _load_row_store(target: Target, cluster: Cluster) -> None:
    """Read until a second passes without a miss. Tables are loaded on demand, and DuckDB serves them meanwhile."""

    def count_misses() -> int:
        (misses,) = re.findall(r"(\d+) misses", cluster.query("SHOW ENGINE INNODB STATUS")[0][2])
        return int(misses)

    def is_loaded() -> bool:
        before = count_misses()
        target.run("oltp_point_select", seconds=1)
        return count_misses() == before

    wait_for(is_loaded, 1800, "the row store to load the tables")


@contextmanager
def start_peer(setup: Setup, name: str) -> Iterator[Target]:
    """Run the peer `name`, a key of `PEERS`, with sysbench's tables."""
    options = []
    if setup.cache_bytes:
        # InnoDB rounds the pool up to whole chunks, of 128 MiB by default.
        options += [f"--innodb-buffer-pool-size={setup.cache_bytes}", "--innodb-buffer-pool-chunk-size=1M"]
    if setup.certificate is not None:
        options += [f"--ssl-{kind}={setup.certificate}" for kind in ("ca", "cert", "key")]
    with closing(PEERS[name](setup.directory / name, options=options, needs_time_zones=False)) as peer:
        peer.start()
        peer.query(f"CREATE DATABASE {DATABASE}")
        assert peer.process_id is not None
        target = Target(name, Server("127.0.0.1", peer.port, "root", "", DATABASE), (peer.process_id,), setup)
        target.run("oltp_read_write", "prepare")
        target.run("oltp_point_select", seconds=1)
        yield target

"""A real cluster for tests: the supervisor and its instances as processes, on free loopback ports."""

from __future__ import annotations

import asyncio
import json
import os
import re
import resource
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import closing
from pathlib import Path
from typing import Any

import pymysql

from aurora_mysql.cluster.process.methods import Request
from aurora_mysql.cluster.process.rpc import ControlClient
from aurora_mysql.cluster.state.data_dir import process_start_time
from aurora_mysql.cluster.state.instance_list import try_lock_port

PASSWORD = "pw"
ROOT = Path(__file__).parents[2]
_POLL_S, _MAX_POLL_S = 0.02, 0.25

#: Log lines that fail a test unless it expects them. Warnings are allowed.
_BAD_LINE = re.compile(r"^\S+ ERROR |Traceback")

# PyMySQL reloads the system's CA certificates for every connection (35 ms) even when it verifies nothing.
_tls_context = pymysql.connections.Connection._create_ssl_ctx
_UNCHECKED_TLS = _tls_context(None, {})
pymysql.connections.Connection._create_ssl_ctx = lambda own, wish: _tls_context(own, wish) if wish else _UNCHECKED_TLS


class Cluster:
    """A cluster of real processes, all of which :meth:`close` ends.

    `limits` are their resource limits (RLIMIT_...), `code` is the checkout that they run, and `python` the interpreter.
    `environment` is added to that of the next start.
    """

    def __init__(
        self,
        directory: Path,
        *,
        readers: int = 2,
        config: str = "",
        limits: Mapping[int, int] | None = None,
        code: Path = ROOT,
        python: str = sys.executable,
    ) -> None:
        self._code, self._python = code, python
        self.data_dir = directory / "data"
        self._config = directory / "cluster.toml"
        directory.mkdir(parents=True, exist_ok=True)
        self._config.write_text(config)
        self._readers = readers
        self._process: subprocess.Popen[str] | None = None
        self._limits = limits or {}
        self._lines: list[str] = []
        self._ready = threading.Event()
        self.endpoints: dict[str, tuple[str, int]] = {}
        self.environment: Mapping[str, str] = {}

    def start(self, *, timeout_s: float = 60.0) -> float:
        """Start the supervisor, wait for ``ready``, and return the seconds taken."""
        began_s = time.monotonic()
        self._lines, self._ready = [], threading.Event()
        command = [self._python, "-P", "-m", "aurora_mysql.cluster.cli", "start", "--config", str(self._config)]
        command += ["--data-dir", str(self.data_dir), "--port", "0", "--reader-port", "0"]
        command += ["--readers", str(self._readers)]
        environment = {**os.environ, "AURORA_MYSQL_ADMIN_PASSWORD": PASSWORD, "PYTHONPATH": str(self._code)}

        def limit() -> None:
            for resource_id, maximum in self._limits.items():
                resource.setrlimit(resource_id, (maximum, maximum))

        self._process = subprocess.Popen(
            command,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env={**environment, **self.environment},
            preexec_fn=limit if self._limits else None,
        )
        threading.Thread(target=self._read, args=(self._process, self._ready), daemon=True).start()
        if not self._ready.wait(timeout_s) or "ready" not in self._lines:
            raise AssertionError(f"the cluster did not become ready: {self._lines}\n{self.logs()[-4000:]}")
        for line in self._lines:
            name, _, address = line.partition(": ")
            host, _, port = address.rpartition(":")
            if port.isdigit():
                self.endpoints[name.removeprefix("instance ").removesuffix(" endpoint")] = (host, int(port))
        return time.monotonic() - began_s

    def _read(self, process: subprocess.Popen[str], ready: threading.Event) -> None:
        assert process.stdout is not None
        for line in process.stdout:
            self._lines.append(line.strip())
            if line.strip() == "ready":
                ready.set()
        ready.set()

    @property
    def output(self) -> str:
        """Return the output of the last `start`."""
        return "\n".join(self._lines)

    def address(self, endpoint: str = "cluster") -> str:
        return "{}:{}".format(*self.endpoints[endpoint])

    def connect(self, endpoint: str = "cluster", **options: Any) -> pymysql.connections.Connection:
        host, port = self.endpoints[endpoint]
        defaults = {"user": "admin", "password": PASSWORD, "connect_timeout": 5, "read_timeout": 30}
        return pymysql.connect(host=host, port=port, **{**defaults, **options})

    def query(self, sql: str, endpoint: str = "cluster") -> list[tuple[Any, ...]]:
        connection = self.connect(endpoint, autocommit=True)
        try:
            with connection.cursor() as cursor:
                cursor.execute(sql)
                return list(cursor.fetchall())
        finally:
            connection.close()

    def cli(self, *arguments: str, timeout_s: float = 120.0) -> subprocess.CompletedProcess[str]:
        arguments = (*arguments, "--data-dir", str(self.data_dir))
        environment = {**os.environ, "PYTHONPATH": str(self._code)}
        command = [self._python, "-m", "aurora_mysql.cluster.cli", *arguments]
        return subprocess.run(
            command, capture_output=True, text=True, env=environment, timeout=timeout_s, cwd=self.data_dir
        )

    def status(self) -> dict[str, Any]:
        """Return the status document, without `cluster_id` and `health` if the supervisor is asked directly."""
        if "supervisor" in self.pids() and self._code == ROOT:
            return dict(ask_supervisor(self.data_dir, "status"))
        done = self.cli("status", "--json")
        assert done.returncode == 0, done.stderr
        document: dict[str, Any] = json.loads(done.stdout)
        return document

    def describe_routing(self) -> str:
        """Return a line that says where the routing endpoint's statements have run."""
        counters = self.status()["router"]["counters"]
        on_readers, on_writer = counters["statements_on_readers"], counters["statements_on_writer"]
        return f"the routing endpoint ran {on_readers} statements on readers and {on_writer} on the writer"

    def pids(self) -> dict[str, int]:
        """Return the pids of the running processes by name (supervisor, router or instance id)."""
        return running_pids(self.data_dir)

    def writer(self) -> str:
        def find_writer() -> str | None:
            return next((i["id"] for i in self.status()["instances"] if i["role"] == "writer"), None)

        return str(wait_for(find_writer, 10, "a writer", every_s=0.05))

    def kill(self, name: str, number: int = signal.SIGKILL) -> None:
        os.kill(self.pids()[name], number)
        if name == "supervisor" and number == signal.SIGKILL and self._process is not None:
            self._process.wait(10)

    def kill_everything(self) -> None:
        """Kill every process, the supervisor first so that it cannot restart the others."""

        def gone() -> bool:
            running = self.pids()
            for name in sorted(running, key=lambda name: name != "supervisor"):
                try:
                    os.kill(running[name], signal.SIGKILL)
                except ProcessLookupError:
                    continue
            return not running

        if self._process is not None and self._process.poll() is None:
            self._process.kill()
            self._process.wait(10)
        self._reserve_ports()
        wait_for(gone, 30, "processes to end")

    def _reserve_ports(self) -> None:
        """Take over the ended supervisor's reservations, so that other tests leave the ports for the next start."""
        for _, port in self.endpoints.values():
            try_lock_port(port)

    def stop(self) -> int:
        """Send SIGTERM to the supervisor and return its exit code."""
        assert self._process is not None
        self._process.terminate()
        code = self._process.wait(60)
        self._reserve_ports()
        return code

    def close(self) -> None:
        if self._process is not None and self._process.poll() is None:
            self._process.terminate()
            try:
                self._process.wait(30)
            except subprocess.TimeoutExpired:
                self._process.kill()
        for pid in self.pids().values():
            try:
                os.kill(pid, signal.SIGKILL)
            except ProcessLookupError:
                continue

    def logs(self) -> str:
        return "\n".join(p.read_text(errors="replace") for p in sorted((self.data_dir / "log").glob("*.log")))

    def assert_clean_logs(self, *allowed: str) -> None:
        bad = [
            line
            for line in self.logs().splitlines()
            if _BAD_LINE.search(line) and not any(text in line for text in allowed)
        ]
        assert not bad, "\n".join(bad[:10])

    def wait_all_available(self, timeout_s: float = 30.0) -> None:
        def ready() -> bool:
            instances = self.status()["instances"]
            # The supervisor may not have noticed yet that an instance has been killed.
            are_available = all(i["state"] == "available" and _has_main_thread(i["pid"]) for i in instances)
            # The writer serves the reader endpoint until the supervisor has assigned it to the restarted readers.
            expected = {"writer": ["cluster"] if len(instances) > 1 else ["cluster", "reader"], "reader": ["reader"]}
            are_assigned = all(i["listens_on"] == expected[i["role"]] for i in instances if "listens_on" in i)
            return are_available and are_assigned and any(i["role"] == "writer" for i in instances)

        wait_for(ready, timeout_s, "every instance to be available", every_s=0.05)

    def wait_caught_up(self, timeout_s: float = 20.0) -> None:
        """Wait until every instance has applied the current VDL."""
        vdl = self.status()["volume"]["vdl"]
        wait_for(
            lambda: all(i["applied_lsn"] >= vdl for i in self.status()["instances"]), timeout_s, f"LSN {vdl} everywhere"
        )

    def assert_equal_tables(self, *databases: str) -> int:
        """Assert that the tables of `databases` are identical on every instance. Return the number of rows compared."""
        self.wait_caught_up(120)
        instances = sorted(name for name in self.endpoints if name.startswith("instance"))
        first, rows = instances[0], 0
        for database in databases:
            tables = self.query(f"SHOW TABLES FROM {database}", first)
            for name in instances[1:]:
                assert self.query(f"SHOW TABLES FROM {database}", name) == tables, f"{name} and {first}: other tables"
            for (table,) in tables:
                expected = self._rows(f"{database}.{table}", first)
                for name in instances[1:]:
                    assert self._rows(f"{database}.{table}", name) == expected, f"{table} differs: {first} and {name}"
                rows += len(expected)
        print(f"{rows} rows, the same on {', '.join(instances)}", flush=True)
        return rows

    def _rows(self, table: str, endpoint: str) -> list[tuple[Any, ...]]:
        """Return all rows of a table, sorted the same way for every instance."""
        connection = self.connect(endpoint, read_timeout=600)
        try:
            with connection.cursor() as cursor:
                cursor.execute(f"SELECT * FROM {table}")
                return sorted(cursor.fetchall(), key=repr)
        finally:
            connection.close()


def create_encryption_config(directory: Path) -> str:
    """Create a key in `directory`, and return the configuration of a cluster that is encrypted with it."""
    key = directory / "cluster.key"
    command = [sys.executable, "-m", "aurora_mysql.cluster.cli", "key", "create", str(key)]
    subprocess.run(command, check=True, capture_output=True, cwd=ROOT)
    return f'[encryption]\nenabled = true\nkey = "local:{key}"\n'


def ask_supervisor(data_dir: Path, op: str, **arguments: Any) -> Any:
    """Send a request to the supervisor of `data_dir`, which is much cheaper than running a command."""
    return ask_process(data_dir, "supervisor", op, 30, **arguments)


def ask_process(data_dir: Path, name: str, op: str, timeout_s: float, /, **arguments: Any) -> Any:
    async def ask() -> Any:
        port = json.loads((data_dir / "run" / f"{name}.json").read_text())["control_port"]
        with closing(await ControlClient.connect(port, (data_dir / "run" / "token").read_text())) as client:
            return await client.call(Request(op, arguments), timeout_s=timeout_s)

    return asyncio.run(ask())


def running_pids(data_dir: Path) -> dict[str, int]:
    """Return the pids of the processes running on `data_dir`, by name (supervisor or instance id)."""
    pids = {}
    for path in (data_dir / "run").glob("*.json"):
        try:
            document = json.loads(path.read_text())
        except (OSError, ValueError):
            continue
        if "pid" in document and process_start_time(document["pid"]) is not None:
            pids[path.stem] = int(document["pid"])
    return pids


def _has_main_thread(pid: int) -> bool:
    """Return False as soon as a killed process's main thread has ended, although its other threads may remain."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] not in "ZX"
    except OSError:
        return False


def wait_for(condition: Callable[[], Any], timeout_s: float, what: str, *, every_s: float = _POLL_S) -> Any:
    """Poll until `condition` is true. Raises AssertionError after `timeout_s`.

    A slow condition, such as a request for the status, is polled less often, or the polling would occupy a core. An
    interval below the default is always kept, to catch a short state.
    """
    deadline_s = time.monotonic() + timeout_s
    while True:
        began_s = time.monotonic()
        result = condition()
        if result:
            return result
        assert time.monotonic() < deadline_s, f"waited {timeout_s} s for {what}"
        spare_s = min(4 * (time.monotonic() - began_s), _MAX_POLL_S) if every_s >= _POLL_S else 0
        time.sleep(max(every_s, spare_s))

"""Runs sysbench's own OLTP scripts against a server."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

#: Every script that sysbench ships for SQL. bulk_insert makes tables of its own shape.
OLTP_SCRIPTS = (
    "oltp_point_select",
    "oltp_read_only",
    "oltp_read_write",
    "oltp_write_only",
    "oltp_insert",
    "oltp_update_index",
    "oltp_update_non_index",
    "select_random_points",
    "select_random_ranges",
    "oltp_delete",  # leaves little to read or update
)

_MIN_ROWS_LOADED_PER_S = 2000
_RATE = re.compile(r"transactions:\s+\d+\s+\(([\d.]+) per sec")
_QUERIES = re.compile(r"queries:\s+(\d+)")
_P95 = re.compile(r"95th percentile:\s+([\d.]+)")


@dataclass(frozen=True)
class Server:
    """The address and login that sysbench uses."""

    host: str
    port: int
    user: str
    password: str
    database: str
    #: Turns TLS on. sysbench reads cacert.pem, client-cert.pem and client-key.pem from this directory.
    tls_directory: Path | None = None


@dataclass(frozen=True)
class Figures:
    """One run's transactions per second, 95th percentile latency and number of statements."""

    rate: float
    p95_ms: float
    statements: int = 0


class SysbenchError(AssertionError):
    """sysbench ended with an error."""


def run(
    server: Server,
    script: str,
    command: str,
    *,
    threads: int = 1,
    seconds: int = 10,
    prepared: bool = False,
    tables: int = 4,
    table_size: int = 10_000,
    rate: int = 0,
    options: Mapping[str, object] | None = None,
) -> Figures:
    """Run sysbench's `command` (prepare, run or cleanup). `rate` limits transactions per second (0: unlimited).

    `options` are the options of a custom script.

    Raises:
        SysbenchError: sysbench reported an error. A custom script's deadlocks are retried.
    """
    arguments = [
        f"--threads={threads}",
        f"--time={seconds}",
        f"--rate={rate}",
        f"--db-ps-mode={'auto' if prepared else 'disable'}",
    ]
    if options is not None:
        arguments += [f"--{name}={value}" for name, value in options.items()]
        arguments.append("--mysql-ignore-errors=1213,1205")
    elif script != "bulk_insert":
        arguments += [f"--tables={tables}", f"--table-size={table_size}"]
    timeout_s = seconds + 300 + tables * table_size / _MIN_ROWS_LOADED_PER_S
    text = _execute(server, script, command, arguments, timeout_s)
    if command != "run":
        return Figures(0.0, 0.0)
    rate, p95, queries = _RATE.search(text), _P95.search(text), _QUERIES.search(text)
    if rate is None or p95 is None or queries is None:
        raise SysbenchError(f"sysbench {script} printed no figures: {text[-500:]}")
    return Figures(float(rate[1]), float(p95[1]), int(queries[1]))


def describe_connection(server: Server) -> str:
    """Return the collations and the TLS cipher that sysbench's own connections get."""
    script = Path(__file__).with_name("sysbench_connection.lua")
    return _execute(server, str(script), "describe", ["--verbosity=1"], 60).strip()


def build_command(server: Server, script: str, command: str, arguments: list[str]) -> list[str]:
    connection = [
        "--db-driver=mysql",
        f"--mysql-host={server.host}",
        f"--mysql-port={server.port}",
        f"--mysql-user={server.user}",
        f"--mysql-password={server.password}",
        f"--mysql-db={server.database}",
        f"--mysql-ssl={'on' if server.tls_directory else 'off'}",
    ]
    return ["sysbench", script, *connection, *arguments, command]


def _execute(server: Server, script: str, command: str, arguments: list[str], timeout_s: float) -> str:
    words = build_command(server, script, command, arguments)
    done = subprocess.run(words, capture_output=True, text=True, timeout=timeout_s, cwd=server.tls_directory)
    text = done.stdout + done.stderr
    if done.returncode or "FATAL" in text:
        wrong = [line[:300] for line in text.splitlines() if "FATAL" in line or "error" in line.lower()]
        raise SysbenchError(f"sysbench {script} {command}: " + " | ".join(wrong[:3]))
    return text

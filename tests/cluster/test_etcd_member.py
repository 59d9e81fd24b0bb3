"""Test the managed etcd member with the real program."""

from __future__ import annotations

import shutil
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from aurora_mysql.cluster.fleet.reports import LeaderTerm
from aurora_mysql.cluster.fleet.term_store import EtcdUnavailableError, TermStore
from aurora_mysql.cluster.state.etcd_urls import EtcdEndpoint
from aurora_mysql.cluster.state.instance_list import free_port
from aurora_mysql.util import subprocesses
from tests.support.cluster import wait_for

pytestmark = [pytest.mark.cluster, pytest.mark.skipif(shutil.which("etcd") is None, reason="etcd is not installed")]


@contextmanager
def run_member(directory: Path) -> Iterator[TermStore]:
    """Start the only member of an etcd, and kill it afterwards."""
    port, log = free_port("127.0.0.1"), directory / "etcd.log"
    client, peer = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{free_port('127.0.0.1')}"
    flags = {
        "name": "a", "data-dir": directory / "data", "listen-client-urls": client, "advertise-client-urls": client,
        "listen-peer-urls": peer, "initial-advertise-peer-urls": peer, "initial-cluster": f"a={peer}",
        "heartbeat-interval": 50, "election-timeout": 500,
    }  # fmt: skip
    options = f"--log={log}", "--log-bytes=0", "--", "etcd", *(f"--{name}={value}" for name, value in flags.items())
    command = subprocesses.module_command("aurora_mysql.cluster.fleet.etcd_main", *options)
    store = TermStore("one", [EtcdEndpoint("http", "127.0.0.1", port)], ssl.create_default_context())

    def is_writable() -> bool:
        try:
            store.check_writable()
        except EtcdUnavailableError:
            return False
        return True

    with log.open("ab") as file, subprocess.Popen(command, stdout=file, stderr=file) as process:
        try:
            wait_for(is_writable, 20, "etcd to elect a leader")
            yield store
        finally:
            process.kill()


def erase_entries(segment: Path) -> None:
    """Keep only the records with which etcd creates its log: a checksum, the metadata and an empty snapshot."""
    with segment.open("r+b") as file:
        for _ in range(3):
            *length, padding = file.read(8)
            file.seek(int.from_bytes(bytes(length), "little") + (padding & 7), 1)
        file.truncate()


def test_a_member_that_was_killed_during_its_first_start_starts_again(tmp_path: Path) -> None:
    first, second = LeaderTerm(1, "a"), LeaderTerm(2, "a")
    with run_member(tmp_path) as store:
        assert store.claim(second) == second
    with run_member(tmp_path) as store:
        assert store.claim(first) == second, "an initialized member keeps its data"
    (segment,) = (tmp_path / "data/member/wal").glob("*.wal")
    erase_entries(segment)
    (tmp_path / "data/member/snap/db").unlink()
    with run_member(tmp_path) as store:
        assert store.claim(first) == first

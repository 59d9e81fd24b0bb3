"""When a cluster counts as idle, and how its listeners pass between processes."""

from __future__ import annotations

import asyncio

import pytest

from aurora_mysql.cluster.process.paused_state import compute_settings_digest
from aurora_mysql.cluster.state.api_snapshots import SETTINGS_NAME
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.managed_settings import ManagedSettings
from aurora_mysql.cluster.supervisor.listener_store import ListenerStore
from aurora_mysql.cluster.supervisor.pause_policy import IdleTimer
from aurora_mysql.network.listeners import Listeners


def report(connections=0, opened=0, reasons=()):
    return {"one": {"connections": connections, "opened": opened, "reasons": list(reasons)}}


def test_the_delay_counts_from_the_first_report_without_clients():
    timer = IdleTimer(0)
    assert timer.observe(report(1, 1), 100) == ["clients are connected"]
    assert timer.observe(report(0, 1), 105) == []
    assert not timer.is_due(300, 404) and timer.is_due(300, 405)


def test_a_client_between_two_reports_restarts_the_delay_and_another_reason_does_not():
    timer = IdleTimer(0)
    timer.observe(report(), 0)
    assert timer.observe(report(reasons=["the binary log is on"]), 300) == ["the binary log is on"]
    assert timer.is_due(300, 300)
    timer.observe(report(opened=1), 305)
    assert not timer.is_due(300, 305)


def test_only_a_change_of_the_settings_that_processes_use_changes_their_digest(tmp_path):
    managed = ManagedSettings(DataDir(tmp_path), None)
    managed.write("backup", {"retention_s": 1})
    digest, inode = compute_settings_digest(tmp_path), (tmp_path / "managed" / "backup").stat().st_ino
    managed.write("backup", {"retention_s": 1})
    managed.write(SETTINGS_NAME, {"a": "b"})
    assert (compute_settings_digest(tmp_path), (tmp_path / "managed" / "backup").stat().st_ino) == (digest, inode)
    managed.write("backup", {"retention_s": 2})
    assert compute_settings_digest(tmp_path) != digest


class Greeter(asyncio.Protocol):
    def connection_made(self, transport):
        transport.write(b"hello")
        transport.close()


@pytest.mark.parametrize("is_cancelled", [True, False])
def test_a_client_that_connects_while_the_listener_is_lent_is_served(tmp_path, is_cancelled):
    async def run():
        lender, successor = Listeners(tmp_path, 8), Listeners(tmp_path, 8)
        port = await lender.add("127.0.0.1", 0, Greeter)
        store = ListenerStore(tmp_path)
        lender.lend()
        store.collect()
        assert [held.port for held in store.listeners] == [port]
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        if is_cancelled:
            store.end_loans()
        else:
            lender.clear()
            await successor.add("127.0.0.1", port, Greeter)
        assert await asyncio.wait_for(reader.read(), 30) == b"hello" and not store.listeners
        for close in (writer.close, lender.clear, successor.clear, store.close):
            close()

    asyncio.run(run())

"""Test that etcd forms despite unusual network settings and is rebuilt after several kinds of damage."""

from __future__ import annotations

import http.client
import re
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from tests.support.cluster import wait_for
from tests.support.machines.fleet import Fleet, Host
from tests.support.machines.network import address

pytestmark = [pytest.mark.cluster, pytest.mark.fault]

#: Nothing listens at the proxy's address in a machine's network namespace.
ENVIRONMENTS = {
    1: {"HTTPS_PROXY": "http://127.0.0.1:3128", "NO_PROXY": "", "no_proxy": ""},
    2: {"https_proxy": "http://127.0.0.1:3128", "NO_PROXY": "", "no_proxy": ""},
    3: {"ETCD_NAME": "default", "ETCD_DATA_DIR": "/var/lib/etcd/default"},
}


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    """Yield three machines whose source addresses differ from their `--address`."""
    with closing(Fleet(tmp_path_factory.mktemp("etcd"))) as fleet:
        for number, environment in ENVIRONMENTS.items():
            fleet[number].environment = environment
            source = address(100 + number)
            commands = f"addr add {source}/24 dev wire\nroute replace {address(0)}/24 dev wire src {source}"
            subprocess.run(fleet.network.command(number, "ip", "-batch", "-"), input=commands, text=True, check=True)
        fleet.bootstrap()
        for number in (2, 3):
            fleet[number].begin("--join", fleet.token, "--name", fleet[number].name, "--address", address(number))
        for number in (2, 3):
            fleet[number].wait_ready()
        yield fleet


def etcd_directory(host: Host) -> Path:
    return max((host.data_dir / "machine").glob("etcd-*"), key=lambda path: int(path.name.rpartition("-")[2]))


def member_states(host: Host) -> dict[str, str]:
    return {row["name"]: row["etcd"] for row in host.status()["machines"]["list"]}


def metrics(fleet: Fleet, host: Host) -> str:
    (endpoint,) = host.status()["endpoints"]["metrics"].values()
    with fleet.network.inside(host.number), closing(http.client.HTTPConnection(endpoint, timeout=10)) as connection:
        connection.request("GET", "/metrics")
        return connection.getresponse().read().decode()


def writer_and_others(fleet: Fleet) -> tuple[Host, Host, Host]:
    writer, _ = fleet.writer()
    first, second = (host for host in fleet.hosts.values() if host is not writer)
    return writer, first, second


@contextmanager
def member_down(host: Host) -> Iterator[None]:
    """The supervisor is paused meanwhile, so that it does not restart the member."""
    host.signal(signal.SIGSTOP, "supervisor")
    try:
        host.signal(signal.SIGKILL, "machine.etcd")
        wait_for(lambda: "machine.etcd" not in host.pids(), 10, "etcd to end")
        yield
    finally:
        host.signal(signal.SIGCONT, "supervisor")


def wait_rebuilt(fleet: Fleet, host: Host, old: Path) -> None:
    wait_for(lambda: not old.exists() and list(old.parent.glob("etcd-*")), 40, "a new etcd")
    for number in fleet.hosts:  # a machine that has not seen etcd healthy pauses before it orders the next rebuild
        fleet.wait_healthy(number)
    assert etcd_directory(host) != old  # until the member is healthy, its new directory can disappear again


def test_etcd_forms_despite_source_addresses_proxies_and_variables(fleet: Fleet) -> None:
    fleet.wait_healthy()
    listed = fleet[2].run("machine", "list")
    assert len(re.findall(r"az-. +ok +az-. +ok", listed)) == 3 and "etcd              ok" in listed
    environment = Path(f"/proc/{fleet[1].pids()['machine.etcd']}/environ").read_bytes()
    assert b"AURORA_MYSQL_ADMIN_PASSWORD" not in environment
    wait_for(lambda: "aurora_mysql_etcd_available 1.0" in metrics(fleet, fleet[3]), 20, "the metric")


def test_a_member_that_is_down_shows_in_status_and_metrics(fleet: Fleet) -> None:
    writer, down, other = writer_and_others(fleet)
    before = etcd_directory(writer)
    with member_down(down):
        wait_for(lambda: member_states(writer) == {writer.name: "ok", other.name: "ok", down.name: "unavailable"},
                 20, "the member to be missed")  # fmt: skip
        assert f"etcd              degraded: etcd on {down.name} is unavailable" in writer.run("status")
        expected = (
            f'aurora_mysql_etcd_member_up{{machine="{down.name}"}} 0.0',
            f'aurora_mysql_etcd_member_up{{machine="{other.name}"}} 1.0',
            f'aurora_mysql_machine_up{{machine="{down.name}"}} 0.0',
            "aurora_mysql_etcd_available 1.0",
        )
        wait_for(lambda: all(line in metrics(fleet, writer) for line in expected), 20, "the metrics", every_s=0.2)
    fleet.wait_healthy()
    assert etcd_directory(writer) == before, "a member that comes back needs no rebuild"


def overwrite_log(directory: Path) -> None:
    for path in directory.glob("member/wal/*.wal"):
        with path.open("r+b") as file:
            file.write(b"\x55" * 4096)


def overwrite_database(directory: Path) -> None:
    (directory / "member" / "snap" / "db").write_bytes(b"\x55" * 32768)


@pytest.mark.parametrize(("damage", "on_writer"), [(overwrite_log, False), (overwrite_database, True)])
def test_a_member_with_damaged_files_is_rebuilt(fleet: Fleet, damage: Callable[[Path], None], on_writer: bool) -> None:
    writer, other, _ = writer_and_others(fleet)
    host = writer if on_writer else other
    old, epoch = etcd_directory(host), writer.status()["volume"]["epoch"]
    with member_down(host):
        damage(old)
    wait_rebuilt(fleet, host, old)
    assert f"rebuilding etcd: the member on {host.name} is failing" in writer.logs()
    assert writer.status()["volume"]["epoch"] == epoch, "the writer is not disturbed"


@pytest.mark.exhaustive  # the test above rebuilds a member by default
def test_a_member_restored_from_an_old_copy_is_rebuilt(fleet: Fleet, tmp_path: Path) -> None:
    """The copy is of the whole `machine` directory, from before the last rebuild."""
    writer, restored, other = writer_and_others(fleet)
    with member_down(restored):
        shutil.copytree(restored.data_dir / "machine", tmp_path / "copy")
    fleet.wait_healthy()
    old = etcd_directory(other)
    with member_down(other):
        shutil.rmtree(old)
    wait_rebuilt(fleet, other, old)
    restored.kill()
    shutil.rmtree(restored.data_dir / "machine")
    shutil.copytree(tmp_path / "copy", restored.data_dir / "machine")
    old = etcd_directory(writer)
    restored.begin()
    restored.wait_ready()
    wait_rebuilt(fleet, writer, old)


def test_the_survivors_rebuild_etcd_when_the_writer_is_lost_too(fleet: Fleet) -> None:
    writer, broken, other = writer_and_others(fleet)
    fleet.query(writer.number, "CREATE DATABASE kept")
    with member_down(broken):
        overwrite_log(etcd_directory(broken))
        writer.kill()
    fleet.eventually(other.number, "CREATE TABLE IF NOT EXISTS kept.t (i INT PRIMARY KEY)")
    wait_for(lambda: member_states(other) == {writer.name: "unavailable", broken.name: "ok", other.name: "ok"},
             20, "two members")  # fmt: skip
    writer.begin()
    wait_for(lambda: other.status()["machines"]["etcd"] == "ok", 40, "the third member", every_s=0.2)
    writer.wait_ready()  # an instance that is still being forked would outlive the fleet
    fleet.assert_clean_logs()

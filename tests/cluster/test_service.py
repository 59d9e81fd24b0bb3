"""Test that the documented systemd service survives a supervisor crash, log rotation, an upgrade and a reboot."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cluster import ROOT, wait_for
from tests.support.container import Container, container, list_build_mounts, prepare_checkout
from tests.support.doc_blocks import blocks
from tests.support.installation import CARGO_TARGET_DIR, lock_build

pytestmark = pytest.mark.cluster

AS_OWNER = "cd /var/lib/aurora-mysql; sudo -u aurora-mysql aurora-mysql"


def output(machine: Container, commands: str) -> str:
    done = machine.run(commands)
    assert done.returncode == 0, f"{commands}\n{done.stdout}{done.stderr}"
    return done.stdout


@pytest.mark.parametrize("upgrades", [False, pytest.param(True, marks=pytest.mark.exhaustive)])
def test_service_survives_crash_upgrade_and_reboot(tmp_path: Path, upgrades: bool) -> None:
    pages = [ROOT / "README.md", *sorted((ROOT / "docs").glob("*/*.md"), key=lambda page: page.name)]
    packages, install, upgrade = (
        block.commands.replace("$PWD/build", str(CARGO_TARGET_DIR))
        for page in pages
        for block in blocks(page)
        if block.mark == "root"
    )
    count = f"{AS_OWNER} client -- -Ne 'INSERT INTO d.t VALUES (1); SELECT COUNT(*) FROM d.t'"
    with lock_build(), container(tmp_path, list_build_mounts(), CARGO_TARGET_DIR) as machine:
        prepare_checkout(machine.root)
        machine.boot()
        assert "writer" in output(machine, f"chmod -R a+rX /opt/aurora-mysql; cd /srv/checkout\n{packages}{install}")
        output(machine, f"{AS_OWNER} client -- -e 'CREATE DATABASE d; CREATE TABLE d.t (a INT)'")

        output(machine, "logrotate --force /etc/logrotate.d/aurora-mysql")
        output(machine, "systemctl kill --kill-whom=main --signal=KILL aurora-mysql")
        assert output(machine, count) == "1\n"
        adopted = "grep adopted /var/lib/aurora-mysql/data/log/supervisor.log; systemctl is-active aurora-mysql"
        wait_for(lambda: machine.run(adopted).returncode == 0, 60, "the next supervisor", every_s=0.2)

        if upgrades:
            output(machine, f"cd /srv/checkout\n{upgrade}")
        assert output(machine, count) == "2\n"
        machine.shut_down()
        machine.boot()
        assert output(machine, count) == "3\n"
        assert machine.run("sudo -u nobody ls /var/lib/aurora-mysql/data").returncode
        assert not machine.run("grep -rE ' ERROR |Traceback' /var/lib/aurora-mysql/data/log").stdout

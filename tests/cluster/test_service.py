"""Test that the documented systemd service survives a supervisor crash, log rotation, an upgrade and a reboot."""

from __future__ import annotations

import shutil
import sys
import sysconfig
from pathlib import Path

import pytest

from tests.support.cluster import ROOT, wait_for
from tests.support.container import Container, container
from tests.support.doc_blocks import blocks
from tests.support.installation import CARGO_HOME, CARGO_TARGET_DIR, MATURIN, copy_project, find_rust, lock_build

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.timeout(600),
    pytest.mark.skipif(sys.base_prefix != "/usr", reason="the tests' packages are not for the system's Python"),
]

PACKAGES = Path(sysconfig.get_path("purelib"))
AS_OWNER = "cd /var/lib/aurora-mysql; sudo -u aurora-mysql aurora-mysql"


def prepare(root: Path) -> None:
    """Create a checkout under `root`, and link the tests' packages so that installation needs no network."""
    copy_project(root / "srv/checkout")
    shutil.copy(MATURIN, root / "usr/local/bin")
    (root / "etc/cargo-environment").write_text(f"CARGO_HOME={CARGO_HOME}\nCARGO_NET_OFFLINE=true\n")
    path = f"/usr/local/bin:{find_rust()}/bin:/usr/sbin:/usr/bin"
    (root / "etc/sudoers.d/cargo").write_text(f'Defaults env_file=/etc/cargo-environment, secure_path="{path}"\n')
    site = root / f"opt/aurora-mysql/lib/python{sysconfig.get_python_version()}/site-packages"
    site.mkdir(parents=True)
    for entry in PACKAGES.iterdir():
        if not entry.name.startswith(("aurora_mysql", "__", "pip")):
            (site / entry.name).symlink_to(f"/opt/packages/{entry.name}")
    options = "no-deps = 1\nno-index = 1\nno-build-isolation = 0\n"
    (root / "opt/aurora-mysql/pip.conf").write_text(f"[install]\n{options}")
    (root / "etc/apt/apt.conf.d/99-offline").write_text('APT::Get::Simulate "true";\n')
    (root / "usr/local/bin/python3").unlink(missing_ok=True)


def output(machine: Container, commands: str) -> str:
    done = machine.run(commands)
    assert done.returncode == 0, f"{commands}\n{done.stdout}{done.stderr}"
    return done.stdout


def test_service_survives_crash_upgrade_and_reboot(tmp_path: Path) -> None:
    pages = [ROOT / "README.md", *sorted((ROOT / "docs").glob("*.md"))]
    packages, install, upgrade = (
        block.commands.replace("$PWD/build", str(CARGO_TARGET_DIR))
        for page in pages
        for block in blocks(page)
        if block.mark == "root"
    )
    # Cargo reuses the checkout's build only if it finds everything at the same paths.
    rust = {str(path): path for path in (CARGO_HOME, find_rust()) if not path.is_relative_to("/usr")}
    count = f"{AS_OWNER} client -- -Ne 'INSERT INTO d.t VALUES (1); SELECT COUNT(*) FROM d.t'"
    with lock_build(), container(tmp_path, {"/opt/packages": PACKAGES, **rust}, CARGO_TARGET_DIR) as machine:
        prepare(machine.root)
        machine.boot()
        assert "writer" in output(machine, f"chmod -R a+rX /opt/aurora-mysql; cd /srv/checkout\n{packages}{install}")
        output(machine, f"{AS_OWNER} client -- -e 'CREATE DATABASE d; CREATE TABLE d.t (a INT)'")

        output(machine, "logrotate --force /etc/logrotate.d/aurora-mysql")
        output(machine, "systemctl kill --kill-whom=main --signal=KILL aurora-mysql")
        assert output(machine, count) == "1\n"
        adopted = "grep adopted /var/lib/aurora-mysql/data/log/supervisor.log; systemctl is-active aurora-mysql"
        wait_for(lambda: machine.run(adopted).returncode == 0, 60, "the next supervisor", every_s=0.2)

        output(machine, f"cd /srv/checkout\n{upgrade}")
        assert output(machine, count) == "2\n"
        machine.shut_down()
        machine.boot()
        assert output(machine, count) == "3\n"
        assert machine.run("sudo -u nobody ls /var/lib/aurora-mysql/data").returncode
        assert not machine.run("grep -rE ' ERROR |Traceback' /var/lib/aurora-mysql/data/log").stdout

"""Follow each procedure of the operating guides, on an installation that has both kinds of clusters.

Each row of `PROCEDURES` gets its own three encrypted machines with a bucket. Afterwards, a client must find the
expected rows in every cluster and add one, through every machine, and the health must be `ok`. `verify` must
then find the same rows on all instances.
"""

from __future__ import annotations

import json
import shutil
import ssl
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path

import pymysql
import pytest

from aurora_mysql import __version__
from tests.support.cluster import ROOT, running_pids, wait_for
from tests.support.installation import install
from tests.support.machines import procedure_steps as steps
from tests.support.machines.fleet import Host
from tests.support.machines.network import address
from tests.support.machines.production import (
    BUCKET_OPTIONS,
    CLUSTER_NETWORK,
    HOME,
    HOME_BACKUPS,
    MACHINES,
    SHOP,
    ProductionFleet,
    run_production,
)
from tests.support.skips import needs_programs

pytestmark = [pytest.mark.cluster, pytest.mark.fault, needs_programs("curl")]

CLUSTERS = (HOME, SHOP)
RECOVER = ("machine", "recover", "--accept-data-loss")


# -- machines ---------------------------------------------------------------------------------------------------------


def restart_the_machines(fleet: ProductionFleet) -> None:
    """Restart one machine at a time as systemd does, and commit while it is down."""
    for number in MACHINES:
        steps.wait_for_machines(fleet[number])
        fleet.stop(number)
        fleet.write(number % 3 + 1)
        fleet.begin(number)
        fleet.wait_ready(number)


def check_loss_of_another(fleet: ProductionFleet, replacement: int) -> None:
    """Check that the new machine has its share of every cluster: without machine 2, each quorum needs it."""
    steps.wait_for_machines(fleet[replacement])
    fleet[2].kill()
    fleet.write(replacement)
    fleet.begin(2)
    fleet.wait_ready(2)


def replace_at_the_same_address(fleet: ProductionFleet) -> None:
    fleet.empty(1)  # it has the writers and the leading manager
    fleet.write(2)
    fleet.begin(1)
    fleet.wait_ready(1)
    check_loss_of_another(fleet, 1)


def replace_at_another_address(fleet: ProductionFleet) -> None:
    fleet.empty(1)
    del fleet.hosts[1]
    fleet.write(2)
    fleet.edit_config(f"{address(1)},", f"{address(4)},")
    fleet.begin(4)
    fleet.wait_for_output(4, "ready\n")
    fleet[2].run("machine", "remove", "machine-1")
    fleet.wait_ready(4)
    check_loss_of_another(fleet, 4)


def lose_two_machines(fleet: ProductionFleet, survivor: Host, interrupt: Callable[[], None] = lambda: None) -> None:
    lost = [number for number in MACHINES if number != survivor.number]
    steps.wait_for_copies(fleet)
    fleet.empty(*lost)
    preview = survivor.cli("machine", "recover")
    assert preview.returncode == 1 and SHOP in preview.stdout, preview
    fleet.stop(survivor.number)
    interrupt()
    survivor.run(*RECOVER)
    assert "give each cluster a path of its own" in survivor.cli("start").stderr
    fleet.edit_config(f'url = "{HOME_BACKUPS}"', f'url = "{HOME_BACKUPS}-2"')
    fleet.begin(*MACHINES)
    fleet.wait_ready(*MACHINES)
    fleet.check(survivor.number)
    fleet.api.wait_for_instances(1, ["available"] * 2, SHOP)
    steps.check_buckets(fleet, fleet[lost[0]])


def recover_a_machine_without_an_instance(fleet: ProductionFleet) -> None:
    used = {instance["machine"] for instance in steps.read_status(fleet[1], SHOP)["instances"]}
    [survivor] = (host for host in fleet.hosts.values() if host.name not in used)
    lose_two_machines(fleet, survivor)


def repeat_a_killed_recovery(fleet: ProductionFleet) -> None:
    def interrupt() -> None:
        for name in (SHOP, HOME):  # the order in which the command recovers them
            steps.kill_when(fleet[1], RECOVER, (fleet.get_directory(name, 1) / "volume-before-1").exists)

    lose_two_machines(fleet, fleet[1], interrupt)


def lose_all_machines(fleet: ProductionFleet, settings: str = "") -> None:
    fleet.empty(*MACHINES)
    restore = f'restore_from = "{HOME_BACKUPS}"\n{settings}'
    fleet.edit_config(f'url = "{HOME_BACKUPS}"', f'url = "{HOME_BACKUPS}-2"\n{restore}')
    fleet.begin(*MACHINES)
    fleet.wait_ready(*MACHINES)
    fleet.check(1)
    fleet.api.wait_for_instances(1, ["available"] * 2, SHOP)
    steps.check_buckets(fleet, fleet[2])


# -- keys and certificates --------------------------------------------------------------------------------------------


def rotate_the_key(fleet: ProductionFleet, interrupt: Callable[[Path], None] = lambda _: None) -> None:
    """Rotate, destroy the old key, restart everything, and restore every snapshot and bucket."""
    for name in CLUSTERS:
        fleet[1].run("snapshot", "create", "by-command", "--cluster", name)
    steps.take_api_snapshot(fleet, SHOP, "by-api")
    in_snapshots = fleet.copy_rows()
    fleet.write()

    new_key = fleet.directory / "new.key"
    fleet[2].run("key", "create", str(new_key))
    interrupt(new_key)
    fleet[2].run("key", "rotate", "--key", f"local:{new_key}")
    for place in json.loads(fleet[3].run("key", "show", "--json")):
        assert (place["keys"], place["usable"]) == ([f"local:{new_key}"], True), place
    fleet.edit_config(str(fleet.key_file), str(new_key))
    fleet.key_file.unlink()

    fleet.stop(*MACHINES)
    fleet.begin(*MACHINES)
    fleet.wait_ready(*MACHINES)
    fleet.write(3)
    steps.check_buckets(fleet, fleet[1])
    for name in CLUSTERS:
        restore = ("snapshot", "restore", "by-command", "--cluster", name)
        steps.check_restore(fleet, fleet[3], restore, name, in_snapshots[name])
        assert "snapshot by-command: restored" in fleet[2].run("backup", "verify", "--all-snapshots", "--cluster", name)
    steps.restore_api_snapshot(fleet, "by-api", SHOP, in_snapshots[SHOP])


def repeat_a_killed_rotation(fleet: ProductionFleet) -> None:
    def interrupt(new_key: Path) -> None:
        """Kill the command and its machine when the new key has reached the first keyring there."""
        steps.kill_when(fleet[2], ("key", "rotate", "--key", f"local:{new_key}"), lambda: count_keyrings(new_key))
        fleet[2].kill()
        fleet.begin(2)
        fleet.wait_ready(2)
        assert str(fleet.key_file) in fleet[2].run("key", "show")
        fleet.check(2)

    def count_keyrings(key: Path) -> int:
        paths = (path for name in CLUSTERS for path in fleet.get_directory(name, 2).glob("volume/*/keyrings/*.json"))
        return sum(str(key) in path.read_text() for path in paths)

    rotate_the_key(fleet, interrupt)


def check_still_open(fleet: ProductionFleet, sessions: list[pymysql.Connection]) -> None:
    fleet.network.route(CLUSTER_NETWORK, via=1)  # as it was when the sessions began
    for session in sessions:
        with session:
            session.query("SELECT * FROM shop.item")


def renew_the_certificate(fleet: ProductionFleet) -> None:
    sessions = [fleet.open_session(name) for name in CLUSTERS]
    certificate, _ = fleet.issue_certificate()
    renewed = ssl.PEM_cert_to_DER_cert(certificate.read_text())

    def is_renewed(number: int) -> bool:
        with fleet.network.inside(number):
            served = [ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate(("127.0.0.1", 3309)))]
        for name in CLUSTERS:
            with fleet.open_session(name, number) as session:
                served.append(session._sock.getpeercert(binary_form=True))
        return set(served) == {renewed}

    wait_for(lambda: all(map(is_renewed, MACHINES)), 30, "the new certificate", every_s=0.5)
    check_still_open(fleet, sessions)
    # The other instances must have the new certificate too, once they take over.
    for name in CLUSTERS:
        fleet[1].run("failover", "--cluster", name)
    fleet.write()
    assert all(map(is_renewed, MACHINES))


# -- upgrades ---------------------------------------------------------------------------------------------------------


def upgrade(fleet: ProductionFleet, interrupt: Callable[[Host], None] = lambda _: None) -> None:
    # The last release has no --cluster.
    export, in_snapshots = str(fleet.directory / "export"), fleet.copy_rows()
    fleet[1].run("snapshot", "create", "before-upgrade")
    fleet[1].run("snapshot", "export", "before-upgrade", export)
    steps.take_api_snapshot(fleet, SHOP, "shop-before-upgrade")
    fleet[1].run("manager", "export", str(fleet.directory / "manager-export"))

    sessions = [fleet.open_session(name) for name in CLUSTERS]
    for number in (2, 1, 3):
        install(fleet.directory / "new-release", fleet.directory / f"site-{number}")
        interrupt(fleet[number])
        fleet[number].run("upgrade")
        fleet.check(number)
    check_still_open(fleet, sessions)
    for name in CLUSTERS:
        assert {process["version"] for process in steps.read_status(fleet[1], name)["processes"]} == {__version__}
    steps.check_restore(fleet, fleet[3], ("snapshot", "restore", "--from", export), HOME, in_snapshots[HOME])
    steps.restore_api_snapshot(fleet, "shop-before-upgrade", SHOP, in_snapshots[SHOP])
    steps.check_buckets(fleet, fleet[2])


def repeat_a_killed_upgrade(fleet: ProductionFleet) -> None:
    def interrupt(host: Host) -> None:
        """Kill the command when it has replaced a cluster's gateway, but not yet its instance."""
        directory = fleet.get_directory(HOME if host.number == 1 else SHOP, host.number)
        old = running_pids(directory)["machine.gateway"]
        steps.kill_when(host, ["upgrade"], lambda: running_pids(directory).get("machine.gateway", old) != old)

    upgrade(fleet, interrupt)


# -- restores ---------------------------------------------------------------------------------------------------------


def make_a_mistake(fleet: ProductionFleet) -> tuple[str, dict[str, list[tuple[int, str]]]]:
    """Delete all rows. Return a time before that, and the rows of that time."""
    fleet.write()
    before, rows = fleet.read_time(HOME), fleet.copy_rows()
    for name in CLUSTERS:
        fleet.sql(name, "DELETE FROM shop.item")
        fleet.databases[name].rows.clear()
    return before, rows


def restore_a_point_in_time(fleet: ProductionFleet) -> None:
    before, rows = make_a_mistake(fleet)
    for name in CLUSTERS:
        steps.check_restore(fleet, fleet[3], ("restore", "--to", before, "--cluster", name), name, rows[name])
        source = {"SourceDBClusterIdentifier": name, "RestoreToTime": datetime.fromisoformat(before)}
        steps.restore_through_api(fleet, "restore_db_cluster_to_point_in_time", name, rows[name], **source)


def restore_all_machines_to_an_earlier_time(fleet: ProductionFleet) -> None:
    before, rows = make_a_mistake(fleet)
    fleet.wait_for_upload()
    for name in CLUSTERS:
        fleet.databases[name].rows = rows[name]
    lose_all_machines(fleet, f'restore_to = "{before}"')


def replace_by_restored_clusters(fleet: ProductionFleet) -> None:
    """Give each cluster's applications a restored cluster at their old endpoint."""
    before, rows = make_a_mistake(fleet)
    source = {"SourceDBClusterIdentifier": SHOP, "RestoreToTime": datetime.fromisoformat(before)}
    steps.restore_through_api(fleet, "restore_db_cluster_to_point_in_time", SHOP, rows[SHOP], **source)
    restored = fleet.databases.pop(f"{SHOP}-restored")
    for old, new in ((SHOP, "old"), (restored.name, SHOP)):
        names = {"DBClusterIdentifier": old, "NewDBClusterIdentifier": new}
        fleet.api.retry(1, "rds", "modify_db_cluster", **names, ApplyImmediately=True)
    fleet.databases[SHOP] = replace(restored, name=SHOP, endpoint=fleet.databases[SHOP].endpoint)
    fleet.api.wait_for_cluster(1, SHOP)
    fleet.check()

    earlier = fleet.directory / "earlier"
    fleet[2].run("restore", "--to", before, "--cluster", HOME, "--target-dir", str(earlier))
    fleet.stop(*MACHINES)
    for host in fleet.hosts.values():
        host.data_dir.rename(host.data_dir.with_suffix(".old"))
    earlier.rename(fleet[2].data_dir)
    fleet.edit_config(f'url = "{HOME_BACKUPS}"', f'url = "{HOME_BACKUPS}-2"')
    fleet.begin(*MACHINES)
    fleet.wait_ready(*MACHINES)
    fleet.databases[HOME].rows = rows[HOME]
    del fleet.databases[SHOP]  # as the guide warns, it stays in the old directories
    steps.check_buckets(fleet, fleet[1])


def backtrack(fleet: ProductionFleet) -> None:
    before, rows = make_a_mistake(fleet)
    for name in CLUSTERS:
        fleet[3].run("backtrack", "--to", before, "--cluster", name)
        fleet.databases[name].rows = rows[name]


def restore_a_snapshot(fleet: ProductionFleet) -> None:
    rows = fleet.copy_rows()
    for name in CLUSTERS:
        fleet[2].run("snapshot", "create", "by-command", "--cluster", name)
        steps.take_api_snapshot(fleet, name, f"{name}-by-api")
    make_a_mistake(fleet)
    for name in CLUSTERS:
        restore = ("snapshot", "restore", "by-command", "--cluster", name)
        steps.check_restore(fleet, fleet[3], restore, name, rows[name])
        export = str(fleet.directory / f"export-{name}")
        fleet[1].run("snapshot", "export", "by-command", export, "--cluster", name)
        steps.check_restore(fleet, fleet[2], ("snapshot", "restore", "--from", export), name, rows[name])
        steps.restore_api_snapshot(fleet, f"{name}-by-api", name, rows[name])


def restore_from_the_bucket(fleet: ProductionFleet) -> None:
    """Restore on a fourth machine, which has only the key, while the other three are down."""
    in_snapshots = fleet.copy_rows()
    for name in CLUSTERS:
        fleet[2].run("snapshot", "create", "nightly", "--cluster", name)
    before, rows = make_a_mistake(fleet)
    fleet.write()
    fleet.wait_for_upload()
    buckets = {name: steps.find_bucket(fleet[1], name) for name in CLUSTERS}
    for name, bucket in buckets.items():
        assert f"the backup in {bucket} is ok" in fleet[3].run("backup", "verify", "--all-snapshots", "--cluster", name)
    for number in MACHINES:
        fleet[number].kill()
    saved_key = shutil.copy(fleet.key_file, fleet.directory / "saved.key")
    fleet.key_file.unlink()
    for name, bucket in buckets.items():
        restore = ("restore", "--from", bucket, *BUCKET_OPTIONS, "--source-key", f"local:{saved_key}")
        steps.check_restore(fleet, fleet[4], (*restore, "--to", "now"), name, fleet.databases[name].rows)
        steps.check_restore(fleet, fleet[4], (*restore, "--to", before, "--copy"), name, rows[name])
        steps.check_restore(fleet, fleet[4], (*restore, "--snapshot", "nightly"), name, in_snapshots[name])
    del fleet.hosts[4]
    shutil.copy(saved_key, fleet.key_file)
    fleet.begin(*MACHINES)
    fleet.wait_ready(*MACHINES)


# -- the table --------------------------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Procedure:
    follow: Callable[[ProductionFleet], None]
    #: The page in docs/operate, and the heading of the section that has the steps.
    page: str
    heading: str
    #: Otherwise, only the nightly run has it.
    is_in_ci: bool = False
    starts_with_last_release: bool = False


PROCEDURES = (
    Procedure(restart_the_machines, "machines.md", "Restarting the machines"),
    Procedure(replace_at_the_same_address, "machines.md", "Replacing a machine"),
    Procedure(replace_at_another_address, "machines.md", "Replacing a machine"),
    Procedure(renew_the_certificate, "security.md", "Renewing a certificate"),
    Procedure(restore_a_point_in_time, "restore.md", "Point-in-time restore"),
    Procedure(replace_by_restored_clusters, "restore.md", "Replace a cluster"),
    Procedure(backtrack, "restore.md", "Backtrack"),
    Procedure(restore_a_snapshot, "restore.md", "Restore a snapshot"),
    Procedure(restore_from_the_bucket, "restore.md", "Restore from the bucket"),
    Procedure(recover_a_machine_without_an_instance, "machines.md", "Recovering from the loss of two machines", True),
    Procedure(repeat_a_killed_recovery, "machines.md", "Recovering from the loss of two machines"),
    Procedure(lose_all_machines, "machines.md", "When all machines are lost"),
    Procedure(restore_all_machines_to_an_earlier_time, "machines.md", "When all machines are lost"),
    Procedure(rotate_the_key, "security.md", "Rotating the key"),
    Procedure(repeat_a_killed_rotation, "security.md", "Rotating the key"),
    Procedure(upgrade, "upgrades.md", "Rolling upgrade", starts_with_last_release=True),
    Procedure(repeat_a_killed_upgrade, "upgrades.md", "Rolling upgrade", starts_with_last_release=True),
)


def install_last_release(directory: Path, request: pytest.FixtureRequest) -> dict[int, dict[str, str]]:
    """Give each machine its own installation. Return the variables with which it runs that."""
    for package in ("aurora_mysql", "replicas"):  # with the compiled core, so that nothing is built
        shutil.copytree(ROOT / package, directory / "new-release" / package, ignore=shutil.ignore_patterns("target"))
    shutil.copy(ROOT / "pyproject.toml", directory / "new-release")
    for number in MACHINES:
        install(request.getfixturevalue("installed_release"), directory / f"site-{number}")
    # Without the safe path, `python -m` would import from the current directory.
    return {number: {"PYTHONPATH": str(directory / f"site-{number}"), "PYTHONSAFEPATH": "1"} for number in MACHINES}


@pytest.mark.parametrize(
    "procedure",
    [
        pytest.param(one, id=one.follow.__name__, marks=() if one.is_in_ci else pytest.mark.exhaustive)
        for one in PROCEDURES
    ],
)
def test_procedure(procedure: Procedure, tmp_path: Path, request: pytest.FixtureRequest) -> None:
    assert f"# {procedure.heading}\n" in (ROOT / "docs/operate" / procedure.page).read_text()
    environments = install_last_release(tmp_path, request) if procedure.starts_with_last_release else None
    with run_production(tmp_path, environments=environments) as fleet:
        procedure.follow(fleet)
        fleet.check(*fleet.hosts)
        assert fleet[2].run("verify").count("shop.item: the same everywhere") == len(fleet.databases)
        assert not [path for path in tmp_path.glob("data-*/**/log/*.log") if b"Traceback" in path.read_bytes()]

"""`aurora-mysql upgrade` from a release to the working tree, on three machines in turn, under load."""

from __future__ import annotations

import json
import re
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from aurora_mysql import __version__
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.process_versions import PREVIOUS_RELEASE, UPGRADE_ADVICE
from aurora_mysql.encryption.local_key import create_key_file
from aurora_mysql.util.formats import READABLE_FORMATS, ClusterFormats, FormatState
from tests.support.cluster import wait_for
from tests.support.installation import install
from tests.support.machines.fleet import Fleet
from tests.support.machines.regions import wait_following
from tests.support.skips import needs_programs
from tests.support.upgrade_load import UpgradeLoad

#: Restarting processes keep a small host busy. If a supervisor is silent for this long, the gateways close the sessions
#: that its machine still relays to the new writer.
CONFIG = "[failover]\nmachine_timeout_s = 5\n"


@needs_programs("git")
def test_old_and_new_machines_work_together(tmp_path: Path, installed_release: Path, working_tree: Path) -> None:
    with closing(Fleet(tmp_path, CONFIG)) as fleet:
        for number in (1, 2, 3):
            install(installed_release, tmp_path / f"site-{number}")
            # Without the safe path, `python -m` would import from the current directory.
            fleet[number].environment = {"PYTHONPATH": str(tmp_path / f"site-{number}"), "PYTHONSAFEPATH": "1"}
        fleet.start()
        formats = [ClusterFormats(fleet[number].data_dir) for number in (1, 2, 3)]
        released = [one.read() for one in formats]
        with UpgradeLoad(lambda endpoint: fleet.connect(3, endpoint, read_timeout=90)) as load:
            # The writer starts on machine 1, so the upgrade of that machine moves it while another is still old.
            for number in (2, 1, 3):
                load.wait_for_commits()
                assert [one.read() for one in formats] == released
                if number == 3:
                    machines = json.loads(fleet[1].run("status", "--json"))["machines"]["list"]
                    assert [one["version"] for one in machines] == [__version__, __version__, f"{PREVIOUS_RELEASE}.0"]
                install(working_tree, tmp_path / f"site-{number}")
                done = fleet[number].cli("upgrade")
                assert done.returncode == 0, done.stderr
                remaining = {2: ["machine-1", "machine-3"], 1: ["machine-3"], 3: []}[number]
                assert re.findall(rf"(\S+) still runs release {PREVIOUS_RELEASE}", done.stderr) == remaining
            load.wait_for_commits()
            load.stop_and_check_sessions()
        fleet.wait_healthy()
        wait_for(lambda: all(one.read().active == READABLE_FORMATS for one in formats), 30, "the new formats")
        assert {one["version"] for one in json.loads(fleet[1].run("status", "--json"))["instances"]} == {__version__}
        fleet[3].run("engine-version", "8.4")
        for number, endpoint in ((1, "cluster"), (1, "reader"), (2, "reader"), (3, "reader")):
            with fleet.connect(number, endpoint) as session:
                load.check_rows(session)
        fleet.assert_clean_logs()


@needs_programs("git")
@pytest.mark.exhaustive
def test_machines_of_an_older_release_must_all_stop(tmp_path: Path, refused_release: Path) -> None:
    released = {"PYTHONPATH": str(refused_release), "PYTHONSAFEPATH": "1"}
    with closing(Fleet(tmp_path, CONFIG)) as fleet:
        for number in (1, 2, 3):
            fleet[number].environment = released
        fleet.start()
        with fleet.connect(1, "cluster") as session:
            session.query("CREATE DATABASE kept")

        # Kubernetes replaces one pod at a time in this way.
        fleet[3].run("stop")
        fleet[3].environment = {}
        assert UPGRADE_ADVICE in fleet[3].cli("start").stderr
        for number in (1, 2):
            fleet[number].environment = {}
            assert UPGRADE_ADVICE in fleet[number].cli("upgrade").stderr
            fleet[number].run("stop")
        for number in (1, 2, 3):
            fleet[number].begin()
        fleet.wait_healthy()
        with fleet.connect(2, "cluster") as session:
            session.query("DROP DATABASE kept")

        fleet[4].environment = released
        assert "or later on the joining machine" in fleet[4].cli("init", "--join", fleet.token).stderr
        # A machine whose disk is restored from before the upgrade has no record of the formats.
        fleet[3].run("stop")
        directory = DataDir(fleet[3].data_dir)
        directory.save(replace(directory.load(), formats=FormatState()))
        fleet[3].environment = released
        fleet[3].begin()
        refusal = f"or later on {fleet[3].name}"
        wait_for(lambda: refusal in DataDir(fleet[1].data_dir).log("machine.gateway").read_text(), 60, "the refusal")


@needs_programs("git")
def test_the_second_region_of_a_release_is_converted(
    tmp_path: Path, installed_release: Path, working_tree: Path
) -> None:
    create_key_file(key := tmp_path / "cluster.key")
    rows = "SELECT i FROM d.t ORDER BY i"
    with closing(Fleet(tmp_path, f'{CONFIG}[encryption]\nkey = "local:{key}"\n')) as fleet:
        for number in (1, 2, 3):
            install(installed_release, tmp_path / f"site-{number}")
            fleet[number].environment = {"PYTHONPATH": str(tmp_path / f"site-{number}"), "PYTHONSAFEPATH": "1"}
        fleet.bootstrap("--region", "east")
        fleet.join(2, 3, arguments=("--region", "west"))
        for sql in ("CREATE DATABASE d", "CREATE TABLE d.t (i INT PRIMARY KEY)", "INSERT INTO d.t VALUES (0)"):
            fleet.query(1, sql)
        server_id = fleet.query(1, "SELECT @@server_uuid")
        for number in (1, 2, 3):
            install(working_tree, tmp_path / f"site-{number}")
            fleet[number].run("upgrade")
            fleet.eventually(1, f"INSERT INTO d.t VALUES ({number})")
        wait_following(fleet[1], fleet[2], 120)
        west = fleet.wait_healthy(2, 120)
        assert {copy["machine"] for copy in west["volume"]["copies"]} == {"machine-2", "machine-3"}
        assert [one["name"] for one in fleet.wait_healthy(1)["machines"]["list"]] == ["machine-1"]
        fleet[1].kill()
        fleet[3].run("region", "promote")
        assert fleet.eventually(2, rows) == [(0,), (1,), (2,), (3,)]
        assert fleet.query(3, "SELECT @@server_uuid", "reader") == server_id
        fleet.assert_clean_logs()

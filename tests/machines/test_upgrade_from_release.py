"""`aurora-mysql upgrade` from a release to the working tree, on three machines in turn, under load."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

from tests.support.installation import install
from tests.support.machines.fleet import Fleet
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
        with UpgradeLoad(lambda endpoint: fleet.connect(3, endpoint, read_timeout=90)) as load:
            # The writer starts on machine 1, so the upgrade of that machine moves it while another is still old.
            for number in (2, 1, 3):
                load.wait_for_commits()
                install(working_tree, tmp_path / f"site-{number}")
                fleet[number].run("upgrade")
            load.wait_for_commits()
            load.stop_and_check_sessions()
        fleet.wait_healthy()
        for number, endpoint in ((1, "cluster"), (1, "reader"), (2, "reader"), (3, "reader")):
            with fleet.connect(number, endpoint) as session:
                load.check_rows(session)
        fleet.assert_clean_logs()

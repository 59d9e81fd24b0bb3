"""The API's snapshots, restores and backtracks after the clock of the manager and its clusters has jumped."""

from __future__ import annotations

import re
from contextlib import closing
from datetime import UTC, datetime

import pytest
from botocore.exceptions import ClientError

from tests.manager.test_backups import ENGINE, ROWS, add_instance, wait_for_snapshot
from tests.support.clocks import WallClock
from tests.support.cluster import wait_for
from tests.support.manager import ManagerProcess, query
from tests.support.preloaded.plugin import preload

WEEK_S = 7 * 86_400


# By default, tests/cluster/test_wrong_clocks.py restores a cluster after such a jump.
@pytest.mark.parametrize("restores", [False, pytest.param(True, marks=pytest.mark.exhaustive)])
def test_a_fast_clock_costs_no_row_and_no_automated_snapshot(tmp_path, monkeypatch, restores):
    clock, live = WallClock(tmp_path / "clock"), {"DBClusterIdentifier": "live"}
    for name, value in clock.environment.items():
        monkeypatch.setenv(name, value)
    with preload(), closing(ManagerProcess(tmp_path)) as manager:
        rds = manager.start().client("rds")
        cluster = manager.create_cluster("live", 1, DatabaseName="shop", BacktrackWindow=3600)
        [directory] = manager.data_dir.glob("manager/clusters/*/")
        query(cluster, "CREATE TABLE shop.item (id INT PRIMARY KEY)")
        stored = set()

        def count_snapshots():
            stored.update(directory.glob("volume/az-a/snapshots/*.json"))
            return len(stored)

        def count_jumps():
            return (directory / "log" / "live-1.log").read_text().count("commit times follow it")

        for weeks in (1, 2, 3):  # the API refuses our signatures meanwhile
            clock.set(weeks * WEEK_S)
            wait_for(lambda weeks=weeks: count_snapshots() == count_jumps() == weeks, 60, "an automated snapshot")
        query(cluster, "INSERT INTO shop.item VALUES (1)")
        during = datetime.now(UTC)
        clock.set(0)
        wait_for(lambda: count_jumps() == 4, 30, "the writer to follow the clock")
        query(cluster, "INSERT INTO shop.item VALUES (2)")
        assert len(rds.describe_db_cluster_snapshots(SnapshotType="automated")["DBClusterSnapshots"]) == 3

        source, restore = {"SourceDBClusterIdentifier": "live"}, rds.restore_db_cluster_to_point_in_time
        with pytest.raises(ClientError, match=r"InvalidRestoreFault.*the log can't place.*LSN \d+") as refusal:
            restore(**source, DBClusterIdentifier="no", RestoreToTime=during)
        offered = re.search(r"such as \S+Z or (\S+Z)", str(refusal.value))[1]
        with pytest.raises(ClientError, match=r"InvalidParameterValue.*the log can't place.*LSN \d+"):
            rds.backtrack_db_cluster(**live, BacktrackTo=during)
        if not restores:
            manager.assert_clean_log()
            return

        restore(**source, DBClusterIdentifier="near", RestoreToTime=datetime.fromisoformat(offered))
        restore(**source, DBClusterIdentifier="latest", UseLatestRestorableTime=True)
        rds.create_db_cluster_snapshot(**live, DBClusterSnapshotIdentifier="one")
        query(cluster, "INSERT INTO shop.item VALUES (3)")
        wait_for_snapshot(rds, "one")
        rds.restore_db_cluster_from_snapshot(DBClusterIdentifier="saved", SnapshotIdentifier="one", Engine=ENGINE)
        for name in ("latest", "saved", "near"):
            add_instance(rds, name)
        assert query(manager.wait_until_available("near", 120), ROWS) == [(1,)]
        for name in ("latest", "saved"):
            assert query(manager.wait_until_available(name, 120), ROWS) == [(1,), (2,)], name
        manager.assert_clean_log()

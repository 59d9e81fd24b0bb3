"""Test that TPC-H's 22 queries give MySQL's results on a very small database."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support import tpch
from tests.support.cluster import Cluster
from tests.support.mysql_server import MISSING, MySqlServer
from tests.support.peer_server import WITHOUT_SYNCS

pytestmark = [pytest.mark.client, pytest.mark.cluster]
SCALE = 0.001


@pytest.mark.exhaustive  # tests/golden compares joins, subqueries and aggregates with MySQL by default
@pytest.mark.skipif(not MySqlServer.available(), reason=MISSING)
def test_results_match_mysql(tmp_path: Path) -> None:
    tables = tmp_path / "tables"
    tables.mkdir()
    tpch.generate(tables, SCALE)
    cluster = Cluster(tmp_path / "cluster", readers=0)
    peer = MySqlServer(tmp_path / "mysql", options=WITHOUT_SYNCS, needs_time_zones=False)
    try:
        cluster.start()
        peer.start()
        rows = tpch.load(cluster.connect(local_infile=True, autocommit=True), tables)
        assert rows == tpch.load(peer.connect(local_infile=True), tables)
        us = cluster.connect(database="tpch").cursor()
        them = peer.connect(database="tpch").cursor()
        filled = 0
        for number in tpch.NUMBERS:
            for cursor in (us, them):
                cursor.execute(tpch.query(number, SCALE))
            ours, theirs = us.fetchall(), them.fetchall()
            assert tpch.difference(ours, theirs) == "", f"query {number}"
            filled += bool(theirs)
        assert filled >= 15
        cluster.assert_clean_logs()
    finally:
        cluster.close()
        peer.close()

"""A statement that has aborted the writer is refused by the next one, on another machine."""

from __future__ import annotations

from contextlib import closing

import pymysql
import pytest

from tests.support.machines.fleet import Fleet
from tests.support.preloaded.plugin import preload

pytestmark = [pytest.mark.cluster, pytest.mark.fault]


@pytest.mark.exhaustive  # tests/cluster/test_panics.py has the same on one machine
def test_a_client_that_retries_aborts_only_one_writer(tmp_path, monkeypatch):
    monkeypatch.setenv("AURORA_MYSQL_TEST_PANICS", "1")
    config = "[failover]\nhang_timeout_s = 4.0\n[cluster]\nreaders = 0\n"
    with preload(), closing(Fleet(tmp_path, config)) as fleet:
        fleet.start()
        fleet.query(1, "CREATE DATABASE d")
        fleet.query(1, "CREATE TABLE d.t (v TEXT)")
        first, _ = fleet.writer()
        with pytest.raises(pymysql.MySQLError, match="has crashed an instance, and is refused"):
            fleet.eventually(2, "INSERT INTO d.t VALUES ('panic in a write')")
        assert fleet.writer()[0] is not first
        assert fleet.logs().count("a test has asked for") == 1

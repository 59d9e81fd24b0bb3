"""The native core in real instances, over TLS and through a failover."""

from __future__ import annotations

import signal
import ssl
from contextlib import closing
from functools import partial

import pymysql
import pytest

from tests.support.cluster import Cluster, wait_for
from tests.support.local_server import query
from tests.support.transfers import run_transfers


def test_native_commits_reach_the_reader_and_survive_an_abort(tmp_path):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    with closing(Cluster(tmp_path / "cluster", readers=1)) as cluster:
        cluster.start()
        cluster.query("CREATE DATABASE d")
        cluster.wait_caught_up()
        connect = partial(cluster.connect, database="d", ssl=tls, ssl_disabled=False, autocommit=True)
        run_transfers(connect, partial(connect, "reader"), clients=6, rounds=300)
        for endpoint in ("cluster", "reader"):
            assert int(cluster.query("SHOW STATUS LIKE 'Aurora_native_statements'", endpoint)[0][1]) > 100
        cluster.wait_caught_up()
        cluster.assert_equal_tables("d")
        cluster.assert_clean_logs()

        # A panic raises this signal.
        receipts, writer = cluster.query("SELECT * FROM d.receipts ORDER BY id"), cluster.writer()
        survivor, lookup = connect("reader"), f"SELECT id FROM d.receipts WHERE id = {receipts[0][0]}"
        for sql in ("SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE", *("BEGIN", lookup, "COMMIT") * 3):
            query(survivor, sql)
        cluster.kill(writer, signal.SIGABRT)
        wait_for(lambda: cluster.writer() != writer, 60, "the failover")
        cluster.wait_all_available()
        assert cluster.query("SELECT * FROM d.receipts ORDER BY id") == receipts

        # The session's compiled query took no locks while its instance was a reader.
        with survivor:
            survivor.begin()
            query(survivor, lookup)
            with pytest.raises(pymysql.Error, match="NOWAIT"):
                cluster.query(f"{lookup} FOR UPDATE NOWAIT")

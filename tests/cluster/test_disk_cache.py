"""A cluster whose data exceeds its instances' disks, on a real S3 server."""

from __future__ import annotations

import hashlib
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace

import pymysql
import pytest
from pymysql.constants import ER

from tests.support.cluster import Cluster, ask_process, wait_for
from tests.support.grown.tables import numbers
from tests.support.local_server import query
from tests.support.seaweedfs import WEED, run_seaweedfs
from tests.support.slow_proxy import SlowProxy

pytestmark = [pytest.mark.cluster, pytest.mark.skipif(WEED is None, reason="not installed: seaweedfs")]

LIMIT_BYTES, ROWS = 64 << 20, 36_000
CACHE = f'[engine]\ndisk_cache_bytes = {LIMIT_BYTES}\nrow_store_bytes = "8MiB"\n'
CONFIG = f"{CACHE}[volume]\ncheckpoint_interval_s = 4.0\n"
KEY = "CONCAT(MD5({}), REPEAT('k', 700))"
STATE = "SELECT COUNT(*), SUM(n), MAX(LEFT(id, 32)) FROM d.t"


def count_disk_bytes(cluster):
    files = (cluster.data_dir / "instances" / name for name in ("instance-1", "instance-2"))
    return max(sum(path.stat().st_blocks * 512 for path in directory.iterdir()) for directory in files)


def test_data_beyond_the_limit_survives_a_failover_and_is_cloned_before_it_is_copied(tmp_path):
    largest = max(hashlib.md5(b"%d" % number).hexdigest() for number in range(1, ROWS + 1))
    with (
        run_seaweedfs(tmp_path / "bucket") as seaweed,
        closing(Cluster(tmp_path / "source", readers=1, config=CONFIG + seaweed.format_config("one"))) as cluster,
        closing(Cluster(tmp_path / "clone", readers=0, config=CACHE)) as clone,
    ):
        cluster.start()
        cluster.query("CREATE DATABASE d")
        cluster.query("CREATE TABLE d.t (id VARCHAR(760) PRIMARY KEY, n INT, pad BLOB)")
        pad = "CONCAT(RANDOM_BYTES(1000), RANDOM_BYTES(1000))"
        cluster.query(f"INSERT INTO d.t SELECT {KEY.format('n')}, 0, {pad} FROM {numbers(ROWS)} q")
        vdl = cluster.status()["volume"]["vdl"]
        logged = re.compile(rf"checkpoint at LSN {vdl}, (\d+) bytes")
        assert int(wait_for(lambda: logged.search(cluster.logs()), 120, "a checkpoint", every_s=0.5)[1]) > LIMIT_BYTES
        writer = cluster.writer()
        cluster.kill(writer)
        wait_for(lambda: cluster.writer() != writer, 60, "a failover")
        keys = ", ".join(KEY.format(number) for number in range(1, ROWS, ROWS // 20))
        cluster.query(f"UPDATE d.t SET n = n + 1 WHERE id IN ({keys})")
        cluster.wait_all_available(60)
        cluster.wait_caught_up()
        assert cluster.query(STATE) == cluster.query(STATE, "reader") == [(ROWS, 20, largest)]
        assert count_disk_bytes(cluster) <= LIMIT_BYTES + (1 << 20)
        assert cluster.query(f"SELECT n FROM d.t WHERE id = {KEY.format(2)}") == [(0,)]
        assert "not_in_row_store" not in str(cluster.query("EXPLAIN SELECT n FROM d.t WHERE id = '2'"))
        assert not any(one["unfit_tables"] for one in cluster.status()["instances"])

        done = cluster.cli("clone", str(clone.data_dir))
        assert "needs access to it until then" in done.stdout, done.stderr
        assert sum(path.stat().st_size for path in clone.data_dir.glob("volume/*/chunks/*/*")) < 1 << 20
        clone.start()
        assert clone.query(STATE) == [(ROWS, 20, largest)]
        wait_for(lambda: "all chunks are copied" in clone.logs(), 120, "the copy", every_s=0.2)
        assert cluster.cli("snapshot", "list").stdout == "there are no snapshots\n"
        cluster.assert_clean_logs()
        clone.assert_clean_logs()


def test_a_bucket_that_hangs_or_is_absent_affects_only_the_statements_that_need_it(tmp_path):
    config = '[engine]\ncache_file_bytes = "12M"\nrow_store_bytes = "4M"\n'
    lookup = "SELECT LENGTH(s) FROM d.t WHERE id = {}".format
    with run_seaweedfs(tmp_path / "bucket") as seaweed, closing(SlowProxy(seaweed.endpoint)) as proxy:
        config += replace(seaweed, endpoint=proxy.endpoint).format_config("one")
        with closing(Cluster(tmp_path, readers=0, config=config)) as cluster, ThreadPoolExecutor(1) as pool:
            cluster.start()

            def read_status(name):
                return int(query(other, f"SHOW GLOBAL STATUS LIKE 'Aurora_{name}'")[0][1])

            def is_reported():
                return "instance-1 can't fetch rows from the chunk store" in cluster.cli("status", "--json").stdout

            def assert_error(number, run):
                with pytest.raises(pymysql.MySQLError) as caught:
                    run()
                assert caught.value.args[0] == number

            cluster.query("CREATE DATABASE d")
            cluster.query("CREATE TABLE d.t (id INT PRIMARY KEY, s TEXT)")
            cluster.query(f"INSERT INTO d.t SELECT n, CONCAT(SHA2(n, 512), SHA2(-n, 512)) FROM {numbers(100_000)} q")
            ask_process(cluster.data_dir, cluster.writer(), "checkpoint", 120)
            cluster.stop()
            # The next process then has no block of the table.
            (cluster.data_dir / "instances" / "instance-1" / "row-store").unlink()
            cluster.start()
            session, other = (cluster.connect(autocommit=True) for _ in range(2))
            wait_for(lambda: "opened the row store of the checkpoint" in cluster.logs(), 60, "the row store")
            native = read_status("native_statements")
            wait_for(
                lambda: query(session, lookup(1)) and read_status("native_statements") > native + 1, 60, "the core"
            )

            with seaweed.paused():
                fetches = read_status("row_store_fetches")
                waiting = pool.submit(query, session, lookup(30_000))
                wait_for(lambda: read_status("row_store_fetches") > fetches, 30, "a request")
                query(other, "UPDATE d.t SET s = 'new' WHERE id = 1")
                assert query(other, lookup(1)) == [(3,)] and not waiting.done()
                wait_for(is_reported, 30, "the health to name the hanging fetch", every_s=0.3)
                query(other, f"KILL QUERY {session.thread_id()}")
                assert_error(ER.QUERY_INTERRUPTED, lambda: waiting.result(20))
                query(session, "SET max_execution_time = 100")
                assert_error(3024, lambda: query(session, lookup(50_000)))
            with proxy.absent():
                assert_error(ER.GET_ERRNO, lambda: query(other, lookup(70_000)))
                with pytest.raises(pymysql.MySQLError, match=f"{ER.GET_ERRNO}|{ER.DUP_ENTRY}"):
                    query(other, "INSERT INTO d.t VALUES (80000, 'twice')")
            assert query(other, lookup(90_000)) == [(256,)]

            def can_read_again():
                # The row store repeats the error of a failed fetch for half a second.
                try:
                    return query(other, lookup(80_000)) == query(other, lookup(70_000)) == [(256,)]
                except pymysql.OperationalError as error:
                    assert error.args[0] == ER.GET_ERRNO
                    return False

            wait_for(can_read_again, 10, "the blocks whose fetch has failed")
            wait_for(lambda: not is_reported(), 30, "the end of the report", every_s=0.3)
            assert query(other, "CHECK TABLE d.t EXTENDED") == [("d.t", "check", "status", "OK")]
            assert "is discarded" not in cluster.logs()

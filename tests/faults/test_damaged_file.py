"""Test that an instance replaces a DuckDB file whose damage only a query finds."""

from __future__ import annotations

from contextlib import closing

import duckdb
import pymysql

from aurora_mysql.storage.cache.geometry import locate_page
from tests.support.cluster import Cluster, wait_for
from tests.support.local_server import in_duckdb

SCAN = in_duckdb("SELECT COUNT(DISTINCT v) FROM d.t")


def test_scan_of_a_damaged_block_makes_the_instance_rebuild_its_file(tmp_path):
    with closing(Cluster(tmp_path, readers=0)) as cluster:
        cluster.start()
        cluster.query("CREATE DATABASE d")
        cluster.query("CREATE TABLE d.t (id INT PRIMARY KEY, v TEXT)")
        cluster.query("INSERT INTO d.t VALUES " + ", ".join(f"({n}, HEX(RANDOM_BYTES(1024)))" for n in range(500)))
        path = cluster.data_dir / "instances" / cluster.writer() / "materialisation.duckdb"
        cluster.stop()
        with duckdb.connect(path, read_only=True) as connection:
            tables = "SELECT table_name FROM duckdb_columns() WHERE column_name = 'v' AND table_name ^@ 't'"
            ((table,),) = connection.sql(tables).fetchall()
            blocks = f"SELECT max(block_id) FROM pragma_storage_info('{table}') WHERE segment_type = 'VARCHAR'"
            ((block,),) = connection.sql(blocks).fetchall()
        with path.open("r+b") as file:
            file.seek(locate_page(block + 1) + 1000)
            file.write(b"damage")
        cluster.start()
        errors = set()

        def scan():
            try:
                return cluster.query(SCAN)
            except pymysql.MySQLError as error:
                errors.add(error.args[0])
                return None

        assert wait_for(scan, 60, "a successful scan", every_s=0.2) == [(500,)]
        assert errors <= {1030, 2003, 2006, 2013}
        assert "rebuilding this instance's file: the instance's file is damaged" in cluster.logs()

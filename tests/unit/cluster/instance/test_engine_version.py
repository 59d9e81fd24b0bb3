"""An upgrade of the engine version under sessions whose statements are cached."""

import asyncio
from dataclasses import replace

import pytest

from aurora_mysql.catalog.engine_versions import MYSQL_80
from aurora_mysql.catalog.model import Catalog, CatalogDelta
from aurora_mysql.cluster.instance.engine_version import upgrade_engine
from aurora_mysql.errors import ConfigError
from aurora_mysql.redo.catalog_codec import encode_catalog, encode_delta
from aurora_mysql.util.formats import FixedFormats
from tests.support.local_server import in_duckdb, query, run_local_server
from tests.support.schema_session import with_session

READS = [
    "SELECT VERSION()",
    "SELECT @@version",
    "SELECT @@global.innodb_version",
    "SELECT VERSION() FROM t WHERE id = 1",
    in_duckdb("SELECT VERSION() FROM t"),
    "SELECT * FROM v",
    "SHOW VARIABLES LIKE 'version'",
    "EXECUTE s",
    "CALL p()",
]


def test_no_cache_keeps_the_old_version(tmp_path):
    with run_local_server(tmp_path) as server, server.connect() as old:
        query(old, "CREATE TABLE t (id INT PRIMARY KEY) AS SELECT 1 AS id")
        query(old, "CREATE VIEW v AS SELECT VERSION()")
        query(old, "CREATE PROCEDURE p() SELECT VERSION() FROM t")
        query(old, "SET GLOBAL super_read_only = ON")

        def check(connection, expected):
            for sql in READS:
                assert {query(connection, sql)[0][-1] for _ in range(12)} == {expected}, sql

        query(old, "PREPARE s FROM 'SELECT VERSION()'")
        check(old, "8.0.39")
        assert asyncio.run_coroutine_threadsafe(upgrade_engine(server.services.engine, "8.4"), server.loop).result(30)
        check(old, "8.4.7")
        with server.connect() as new:
            assert (new.server_version, query(new, READS[0])) == ("8.4.7", [("8.4.7",)])


def test_an_upgrade_is_refused_until_its_format_is_active(tmp_path):
    async def work(session):
        engine = session.engine
        engine.options = replace(engine.options, formats=FixedFormats())
        assert not await upgrade_engine(engine, "8.0")
        with pytest.raises(ConfigError, match="in every process"):
            await upgrade_engine(engine, "8.4")
        assert engine.catalog.engine_version == MYSQL_80

    with_session(tmp_path, work)


def test_the_defaults_add_no_field_that_an_earlier_release_would_refuse():
    delta = CatalogDelta.for_new_cluster(MYSQL_80, lower_case_table_names=False)
    stored = encode_delta(delta) + encode_catalog(Catalog().apply(delta))
    assert b"major_version" not in stored and b"lower_case" not in stored

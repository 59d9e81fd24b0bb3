"""Replicate the edge values of every column type between a cluster and real servers, in both directions."""

import itertools
import re
from contextlib import ExitStack, closing
from dataclasses import dataclass
from functools import cache

import pymysql
import pytest
from pymysql.constants import FIELD_TYPE
from pymysql.converters import encoders

from aurora_mysql.engine.transaction.write_input import BATCH_ROWS
from tests.support.cluster import Cluster
from tests.support.column_samples import SESSION_SETUP, Samples, build_samples
from tests.support.local_server import query
from tests.support.replication_links import Server, replicate, wait_until_applied
from tests.support.source_servers import run_source

pytestmark = pytest.mark.cluster

DATABASE_NUMBERS = itertools.count()


def list_cases(*default):
    cases = itertools.product(("mysql", "mariadb", "newest"), ("in", "out"), ("FULL", "MINIMAL"))
    return [pytest.param(*case, marks=() if " ".join(case) in default else pytest.mark.exhaustive) for case in cases]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with closing(Cluster(tmp_path_factory.mktemp("cluster"), readers=0)) as cluster:
        cluster.start()
        cluster.query("SET PERSIST log_bin = ON")
        yield cluster
        cluster.assert_clean_logs()


@pytest.fixture(scope="module")
def get_peer(tmp_path_factory):
    """Return a function that starts a server of a kind when it is first needed."""

    @cache
    def get(kind):
        # Without workers, MySQL 8.0 reports its position at once, and its errors in full.
        options = ["--replica-parallel-workers=0"] if kind == "mysql" else []
        return servers.enter_context(run_source(kind, tmp_path_factory.mktemp(kind), *options))

    with ExitStack() as servers:
        yield get


def build_exact_expression(column, column_type):
    """Return an expression that shows a whole value, and in the same way on every server."""
    if column_type.startswith(("FLOAT", "DOUBLE")):
        return f"CAST({column} AS DOUBLE)"
    if column_type == "JSON":
        return f"CONCAT({column}, JSON_TYPE(JSON_EXTRACT({column}, '$[0]')))"
    return f"HEX({column})" if "CHARACTER SET" in column_type else column


@dataclass
class Link:
    source: Server
    replica: Server
    database: str
    session: pymysql.Connection
    tables: list[Samples]

    def run(self, *statements):
        for sql in statements:
            query(self.session, sql)

    def assert_equal(self, samples, table):
        """Compare the rows that have samples, and count the others."""
        wait_until_applied(self.source, self.replica)
        columns = ", ".join(map(build_exact_expression, samples.columns, samples.literals, strict=False))
        results, counts = [], []
        for server in (self.source, self.replica):
            with server.connect(database=self.database, conv=encoders | {FIELD_TYPE.DOUBLE: float}) as connection:
                query(connection, SESSION_SETUP)
                rows = query(connection, f"SELECT id, {columns} FROM {table} WHERE id <= {samples.row_count}")
                results.append(sorted(rows, key=lambda row: row[0]))
                counts.append(query(connection, f"SELECT COUNT(*) FROM {table}"))
        assert counts[0] == counts[1], table
        for expected_row, row in zip(*results, strict=True):
            for column_type, expected, value in zip(("id", *samples.literals), expected_row, row, strict=True):
                assert value == expected, f"{table}, row {row[0]}, {column_type}"


@pytest.fixture
def link(cluster, get_peer, kind, direction, metadata):
    source, replica = (get_peer(kind), cluster) if direction == "in" else (cluster, get_peer(kind))
    source.query(f"SET {'PERSIST' if source is cluster else 'GLOBAL'} binlog_row_metadata = {metadata}")
    tables = build_samples(kind)
    if (kind, direction) == ("mariadb", "out"):
        tables = [samples for samples in tables if samples.name != "documents"]  # MariaDB can't apply binary JSON.
    with replicate(source, replica), source.connect(autocommit=True, local_infile=True) as session:
        link = Link(source, replica, f"d{next(DATABASE_NUMBERS)}", session, tables)
        link.run("SET NAMES utf8mb4 COLLATE utf8mb4_general_ci, collation_server = utf8mb4_general_ci", SESSION_SETUP)
        link.run(f"CREATE DATABASE {link.database}", f"USE {link.database}")
        yield link


@pytest.mark.parametrize(
    ("kind", "direction", "metadata"),
    list_cases("mysql in MINIMAL", "mysql out FULL"),
)
@pytest.mark.parametrize("key", ["", pytest.param("PRIMARY KEY", marks=pytest.mark.exhaustive)])
def test_insert_update_and_delete(link, key):
    for samples in link.tables:
        table = samples.name
        # Without a key, each row exists twice, and the replica must find it by all of its values.
        link.run(samples.build_create(table, key), *[samples.build_insert(table)] * (1 if key else 2))
        link.assert_equal(samples, table)
        link.run(*(samples.build_update(table, number) for number in range(samples.row_count)))
        link.assert_equal(samples, table)
        link.run(*(f"DELETE FROM {table} WHERE id = {number} LIMIT 1" for number in range(samples.row_count)))
        link.assert_equal(samples, table)


def write_load_file(link, samples, path):
    """Write the table's rows for LOAD DATA, followed by enough rows of NULLs to take the bulk paths."""
    with link.source.connect(database=link.database, conv=encoders, use_unicode=False) as connection:
        rows = query(connection, f"SELECT * FROM {samples.name}")
    rows += [(b"%d" % (len(rows) + n), *[None] * len(samples.columns)) for n in range(BATCH_ROWS)]

    def escape(value):
        return rb"\N" if value is None else re.sub(rb"[\\\t\n]", rb"\\\g<0>", value)

    path.write_bytes(b"".join(b"\t".join(map(escape, row)) + b"\n" for row in rows))


@pytest.mark.parametrize(("kind", "direction", "metadata"), list_cases("mysql out MINIMAL"))
@pytest.mark.parametrize("tables", [slice(2), pytest.param(slice(2, None), marks=pytest.mark.exhaustive)])
def test_bulk_changes(link, kind, direction, tables, tmp_path):
    for samples in link.tables[tables]:
        table, path = samples.name, tmp_path / samples.name
        link.run(samples.build_create(table), samples.build_insert(table))
        write_load_file(link, samples, path)
        charset = "binary" if table in ("numbers", "strings", "geometries") else "utf8mb4"
        link.run(
            samples.build_create("loaded"),
            f"LOAD DATA LOCAL INFILE '{path}' INTO TABLE loaded CHARACTER SET {charset}",
            samples.build_create("copied", key=""),
            f"INSERT INTO copied SELECT * FROM {table} UNION ALL SELECT * FROM {table}",
        )
        if (kind, direction) == ("mariadb", "out"):
            # CREATE TABLE ... SELECT is logged with MySQL's names of types and collations, which MariaDB lacks.
            link.run(samples.build_create("selected", key=""), f"INSERT INTO selected SELECT * FROM {table}")
        else:
            link.run(f"CREATE TABLE selected AS SELECT * FROM {table}")
        for copy in ("loaded", "copied", "selected"):
            link.assert_equal(samples, copy)
        link.run(
            "ALTER TABLE loaded ADD n INT",
            "UPDATE loaded SET n = id",
            "DELETE FROM copied",
            "UPDATE selected SET id = id + 1",
        )
        for copy in ("loaded", "copied", "selected"):
            link.assert_equal(samples, copy)
        link.run("DELETE FROM loaded WHERE n > 0")
        link.assert_equal(samples, "loaded")
        link.run("DROP TABLE loaded, copied, selected")

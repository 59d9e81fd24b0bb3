"""Provide our definitions and stored rows of the tables in the recordings."""

import pytest

from tests.support.binlog_recordings import HIDDEN, NOTES, PREFIXED
from tests.support.column_samples import SESSION_SETUP, build_samples
from tests.support.local_server import query, run_local_server


@pytest.fixture(scope="package")
def databases(tmp_path_factory):
    """Run the recorded statements on our engine. Return the table and its rows, by server kind and table name."""
    commits = []
    with run_local_server(tmp_path_factory.mktemp("binlog")) as server, server.connect() as connection:
        server.services.engine.collector.listeners.append(lambda batch: commits.extend(batch.commits))
        for kind in ("mysql", "mariadb"):
            for sql in (SESSION_SETUP, f"CREATE DATABASE of_{kind}", f"USE of_{kind}", NOTES, HIDDEN, PREFIXED):
                query(connection, sql)
            for samples in build_samples(kind):
                query(connection, samples.build_create(samples.name))
                query(connection, samples.build_insert(samples.name))
        server.call(server.services.engine.collector.collect)
        tables = server.services.engine.catalog.tables.values()
    rows = {change.table_id: sorted(change.upserts) for commit in commits for change in commit.changes}
    found = {
        kind: {table.name: (table, rows.get(table.id)) for table in tables if table.database == f"of_{kind}"}
        for kind in ("mysql", "mariadb")
    }
    return found | {"newest": found["mysql"]}

"""Export an encrypted cluster to Parquet, with the command and through the API, and read the files back."""

from __future__ import annotations

import datetime as dt
import io
import json
import subprocess
import threading
from contextlib import closing, contextmanager
from decimal import Decimal
from unittest import mock

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from botocore.exceptions import ClientError

from aurora_mysql.backup import materialise
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.snapshots import SourceCluster
from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.util.subprocesses import module_command
from tests.support.cluster import wait_for
from tests.support.column_samples import SESSION_SETUP, build_samples
from tests.support.manager import ManagerProcess, connect, query
from tests.support.object_store import BUCKET, object_store
from tests.support.planted_values import Planted

pytestmark = pytest.mark.cluster

PLANTED = Planted(20)
ODD_TABLE = "`../a b`.`*/..%2F'é`"
STATEMENTS = [
    SESSION_SETUP,
    "USE shop",
    *(sql for one in build_samples("mysql") for sql in (one.build_create(one.name), one.build_insert(one.name))),
    "CREATE TABLE dates (d DATE, t DATETIME(6), s TIMESTAMP(3) NULL)",
    "INSERT INTO dates VALUES ('0001-01-01', '9999-12-31 23:59:59.999999', '2024-02-29 01:02:03.456'), "
    "('9999-12-31', '0001-01-01', NULL)",
    "CREATE TABLE altered (a INT, gone INT, g INT AS (a * 2), h INT INVISIBLE DEFAULT 5, KEY ((a + 1)))",
    "INSERT INTO altered (a) VALUES (1), (2), (3)",
    "ALTER TABLE altered ADD COLUMN `la\"te` VARCHAR(9) DEFAULT 'added' FIRST, ALGORITHM = INSTANT",
    "ALTER TABLE altered DROP COLUMN gone",
    "DELETE FROM altered WHERE a = 2",
    "CREATE TABLE vacant (id INT PRIMARY KEY)",
    "CREATE VIEW seen AS SELECT 1",
    "CREATE TABLE secret (text VARCHAR(20) PRIMARY KEY)",
    "INSERT INTO secret VALUES " + ", ".join(f"('{text}')" for text in PLANTED.texts),
    "CREATE DATABASE `../a b`",
    f"CREATE TABLE {ODD_TABLE} AS SELECT 7 AS id",
]


class Exports:
    """A manager with the cluster "shop", and a bucket whose uploads can be held up."""

    def __init__(self, manager, store):
        self.manager, self.store, self.s3 = manager, store, store._client()
        self._is_open, self._has_waiter = threading.Event(), threading.Event()
        self._is_open.set()
        self._serve, store.server._server.app = store.server._server.app, self._serve_when_open
        self.cluster = manager.create_cluster("shop", DatabaseName="shop", StorageEncrypted=True)
        self.directory = manager.data_dir / "manager" / "clusters" / self.cluster["DbClusterResourceId"]
        with connect(self.cluster) as connection, connection.cursor() as cursor:
            for sql in STATEMENTS:
                cursor.execute(sql)
        trust = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "export.rds.amazonaws.com"}}
        policy = json.dumps({"Statement": [trust]})
        self._role = manager.client("iam").create_role(RoleName="export", AssumeRolePolicyDocument=policy)["Role"]
        self.rds = manager.client("rds")

    def _serve_when_open(self, environ, start_response):
        if environ["REQUEST_METHOD"] == "PUT" and "shop.vacant" in environ["PATH_INFO"] and not self._is_open.is_set():
            self._has_waiter.set()
            self._is_open.wait(120)
            start_response("503 Service Unavailable", [])
            return []
        return self._serve(environ, start_response)

    @contextmanager
    def hold_task(self, name, source_arn):
        """Start a task, and keep it from uploading its last table until the block ends."""
        self._is_open.clear()
        self._has_waiter.clear()
        try:
            self.start(name, source_arn, ExportOnly=["shop.secret", "shop.vacant"])
            assert self._has_waiter.wait(60), self.describe(name)
            self.wait_for_status(name, "IN_PROGRESS")
            yield
        finally:
            self._is_open.set()

    def start(self, name, source_arn, **changes):
        request = {"S3BucketName": BUCKET, "S3Prefix": "out", "IamRoleArn": self._role["Arn"], "KmsKeyId": "alias/mine"}
        return self.rds.start_export_task(ExportTaskIdentifier=name, SourceArn=source_arn, **request | changes)

    def describe(self, name):
        return self.rds.describe_export_tasks(ExportTaskIdentifier=name)["ExportTasks"][0]

    def wait_for_status(self, name, status):
        wait_for(lambda: self.describe(name)["Status"] in (status, "FAILED"), 60, f"{name} to be {status}")
        task = self.describe(name)
        assert task["Status"] == status, task
        return task

    def take_snapshot(self, name):
        self.rds.create_db_cluster_snapshot(DBClusterIdentifier="shop", DBClusterSnapshotIdentifier=name)
        waiter, polling = self.rds.get_waiter("db_cluster_snapshot_available"), {"Delay": 0.1, "MaxAttempts": 600}
        waiter.wait(DBClusterSnapshotIdentifier=name, WaiterConfig=polling)
        return self.cluster["DBClusterArn"].replace("cluster:shop", f"cluster-snapshot:{name}")

    def read(self, name):
        """Return the rows of a complete export by table, and check that it has only the files that it lists."""

        def fetch(key):
            return self.s3.get_object(Bucket=BUCKET, Key=f"out/{name}/{key}")["Body"].read()

        tables = json.loads(fetch(f"export_info_{name}.json"))["tables"]
        keys = [f"export_info_{name}.json", *(key for table in tables for key in table["files"])]
        keys.append(f"export_tables_info_{name}_from_1_to_{len(tables)}.json")
        assert self.store.names(f"out/{name}") == sorted(keys)
        return {one["table"]: pq.read_table(io.BytesIO(fetch(*one["files"]))).to_pydict() for one in tables}

    def run_command(self, *arguments):
        command = module_command("aurora_mysql.cluster.cli", "export-parquet", f"--data-dir={self.directory}")
        return subprocess.run([*command, *map(str, arguments)], capture_output=True, text=True, timeout=120)

    def list_temporary_files(self):
        return list(self.manager.data_dir.glob("manager/exports/*/*"))


@pytest.fixture(scope="module")
def exports(tmp_path_factory):
    with object_store() as store:
        locations = f"s3://{BUCKET}/out, s3://missing"
        config = f'[s3]\nlocations = "{locations}"\nendpoint = "{store.endpoint}"\nallow_http = true\n'
        with closing(ManagerProcess(tmp_path_factory.mktemp("exports"), config=config)) as manager:
            yield Exports(manager.start(), store)
            manager.assert_clean_log()


def parse_selected(text, kind, original_type):
    """Convert the bytes that SELECT returns to the value that a column of the Arrow type `kind` must have."""
    if text is None or pa.types.is_binary(kind):
        return text
    if original_type == "bit":
        return int.from_bytes(text)
    if pa.types.is_string(kind):
        return text.decode()
    if pa.types.is_temporal(kind):
        value = dt.datetime.fromisoformat(text.decode())
        return value.date() if pa.types.is_date(kind) else value.replace(tzinfo=kind.tz and dt.UTC)
    return float(text) if pa.types.is_floating(kind) else Decimal(text.decode())


def select_rows(cursor, table, schema):
    def quote(name):
        return "`" + name.replace("`", "``") + "`"

    # SELECT would round a FLOAT to six digits.
    forms = {pa.float32(): "CAST({} AS DOUBLE)"}
    items = ", ".join(forms.get(field.type, "{}").format(quote(field.name)) for field in schema)
    cursor.execute(f"SELECT {items} FROM {quote(table['database'])}.{quote(table['table'])} ORDER BY 1")
    kinds = [(field.type, column["originalType"]) for field, column in zip(schema, table["columns"], strict=True)]
    return [tuple(parse_selected(text, *kind) for text, kind in zip(row, kinds, strict=True)) for row in cursor]


def test_pyarrow_and_duckdb_read_the_values_of_every_type(exports, tmp_path):
    done = exports.run_command(tmp_path / "all")
    assert done.returncode == 0, done.stderr
    assert "shop.times.c0 is exported as text" in done.stderr and "tables: 12," in done.stdout
    tables = json.loads((tmp_path / "all" / "export_info_all.json").read_text())["tables"]
    schemas = {}
    with connect(exports.cluster, conv={}, use_unicode=False) as connection, connection.cursor() as cursor:
        cursor.execute(SESSION_SETUP)
        for table in tables:
            folder = (tmp_path / "all" / table["files"][0]).parent
            by_pyarrow = pq.read_table(folder)
            by_duckdb = duckdb.sql("SELECT * FROM read_parquet($1)", params=[f"{folder}/*.parquet"]).to_arrow_table()
            schemas[table["table"]] = by_pyarrow.schema
            expected = select_rows(cursor, table, by_pyarrow.schema)
            assert table["rows"] == len(expected)
            for found in (by_pyarrow, by_duckdb):
                rows = sorted((tuple(row.values()) for row in found.to_pylist()), key=lambda row: row[0])
                assert rows == sorted(expected, key=lambda row: row[0]), table["table"]
    assert schemas["altered"].names == ['la"te', "a", "g", "h"]
    assert schemas["dates"].types == [pa.date32(), pa.timestamp("us"), pa.timestamp("us", "UTC")]
    assert sorted(path.name for path in (tmp_path / "all").iterdir())[:2] == ["%2E%2E%2Fa%20b", "export_info_all.json"]


def test_a_long_replay_takes_checkpoints_to_free_its_memory(exports, tmp_path, monkeypatch):
    monkeypatch.setattr(materialise, "_BATCH_COMMITS", 12)
    monkeypatch.setattr(materialise, "_CHECKPOINT_DIVISOR", 1 << 40)
    history, path = SourceCluster(DataDir(exports.directory), None, "").open_history(), tmp_path / "file.duckdb"
    spy = mock.patch.object(Applier, "checkpoint", autospec=True, side_effect=Applier.checkpoint)
    with history.at(None) as point, spy as checkpoint:
        materialise.materialise(point, path, threads=1, memory_bytes=256 << 20, root=history.key)
    assert checkpoint.call_count > 1
    with closing(materialise.RestoredFile(path, history.key)) as restored:
        assert restored.count_rows(restored.catalog().tables["shop", "secret"]) == len(PLANTED.texts)


def test_the_command_refuses_unsafe_destinations(exports, tmp_path):
    inside = exports.run_command(exports.directory / "plain")
    assert inside.returncode == 1 and "inside the data directory" in inside.stderr
    assert "--kms-key needs a bucket" in exports.run_command(tmp_path, "--kms-key", "alias/mine").stderr


def test_the_command_exports_a_snapshot_to_a_bucket_and_overwrites_nothing(exports):
    exports.take_snapshot("early")
    query(exports.cluster, f"INSERT INTO {ODD_TABLE} VALUES (8)")
    arguments = (f"s3://{BUCKET}/out/early", "--snapshot", "early", "--only", "../a b", "--only", "none")
    done = exports.run_command(*arguments)
    assert done.returncode == 0 and "there is no database or table none" in done.stderr, done.stderr
    again = exports.run_command(*arguments)
    assert again.returncode == 1 and "is not empty" in again.stderr
    assert exports.read("early") == {"*/..%2F'é": {"id": [7]}}


def test_a_task_can_fail_or_be_canceled(exports):
    arn = exports.cluster["DBClusterArn"]
    with pytest.raises(ClientError, match=r"InvalidS3BucketFault.*NoSuchBucket"):
        exports.start("nowhere", arn, S3BucketName="missing")
    exports.start("nothing", arn, ExportOnly=["shop.none"])
    assert "no database or table shop.none" in exports.wait_for_status("nothing", "FAILED")["FailureCause"]
    with exports.hold_task("unwanted", arn):
        assert exports.rds.cancel_export_task(ExportTaskIdentifier="unwanted")["Status"] == "CANCELING"
        exports.wait_for_status("unwanted", "CANCELED")
        assert not exports.list_temporary_files()
    assert not [name for name in exports.store.names("out/unwanted") if name.endswith(".json")]


def test_a_task_writes_no_plaintext_and_survives_a_crash_and_the_deletion_of_its_source(exports):
    snapshot_arn, expected = exports.take_snapshot("kept"), {"secret": {"text": PLANTED.texts}, "vacant": {"id": []}}
    with exports.hold_task("crashed", exports.cluster["DBClusterArn"]):
        query(exports.cluster, "INSERT INTO shop.vacant VALUES (1)")
        assert exports.list_temporary_files() and not PLANTED.in_files(exports.manager.data_dir)
        exports.rds.delete_db_cluster(DBClusterIdentifier="shop", SkipFinalSnapshot=True, DeleteDBInstances=True)
        exports.manager.kill()
        wait_for(lambda: not exports.list_temporary_files(), 30, "the export's process to clean up")
    exports.rds = exports.manager.start().client("rds")
    assert exports.wait_for_status("crashed", "COMPLETE")["PercentProgress"] == 100
    assert exports.read("crashed") == expected
    head = exports.s3.head_object(Bucket=BUCKET, Key="out/crashed/export_info_crashed.json")
    assert (head["ServerSideEncryption"], head["SSEKMSKeyId"]) == ("aws:kms", "alias/mine")
    wait_for(lambda: not exports.rds.describe_db_clusters()["DBClusters"], 60, "the cluster's deletion")

    with exports.hold_task("orphan", snapshot_arn), pytest.raises(ClientError, match="InvalidDBClusterSnapshotState"):
        exports.rds.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier="kept")
    exports.wait_for_status("orphan", "COMPLETE")
    assert exports.read("orphan") == expected
    exports.rds.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier="kept")

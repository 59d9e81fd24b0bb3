"""Test LOAD DATA FROM S3 and SELECT ... INTO OUTFILE S3 against a moto server on loopback."""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.config_checks import check
from aurora_mysql.errors import ConfigError
from aurora_mysql.sql.statements.dml.files.s3 import export
from aurora_mysql.storage.buckets import client
from aurora_mysql.storage.buckets.access import BucketAccess
from tests.support.accounts import Accounts
from tests.support.object_store import BUCKET, object_store

S3_ERROR = 63985
FOLDER = "s3://files/sql"


class Place:
    """An engine whose statements may use `FOLDER`, and a client for that folder."""

    def __init__(self, runner: asyncio.Runner, accounts: Accounts, s3: Any, access: BucketAccess) -> None:
        self.runner, self.accounts, self.s3, self.access = runner, accounts, s3, access

    def run(self, sql: str, user: str = "admin") -> Any:
        return self.runner.run(self.accounts.answer(user, sql))

    def put(self, name: str, text: str) -> None:
        self.s3.put_object(Bucket="files", Key=f"sql/{name}", Body=text.encode())

    def read_all(self, prefix: str) -> dict[str, str]:
        keys = [o["Key"] for o in self.s3.list_objects_v2(Bucket="files", Prefix=f"sql/{prefix}").get("Contents", ())]
        return {key[4:]: self.s3.get_object(Bucket="files", Key=key)["Body"].read().decode() for key in keys}


@pytest.fixture(scope="module")
def shared_place(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Place]:
    directory = tmp_path_factory.mktemp("s3")
    (directory / "secret").write_text("test\n")
    with object_store() as store, asyncio.Runner() as runner:
        s3: Any = store._client()
        s3.create_bucket(Bucket="files")
        config = ClusterConfig(
            s3_locations=f"{FOLDER}, s3://{BUCKET}",
            s3_endpoint=store.endpoint,
            s3_region="us-east-1",
            s3_allow_http=True,
            s3_access_key_id="test",
            s3_key_file=str(directory / "secret"),
        )
        accounts = runner.run(Accounts(directory / "engine").__aenter__())
        yield Place(runner, accounts, s3, config.build_bucket_access(store.medium("backups")))
        runner.run(accounts.__aexit__())


@pytest.fixture
def place(shared_place: Place) -> Place:
    shared_place.accounts.services.buckets = shared_place.access
    for sql in ("USE txn_case", "DROP TABLE IF EXISTS t", "CREATE TABLE t (id INT PRIMARY KEY, name VARCHAR(20))"):
        assert shared_place.run(sql) is None
    return shared_place


def test_load_a_file_a_prefix_and_a_manifest(place: Place, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client, "TRANSFER_BYTES", 7)
    monkeypatch.setattr("aurora_mysql.sql.statements.dml.files.s3.source.TRANSFER_BYTES", 7)
    for name, text in {"in/a": "bad", "in/day": "id,name\n1,é\n2,b", "in/day 2/%41+": "id,name\n3,c\n"}.items():
        place.put(name, text)
    place.put("in/day3", "")
    place.put("in/z", "bad")
    clauses = "INTO TABLE t FIELDS TERMINATED BY ',' IGNORE 1 LINES"
    assert place.run(f"LOAD DATA FROM S3 PREFIX 's3-eu-west-1://files/sql/in/day' {clauses}") is None
    assert place.run("SELECT * FROM t ORDER BY id") == [(1, "é"), (2, "b"), (3, "c")]
    assert place.run(f"LOAD DATA FROM S3 '{FOLDER}/in/day' {clauses}") == 1062
    assert place.run(f"LOAD DATA S3 FILE '{FOLDER}/in/day' REPLACE {clauses} (id, @n) SET name = UPPER(@n)") is None
    assert place.run("SELECT name FROM t ORDER BY id") == [("É",), ("B",), ("c",)]
    assert place.run("DELETE FROM t") is None

    def load_manifest(*entries: Any) -> Any:
        place.put("list", json.dumps({"entries": [{"url": f"{FOLDER}/in/day"}, *entries]}))
        return place.run(f"LOAD DATA FROM S3 MANIFEST '{FOLDER}/list' {clauses}")

    for entry in ({"url": f"{FOLDER}/no", "mandatory": True}, {"url": f"s3://{BUCKET}/backups/x"}, {"url": 1}, "x"):
        assert load_manifest(entry) == S3_ERROR, entry
    assert load_manifest({"url": f"{FOLDER}/in/day"}) == 1062
    assert place.run("SELECT * FROM t") == []
    assert load_manifest({"url": f"{FOLDER}/no", "mandatory": False}) is None
    assert place.run("SELECT COUNT(*) FROM t") == [(2,)]
    for source in (f"'{FOLDER}/no'", f"PREFIX '{FOLDER}/no'", f"'{FOLDER}/in/'"):
        assert place.run(f"LOAD DATA FROM S3 {source} INTO TABLE t") == S3_ERROR, source


def test_an_odd_key_matters_only_to_a_load_that_includes_it(place: Place) -> None:
    for name, text in {"odd/a1": "1\ta\n", "odd/a2": "2\tb\n", "odd/z//odd.csv": "3\tc\n", "odd/z1": "4\td\n"}.items():
        place.put(name, text)
    assert place.run(f"LOAD DATA FROM S3 PREFIX '{FOLDER}/odd/a' INTO TABLE t") is None
    assert place.run(f"LOAD DATA FROM S3 PREFIX '{FOLDER}/odd/z' INTO TABLE t") == S3_ERROR
    for _ in range(2):
        assert place.run(f"SELECT id FROM t ORDER BY id INTO OUTFILE S3 '{FOLDER}/odd/b' OVERWRITE ON") is None
    assert place.read_all("odd/b") == {"odd/b.part_00000": "1\n2\n"}


def test_export_formats_parts_and_overwriting(place: Place, monkeypatch: pytest.MonkeyPatch) -> None:
    place.run("INSERT INTO t VALUES (1, 'a,b'), (2, NULL)")
    query = f"SELECT *, 7 FROM t ORDER BY id INTO OUTFILE S3 '{FOLDER}/out'"
    assert place.run(f"{query} FORMAT CSV HEADER MANIFEST ON") is None
    files = place.read_all("out")
    assert files["out.part_00000"] == '"id","name","7"\n1,"a,b",7\n2,\\N,7\n'
    assert json.loads(files["out.manifest"]) == {"entries": [{"url": f"{FOLDER}/out.part_00000", "mandatory": True}]}
    assert place.run(query) == S3_ERROR
    place.put("out.txt", "other")
    assert place.run(f"SELECT * INTO OUTFILE S3 '{FOLDER}/out' OVERWRITE ON FROM t WHERE id > 5") is None
    assert place.read_all("out") == {"out.part_00000": "", "out.txt": "other"}

    monkeypatch.setattr(export, "PART_BYTES", 1000)
    place.run("INSERT INTO t VALUES " + ", ".join(f"({n}, 'tab\\t{n}')" for n in range(3, 20_000)))
    before = place.run("CHECKSUM TABLE t")
    assert place.run(f"SELECT * FROM t INTO OUTFILE S3 '{FOLDER}/all' FORMAT TEXT HEADER MANIFEST ON") is None
    assert "all.part_00001" in place.read_all("all")
    place.run("DELETE FROM t")
    assert place.run(f"LOAD DATA FROM S3 MANIFEST '{FOLDER}/all.manifest' INTO TABLE t IGNORE 1 LINES") is None
    assert place.run("CHECKSUM TABLE t") == before


def test_an_export_uses_parameters_and_variables(place: Place) -> None:
    for sql in (
        "INSERT INTO t VALUES (1, 'a'), (2, 'b''s')",
        f"CREATE PROCEDURE save(n TEXT) SELECT id, n FROM t WHERE name = n INTO OUTFILE S3 '{FOLDER}/bound1'",
        "CALL save('b''s')",
        f"PREPARE save FROM 'SELECT name FROM t WHERE id = ? INTO OUTFILE S3 ''{FOLDER}/bound2'' OVERWRITE ON'",
        "SET @id = 1",
        "EXECUTE save USING @id",
    ):
        assert place.run(sql) is None, sql
    assert list(place.read_all("bound").values()) == ["2\tb's\n", "a\n"]


def test_only_the_configured_locations_can_be_used(place: Place) -> None:
    place.s3.put_object(Bucket=BUCKET, Key="backups/owner.json", Body=b"1\tsecret\n")
    place.s3.put_object(Bucket="files", Key="sql2/x", Body=b"1\tsecret\n")
    for uri in (
        f"s3://{BUCKET}/backups/owner.json", f"s3://{BUCKET}", f"s3://{BUCKET.upper()}/backups/owner.json",
        FOLDER, f"{FOLDER}2/x", f"{FOLDER}/../sql2/x", f"{FOLDER}//x", "files/sql/x",
    ):  # fmt: skip
        assert place.run(f"LOAD DATA FROM S3 PREFIX '{uri}' INTO TABLE t") == S3_ERROR, uri
        assert place.run(f"SELECT 1 INTO OUTFILE S3 '{uri}' OVERWRITE ON") == S3_ERROR, uri
    place.accounts.services.buckets = replace(place.access, locations=())
    assert place.run(f"SELECT 1 INTO OUTFILE S3 '{FOLDER}/off'") == S3_ERROR
    assert "[s3] locations" in place.run("SHOW WARNINGS")[0][2]
    for settings in ({"s3_locations": "files"}, {"s3_locations": "s3://same/a", "chunk_store_url": "s3://same/b"}):
        with pytest.raises(ConfigError, match="locations"):
            check(ClusterConfig(**settings))


def test_each_statement_needs_its_active_role(place: Place) -> None:
    save = f"SELECT 1, 'a' INTO OUTFILE S3 '{FOLDER}/ann'"
    load = f"LOAD DATA FROM S3 PREFIX '{FOLDER}/ann' INTO TABLE txn_case.t"
    for user, sql, expected in (
        ("admin", "CREATE USER ann", None),
        ("admin", "CREATE ROLE AWS_LOAD_S3_ACCESS, AWS_SELECT_S3_ACCESS", None),
        ("admin", "GRANT FILE ON *.* TO ann", None),
        ("admin", "GRANT AWS_LOAD_S3_ACCESS, AWS_SELECT_S3_ACCESS TO ann", None),
        ("ann", save, 1227),
        ("ann", "SET ROLE AWS_SELECT_S3_ACCESS", None),
        ("ann", save, None),
        ("ann", "SET ROLE AWS_LOAD_S3_ACCESS", None),
        ("ann", load, 1142),
        ("admin", "GRANT INSERT ON txn_case.t TO ann", None),
        ("ann", load, None),
        ("admin", "REVOKE AWS_LOAD_S3_ACCESS FROM ann", None),
        ("ann", load, 1227),
    ):
        assert place.run(sql, user) == expected, sql


def test_a_failed_export_leaves_no_upload(place: Place, monkeypatch: pytest.MonkeyPatch) -> None:
    aborted, format_rows = asyncio.Event(), export.LineWriter.format_lines
    blocks = iter(range(2))

    def kill_at_second_block(*arguments: Any) -> bytes:
        place.accounts.context("admin").kill_query = bool(next(blocks))
        return format_rows(*arguments)

    monkeypatch.setattr(export.LineWriter, "format_lines", kill_at_second_block)
    monkeypatch.setattr(export, "_log_abort", lambda request: (request.exception(), aborted.set()))
    place.run("INSERT INTO t VALUES " + ", ".join(f"({n}, 'a')" for n in range(20_000)))
    assert place.run(f"SELECT * FROM t INTO OUTFILE S3 '{FOLDER}/failed'") == 1317
    place.runner.run(asyncio.wait_for(aborted.wait(), 30))
    assert not place.read_all("failed")
    assert not place.s3.list_multipart_uploads(Bucket="files").get("Uploads")


def test_a_statement_that_waits_for_the_service_can_be_killed(place: Place) -> None:
    async def main(listener: socket.socket) -> None:
        load = asyncio.create_task(place.accounts.answer("admin", f"LOAD DATA FROM S3 '{FOLDER}/x' INTO TABLE t"))
        connection, _ = await asyncio.get_running_loop().sock_accept(listener)
        with connection:
            place.accounts.context("admin").interrupt(whole_connection=False)
            assert await load == 1317

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)
        endpoint = f"http://127.0.0.1:{listener.getsockname()[1]}"
        place.accounts.services.buckets = replace(place.access, endpoint=endpoint)
        place.runner.run(asyncio.wait_for(main(listener), 20))

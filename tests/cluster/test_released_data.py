"""Test that data stored by released versions opens intact.

`released/<commit>/` holds data directories written by that commit, a test-only key for the encrypted one, and the query
results expected from each. In c48d5da's directory the second instance has no database file, so it replays all redo,
which converts columns to and from DECIMALs of more than 38 digits and rebuilds collation keys. So does the second
instance of 0cb672b, whose directory also has a binary log, a prepared XA transaction, tables that were created through
the PostgreSQL endpoint, and a manager's state.

1cd772d was killed while a PostgreSQL session had a temporary table and uncommitted schema changes. Its directory has a
saved row store that lacks the last commits, a redo archive, the other kinds of PostgreSQL's objects, and more of the
manager's resources. The redo after its last checkpoint, which a new reader replays, has an online ALTER TABLE.

7834b06 was killed with engine version 8.4, `lower_case_table_names=1`, tagged GTIDs, a stored delta, the PostgreSQL
definitions of tests/postgresql/test_stored_definitions.py, and a sample of a statement with a client's string.

`released/<commit>/programs/` holds a directory in which that commit has run `ReleasedObjects.create`.

All keys and passwords in these directories exist only for the tests.
"""

from __future__ import annotations

import hashlib
import json
import shutil
import tarfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import psycopg
import pymysql
import pytest
import zstandard
from botocore.exceptions import ClientError

from aurora_mysql.catalog.collations.unicode14 import is_assigned
from aurora_mysql.cluster.instance.plan_warm_up.shape_file import ShapeFile
from aurora_mysql.cluster.state.instance_list import free_port
from tests.support.cluster import Cluster, wait_for
from tests.support.exhaustive import mark_variants
from tests.support.manager import ManagerProcess
from tests.support.released_objects import ReleasedObjects
from tests.support.skips import HAS_POSTGRESQL, NO_POSTGRESQL

pytestmark = pytest.mark.cluster

RELEASED = Path(__file__).parent / "released"
ARCHIVES = sorted(RELEASED.glob("*/*.tar.zst"))
PASSWORDS = {"admin": "rel-Secret-1", "app": "app-Secret-1", "ro": "ro-Secret-1"}
#: The recorded queries other than table contents, as (user, statements...).
QUERIES = {
    "as app": ("app", "SELECT COUNT(*) FROM shop.orders"),
    "as ro": ("ro", "SELECT COUNT(*) FROM shop.orders"),
    "match": ("admin", "SELECT COUNT(*) FROM shop.orders WHERE MATCH(note) AGAINST ('+order +number' IN BOOLEAN MODE)"),
    "persisted": ("admin", "SELECT @@GLOBAL.max_connections"),
    "sum_up": ("admin", "CALL shop.sum_up(105, @s)", "SELECT @s"),
    "twice": ("admin", "SELECT shop.twice(21)"),
}
#: Which column of SHOW CREATE has the definition.
PROGRAMS = {"PROCEDURE": 2, "FUNCTION": 2, "TRIGGER": 2, "EVENT": 3}


def query_as(cluster: Cluster, user: str, *statements: str, endpoint: str = "cluster") -> tuple[Any, ...]:
    with cluster.connect(endpoint, user=user, password=PASSWORDS[user], autocommit=True) as session:
        cursor = session.cursor()
        for sql in statements:
            cursor.execute(sql)
        return cursor.fetchall()


def quoted(table: str) -> str:
    return "`{}`.`{}`".format(*table.split("."))


def format_row(row: tuple[Any, ...]) -> str:
    """Return `repr` as the recordings have it, with escapes for the characters that are newer than Unicode 14."""
    text = repr(row)
    return text if text.isascii() else "".join(one if is_assigned(one) else ascii(one)[1:-1] for one in text)


def summarize_rows(cluster: Cluster, name: str, endpoint: str = "cluster") -> tuple[int, str]:
    """Return the number and a digest of a table's rows."""
    lines = sorted(map(format_row, query_as(cluster, "admin", f"SELECT * FROM {quoted(name)}", endpoint=endpoint)))
    return len(lines), hashlib.sha256("\n".join(lines).encode()).hexdigest()[:16]


def assert_rows(cluster: Cluster, seen: dict[str, Any], endpoint: str) -> None:
    for name, (count, digest) in seen.items():
        if name in QUERIES:
            assert str(query_as(cluster, *QUERIES[name], endpoint=endpoint)[0][0]) == str(count), name
            continue
        assert summarize_rows(cluster, name, endpoint) == (count, digest), name


def definition(cluster: Cluster, name: str) -> Any:
    kind, _, what = name.partition(" ")
    if kind == "GRANTS":
        return sorted(grant for (grant,) in query_as(cluster, "admin", f"SHOW GRANTS FOR {what}"))
    if kind in PROGRAMS:
        return query_as(cluster, "admin", f"SHOW CREATE {kind} shop.{what}")[0][PROGRAMS[kind]]
    # As in MySQL, a view's names have no database only if that is the current one.
    return query_as(cluster, "admin", f"USE `{name.partition('.')[0]}`", f"SHOW CREATE TABLE {quoted(name)}")[0][1]


def normalize_definition(seen: Any) -> Any:
    """Adjust a recorded definition: the server now prints function arguments as MySQL does."""
    return seen.replace("concat(`c`, '-', `i`)", "concat(`c`,_utf8mb4'-',`i`)") if isinstance(seen, str) else seen


def replace_ports(state_file: Path) -> None:
    """Replace the stored ports with free ones. Editing the JSON keeps the file in its old format."""
    state = json.loads(state_file.read_text())
    for owner in (state, *state["members"]):
        for name in owner.keys() & {"port", "reader_port", "metrics_port"}:
            owner[name] = free_port("127.0.0.1")
    state_file.write_text(json.dumps(state))
    for port_file in state_file.parent.glob("*-port"):
        port_file.write_text(f"{free_port('127.0.0.1')}\n")


def extract(archive: Path, directory: Path) -> None:
    with zstandard.open(archive) as stream, tarfile.open(fileobj=stream, mode="r|") as files:
        files.extractall(directory)


def unpack(archive: Path, directory: Path) -> tuple[str, dict[str, Any]]:
    """Unpack `archive` into `directory`. Return the name of its folder, and the results that its release gave."""
    extract(archive, directory)
    name = archive.name.partition(".")[0]
    replace_ports(directory / name / "data" / "cluster.json")
    return name, json.loads(archive.with_name(f"{name}.json").read_text())


@pytest.mark.parametrize(
    "archive",
    mark_variants(ARCHIVES, default={*ARCHIVES} - {RELEASED / "c8aa619/plain.tar.zst"}),
    ids=lambda path: f"{path.parent.name}/{path.name}",
)
def test_released_data_opens(tmp_path: Path, archive: Path) -> None:
    name, seen = unpack(archive, tmp_path)
    key, config = tmp_path / "local.key", ""
    if name == "sealed":
        shutil.copy(archive.parent / "local.key", key)
        key.chmod(0o600)
        config = f'[encryption]\nenabled = true\nkey = "local:{key}"\n'
    cluster = Cluster(tmp_path / name, readers=1, config=config)
    restored = Cluster(tmp_path / "restored", readers=0, config=config)
    try:
        cluster.start()
        cluster.wait_caught_up()
        for endpoint in ("cluster", "reader"):
            assert_rows(cluster, seen["rows"], endpoint)
        for what, text in seen["text"].items():
            assert definition(cluster, what) == normalize_definition(text), what
        assert query_as(cluster, "admin", "DELETE FROM shop.big", "SELECT COUNT(*) FROM shop.big") == ((0,),)
        assert not [path for path in cluster.data_dir.rglob("*") if path.stat().st_mode & 0o077]
        cluster.assert_clean_logs()

        keys = ("--source-key", f"local:{key}") if config else ()
        done = cluster.cli("snapshot", "restore", "first", str(restored.data_dir), *keys)
        assert done.returncode == 0, done.stderr
        restored.start()
        assert query_as(restored, "admin", "SELECT COUNT(*) > 0 FROM shop.orders") == ((1,),)
        restored.assert_clean_logs()
    finally:
        cluster.close()
        restored.close()


@pytest.mark.parametrize(
    "commit", mark_variants(sorted(path.name for path in RELEASED.iterdir()), default=("c8aa619", "7834b06"))
)
def test_released_expressions_and_programs_work(tmp_path: Path, commit: str) -> None:
    extract(RELEASED / commit / "programs" / "hotel.tar.zst", tmp_path)
    replace_ports(tmp_path / "data" / "cluster.json")
    with closing(Cluster(tmp_path, readers=0)) as cluster:
        cluster.start()
        ReleasedObjects(cluster, password=PASSWORDS["admin"]).check_upgraded()
        cluster.assert_clean_logs()


@contextmanager
def run_released(commit: str, directory: Path) -> Iterator[tuple[Cluster, dict[str, Any]]]:
    """Yield a running cluster on the data of a release, and the results that this release gave."""
    name, seen = unpack(RELEASED / commit / "plain.tar.zst", directory)
    config = "[manager]\nenabled = true\nport = 0\n[endpoints]\nrouting = false\n"
    config += "postgresql_port = 0\n" if HAS_POSTGRESQL else ""
    with closing(Cluster(directory / name, readers=0, config=config)) as cluster:
        cluster.start()
        yield cluster, seen
        cluster.assert_clean_logs()


@pytest.fixture(scope="module")
def third_release(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Cluster, dict[str, Any]]]:
    with run_released("0cb672b", tmp_path_factory.mktemp("released")) as running:
        yield running


@pytest.fixture(scope="module")
def fourth_release(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Cluster, dict[str, Any]]]:
    with run_released("1cd772d", tmp_path_factory.mktemp("released")) as running:
        yield running


@pytest.fixture(scope="module")
def sixth_release(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Cluster, dict[str, Any]]]:
    with run_released("7834b06", tmp_path_factory.mktemp("released")) as running:
        yield running


def connect_postgresql(cluster: Cluster, database: str = "shop") -> psycopg.Connection:
    host, port = cluster.endpoints["postgresql"]
    return psycopg.connect(host=host, port=port, dbname=database, user="admin", password=PASSWORDS["admin"])


@pytest.mark.parametrize("release", ["third_release", "fourth_release"])
def test_a_released_binary_log_keeps_its_events_and_continues(request: pytest.FixtureRequest, release: str) -> None:
    cluster, seen = request.getfixturevalue(release)
    # Only the last file is sure to exist, because the others expire 30 days after the release has closed them.
    file, (count, digest) = max(seen["binlog"]["events"].items())
    events = query_as(cluster, "admin", f"SHOW BINLOG EVENTS IN '{file}' LIMIT {count}")
    assert hashlib.sha256(repr(events).encode()).hexdigest()[:16] == digest
    query_as(cluster, "admin", "UPDATE shop.big SET v = 'new' WHERE id = 7")

    def has_logged_the_update() -> bool:
        # The released file is old, so it is closed right after its next transaction.
        files = [row[0] for row in query_as(cluster, "admin", "SHOW BINARY LOGS")[-2:]]
        events = [event for file in files for event in query_as(cluster, "admin", f"SHOW BINLOG EVENTS IN '{file}'")]
        return "(shop.big)" in repr(events[-6:])

    wait_for(has_logged_the_update, 30, "the update to be logged", every_s=0.1)
    ((executed,),) = query_as(cluster, "admin", "SELECT @@GLOBAL.gtid_executed")
    (source, _, old_last), (same_source, _, last) = seen["binlog"]["gtids"].rpartition("-"), executed.rpartition("-")
    assert same_source == source and int(last) > int(old_last)


def test_a_released_xa_transaction_keeps_its_locks_and_commits(third_release: tuple[Cluster, dict[str, Any]]) -> None:
    cluster, _ = third_release
    assert query_as(cluster, "admin", "XA RECOVER") == ((1, 8, 0, "transfer"),)
    with pytest.raises(pymysql.OperationalError, match="3572"):
        query_as(cluster, "admin", "SELECT * FROM shop.accounts WHERE id = 1 FOR UPDATE NOWAIT")
    rows = query_as(cluster, "admin", "XA COMMIT 'transfer'", "SELECT * FROM shop.accounts ORDER BY id")
    assert rows == ((1, "ann", 70), (2, "bob", 100), (4, "dee", 30))


@pytest.mark.skipif(not HAS_POSTGRESQL, reason=NO_POSTGRESQL)
def test_released_postgresql_tables_keep_their_types_and_rules(third_release: tuple[Cluster, dict[str, Any]]) -> None:
    cluster, seen = third_release
    with connect_postgresql(cluster) as session:
        for sql, rows in seen["postgresql"].items():
            assert list(map(list, session.execute(sql))) == rows, sql
        assert session.execute("INSERT INTO authors (name) VALUES ('new') RETURNING id, active").fetchone() == (3, True)
        session.execute("DELETE FROM authors WHERE id = 1")
        assert session.execute("SELECT title FROM books").fetchall() == [("Two",)]
        with pytest.raises(psycopg.errors.CheckViolation):
            session.execute("UPDATE books SET price = 0")
        session.rollback()


def test_a_released_manager_keeps_its_identities_and_resources(third_release: tuple[Cluster, dict[str, Any]]) -> None:
    cluster, seen = third_release
    manager = ManagerProcess(cluster.data_dir.parent).attach()
    iam = manager.client("iam")
    (old_key,) = iam.list_access_keys(UserName="ann")["AccessKeyMetadata"]
    assert old_key["AccessKeyId"].endswith(seen["manager"]["key_id_ending"])
    key = iam.create_access_key(UserName="ann")["AccessKey"]
    as_ann = manager.client("sts", key["AccessKeyId"], key["SecretAccessKey"])
    role = as_ann.assume_role(RoleArn=seen["manager"]["role"], RoleSessionName="audit")["Credentials"]
    rds = manager.client("rds", role["AccessKeyId"], role["SecretAccessKey"], role["SessionToken"])
    parameters = rds.describe_db_cluster_parameters(DBClusterParameterGroupName="strict", Source="user")["Parameters"]
    assert {item["ParameterName"]: item["ParameterValue"] for item in parameters} == {"require_secure_transport": "ON"}
    (group,) = manager.client("ec2").describe_security_groups(GroupNames=["office"])["SecurityGroups"]
    assert [rule["IpRanges"] for rule in group["IpPermissions"]] == [[{"CidrIp": "10.1.0.0/16"}]]
    assert manager.client("secretsmanager").get_secret_value(SecretId="app")["SecretString"] == PASSWORDS["app"]


def test_lookups_find_the_commits_after_a_released_row_store(fourth_release: tuple[Cluster, dict[str, Any]]) -> None:
    """A version may use the saved file or discard it. The lookups are repeated, so that they also run natively."""
    cluster, seen = fourth_release
    with cluster.connect(password=PASSWORDS["admin"], autocommit=True) as session, session.cursor() as cursor:
        for sql, rows in [*seen["lookups"].items()] * 3:
            cursor.execute(sql)
            assert list(map(list, cursor.fetchall())) == rows, sql


def test_released_uncommitted_tables_are_dropped(fourth_release: tuple[Cluster, dict[str, Any]]) -> None:
    cluster, _ = fourth_release
    count = "SHOW GLOBAL STATUS LIKE 'Aurora_uncommitted_tables'"
    wait_for(lambda: query_as(cluster, "admin", count)[0][1] == "0", 30, "the tables to be dropped", every_s=0.1)
    tables = {name for (name,) in query_as(cluster, "admin", "SHOW TABLES FROM shop")}
    assert tables == {"big", "dated", "kinds", "orders", "parts", "sales.tickets"}


@pytest.mark.skipif(not HAS_POSTGRESQL, reason=NO_POSTGRESQL)
def test_released_postgresql_objects_keep_working(fourth_release: tuple[Cluster, dict[str, Any]]) -> None:
    cluster, seen = fourth_release
    with connect_postgresql(cluster) as session:
        for sql, rows in seen["postgresql"].items():
            assert list(map(list, session.execute(sql))) == rows, sql
        insert = "INSERT INTO sales.tickets (code, parent) VALUES ('c', 999) RETURNING id, number, code, seats"
        new_id, number, code, seats = session.execute(insert).fetchone()
        # A sequence may skip values after a restart.
        assert new_id > 2 and number > 110 and number % 10 == 0 and (code, seats) == ("C", 2)
        with pytest.raises(psycopg.errors.ForeignKeyViolation):
            session.commit()
        for change, error in (
            ("price = 0", psycopg.errors.CheckViolation),
            ("state = 'lost'", psycopg.errors.InvalidTextRepresentation),
            ("code = 'A'", psycopg.errors.UniqueViolation),
        ):
            with pytest.raises(error):
                session.execute(f"UPDATE sales.tickets SET {change} WHERE id = 2")
            session.rollback()


def test_a_released_manager_keeps_its_groups_and_topics(fourth_release: tuple[Cluster, dict[str, Any]]) -> None:
    cluster, seen = fourth_release
    manager = ManagerProcess(cluster.data_dir.parent).attach()
    key = manager.client("iam").create_access_key(UserName="ann")["AccessKey"]
    # The policy of ann's group allows the first action from loopback addresses, and the second only from others.
    sns, iam = (manager.client(name, key["AccessKeyId"], key["SecretAccessKey"]) for name in ("sns", "iam"))
    assert sns.list_topics()["Topics"] == [{"TopicArn": seen["manager"]["topic"]}]
    with pytest.raises(ClientError, match="AccessDenied"):
        iam.list_users()
    (subscription,) = manager.client("rds").describe_event_subscriptions()["EventSubscriptionsList"]
    assert (subscription["SnsTopicArn"], subscription["EventCategoriesList"]) == (
        seen["manager"]["topic"],
        ["failover"],
    )
    (group,) = manager.client("logs").describe_log_groups(logGroupNamePrefix=seen["manager"]["log_group"])["logGroups"]
    assert group["retentionInDays"] == 14


def test_the_formats_of_the_sixth_release_keep_their_meaning(sixth_release: tuple[Cluster, dict[str, Any]]) -> None:
    cluster, seen = sixth_release
    assert query_as(cluster, "admin", "SELECT LEFT(VERSION(), 3), @@lower_case_table_names") == (("8.4", 1),)
    totals = query_as(cluster, "admin", "SELECT COUNT(*), SUM(v), SUM(id) FROM Shop.LARGE")
    assert totals == ((131_999, 7, sum(range(132_000)) - 2),)
    assert seen["gtids"].endswith(":orders:1-2")
    query_as(cluster, "admin", "SET gtid_next = 'AUTOMATIC:orders'", "INSERT INTO shop.MixedCase VALUES (3)")
    assert query_as(cluster, "admin", "SELECT @@GLOBAL.gtid_executed")[0][0].endswith(":orders:1-3")


def test_released_samples_of_statements_lose_their_strings(sixth_release: tuple[Cluster, dict[str, Any]]) -> None:
    file = ShapeFile(sixth_release[0].data_dir / "instances" / "instance-1", None)
    assert not any("token-Secret-1" in shape.sample.sql for shape in file.read())
    filled = "SELECT id FROM shop.orders WHERE note = 'aaaaxxxxxxxxxx'"
    wait_for(lambda: filled in [shape.sample.sql for shape in file.read()], 60, "the sample with a filler", every_s=0.2)


@pytest.mark.skipif(not HAS_POSTGRESQL, reason=NO_POSTGRESQL)
def test_released_postgresql_procedures_and_rules_work(sixth_release: tuple[Cluster, dict[str, Any]]) -> None:
    with connect_postgresql(sixth_release[0], "store") as session:
        session.execute("CALL add_item('c3po')")
        facts = """SELECT letters, count_items(), added, (SELECT total(x) FROM generate_series(1, 3) x),
            (ROW(2, 3)::size).height FROM items JOIN log ON item = id WHERE name = 'c3po'"""
        assert session.execute(facts).fetchall() == [("cpo", 2, 1, 6, 3)]
        with pytest.raises(psycopg.errors.CheckViolation):
            session.execute("INSERT INTO items (name) VALUES ('two words')")
        session.rollback()


def test_a_released_snapshot_of_the_api_is_restored(
    fourth_release: tuple[Cluster, dict[str, Any]], tmp_path: Path
) -> None:
    cluster, seen = fourth_release
    with closing(Cluster(tmp_path, readers=0)) as restored:
        done = cluster.cli("snapshot", "restore", "friday", str(restored.data_dir))
        assert done.returncode == 0, done.stderr
        restored.start()
        count = query_as(restored, "admin", "SELECT COUNT(*) FROM shop.orders")
        assert count == ((seen["manager"]["snapshot_orders"],),)

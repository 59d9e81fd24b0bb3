"""`aurora-mysql upgrade` from a release to the working tree, under load, on one machine."""

from __future__ import annotations

import itertools
import os
import shutil
import subprocess
import sys
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from pathlib import Path

import pymysql
import pytest

from aurora_mysql import __version__
from aurora_mysql.cluster.instance.plan_warm_up.shape_file import ShapeFile
from aurora_mysql.cluster.state.process_versions import PREVIOUS_RELEASE, UPGRADE_ADVICE
from aurora_mysql.engine.columnstore.connection import open_read_only
from aurora_mysql.storage.cache.block_file import BlockFile
from aurora_mysql.storage.cache.fetcher import ChunkFetcher
from aurora_mysql.storage.cache.upload import upload_for_eviction
from aurora_mysql.storage.checkpoints.redo_archive import RedoRange
from aurora_mysql.storage.checkpoints.retention import Retention
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.util.formats import READABLE_FORMATS, ClusterFormats, Format
from tests.support.block_files import ModelFile
from tests.support.checkpoints import publish_file
from tests.support.cluster import PASSWORD, Cluster, ask_process, wait_for
from tests.support.installation import install
from tests.support.object_store import object_store
from tests.support.released_objects import ReleasedObjects
from tests.support.skips import needs_programs
from tests.support.upgrade_load import UpgradeLoad, run

pytestmark = pytest.mark.cluster

OPEN_STORE = """
import time
from pathlib import Path
from aurora_mysql.storage.checkpoints.retention import Retention
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
store = CheckpointStore(Path("volume"), "c", retention=Retention(3600))
"""
#: The release publishes a checkpoint, which collects garbage, and then scrubs its chunks.
PUBLISH_AND_SCRUB = """
from aurora_mysql.storage.checkpoints.repair import StoreRepair
from aurora_mysql.storage.chunks.store import ChunkScrubStats
names = tuple(store.chunks.put_all([b"old"]))
with store.pin_chunks(names):
    store.publish(Checkpoint(3, 3, time.time_ns() // 1000, "c", names, 0, proved=True))
store.collect()
repair, stats, after = StoreRepair(store), ChunkScrubStats(), ""
while after := repair.scrub_batch(after, 64, stats):
    pass
lost = stats.lost
"""
PRINT_RESULT = "print(lost, [(one.lsn, one.proved) for one in store.all()])"
FILL_LARGE_TABLE = f"""CREATE TABLE d.n (n INT);
INSERT INTO d.n VALUES {", ".join(f"({n})" for n in range(400))};
CREATE TABLE d.{{0}} (id INT PRIMARY KEY, v INT);
INSERT INTO d.{{0}} SELECT 400 * a.n + b.n, 0 FROM d.n a, d.n b"""

SECRET = "s3cr3t-1"


def count_samples(cluster: Cluster, text: str) -> int:
    """Return the number of instances whose stored samples have the text."""
    lists = [ShapeFile(directory, None).read() for directory in (cluster.data_dir / "instances").iterdir()]
    return sum(any(text in shape.sample.sql for shape in shapes) for shapes in lists)


def read_files(root: Path) -> dict[Path, tuple[int, int]]:
    return {path: (path.stat().st_size, path.stat().st_mtime_ns) for path in root.rglob("*")}


def upgrade_and_watch_formats(cluster: Cluster, old_pids: dict[str, int]) -> None:
    """Run `upgrade`, and check that old processes can read cluster.json until the last of them is replaced."""
    formats = ClusterFormats(cluster.data_dir)
    before = formats.read()
    with ThreadPoolExecutor(1) as pool:
        upgrade = pool.submit(cluster.cli, "upgrade", timeout_s=240)
        wait_for(lambda: upgrade.done() or formats.read() != before, 240, "the new formats")
        kept = {name for name, pid in cluster.pids().items() if old_pids.get(name) == pid}
    assert upgrade.result().returncode == 0, upgrade.result().stderr
    assert kept == {"supervisor"}
    status = cluster.status()
    assert {one["version"] for one in status["processes"] if one["name"] in old_pids} == {__version__}
    assert set(status["formats"]["active"]) == READABLE_FORMATS


def create_keys_with_controls(cluster: Cluster) -> None:
    cluster.query("CREATE DATABASE keyed")
    for name, rows in (("plain", "('ab')"), ("controls", r"('ab'), ('a\0b')")):
        cluster.query(f"CREATE TABLE keyed.{name} (s VARCHAR(9) PRIMARY KEY)")
        cluster.query(f"INSERT INTO keyed.{name} VALUES {rows}")


def check_keys_with_controls(cluster: Cluster) -> None:
    """Check that each instance comes to ignore control characters, and keeps the rows that differ only in them."""
    sql = " UNION ALL ".join(rf"SELECT COUNT(*) FROM keyed.{name} WHERE s = '\0ab'" for name in ("plain", "controls"))
    wait_for(lambda: len(cluster.query("CHECK TABLE keyed.controls FOR UPGRADE")) > 1, 60, "the checked keys")
    names = ("instance-1", "instance-2")
    wait_for(lambda: all(cluster.query(sql, name) == [(1,), (2,)] for name in names), 60, "the new comparisons")
    with pytest.raises(pymysql.IntegrityError):
        cluster.query(r"INSERT INTO keyed.plain VALUES ('a\0b')")


def run_release(directory: Path, release: Path, arguments: list[str]) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "aurora_mysql.cluster.cli", *arguments]
    environment = {**os.environ, "PYTHONPATH": str(release)}
    return subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, timeout=60)


def check_refusals(directory: Path, release: Path, data_message: str, export_message: str) -> None:
    """Check that the release refuses the stopped cluster, its clone and its export, and changes none of them."""
    for source, arguments, message in (
        ("data", "start --port=0 --reader-port=0 --data-dir=data", data_message),
        ("data", "snapshot delete new --data-dir=data", data_message),
        ("clone", "start --port=0 --reader-port=0 --data-dir=clone", data_message),
        ("export", "snapshot restore --from=export --target-dir=restored --data-dir=none", export_message),
    ):
        before = read_files(directory / source)
        done = run_release(directory, release, arguments.split())
        assert done.returncode == 1 and message in done.stderr and "Traceback" not in done.stderr, done.stderr
        assert read_files(directory / source) == before


@needs_programs("git")
def test_no_commit_is_lost_and_sessions_survive(tmp_path: Path, installed_release: Path, working_tree: Path) -> None:
    site = tmp_path / "site"
    install(installed_release, site)
    with closing(Cluster(tmp_path, readers=1, config="[volume]\ncheckpoint_interval_s = 5", code=site)) as cluster:
        cluster.start(timeout_s=120)
        objects = ReleasedObjects(cluster)
        objects.create()
        create_keys_with_controls(cluster)
        with UpgradeLoad(lambda endpoint: cluster.connect(endpoint, autocommit=True, read_timeout=90)) as load:
            with_lock = cluster.connect()
            run(with_lock, "SELECT GET_LOCK('held', 0)")
            load.wait_for_commits()
            for _ in range(3):
                cluster.query(f"SELECT id FROM hotel.stay WHERE guest = '{SECRET}'")
            wait_for(lambda: count_samples(cluster, SECRET) == 2, 60, "the samples of the release")
            old_pids = cluster.pids()

            install(working_tree, site)
            load.wait_for_commits()
            status = cluster.status()
            old_version = f"{PREVIOUS_RELEASE}.0"
            assert {one["version"] for one in (*status["processes"], *status["instances"])} == {old_version}
            assert status["formats"]["oldest_release"] == old_version
            upgrade_and_watch_formats(cluster, old_pids)
            load.wait_for_commits()

            assert count_samples(cluster, SECRET) == 0
            wait_for(lambda: count_samples(cluster, "WHERE guest = 'aaaaxxxx'") == 2, 60, "the samples with fillers")
            load.stop_and_check_sessions()
            objects.check_upgraded()
            host, _, port = cluster.status()["endpoints"]["routing"].rpartition(":")
            with pymysql.connect(host=host, port=int(port), user="admin", password=PASSWORD, autocommit=True) as routed:
                load.check_rows(routed)
            with pytest.raises(pymysql.OperationalError, match=r"1053|20(06|13)"):
                run(with_lock, "SELECT 1")
        for endpoint in ("instance-1", "instance-2"):
            with cluster.connect(endpoint, autocommit=True) as session:
                load.check_rows(session)
        check_keys_with_controls(cluster)

        for arguments in (
            ("snapshot", "create", "new"),
            ("engine-version", "8.4"),
        ):
            done = cluster.cli(*arguments)
            assert done.returncode == 0, done.stderr

        cluster.kill_everything()
        cluster.start()
        assert cluster.query("SELECT LEFT(VERSION(), 3)") == [("8.4",)]
        with cluster.connect(autocommit=True) as session:
            load.check_rows(session)
        check_keys_with_controls(cluster)
        cluster.assert_clean_logs()


@needs_programs("git")
@pytest.mark.exhaustive  # tests/manager/test_upgrade_all_clusters.py kills an upgrade by default
@pytest.mark.parametrize("kills_all", [False, True], ids=["writer", "all"])
def test_no_commit_is_lost_by_a_kill_during_the_upgrade(tmp_path, installed_release, working_tree, kills_all):
    """Each commit also updates one row and deletes another in a table that is large enough for a delta."""
    site, acknowledged, numbers = tmp_path / "site", [], itertools.count(0, 2)
    install(installed_release, site)

    def insert_until_killed():
        with suppress(pymysql.OperationalError), cluster.connect(autocommit=True, read_timeout=90) as session:
            while key := uuid.uuid4().hex:
                run(session, f"INSERT INTO d.t VALUES ('{key}', {next(numbers)})")
                acknowledged.append((key,))

    def start_clients():
        wanted, clients = len(acknowledged) + 300, [pool.submit(insert_until_killed) for _ in range(3)]
        wait_for(lambda: len(acknowledged) > wanted, 60, "commits")
        return clients

    with ThreadPoolExecutor(8) as pool, closing(Cluster(tmp_path, readers=1, code=site)) as cluster:
        cluster.start(timeout_s=120)
        for sql in (
            "CREATE DATABASE d",
            "CREATE TABLE d.t (k CHAR(32) PRIMARY KEY, n INT)",
            *FILL_LARGE_TABLE.format("large").split(";"),
            "CREATE TRIGGER d.follow AFTER INSERT ON d.t FOR EACH ROW BEGIN"
            " UPDATE d.large SET v = v + 1 WHERE id = NEW.n; DELETE FROM d.large WHERE id = NEW.n + 1; END",
        ):
            cluster.query(sql)
        cluster.wait_all_available()
        old_reader = cluster.pids()["instance-2"]
        install(working_tree, site)
        clients, upgrade = start_clients(), pool.submit(cluster.cli, "upgrade", timeout_s=240)
        wait_for(lambda: cluster.pids().get("instance-2") not in (None, old_reader), 120, "the upgraded reader")
        if not kills_all:
            cluster.kill("instance-1")
            upgrade.result()
            cluster.wait_all_available(120)
            clients += start_clients()
            ask_process(cluster.data_dir, cluster.writer(), "checkpoint", 60)
        cluster.kill_everything()
        for client in clients:
            client.result()
        cluster.start(timeout_s=120)
        assert set(cluster.query("SELECT k FROM d.t")) >= set(acknowledged)
        cluster.wait_all_available(120)
        cluster.wait_caught_up()
        ((commits, total),) = cluster.query("SELECT COUNT(*), SUM(n) FROM d.t")
        expected = [(400 * 400 - commits, total, sum(range(400 * 400)) - total - commits)]
        for name in ("instance-1", "instance-2"):
            assert cluster.query("SELECT COUNT(*), SUM(v * id), SUM(id) FROM d.large", name) == expected


@needs_programs("git")
def test_the_upgrade_fails_if_the_cluster_starts_from_another_installation(tmp_path, installed_release, working_tree):
    site = tmp_path / "site"
    install(installed_release, site)
    with closing(Cluster(tmp_path, readers=0, code=site)) as cluster:
        cluster.start(timeout_s=120)
        cluster.wait_all_available()
        before = cluster.pids()
        done = run_release(tmp_path, working_tree, ["upgrade", "--data-dir", str(cluster.data_dir)])
        assert done.returncode == 1 and f"don't run this command's release, {__version__}" in done.stderr, done.stderr
        assert f"instance-1 ({PREVIOUS_RELEASE}" in done.stderr and "another installation" in done.stderr
        assert cluster.pids() == before


@needs_programs("git")
@pytest.mark.exhaustive
def test_an_older_release_is_upgraded_only_by_a_stop(tmp_path: Path, refused_release: Path, working_tree: Path) -> None:
    site = tmp_path / "site"
    install(refused_release, site)
    with closing(Cluster(tmp_path, readers=1, config="[manager]\nenabled = true\nport = 0\n", code=site)) as cluster:
        cluster.start(timeout_s=120)
        objects = ReleasedObjects(cluster)
        objects.create()
        before = cluster.pids(), (cluster.data_dir / "cluster.json").read_text()
        install(working_tree, site)
        done = cluster.cli("upgrade")
        assert done.returncode == 1 and UPGRADE_ADVICE in done.stderr, done.stderr
        assert (cluster.pids(), (cluster.data_dir / "cluster.json").read_text()) == before
        objects.check("refused")
        cluster.cli("stop").check_returncode()
        cluster.start(timeout_s=120)
        objects.check_upgraded()


@needs_programs("git")
@pytest.mark.exhaustive
def test_an_older_release_refuses_stored_deltas_and_deletes_nothing(tmp_path: Path, refused_release: Path) -> None:
    totals = "SELECT COUNT(*), SUM(v) FROM d.t"
    with object_store() as store:
        url = store.medium("one").url
        bucket = ["--from", url, "--endpoint", store.endpoint, "--allow-http"]
        config = f'[chunk_store]\nurl = "{url}"\nendpoint = "{store.endpoint}"\nallow_http = true\n'
        with closing(Cluster(tmp_path, readers=0, config=config)) as cluster:
            cluster.start()
            formats = ClusterFormats(cluster.data_dir)
            wait_for(lambda: formats.is_active(Format.STORED_DELTAS), 30, "the format")
            for sql in (
                "CREATE DATABASE d",
                *FILL_LARGE_TABLE.format("t").split(";"),
                totals,
            ):
                cluster.query(sql)
            # Loading the row store would merge the delta.
            wait_for(lambda: cluster.status()["instances"][0]["is_warm"], 60, "the row store")
            cluster.query("UPDATE d.t SET v = 7 WHERE id = 1")
            cluster.query("DELETE FROM d.t WHERE id = 2")
            ask_process(cluster.data_dir, "instance-1", "checkpoint", 60)
            for arguments in (
                ("snapshot", "create", "new"),
                ("snapshot", "export", "new", str(tmp_path / "export")),
                ("clone", str(tmp_path / "clone")),
            ):
                cluster.cli(*arguments).check_returncode()
            cluster.kill_everything()
            file = cluster.data_dir / "instances" / "instance-1" / "materialisation.duckdb"
            with open_read_only(Path(shutil.copy(file, tmp_path)), None) as connection:
                sql = "SELECT sum(estimated_size) FROM duckdb_tables() WHERE table_name LIKE '%_delta_keys'"
                assert connection.execute(sql).fetchall() == [(2,)]

            before = store.names("one")
            check_refusals(tmp_path, refused_release, "has format 7", "has manifest format 5")
            for arguments in (["restore", *bucket, "--to=now", "restored"], ["backup", "verify", *bucket]):
                done = run_release(tmp_path, refused_release, arguments)
                output = done.stdout + done.stderr
                assert done.returncode == 1 and "a newer version" in output and "Traceback" not in output, output
            assert store.names("one") == before

            verified = cluster.cli("backup", "verify", *bucket, "--snapshot=new")
            assert verified.returncode == 0 and f"{400 * 400 - 1 + 400}" in verified.stdout.replace(",", ""), verified
            cluster.cli("restore", *bucket, "--snapshot=new", str(tmp_path / "new" / "data")).check_returncode()
        settings = (tmp_path / "new" / "data" / "restored.toml").read_text()
        with closing(Cluster(tmp_path / "new", readers=0, config=settings)) as restored:
            restored.start()
            assert restored.query("SELECT id, v FROM d.t WHERE id IN (1, 2)") == [(1, 7)]
            assert restored.query(totals) == [(400 * 400 - 1, 7)]


@needs_programs("git")
def test_the_last_release_refuses_shared_runs_and_deletes_nothing(tmp_path: Path, installed_release: Path) -> None:
    with object_store() as store:
        url = store.medium("one").url
        bucket = ["--from", url, "--endpoint", store.endpoint, "--allow-http"]
        config = f'[chunk_store]\nurl = "{url}"\nendpoint = "{store.endpoint}"\nallow_http = true\n'
        with closing(Cluster(tmp_path, readers=0, config=config)) as cluster:
            cluster.start()
            wait_for(lambda: ClusterFormats(cluster.data_dir).is_active(Format.SHARED_RUNS), 30, "the format")
            for sql in ("CREATE DATABASE d", *FILL_LARGE_TABLE.format("t").split(";")):
                cluster.query(sql)
            ask_process(cluster.data_dir, "instance-1", "checkpoint", 60)
            for arguments in (
                ("snapshot", "create", "new"),
                ("snapshot", "export", "new", str(tmp_path / "export")),
                ("clone", str(tmp_path / "clone")),
            ):
                cluster.cli(*arguments).check_returncode()
            cluster.kill_everything()
        checkpoints = CheckpointStore(cluster.data_dir / "volume", "", backend=store.medium("one"), is_local=True)
        assert checkpoints.snapshot("new").runs.files

        before = store.names("one")
        check_refusals(tmp_path, installed_release, Format.SHARED_RUNS, Format.SHARED_RUNS)
        for arguments in (["restore", *bucket, "--to=now", "restored"], ["backup", "verify", *bucket]):
            done = run_release(tmp_path, installed_release, arguments)
            output = done.stdout + done.stderr
            assert done.returncode == 1 and Format.SHARED_RUNS in output and "Traceback" not in output, output
        assert store.names("one") == before


@needs_programs("git")
def test_a_release_collects_nothing_that_this_version_needs(tmp_path: Path, installed_release: Path) -> None:
    store = CheckpointStore(tmp_path / "volume", "c", retention=Retention(3600))
    model = ModelFile(BlockFile(tmp_path / "instance" / "file", None, ChunkFetcher(store), 1 << 30), seed=1)
    with closing(model.file):
        for lsn in (1, 2):
            model.write_page(lsn)
            publish_file(store, model.file.path, lsn, proved=lsn == 1)
        store.add_redo(RedoRange(9, 3, 0), b"redo", previous_us=0)
        model.write_page(7)
        upload_for_eviction(model.file, store)
        before = set((tmp_path / "volume").rglob("*"))
        install(installed_release, tmp_path / "site")
        script = OPEN_STORE + PUBLISH_AND_SCRUB + PRINT_RESULT
        environment = {**os.environ, "PYTHONPATH": str(tmp_path / "site")}
        output = subprocess.check_output([sys.executable, "-c", script], cwd=tmp_path, env=environment, text=True)
        assert output == "[] [(3, True), (2, False), (1, True)]\n"
        assert before <= set((tmp_path / "volume").rglob("*"))

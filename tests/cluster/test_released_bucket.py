"""Test that the buckets that released versions have written can be restored and opened.

`released/<commit>/buckets/` holds the objects of unencrypted or encrypted clusters, their test-only key,
and the query results expected from each state. The snapshot and the earlier moment lie between two checkpoints. The
last commit follows the newest checkpoint, a restart and a schema change.

Releases 0.1 to 0.3 kept no redo in the bucket. `released/<commit>/with_bucket/` holds a stopped cluster's `data` and
its bucket's `objects`: two checkpoints and an older snapshot. The last commits follow the newest checkpoint here too.
The instance's files are deleted and the oldest redo has expired, so the cluster can't start without the bucket. The
key's path in the encrypted cluster's keyring was replaced after the recording.
"""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.cluster.test_bucket_recovery import run_alone
from tests.cluster.test_released_data import PASSWORDS, RELEASED, assert_rows, extract, query_as, replace_ports
from tests.support.cluster import Cluster
from tests.support.exhaustive import mark_variants
from tests.support.manager import ManagerProcess
from tests.support.object_store import ObjectStore, object_store

pytestmark = pytest.mark.cluster

CASES = [
    pytest.param(
        archive,
        state,
        id=f"{archive.parts[-3]}/{archive.name}-{state}",
        marks=pytest.mark.exhaustive if archive.name.startswith("sealed") and state != "last" else (),
    )
    for archive in sorted(RELEASED.glob("*/buckets/*.tar.zst"))
    for state in ("last", "earlier", "snapshot")
]


@pytest.fixture(scope="module")
def store() -> Iterator[ObjectStore]:
    with object_store() as running:
        yield running


def upload(store: ObjectStore, path: str, directory: Path) -> None:
    for file in filter(Path.is_file, directory.rglob("*")):
        store.overwrite(path, str(file.relative_to(directory)), file.read_bytes())


@pytest.mark.parametrize(("archive", "state"), CASES)
def test_released_bucket_is_restored(store: ObjectStore, tmp_path: Path, archive: Path, state: str) -> None:
    name = archive.name.partition(".")[0]
    seen = json.loads(archive.with_name(f"{name}.json").read_text())
    path = f"{archive.parts[-3]}-{name}-{state}"
    extract(archive, tmp_path / "objects")
    upload(store, path, tmp_path / "objects")
    key = Path(shutil.copy(archive.with_name("local.key"), tmp_path))
    key.chmod(0o600)

    source = ["--from", store.medium(path).url, "--endpoint", store.endpoint, "--allow-http"]
    target = {"last": "--to=now", "earlier": f"--to={seen['earlier']['time']}", "snapshot": "--snapshot=first"}[state]
    done = run_alone(tmp_path, "restore", *source, "--source-key", f"local:{key}", target, "restored/data")
    assert done.returncode == 0, done.stderr

    settings = (tmp_path / "restored" / "data" / "restored.toml").read_text()
    with closing(Cluster(tmp_path / "restored", readers=0, config=settings)) as restored:
        restored.start()
        assert_rows(restored, seen[state]["rows"], "cluster")
        assert query_as(restored, "admin", "SELECT @@max_connections") == ((77,),)
        assert restored.cli("key", "admin-password").stdout.strip() == PASSWORDS["admin"]
        if state == "last":
            users = ManagerProcess(tmp_path / "restored").attach().client("iam").list_users()["Users"]
            assert "ann" in [user["UserName"] for user in users]
        restored.assert_clean_logs()


def replace_bucket(state_file: Path, store: ObjectStore, path: str) -> None:
    state = json.loads(state_file.read_text())
    state["medium"].update(url=store.medium(path).url, endpoint=store.endpoint)
    state_file.write_text(json.dumps(state))


@pytest.mark.parametrize("commit", mark_variants(["c8aa619", "c48d5da", "0cb672b"], default=["c48d5da"]))
def test_released_cluster_opens_with_its_bucket(store: ObjectStore, tmp_path: Path, commit: str) -> None:
    (archive,) = (RELEASED / commit / "with_bucket").glob("*.tar.zst")
    name = archive.name.partition(".")[0]
    seen = json.loads(archive.with_name(f"{name}.json").read_text())
    extract(archive, tmp_path)
    upload(store, commit, tmp_path / "objects")
    replace_ports(tmp_path / "data" / "cluster.json")
    replace_bucket(tmp_path / "data" / "cluster.json", store, commit)
    config, keys = "", []
    if name == "sealed":
        key = Path(shutil.copy(archive.with_name("local.key"), tmp_path))
        key.chmod(0o600)
        config, keys = f'[encryption]\nenabled = true\nkey = "local:{key}"\n', ["--source-key", f"local:{key}"]

    with closing(Cluster(tmp_path, readers=0, config=config)) as cluster:
        cluster.start()
        assert_rows(cluster, seen["last"]["rows"], "cluster")
        assert f"restored the checkpoint at LSN {seen['checkpoint_lsn']}\n" in cluster.logs()
        done = cluster.cli("snapshot", "restore", "first", str(tmp_path / "restored" / "data"), *keys)
        assert done.returncode == 0, done.stderr
        assert cluster.stop() == 0
        cluster.assert_clean_logs()

    with closing(Cluster(tmp_path / "restored", readers=0, config=config)) as restored:
        restored.start()
        assert_rows(restored, seen["snapshot"]["rows"], "cluster")
        restored.assert_clean_logs()

"""Test that what each release really writes converts: its data, its snapshot and its export, also in a bucket.

Each release is built from the repository's history, so only ``--exhaustive`` runs these tests.
"""

from __future__ import annotations

import shutil
from contextlib import chdir, closing
from pathlib import Path

import pytest

from tests.cluster.test_released_bucket import store  # noqa: F401
from tests.cluster.test_released_conversion import CONFIG, convert_with_kills, run_cli
from tests.cluster.test_released_data import PASSWORDS, assert_rows, query_as, summarize_rows
from tests.support.cluster import ROOT, Cluster, create_encryption_config, wait_for
from tests.support.installation import LAST_RELEASE, REFUSED_RELEASE, prepare_release

pytestmark = [pytest.mark.cluster, pytest.mark.exhaustive]

RELEASES = {
    "0.1": "c8aa619ba616800956aeddae5ffef414da817117",
    "0.2": "c48d5da73bcdfa2c28ca77dd240784c89616787e",
    "0.3": "0cb672b782e65af7f9a6869894b3d850ed5d55e1",
    "0.4": "1cd772db4e60215ad99f83f1721cc64e88c7be7c",
    "0.5": REFUSED_RELEASE,
    "0.6": LAST_RELEASE,
}
BEFORE_SNAPSHOT = (
    "CREATE DATABASE shop",
    "CREATE TABLE shop.orders (id INT PRIMARY KEY, code VARCHAR(20) UNIQUE, total DECIMAL(9, 2), KEY (total))",
    "CREATE TABLE shop.log (note TEXT, day DATE)",
    "INSERT INTO shop.orders VALUES " + ", ".join(f"({n}, 'Cöde {n}', {n}.25)" for n in range(2000)),
    "INSERT INTO shop.log VALUES ('same', '2020-01-02'), ('same', '2020-01-02'), (NULL, NULL)",
    "ALTER TABLE shop.orders ADD note VARCHAR(9) DEFAULT 'added'",
)
#: Early releases logged such schema changes as statements that copy the rows.
AFTER_SNAPSHOT = (
    "ALTER TABLE shop.orders MODIFY total DECIMAL(12, 3)",
    "UPDATE shop.orders SET total = total + 1 WHERE id % 3 = 0",
    "DELETE FROM shop.orders WHERE id % 7 = 0",
    "CREATE TABLE shop.late SELECT id, code FROM shop.orders WHERE id < 100",
    "ALTER TABLE shop.late ADD PRIMARY KEY (code)",
)


@pytest.mark.parametrize("medium", ["zones", "bucket"])
@pytest.mark.parametrize("encryption", ["plain", "encrypted"])
@pytest.mark.parametrize("release", RELEASES)
def test_a_release_converts(store, tmp_path: Path, release: str, encryption: str, medium: str) -> None:  # noqa: F811
    key_config = create_encryption_config(tmp_path) if encryption == "encrypted" else ""
    keys = ["--source-key", f"local:{tmp_path / 'cluster.key'}"] if key_config else []
    config = key_config + CONFIG
    if medium == "bucket":
        url = store.medium(f"{release}-{encryption}").url
        config += f'[chunk_store]\nurl = "{url}"\nendpoint = "{store.endpoint}"\nallow_http = true\n'

    site = shutil.copytree(prepare_release(RELEASES[release]), tmp_path / "site")
    shutil.copy(ROOT / "tests/support/missing_system_calls.py", site / "sitecustomize.py")
    # The processes of release 0.1 would import this checkout from the current directory.
    with chdir(tmp_path), closing(Cluster(tmp_path, readers=0, config=config, code=site)) as old:
        old.environment = {"AURORA_MYSQL_ADMIN_PASSWORD": PASSWORDS["admin"]}
        old.start()
        query_as(old, "admin", *BEFORE_SNAPSHOT)
        wait_for(lambda: "checkpoint at LSN" in old.logs(), 60, "a checkpoint")
        in_snapshot = {name: summarize_rows(old, name) for name in ("shop.orders", "shop.log")}
        run_cli(old, "snapshot", "create", "first")
        run_cli(old, "snapshot", "export", "first", tmp_path / "export")
        query_as(old, "admin", *AFTER_SNAPSHOT)
        last = {name: summarize_rows(old, name) for name in (*in_snapshot, "shop.late")}
        old.kill_everything()

    with closing(Cluster(tmp_path, readers=0, config=config)) as cluster:
        convert_with_kills(cluster, last)
        run_cli(cluster, "snapshot", "restore", "first", tmp_path / "from-snapshot" / "data", *keys)
        run_cli(cluster, "snapshot", "restore", "--from", tmp_path / "export", tmp_path / "from-export" / "data", *keys)
    with closing(Cluster(tmp_path / "from-snapshot", readers=0, config=key_config)) as restored:
        restored.start()
        assert_rows(restored, in_snapshot, "cluster")
    with closing(Cluster(tmp_path / "from-export", readers=0, config=key_config + CONFIG)) as restored:
        convert_with_kills(restored, in_snapshot)

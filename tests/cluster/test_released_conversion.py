"""Test that the data of each release converts to checkpoints of runs, although kills interrupt the conversion."""

from __future__ import annotations

import json
import shutil
from contextlib import closing
from pathlib import Path

import pytest

from aurora_mysql.util.formats import ClusterFormats, Format
from tests.cluster.test_bucket_recovery import run_alone
from tests.cluster.test_released_bucket import replace_bucket, store, upload  # noqa: F401
from tests.cluster.test_released_data import (
    RELEASED,
    assert_rows,
    definition,
    extract,
    normalize_definition,
    query_as,
    replace_ports,
    unpack,
)
from tests.support.cluster import Cluster, wait_for
from tests.support.exhaustive import mark_variants

pytestmark = pytest.mark.cluster

CONFIG = "[volume]\ncheckpoint_interval_s = 1.0\n"


def list_archives(pattern: str, *default: str) -> list:
    names = [str(path.relative_to(RELEASED)) for path in sorted(RELEASED.glob(pattern))]
    return mark_variants(names, default=default)


def copy_key(archive: Path, directory: Path) -> tuple[str, list[str]]:
    """Return the settings and the options of a restore for an archive."""
    if not archive.name.startswith("sealed"):
        return "", []
    key = Path(shutil.copy(archive.with_name("local.key"), directory))
    key.chmod(0o600)
    return f'[encryption]\nenabled = true\nkey = "local:{key}"\n', ["--source-key", f"local:{key}"]


def convert_with_kills(cluster: Cluster, rows: dict) -> None:
    """Kill the cluster while it loads and compares its tables, and during its upload. Then leave it only the runs."""

    def commit_until(text: str) -> None:
        def is_logged() -> bool:
            query_as(cluster, "admin", "CREATE DATABASE conversion", "DROP DATABASE conversion")
            return text in cluster.logs()

        wait_for(is_logged, 90, text, every_s=0.1)

    cluster.start()
    wait_for(lambda: ClusterFormats(cluster.data_dir).is_active(Format.RUN_CHECKPOINTS), 60, "the format")
    for text in ("storing the first checkpoint of runs", "the checkpoints are runs from now on"):
        cluster.kill_everything()
        cluster.start()
        assert_rows(cluster, rows, "cluster")
        commit_until(text)
    cluster.kill_everything()
    shutil.rmtree(cluster.data_dir / "instances")
    cluster.start()
    assert_rows(cluster, rows, "cluster")
    assert "whose runs are fetched later" in cluster.logs()
    cluster.assert_clean_logs()


def run_cli(cluster: Cluster, *arguments: object) -> None:
    done = cluster.cli(*map(str, arguments))
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("name", list_archives("*/*.tar.zst", "7834b06/plain.tar.zst"))
def test_released_data_converts_and_keeps_its_snapshots(tmp_path: Path, name: str) -> None:
    archive = RELEASED / name
    (folder, seen), (config, keys) = unpack(archive, tmp_path), copy_key(archive, tmp_path)
    with closing(Cluster(tmp_path / folder, readers=1, config=config + CONFIG)) as cluster:
        convert_with_kills(cluster, seen["rows"])
        assert_rows(cluster, seen["rows"], "reader")
        for what, text in seen["text"].items():
            assert definition(cluster, what) == normalize_definition(text), what
        run_cli(cluster, "snapshot", "create", "converted", "--config", tmp_path / folder / "cluster.toml")
        for snapshot in ("first", "converted"):
            run_cli(cluster, "snapshot", "export", snapshot, tmp_path / f"export-{snapshot}")
            target = tmp_path / snapshot / "data"
            run_cli(cluster, "snapshot", "restore", "--from", tmp_path / f"export-{snapshot}", target, *keys)
    with closing(Cluster(tmp_path / "converted", readers=0, config=config)) as restored:
        restored.start()
        assert_rows(restored, seen["rows"], "cluster")
    with closing(Cluster(tmp_path / "first", readers=0, config=config)) as restored:
        restored.start()
        assert query_as(restored, "admin", "SELECT COUNT(*) > 0 FROM shop.orders") == ((1,),)
        restored.assert_clean_logs()


@pytest.mark.parametrize("name", list_archives("*/with_bucket/*.tar.zst"))
def test_released_cluster_converts_in_its_bucket(store, tmp_path: Path, name: str) -> None:  # noqa: F811
    archive, path = RELEASED / name, f"converted-{name.partition('/')[0]}"
    seen = json.loads(archive.with_suffix("").with_suffix(".json").read_text())
    extract(archive, tmp_path)
    upload(store, path, tmp_path / "objects")
    replace_ports(tmp_path / "data" / "cluster.json")
    replace_bucket(tmp_path / "data" / "cluster.json", store, path)
    config, keys = copy_key(archive, tmp_path)
    with closing(Cluster(tmp_path, readers=0, config=config + CONFIG)) as cluster:
        convert_with_kills(cluster, seen["last"]["rows"])
        run_cli(cluster, "snapshot", "restore", "first", tmp_path / "restored" / "data", *keys)
    with closing(Cluster(tmp_path / "restored", readers=0, config=config)) as restored:
        restored.start()
        assert_rows(restored, seen["snapshot"]["rows"], "cluster")


@pytest.mark.parametrize("name", list_archives("*/buckets/*.tar.zst"))
def test_a_cluster_from_a_released_bucket_converts(store, tmp_path: Path, name: str) -> None:  # noqa: F811
    archive, path = RELEASED / name, name.replace("/", "-")
    seen = json.loads(archive.with_suffix("").with_suffix(".json").read_text())
    extract(archive, tmp_path / "objects")
    upload(store, path, tmp_path / "objects")
    _, keys = copy_key(archive.with_name("sealed"), tmp_path)
    source = ["--from", store.medium(path).url, "--endpoint", store.endpoint, "--allow-http"]
    done = run_alone(tmp_path, "restore", *source, *keys, "--to=now", "restored/data")
    assert done.returncode == 0, done.stderr
    settings = (tmp_path / "restored" / "data" / "restored.toml").read_text()
    settings = settings.replace("checkpoint_interval_s = 300.0\n", "")
    config = settings.replace("[volume]\n", CONFIG) if "[volume]" in settings else f"{settings}\n{CONFIG}"
    with closing(Cluster(tmp_path / "restored", readers=0, config=config)) as cluster:
        convert_with_kills(cluster, seen["last"]["rows"])

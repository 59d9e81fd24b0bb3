"""Get the commits back that an instance and a storage copy have set aside after an old disk image."""

from __future__ import annotations

import shutil
from contextlib import closing

import pytest

from tests.faults.test_disk_images import insert, list_losses
from tests.support.chaos.chain import create_table, read_chain
from tests.support.cluster import Cluster, ask_process, create_encryption_config, wait_for
from tests.support.seaweedfs import WEED, run_seaweedfs

pytestmark = [pytest.mark.cluster, pytest.mark.fault]


def put_back(images):
    for path, image in images.items():
        shutil.rmtree(path)
        image.rename(path)


@pytest.fixture(params=["encrypted", pytest.param("bucket", marks=pytest.mark.exhaustive)])
def config(request, tmp_path):
    if request.param == "encrypted":
        yield create_encryption_config(tmp_path)
        return
    if WEED is None:
        pytest.skip("not installed: seaweedfs")
    with run_seaweedfs(tmp_path / "seaweedfs") as server:
        yield server.format_config("images")


def test_the_discarded_commits_of_a_copy_and_of_an_instance_become_snapshots(tmp_path, config):
    with closing(Cluster(tmp_path / "cluster", readers=0, config=config)) as cluster:
        cluster.start()
        with cluster.connect(autocommit=True) as session:
            create_table(session)
        insert(cluster, 1, [1])
        ask_process(cluster.data_dir, "instance-1", "checkpoint", 60)
        insert(cluster, 2, [2])
        cluster.stop()
        copies = cluster.data_dir.glob("volume/az-[ab]/copy-*")
        images = {path: shutil.copytree(path, tmp_path / path.name) for path in copies}
        cluster.start()
        insert(cluster, 3, range(100, 110))
        last_lsn = cluster.status()["volume"]["vdl"]
        cluster.stop()
        put_back(images)
        # The two current copies return only after the others have begun another history.
        zone = cluster.data_dir / "volume/az-c"
        current = {path: path.rename(tmp_path / path.name) for path in list(zone.glob("copy-*"))}
        cluster.start()
        assert "warning: the commits from LSN" in cluster.output
        insert(cluster, 3, range(3, 20))
        cluster.stop()
        for path in current:
            path.mkdir(exist_ok=True)
        put_back(current)
        cluster.start()
        wait_for(lambda: len(list_losses(cluster)) == 3, 30, "the reports of the instance and both copies")
        assert all("snapshot create --from-discarded" in text for text in list_losses(cluster))

        for name, pattern in (("redo", "volume/az-c/copy-5"), ("file", "instances/instance-1")):
            (kept,) = cluster.data_dir.glob(f"{pattern}/discarded-*")
            before = {path: path.read_bytes() for path in kept.iterdir()}
            created = cluster.cli("snapshot", "create", name, "--from-discarded", str(kept))
            assert f"snapshot {name}: LSN {last_lsn}, last commit" in created.stdout, created.stderr
            assert {path: path.read_bytes() for path in kept.iterdir()} == before
            with closing(Cluster(tmp_path / name, readers=0)) as restored:
                assert cluster.cli("snapshot", "restore", name, str(restored.data_dir)).returncode == 0
                restored.start()
                with restored.connect(autocommit=True) as session:
                    assert read_chain(session) == (1, 2, *range(100, 110))

        with (kept / "materialisation.duckdb").open("r+b") as file:
            file.write(bytes(file.seek(0, 2) - file.seek(1 << 16)))
        (kept / "hydrating").touch()
        assert "it has holes" in cluster.cli("snapshot", "create", "holes", "--from-discarded", str(kept)).stderr
        assert "holes" not in cluster.cli("snapshot", "list").stdout

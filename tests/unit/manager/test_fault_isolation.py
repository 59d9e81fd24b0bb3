"""Test that a lost state, a bad key file or one broken cluster costs the manager nothing else."""

from __future__ import annotations

import asyncio
import os

import pytest

from aurora_mysql.errors import KeyUnavailableError
from aurora_mysql.manager.core.clusters import CLUSTERS
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.settings_publisher import SettingsPublisher
from aurora_mysql.manager.services.backups.records import DELETED_SNAPSHOTS, get_snapshots_dir
from aurora_mysql.manager.services.backups.snapshot_replicas import SnapshotReplicas
from aurora_mysql.manager.services.rds.keys import resolve_key
from tests.support.local_manager import create_manager


def test_only_deleted_snapshots_lose_their_files(tmp_path):
    async def run():
        manager = await create_manager(tmp_path, [])
        for name in ("snapshot-deleted", "snapshot-unknown"):
            (get_snapshots_dir(manager) / name).mkdir(parents=True)
        async with manager.store.change() as document:
            document[DELETED_SNAPSHOTS]["snapshot-deleted"] = True
        await SnapshotReplicas(manager).remove_deleted()
        return [path.name for path in get_snapshots_dir(manager).iterdir()]

    assert asyncio.run(run()) == ["snapshot-unknown"]


def test_a_key_must_be_a_small_regular_file(tmp_path):
    manager = asyncio.run(create_manager(tmp_path, []))
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "large").write_bytes(bytes(2000))
    for name in ("pipe", "large", "missing"):
        with pytest.raises(ApiError, match="KmsKeyId must be"):
            resolve_key(manager, f"local:{tmp_path / name}")


def test_changes_do_not_wait_again_for_a_cluster_whose_settings_failed(tmp_path):
    attempts = []

    async def publish(identifier):
        attempts.append(identifier)
        if identifier == "broken":
            raise KeyUnavailableError("timeout")

    async def run():
        manager = await create_manager(tmp_path, [])
        async with manager.store.change() as document:
            for name in ("broken", "fine"):
                document[CLUSTERS][name] = {"is_home": False, "attributes": {"DbClusterResourceId": name}}
        publisher = SettingsPublisher(manager)
        publisher.publish = publish
        for retry in (False, False, True):
            await publisher.publish_all(retry=retry)

    asyncio.run(run())
    assert attempts == ["broken", "fine", "fine", "broken", "fine"]


def test_a_principal_is_inactive_once_its_key_is_disabled(tmp_path):
    async def run():
        manager = await create_manager(tmp_path, [])
        (key_id,) = manager.document["iam"]["keys"]
        principal, _ = manager.identities.find_credentials(key_id, "", 0)
        assert manager.identities.is_active(principal)
        async with manager.store.change() as document:
            document["iam"]["keys"][key_id]["status"] = "Inactive"
        assert not manager.identities.is_active(principal)

    asyncio.run(run())

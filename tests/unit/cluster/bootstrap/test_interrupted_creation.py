"""Interrupt the first peer's creation of a cluster at each of its syncs, and start it again."""

from __future__ import annotations

import asyncio
import itertools
import os
from collections.abc import Iterator
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path

import pytest

from aurora_mysql.cluster.bootstrap import peer
from aurora_mysql.cluster.bootstrap.server import WaitingServer
from aurora_mysql.cluster.bootstrap.unfinished import UnfinishedAttempt
from aurora_mysql.cluster.commands import start
from aurora_mysql.cluster.fleet.join import NodeOptions
from aurora_mysql.cluster.fleet.token_source import TokenSource
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.config_file import load_config
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.instance_list import free_port
from aurora_mysql.errors import ConfigError
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.storage.remote.locator import get_locator
from tests.support.object_store import BUCKET, object_store

PEERS = ("127.0.33.1", "127.0.33.2", "127.0.33.3")


class Crash(BaseException):
    """No handler of the product catches this, as none would run after a power cut."""


@pytest.fixture
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ClusterConfig]:
    monkeypatch.setattr(peer, "_ROUND_INTERVAL_S", 0.001)
    monkeypatch.setattr(start, "_start_logging", lambda *_: None)
    (tmp_path / "secret").write_text("s" * 32)
    with object_store() as store:
        settings = {"peers": ",".join(PEERS), "secret_file": str(tmp_path / "secret"), "etcd": "http://127.0.0.1:1"}
        settings |= {"host": PEERS[0], "port": 0, "reader_port": 0, "machine_port": free_port(PEERS[0])}
        settings |= {"chunk_store_url": f"s3://{BUCKET}/x", "chunk_store_endpoint": store.endpoint}
        yield load_config(None, {**settings, "chunk_store_allow_http": True})


async def prepare_first_peer(config: ClusterConfig) -> None:
    """Do what `start` does before it runs the supervisor, beside two empty peers."""
    get_locator.cache_clear()
    async with AsyncExitStack() as stack, asyncio.timeout(60):
        for address in PEERS[1:]:
            await stack.enter_async_context(WaitingServer(replace(config, host=address), PEERS, address, "empty"))
        meeting = start._meet_peers(config, NodeOptions(PEERS[0]), TokenSource(), asyncio.Event(), may_create=True)
        async with meeting as (own, cluster_id):
            await start._prepare(config, None, start.create_volume, print, own, TokenSource(), cluster_id=cluster_id)


def test_every_interrupted_creation_ends_with_the_cluster_that_owns_the_bucket(config, tmp_path, monkeypatch) -> None:
    real_fsync = os.fsync
    for crash_at in itertools.count():
        attempt = replace(config, data_dir=tmp_path / f"{crash_at}", chunk_store_url=f"s3://{BUCKET}/{crash_at}")
        syncs = itertools.count()

        def fsync(descriptor: int, syncs=syncs, crash_at=crash_at) -> None:
            if next(syncs) >= crash_at:
                raise Crash
            real_fsync(descriptor)

        with monkeypatch.context() as patch:
            patch.setattr(os, "fsync", fsync)
            try:
                asyncio.run(prepare_first_peer(attempt))
                break
            except Crash:
                pass
        asyncio.run(prepare_first_peer(attempt))
        directory = DataDir(attempt.data_dir)
        state = directory.load(attempt)
        assert attempt.medium.open_bucket().read_owner() == state.cluster_id
        assert [spec.id for spec in state.members] == ["machine-1-1"]
        assert NodeDirectory(directory.root).own_machine.address == PEERS[0]
        assert directory.password(None) and not UnfinishedAttempt(directory).read_cluster_id()
    assert crash_at > 20


def test_a_directory_that_has_only_lost_its_cluster_json_is_not_deleted(config, tmp_path) -> None:
    config = replace(config, data_dir=tmp_path / "data")
    asyncio.run(prepare_first_peer(config))
    DataDir(config.data_dir).state_path.unlink()
    before = sorted(config.data_dir.rglob("*"))
    with pytest.raises(ConfigError, match="is not empty"):
        asyncio.run(prepare_first_peer(config))
    assert sorted(config.data_dir.rglob("*")) == before

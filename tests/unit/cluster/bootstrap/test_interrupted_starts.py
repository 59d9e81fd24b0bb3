"""Interrupt the first peer's creation of a cluster, and another peer's join, at each sync, and start again."""

from __future__ import annotations

import asyncio
import itertools
import os
from collections.abc import Coroutine, Iterator
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path
from unittest import mock

import pytest

from aurora_mysql.cluster.bootstrap import peer
from aurora_mysql.cluster.bootstrap.server import WaitingServer
from aurora_mysql.cluster.bootstrap.unfinished import UnfinishedAttempt
from aurora_mysql.cluster.commands import start, start_preparation
from aurora_mysql.cluster.fleet import join
from aurora_mysql.cluster.fleet.join import NodeOptions
from aurora_mysql.cluster.fleet.token_source import TokenSource
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.config_file import load_config
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.instance_list import free_port
from aurora_mysql.cluster.state.manager_dir import ManagerDir
from aurora_mysql.errors import ConfigError
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.remote.locator import get_locator
from tests.support.object_store import BUCKET, object_store

PEERS = ("127.0.33.1", "127.0.33.2", "127.0.33.3")


class Crash(BaseException):
    """No handler of the product catches this, as none would run after a power cut."""


@pytest.fixture
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ClusterConfig]:
    monkeypatch.setattr(peer, "_ROUND_INTERVAL_S", 0.001)
    monkeypatch.setattr(start_preparation, "_start_logging", lambda *_: None)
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
        async with meeting as (own, cluster_id, _):
            await start.prepare_directory(
                config, None, start.create_volume, print, own, TokenSource(), cluster_id=cluster_id
            )


def has_crashed(crash_at: int, work: Coroutine) -> bool:
    """Run `work`, and let it crash at the sync with that number, if it has so many."""
    real_fsync = os.fsync
    syncs = itertools.count()

    def fsync(descriptor: int) -> None:
        if next(syncs) >= crash_at:
            raise Crash
        real_fsync(descriptor)

    with mock.patch.object(os, "fsync", fsync):
        try:
            asyncio.run(work)
        except Crash:
            return True
    return False


def test_every_interrupted_creation_ends_with_the_cluster_that_owns_the_bucket(config, tmp_path) -> None:
    for crash_at in itertools.count():
        attempt = replace(config, data_dir=tmp_path / f"{crash_at}", chunk_store_url=f"s3://{BUCKET}/{crash_at}")
        if not has_crashed(crash_at, prepare_first_peer(attempt)):
            break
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


@pytest.fixture
def founder(config, tmp_path) -> DataDir:
    asyncio.run(prepare_first_peer(replace(config, data_dir=tmp_path / "founder")))
    for name in ("server.pem", "login-key.pem"):
        (tmp_path / "founder" / name).write_text(name)
    return DataDir(tmp_path / "founder")


async def join_second_peer(config: ClusterConfig, founder: DataDir, generation: int = 0) -> None:
    """Run the second peer's start against a client that answers for a running founder."""
    node_dir = NodeDirectory(founder.root)
    state = founder.load()

    async def admit(_: str, request):
        machine, certificate = join.enroll_machine(node_dir, state, request)
        roster = replace(node_dir.roster.with_machine(machine), version=(generation, 0, 1))
        return join.build_join_response(founder, state, roster, machine.name, certificate)

    answers = {PEERS[0]: {"phase": "member", "cluster_id": state.cluster_id, "has_writer": True}}
    client = mock.Mock(fetch_states=mock.AsyncMock(return_value=answers), join=admit)
    with mock.patch.object(peer, "PeerClient", return_value=client):
        async with start._meet_peers(config, NodeOptions(PEERS[1]), TokenSource(), asyncio.Event(), may_create=True):
            NodeDirectory(config.data_dir).check_member()


def test_every_interrupted_join_is_repeated(config, founder, tmp_path) -> None:
    for crash_at in itertools.count():
        attempt = replace(config, data_dir=tmp_path / f"{crash_at}")
        if not has_crashed(crash_at, join_second_peer(attempt, founder)):
            break
        asyncio.run(join_second_peer(attempt, founder))
        assert DataDir(attempt.data_dir).load(attempt).cluster_id == founder.load().cluster_id
        assert (attempt.data_dir / "server.pem").read_text() == "server.pem"
    assert crash_at > 20


def test_a_join_does_not_replace_another_managers_state(config, founder, tmp_path) -> None:
    config = replace(config, data_dir=tmp_path / "second")
    path = ManagerDir(DataDir(config.data_dir)).state_path
    path.parent.mkdir(parents=True)
    path.write_text("{}")
    with pytest.raises(ConfigError, match="another manager's state"):
        asyncio.run(join_second_peer(config, founder))


def test_an_expired_machine_does_not_bring_its_files_into_a_promoted_region(config, founder, tmp_path) -> None:
    config = replace(config, data_dir=tmp_path / "second")
    asyncio.run(join_second_peer(config, founder))
    node_dir = NodeDirectory(config.data_dir)
    node_dir.mark_removed(has_expired=True)
    asyncio.run(join_second_peer(config, founder))
    node_dir.mark_removed(has_expired=True)
    with pytest.raises(ConfigError, match="use an empty data directory"):
        asyncio.run(join_second_peer(config, founder, generation=1))
    assert node_dir.roster.version[0] == 0 and not node_dir.has_expired


def test_a_member_starts_although_its_secret_has_become_unusable(config, founder) -> None:
    Path(config.secret_file).write_text("short")
    before = founder.load().cluster_id
    asyncio.run(join_second_peer(replace(config, data_dir=founder.root), founder))
    assert founder.load().cluster_id == before
    with pytest.raises(ConfigError, match="fewer than 32"):
        asyncio.run(join_second_peer(replace(config, data_dir=founder.root.with_name("empty")), founder))


def test_a_machine_that_could_not_start_with_its_chunk_store_is_not_admitted(config, founder) -> None:
    def enroll(joining: ClusterConfig, medium: ChunkBackend = config.medium, zone: str = "az-b") -> str:
        request = join.build_request(joining, NodeOptions(PEERS[1], zone=zone), join.certificates.new_key())
        return join.enroll_machine(NodeDirectory(founder.root), replace(founder.load(), medium=medium), request)[0].name

    with pytest.raises(ConfigError, match=rf'set \[chunk_store\] url = "s3://{BUCKET}/x" on the joining machine'):
        enroll(replace(config, chunk_store_url=f"s3://{BUCKET}/old"))
    with pytest.raises(ConfigError, match=r'set \[chunk_store\] region = "" on'):
        enroll(replace(config, chunk_store_region="other"))
    with pytest.raises(ConfigError, match=r"remove \[chunk_store\]"):
        enroll(config, ChunkBackend())
    assert enroll(config) == enroll(replace(config, chunk_store_conditional_writes=False)) == "machine-2"
    assert enroll(ClusterConfig(name=config.name)) == "machine-2"
    assert enroll(config, ChunkBackend(), zone="az-a") == "machine-2", "a machine without a zone starts with any url"

"""A reader leaves the shared endpoints while it is cold, apart from those that no warm instance serves."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

from aurora_mysql.cluster.instance.client_access import ClientAccess
from aurora_mysql.cluster.state.config import ClusterConfig, InstanceSpec
from replicas import warm_up
from replicas.peer import Peer
from tests.support.engine_world import until

OWN, READER, SHARED, PRIVATE = range(1, 5)


def test_a_cold_reader_serves_only_where_it_has_no_warm_peer(monkeypatch):
    monkeypatch.setattr(warm_up, "_WITHDRAW_AFTER_S", 0)
    ports, engine = set(), Mock(is_writer=False, visible_lsn=1)
    warming = engine.row_store.warming
    instance = Mock(engine=engine, config=ClusterConfig(), accepts_clients=False, is_writer=False)
    instance.spec = InstanceSpec("a", port=OWN)
    instance.state, instance.receiver.first_writer_vdl = Mock(reader_port=READER), 1
    instance.server = SimpleNamespace(
        add_listener=AsyncMock(side_effect=lambda _, port, **__: ports.add(port)),
        remove_listener=AsyncMock(side_effect=lambda _, port: ports.discard(port)),
    )
    instance.warm_up = warm_up.WarmUp(engine, "", 0.001)
    instance.warm_up.peers = [Peer("b", 0)]
    members = {SHARED: ["a", "b"], PRIVATE: ["a"]}
    endpoints = {port: {"host": "", "port": port, "type": "ANY", "static": names} for port, names in members.items()}
    instance.managed.watch = lambda _, apply: apply(endpoints)

    async def main():
        access = ClientAccess(instance, asyncio.Lock(), asyncio.Event())
        access.custom_endpoints.follow_settings()
        running = asyncio.create_task(access.run())
        for is_warm in (False, True, False, True):
            warming.is_warm, warming.is_filling = is_warm, not is_warm
            await until(lambda: instance.accepts_clients == warming.is_warm != instance.warm_up.is_overdue)
            await access.assign(cluster=False, reader=instance.accepts_clients)
            assert ports == ({OWN, READER, SHARED, PRIVATE} if is_warm else {OWN, PRIVATE})
        running.cancel()

    asyncio.run(main())

"""Test the declarations of the control methods: their names on the wire, and that each has a handler."""

from __future__ import annotations

import asyncio
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from aurora_mysql.cluster.fleet.fleet_rpc import GatewayRpc, PeerRpc, RegionRpc
from aurora_mysql.cluster.fleet.gateway import Gateway
from aurora_mysql.cluster.fleet.handlers import FleetRequests
from aurora_mysql.cluster.instance.instance import Instance
from aurora_mysql.cluster.process.instance_rpc import InstanceRpc, PauseRpc, RouterRpc, SettingsRpc, WriterRpc
from aurora_mysql.cluster.process.methods import Request, list_methods
from aurora_mysql.cluster.process.rpc import ControlError, Handlers
from aurora_mysql.cluster.process.supervisor_rpc import AutoPauseRpc, MachinesRpc, SupervisorRpc
from aurora_mysql.cluster.router import service
from aurora_mysql.cluster.state.config import ClusterConfig, InstanceSpec
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.supervisor.handlers import Requests
from aurora_mysql.cluster.supervisor.supervisor import Supervisor

#: Processes of other releases send these methods and parameters. A name may be added, but never changed or removed.
WIRE_NAMES = {
    SettingsRpc: "reload_settings()",
    PauseRpc: "report_activity() lend_listeners()",
    RouterRpc: "status() retire()",
    GatewayRpc: "route() retire()",
    InstanceRpc: """hello(heartbeat_port,follows_upgrade,peers) status() measure() volume_status() pending_parameters()
        assign() promote(min_epoch) demote() carry_sessions() stop() refuse_writes(reason) checkpoint(needs_proof)
        collect(below_lsn,data_bytes) describe_regions(status,link_port) take_primary_role() hand_over(region)
        cancel_postgresql(key) run_sql(sql,params,max_rows,database,account,variables)""",
    WriterRpc: """backtrack(to,id,kept_user) backtrack_state() copy_replace(copy,path,az) copy_cancel()
        reset_administrator() set_password(user,password)
        upgrade_engine(major_version) log_position(with_counters)
        pause_events(duration_s,wait_s) assigned_globals() raise_counters(counters)""",
    AutoPauseRpc: "delay_pause(duration_s)",
    SupervisorRpc: """status(is_routine) volume() measure(local) load(selection,local) routes(pid,applied)
        failover(target)
        claim_bucket(backend,local) instance_add(id,host,port,tier) instance_remove(id,only_reader) instance_reboot(id)
        instance_modify(id,tier) reader_add() reader_remove(id)
        run_sql(sql,instance,params,max_rows,database,account,variables) upgrade(prefix) upgrade_plan() renew(name)
        found(address,name,zone,region) is_ready()
        api_clusters(resource_id) observe_clusters(resource_ids) instance_status(id) link_port()""",
    MachinesRpc: """machines() invite(valid_s) revoke(digest) machine_remove(name) regions() region_switch(region)
        region_promote(force) region_remove(region) ask_region(region,text) cluster_parts()""",
    PeerRpc: """report(version,revision) checkpoint(needs_proof) take_over(instance,after) keep_password(text)
        join(request) answer_peer(signed) admit_peer(request) list_api_clusters(address) list_cluster_parts()
        exchange_regions(regions) switch_region(region,is_forwarded)""",
    RegionRpc: "exchange(regions) switch(region,is_forwarded) admit(request) ask_manager(text)",
}


@pytest.mark.parametrize("protocol", WIRE_NAMES, ids=lambda protocol: protocol.__name__)
def test_names_on_the_wire_are_unchanged(protocol: type) -> None:
    declared = [f"{one.name}({','.join(one._signature.kwonlyargs)})" for one in list_methods(protocol)]
    assert declared == WIRE_NAMES[protocol].split()


def test_every_method_has_a_handler(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    config, directory = ClusterConfig(), DataDir(tmp_path)
    state = directory.initialise(config)
    state.members = [InstanceSpec("one")]
    directory.save(state)
    for name in ("Router", "build_server_options"):
        monkeypatch.setattr(service, name, Mock())

    def list_names(*protocols: type) -> set[str]:
        return {one.name for one in list_methods(*protocols)}

    async def check() -> None:
        instance = Instance(directory, config, "one")._requests.handlers
        assert set(instance._serve) == list_names(InstanceRpc, WriterRpc, SettingsRpc, PauseRpc)
        router = service.RouterService(directory, config, None).handlers
        assert set(router._serve) == list_names(RouterRpc, SettingsRpc, PauseRpc)
        assert set(Gateway(directory, config, Mock()).handlers._serve) == list_names(GatewayRpc)
        supervisor = Requests(Supervisor(config, directory, state))
        assert all(supervisor.serves(Request(name)) for name in list_names(SupervisorRpc, WriterRpc, SettingsRpc))
        fleet = FleetRequests(Mock(), Mock(), Mock(), Mock(), Mock(), Mock())
        assert set(fleet._handlers._serve) == list_names(PeerRpc, MachinesRpc)
        assert set(fleet.region_handlers._serve) == list_names(RegionRpc)

    asyncio.run(check())


def test_a_request_has_only_the_arguments_that_were_passed() -> None:
    assert PeerRpc.checkpoint() == Request("checkpoint", {})
    assert PeerRpc.checkpoint(needs_proof=False) == Request("checkpoint", {"needs_proof": False})


def test_an_argument_of_a_later_release_is_ignored_unless_the_method_is_strict() -> None:
    async def echo(needs_proof: bool = False) -> bool:
        return needs_proof

    request = Request("checkpoint", {"needs_proof": True, "later": 1})
    assert asyncio.run(Handlers(InstanceRpc.checkpoint.bind(echo)).handle(request)) is True
    with pytest.raises(TypeError, match="later"):
        asyncio.run(Handlers(PeerRpc.checkpoint.bind(echo)).handle(request))


def test_an_unknown_method_is_refused() -> None:
    with pytest.raises(ControlError, match="unknown request 'later'"):
        asyncio.run(Handlers().handle(Request("later")))


def test_a_machine_without_the_writer_forwards_the_arguments_unchanged() -> None:
    peer, group = AsyncMock(), Mock(writer=lambda: None)
    fleet = FleetRequests(group, Mock(writer=Mock(machine="b"), peers={"b": peer}), Mock(), Mock(), Mock(), Mock())
    request = Request("backtrack", {"to": "now", "later": 1})
    assert fleet.serves(request) and not fleet.serves(SupervisorRpc.status())
    assert asyncio.run(fleet.handle(request)) is peer.call.return_value
    assert peer.call.call_args.args[0] == request


@pytest.mark.parametrize("details", [{"secret": "wrong"}, {}, None])
def test_a_join_request_without_a_valid_token_is_not_forwarded(details: object) -> None:
    state = Mock(node_dir=Mock(roster=Mock(has_invitation=lambda *_: False)))
    fleet = FleetRequests(Mock(writer=lambda: None), state, Mock(), Mock(), Mock(), Mock())
    with pytest.raises(ControlError, match="the token has expired"):
        asyncio.run(fleet.handle(Request("join", {"request": details})))

"""Make a cluster a member: as the first one with its own data, or as a secondary that the primary admits."""

from __future__ import annotations

import asyncio
import dataclasses
import itertools
import time
from typing import TypedDict

from aurora_mysql.cluster.fleet.join import Admission, Token, request_admission
from aurora_mysql.cluster.fleet.region_join import install_region
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.supervisor_rpc import MachinesRpc
from aurora_mysql.cluster.state.cluster_key import unlock_cluster
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.errors import ConfigError
from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef
from aurora_mysql.manager.core.context import Call, Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.backups.records import collect_inherited, has_volume
from aurora_mysql.manager.services.global_clusters import records
from aurora_mysql.manager.services.global_clusters.exchange import survey_regions
from aurora_mysql.manager.services.global_clusters.merging import list_members
from aurora_mysql.manager.services.global_clusters.records import INVALID_CLUSTER_STATE, INVALID_STATE, SECONDARY
from aurora_mysql.manager.services.global_clusters.region_requests import RegionRequest
from aurora_mysql.manager.services.global_clusters.views import Views, find_primary
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.engines import get_family, is_version
from aurora_mysql.manager.services.rds.keys import find_current_key
from aurora_mysql.manager.services.rds.names import GLOBAL_KIND, format_arn
from aurora_mysql.manager.services.rds.reconciler.directory import create_empty
from aurora_mysql.manager.services.rds.reconciler.machines.agent import describe_node
from aurora_mysql.manager.services.rds.records import find_by_resource_id
from aurora_mysql.manager.services.rds.secondaries import read_regions
from aurora_mysql.manager.tables.backups import InheritedParameters
from aurora_mysql.manager.tables.clusters import ClusterRecord, Source
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.manager.tables.global_clusters import GlobalRecord
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.region_map import MAX_REGIONS

IDENTIFIER = "GlobalClusterIdentifier"
_INVALID_COMBINATION = "InvalidParameterCombination"
_TOKEN_LIFETIME_S = 300.0
_NOT_INHERITED = ("KmsKeyId", "BackupRetentionPeriod")


class _Applicant(TypedDict):
    """The resource ids of the primary and of the secondary that is to be founded."""

    primary: str
    secondary: str


#: For the resource id of a member, returns what a secondary has in common with it.
_DESCRIBE_SHARED = RegionRequest[str, InheritedParameters]("describe_shared")
#: Returns a join token of the primary.
_INVITE = RegionRequest[_Applicant, str]("invite")


def add_member(manager: Manager, document: Document, key: str, cluster: ClusterRecord) -> None:
    """Add a cluster of this region to the global cluster with the resource id `key`. Raises ApiError."""
    record, resource_id = document[records.GLOBAL_CLUSTERS][key], cluster["attributes"]["DbClusterResourceId"]
    members, name = list_members(record).values(), record["settings"]["name"]
    if any(one["facts"]["region"] == manager.region for one in members):
        raise ApiError(INVALID_STATE, f"Global cluster {name} already has a cluster in {manager.region}.")
    if len(members) >= MAX_REGIONS:
        raise ApiError(INVALID_STATE, f"A global cluster has at most {MAX_REGIONS} clusters.")
    node_dir = NodeDirectory(manager.directory.clusters / resource_id)
    cluster["global_cluster"] = {
        "id": key,
        "cluster_region": node_dir.roster.region if node_dir.exists else _choose_region_name(manager, record),
        "home_regions": [],
        "is_seeding": bool(members),
        "forwards_writes": False,
    }
    record["members"][resource_id] = {
        "facts": records.collect_facts(manager, cluster),
        "version": 1,
        "removals": 0,
        "joined_s": time.time(),
        "removed_s": 0,
        "origin": next((one["origin"] for one in members), resource_id),
    }
    role = "a secondary" if members else "the primary"
    records.report(document, cluster, f"DB cluster added to the global cluster {name} as {role}", "notification")


def _choose_region_name(manager: Manager, record: GlobalRecord) -> str:
    """Avoid the name of a removed member too, because another region may have yet to carry out that removal."""
    taken, first = {one["facts"]["cluster_region"] for one in record["members"].values()}, manager.region.lstrip("-")
    names = itertools.chain([first], (f"{first}-{number}" for number in itertools.count(2)))
    return next(name for name in names if name not in taken)


# -- CreateDBCluster --------------------------------------------------------------------------------------------------


async def prepare_creation(call: Call) -> hooks.Creation | None:
    """Complete the parameters of a new member from its global cluster, or from the primary."""
    manager, params = call.manager, call.params
    if not params.get(IDENTIFIER):
        return None
    survey = await survey_regions(manager)
    survey.require_distinct_regions()
    _, record = records.find(manager, manager.document, params[IDENTIFIER])
    call.require(call.action, format_arn(manager, GLOBAL_KIND, record["settings"]["name"]))
    if not list_members(record):
        return hooks.Creation(_inherit(params, dict(record["settings"]["attributes"])), "empty")
    if given := [name for name in ("MasterUsername", "MasterUserPassword", "DatabaseName") if params.get(name)]:
        raise ApiError(_INVALID_COMBINATION, f"A secondary has the primary's accounts and databases: omit {given[0]}.")
    try:
        primary, home_region = _locate_primary(record, survey.views)
        shared = await _DESCRIBE_SHARED.ask(manager, home_region, primary)
    except ControlError as error:
        raise ApiError(INVALID_STATE, f"A new secondary needs the primary's region: {error}.") from None
    return hooks.Creation(_inherit(params, dict(shared), is_secondary=True), SECONDARY)


def _inherit(params: Params, shared: Params, *, is_secondary: bool = False) -> Params:
    engine, version = shared["Engine"], params.get("EngineVersion") or shared["EngineVersion"]
    if params["Engine"] != engine:
        raise ApiError(_INVALID_COMBINATION, f"Engine must be that of the global cluster, {engine}.")
    if not is_version(engine, version) or get_family(engine, version) != get_family(engine, shared["EngineVersion"]):
        message = f"EngineVersion must have the major version of the global cluster, {shared['EngineVersion']}."
        raise ApiError(_INVALID_COMBINATION, message)
    if shared.get("StorageEncrypted") and params.get("StorageEncrypted") is False:
        raise ApiError(_INVALID_COMBINATION, "The global cluster is encrypted, so StorageEncrypted must be true.")
    if (
        is_secondary
        and not shared.get("StorageEncrypted")
        and (params.get("StorageEncrypted") or params.get("KmsKeyId"))
    ):
        raise ApiError(_INVALID_COMBINATION, "The primary is not encrypted, so a secondary can't be either.")
    kept = {name: value for name, value in shared.items() if name not in (*_NOT_INHERITED, "DeletionProtection")}
    return kept | {name: value for name, value in params.items() if value != ""}


def _locate_primary(record: GlobalRecord, views: Views) -> tuple[str, str]:
    """Return the resource id and the home region of the primary. Raises ControlError."""
    if (primary := find_primary(record, views)) is None:
        raise ControlError("no region that answers knows which cluster is the primary")
    return primary, record["members"][primary]["facts"]["home_region"]


def join_new_cluster(change: hooks.Change[ClusterRecord]) -> None:
    if change.is_new and change.params.get(IDENTIFIER):
        manager = change.call.manager
        key, record = records.find(manager, change.document, change.params[IDENTIFIER])
        if bool(list_members(record)) != (change.record["source"]["kind"] == SECONDARY):
            raise ApiError(INVALID_STATE, "The members of the global cluster have just changed. Try again.")
        add_member(manager, change.document, key, change.record)


async def _describe_shared(manager: Manager, resource_id: str) -> InheritedParameters:
    cluster = records.find_cluster(manager.document, resource_id)
    if cluster is None or cluster["attributes"]["Status"] in ("failed", "deleting"):
        raise ApiError(INVALID_CLUSTER_STATE, "The primary cluster has failed, or is being deleted.")
    return collect_inherited(cluster)["parameters"]


# -- the volume of a secondary ----------------------------------------------------------------------------------------


async def found_secondary(manager: Manager, cluster: ClusterRef, source: Source) -> None:
    """Create an empty cluster that the primary has admitted as a region. It seeds itself when it starts."""
    survey = await survey_regions(manager)
    own = manager.document[CLUSTERS][cluster.identifier]
    record = records.find_global_record(manager.document, own)
    if record is None or records.is_leaving(manager.document, own):
        raise ControlError("it was removed from its global cluster")
    primary, home_region = _locate_primary(record, survey.views)
    token = await _INVITE.ask(manager, home_region, {"primary": primary, "secondary": cluster.resource_id})
    config, node = describe_node(manager, cluster, own)
    node = dataclasses.replace(node, region=own["global_cluster"]["cluster_region"])
    admission = await asyncio.to_thread(request_admission, config, Token.parse(token), node)
    await asyncio.to_thread(_create_directory, cluster.directory, find_current_key(manager, source["key"]), admission)


def _create_directory(directory: DataDir, key: str, admission: Admission) -> None:
    if not admission.founds_region:
        raise ControlError("the primary still lists an earlier attempt to create this cluster")
    if bool(admission.response["founding"]["key"]) != bool(key):
        raise ConfigError("only one of this cluster and its primary is encrypted")
    create_empty(directory, "", key)
    state = directory.load()
    install_region(directory, state, unlock_cluster(directory, state, key=key), admission)
    directory.save(state)


async def _invite(manager: Manager, applicant: _Applicant) -> str:
    await survey_regions(manager, wants_views=False)
    cluster = find_by_resource_id(manager, applicant["primary"])
    own = None if cluster is None else manager.document[CLUSTERS][cluster.identifier]
    record = None if own is None else records.find_global_record(manager.document, own)
    member = None if record is None else list_members(record).get(applicant["secondary"])
    if cluster is None or own is None or member is None:
        raise ApiError(INVALID_STATE, "the primary's region doesn't list this cluster as a member")
    if not has_volume(own) or own["operations"]:
        raise ApiError(INVALID_CLUSTER_STATE, "the primary is still being created or modified")
    name, regions = member["facts"]["cluster_region"], read_regions(cluster)
    try:
        if regions is not None and regions.find(name) is not None:  # an attempt was abandoned
            await cluster.call("supervisor", MachinesRpc.region_remove(region=name))
        return str((await cluster.call("supervisor", MachinesRpc.invite(valid_s=_TOKEN_LIFETIME_S)))["token"])
    except ControlError as error:
        raise ApiError(INVALID_CLUSTER_STATE, f"the primary is not ready: {error}") from None


_DESCRIBE_SHARED.register(_describe_shared)
_INVITE.register(_invite)

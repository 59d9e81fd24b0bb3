"""The actions on global clusters. Any region serves them, after it has fetched the others' records."""

from __future__ import annotations

import time
from collections.abc import Iterator

from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.iam.identities import generate_id
from aurora_mysql.manager.core.context import Call, FindResources, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import by_members, paginate
from aurora_mysql.manager.services.global_clusters import joining, records, region_requests, rules
from aurora_mysql.manager.services.global_clusters.descriptions import add_cluster_members, describe_global_cluster
from aurora_mysql.manager.services.global_clusters.exchange import keep_exchanging, survey_regions
from aurora_mysql.manager.services.global_clusters.headless import adjust_hidden_instance
from aurora_mysql.manager.services.global_clusters.joining import IDENTIFIER
from aurora_mysql.manager.services.global_clusters.merging import list_existing, list_members
from aurora_mysql.manager.services.global_clusters.reconciler import reconcile_members
from aurora_mysql.manager.services.global_clusters.records import GLOBAL_CLUSTERS, INVALID_CLUSTER_STATE, INVALID_STATE
from aurora_mysql.manager.services.global_clusters.takeovers import REQUEST_TAKEOVER, TakeoverRequest
from aurora_mysql.manager.services.global_clusters.views import Views, find_primary, find_takeover
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.attributes import (
    apply_cluster_parameters,
    build_cluster_defaults,
    check_database_name,
    check_values,
)
from aurora_mysql.manager.services.rds.engines import MYSQL, get_family
from aurora_mysql.manager.services.rds.major_versions import require_format
from aurora_mysql.manager.services.rds.names import GLOBAL_KIND, check_identifier, find_resources, format_arn
from aurora_mysql.manager.services.rds.new_cluster import MAX_CLUSTERS, require_provisioning
from aurora_mysql.manager.services.rds.records import find_cluster
from aurora_mysql.manager.services.rds.tags import add_initial_tags
from aurora_mysql.manager.tables.document import Document, list_fields, select_fields
from aurora_mysql.manager.tables.global_clusters import GlobalOptions, GlobalRecord, GlobalSettings, mark_removed
from aurora_mysql.util.formats import Format

SERVICE = Service("rds", tasks=[keep_exchanging, reconcile_members])

_INVALID_COMBINATION = "InvalidParameterCombination"
_SOURCE, _TARGET, _NEW_NAME = "SourceDBClusterIdentifier", "TargetDbClusterIdentifier", "NewGlobalClusterIdentifier"
_RESOURCE = find_resources(GLOBAL_KIND, IDENTIFIER)
#: The options that a global cluster takes from its source.
_OF_SOURCE = ("Engine", "EngineVersion", "DatabaseName", "StorageEncrypted")


def _find_resources_with(parameter: str) -> FindResources:
    """Return the `resources` of an action that also names a cluster, which may be in another region."""

    def find(call: Call) -> Iterator[str]:
        yield from _RESOURCE(call)
        if text := call.params.get(parameter, "").lower():
            yield text if text.startswith("arn:") else format_arn(call.manager, "cluster", text)

    return find


def _find(call: Call, document: Document) -> tuple[str, GlobalRecord]:
    return records.find(call.manager, document, call.params[IDENTIFIER])


def _respond(call: Call, document: Document, key: str, record: GlobalRecord, views: Views) -> Params:
    return {"GlobalCluster": describe_global_cluster(call.manager, document, key, record, views)}


def _check_unused(call: Call, document: Document, name: str) -> None:
    if records.try_find(call.manager, document, name) is not None:
        raise ApiError("GlobalClusterAlreadyExistsFault", f"Global cluster {name} already exists.")


@SERVICE.action("DescribeGlobalClusters", f"{IDENTIFIER} Filters MaxRecords Marker", _RESOURCE)
async def describe_global_clusters(call: Call) -> Params:
    manager, params = call.manager, call.params
    views, document = (await survey_regions(manager)).views, manager.document
    found = dict([_find(call, document)]) if params.get(IDENTIFIER) else list_existing(document[GLOBAL_CLUSTERS])
    for entry in params.get("Filters", ()):
        found = {key: record for key, record in found.items() if _passes(record, entry)}
    described = [describe_global_cluster(manager, document, key, record, views) for key, record in found.items()]
    return paginate(params, "GlobalClusters", described, by_members(IDENTIFIER))


def _passes(record: GlobalRecord, entry: Params) -> bool:
    if entry["Name"] not in ("region", "db-cluster-id"):
        raise InvalidParameter("The supported filters are region, db-cluster-id.")
    values, members = set(map(str.lower, entry["Values"])), [one["facts"] for one in list_members(record).values()]
    if entry["Name"] == "region":
        return any(facts["region"] in values for facts in members)
    return any(values & {facts["arn"], facts["arn"].rpartition(":")[2]} for facts in members)


@SERVICE.action(
    "CreateGlobalCluster",
    f"{IDENTIFIER} {_SOURCE} {' '.join(list_fields(GlobalOptions))} Tags",
    _find_resources_with(_SOURCE),
)
async def create_global_cluster(call: Call) -> Params:
    manager, name = call.manager, check_identifier(call.params[IDENTIFIER], IDENTIFIER)
    params = {parameter: value for parameter, value in call.params.items() if value != ""}
    require_provisioning(manager, "create global clusters", "give the chart's cluster a second region")
    if not manager.has_several_machines:
        message = "A global cluster needs an installation with `[machines]`, which links it to the other regions."
        raise ApiError(_INVALID_COMBINATION, message)
    require_format(manager, Format.REGIONS, "A global cluster")
    check_values(params)
    check_database_name(params.get("DatabaseName"))
    (await survey_regions(manager, wants_views=False)).require_distinct_regions()
    async with records.change(manager) as document:
        _check_unused(call, document, name)
        if len(list_existing(document[GLOBAL_CLUSTERS])) >= MAX_CLUSTERS:
            raise ApiError("GlobalClusterQuotaExceededFault", f"There can be at most {MAX_CLUSTERS} global clusters.")
        source = find_cluster(manager, document, params[_SOURCE]) if _SOURCE in params else None
        if source is None:
            defaults = build_cluster_defaults(params.get("Engine", MYSQL), params.get("EngineVersion", ""))
            apply_cluster_parameters(defaults, {})
            options = {**defaults, **params, "EngineVersion": defaults["EngineVersion"]}
        else:
            rules.check_source(document, source)
            actual = source["attributes"]
            if wrong := [one for one in _OF_SOURCE if params.get(one) not in (None, False, actual.get(one))]:
                raise ApiError(_INVALID_COMBINATION, f"{wrong[0]} must be that of the source cluster, or be omitted.")
            given = {one: value for one, value in params.items() if one not in _OF_SOURCE}
            options = {**actual, "DeletionProtection": False, **given}
        key, attributes = generate_id("cluster-", 26), select_fields(GlobalOptions, options)
        record = document[GLOBAL_CLUSTERS][key] = {
            "created_s": time.time(),
            "settings": GlobalSettings(version=1, author=manager.region, name=name, attributes=attributes, deleted_s=0),
            "members": {},
        }
        if source is not None:
            joining.add_member(manager, document, key, source)
        add_initial_tags(call, document, format_arn(manager, GLOBAL_KIND, name), params)
    return _respond(call, document, key, record, {})


@SERVICE.action(
    "ModifyGlobalCluster",
    f"{IDENTIFIER} {_NEW_NAME} DeletionProtection EngineVersion AllowMajorVersionUpgrade",
    find_resources(GLOBAL_KIND, IDENTIFIER, _NEW_NAME),
)
async def modify_global_cluster(call: Call) -> Params:
    manager, params = call.manager, call.params
    views = (await survey_regions(manager)).views
    async with records.change(manager) as document:
        key, record = _find(call, document)
        settings = records.revise_settings(manager, record)
        if "DeletionProtection" in params:
            settings["attributes"]["DeletionProtection"] = params["DeletionProtection"]
        if params.get("EngineVersion"):
            _change_version(record, params["EngineVersion"])
        if params.get(_NEW_NAME) and (name := check_identifier(params[_NEW_NAME], _NEW_NAME)) != settings["name"]:
            _check_unused(call, document, name)
            settings["name"] = name
    return _respond(call, document, key, record, views)


def _change_version(record: GlobalRecord, wanted: str) -> None:
    attributes = record["settings"]["attributes"]
    engine, defaults = attributes["Engine"], build_cluster_defaults(attributes["Engine"], wanted)
    apply_cluster_parameters(defaults, {})
    versions = {one["facts"]["engine_version"] for one in list_members(record).values()} - {defaults["EngineVersion"]}
    if any(get_family(engine, version) != get_family(engine, wanted) for version in versions):
        advice = "Remove the secondaries, upgrade the primary with ModifyDBCluster, and add new secondaries."
        raise ApiError(INVALID_STATE, f"A global cluster with members can't get another major version. {advice}")
    if versions:
        # Terraform recognizes AWS's wording, and then modifies the members.
        message = "ModifyGlobalCluster only supports Major Version Upgrades. Set a minor version with ModifyDBCluster."
        raise InvalidParameter(message)
    attributes["EngineVersion"] = defaults["EngineVersion"]


@SERVICE.action("DeleteGlobalCluster", IDENTIFIER, _RESOURCE)
async def delete_global_cluster(call: Call) -> Params:
    await survey_regions(call.manager, wants_views=False)
    async with records.change(call.manager) as document:
        key, record = _find(call, document)
        if record["settings"]["attributes"]["DeletionProtection"]:
            message = "Cannot delete a protected global cluster. To delete it, first disable deletion protection."
            raise ApiError(_INVALID_COMBINATION, message)
        if list_members(record):
            # Terraform recognizes "is not empty", and tries again.
            raise ApiError(INVALID_STATE, f"Global cluster {record['settings']['name']} is not empty.")
        description = describe_global_cluster(call.manager, document, key, record, {})
        records.revise_settings(call.manager, record)["deleted_s"] = time.time()
    return {"GlobalCluster": description | {"Status": "deleting"}}


def _find_member(call: Call, record: GlobalRecord, parameter: str) -> str:
    """Return the resource id of the member with this ARN or identifier. This region's wins an identifier."""
    text, members = call.params[parameter].lower(), list_members(record)
    arns = {one["facts"]["arn"]: key for key, one in members.items()}
    own = format_arn(call.manager, "cluster", text)
    named = [arn for arn in arns if arn in (text, own)] or [arn for arn in arns if arn.endswith(f":cluster:{text}")]
    if len(named) != 1:
        # Terraform recognizes this wording, and takes the cluster for removed.
        name = record["settings"]["name"]
        raise InvalidParameter(f"DBCluster {text[:200]} is not found in global cluster {name}. Give a member's ARN.")
    call.require(call.action, named[0])
    return arns[named[0]]


@SERVICE.action(
    "RemoveFromGlobalCluster", f"{IDENTIFIER} DbClusterIdentifier", _find_resources_with("DbClusterIdentifier")
)
async def remove_from_global_cluster(call: Call) -> Params:
    views = (await survey_regions(call.manager)).views
    async with records.change(call.manager) as document:
        key, record = _find(call, document)
        member, primary = _find_member(call, record, "DbClusterIdentifier"), find_primary(record, views)
        if find_takeover(record, views) is not None:
            raise ApiError(INVALID_STATE, "The global cluster is changing its primary.")
        if len(list_members(record)) > 1 and primary == member:
            message = "The primary can't be removed while it has secondaries. Remove them first, or fail over to one."
            raise ApiError(INVALID_CLUSTER_STATE, message)
        if primary == member:  # the next first member gets this version
            version = record["members"][member]["facts"]["engine_version"]
            records.revise_settings(call.manager, record)["attributes"]["EngineVersion"] = version
        mark_removed(record["members"][member], time.time())
    return _respond(call, document, key, record, views)


@SERVICE.action("SwitchoverGlobalCluster", f"{IDENTIFIER} {_TARGET}", _find_resources_with(_TARGET))
@SERVICE.action(
    "FailoverGlobalCluster", f"{IDENTIFIER} {_TARGET} AllowDataLoss Switchover", _find_resources_with(_TARGET)
)
async def change_primary(call: Call) -> Params:
    """As in AWS, a failover without AllowDataLoss is a switchover."""
    manager, allows_loss = call.manager, bool(call.params.get("AllowDataLoss"))
    if allows_loss and call.params.get("Switchover"):
        raise ApiError(_INVALID_COMBINATION, "Specify either AllowDataLoss or Switchover.")
    views, document = (await survey_regions(manager)).views, manager.document
    key, record = _find(call, document)
    target, primary = _find_member(call, record, _TARGET), find_primary(record, views)
    facts = record["members"][target]["facts"]
    if target == primary:
        raise ApiError(INVALID_CLUSTER_STATE, f"{facts['arn']} is already the primary.")
    if find_takeover(record, views) is not None:
        raise ApiError(INVALID_STATE, "The global cluster is already changing its primary.")
    if target not in views:
        raise ApiError(INVALID_CLUSTER_STATE, f"The manager of {facts['region']}, the target's region, doesn't answer.")
    from_arn = "" if primary is None else record["members"][primary]["facts"]["arn"]
    asked_s = views[target]["time_s"]
    request: TakeoverRequest = {"target": target, "asked_s": asked_s, "from_arn": from_arn, "allows_loss": allows_loss}
    try:
        views[target]["takeover"] = await REQUEST_TAKEOVER.ask(manager, facts["home_region"], request)
    except ControlError as error:
        message = f"The request may or may not have reached {facts['region']}: {error}."
        raise ApiError("ServiceUnavailable", message, status=503) from None
    return _respond(call, document, key, record, views)


def _exists(document: Document, name: str) -> bool:
    return any(record["settings"]["name"] == name for record in list_existing(document[GLOBAL_CLUSTERS]).values())


region_requests.register_requests(SERVICE)
hooks.RESOURCE_KINDS[GLOBAL_KIND] = hooks.ResourceKind(_exists, "GlobalClusterNotFoundFault")
hooks.SOURCES[records.SECONDARY] = joining.found_secondary
hooks.CREATIONS.append(joining.prepare_creation)
hooks.CLUSTER_CHECKS.append(rules.check_change)
hooks.DELETE_CHECKS.append(rules.check_deletion)
hooks.CLUSTER_RENAMES.append(rules.follow_rename)
hooks.INSTANCE_DELETIONS.append(adjust_hidden_instance)
hooks.CLUSTER_VIEWS.append(add_cluster_members)

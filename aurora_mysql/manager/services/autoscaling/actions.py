"""The actions of Application Auto Scaling: scalable targets, target tracking policies, activities and tags."""

from __future__ import annotations

import math
import time
import uuid
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Final

from aurora_mysql.cluster.state.config import MAX_READERS
from aurora_mysql.cluster.supervisor.auto_scaler import read_rules as read_configured_rules
from aurora_mysql.manager.core.clusters import CLUSTERS
from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import SortKey, by_members, paginate
from aurora_mysql.manager.core.tags import add_tags, list_tags, remove_tags
from aurora_mysql.manager.services.autoscaling.records import (
    ACTIVITIES,
    DIMENSION,
    METRICS,
    NAMESPACE,
    READER_PREFIX,
    TARGETS,
    identify_resource,
    remove_target,
)
from aurora_mysql.manager.services.autoscaling.scaler import keep_scaling
from aurora_mysql.manager.tables.document import Document, select_fields
from aurora_mysql.manager.tables.scaling import (
    ScaledResource,
    ScalingPolicy,
    TargetAttributes,
    TargetRecord,
    TargetSettings,
    TrackingConfiguration,
)

_NAME = "application-autoscaling"
SERVICE = Service(_NAME, tasks=[keep_scaling])

_RESOURCE = "ServiceNamespace ResourceId ScalableDimension"
_PAGE = "MaxResults NextToken"
_CONFIGURATION: Final = "TargetTrackingScalingPolicyConfiguration"
_ROLE = (
    "role/aws-service-role/rds.application-autoscaling.amazonaws.com/AWSServiceRoleForApplicationAutoScaling_RDSCluster"
)
_MAX_POLICY_NAME_CHARS, _MAX_ARN_CHARS, _MAX_COOLDOWN_S = 256, 1600, 2**31 - 1


def _to_cluster(resource_id: str) -> str:
    return resource_id.lower().removeprefix("cluster:")


def _find_target_arn(call: Call) -> list[str]:
    target = call.manager.document[TARGETS].get(_to_cluster(call.params["ResourceId"]))
    unknown = call.manager.format_arn(_NAME, "scalable-target/*")
    return [unknown if target is None else target["attributes"]["ScalableTargetARN"]]


def _read_cluster(params: Params) -> str:
    """Return the identifier of the cluster that a request names. Raises InvalidParameter for any other resource."""
    is_supported = (params["ServiceNamespace"], params["ScalableDimension"]) == (NAMESPACE, DIMENSION)
    if not (is_supported and params["ResourceId"].startswith("cluster:")):
        raise InvalidParameter(f"aurora-mysql scales only {DIMENSION} of cluster:NAME in the namespace {NAMESPACE}.")
    return _to_cluster(params["ResourceId"])


def _require_target(document: Document, params: Params) -> TargetRecord:
    target = document[TARGETS].get(_read_cluster(params))
    if target is None:
        raise ApiError("ObjectNotFoundException", f"No scalable target registered for {params['ResourceId'][:200]}.")
    return target


def _select_page[R: ScaledResource](
    params: Params, member: str, items: Iterable[R], key: Callable[[R], SortKey]
) -> Params:
    """Return one page of the items that match the request's namespace, dimension and resources."""
    resource_ids = params.get("ResourceIds") or ([params["ResourceId"]] if params.get("ResourceId") else [])
    wanted = {resource_id.lower() for resource_id in resource_ids}
    is_ours = (params["ServiceNamespace"], params.get("ScalableDimension") or DIMENSION) == (NAMESPACE, DIMENSION)
    found = [item for item in items if is_ours and (not wanted or item["ResourceId"].lower() in wanted)]
    return paginate(params, member, found, key, token="NextToken", limit="MaxResults")


# -- targets ----------------------------------------------------------------------------------------------------------


@SERVICE.action(
    "RegisterScalableTarget", f"{_RESOURCE} MinCapacity MaxCapacity RoleARN SuspendedState Tags", _find_target_arn
)
async def register_scalable_target(call: Call) -> Params:
    params, name = call.params, _read_cluster(call.params)
    # The manager will add and delete instances for the caller.
    readers_arn = call.manager.format_arn("rds", f"db:{READER_PREFIX}*")
    scaling = replace(call, params={"DBClusterIdentifier": name})
    scaling.require("rds:CreateDBInstance", call.manager.format_arn("rds", f"cluster:{name}"))
    scaling.require("rds:CreateDBInstance", readers_arn)
    scaling.require("rds:DeleteDBInstance", readers_arn)
    if len(params.get("RoleARN", "")) > _MAX_ARN_CHARS:
        raise InvalidParameter(f"RoleARN has at most {_MAX_ARN_CHARS} characters.")
    async with call.manager.store.change() as document:
        _check_cluster(call, document, name)
        attributes = document[TARGETS].setdefault(name, _build_target(call, name))["attributes"]
        attributes |= {**attributes, **select_fields(TargetSettings, params)}
        attributes["SuspendedState"] |= params.get("SuspendedState", {})
        if not attributes.keys() >= {"MinCapacity", "MaxCapacity"}:
            raise InvalidParameter("A new scalable target needs MinCapacity and MaxCapacity.")
        if not 0 <= attributes["MinCapacity"] <= attributes["MaxCapacity"] <= MAX_READERS:
            raise InvalidParameter(f"The capacities must satisfy 0 <= MinCapacity <= MaxCapacity <= {MAX_READERS}.")
        if params.get("Tags"):
            call.require(f"{_NAME}:TagResource", attributes["ScalableTargetARN"])
            _add_tags(document, attributes["ScalableTargetARN"], params["Tags"])
    return {"ScalableTargetARN": attributes["ScalableTargetARN"]}


def _check_cluster(call: Call, document: Document, name: str) -> None:
    cluster = document[CLUSTERS].get(name)
    if cluster is None or cluster["attributes"]["Status"] == "deleting":
        raise InvalidParameter(f"The DB cluster {name[:200]} does not exist, or is being deleted.")
    if cluster["is_home"] and read_configured_rules(call.manager.config) is not None:
        raise InvalidParameter(f"The [auto_scaling] section of its configuration file already scales {name}.")


def _build_target(call: Call, name: str) -> TargetRecord:
    attributes = select_fields(TargetAttributes, identify_resource(name)) | {
        "ResourceId": call.params["ResourceId"],  # Terraform compares it with its own spelling
        "ScalableTargetARN": call.manager.format_arn(_NAME, f"scalable-target/{uuid.uuid4().hex}"),
        "RoleARN": call.manager.format_arn("iam", _ROLE),
        "CreationTime": time.time(),
        "SuspendedState": {
            "DynamicScalingInSuspended": False,
            "DynamicScalingOutSuspended": False,
            "ScheduledScalingSuspended": False,
        },
    }
    return {"attributes": attributes, "policies": {}, "scaled_out_s": 0.0, "scaled_in_s": 0.0}


@SERVICE.action("DeregisterScalableTarget", _RESOURCE, _find_target_arn)
async def deregister_scalable_target(call: Call) -> Params:
    async with call.manager.store.change() as document:
        _require_target(document, call.params)
        remove_target(document, _read_cluster(call.params))
    return {}


@SERVICE.action("DescribeScalableTargets", f"ServiceNamespace ResourceIds ScalableDimension {_PAGE}")
async def describe_scalable_targets(call: Call) -> Params:
    targets = call.manager.document[TARGETS].values()
    key = by_members("CreationTime", "ResourceId")
    return _select_page(call.params, "ScalableTargets", (target["attributes"] for target in targets), key)


# -- policies ---------------------------------------------------------------------------------------------------------


@SERVICE.action("PutScalingPolicy", f"{_RESOURCE} PolicyName PolicyType {_CONFIGURATION}", _find_target_arn)
async def put_scaling_policy(call: Call) -> Params:
    params, name = call.params, call.params["PolicyName"]
    if params.get("PolicyType", "TargetTrackingScaling") != "TargetTrackingScaling" or _CONFIGURATION not in params:
        raise InvalidParameter(
            f"aurora-mysql supports only the PolicyType TargetTrackingScaling, with {_CONFIGURATION}."
        )
    if len(name) > _MAX_POLICY_NAME_CHARS or not name.isprintable():
        raise InvalidParameter(f"PolicyName has at most {_MAX_POLICY_NAME_CHARS} printable characters.")
    _check_configuration(params[_CONFIGURATION])
    async with call.manager.store.change() as document:
        target = _require_target(document, params)
        metric = _read_metric(params[_CONFIGURATION])
        if any(key != name and _read_metric(one[_CONFIGURATION]) == metric for key, one in target["policies"].items()):
            raise InvalidParameter(f"Another policy of this target already tracks {metric}.")
        resource = select_fields(ScaledResource, target["attributes"])
        path = f"scalingPolicy:{uuid.uuid4()}:resource/{NAMESPACE}/{resource['ResourceId']}:policyName/{name}"
        new: ScalingPolicy = {
            **resource,
            "PolicyName": name,
            "PolicyARN": call.manager.format_arn("autoscaling", path),
            "PolicyType": "TargetTrackingScaling",
            "Alarms": [],
            "CreationTime": time.time(),
            _CONFIGURATION: params[_CONFIGURATION],
        }
        policy = target["policies"].setdefault(name, new)
        policy[_CONFIGURATION] = params[_CONFIGURATION]
    return {"PolicyARN": policy["PolicyARN"], "Alarms": []}


def _read_metric(configuration: TrackingConfiguration) -> str:
    return configuration.get("PredefinedMetricSpecification", {}).get("PredefinedMetricType", "")


def _check_configuration(configuration: TrackingConfiguration) -> None:
    metric = METRICS.get(_read_metric(configuration))
    if metric is None or configuration.get("CustomizedMetricSpecification"):
        raise InvalidParameter(f"aurora-mysql supports only the predefined metrics {' and '.join(METRICS)}.")
    if configuration["PredefinedMetricSpecification"].get("ResourceLabel"):
        raise InvalidParameter("The metrics of a DB cluster have no ResourceLabel.")
    value = configuration["TargetValue"]
    if not 0 < value < math.inf or (metric == "cpu" and value > 100):
        raise InvalidParameter("TargetValue must be positive, and at most 100 for CPU utilization.")
    cooldowns_s = configuration.get("ScaleOutCooldown", 0), configuration.get("ScaleInCooldown", 0)
    if not all(0 <= cooldown_s <= _MAX_COOLDOWN_S for cooldown_s in cooldowns_s):
        raise InvalidParameter(f"A cooldown is between 0 and {_MAX_COOLDOWN_S} seconds.")


@SERVICE.action("DeleteScalingPolicy", f"{_RESOURCE} PolicyName", _find_target_arn)
async def delete_scaling_policy(call: Call) -> Params:
    name = call.params["PolicyName"]
    async with call.manager.store.change() as document:
        if _require_target(document, call.params)["policies"].pop(name, None) is None:
            raise ApiError("ObjectNotFoundException", f"No scaling policy found with the name {name[:200]}.")
    return {}


@SERVICE.action("DescribeScalingPolicies", f"{_RESOURCE} PolicyNames {_PAGE}")
async def describe_scaling_policies(call: Call) -> Params:
    names = call.params.get("PolicyNames")
    policies = (policy for target in call.manager.document[TARGETS].values() for policy in target["policies"].values())
    found = (policy for policy in policies if not names or policy["PolicyName"] in names)
    return _select_page(call.params, "ScalingPolicies", found, by_members("CreationTime", "ResourceId", "PolicyName"))


@SERVICE.action("DescribeScalingActivities", f"{_RESOURCE} {_PAGE}")
async def describe_scaling_activities(call: Call) -> Params:
    activities = [entry["attributes"] for entries in call.manager.document[ACTIVITIES].values() for entry in entries]
    activities.sort(key=lambda one: -one["StartTime"])
    return _select_page(call.params, "ScalingActivities", activities, lambda a: (-a["StartTime"], a["ActivityId"]))


# -- tags -------------------------------------------------------------------------------------------------------------


def _find_tagged_arn(call: Call) -> list[str]:
    return [call.params["ResourceARN"]]


def _require_arn(call: Call, document: Document) -> str:
    arn: str = call.params["ResourceARN"]
    if all(target["attributes"]["ScalableTargetARN"] != arn for target in document[TARGETS].values()):
        raise ApiError("ResourceNotFoundException", f"There is no scalable target {arn[:300]}.", status=404)
    return arn


def _add_tags(document: Document, arn: str, tags: dict[str, str]) -> None:
    add_tags(document, arn, ({"Key": key, "Value": value} for key, value in tags.items()))


@SERVICE.action("ListTagsForResource", "ResourceARN", _find_tagged_arn)
async def list_tags_for_resource(call: Call) -> Params:
    document = call.manager.document
    return {"Tags": {tag["Key"]: tag["Value"] for tag in list_tags(document, _require_arn(call, document))}}


@SERVICE.action("TagResource", "ResourceARN Tags", _find_tagged_arn)
async def tag_resource(call: Call) -> Params:
    async with call.manager.store.change() as document:
        _add_tags(document, _require_arn(call, document), call.params["Tags"])
    return {}


@SERVICE.action("UntagResource", "ResourceARN TagKeys", _find_tagged_arn)
async def untag_resource(call: Call) -> Params:
    async with call.manager.store.change() as document:
        remove_tags(document, _require_arn(call, document), call.params["TagKeys"])
    return {}

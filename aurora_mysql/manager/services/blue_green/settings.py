"""Give green the settings of the API that blue has changed during a deployment. This module does no I/O.

This is a three-way merge. A member's `baseline` has blue's settings at the time when green got them.
"""

from __future__ import annotations

import copy
from collections.abc import Mapping
from typing import cast

from aurora_mysql.manager.core.tags import add_tags, get_tags_by_arn, remove_tags
from aurora_mysql.manager.services.blue_green import records
from aurora_mysql.manager.services.ec2.groups import list_attached_ids
from aurora_mysql.manager.services.parameter_groups.groups import get_instance_group, is_default_group
from aurora_mysql.manager.services.rds.classes import compute_resources
from aurora_mysql.manager.services.rds.lifecycle import request_restart
from aurora_mysql.manager.services.rds.major_versions import update_default_groups
from aurora_mysql.manager.services.rds.records import list_instances
from aurora_mysql.manager.tables.clusters import ClusterIdentity, ClusterRecord, InstanceIdentity, InstanceRecord
from aurora_mysql.manager.tables.deployments import Deployment, Member
from aurora_mysql.manager.tables.document import Document, list_fields

Record = ClusterRecord | InstanceRecord

_TAG = "Tag "
_PENDING = "Pending "
_CLUSTER_GROUP = "DBClusterParameterGroup"
_INSTANCE_GROUP = "DBParameterGroups"
#: Every other attribute is a setting, so that a new one is carried over without a change here.
_OWN_ATTRIBUTES = {
    *list_fields(ClusterIdentity), *list_fields(InstanceIdentity), "CloneGroupId", "AvailabilityZone", "EngineVersion",
} - {"DBInstanceClass"}  # fmt: skip
_CARRIED_PENDING = ("EnableIAMDatabaseAuthentication", "DBInstanceClass")


def list_newer[T](baseline: Mapping[str, T] | None, blue: Mapping[str, T], green: Mapping[str, T]) -> list[str]:
    """Return the names that only blue has changed. A deployment that an earlier release created has no baseline."""
    if baseline is None:
        return []
    return [name for name in list_different(blue, green) if green.get(name) == baseline.get(name)]


def list_different(blue: Mapping[str, object], green: Mapping[str, object]) -> list[str]:
    return sorted(name for name in {*blue, *green} if blue.get(name) != green.get(name))


def advance_baseline[T](baseline: Mapping[str, T], blue: Mapping[str, T], green: Mapping[str, T]) -> dict[str, T]:
    """Return the baseline with the values on which both sides now agree."""
    different = list_different(blue, green)
    agreed = {name: value for name, value in blue.items() if name not in different}
    return agreed | {name: baseline[name] for name in different if name in baseline}


def read_settings(document: Document, resource_id: str) -> dict[str, object]:
    """Return the attributes, tags and pending changes of a cluster or an instance, in a form that can be compared."""
    record = _find_record(document, resource_id)
    settings = {
        name: copy.deepcopy(value) for name, value in record["attributes"].items() if name not in _OWN_ATTRIBUTES
    }
    if (cluster := records.index_clusters(document).get(resource_id)) is not None:
        attributes = cluster["attributes"]
        settings[_CLUSTER_GROUP] = _name_group(attributes["DBClusterParameterGroup"])
        settings["VpcSecurityGroups"] = sorted(list_attached_ids(attributes))
        settings["EnabledCloudwatchLogsExports"] = sorted(attributes["EnabledCloudwatchLogsExports"])
        roles = attributes["AssociatedRoles"]
        settings["AssociatedRoles"] = sorted(f"{one['RoleArn']} {one.get('FeatureName', '')}".strip() for one in roles)
    else:
        instance = records.index_instances(document)[resource_id]
        settings[_INSTANCE_GROUP] = _name_group(get_instance_group(instance["attributes"]))
    tags = get_tags_by_arn(document).get(records.index_arns(document)[resource_id], {})
    settings |= {_TAG + key: value for key, value in tags.items()}
    return settings | {
        _PENDING + key: value for key, value in record.get("pending", {}).items() if key in _CARRIED_PENDING
    }


def build_copied_member(document: Document, blue: str, green: str) -> Member:
    """Return the member for a cluster or an instance that has just been copied. Pending changes are not copied yet."""
    baseline = {name: value for name, value in read_settings(document, blue).items() if not name.startswith(_PENDING)}
    return records.build_member(document, blue, green) | {"baseline": baseline}


def carry_settings(document: Document, deployment: Deployment) -> None:
    """Change green's records inside a `store.change()`. Raises ApiError if green would have too many tags."""
    green = records.index_clusters(document)[deployment["cluster"]["green"]]
    instances = list_instances(document, green["attributes"]["DBClusterIdentifier"])
    sizes = [compute_resources(one["attributes"]["DBInstanceClass"], green["attributes"]) for one in instances]
    tiers = [one["attributes"]["PromotionTier"] for one in instances]
    for member in (deployment["cluster"], *records.list_pairs(document, deployment)):
        if "baseline" in member:
            wanted = read_settings(document, member["blue"])
            for name in list_newer(member["baseline"], wanted, read_settings(document, member["green"])):
                _copy_setting(document, member, name, wanted.get(name))
            member["baseline"] = advance_baseline(member["baseline"], wanted, read_settings(document, member["green"]))
    update_default_groups(document, green)
    for instance, size, tier in zip(instances, sizes, tiers, strict=True):
        attributes = instance["attributes"]
        if compute_resources(attributes["DBInstanceClass"], green["attributes"]) != size:
            request_restart(instance, "modifying", may_fail_over=False)
        elif attributes["PromotionTier"] != tier and attributes["DBInstanceStatus"] == "available":
            attributes["DBInstanceStatus"] = "modifying"


def _copy_setting(document: Document, member: Member, name: str, value: object) -> None:
    blue = _find_record(document, member["blue"])
    green = _find_record(document, member["green"])
    if name.startswith(_TAG):
        arn = records.index_arns(document)[member["green"]]
        if value is None:
            remove_tags(document, arn, [name.removeprefix(_TAG)])
        else:
            add_tags(document, arn, [{"Key": name.removeprefix(_TAG), "Value": str(value)}])
    elif name.startswith(_PENDING):
        _copy_key(blue.get("pending", {}), green.setdefault("pending", {}), name.removeprefix(_PENDING))
        if not green["pending"]:
            del green["pending"]
    else:
        _copy_key(blue["attributes"], green["attributes"], name)
        if name in blue.get("windows_set_s", {}):
            _copy_key(blue["windows_set_s"], green.setdefault("windows_set_s", {}), name)
        if name == "ServerlessV2ScalingConfiguration":
            _copy_key(blue, green, "is_auto_pause_on")


def _copy_key(source: Mapping[str, object], target: Mapping[str, object], key: str) -> None:
    """Copy a key, or its absence, between two records of the same type."""
    fields = cast(dict[str, object], target)
    if key in source:
        fields[key] = copy.deepcopy(source[key])
    else:
        fields.pop(key, None)


def _find_record(document: Document, resource_id: str) -> Record:
    return records.index_clusters(document).get(resource_id) or records.index_instances(document)[resource_id]


def _name_group(name: str) -> str:
    """Return one name for all default groups, whose own names depend on the engine's version."""
    return "(default)" if is_default_group(name) else name

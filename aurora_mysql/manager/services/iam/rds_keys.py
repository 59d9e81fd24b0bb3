"""Derive the condition keys of RDS, such as rds:StorageEncrypted. This module does no I/O.

The keys describe the instance or cluster of a request as it would be afterwards. They also apply to the request's other
resources, such as a parameter group, because a condition would otherwise refuse a compliant request on those.
"""

from __future__ import annotations

from collections.abc import Mapping

from aurora_mysql.iam.request_context import RequestContext, Values
from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES
from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.services.backups.records import ARN_KIND, SNAPSHOTS
from aurora_mysql.manager.services.rds.engines import MYSQL
from aurora_mysql.manager.services.rds.names import resolve_name
from aurora_mysql.manager.services.rds.records import list_visible_instances
from aurora_mysql.manager.tables.clusters import ClusterRecord, InstanceRecord

_Keys = dict[str, Values | None]

_MANAGE_PASSWORD = "ManageMasterUserPassword"
#: By key, the attribute that a restored cluster inherits.
_INHERITED = {
    "rds:databaseengine": "Engine",
    "rds:databasename": "DatabaseName",
    "rds:storageencrypted": "StorageEncrypted",
}
#: These are the same for every Aurora instance.
_FIXED: _Keys = {"rds:multiaz": ("false",), "rds:piops": ("0",), "rds:storagesize": ("1",), "rds:vpc": ("true",)}


def _describe_keys(call: Call, action: str, resource: str) -> RequestContext:
    if call.action == "rds:CreateDBCluster":
        return RequestContext(_describe_cluster(call.params, call.params.get(_MANAGE_PASSWORD, False)))
    if call.action.startswith("rds:RestoreDBCluster"):
        return RequestContext(_describe_restored_cluster(call))
    instance = _find_instance(call, resource) or _find_instance(call, call.params.get("DBInstanceIdentifier", ""))
    named = (instance["attributes"] if instance else call.params).get("DBClusterIdentifier", "")
    if (cluster := _find_cluster(call, resource) or _find_cluster(call, named)) is None:
        keys: _Keys = {}
    else:
        requested = call.params if call.action == "rds:ModifyDBCluster" else {}
        attributes = cluster["attributes"]
        keys = _describe_cluster(attributes, requested.get(_MANAGE_PASSWORD, "MasterUserSecret" in attributes))
    if instance is not None:
        keys |= _describe_instance({**instance["attributes"], **call.params})
    elif "DBInstanceClass" in call.params and "DBInstanceIdentifier" in call.params:
        keys |= _describe_instance(call.params)
    elif cluster is not None and action.endswith("DBInstance"):
        keys |= _describe_scaled_reader(call, cluster)
    return RequestContext(keys)


def _find_cluster(call: Call, text: str) -> ClusterRecord | None:
    return call.manager.document[CLUSTERS].get(resolve_name(call.manager, "cluster", text))


def _find_instance(call: Call, text: str) -> InstanceRecord | None:
    name = resolve_name(call.manager, "db", text)
    return next((record for key, record in call.manager.document[INSTANCES].items() if key.lower() == name), None)


def _describe_cluster(attributes: Mapping[str, object], is_password_managed: bool) -> _Keys:
    values = {"StorageEncrypted": False, **attributes}
    keys: _Keys = {key: _format(values.get(name)) for key, name in _INHERITED.items()}
    return keys | {"rds:managemasteruserpassword": _format(is_password_managed)}


def _describe_restored_cluster(call: Call) -> _Keys:
    """Return the keys that a new cluster gets from its source. They are unknown if the source is."""
    params, manager = call.params, call.manager
    source: Mapping[str, object] | None
    if "SnapshotIdentifier" in params:
        snapshot = manager.document[SNAPSHOTS].get(resolve_name(manager, ARN_KIND, params["SnapshotIdentifier"]))
        source = snapshot["inherits"]["parameters"] if snapshot else None
    else:
        cluster = _find_cluster(call, params.get("SourceDBClusterIdentifier", ""))
        source = cluster["attributes"] if cluster else None
    new_key = {"StorageEncrypted": True} if params.get("KmsKeyId") else {}
    keys = _describe_cluster({"Engine": MYSQL, **(source or {}), **new_key}, params.get(_MANAGE_PASSWORD, False))
    return keys if source is not None else keys | dict.fromkeys(_INHERITED)


def _describe_instance(attributes: Mapping[str, object]) -> _Keys:
    return _FIXED | {
        "rds:databaseclass": _format(attributes.get("DBInstanceClass")),
        "rds:publiclyaccessible": _format(attributes.get("PubliclyAccessible", False)),
    }


def _describe_scaled_reader(call: Call, cluster: ClusterRecord) -> _Keys:
    """Return the keys of a reader that auto scaling would add. It gets the class of the writer, which can change."""
    instances = list_visible_instances(call.manager.document, cluster["attributes"]["DBClusterIdentifier"])
    classes = tuple(instance["attributes"]["DBInstanceClass"] for instance in instances)
    return _describe_instance({}) | {"rds:databaseclass": classes or None}


def _format(value: object) -> Values:
    if isinstance(value, bool):
        return ("true" if value else "false",)
    return (str(value),) if value else ()


SERVICE = Service("rds", describe_keys=_describe_keys)

"""Associate IAM roles with a cluster. A cluster of the API may use the manager's `[s3]` while it has one."""

from __future__ import annotations

from aurora_mysql.cluster.state.managed_overrides import S3_ACCESS
from aurora_mysql.cluster.state.managed_settings import Settings
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Call, Manager, Params, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.services.rds.attributes import check_values
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.names import CLUSTER_RESOURCE
from aurora_mysql.manager.services.rds.records import find_cluster

MAX_ROLES = 5
_PARAMETERS = "DBClusterIdentifier RoleArn FeatureName"
#: Aurora MySQL's requests name no feature. Other features, such as Lambda, are only recorded.
_S3_FEATURES = ("", "s3import", "s3export")


def _derive_access(_: Manager, cluster: ClusterRef) -> Settings:
    features = (role.get("FeatureName", "").lower() for role in cluster.attributes["AssociatedRoles"])
    return None if cluster.is_home else {"is_allowed": any(feature in _S3_FEATURES for feature in features)}


SERVICE = Service("rds", settings={S3_ACCESS: _derive_access})


@SERVICE.action("AddRoleToDBCluster", _PARAMETERS, CLUSTER_RESOURCE)
async def add_role(call: Call) -> Params:
    manager, arn, feature = call.manager, call.params["RoleArn"], call.params.get("FeatureName")
    check_values(call.params)
    call.require("iam:PassRole", arn)
    async with manager.store.change() as document:
        attributes = find_cluster(manager, document, call.params["DBClusterIdentifier"])["attributes"]
        roles, name = attributes["AssociatedRoles"], attributes["DBClusterIdentifier"]
        if all(role["arn"] != arn for role in document["iam"].get("roles", {}).values()):
            raise InvalidParameter(f"The role {arn} does not exist.")
        if any(role["RoleArn"] == arn and role.get("FeatureName") == (feature or None) for role in roles):
            raise ApiError("DBClusterRoleAlreadyExists", f"DBCluster {name} already has the role {arn}.")
        if len(roles) >= MAX_ROLES:
            raise ApiError("DBClusterRoleQuotaExceeded", f"A cluster has at most {MAX_ROLES} roles.")
        roles.append({"RoleArn": arn, "Status": "ACTIVE"} | ({"FeatureName": feature} if feature else {}))
        record_event(document, "db-cluster", name, ["configuration change"], f"Associated the role {arn}")
    return {}


@SERVICE.action("RemoveRoleFromDBCluster", _PARAMETERS, CLUSTER_RESOURCE)
async def remove_role(call: Call) -> Params:
    arn, feature = call.params["RoleArn"], call.params.get("FeatureName")
    async with call.manager.store.change() as document:
        attributes = find_cluster(call.manager, document, call.params["DBClusterIdentifier"])["attributes"]
        roles, name = attributes["AssociatedRoles"], attributes["DBClusterIdentifier"]
        kept = [role for role in roles if role["RoleArn"] != arn or (feature and role.get("FeatureName") != feature)]
        if kept == roles:
            raise ApiError("DBClusterRoleNotFound", f"DBCluster {name} does not have the role {arn[:300]}.", status=404)
        attributes["AssociatedRoles"] = kept
        record_event(document, "db-cluster", name, ["configuration change"], f"Removed the role {arn}")
    return {}

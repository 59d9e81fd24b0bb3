"""Associate IAM roles with a cluster. A cluster of the API may use the manager's `[s3]` while it can assume one."""

from __future__ import annotations

import time

from aurora_mysql.cluster.state.managed_overrides import S3_ACCESS, S3Permissions
from aurora_mysql.iam.document import Entity
from aurora_mysql.iam.request_context import describe_request, describe_source
from aurora_mysql.iam.trust import trusts_service
from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Call, Manager, Service
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.attributes import check_values
from aurora_mysql.manager.services.rds.events import record_event
from aurora_mysql.manager.services.rds.names import CLUSTER_RESOURCE
from aurora_mysql.manager.services.rds.records import find_cluster
from aurora_mysql.manager.tables.clusters import AssociatedRole
from aurora_mysql.manager.tables.document import Document

MAX_ROLES = 5
_PARAMETERS = "DBClusterIdentifier RoleArn FeatureName"
RDS = "rds.amazonaws.com"


def find_role(document: Document, arn: str) -> Entity | None:
    return next((role for role in document["iam"].get("roles", {}).values() if role["arn"] == arn), None)


def find_problem(manager: Manager, document: Document, arn: str, source_arn: str, service: str = RDS) -> str | None:
    """Return the reason why `service` can't assume a role for a cluster or a snapshot now, or None if it can."""
    if (role := find_role(document, arn)) is None:
        return f"The role {arn} does not exist."
    context = describe_request(None, manager.region, time.time()) | describe_source(source_arn)
    if not trusts_service(role["trust"], service, context):
        return f"The trust policy of {arn} does not let the service {service} assume that role for {source_arn}."
    return None


def _list_roles(manager: Manager, cluster: ClusterRef) -> list[AssociatedRole]:
    """Return the cluster's roles with their current status. A role may have been deleted or changed in IAM."""
    cluster_arn = cluster.attributes["DBClusterArn"]
    return [
        role | {"Status": "INVALID"} if find_problem(manager, manager.document, role["RoleArn"], cluster_arn) else role
        for role in cluster.attributes["AssociatedRoles"]
    ]


def _derive_access(manager: Manager, cluster: ClusterRef) -> S3Permissions | None:
    if cluster.is_home:
        return None
    active = (role for role in _list_roles(manager, cluster) if role["Status"] == "ACTIVE")
    # Aurora MySQL's requests name no feature. Other features, such as Lambda, are only recorded.
    features = {role.get("FeatureName", "").lower() for role in active}
    may_load, may_export = bool(features & {"", "s3import"}), bool(features & {"", "s3export"})
    # The instances of an earlier release read only `is_allowed`.
    return {"is_allowed": may_load or may_export, "may_load": may_load, "may_export": may_export}


async def _view_roles(manager: Manager, cluster: ClusterRef, description: Params) -> None:
    description["AssociatedRoles"] = _list_roles(manager, cluster)


hooks.CLUSTER_VIEWS.append(_view_roles)
SERVICE = Service("rds")
SERVICE.add_settings(S3_ACCESS, _derive_access)


@SERVICE.action("AddRoleToDBCluster", _PARAMETERS, CLUSTER_RESOURCE)
async def add_role(call: Call) -> Params:
    manager, arn, feature = call.manager, call.params["RoleArn"], call.params.get("FeatureName")
    check_values(call.params)
    call.require("iam:PassRole", arn)
    async with manager.store.change() as document:
        attributes = find_cluster(manager, document, call.params["DBClusterIdentifier"])["attributes"]
        roles, name = attributes["AssociatedRoles"], attributes["DBClusterIdentifier"]
        if problem := find_problem(manager, document, arn, attributes["DBClusterArn"]):
            raise InvalidParameter(problem)
        if any(role["RoleArn"] == arn and role.get("FeatureName") == (feature or None) for role in roles):
            raise ApiError("DBClusterRoleAlreadyExists", f"DBCluster {name} already has the role {arn}.")
        if len(roles) >= MAX_ROLES:
            raise ApiError("DBClusterRoleQuotaExceeded", f"A cluster has at most {MAX_ROLES} roles.")
        added = AssociatedRole(RoleArn=arn, Status="ACTIVE")
        roles.append(added | {"FeatureName": feature} if feature else added)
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

"""Choose the security groups and the parameter group of a restored cluster or clone whose request names none."""

from __future__ import annotations

from aurora_mysql.cluster.state.guards import has_configured_rules
from aurora_mysql.manager.core.clusters import CLUSTERS
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.ec2.groups import find_group, list_attached_ids, list_groups
from aurora_mysql.manager.services.parameter_groups.groups import CLUSTER_GROUPS
from aurora_mysql.manager.services.rds.hooks import DEFAULT_PARAMETER_GROUP
from aurora_mysql.manager.tables.backups import InheritedGuards, SnapshotRecord
from aurora_mysql.manager.tables.clusters import ClusterRecord
from aurora_mysql.manager.tables.document import Document

_DEFAULT_GROUP_NOTE = "so the cluster has the default security group"


def collect_guards(manager: Manager, cluster: ClusterRecord) -> InheritedGuards:
    """Return a cluster's `security_groups` and `parameter_group`, and whether it `has_configured_rules`."""
    return {
        "security_groups": list_attached_ids(cluster["attributes"]),
        "parameter_group": cluster["attributes"]["DBClusterParameterGroup"],
        "has_configured_rules": cluster["is_home"] and has_configured_rules(manager.directory.home),
    }


def find_snapshot_guards(manager: Manager, document: Document, snapshot: SnapshotRecord) -> InheritedGuards | None:
    """Return the guards that a snapshot recorded, or else those of its cluster. Return None if that is gone too."""
    if "guards" in snapshot["inherits"]:
        return snapshot["inherits"]["guards"]
    resource_id = snapshot["attributes"]["DbClusterResourceId"]
    clusters = (c for c in document[CLUSTERS].values() if c["attributes"]["DbClusterResourceId"] == resource_id)
    return next((collect_guards(manager, cluster) for cluster in clusters), None)


def choose_guards(document: Document, guards: InheritedGuards | None, request: Params) -> tuple[Params, list[str]]:
    """Return the parameters that `request` lacks, and a message for each guard of the source that can't be kept."""
    params: Params = {}
    messages: list[str] = []
    if not request.get("VpcSecurityGroupIds"):
        params["VpcSecurityGroupIds"] = _choose_security_groups(document, guards, messages)
    if not request.get("DBClusterParameterGroupName"):
        name = DEFAULT_PARAMETER_GROUP if guards is None else guards["parameter_group"]
        if CLUSTER_GROUPS.exists(document, name):
            params["DBClusterParameterGroupName"] = name
        else:
            messages.append(f"The source's parameter group {name} was deleted, so the cluster has the default one")
    return params, messages


def _choose_security_groups(document: Document, guards: InheritedGuards | None, messages: list[str]) -> list[str]:
    """Return the source's groups. If it had any and none is left, return the default group, as AWS does."""
    default = [find_group(document, {"GroupName": "default"})["GroupId"]]
    if guards is None:
        messages.append(f"The snapshot does not record its cluster's groups, {_DEFAULT_GROUP_NOTE}")
        return default
    existing = list_groups(document)
    kept = [group_id for group_id in guards["security_groups"] if group_id in existing]
    lost = [f"The source's security group {name} was deleted" for name in guards["security_groups"] if name not in kept]
    if guards["has_configured_rules"]:
        lost.append("The security groups of the source's configuration file are not inherited")
    messages += lost if kept else [f"{text}, {_DEFAULT_GROUP_NOTE}" for text in lost]
    return default if lost and not kept else kept

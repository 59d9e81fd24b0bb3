"""The stored form of a deployment. It names its clusters and instances by resource id, because their names change."""

from __future__ import annotations

from enum import StrEnum
from typing import NotRequired, TypedDict

from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES, ClusterRef
from aurora_mysql.manager.core.store import Document
from aurora_mysql.manager.services.rds.engines import get_mysql_port
from aurora_mysql.manager.services.rds.hooks import Record
from aurora_mysql.network.firewall import Rule

ARN_KIND = "deployment"
#: By identifier.
_TABLE = "rds.blue_green_deployments"


class Status(StrEnum):
    PROVISIONING = "PROVISIONING"
    AVAILABLE = "AVAILABLE"
    INVALID = "INVALID_CONFIGURATION"
    SWITCHING = "SWITCHOVER_IN_PROGRESS"
    FAILED = "SWITCHOVER_FAILED"
    COMPLETED = "SWITCHOVER_COMPLETED"
    DELETING = "DELETING"


class Member(TypedDict):
    """A cluster or an instance of blue, and its counterpart. The ARNs are for resources that have been deleted."""

    blue: str
    green: str
    blue_arn: str
    green_arn: str


class Fence(TypedDict):
    """Blue may have been made read-only at `since_s`. The statements `undo` restore its modes."""

    since_s: float
    undo: list[str]


class Deployment(TypedDict):
    """The field names are stored.

    Attributes:
        user, host, password: the account with which green reads blue's binary log. `host` is green's address.
        server_id: green's id while it follows, which must differ from blue's.
        gtids: blue's transactions that the clone contains.
        unlogged: blue's last changes that its binary log omits, at the time of the clone.
        deadline_s: the end of the running switchover's timeout.
    """

    name: str
    created_s: float
    status: str
    details: str
    cluster: Member
    instances: list[Member]
    user: str
    host: str
    password: str
    server_id: int
    gtids: str
    unlogged: dict[str, str]
    deadline_s: float
    fence: NotRequired[Fence]


def get_deployments(document: Document) -> dict[str, Deployment]:
    return document[_TABLE]


def find_active(document: Document, resource_id: str) -> tuple[str, Deployment] | None:
    """Return the identifier and the record of the deployment whose blue or green cluster this still is."""
    for identifier, deployment in get_deployments(document).items():
        member = deployment["cluster"]
        if resource_id in (member["blue"], member["green"]) and deployment["status"] != Status.COMPLETED:
            return identifier, deployment
    return None


def index_resources(document: Document) -> dict[str, Record]:
    """Return the records of all clusters and instances by resource id."""
    clusters = {record["attributes"]["DbClusterResourceId"]: record for record in document[CLUSTERS].values()}
    return clusters | {record["attributes"]["DbiResourceId"]: record for record in document[INSTANCES].values()}


def get_resource_id(record: Record) -> str:
    return str(record["attributes"].get("DbiResourceId") or record["attributes"]["DbClusterResourceId"])


def get_arn(record: Record) -> str:
    return str(record["attributes"].get("DBInstanceArn") or record["attributes"]["DBClusterArn"])


def build_member(blue: Record, green: Record) -> Member:
    return Member(
        blue=get_resource_id(blue), green=get_resource_id(green), blue_arn=get_arn(blue), green_arn=get_arn(green)
    )


def list_follower_rules(document: Document, cluster: ClusterRef) -> list[Rule]:
    """Return the inbound rule with which green passes the security groups of a blue cluster."""
    found = find_active(document, cluster.resource_id)
    if found is None or found[1]["cluster"]["blue"] != cluster.resource_id:
        return []
    port = get_mysql_port(cluster.attributes)
    return [(f"{found[1]['host']}/32", port, port)]

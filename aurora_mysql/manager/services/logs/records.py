"""The log groups: those that clusters export, which follow a cluster's identifier, and those that the state records."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from aurora_mysql.manager.core.clusters import ClusterRef
from aurora_mysql.manager.core.context import Call, Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.services.logs.files import KINDS
from aurora_mysql.manager.services.parameter_groups.delivery import is_audit_upload_enabled
from aurora_mysql.manager.tables.monitoring import LogGroupAttributes

#: By name, the members of LogGroup that a user has set. A record stays with its name when a cluster is renamed.
GROUPS: Final = "logs.groups"
#: By a cluster's resource id and then by the kind of log, the time in milliseconds at which its group was last deleted.
DELETIONS: Final = "logs.deletions"
_DAY_MS = 86_400_000


@dataclass(frozen=True, slots=True)
class Group:
    """A group with its members of LogGroup. It has no streams unless `cluster` exports its log `kind` to it."""

    name: str
    arn: str
    attributes: LogGroupAttributes
    cluster: ClusterRef | None = None
    kind: str = ""
    deleted_ms: int = 0

    def find_oldest_ms(self, now_ms: int) -> int:
        """Return the time before which the group shows no events."""
        days = self.attributes.get("retentionInDays")
        return max(self.deleted_ms, 0 if days is None else now_ms - days * _DAY_MS)


def format_group_arn(manager: Manager, name: str) -> str:
    return manager.format_arn("logs", f"log-group:{name}")


def list_groups(manager: Manager) -> dict[str, Group]:
    stored = manager.document[GROUPS]
    groups = {name: Group(name, format_group_arn(manager, name), attributes) for name, attributes in stored.items()}
    for identifier, cluster in manager.clusters.items():
        exported = cluster.attributes.get("EnabledCloudwatchLogsExports", ())
        created_s = cluster.attributes.get("ClusterCreateTime")
        default: LogGroupAttributes = {"creationTime": None if created_s is None else int(created_s * 1000)}
        deletions = manager.document[DELETIONS].get(cluster.resource_id, {})
        for kind in KINDS:
            if kind in exported or (kind == "audit" and is_audit_upload_enabled(manager, cluster)):
                name = f"/aws/rds/cluster/{identifier}/{kind}"
                arn, attributes = format_group_arn(manager, name), stored.get(name, default)
                groups[name] = Group(name, arn, attributes, cluster, kind, deletions.get(kind, 0))
    return groups


def find_group(call: Call) -> Group:
    """Return the group that the request names. Raises ApiError."""
    if (group := list_groups(call.manager).get(_resolve_name(call))) is None:
        message = "The specified log group does not exist. A cluster has groups for its EnabledCloudwatchLogsExports."
        raise ApiError("ResourceNotFoundException", message)
    return group


def find_arns(call: Call) -> list[str]:
    """Return the ARN on which the caller needs permission. A policy matches it with `log-group:NAME:*`."""
    return [f"{format_group_arn(call.manager, _resolve_name(call))}:log-stream:{call.params.get('logStreamName', '')}"]


def _resolve_name(call: Call) -> str:
    params = call.params
    text: str = params.get("logGroupName") or params.get("logGroupIdentifier") or params.get("resourceArn", "")
    return text.removeprefix(format_group_arn(call.manager, "")).removesuffix(":*")

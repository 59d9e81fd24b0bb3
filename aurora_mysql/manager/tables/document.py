"""The tables of the manager's state, each with the type of its content.

A module that uses a table names it with a `Final` constant, so that mypy knows the type of `document[NAME]`.
"""

import json
from collections.abc import Callable, Mapping
from typing import TypedDict

from aurora_mysql.iam.document import IdentityDocument
from aurora_mysql.manager.tables.backups import ExportRecord, RetiredBucket, SnapshotRecord
from aurora_mysql.manager.tables.clusters import ClusterRecord, InstanceRecord, ParameterGroup
from aurora_mysql.manager.tables.deployments import Deployment
from aurora_mysql.manager.tables.global_clusters import GlobalRecord
from aurora_mysql.manager.tables.monitoring import (
    AlarmHistory,
    AlarmRecord,
    Events,
    EventSubscription,
    LogGroupAttributes,
)
from aurora_mysql.manager.tables.network import ClusterEndpoint, DnsIdentity, SecurityGroup, SubnetGroup
from aurora_mysql.manager.tables.notifications import Outbox, Signer, Subscription
from aurora_mysql.manager.tables.scaling import ActivityRecord, TargetRecord
from aurora_mysql.manager.tables.secrets import AdminKey, Secret

Document = TypedDict(
    "Document",
    {
        "admin_key": AdminKey,
        "autoscaling.activities": dict[str, list[ActivityRecord]],
        "autoscaling.targets": dict[str, TargetRecord],
        "cloudwatch.alarm_history": AlarmHistory,
        "cloudwatch.alarms": dict[str, AlarmRecord],
        "dns.identity": DnsIdentity,
        "ec2.security_groups": dict[str, SecurityGroup],
        "iam": IdentityDocument,
        "logs.deletions": dict[str, dict[str, int]],
        "logs.groups": dict[str, LogGroupAttributes],
        "rds.blue_green_deployments": dict[str, Deployment],
        "rds.cluster_parameter_groups": dict[str, ParameterGroup],
        "rds.clusters": dict[str, ClusterRecord],
        "rds.custom_endpoints": dict[str, ClusterEndpoint],
        "rds.deleted": dict[str, str | bool],
        "rds.deleted_snapshots": dict[str, bool],
        "rds.event_subscriptions": dict[str, EventSubscription],
        "rds.events": Events,
        "rds.export_tasks": dict[str, ExportRecord],
        "rds.global_clusters": dict[str, GlobalRecord],
        "rds.instances": dict[str, InstanceRecord],
        "rds.parameter_groups": dict[str, ParameterGroup],
        "rds.released_addresses": dict[str, list[str]],
        "rds.retired_buckets": dict[str, RetiredBucket],
        "rds.snapshots": dict[str, SnapshotRecord],
        "rds.subnet_groups": dict[str, SubnetGroup],
        "rds.unreplicated_elsewhere": dict[str, list[str]],
        "secretsmanager.secrets": dict[str, Secret],
        "sns.outbox": Outbox,
        "sns.signer": Signer,
        "sns.subscriptions": dict[str, Subscription],
        "sns.topics": dict[str, dict[str, str]],
        "tags": dict[str, dict[str, str]],
    },
)


def parse_document(text: str) -> Document:
    """Return the document in a JSON text. Missing tables are empty, and a newer release's tables and keys are kept."""
    tables = json.loads(text)
    for name in list_fields(Document):
        tables.setdefault(name, {})
    document: Document = tables
    return document


def format_document(document: Document) -> str:
    """Return the JSON text that is stored, which omits empty tables."""
    return json.dumps({name: table for name, table in document.items() if table})


def list_fields(record_type: Callable[..., object]) -> list[str]:
    """Return the names of a TypedDict's fields, including the inherited ones."""
    return list(record_type.__annotations__)


def select_fields[T](record_type: Callable[..., T], source: Mapping[str, object]) -> T:
    """Return a TypedDict with those of its fields that `source` has.

    The values are not checked, so `source` must be another record, or parameters that botocore's model has validated.
    """
    return record_type(**{name: source[name] for name in list_fields(record_type) if name in source})

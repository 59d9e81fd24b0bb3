"""Build DBCluster and DBInstance from the records and from what the supervisors report."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from aurora_mysql.cluster.process.status_document import InstanceStatus, StatusDocument
from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef, list_clusters
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.tags import list_tags
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.client_addresses import ClientAddresses
from aurora_mysql.manager.services.rds.maintenance import describe_pending
from aurora_mysql.manager.services.rds.observer import SILENT, Observer, find_writer, index_members, is_serving
from aurora_mysql.manager.services.rds.reconciler.delays import Delays
from aurora_mysql.manager.services.rds.records import list_visible_instances
from aurora_mysql.manager.services.rds.secondaries import is_secondary, is_seeding
from aurora_mysql.manager.services.rds.zones import choose_shown_zone, find_zone, is_multi_az, list_machine_zones
from aurora_mysql.manager.tables.backups import SnapshotRecord
from aurora_mysql.manager.tables.clusters import Backtrack, ClusterRecord, InstanceRecord
from aurora_mysql.manager.tables.document import Document

#: The attributes of a cluster for which AWS has no member.
_HIDDEN = ("MysqlPort", "RoutingEndpoint", "LowerCaseTableNames")
#: The members that an instance reports from its cluster.
_INHERITED = [
    "EngineVersion",
    "MasterUsername",
    "AllocatedStorage",
    "BackupRetentionPeriod",
    "PreferredBackupWindow",
    "VpcSecurityGroups",
    "StorageEncrypted",
    "KmsKeyId",
    "IAMDatabaseAuthenticationEnabled",
    "EnabledCloudwatchLogsExports",
    "NetworkType",
]


async def describe_clusters(manager: Manager, document: Document, records: Sequence[ClusterRecord]) -> list[Params]:
    """Describe clusters of `document`, which may no longer be the current one."""
    known = list_clusters(manager.directory, document)
    clusters = [known[record["attributes"]["DBClusterIdentifier"]] for record in records]
    descriptions, zones = [], list_machine_zones(manager)
    for cluster, status in zip(clusters, await manager.get_component(Observer).fetch_all(clusters), strict=True):
        descriptions.append(_describe_cluster(manager, document, cluster, status, zones))
        for view in hooks.CLUSTER_VIEWS:
            await view(manager, cluster, descriptions[-1])
        _name_cluster_endpoints(ClientAddresses.for_api(manager, cluster), descriptions[-1])
    return descriptions


async def describe_instances(manager: Manager, document: Document, records: Sequence[InstanceRecord]) -> list[Params]:
    """Describe instances of `document`, which may no longer be the current one."""
    known = list_clusters(manager.directory, document)
    names = list({record["attributes"]["DBClusterIdentifier"] for record in records})
    statuses = dict(zip(names, await manager.get_component(Observer).fetch_all([known[n] for n in names]), strict=True))
    descriptions, zones = [], list_machine_zones(manager)
    for record in records:
        name = record["attributes"]["DBClusterIdentifier"]
        descriptions.append(_describe_instance(manager, document, known[name], record, statuses[name], zones))
        for view in hooks.INSTANCE_VIEWS:
            await view(manager, known[name], descriptions[-1])
        _name_instance_endpoint(ClientAddresses.for_api(manager, known[name]), descriptions[-1], statuses[name])
    return descriptions


def _name_cluster_endpoints(addresses: ClientAddresses, description: Params) -> None:
    port = description["Port"]
    description["Endpoint"], description["Port"] = addresses.choose("cluster", description["Endpoint"], port)
    description["ReaderEndpoint"], _ = addresses.choose("reader", description["ReaderEndpoint"], port)


def _name_instance_endpoint(addresses: ClientAddresses, description: Params, status: StatusDocument | None) -> None:
    if endpoint := description.get("Endpoint"):
        host = addresses.choose_for_instance(description["DBInstanceIdentifier"], endpoint, status)
        description["Endpoint"] = endpoint | {"Address": host}


def apply_filters[R: (ClusterRecord, InstanceRecord, SnapshotRecord, Backtrack)](
    params: Params, records: Sequence[R], members: Mapping[str, str]
) -> list[R]:
    """Return the records that pass `Filters`. `members` maps a filter's name to an attribute. A value may be an ARN."""
    for entry in params.get("Filters", ()):
        if (member := members.get(entry["Name"])) is None:
            raise InvalidParameter(f"The supported filters are {', '.join(members)}.")
        values = {value.rpartition(":")[2].lower() for value in entry["Values"]}
        records = [record for record in records if str(record["attributes"].get(member, "")).lower() in values]
    return list(records)


def derive_cluster_status(
    record: ClusterRecord, instances: Sequence[InstanceRecord], status: StatusDocument | None, *, is_silent: bool
) -> str:
    stored = record["attributes"]["Status"]
    if record["is_home"] and status is None and not is_silent:
        return "stopped"
    states = {instance["attributes"]["DBInstanceStatus"] for instance in instances}
    if stored != "available" or states <= {"creating", "deleting"}:
        return stored
    if record["operations"]:
        return record["operations"][0]["status"]
    if find_writer(status) is not None or (status is None and is_silent):
        return "available"
    if states != {"available"}:
        return "modifying"
    return "failing-over" if any(map(is_serving, index_members(status).values())) else "starting"


def derive_instance_status(
    cluster: ClusterRecord, record: InstanceRecord, status: StatusDocument | None, *, is_silent: bool
) -> str:
    stored = record["attributes"]["DBInstanceStatus"]
    cluster_status = cluster["attributes"]["Status"]
    if stored != "deleting" and cluster_status not in ("available", "creating"):
        return cluster_status
    if stored != "available" or (status is None and is_silent):
        return stored
    if status is None:
        return "stopped" if cluster["is_home"] else "starting"
    member = index_members(status).get(record["attributes"]["DBInstanceIdentifier"])
    return "available" if is_serving(member) else "rebooting"


def _describe_doubts(delay: str, other_zone: str | None, *, is_silent: bool) -> Params:
    """Return the `StatusInfos` that say why a status is unfinished or only the last known one, and the actual zone."""
    reasons = {"waiting": delay, "unknown": SILENT if is_silent else ""}
    infos = [
        {"StatusType": "manager", "Normal": False, "Status": status, "Message": message}
        for status, message in reasons.items()
        if message
    ]
    if other_zone:
        message = f"The instance runs in {other_zone}"
        infos.append({"StatusType": "manager", "Normal": True, "Status": "other zone", "Message": message})
    return {"StatusInfos": infos} if infos else {}


def _describe_cluster(
    manager: Manager, document: Document, cluster: ClusterRef, status: StatusDocument | None, zones: dict[str, str]
) -> Params:
    record = document[CLUSTERS][cluster.identifier]
    is_silent = manager.get_component(Observer).is_silent(cluster.resource_id)
    instances = list_visible_instances(document, cluster.identifier)
    names = [instance["attributes"]["DBInstanceIdentifier"] for instance in instances]
    writer = find_writer(status)
    if writer is None and not any(map(is_serving, index_members(status).values())):
        # As in Aurora, a cluster that is stopped or being created shows the instance that is meant to be its writer.
        writer = record["last_writer"] if record.get("last_writer") in names else next(iter(names), None)
    has_writer = not (is_seeding(record) or is_secondary(cluster))
    members = [
        {
            "DBInstanceIdentifier": name,
            "IsClusterWriter": name == writer and has_writer,
            "DBClusterParameterGroupStatus": "in-sync",
            "PromotionTier": instance["attributes"]["PromotionTier"],
        }
        for name, instance in zip(names, instances, strict=True)
    ]
    return {
        **{name: value for name, value in cluster.attributes.items() if name not in _HIDDEN},
        **({"PendingModifiedValues": describe_pending(record)} if "pending" in record else {}),
        "Status": derive_cluster_status(record, instances, status, is_silent=is_silent),
        **_describe_doubts("", None, is_silent=is_silent),
        "DBClusterMembers": members,
        "MultiAZ": is_multi_az(record, instances, zones),
        "TagList": list_tags(document, cluster.attributes["DBClusterArn"]),
    }


def _describe_progress(member: InstanceStatus | None) -> Params:
    """Return the progress of an instance that is filling its row store."""
    return (
        {}
        if member is None or member.get("has_tables", True)
        else {"PercentProgress": f"{member['warm_percent'] or 0:g}"}
    )


def _describe_instance(
    manager: Manager,
    document: Document,
    ref: ClusterRef,
    record: InstanceRecord,
    status: StatusDocument | None,
    zones: dict[str, str],
) -> Params:
    attributes = record["attributes"]
    is_silent = manager.get_component(Observer).is_silent(ref.resource_id)
    is_done = attributes["DBInstanceStatus"] == "available"
    delay = "" if is_done else manager.get_component(Delays).get_reason(ref, attributes["DBInstanceIdentifier"])
    cluster = document[CLUSTERS][attributes["DBClusterIdentifier"]]
    shared, zone = cluster["attributes"], find_zone(cluster, record, zones)
    shown_zone = choose_shown_zone(cluster, record, zone)
    return {
        **{member: value for member, value in shared.items() if member in _INHERITED},
        "DBName": shared.get("DatabaseName"),
        "DBSubnetGroup": {"DBSubnetGroupName": shared["DBSubnetGroup"], "SubnetGroupStatus": "Complete", "Subnets": []},
        "StorageType": shared.get("StorageType", "aurora"),
        "LicenseModel": "general-public-license",
        "MultiAZ": False,
        "DeletionProtection": False,
        "DbInstancePort": 0,
        "DBSecurityGroups": [],
        "OptionGroupMemberships": [],
        "ReadReplicaDBInstanceIdentifiers": [],
        "PendingModifiedValues": describe_pending(record),
        **attributes,
        "DBInstanceStatus": derive_instance_status(cluster, record, status, is_silent=is_silent),
        **_describe_doubts(delay, None if zone == shown_zone else zone, is_silent=is_silent),
        "AvailabilityZone": shown_zone,
        **_describe_progress(index_members(status).get(attributes["DBInstanceIdentifier"])),
        "TagList": list_tags(document, attributes["DBInstanceArn"]),
    }

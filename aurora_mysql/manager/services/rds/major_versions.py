"""Upgrade the major version of aurora-mysql clusters, and keep their records equal to what their data says.

While an upgrade is queued, a record has the wanted version. At all other times it follows the writer, because the
command line can upgrade a cluster too.
"""

from __future__ import annotations

import logging
import time

from aurora_mysql.catalog.engine_versions import MYSQL_80, EngineVersion
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.errors import ConfigError
from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef
from aurora_mysql.manager.core.context import Manager
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.rds import hooks, records
from aurora_mysql.manager.services.rds.attributes import name_default_group
from aurora_mysql.manager.services.rds.engines import MYSQL, MYSQL_FAMILIES, get_mysql_version
from aurora_mysql.manager.services.rds.observer import Observer, index_members, is_leader
from aurora_mysql.manager.services.rds.secondaries import is_seeding
from aurora_mysql.manager.tables.clusters import ClusterRecord
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.util.formats import Format

log = logging.getLogger(__name__)

_INVALID_COMBINATION = "InvalidParameterCombination"
_QUERY_TIMEOUT_S = 3.0


def check_upgrade(manager: Manager, record: ClusterRecord, params: Params) -> None:
    """Raise ApiError if ModifyDBCluster asks for a major version that the cluster can't get."""
    attributes = record["attributes"]
    wanted = params.get("EngineVersion")
    if attributes["Engine"] != MYSQL or not wanted or not _is_upgrade(attributes["EngineVersion"], wanted):
        return
    if not params.get("AllowMajorVersionUpgrade"):
        raise ApiError(_INVALID_COMBINATION, "An upgrade to a new major version needs AllowMajorVersionUpgrade.")
    cluster = manager.clusters[attributes["DBClusterIdentifier"]]
    require_format(manager, Format.ENGINE_VERSION, f"EngineVersion {wanted}", cluster)


def _is_upgrade(current: str, wanted: str) -> bool:
    """Return whether `wanted` has a later major version. Raises ApiError if it has an earlier one."""
    if get_mysql_version(wanted) < get_mysql_version(current):
        raise ApiError(_INVALID_COMBINATION, f"Cannot upgrade {MYSQL} from {current} to {wanted}.")
    return get_mysql_version(wanted) > get_mysql_version(current)


def require_format(manager: Manager, wanted: Format, feature: str, cluster: ClusterRef | None = None) -> None:
    """Raise ApiError if another machine's manager, or a process of `cluster`, may be of an earlier release."""
    try:
        if manager.has_several_machines:
            manager.directory.home.formats.require(wanted, feature)
        # A stopped cluster activates the format when it starts.
        if cluster is not None and cluster.directory.find_process("supervisor") is not None:
            cluster.directory.formats.require(wanted, feature)
    except ConfigError as error:
        raise ApiError("InvalidDBClusterStateFault", f"{error}.") from None


def queue_upgrade(document: Document, record: ClusterRecord, data_version: str) -> None:
    """Queue an upgrade if the record has a later major version than its data. Raises ApiError for an earlier one."""
    attributes = record["attributes"]
    if attributes["Engine"] == MYSQL and _is_upgrade(data_version, attributes["EngineVersion"]):
        records.queue_operation(record, records.UPGRADE_ENGINE, "upgrading")
        record["previous_version"] = {"name": data_version, "until_s": time.time()}
        update_default_groups(document, record)


def prepare_restored(document: Document, record: ClusterRecord, source_version: str, *, is_requested: bool) -> None:
    """Make a restored cluster get the version that its request names. Raises ApiError if the source's is later."""
    queue_upgrade(document, record, source_version)
    update_default_groups(document, record)
    # The data may predate an upgrade through the command line, whose time no record has.
    if is_requested and (settled := _find_settled(record)) is not None and settled[0] != MYSQL_80:
        records.queue_operation(record, records.UPGRADE_ENGINE, "upgrading")


def update_default_groups(document: Document, record: ClusterRecord) -> None:
    """Replace the default parameter groups of another MySQL version, in a cluster and in its instances."""
    attributes = record["attributes"]
    if attributes["Engine"] != MYSQL:
        return
    defaults = [f"default.{family}" for family in MYSQL_FAMILIES]
    if attributes["DBClusterParameterGroup"] in defaults:
        attributes["DBClusterParameterGroup"] = name_default_group(attributes)
    for instance in records.list_instances(document, attributes["DBClusterIdentifier"]):
        group = instance["attributes"]["DBParameterGroups"][0]
        if group["DBParameterGroupName"] in defaults:
            group["DBParameterGroupName"] = name_default_group(attributes)


def find_version_at(record: ClusterRecord, time_s: float) -> str:
    """Return the EngineVersion that a cluster had at a time."""
    previous = record.get("previous_version")
    return previous["name"] if previous and time_s < previous["until_s"] else record["attributes"]["EngineVersion"]


def _find_settled(record: ClusterRecord) -> tuple[EngineVersion, bool] | None:
    """Return the recorded version and lower_case_table_names, or None unless the data should have them by now."""
    attributes = record["attributes"]
    if attributes["Engine"] != MYSQL or any(op["kind"] == records.UPGRADE_ENGINE for op in record["operations"]):
        return None
    return get_mysql_version(attributes["EngineVersion"]), attributes.get("LowerCaseTableNames", False)


async def follow_writer(manager: Manager, cluster: ClusterRef) -> None:
    """Correct the record if the cluster's writer has another major version or lower_case_table_names."""
    members = index_members(manager.get_component(Observer).get_last(cluster.resource_id)).values()
    seen = next((member.get("engine") for member in members if is_leader(member)), None)
    recorded = _find_settled(manager.document[CLUSTERS][cluster.identifier])
    if seen is None or is_seeding(manager.document[CLUSTERS][cluster.identifier]):
        return
    if recorded in (None, (get_mysql_version(seen["version"]), seen["lower_case_table_names"])):
        return
    try:  # the status comes from a heartbeat, which may predate an upgrade
        result = await cluster.query("SELECT @@version, @@lower_case_table_names", timeout_s=_QUERY_TIMEOUT_S)
    except ControlError as error:
        log.debug("cluster %s did not confirm its engine version: %s", cluster.identifier, error)
        return
    server_version, lower_case = result["rows"][0]
    async with manager.store.change() as document:
        record = document[CLUSTERS][cluster.identifier]
        if _find_settled(record) == recorded:
            _update_record(document, record, get_mysql_version(str(server_version)), is_lower_case=bool(lower_case))


def _update_record(document: Document, record: ClusterRecord, version: EngineVersion, *, is_lower_case: bool) -> None:
    attributes = record["attributes"]
    if is_lower_case != attributes.get("LowerCaseTableNames", False):
        attributes["LowerCaseTableNames"] = is_lower_case
    if version == get_mysql_version(attributes["EngineVersion"]):
        return
    attributes["EngineVersion"] = version.api_name
    update_default_groups(document, record)
    record.pop("previous_version", None)
    if record.get("pending", {}).pop("EngineVersion", None) and not record["pending"]:
        del record["pending"]


def _check_new_cluster(change: hooks.Change[ClusterRecord]) -> None:
    attributes = change.record["attributes"]
    version = attributes["EngineVersion"]
    if change.is_new and attributes["Engine"] == MYSQL and get_mysql_version(version) != MYSQL_80:
        require_format(change.call.manager, Format.ENGINE_VERSION, f"EngineVersion {version}")


hooks.CLUSTER_CHECKS.append(_check_new_cluster)
hooks.CLUSTER_STEPS.append(follow_writer)

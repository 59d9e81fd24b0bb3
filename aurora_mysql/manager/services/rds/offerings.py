"""The actions that list what is on offer: engine versions, instance classes, and features that don't exist here."""

from __future__ import annotations

from aurora_mysql.manager.core.context import Call, Params, Service
from aurora_mysql.manager.core.errors import ApiError
from aurora_mysql.manager.core.paging import by_members, paginate
from aurora_mysql.manager.services.rds.attributes import ENGINE, ENGINE_VERSION, LOG_TYPES, is_engine_version
from aurora_mysql.manager.services.rds.classes import CLASS_NAMES
from aurora_mysql.manager.services.rds.new_cluster import list_zones

SERVICE = Service("rds")

_FAMILY, _LICENSE = "aurora-mysql8.0", "general-public-license"


def _list_versions(params: Params) -> list[str]:
    """Return the version that the request asks for. Every version of Aurora MySQL 3 runs the same engine here."""
    version = params.get("EngineVersion") or ENGINE_VERSION
    if (params.get("Engine") or ENGINE) != ENGINE or not is_engine_version(version):
        return []
    return [ENGINE_VERSION if ENGINE_VERSION.startswith(version) else version]


@SERVICE.action(
    "DescribeDBEngineVersions",
    "Engine EngineVersion DBParameterGroupFamily DefaultOnly IncludeAll ListSupportedCharacterSets"
    " ListSupportedTimezones MaxRecords Marker",
)
async def describe_db_engine_versions(call: Call) -> Params:
    versions = [
        {
            "Engine": ENGINE,
            "EngineVersion": version,
            "MajorEngineVersion": "8.0",
            "DBParameterGroupFamily": _FAMILY,
            "DBEngineDescription": "Aurora MySQL",
            "DBEngineVersionDescription": "aurora-mysql (compatible with MySQL 8.0)",
            "Status": "available",
            "ValidUpgradeTarget": [],
            "ExportableLogTypes": list(LOG_TYPES),
            "SupportedEngineModes": ["provisioned"],
            "SupportsLogExportsToCloudwatchLogs": True,
            "SupportsLocalWriteForwarding": True,
            "SupportsReadReplica": False,
            "SupportsParallelQuery": False,
            "SupportsGlobalDatabases": False,
        }
        for version in _list_versions(call.params)
        if (call.params.get("DBParameterGroupFamily") or _FAMILY) == _FAMILY
    ]
    return paginate(call.params, "DBEngineVersions", versions, by_members("EngineVersion"))


@SERVICE.action(
    "DescribeOrderableDBInstanceOptions", "Engine EngineVersion DBInstanceClass LicenseModel Vpc MaxRecords Marker"
)
async def describe_orderable_db_instance_options(call: Call) -> Params:
    params = call.params
    options: list[Params] = [
        {
            "Engine": ENGINE,
            "EngineVersion": version,
            "DBInstanceClass": name,
            "LicenseModel": _LICENSE,
            "AvailabilityZones": [{"Name": zone} for zone in list_zones(call.manager)],
            "StorageType": "aurora",
            "Vpc": True,
            "SupportedEngineModes": ["provisioned"],
            "SupportedNetworkTypes": ["IPV4"],
            "SupportsClusters": True,
            "SupportsStorageEncryption": True,
            "SupportsIAMDatabaseAuthentication": True,
        }
        for version in _list_versions(params)
        for name in CLASS_NAMES
        if (params.get("DBInstanceClass") or name) == name and (params.get("LicenseModel") or _LICENSE) == _LICENSE
    ]
    positions = {name: position for position, name in enumerate(CLASS_NAMES)}
    return paginate(params, "OrderableDBInstanceOptions", options, lambda one: (positions[one["DBInstanceClass"]],))


@SERVICE.action("DescribeGlobalClusters", "GlobalClusterIdentifier Filters MaxRecords Marker")
async def describe_global_clusters(call: Call) -> Params:
    """Return no global cluster, because the API can't create one. Terraform asks whenever it reads a cluster."""
    if name := call.params.get("GlobalClusterIdentifier"):
        raise ApiError("GlobalClusterNotFoundFault", f"Global cluster {name[:200]} not found.", status=404)
    return {"GlobalClusters": []}


@SERVICE.action("DescribePendingMaintenanceActions", "ResourceIdentifier Filters MaxRecords Marker")
async def describe_pending_maintenance_actions(_: Call) -> Params:
    """Return no action, because every change is applied at once."""
    return {"PendingMaintenanceActions": []}

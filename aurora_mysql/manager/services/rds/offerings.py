"""The actions that list what is on offer: engine versions, instance classes, and features that don't exist here."""

from __future__ import annotations

from aurora_mysql.catalog.engine_versions import ENGINE_VERSIONS
from aurora_mysql.manager.core.context import Call, Service
from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.core.paging import by_members, paginate
from aurora_mysql.manager.services.rds.attributes import LOG_TYPES
from aurora_mysql.manager.services.rds.classes import CLASS_NAMES
from aurora_mysql.manager.services.rds.engines import (
    ENGINES,
    MYSQL,
    find_default_version,
    get_family,
    get_mysql_version,
    is_version,
)
from aurora_mysql.manager.services.rds.new_cluster import list_zones

SERVICE = Service("rds")

_LICENSE = "general-public-license"


def _list_versions(params: Params) -> list[tuple[str, str]]:
    """Return the engine with each version that the request asks for. The default version is the first."""
    if (engine := params.get("Engine") or MYSQL) not in ENGINES:
        return []
    try:
        installed = find_default_version(engine)
    except InvalidParameter:  # PostgreSQL's programs are missing
        return []
    offered = [version.api_name for version in ENGINE_VERSIONS.values()] if engine == MYSQL else [installed]
    if not (wanted := params.get("EngineVersion")):
        return [(engine, version) for version in offered]
    if not is_version(engine, wanted):
        return []
    return [(engine, next((version for version in offered if version.startswith(wanted)), wanted))]


def _describe_version(engine: str, version: str) -> str:
    compatible = f"MySQL {get_mysql_version(version).major}" if engine == MYSQL else "PostgreSQL"
    return f"aurora-mysql (compatible with {compatible})"


def _list_upgrade_targets(engine: str, version: str) -> list[Params]:
    return [
        {
            "Engine": engine,
            "EngineVersion": target.api_name,
            "Description": _describe_version(engine, target.api_name),
            "AutoUpgrade": False,
            "IsMajorVersionUpgrade": True,
            "SupportedEngineModes": ["provisioned"],
        }
        for target in ENGINE_VERSIONS.values()
        if engine == MYSQL and target > get_mysql_version(version)
    ]


@SERVICE.action(
    "DescribeDBEngineVersions",
    "Engine EngineVersion DBParameterGroupFamily DefaultOnly IncludeAll ListSupportedCharacterSets"
    " ListSupportedTimezones MaxRecords Marker",
)
async def describe_db_engine_versions(call: Call) -> Params:
    versions = [
        {
            "Engine": engine,
            "EngineVersion": version,
            "MajorEngineVersion": get_family(engine, version).removeprefix(engine),
            "DBParameterGroupFamily": get_family(engine, version),
            "DBEngineDescription": "Aurora MySQL" if engine == MYSQL else "Aurora PostgreSQL",
            "DBEngineVersionDescription": _describe_version(engine, version),
            "Status": "available",
            "ValidUpgradeTarget": _list_upgrade_targets(engine, version),
            "ExportableLogTypes": list(LOG_TYPES[engine]),
            "SupportedEngineModes": ["provisioned"],
            "SupportsLogExportsToCloudwatchLogs": True,
            "SupportsLocalWriteForwarding": engine == MYSQL,
            "SupportsReadReplica": False,
            "SupportsParallelQuery": False,
            "SupportsGlobalDatabases": call.manager.has_several_machines,
        }
        for engine, version in _list_versions(call.params)
        if call.params.get("DBParameterGroupFamily") in (None, "", get_family(engine, version))
    ]
    if call.params.get("DefaultOnly"):
        versions = versions[:1]
    return paginate(call.params, "DBEngineVersions", versions, by_members("EngineVersion"))


@SERVICE.action(
    "DescribeOrderableDBInstanceOptions", "Engine EngineVersion DBInstanceClass LicenseModel Vpc MaxRecords Marker"
)
async def describe_orderable_db_instance_options(call: Call) -> Params:
    params = call.params
    options: list[Params] = [
        {
            "Engine": engine,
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
        for engine, version in _list_versions(params)
        for name in CLASS_NAMES
        if (params.get("DBInstanceClass") or name) == name and (params.get("LicenseModel") or _LICENSE) == _LICENSE
    ]
    positions = {name: position for position, name in enumerate(CLASS_NAMES)}
    return paginate(
        params,
        "OrderableDBInstanceOptions",
        options,
        lambda one: (one["EngineVersion"], positions[one["DBInstanceClass"]]),
    )


@SERVICE.action("DescribePendingMaintenanceActions", "ResourceIdentifier Filters MaxRecords Marker")
async def describe_pending_maintenance_actions(_: Call) -> Params:
    """Return no action, because the manager schedules no updates of its own."""
    return {"PendingMaintenanceActions": []}

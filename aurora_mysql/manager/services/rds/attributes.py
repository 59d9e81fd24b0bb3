"""Validate the parameters that creating, restoring and modifying share, and turn them into attributes."""

from __future__ import annotations

import re

from aurora_mysql.catalog.engine_versions import ENGINE_VERSIONS
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.core.models import Params
from aurora_mysql.manager.services.rds.engines import (
    ENGINES,
    MYSQL,
    POSTGRESQL,
    find_default_version,
    get_family,
    is_version,
)
from aurora_mysql.manager.services.rds.time_windows import BACKUP_WINDOW, DEFAULTS, MAINTENANCE_WINDOW
from aurora_mysql.manager.tables.clusters import (
    ClusterAttributes,
    ClusterOptions,
    InstanceAttributes,
    InstanceOptions,
    ParameterGroupMembership,
)
from aurora_mysql.manager.tables.document import list_fields, select_fields
from aurora_mysql.sql.context.variables.log_variables import POSTGRESQL_LOG

_COMMON_LOG_TYPES = ("audit", "error", "general", "slowquery")
#: By engine, the logs that a cluster can export.
LOG_TYPES = {MYSQL: _COMMON_LOG_TYPES, POSTGRESQL: (*_COMMON_LOG_TYPES, POSTGRESQL_LOG)}
MAX_TEXT_CHARS = 255

_SYSTEM_DATABASES = ("mysql", "sys", "information_schema", "performance_schema")
_RANGES = {
    "Port": (1150, 65535),
    "BackupRetentionPeriod": (1, 35),
    "BacktrackWindow": (0, 72 * 3600),
    "PromotionTier": (0, 15),
}
_CHOICES = {"Engine": ENGINES, "EngineMode": ("provisioned",), "NetworkType": ("IPV4",)}

#: For the `accepts` of actions.
CLUSTER_PARAMETERS = (
    f"{' '.join(list_fields(ClusterOptions))} DBClusterIdentifier Port EngineMode DBClusterParameterGroupName"
    " VpcSecurityGroupIds EnableIAMDatabaseAuthentication EnableHttpEndpoint EnablePerformanceInsights"
    " EnableLocalWriteForwarding ServerlessV2ScalingConfiguration ManageMasterUserPassword MasterUserSecretKmsKeyId"
)
INSTANCE_PARAMETERS = (
    f"{' '.join(list_fields(InstanceOptions))} DBInstanceIdentifier DBInstanceClass DBParameterGroupName"
    " EnablePerformanceInsights"
)


def check_values(params: Params) -> None:
    """Raise InvalidParameter if a value is out of range, or names an engine or mode that doesn't exist here."""
    for name, value in params.items():
        if name in _RANGES and not _RANGES[name][0] <= value <= _RANGES[name][1]:
            raise InvalidParameter(f"{name} must be between {_RANGES[name][0]} and {_RANGES[name][1]}.")
        if name in _CHOICES and value not in _CHOICES[name]:
            raise InvalidParameter(f"{name} must be {' or '.join(_CHOICES[name])}.")
        texts = value if isinstance(value, list) else [value]
        if any(isinstance(text, str) and (len(text) > MAX_TEXT_CHARS or not text.isprintable()) for text in texts):
            raise InvalidParameter(f"{name} must have at most {MAX_TEXT_CHARS} printable characters.")


def _check_engine(engine: str, params: Params) -> None:
    if params.get("Engine", engine) != engine:
        raise ApiError("InvalidParameterCombination", f"Engine must be that of the cluster, {engine}.")
    if "EngineVersion" in params and not is_version(engine, params["EngineVersion"]):
        raise InvalidParameter(f"EngineVersion must be a version of {engine}, such as {find_default_version(engine)}.")


def check_http_endpoint(attributes: ClusterAttributes) -> None:
    if attributes["HttpEndpointEnabled"] and attributes["Engine"] == POSTGRESQL:
        raise InvalidParameter(f"The Data API runs only MySQL's SQL, so {POSTGRESQL} doesn't have it.")


def name_default_group(cluster: ClusterAttributes) -> str:
    """Return the default parameter group of the cluster with these attributes, and of its instances."""
    return f"default.{get_family(cluster['Engine'], cluster['EngineVersion'])}"


def check_database_name(name: str | None) -> None:
    if name and (not re.fullmatch(r"[A-Za-z][A-Za-z0-9_]{0,63}", name) or name.lower() in _SYSTEM_DATABASES):
        raise InvalidParameter(
            "DatabaseName must be a letter and up to 63 letters, digits and underscores, and no system database."
        )


def check_password(password: str) -> str:
    if not re.fullmatch(r"[ -~]{8,41}", password) or set(password) & set('/"@'):
        raise InvalidParameter('MasterUserPassword must have 8 to 41 printable ASCII characters other than /, " and @.')
    return password


def build_cluster_defaults(engine: str = MYSQL, version: str = "") -> ClusterAttributes:
    """Raises InvalidParameter if the engine or the version is not available."""
    installed = find_default_version(engine)
    identity: ClusterAttributes = {"Engine": engine, "EngineVersion": version or installed}
    _check_engine(engine, dict(identity))
    return {
        **identity,
        "EngineMode": "provisioned",
        "AllocatedStorage": 1,
        "BackupRetentionPeriod": 1,
        "BacktrackWindow": 0,
        BACKUP_WINDOW: DEFAULTS[BACKUP_WINDOW],
        MAINTENANCE_WINDOW: DEFAULTS[MAINTENANCE_WINDOW],
        "DBClusterParameterGroup": name_default_group(identity),
        "DBSubnetGroup": "default",
        "VpcSecurityGroups": [],
        "EnabledCloudwatchLogsExports": [],
        "AssociatedRoles": [],
        "ReadReplicaIdentifiers": [],
        "DomainMemberships": [],
        "StorageEncrypted": False,
        "IAMDatabaseAuthenticationEnabled": False,
        "HttpEndpointEnabled": False,
        "DeletionProtection": False,
        "CopyTagsToSnapshot": False,
        "AutoMinorVersionUpgrade": True,
        "LocalWriteForwardingStatus": "disabled",
        "NetworkType": "IPV4",
    }


def build_instance_defaults(cluster: ClusterAttributes) -> InstanceAttributes:
    return {
        "Engine": cluster["Engine"],
        "PromotionTier": 1,
        "DBParameterGroups": _describe_parameter_group(name_default_group(cluster)),
        MAINTENANCE_WINDOW: DEFAULTS[MAINTENANCE_WINDOW],
        "AutoMinorVersionUpgrade": True,
        "PubliclyAccessible": False,
        "CopyTagsToSnapshot": False,
        "MonitoringInterval": 0,
        "PerformanceInsightsEnabled": False,
    }


def apply_cluster_parameters(attributes: ClusterAttributes, params: Params) -> None:
    """Set the attributes that `params` gives. Raises InvalidParameter."""
    check_values(params)
    _check_engine(attributes["Engine"], params)
    attributes |= {**attributes, **select_fields(ClusterOptions, params)}
    if "EnableIAMDatabaseAuthentication" in params:
        attributes["IAMDatabaseAuthenticationEnabled"] = params["EnableIAMDatabaseAuthentication"]
    if "EnableHttpEndpoint" in params:
        attributes["HttpEndpointEnabled"] = params["EnableHttpEndpoint"]
    if "EnablePerformanceInsights" in params:
        attributes["PerformanceInsightsEnabled"] = params["EnablePerformanceInsights"]
    if attributes["EngineVersion"] in ENGINE_VERSIONS:
        attributes["EngineVersion"] = ENGINE_VERSIONS[attributes["EngineVersion"]].api_name
    check_http_endpoint(attributes)
    if group := params.get("DBClusterParameterGroupName"):
        attributes["DBClusterParameterGroup"] = group.lower()
    if group := params.get("DBSubnetGroupName"):
        attributes["DBSubnetGroup"] = group.lower()
    if "VpcSecurityGroupIds" in params:
        ids = dict.fromkeys(params["VpcSecurityGroupIds"])
        attributes["VpcSecurityGroups"] = [{"VpcSecurityGroupId": group, "Status": "active"} for group in ids]
    if "EnableLocalWriteForwarding" in params:
        attributes["LocalWriteForwardingStatus"] = "enabled" if params["EnableLocalWriteForwarding"] else "disabled"
    if scaling := params.get("ServerlessV2ScalingConfiguration"):
        scaling = attributes.get("ServerlessV2ScalingConfiguration", {}) | scaling
        if (
            not 0 <= scaling.get("MinCapacity", -1) <= scaling.get("MaxCapacity", 0) <= 256
            or scaling["MaxCapacity"] < 1
        ):
            raise InvalidParameter("MaxCapacity must be between 1 and 256, and MinCapacity between 0 and MaxCapacity.")
        attributes["ServerlessV2ScalingConfiguration"] = scaling
    _apply_log_exports(attributes, params)


def apply_instance_parameters(attributes: InstanceAttributes, params: Params) -> None:
    """Set the attributes that `params` gives, except for the class. Raises InvalidParameter."""
    check_values(params)
    _check_engine(attributes["Engine"], params)
    attributes |= {**attributes, **select_fields(InstanceOptions, params)}
    if "EnablePerformanceInsights" in params:
        attributes["PerformanceInsightsEnabled"] = params["EnablePerformanceInsights"]
    if group := params.get("DBParameterGroupName"):
        attributes["DBParameterGroups"] = _describe_parameter_group(group.lower())


def _describe_parameter_group(name: str) -> list[ParameterGroupMembership]:
    return [{"DBParameterGroupName": name, "ParameterApplyStatus": "in-sync"}]


def _apply_log_exports(attributes: ClusterAttributes, params: Params) -> None:
    change = params.get("CloudwatchLogsExportConfiguration", {})
    added = [*params.get("EnableCloudwatchLogsExports", ()), *change.get("EnableLogTypes", ())]
    if not set(added) <= set(allowed := LOG_TYPES[attributes["Engine"]]):
        raise InvalidParameter(f"The log types that {attributes['Engine']} can export are {', '.join(allowed)}.")
    enabled = dict.fromkeys([*attributes["EnabledCloudwatchLogsExports"], *added])
    attributes["EnabledCloudwatchLogsExports"] = [
        log for log in enabled if log not in change.get("DisableLogTypes", ())
    ]

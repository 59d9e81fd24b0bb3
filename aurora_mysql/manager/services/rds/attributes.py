"""Validate the parameters that creating, restoring and modifying share, and turn them into attributes."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from aurora_mysql.manager.core.context import Params
from aurora_mysql.manager.core.errors import ApiError, InvalidParameter
from aurora_mysql.manager.services.rds.engines import (
    ENGINES,
    MYSQL,
    MYSQL_VERSION,
    POSTGRESQL,
    find_default_version,
    get_family,
    is_version,
)
from aurora_mysql.manager.services.rds.time_windows import DEFAULTS, MAINTENANCE_WINDOW

LOG_TYPES = ("audit", "error", "general", "slowquery")
MAX_TEXT_CHARS = 255

#: The parameters of both clusters and instances that are stored as given.
_RECORDED = "PreferredMaintenanceWindow AutoMinorVersionUpgrade MonitoringInterval MonitoringRoleArn"
_RECORDED += " PerformanceInsightsRetentionPeriod PerformanceInsightsKMSKeyId DatabaseInsightsMode"
_CLUSTER_COPIED = f"{_RECORDED} PreferredBackupWindow StorageType EngineLifecycleSupport NetworkType EngineVersion"
_CLUSTER_COPIED += " BackupRetentionPeriod BacktrackWindow DeletionProtection CopyTagsToSnapshot"
_INSTANCE_COPIED = f"{_RECORDED} PubliclyAccessible CACertificateIdentifier CopyTagsToSnapshot PromotionTier"
#: By parameter, the attribute.
_CLUSTER_MEMBERS = {name: name for name in _CLUSTER_COPIED.split()} | {
    "EnableIAMDatabaseAuthentication": "IAMDatabaseAuthenticationEnabled",
    "EnableHttpEndpoint": "HttpEndpointEnabled",
    "EnablePerformanceInsights": "PerformanceInsightsEnabled",
}
_INSTANCE_MEMBERS = {name: name for name in _INSTANCE_COPIED.split()} | {
    "EnablePerformanceInsights": "PerformanceInsightsEnabled"
}
_RANGES = {
    "Port": (1150, 65535),
    "BackupRetentionPeriod": (1, 35),
    "BacktrackWindow": (0, 72 * 3600),
    "PromotionTier": (0, 15),
}
_CHOICES = {"Engine": ENGINES, "EngineMode": ("provisioned",), "NetworkType": ("IPV4",)}

#: For the `accepts` of actions.
CLUSTER_PARAMETERS = (
    f"{' '.join(_CLUSTER_MEMBERS)} DBClusterIdentifier Port EngineMode DBClusterParameterGroupName VpcSecurityGroupIds"
    " EnableLocalWriteForwarding ServerlessV2ScalingConfiguration ManageMasterUserPassword MasterUserSecretKmsKeyId"
)
INSTANCE_PARAMETERS = f"{' '.join(_INSTANCE_MEMBERS)} DBInstanceIdentifier DBInstanceClass DBParameterGroupName"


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


def _check_engine(attributes: dict[str, Any], params: Params) -> None:
    engine = attributes["Engine"]
    if params.get("Engine", engine) != engine:
        raise ApiError("InvalidParameterCombination", f"Engine must be that of the cluster, {engine}.")
    if "EngineVersion" in params and not is_version(engine, params["EngineVersion"]):
        raise InvalidParameter(f"EngineVersion must be a version of {engine}, such as {find_default_version(engine)}.")


def check_http_endpoint(attributes: dict[str, Any]) -> None:
    if attributes["HttpEndpointEnabled"] and attributes["Engine"] == POSTGRESQL:
        raise InvalidParameter(f"The Data API runs only MySQL's SQL, so {POSTGRESQL} doesn't have it.")


def name_default_group(cluster: Mapping[str, Any]) -> str:
    """Return the default parameter group of the cluster with these attributes, and of its instances."""
    return f"default.{get_family(cluster['Engine'], cluster['EngineVersion'])}"


def check_password(password: str) -> str:
    if not re.fullmatch(r"[ -~]{8,41}", password) or set(password) & set('/"@'):
        raise InvalidParameter('MasterUserPassword must have 8 to 41 printable ASCII characters other than /, " and @.')
    return password


def build_cluster_defaults(engine: str = MYSQL, version: str = "") -> dict[str, Any]:
    """Raises InvalidParameter if the engine is not available."""
    installed = find_default_version(engine)
    identity = {"Engine": engine, "EngineVersion": version or installed}
    return {
        **identity,
        "EngineMode": "provisioned",
        "AllocatedStorage": 1,
        "BackupRetentionPeriod": 1,
        "BacktrackWindow": 0,
        **DEFAULTS,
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


def build_instance_defaults(cluster: Mapping[str, Any]) -> dict[str, Any]:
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


def apply_cluster_parameters(attributes: dict[str, Any], params: Params) -> None:
    """Set the attributes that `params` gives. Raises InvalidParameter."""
    check_values(params)
    _check_engine(attributes, params)
    attributes.update({member: params[name] for name, member in _CLUSTER_MEMBERS.items() if name in params})
    if attributes["EngineVersion"] == "8.0":
        attributes["EngineVersion"] = MYSQL_VERSION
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


def apply_instance_parameters(attributes: dict[str, Any], params: Params) -> None:
    """Set the attributes that `params` gives, except for the class. Raises InvalidParameter."""
    check_values(params)
    _check_engine(attributes, params)
    attributes.update({member: params[name] for name, member in _INSTANCE_MEMBERS.items() if name in params})
    if group := params.get("DBParameterGroupName"):
        attributes["DBParameterGroups"] = _describe_parameter_group(group.lower())


def _describe_parameter_group(name: str) -> list[dict[str, str]]:
    return [{"DBParameterGroupName": name, "ParameterApplyStatus": "in-sync"}]


def _apply_log_exports(attributes: dict[str, Any], params: Params) -> None:
    change = params.get("CloudwatchLogsExportConfiguration", {})
    added = [*params.get("EnableCloudwatchLogsExports", ()), *change.get("EnableLogTypes", ())]
    if not set(added) <= set(LOG_TYPES):
        raise InvalidParameter(f"The log types that can be exported are {', '.join(LOG_TYPES)}.")
    enabled = dict.fromkeys([*attributes["EnabledCloudwatchLogsExports"], *added])
    attributes["EnabledCloudwatchLogsExports"] = [
        log for log in enabled if log not in change.get("DisableLogTypes", ())
    ]

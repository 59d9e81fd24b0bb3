"""Apply the managed settings `resources`, `backup`, `s3` and `load`, which override parts of the configuration file."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass
from typing import NotRequired, TypedDict

from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.group_parameters import ParameterValue
from aurora_mysql.cluster.state.host_defaults import plan_cache_share_bytes
from aurora_mysql.cluster.state.managed_settings import SettingsName
from aurora_mysql.storage.buckets.access import BucketAccess
from aurora_mysql.util.system_cpus import count_cpus


class InstanceSize(TypedDict):
    """This is the stored form of :class:`Resources`."""

    memory_bytes: int
    threads: int


class BackupWindows(TypedDict, total=False):
    """A window that is missing or None follows the configuration file."""

    retention_s: float | None
    backtrack_window_s: float | None


class S3Permissions(TypedDict):
    """These say what the cluster's roles allow. An earlier release writes and reads only `is_allowed`."""

    is_allowed: bool
    may_load: NotRequired[bool]
    may_export: NotRequired[bool]


class FailedMove(TypedDict):
    """The manager can't move the cluster's backups to its bucket, for this reason."""

    error: str


class Topology(TypedDict):
    """These are the rows of mysql.rds_topology: id, endpoint, port, role, status and version."""

    rows: list[list[str | int]]


#: The size of each instance, by instance id.
RESOURCES = SettingsName[dict[str, InstanceSize]]("resources")
BACKUP = SettingsName[BackupWindows]("backup")
FAILED_MOVE = SettingsName[FailedMove]("failed_move")
S3_ACCESS = SettingsName[S3Permissions]("s3")
#: The seconds for which each instance keeps its history of load, by instance id.
LOAD = SettingsName[dict[str, float]]("load")
#: The global variables that a blue/green deployment needs, whatever else sets them.
FORCED_VARIABLES = SettingsName[dict[str, ParameterValue]]("forced_variables")
TOPOLOGY = SettingsName[Topology]("topology")
_MIN_DUCKDB_BYTES, _MIN_ROW_STORE_BYTES = 64 << 20, 1 << 20


@dataclass(frozen=True, slots=True)
class Resources:
    """The size of one instance. The field names are those of the managed settings and of `status`."""

    memory_bytes: int
    threads: int


def apply_resources(
    config: ClusterConfig, settings: Mapping[str, InstanceSize] | None, instance_id: str
) -> tuple[ClusterConfig, Resources]:
    """Return the configuration and the size of one instance.

    DuckDB gets half of the memory and the row store a quarter. The rest is left for sessions, plans and transactions.
    """
    if settings is None or instance_id not in settings:
        total_bytes = config.memory_bytes or config.memory_limit_bytes + config.row_store_bytes
        if "duckdb_threads" not in config.said:
            config = dataclasses.replace(config, duckdb_threads=min(config.duckdb_threads, count_cpus()))
        return config, Resources(total_bytes, config.duckdb_threads)
    resources = Resources(int(settings[instance_id]["memory_bytes"]), int(settings[instance_id]["threads"]))
    sized = dataclasses.replace(
        config,
        memory_bytes=resources.memory_bytes,
        memory_limit_bytes=max(resources.memory_bytes // 2, _MIN_DUCKDB_BYTES),
        row_store_bytes=max(resources.memory_bytes // 4, _MIN_ROW_STORE_BYTES),
        duckdb_threads=max(resources.threads, 1),
    )
    if "plan_cache_bytes" not in config.said:
        share_bytes = min(config.plan_cache_bytes, plan_cache_share_bytes(resources.memory_bytes, 1))
        sized = dataclasses.replace(sized, plan_cache_bytes=share_bytes)
    return sized, resources


def apply_s3_access(access: BucketAccess, settings: S3Permissions | None) -> BucketAccess:
    """Return the S3 settings for SQL statements. A cluster of the API may only do what it has a role for."""
    if settings is None:
        return access
    either = settings["is_allowed"]
    may_load, may_export = bool(settings.get("may_load", either)), bool(settings.get("may_export", either))
    return dataclasses.replace(access, may_load=may_load, may_export=may_export)


def apply_backup_windows(config: ClusterConfig, settings: BackupWindows | None) -> ClusterConfig:
    """Return `config` with the retention period and the backtrack window that `settings` has."""
    given = settings or {}
    retention_s, window_s = given.get("retention_s"), given.get("backtrack_window_s")
    return dataclasses.replace(
        config,
        backup_retention_s=config.backup_retention_s if retention_s is None else float(retention_s),
        backtrack_window_s=config.backtrack_window_s if window_s is None else float(window_s),
    )


def choose_load_retention_s(config: ClusterConfig, settings: Mapping[str, float] | None, instance_id: str) -> float:
    """Return how long an instance keeps its history of load. `settings` has the API's periods by instance."""
    return float((settings or {}).get(instance_id, config.load_retention_s))

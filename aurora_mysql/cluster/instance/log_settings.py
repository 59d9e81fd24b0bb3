"""Derive the settings of an instance's audit, slow and general logs from the cluster's configuration."""

from __future__ import annotations

from aurora_mysql.cluster.instance.context import InstanceContext
from aurora_mysql.query_logs.files import LogFiles
from aurora_mysql.query_logs.service import LogOptions
from aurora_mysql.sql.context.variables.log_variables import (
    AUDIT,
    GENERAL,
    SLOW,
    split_list,
    try_normalize_audit_events,
)


def build_log_options(instance: InstanceContext) -> LogOptions:
    config = instance.config
    return LogOptions(
        directory=instance.directory.query_logs(instance.spec.id),
        cluster_name=instance.state.name,
        max_bytes=config.query_log_bytes,
        root=instance.root,
        exports=split_list(config.cloudwatch_exports),
        region=config.cloudwatch_region,
        endpoint=config.cloudwatch_endpoint,
        has_destination=config.server_audit_logs_upload
        or any((config.cloudwatch_exports, config.cloudwatch_region, config.cloudwatch_endpoint)),
    )


def build_log_variables(instance: InstanceContext) -> dict[str, int | float | str | None]:
    """Return the initial values of the logs' system variables."""
    config, directory = instance.config, instance.directory.query_logs(instance.spec.id)
    return {
        "server_audit_logging": config.server_audit_logging,
        "server_audit_events": try_normalize_audit_events(config.server_audit_events),
        "server_audit_incl_users": config.server_audit_incl_users,
        "server_audit_excl_users": config.server_audit_excl_users,
        "server_audit_logs_upload": config.server_audit_logs_upload or AUDIT in split_list(config.cloudwatch_exports),
        "slow_query_log": config.slow_query_log,
        "long_query_time": config.long_query_time_s,
        "min_examined_row_limit": config.min_examined_row_limit,
        "general_log": config.general_log,
        "slow_query_log_file": str(LogFiles(directory, SLOW).current),
        "general_log_file": str(LogFiles(directory, GENERAL).current),
    }

"""The list of the manager's services."""

from __future__ import annotations

import importlib

from aurora_mysql.manager.core.context import Service

#: Modules of `manager.services` that define a SERVICE, in the order in which their `on_start` functions run.
_MODULES = (
    "rds.reconciler.loop",
    "rds.reconciler.machines.agent",
    "rds.clusters",
    "rds.instances",
    "rds.offerings",
    "rds.maintenance",
    "rds.certificates",
    "rds.roles",
    "rds.events",
    "rds.event_subscriptions",
    "rds.replication_events",
    "rds.health_events",
    "rds.restart_events",
    "rds.set_aside_events",
    "rds.tags",
    "rds.subnet_groups",
    "rds.custom_endpoints",
    "ec2.vpc",
    "ec2.groups",
    "ec2.rule_actions",
    "ec2.tags",
    "parameter_groups.actions",
    "parameter_groups.pending_reboots",
    "backups.snapshots",
    "backups.snapshot_replicas",
    "backups.stored_snapshots",
    "backups.automated",
    "backups.buckets",
    "backups.restores",
    "backups.backtracks",
    "blue_green.actions",
    "global_clusters.actions",
    "exports.actions",
    "sts",
    "iam.users",
    "iam.groups",
    "iam.roles",
    "iam.policies",
    "iam.permissions",
    "iam.tags",
    "iam.logins",
    "iam.key_reset",
    "iam.rds_keys",
    "secrets.actions",
    "secrets.master_passwords",
    "data_api.actions",
    "data_api.http_endpoint",
    "autoscaling.actions",
    "sns.topics",
    "sns.subscriptions",
    "sns.publishing",
    "cloudwatch.metrics",
    "cloudwatch.alarms",
    "logs.groups",
    "logs.group_settings",
    "logs.downloads",
    "logs.exports",
    "pi.actions",
)

SERVICES: tuple[Service, ...] = tuple(
    importlib.import_module(f"aurora_mysql.manager.services.{name}").SERVICE for name in _MODULES
)

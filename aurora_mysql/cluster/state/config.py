"""The cluster's settings: their defaults, and their sections and keys in the configuration file."""

from __future__ import annotations

import dataclasses
import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from aurora_mysql.cluster.state.config_values import (
    expand_path,
    read_text,
)
from aurora_mysql.cluster.state.etcd_urls import parse_etcd_urls
from aurora_mysql.errors import ConfigError
from aurora_mysql.network.firewall import Rule
from aurora_mysql.sql.context.variables.log_variables import split_list
from aurora_mysql.storage.buckets.access import BucketAccess
from aurora_mysql.storage.checkpoints.backend import ChunkBackend

MAX_READERS = 15
#: The port of an endpoint that is turned off.
OFF = -1
#: The promotion tier with the lowest priority.
LAST_TIER = 15
#: The value "off" in this environment variable changes the default of `[manager] enabled`.
MANAGER_VARIABLE = "AURORA_MYSQL_MANAGER"
MIN_MACHINE_TIMEOUT_S, MAX_MACHINE_TIMEOUT_S = 1.0, 60.0
#: A writer's lease is this share of the machine timeout, so that it has ended when another machine takes over.
_LEASE_SHARE = 0.6

#: The content of run/config.json: the value of each field of ClusterConfig, whose type depends on the field's name.
ConfigDocument = dict[str, Any]


@dataclass(frozen=True, slots=True)
class InstanceSpec:
    """One instance's settings. `port` 0 picks a port at the first start. Lower `tier`s are promoted first.

    The cluster assigns `metrics_port` (see :mod:`aurora_mysql.cluster.state.instance_list`).
    """

    id: str
    host: str = "127.0.0.1"
    port: int = 0
    tier: int = 1
    metrics_port: int = 0


@dataclass(frozen=True, slots=True)
class ClusterConfig:
    """Every setting with its default. `SECTIONS` maps the file's keys to these fields.

    `host`/`port` is the cluster endpoint, `reader_host`/`reader_port` the reader endpoint, and
    `routing_host`/`routing_port` the routing endpoint. Port 0 picks a free one.
    """

    name: str = "aurora"
    data_dir: Path = Path("data")
    host: str = "127.0.0.1"
    port: int = 3306
    reader_host: str = "127.0.0.1"
    reader_port: int = 3307
    socket: str = ""
    routing: bool = True
    routing_host: str = "127.0.0.1"
    routing_port: int = 3308
    postgresql_port: int = OFF
    postgresql_reader_port: int = 0
    readers: int = 2
    instance_host: str = "127.0.0.1"
    instance_port: int = 0
    instances: tuple[InstanceSpec, ...] = ()
    admin_user: str = "admin"
    admin_password: str = field(default="", repr=False)
    admin_password_file: str = ""
    admin_password_env: str = ""
    tls: bool = True
    tls_cert: str = ""
    tls_key: str = ""
    tls_ca: str = ""
    require_secure_transport: bool = False
    default_authentication_plugin: str = "caching_sha2_password"
    max_connections: int = 1000
    max_allowed_packet_bytes: int = 64 << 20
    connect_timeout_s: float = 10.0
    secure_file_dir: str = ""
    segment_bytes: int = 16 << 20
    group_bytes: int = 10 << 30
    max_volume_bytes: int = 128 << 40
    commit_timeout_s: float = 10.0
    checkpoint_interval_s: float = 300.0
    scrub_interval_s: float = 600.0
    scrub_bytes_per_s: int = 16 << 20
    slow_copy_after_s: float = 5.0
    tail_copies: bool = False
    backup_retention_s: float = 86_400.0
    backtrack_window_s: float = 86_400.0
    redo_limit_bytes: int = 4 << 30
    shorten_windows_when_full: bool = True
    shorten_interval_s: float = 3.0
    chunk_store_url: str = ""
    chunk_store_endpoint: str = ""
    chunk_store_region: str = ""
    chunk_store_allow_http: bool = False
    chunk_store_credentials_file: str = ""
    chunk_store_ca: str = ""
    chunk_store_key: str = ""
    bucket_upload_interval_s: float = 5.0
    bucket_check_interval_s: float = 240.0
    bucket_scrub_interval_s: float = 30 * 86_400.0
    s3_locations: str = ""
    s3_endpoint: str = ""
    s3_region: str = ""
    s3_allow_http: bool = False
    s3_ca: str = ""
    s3_access_key_id: str = ""
    s3_key_file: str = ""
    encrypted: bool = False
    encryption_key: str = ""
    key_check_interval_s: float = 60.0
    key_grace_s: float = 3600.0
    duckdb_threads: int = 2
    memory_bytes: int = 0
    memory_limit_bytes: int = 1 << 30
    row_store_bytes: int = 128 << 20
    cache_file_bytes: int = 1 << 40
    disk_cache_bytes: int = 0
    plan_cache_bytes: int = 64 << 20
    uncommitted_rows_bytes: int = 0
    core_threads: int = 0
    query_threads: int = 4
    long_queries: int = 2
    hydrate_above_bytes: int = 64 << 20
    hang_timeout_s: float = 0.5
    silence_timeout_s: float = 5.0
    stall_timeout_s: float = 10.0
    busy_timeout_s: float = 120.0
    warm_timeout_s: float = 30.0
    writer_wait_s: float = 4.0
    drain_timeout_s: float = 5.0
    machine_timeout_s: float = 0.0
    target_cpu_percent: float = 0.0
    target_connections: float = 0.0
    min_readers: int = 1
    max_readers: int = 4
    scale_out_cooldown_s: float = 300.0
    scale_in_cooldown_s: float = 300.0
    disable_scale_in: bool = False
    metrics: bool = True
    metrics_host: str = "127.0.0.1"
    metrics_port: int = 0
    machine_port: int = 3310
    etcd: str = field(default="", repr=False)
    etcd_user: str = ""
    etcd_password: str = field(default="", repr=False)
    etcd_ca: str = ""
    etcd_cert: str = ""
    etcd_key: str = ""
    log_level: str = "INFO"
    log_bytes: int = 32 << 20
    server_audit_logging: bool = False
    server_audit_events: str = ""
    server_audit_incl_users: str = ""
    server_audit_excl_users: str = ""
    server_audit_logs_upload: bool = False
    slow_query_log: bool = False
    long_query_time_s: float = 10.0
    min_examined_row_limit: int = 0
    general_log: bool = False
    query_log_bytes: int = 100_000_000
    load_sampling: bool = True
    load_retention_s: float = 7 * 86_400.0
    load_history_bytes: int = 200_000_000
    cloudwatch_exports: str = ""
    cloudwatch_region: str = ""
    cloudwatch_endpoint: str = ""
    manager: bool = True
    manager_host: str = "127.0.0.1"
    manager_port: int = 3309
    manager_region: str = "us-east-1"
    manager_tls_cert: str = ""
    manager_tls_key: str = ""
    cluster_network: str = ""
    cluster_backups: str = ""
    dns_zone: str = ""
    dns_host: str = "127.0.0.1"
    dns_port: int = 53
    dns_servers: str = ""
    dns_certificates: bool = True
    notification_destinations: str = ""
    notification_ca: str = ""
    #: The rules of all [[security_group]] tables, or None if there is no such table.
    security_rules: tuple[Rule, ...] | None = None
    #: The settings that were set explicitly. The others are defaults, or the cluster's previous values.
    said: frozenset[str] = frozenset()

    @property
    def medium(self) -> ChunkBackend:
        """The storage backend for a new cluster's chunks."""
        return ChunkBackend(
            self.chunk_store_url,
            self.chunk_store_endpoint,
            self.chunk_store_region,
            self.chunk_store_allow_http,
            self.chunk_store_credentials_file and str(Path(self.chunk_store_credentials_file).absolute()),
            self.chunk_store_ca and str(Path(self.chunk_store_ca).absolute()),
        )

    def build_bucket_access(self, backups: ChunkBackend) -> BucketAccess:
        """Return the S3 settings for SQL statements, in a cluster that keeps its chunks in `backups`."""
        return BucketAccess(
            tuple(split_list(self.s3_locations)),
            self.s3_endpoint,
            self.s3_region,
            self.s3_allow_http,
            self.s3_access_key_id,
            self.s3_key_file,
            backups.url,
            self.s3_ca,
        )

    @property
    def machine_silence_s(self) -> float:
        """The time without contact after which another machine, or its writer, counts as failed."""
        derived_s = min(max(2 * self.hang_timeout_s, MIN_MACHINE_TIMEOUT_S), MAX_MACHINE_TIMEOUT_S)
        return self.machine_timeout_s or derived_s

    @property
    def lease_s(self) -> float:
        """The duration of the writer's lease in a multi-machine cluster."""
        return _LEASE_SHARE * self.machine_silence_s

    def read_admin_password(self) -> str:
        """Return the administrator's configured password, or an empty string if none is configured.

        Only commands that set the password call this, so the others work without its file or variable.

        Raises:
            ConfigError: the file or the variable is missing or empty.
        """
        if self.admin_password or not (self.admin_password_file or self.admin_password_env):
            return self.admin_password
        if self.admin_password_env:
            source = f"password_env: the environment variable {self.admin_password_env}"
            password = os.environ.get(self.admin_password_env)
        else:
            source = f"password_file: {self.admin_password_file}"
            password = read_text(Path(expand_path(self.admin_password_file, "password_file"))).rstrip("\n")
        if not password:
            raise ConfigError(f"[admin] {source} is {'not set' if password is None else 'empty'}")
        return password

    def to_json(self) -> ConfigDocument:
        """Return the settings for instances, without the passwords of the administrator and of etcd."""
        values = dataclasses.asdict(self)
        values["data_dir"] = str(self.data_dir)
        values.pop("admin_password")
        values.pop("etcd_password")
        values["etcd"] = ",".join(map(str, parse_etcd_urls(self.etcd)))
        values["said"] = sorted(self.said)
        return values

    @classmethod
    def from_json(cls, values: Mapping[str, Any]) -> ClusterConfig:
        known = {field.name for field in dataclasses.fields(cls)}
        kwargs = {name: value for name, value in values.items() if name in known}  # skip a later release's fields
        kwargs["data_dir"] = Path(kwargs["data_dir"])
        kwargs["said"] = frozenset(kwargs["said"])
        kwargs["instances"] = tuple(InstanceSpec(**spec) for spec in kwargs["instances"])
        return cls(**kwargs)


#: section -> key in the file -> field of ClusterConfig.
SECTIONS: dict[str, dict[str, str]] = {
    "cluster": {
        "name": "name",
        "data_dir": "data_dir",
        "readers": "readers",
        "log_level": "log_level",
        "log_bytes": "log_bytes",
    },
    "endpoints": {
        "host": "host",
        "port": "port",
        "reader_host": "reader_host",
        "reader_port": "reader_port",
        "socket": "socket",
        "routing": "routing",
        "routing_host": "routing_host",
        "routing_port": "routing_port",
        "postgresql_port": "postgresql_port",
        "postgresql_reader_port": "postgresql_reader_port",
    },
    "instances": {"host": "instance_host", "port": "instance_port"},
    "admin": {
        "user": "admin_user",
        "password": "admin_password",
        "password_file": "admin_password_file",
        "password_env": "admin_password_env",
    },
    "tls": {
        "enabled": "tls",
        "cert": "tls_cert",
        "key": "tls_key",
        "ca": "tls_ca",
        "require_secure_transport": "require_secure_transport",
    },
    "sessions": {
        "max_connections": "max_connections",
        "max_allowed_packet_bytes": "max_allowed_packet_bytes",
        "connect_timeout_s": "connect_timeout_s",
        "default_authentication_plugin": "default_authentication_plugin",
        "secure_file_dir": "secure_file_dir",
    },
    "volume": {
        "segment_bytes": "segment_bytes",
        "group_bytes": "group_bytes",
        "max_bytes": "max_volume_bytes",
        "commit_timeout_s": "commit_timeout_s",
        "checkpoint_interval_s": "checkpoint_interval_s",
        "scrub_interval_s": "scrub_interval_s",
        "scrub_bytes_per_s": "scrub_bytes_per_s",
        "slow_copy_after_s": "slow_copy_after_s",
        "tail_copies": "tail_copies",
    },
    "backup": {
        "backup_retention_s": "backup_retention_s",
        "backtrack_window_s": "backtrack_window_s",
        "redo_limit_bytes": "redo_limit_bytes",
        "shorten_windows_when_full": "shorten_windows_when_full",
        "shorten_interval_s": "shorten_interval_s",
    },
    "chunk_store": {
        "url": "chunk_store_url",
        "endpoint": "chunk_store_endpoint",
        "region": "chunk_store_region",
        "allow_http": "chunk_store_allow_http",
        "credentials_file": "chunk_store_credentials_file",
        "ca": "chunk_store_ca",
        "key": "chunk_store_key",
        "upload_interval_s": "bucket_upload_interval_s",
        "check_interval_s": "bucket_check_interval_s",
        "scrub_interval_s": "bucket_scrub_interval_s",
    },
    "s3": {
        "locations": "s3_locations",
        "endpoint": "s3_endpoint",
        "region": "s3_region",
        "allow_http": "s3_allow_http",
        "ca": "s3_ca",
        "access_key_id": "s3_access_key_id",
        "secret_key_file": "s3_key_file",
    },
    "encryption": {
        "enabled": "encrypted",
        "key": "encryption_key",
        "check_interval_s": "key_check_interval_s",
        "grace_s": "key_grace_s",
    },
    "engine": {
        "duckdb_threads": "duckdb_threads",
        "memory_bytes": "memory_bytes",
        "memory_limit_bytes": "memory_limit_bytes",
        "row_store_bytes": "row_store_bytes",
        "cache_file_bytes": "cache_file_bytes",
        "disk_cache_bytes": "disk_cache_bytes",
        "plan_cache_bytes": "plan_cache_bytes",
        "uncommitted_rows_bytes": "uncommitted_rows_bytes",
        "core_threads": "core_threads",
        "query_threads": "query_threads",
        "long_queries": "long_queries",
        "hydrate_above_bytes": "hydrate_above_bytes",
    },
    "failover": {
        "hang_timeout_s": "hang_timeout_s",
        "silence_timeout_s": "silence_timeout_s",
        "stall_timeout_s": "stall_timeout_s",
        "busy_timeout_s": "busy_timeout_s",
        "warm_timeout_s": "warm_timeout_s",
        "writer_wait_s": "writer_wait_s",
        "drain_timeout_s": "drain_timeout_s",
        "machine_timeout_s": "machine_timeout_s",
    },
    "auto_scaling": {
        "target_cpu_percent": "target_cpu_percent",
        "target_connections": "target_connections",
        "min_readers": "min_readers",
        "max_readers": "max_readers",
        "scale_out_cooldown_s": "scale_out_cooldown_s",
        "scale_in_cooldown_s": "scale_in_cooldown_s",
        "disable_scale_in": "disable_scale_in",
    },
    "metrics": {"enabled": "metrics", "host": "metrics_host", "port": "metrics_port"},
    "logs": {
        "server_audit_logging": "server_audit_logging",
        "server_audit_events": "server_audit_events",
        "server_audit_incl_users": "server_audit_incl_users",
        "server_audit_excl_users": "server_audit_excl_users",
        "server_audit_logs_upload": "server_audit_logs_upload",
        "slow_query_log": "slow_query_log",
        "long_query_time": "long_query_time_s",
        "min_examined_row_limit": "min_examined_row_limit",
        "general_log": "general_log",
        "max_bytes": "query_log_bytes",
    },
    "load": {"enabled": "load_sampling", "retention_s": "load_retention_s", "max_bytes": "load_history_bytes"},
    "cloudwatch": {"exports": "cloudwatch_exports", "region": "cloudwatch_region", "endpoint": "cloudwatch_endpoint"},
    "manager": {
        "enabled": "manager",
        "host": "manager_host",
        "port": "manager_port",
        "region": "manager_region",
        "tls_cert": "manager_tls_cert",
        "tls_key": "manager_tls_key",
        "cluster_network": "cluster_network",
        "cluster_backups": "cluster_backups",
        "dns_zone": "dns_zone",
        "dns_host": "dns_host",
        "dns_port": "dns_port",
        "dns_servers": "dns_servers",
        "dns_certificates": "dns_certificates",
        "notification_destinations": "notification_destinations",
        "notification_ca": "notification_ca",
    },
    "machines": {
        "port": "machine_port",
        "etcd": "etcd",
        "etcd_user": "etcd_user",
        "etcd_password": "etcd_password",
        "etcd_ca": "etcd_ca",
        "etcd_cert": "etcd_cert",
        "etcd_key": "etcd_key",
    },
}

#: field -> its place in the file, such as "[metrics] port".
LOCATIONS = {name: f"[{section}] {key}" for section, keys in SECTIONS.items() for key, name in keys.items()}
HOSTS = ("host", "reader_host", "routing_host", "instance_host", "metrics_host", "manager_host", "dns_host")
#: Fields that name files and directories.
FILES = (
    "tls_cert",
    "tls_key",
    "tls_ca",
    "etcd_ca",
    "etcd_cert",
    "etcd_key",
    "manager_tls_cert",
    "manager_tls_key",
    "notification_ca",
    "chunk_store_ca",
    "s3_ca",
)


def connect_address(host: str) -> str:
    """Return an address for connecting to a local server that listens on `host`."""
    return {"0.0.0.0": "127.0.0.1", "::": "::1", "": "127.0.0.1"}.get(host, host)

"""Check a configuration for invalid and conflicting values, before anything starts."""

from __future__ import annotations

import ipaddress
import os
import re
import ssl
from pathlib import Path

from aurora_mysql.cluster.state.config import (
    FILES,
    HOSTS,
    LAST_TIER,
    LOCATIONS,
    MAX_MACHINE_TIMEOUT_S,
    MAX_READERS,
    MIN_MACHINE_TIMEOUT_S,
    OFF,
    SECTIONS,
    ClusterConfig,
    InstanceSpec,
)
from aurora_mysql.cluster.state.config_values import (
    format_amount,
    unit_of,
)
from aurora_mysql.cluster.state.etcd_urls import parse_etcd_urls
from aurora_mysql.cluster.state.memory_shares import MIN_TOTAL_BYTES
from aurora_mysql.cluster.state.webhook_urls import parse_destinations
from aurora_mysql.errors import ConfigError
from aurora_mysql.network.roster import PORTS
from aurora_mysql.sql.context.variables.log_variables import (
    AUDIT_EVENTS,
    LOG_NAMES,
    split_list,
    try_normalize_audit_events,
)
from aurora_mysql.storage.buckets.access import try_parse_uri
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.util.unix_sockets import MAX_PATH_BYTES

#: field -> inclusive range.
_RANGES: dict[str, tuple[float, float]] = {
    "port": (0, 65535),
    "reader_port": (0, 65535),
    "routing_port": (0, 65535),
    "postgresql_port": (OFF, 65535),
    "postgresql_reader_port": (0, 65535),
    "manager_port": (0, 65535),
    "dns_port": (0, 65535),
    "instance_port": (0, 65535),
    "metrics_port": (0, 65535 - MAX_READERS),
    "machine_port": (1, 65536 - PORTS),
    "readers": (0, MAX_READERS),
    "max_connections": (1, 100_000),
    "max_allowed_packet_bytes": (1024, 1 << 30),
    "connect_timeout_s": (1, 3600),
    "segment_bytes": (1 << 20, 1 << 30),
    "group_bytes": (1 << 20, 1 << 47),
    "max_volume_bytes": (16 << 20, 1 << 47),
    "commit_timeout_s": (0.1, 3600),
    "checkpoint_interval_s": (1, 86_400),
    "scrub_interval_s": (0.1, 30 * 86_400),
    "bucket_upload_interval_s": (0.1, 30),  # a lag of 60 s counts as a problem of the backups
    "bucket_check_interval_s": (0.1, 86_400),
    "bucket_scrub_interval_s": (0.1, 3650 * 86_400),
    "scrub_bytes_per_s": (0, 1 << 40),
    "slow_copy_after_s": (0, 3600),
    "backup_retention_s": (0, 35 * 86_400),
    "backtrack_window_s": (0, 72 * 3600),
    "redo_limit_bytes": (0, 1 << 47),
    "shorten_interval_s": (0.1, 3600),
    "key_check_interval_s": (0.1, 86_400),
    "key_grace_s": (0, 30 * 86_400),
    "duckdb_threads": (1, 256),
    "memory_bytes": (0, 1 << 46),
    "memory_limit_bytes": (64 << 20, 1 << 46),
    "row_store_bytes": (1 << 20, 1 << 46),
    "cache_file_bytes": (0, 1 << 46),
    "disk_cache_bytes": (0, 1 << 46),
    "plan_cache_bytes": (1 << 20, 1 << 40),
    "uncommitted_rows_bytes": (0, 1 << 46),
    "core_threads": (0, 256),
    "query_threads": (1, 64),
    "long_queries": (1, 64),
    "hydrate_above_bytes": (0, 1 << 46),
    "hang_timeout_s": (0.3, 60),
    "silence_timeout_s": (0.3, 600),
    "stall_timeout_s": (1, 600),
    "busy_timeout_s": (1, 86_400),
    "warm_timeout_s": (0, 60),  # the requests that wait for it time out after 90 s or more
    "writer_wait_s": (0.1, 30),
    "drain_timeout_s": (0, 3600),
    "target_cpu_percent": (0, 100),
    "target_connections": (0, 100_000),
    "min_readers": (0, MAX_READERS),
    "max_readers": (0, MAX_READERS),
    "scale_out_cooldown_s": (0, 86_400),
    "scale_in_cooldown_s": (0, 86_400),
    "log_bytes": (0, 1 << 40),
    "long_query_time_s": (0, 365 * 86_400),
    "min_examined_row_limit": (0, 1 << 62),
    "query_log_bytes": (64 << 10, 1 << 40),
    "load_retention_s": (3600, 731 * 86_400),
    "load_history_bytes": (1 << 20, 1 << 40),
}
_MIN_DISK_CACHE_BYTES = 64 << 20
#: One part of a host name, in lower case.
DNS_LABEL = r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
#: The length of the id that the manager puts into every name.
DNS_ID_CHARS = 12
_MAX_NAME_CHARS = 253
#: The longest text before the region in an endpoint's name.
_MAX_PREFIX_CHARS = 63 + len(".cluster-custom-") + DNS_ID_CHARS + len(".")
_RESERVED_NETWORKS = tuple(map(ipaddress.IPv4Network, ("0.0.0.0/8", "127.0.0.0/16", "224.0.0.0/3")))


def check(config: ClusterConfig) -> None:
    """Raise ConfigError if a value is invalid or conflicts with another."""
    for name, (low, high) in _RANGES.items():
        value = getattr(config, name)
        if not low <= value <= high:
            actual, minimum, maximum = (format_amount(number, unit_of(name)) for number in (value, low, high))
            raise ConfigError(f"{LOCATIONS[name]} is {actual}; it must be between {minimum} and {maximum}")
    if config.machine_timeout_s and not MIN_MACHINE_TIMEOUT_S <= config.machine_timeout_s <= MAX_MACHINE_TIMEOUT_S:
        raise ConfigError(
            f"machine_timeout_s is {config.machine_timeout_s}; it must be 0, or between {MIN_MACHINE_TIMEOUT_S:g} and"
            f" {MAX_MACHINE_TIMEOUT_S:g}"
        )
    if 0 < config.memory_bytes < MIN_TOTAL_BYTES:
        minimum = format_amount(MIN_TOTAL_BYTES, "bytes")
        raise ConfigError(f"[engine] memory_bytes is {config.memory_bytes}; it must be 0, or at least {minimum}")
    if 0 < config.disk_cache_bytes < _MIN_DISK_CACHE_BYTES:
        raise ConfigError(f"[engine] disk_cache_bytes is {config.disk_cache_bytes}; it must be 0, or at least 64 MiB")
    for name in HOSTS:
        _check_address(LOCATIONS[name], getattr(config, name))
    if len(os.fsencode(config.socket)) > MAX_PATH_BYTES:
        raise ConfigError(f"[endpoints] socket is {config.socket}; its path may have {MAX_PATH_BYTES} bytes at most")
    if config.log_level not in ("DEBUG", "INFO", "WARNING", "ERROR"):
        raise ConfigError(f"log_level is {config.log_level!r}; it must be DEBUG, INFO, WARNING or ERROR")
    if config.default_authentication_plugin not in ("caching_sha2_password", "mysql_native_password"):
        raise ConfigError(f"default_authentication_plugin {config.default_authentication_plugin!r} is not known")
    if try_normalize_audit_events(config.server_audit_events) is None:
        raise ConfigError(f"[logs] server_audit_events may list only {', '.join(AUDIT_EVENTS)}")
    if not set(split_list(config.cloudwatch_exports)) <= set(LOG_NAMES):
        raise ConfigError(f"[cloudwatch] exports may list only {', '.join(LOG_NAMES)}")
    if bool(config.tls_cert) != bool(config.tls_key):
        raise ConfigError("[tls] cert and key must be set together")
    for name in FILES:
        if getattr(config, name) and not Path(getattr(config, name)).is_file():
            raise ConfigError(f"{name}: {getattr(config, name)}: no such file")
    _check_manager(config)
    _check_dns(config)
    _check_notifications(config)
    _check_postgresql_ports(config)
    _check_s3(config)
    _check_auto_scaling(config)
    parse_etcd_urls(config.etcd)
    if config.etcd_password and not config.etcd_user:
        raise ConfigError("[machines] etcd_password needs etcd_user")
    if config.require_secure_transport and not config.tls:
        raise ConfigError("require_secure_transport needs tls enabled")
    if config.port and (config.host, config.port) == (config.reader_host, config.reader_port):
        raise ConfigError(f"the cluster and the reader endpoint are both {config.host}:{config.port}")
    if not (config.chunk_store_url or config.cluster_backups):
        for name in ("endpoint", "region", "allow_http"):
            if getattr(config, f"chunk_store_{name}"):
                raise ConfigError(f"[chunk_store] {name} is set, but no url: chunks would be kept in the volume")
    if config.max_volume_bytes < config.group_bytes:
        raise ConfigError(f"max_bytes is {config.max_volume_bytes}, less than one group of {config.group_bytes} bytes")
    ids = [spec.id for spec in config.instances]
    for spec in config.instances:
        check_instance(spec)
        if ids.count(spec.id) > 1:
            raise ConfigError(f"instance id {spec.id!r} is used twice")


def check_instance(spec: InstanceSpec) -> None:
    """Raise ConfigError if one of an instance's settings is invalid."""
    if not spec.id.replace("-", "").replace("_", "").isalnum() or len(spec.id) > 63:
        raise ConfigError(f"instance id {spec.id!r} must be letters, digits, '-' and '_', at most 63")
    if not 0 <= spec.port <= 65535 or not 0 <= spec.tier <= LAST_TIER:
        raise ConfigError(f"instance {spec.id}: port must be 0..65535 and tier 0..15")
    _check_address(f"instance {spec.id} host", spec.host)


def _check_auto_scaling(config: ClusterConfig) -> None:
    if config.min_readers > config.max_readers:
        raise ConfigError(f"[auto_scaling] min_readers is more than max_readers, which is {config.max_readers}")
    defaults = ClusterConfig()
    is_changed = any(getattr(config, name) != getattr(defaults, name) for name in SECTIONS["auto_scaling"].values())
    if is_changed and not (config.target_cpu_percent or config.target_connections):
        raise ConfigError("[auto_scaling] needs target_cpu_percent or target_connections")


def _check_postgresql_ports(config: ClusterConfig) -> None:
    if config.postgresql_port == OFF:
        return
    taken = {(config.host, config.port): "port", (config.reader_host, config.reader_port): "reader_port"}
    for name, host in (("postgresql_port", config.host), ("postgresql_reader_port", config.reader_host)):
        if (port := getattr(config, name)) and (other := taken.setdefault((host, port), name)) != name:
            raise ConfigError(f"[endpoints] {other} and {name} are both {port}")


def _check_manager(config: ClusterConfig) -> None:
    if bool(config.manager_tls_cert) != bool(config.manager_tls_key):
        raise ConfigError("[manager] tls_cert and tls_key must be set together")
    if not (config.manager_tls_cert or ipaddress.ip_address(config.manager_host).is_loopback):
        raise ConfigError("[manager] host is not a loopback address, which requires tls_cert and tls_key")
    if not re.fullmatch(r"[a-z0-9-]{1,32}", config.manager_region):
        raise ConfigError(f"[manager] region is {config.manager_region!r}; it must be a name such as us-east-1")
    if config.cluster_network:
        _check_cluster_network(config.cluster_network)
    if config.cluster_backups:
        if "://" not in config.cluster_backups:
            raise ConfigError(f"[manager] cluster_backups is {config.cluster_backups!r}; write s3://bucket/path")
        check_backup_bucket(config, ChunkBackend(config.cluster_backups))


def _check_dns(config: ClusterConfig) -> None:
    if not (zone := config.dns_zone):
        return
    max_chars = _MAX_NAME_CHARS - _MAX_PREFIX_CHARS - len(f"{config.manager_region}.")
    if not _is_host_name(zone) or len(zone) > max_chars:
        raise ConfigError(
            f"[manager] dns_zone is {zone!r}; it must be a name such as db.example.com,"
            f" of at most {max_chars} characters"
        )
    if not re.fullmatch(DNS_LABEL, config.manager_region):
        raise ConfigError("[manager] region is part of the DNS names, so it must not start or end with a hyphen")
    for server in map(str.lower, split_list(config.dns_servers)):
        if not _is_host_name(server) or f".{server}".endswith(f".{zone}"):
            raise ConfigError(
                f"[manager] dns_servers has {server!r}; it must list host names outside {zone}, without a final dot"
            )


def _is_host_name(text: str) -> bool:
    is_name = re.fullmatch(rf"({DNS_LABEL}\.)*{DNS_LABEL}", text) and not text.rpartition(".")[2].isdigit()
    return bool(is_name) and len(text) <= _MAX_NAME_CHARS


def _check_notifications(config: ClusterConfig) -> None:
    parse_destinations(config.notification_destinations)
    if config.notification_ca:
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(config.notification_ca)
        except OSError as error:
            raise ConfigError(f"[manager] notification_ca must be a PEM file with certificates: {error}") from None


def _check_cluster_network(text: str) -> None:
    try:
        network = ipaddress.IPv4Network(text)
    except ValueError as error:
        raise ConfigError(f"[manager] cluster_network must be a range such as 10.78.0.0/24: {error}") from None
    if not 16 <= network.prefixlen <= 28 or any(map(network.overlaps, _RESERVED_NETWORKS)):
        raise ConfigError(
            f"[manager] cluster_network is {text}; it must be a /16 to /28 of unicast addresses outside 127.0.0.0/16"
        )


def check_backup_bucket(config: ClusterConfig, backups: ChunkBackend) -> None:
    """Raise ConfigError if SQL statements could reach the bucket `backups`."""
    access = config.build_bucket_access(backups)
    for location in access.locations:
        folder = try_parse_uri(location.rstrip("/") + "/")
        if folder is None:
            raise ConfigError(f"[s3] locations has {location!r}; write s3://bucket or s3://bucket/folder")
        if not access.allows(folder):
            raise ConfigError(f"[s3] locations has {location!r}, which is in the bucket of [chunk_store]")


def _check_s3(config: ClusterConfig) -> None:
    check_backup_bucket(config, config.medium)
    access = config.build_bucket_access(config.medium)
    if bool(access.access_key_id) != bool(access.secret_key_file):
        raise ConfigError("[s3] access_key_id and secret_key_file must be set together")
    if access.secret_key_file and not Path(access.secret_key_file).is_file():
        raise ConfigError(f"[s3] secret_key_file: {access.secret_key_file}: no such file")


def _check_address(name: str, address: str) -> None:
    try:
        ipaddress.ip_address(address)
    except ValueError:
        raise ConfigError(f"{name} is {address!r}; it must be an IP address of this machine") from None

"""Check a configuration for invalid and conflicting values, before anything starts."""

from __future__ import annotations

import ipaddress
import re
import ssl
from pathlib import Path

from aurora_mysql.cluster.state.config import (
    LAST_TIER,
    MAX_MACHINE_TIMEOUT_S,
    MIN_MACHINE_TIMEOUT_S,
    OFF,
    SECTIONS,
    SETTINGS,
    ClusterConfig,
    InstanceSpec,
)
from aurora_mysql.cluster.state.config_declarations import Kind
from aurora_mysql.cluster.state.config_values import check_address
from aurora_mysql.cluster.state.peer_list import parse_peers
from aurora_mysql.errors import ConfigError
from aurora_mysql.sql.context.variables.log_variables import split_list
from aurora_mysql.sql.context.variables.password_variables import MAX_DICTIONARY_BYTES
from aurora_mysql.storage.buckets.access import try_parse_uri
from aurora_mysql.storage.checkpoints.backend import ChunkBackend

#: One part of a host name, in lower case.
DNS_LABEL = r"[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?"
#: The length of the id that the manager puts into every name.
DNS_ID_CHARS = 12
_MAX_NAME_CHARS = 253
#: The longest text before the region in an endpoint's name.
_MAX_PREFIX_CHARS = 63 + len(".cluster-custom-") + DNS_ID_CHARS + len(".")


def check(config: ClusterConfig) -> None:
    """Raise ConfigError if a value is invalid or conflicts with another."""
    for name, setting in SETTINGS.items():
        setting.check(getattr(config, name))
    if config.machine_timeout_s and not MIN_MACHINE_TIMEOUT_S <= config.machine_timeout_s <= MAX_MACHINE_TIMEOUT_S:
        raise ConfigError(
            f"machine_timeout_s is {config.machine_timeout_s}; it must be 0, or between {MIN_MACHINE_TIMEOUT_S:g} and"
            f" {MAX_MACHINE_TIMEOUT_S:g}"
        )
    if bool(config.tls_cert) != bool(config.tls_key):
        raise ConfigError("[tls] cert and key must be set together")
    for name, setting in SETTINGS.items():
        if setting.kind is Kind.FILE and (path := getattr(config, name)) and not Path(path).is_file():
            raise ConfigError(f"{name}: {path}: no such file")
    _check_manager(config)
    _check_dns(config)
    _check_notifications(config)
    _check_postgresql_ports(config)
    _check_passwords(config)
    _check_s3(config)
    _check_auto_scaling(config)
    _check_peers(config)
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
    check_address(f"instance {spec.id} host", spec.host)


def _check_auto_scaling(config: ClusterConfig) -> None:
    if config.min_readers > config.max_readers:
        raise ConfigError(f"[auto_scaling] min_readers is more than max_readers, which is {config.max_readers}")
    defaults = ClusterConfig()
    is_changed = any(getattr(config, name) != getattr(defaults, name) for name in SECTIONS["auto_scaling"].values())
    if is_changed and not (config.target_cpu_percent or config.target_connections):
        raise ConfigError("[auto_scaling] needs target_cpu_percent or target_connections")


def _check_passwords(config: ClusterConfig) -> None:
    if (path := config.validate_password_dictionary_file) and Path(path).stat().st_size > MAX_DICTIONARY_BYTES:
        raise ConfigError(f"[passwords] dictionary_file: {path} is larger than 1 MiB")
    # The dictionary also serves the API's clusters, whose parameter groups enable the policy.
    rules = [key for key, name in SECTIONS["passwords"].items() if name in config.said and key != "dictionary_file"]
    if rules and "enabled" not in rules:
        raise ConfigError(f"[passwords] {rules[0]} needs enabled = true")


def _check_peers(config: ClusterConfig) -> None:
    parse_peers(config.peers, may_be_alone=bool(config.machine_region))
    if bool(config.peers) != bool(config.secret_file):
        raise ConfigError("[machines] peers and secret_file must be set together")
    if not (source := config.restore_from):
        return
    if "://" not in source:
        raise ConfigError(f"[chunk_store] restore_from is {source!r}; write s3://bucket/path")
    if not config.peers:
        raise ConfigError("[chunk_store] restore_from needs [machines] peers; without them, run `restore --from`")
    old, new = (url.rstrip("/") + "/" for url in (source, config.chunk_store_url))
    if not config.chunk_store_url or old.startswith(new) or new.startswith(old):
        raise ConfigError("[chunk_store] restore_from needs a separate, empty path as url, for the new backups")


def check_postgresql_parameters(config: ClusterConfig) -> None:
    """Raise ConfigError for parameters of an endpoint that is off. Only a start knows that, because of its flag."""
    for key, name in SECTIONS["postgresql"].items():
        if config.postgresql_port == OFF and getattr(config, name) != SETTINGS[name].default:
            raise ConfigError(f"[postgresql] {key} needs [endpoints] postgresql_port")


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
    if config.notification_ca:
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(config.notification_ca)
        except OSError as error:
            raise ConfigError(f"[manager] notification_ca must be a PEM file with certificates: {error}") from None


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

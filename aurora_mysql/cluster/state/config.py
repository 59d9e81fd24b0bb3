"""The declarations of the cluster's settings.

A setting is one field of `ClusterConfig`. Its parser, its checks and its place in the file follow from the arguments of
`Section.add` (see `config_declarations.Options`). The string below the field describes it for users, in Markdown.
`scripts/generate-settings` copies those strings into conf/cluster.toml and docs/reference/settings.md.
"""

from __future__ import annotations

import dataclasses
import os
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypedDict

from aurora_mysql.catalog.engine_versions import DEFAULT_ENGINE_VERSION
from aurora_mysql.catalog.password_policy import PasswordPolicy
from aurora_mysql.cluster.state import config_text_rules as rules
from aurora_mysql.cluster.state.advertised import EndpointName, parse_advertised
from aurora_mysql.cluster.state.config_declarations import Heirs, Kind, Setting, collect_settings
from aurora_mysql.cluster.state.config_sections import (
    ADMIN,
    AUTO_SCALING,
    BACKUP,
    CHUNK_STORE,
    CLOUDWATCH,
    CLUSTER,
    ENCRYPTION,
    ENDPOINTS,
    ENGINE,
    FAILOVER,
    INSTANCES,
    LOAD,
    LOGS,
    MACHINES,
    MANAGER,
    METRICS,
    PASSWORDS,
    POSTGRESQL,
    S3,
    SESSIONS,
    TLS,
    VOLUME,
)
from aurora_mysql.cluster.state.config_values import Value, expand_path, read_text
from aurora_mysql.cluster.state.etcd_urls import parse_etcd_urls
from aurora_mysql.cluster.state.memory_shares import MIN_TOTAL_BYTES
from aurora_mysql.cluster.state.peer_list import parse_addresses, parse_peers
from aurora_mysql.cluster.state.webhook_urls import parse_destinations
from aurora_mysql.errors import ConfigError
from aurora_mysql.network.firewall import Rule
from aurora_mysql.network.roster import PORTS
from aurora_mysql.sql.context.variables.log_variables import split_list
from aurora_mysql.sql.context.variables.password_variables import load_policy, select_configured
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
_MIB, _GIB, _TIB = 1 << 20, 1 << 30, 1 << 40
_HOUR, _DAY = 3600.0, 86_400.0
#: PostgreSQL's limit for a timeout is a little longer.
_TIMEOUTS = (0, 24 * _DAY)
_LOOPBACK, _PORTS = "127.0.0.1", (0, 65535)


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


class InitialSettings(TypedDict, total=False):
    """These settings become properties of a new cluster's data."""

    engine_version: str
    lower_case_table_names: int


@dataclass(frozen=True, slots=True)
class ClusterConfig:
    """These are the values of all settings. The field names are stored in run/config.json."""

    name: str = CLUSTER.add("aurora")
    """The cluster's name, which is fixed when the cluster is created."""
    data_dir: Path = CLUSTER.add(Path("data"), kind=Kind.PATH, is_restored=False)  # noqa: RUF009
    """The data directory. A relative path starts at the working directory."""
    engine_version: str = CLUSTER.add(
        DEFAULT_ENGINE_VERSION.major,
        normalize=rules.normalize_engine_version,
        check=rules.check_engine_version,
        is_restored=False,
    )
    """The MySQL version of a new cluster: "8.0" or "8.4". An existing cluster keeps its version until you
    [upgrade it](operate/engine-versions.md)."""
    lower_case_table_names: int = CLUSTER.add(0, between=(0, 1), is_restored=False)
    """With 1, a new cluster stores the names of databases and tables in lower case, and accepts them in any case. The
    value is fixed when the cluster is created."""
    readers: int = CLUSTER.add(2, between=(0, MAX_READERS))
    """The number of readers. After a change, the next start adds or removes readers to match it."""
    log_level: str = CLUSTER.add(
        "INFO", normalize=rules.normalize_log_level, check=rules.check_log_level, heirs=Heirs.ALL
    )
    """The level of the processes' logs: DEBUG, INFO, WARNING or ERROR."""
    log_bytes: int = CLUSTER.add(32 * _MIB, between=(0, _TIB), heirs=Heirs.ALL)
    """A process's log file is rotated at this size, and four old files are kept. 0 disables rotation."""
    log_to_stderr: bool = CLUSTER.add(False, is_restored=False)
    """Also writes the logs of all processes to the standard error of `aurora-mysql start`, as containers expect."""

    host: str = ENDPOINTS.add(_LOOPBACK, kind=Kind.HOST)
    """The address of the cluster endpoint, which always connects to the writer."""
    port: int = ENDPOINTS.add(3306, between=_PORTS)
    """The port of the cluster endpoint. With 0, a free port is picked once and kept."""
    reader_host: str = ENDPOINTS.add(_LOOPBACK, kind=Kind.HOST)
    """The address of the reader endpoint, which connects to a reader, or to the writer if there is no reader."""
    reader_port: int = ENDPOINTS.add(3307, between=_PORTS)
    """The port of the reader endpoint."""
    socket: str = ENDPOINTS.add("", kind=Kind.PATH, check=rules.check_socket)
    """The path of a Unix socket that connects to the writer. If it is empty, there is no socket."""
    routing: bool = ENDPOINTS.add(True)
    """Enables the routing endpoint, which runs writes on the writer and reads on the readers."""
    routing_host: str = ENDPOINTS.add(_LOOPBACK, kind=Kind.HOST)
    """The address of the routing endpoint."""
    routing_port: int = ENDPOINTS.add(3308, between=_PORTS)
    """The routing endpoint's port. If it isn't set, a free one is picked and kept when 3308 is taken or `port` is 0."""
    postgresql_port: int = ENDPOINTS.add(OFF, between=(OFF, 65535))
    """The port of the [PostgreSQL endpoint](develop/postgresql.md). -1 turns the endpoint off, and 0 picks a free
    port."""
    postgresql_reader_port: int = ENDPOINTS.add(0, between=_PORTS)
    """The port at which PostgreSQL's clients reach the readers, if that endpoint is on. 0 picks a free port."""
    advertised: str = ENDPOINTS.add("", check=parse_advertised, is_restored=False)
    """The addresses at which clients reach the cluster endpoint through a load balancer or under another name, such as
    `"db.example.com, 10.0.0.9:6033"`. The console, the API and `url` show the first, and IAM tokens may name any. The
    default port is the endpoint's."""
    advertised_reader: str = ENDPOINTS.add("", check=parse_advertised, is_restored=False)
    """The same for the reader endpoint."""
    advertised_routing: str = ENDPOINTS.add("", check=parse_advertised, is_restored=False)
    """The same for the routing endpoint."""
    advertised_postgresql: str = ENDPOINTS.add("", check=parse_advertised, is_restored=False)
    """The same for `postgresql_port`."""
    advertised_postgresql_reader: str = ENDPOINTS.add("", check=parse_advertised, is_restored=False)
    """The same for `postgresql_reader_port`."""

    instance_host: str = INSTANCES.add(_LOOPBACK, key="host", kind=Kind.HOST)
    """The address of these instances."""
    instance_port: int = INSTANCES.add(0, key="port", between=_PORTS)
    """The port of these instances. With 0, a free port is picked once for each instance and kept."""

    admin_user: str = ADMIN.add("admin", key="user")
    """The administrator's user name."""
    admin_password: str = ADMIN.add("", key="password", is_secret=True)
    """The initial password. If it is empty, one is generated. `AURORA_MYSQL_ADMIN_PASSWORD` overrides it. Keep a file
    that has a password out of version control."""
    admin_password_file: str = ADMIN.add("", key="password_file", is_restored=False)
    """A file that contains the initial password."""
    admin_password_env: str = ADMIN.add("", key="password_env", is_restored=False)
    """The name of an environment variable that contains the initial password."""

    tls: bool = TLS.add(True, key="enabled")
    """Offers TLS to clients."""
    tls_cert: str = TLS.add("", key="cert", kind=Kind.FILE)
    """A PEM file with the certificate. Without one, a self-signed certificate is generated in the data directory."""
    tls_key: str = TLS.add("", key="key", kind=Kind.FILE)
    """A PEM file with the certificate's private key."""
    tls_ca: str = TLS.add("", key="ca", kind=Kind.FILE)
    """The CA certificate with which the certificates of clients are verified."""
    require_secure_transport: bool = TLS.add(False, is_guard=True)
    """Rejects connections without TLS."""

    max_connections: int = SESSIONS.add(1000, between=(1, 100_000))
    """The maximum number of client connections."""
    max_allowed_packet_bytes: int = SESSIONS.add(64 * _MIB, between=(1024, _GIB))
    """The size limit of one packet from a client, such as a statement."""
    connect_timeout_s: float = SESSIONS.add(10.0, between=(1, _HOUR))
    """How long an instance waits for each answer of a client that is logging in."""
    default_authentication_plugin: str = SESSIONS.add("caching_sha2_password", check=rules.check_plugin)
    """The default authentication plugin: `caching_sha2_password` or `mysql_native_password`."""
    # Inheriting this would give all clusters the same files.
    secure_file_dir: str = SESSIONS.add("", kind=Kind.PATH, heirs=Heirs.NONE)
    """The directory for `LOAD DATA INFILE` and `INTO OUTFILE`. If it is empty, both are disabled."""

    validate_password: bool = PASSWORDS.add(False, key="enabled", is_guard=True)
    """Refuses new passwords that break the following rules."""
    validate_password_policy: str = PASSWORDS.add(
        "MEDIUM", key="policy", normalize=str.upper, check=rules.check_password_level
    )
    """LOW checks the length, MEDIUM also the three counts, and STRONG also the dictionary."""
    validate_password_length: int = PASSWORDS.add(8, key="length", between=(0, 256))
    """The minimum number of characters."""
    validate_password_mixed_case_count: int = PASSWORDS.add(1, key="mixed_case_count", between=(0, 64))
    """The minimum number of lower-case letters, and also that of upper-case letters."""
    validate_password_number_count: int = PASSWORDS.add(1, key="number_count", between=(0, 64))
    """The minimum number of digits."""
    validate_password_special_char_count: int = PASSWORDS.add(1, key="special_char_count", between=(0, 64))
    """The minimum number of characters that are neither letters nor digits."""
    validate_password_check_user_name: bool = PASSWORDS.add(True, key="check_user_name")
    """Refuses the name of the user who sets the password, forwards or backwards."""
    validate_password_changed_characters_percentage: int = PASSWORDS.add(
        0, key="changed_characters_percentage", between=(0, 100)
    )
    """The share of the characters that must be new if a user names the current password with `REPLACE`."""
    # Neither SQL nor a parameter group can name a file.
    validate_password_dictionary_file: str = PASSWORDS.add("", key="dictionary_file", kind=Kind.FILE, heirs=Heirs.ALL)
    """A file of at most 1 MiB with one forbidden word on each line. Every machine needs it."""

    postgresql_statement_timeout_s: float = POSTGRESQL.add(0.0, key="statement_timeout_s", between=_TIMEOUTS)
    """Cancels a statement that takes longer."""
    postgresql_lock_timeout_s: float = POSTGRESQL.add(0.0, key="lock_timeout_s", between=_TIMEOUTS)
    """Cancels a statement that waits longer for a lock. With 0, `innodb_lock_wait_timeout` applies."""
    postgresql_idle_in_transaction_session_timeout_s: float = POSTGRESQL.add(
        0.0, key="idle_in_transaction_session_timeout_s", between=_TIMEOUTS
    )
    """Ends a session that is idle for longer inside a transaction."""
    postgresql_idle_session_timeout_s: float = POSTGRESQL.add(0.0, key="idle_session_timeout_s", between=_TIMEOUTS)
    """Ends a session that is idle for longer outside a transaction."""
    postgresql_timezone: str = POSTGRESQL.add("UTC", key="timezone", check=rules.check_postgresql("timezone"))
    """The time zone of new sessions."""
    postgresql_search_path: str = POSTGRESQL.add(
        '"$user", public', key="search_path", check=rules.check_postgresql("search_path")
    )
    """The schemas in which new sessions look for names."""
    postgresql_default_transaction_isolation: str = POSTGRESQL.add(
        "read committed",
        key="default_transaction_isolation",
        check=rules.check_postgresql("default_transaction_isolation"),
    )
    """The isolation level of new sessions."""
    postgresql_default_transaction_read_only: bool = POSTGRESQL.add(False, key="default_transaction_read_only")
    """Makes transactions read-only unless their session asks otherwise."""
    postgresql_log_statement: str = POSTGRESQL.add(
        "none", key="log_statement", normalize=str.lower, check=rules.check_postgresql("log_statement")
    )
    """The statements in the log `postgresql`: `none`, `ddl`, `mod` (also writes) or `all`."""
    postgresql_log_min_duration_statement_s: float = POSTGRESQL.add(
        -1.0, key="log_min_duration_statement_s", between=(-1, 24 * _DAY)
    )
    """Logs the statements that take at least this long. -1 logs none."""
    postgresql_log_duration: bool = POSTGRESQL.add(False, key="log_duration")
    """Logs the duration of every statement."""
    postgresql_log_connections: bool = POSTGRESQL.add(False, key="log_connections")
    """Logs each login, and each failed one."""
    postgresql_log_disconnections: bool = POSTGRESQL.add(False, key="log_disconnections")
    """Logs the end of each session."""
    postgresql_log_lock_waits: bool = POSTGRESQL.add(False, key="log_lock_waits")
    """Logs the waits for a lock that last longer than `deadlock_timeout_s`."""
    postgresql_deadlock_timeout_s: float = POSTGRESQL.add(1.0, key="deadlock_timeout_s", between=(0.001, 24 * _DAY))
    """How long a wait must last for `log_lock_waits`. Deadlocks are always found at once."""

    segment_bytes: int = VOLUME.add(16 * _MIB, between=(_MIB, _GIB))
    """The size of a redo segment file."""
    group_bytes: int = VOLUME.add(10 * _GIB, between=(_MIB, 128 * _TIB))
    """The volume grows in protection groups of this size."""
    max_volume_bytes: int = VOLUME.add(128 * _TIB, key="max_bytes", between=(16 * _MIB, 128 * _TIB))
    """The maximum size of the database, in whole groups. Beyond it, adding rows fails with error 1114. The redo and
    checkpoints that are retained for backups don't count, because `[backup]` limits them."""
    commit_timeout_s: float = VOLUME.add(10.0, between=(0.1, _HOUR))
    """How long a commit waits for a write quorum that makes no progress."""
    checkpoint_interval_s: float = VOLUME.add(300.0, between=(1, _DAY))
    """How often the cluster writes a checkpoint."""
    scrub_interval_s: float = VOLUME.add(600.0, between=(0.1, 30 * _DAY))
    """The pause between two background checks of all redo records and chunks."""
    scrub_bytes_per_s: int = VOLUME.add(16 * _MIB, between=(0, _TIB))
    """The most that these checks together read in a second. 0 disables them."""
    proof_bytes_per_s: int = VOLUME.add(64 * _MIB, between=(_MIB, _TIB))
    """The most that the proof of a checkpoint of over 1 GiB reads in a second."""
    slow_copy_after_s: float = VOLUME.add(5.0, between=(0, _HOUR))
    """A copy that is ten times slower than its peers for this long is excluded until it recovers. With 0, none is."""
    tail_copies: bool = VOLUME.add(False)
    """Makes one copy in each zone keep only the redo since the newest checkpoint, which halves the space for redo."""

    # The API sets the two windows for each of its clusters.
    backup_retention_s: float = BACKUP.add(_DAY, between=(0, 35 * _DAY), heirs=Heirs.NONE)
    """How far back `restore --to` can go."""
    backtrack_window_s: float = BACKUP.add(_DAY, between=(0, 72 * _HOUR), heirs=Heirs.NONE)
    """How far back `backtrack --to` can go."""
    redo_limit_bytes: int = BACKUP.add(4 * _GIB, between=(0, 128 * _TIB))
    """The limit of the redo in each of the six copies. Older redo moves to the archive. 0 means no limit."""
    shorten_windows_when_full: bool = BACKUP.add(True)
    """When the disk is full, the cluster deletes the oldest redo and checkpoints, but never snapshots. If this is
    false, it keeps them, and rejects new rows with error 1114 until space is freed."""
    shorten_interval_s: float = BACKUP.add(3.0, between=(0.1, _HOUR))
    """On a full disk, the cluster pauses for this long before each deletion of old redo and checkpoints."""

    chunk_store_url: str = CHUNK_STORE.add("", key="url")
    """The place of the backups: `s3://bucket/path`, `gs://bucket/path` or `az://container/path`."""
    chunk_store_endpoint: str = CHUNK_STORE.add("", key="endpoint")
    """The URL of a compatible service."""
    chunk_store_region: str = CHUNK_STORE.add("", key="region")
    """The bucket's region."""
    chunk_store_allow_http: bool = CHUNK_STORE.add(False, key="allow_http")
    """Permits an `http://` endpoint."""
    chunk_store_credentials_file: str = CHUNK_STORE.add("", key="credentials_file", kind=Kind.PATH)
    """A file with lines such as `AWS_ACCESS_KEY_ID=...`. By default, the credentials come from the environment."""
    chunk_store_ca: str = CHUNK_STORE.add("", key="ca", kind=Kind.FILE)
    """A PEM file with a private authority or a self-signed certificate. By default, `AWS_CA_BUNDLE` names the file."""
    chunk_store_conditional_writes: bool = CHUNK_STORE.add(True, key="conditional_writes")
    """Set this to false for a service without conditional writes. Two clusters that are given the same path at the
    same time may then both use it, and damage each other's backups."""
    chunk_store_key: str = CHUNK_STORE.add("", key="key")
    """A key, `local:/path` or `kms:...`, with which an unencrypted cluster can back up the manager's state."""
    restore_from: str = CHUNK_STORE.add("")
    """The `url` of another cluster's backups in the same service. If the `[machines] peers` create a cluster, they
    restore it from there. An existing cluster ignores this setting."""
    restore_to: str = CHUNK_STORE.add("now")
    """The time to which `restore_from` is restored, such as `"2026-12-31T09:00:00Z"`."""
    # A lag of 60 s counts as a problem of the backups.
    bucket_upload_interval_s: float = CHUNK_STORE.add(5.0, key="upload_interval_s", between=(0.1, 30))
    """How often the writer uploads its new redo."""
    bucket_check_interval_s: float = CHUNK_STORE.add(240.0, key="check_interval_s", between=(0.1, _DAY))
    """How often the writer lists the bucket, to notice lost and foreign objects."""
    bucket_scrub_interval_s: float = CHUNK_STORE.add(30 * _DAY, key="scrub_interval_s", between=(0.1, 3650 * _DAY))
    """How often the writer downloads the whole backup, to notice damaged objects."""

    s3_locations: str = S3.add("", key="locations")
    """The places that SQL may use, such as `"s3://bucket, s3://other/folder"`. None may be in the bucket of
    `[chunk_store]`."""
    s3_endpoint: str = S3.add("", key="endpoint")
    """The URL of a compatible service."""
    s3_region: str = S3.add("", key="region")
    """The region of the buckets."""
    s3_allow_http: bool = S3.add(False, key="allow_http")
    """Permits an `http://` endpoint."""
    s3_ca: str = S3.add("", key="ca", kind=Kind.FILE)
    """A PEM file with a private authority or a self-signed certificate. By default, `AWS_CA_BUNDLE` names the file."""
    s3_access_key_id: str = S3.add("", key="access_key_id")
    """The id of the access key. If it is empty, the credentials come from the environment."""
    s3_key_file: str = S3.add("", key="secret_key_file", kind=Kind.PATH)
    """A file that contains the secret of that access key."""

    encrypted: bool = ENCRYPTION.add(False, key="enabled", is_restored=False)
    """Encrypts the cluster. This is fixed when the cluster is created, and setting `key` implies it."""
    encryption_key: str = ENCRYPTION.add("", key="key", is_restored=False)
    """The key: `local:/path/to/file.key` outside the data directory, or `kms:KEY[?region=...&endpoint=...]`."""
    key_check_interval_s: float = ENCRYPTION.add(60.0, key="check_interval_s", between=(0.1, _DAY))
    """How often the cluster checks its key. It suspends after two checks have found the key unusable."""
    key_grace_s: float = ENCRYPTION.add(_HOUR, key="grace_s", between=(0, 30 * _DAY))
    """How long the cluster keeps running while KMS is unreachable."""

    duckdb_threads: int = ENGINE.add(2, between=(1, 256))
    """The number of DuckDB's worker threads. If it isn't set, an instance that may use only one CPU has one."""
    memory_bytes: int = ENGINE.add(0, between=(0, 64 * _TIB), min_unless_zero=MIN_TOTAL_BYTES)
    """The [total memory](reference/limits.md#memory) for caches and uncommitted rows. Unless it is 0, it replaces the
    defaults of `memory_limit_bytes`, `row_store_bytes`, `plan_cache_bytes` and `uncommitted_rows_bytes`."""
    memory_limit_bytes: int = ENGINE.add(_GIB, between=(64 * _MIB, 64 * _TIB), depends_on_memory=True)
    """The memory for DuckDB. The default is 1 GiB, or less so that all instances together use at most half of the
    machine's or container's memory."""
    row_store_bytes: int = ENGINE.add(128 * _MIB, between=(_MIB, 64 * _TIB), depends_on_memory=True)
    """The memory for cached rows (`innodb_buffer_pool_size`). By default, a quarter of the machine's memory is divided
    among the instances, and each gets at most 4 GiB."""
    cache_file_bytes: int = ENGINE.add(_TIB, between=(0, 64 * _TIB))
    """The size limit of the row store's file. 0 keeps that file in memory."""
    disk_cache_bytes: int = ENGINE.add(0, between=(0, 64 * _TIB), min_unless_zero=64 * _MIB)
    """The disk space for the DuckDB file and the row store together. 0 means no limit."""
    plan_cache_bytes: int = ENGINE.add(64 * _MIB, between=(_MIB, _TIB), depends_on_memory=True)
    """The memory for [cached plans and compiled statements](reference/limits.md#the-plan-cache). By default, an eighth
    of the machine's memory is divided among the instances, and each gets from 64 MiB to 1 GiB."""
    uncommitted_rows_bytes: int = ENGINE.add(0, between=(0, 64 * _TIB))
    """The memory for the rows of all open transactions. Beyond it, they spill to disk. 0 means 1/64 of the machine's or
    container's memory."""
    core_threads: int = ENGINE.add(0, between=(0, 256))
    """The number of threads for statements that run natively. 0 means one less than the CPUs or the container's CPU
    quota, but from 1 to 8."""
    query_threads: int = ENGINE.add(4, between=(1, 64))
    """The number of short DuckDB queries that run concurrently."""
    long_queries: int = ENGINE.add(2, between=(1, 64))
    """A long query starts only while fewer than this many run. Long queries never block short ones."""
    hydrate_above_bytes: int = ENGINE.add(64 * _MIB, between=(0, 64 * _TIB))
    """An instance that starts from a larger checkpoint than this serves clients while it loads the checkpoint."""

    hang_timeout_s: float = FAILOVER.add(0.5, between=(0.3, 60))
    """The timeout for a process that is stopped, for example by SIGSTOP, and sends no heartbeat."""
    silence_timeout_s: float = FAILOVER.add(5.0, between=(0.3, 600))
    """The timeout for a process that could run, but sends no heartbeat."""
    stall_timeout_s: float = FAILOVER.add(10.0, between=(1, 600))
    """The timeout for an event loop that is blocked and uses no CPU."""
    busy_timeout_s: float = FAILOVER.add(120.0, between=(1, _DAY))
    """The timeout for an event loop that is blocked by a computation."""
    # The requests that wait for this time out after 90 s or more.
    warm_timeout_s: float = FAILOVER.add(30.0, between=(0, 60))
    """How long a planned failover or a new reader waits for the row store to load. A reader waits longer for
    tables that another instance has. 0 disables both waits."""
    writer_wait_s: float = FAILOVER.add(4.0, between=(0.1, 30))
    """How long a starting instance waits for a writer before it reads the copies."""
    drain_timeout_s: float = FAILOVER.add(5.0, between=(0, _HOUR))
    """The time that open transactions get to finish during a shutdown. A planned failover gives at most 2 seconds."""
    machine_timeout_s: float = FAILOVER.add(0.0)
    """Another machine counts as failed after it has been silent for this long. Give 1 to 60 seconds, or 0 for twice
    `hang_timeout_s` within those limits. Raise it on overloaded hosts, at the cost of slower failovers."""

    target_cpu_percent: float = AUTO_SCALING.add(0.0, between=(0, 100))
    """The target for the readers' average CPU utilization. 0 disables this target."""
    target_connections: float = AUTO_SCALING.add(0.0, between=(0, 100_000))
    """The target for the readers' average number of connections. 0 disables this target."""
    min_readers: int = AUTO_SCALING.add(1, between=(0, MAX_READERS))
    """The minimum number of readers. Both limits count all readers, but auto scaling removes only those that it
    added."""
    max_readers: int = AUTO_SCALING.add(4, between=(0, MAX_READERS))
    """The maximum number of readers."""
    scale_out_cooldown_s: float = AUTO_SCALING.add(300.0, between=(0, _DAY))
    """After adding readers, the cluster waits for this long before it adds more."""
    scale_in_cooldown_s: float = AUTO_SCALING.add(300.0, between=(0, _DAY))
    """After any change, the cluster waits for this long before it removes a reader."""
    disable_scale_in: bool = AUTO_SCALING.add(False)
    """Keeps the added readers when the load is low."""

    metrics: bool = METRICS.add(True, key="enabled")
    """Makes every instance serve `GET /metrics`."""
    metrics_host: str = METRICS.add(_LOOPBACK, key="host", kind=Kind.HOST)
    """The address of the metrics, which have no authentication or encryption."""
    metrics_port: int = METRICS.add(0, key="port", between=(0, 65535 - MAX_READERS))
    """The port of the first instance. The others use the following ports. With 0, free ports are picked once."""

    server_audit_logging: bool = LOGS.add(False, is_guard=True)
    """Enables the audit log."""
    server_audit_events: str = LOGS.add("", check=rules.check_audit_events)
    """The events to audit: any of CONNECT, QUERY, QUERY_DCL, QUERY_DDL, QUERY_DML and TABLE. Empty means all."""
    server_audit_incl_users: str = LOGS.add("")
    """If this lists users, separated by commas, only their statements are audited."""
    server_audit_excl_users: str = LOGS.add("")
    """The statements of these users are not audited."""
    server_audit_logs_upload: bool = LOGS.add(False)
    """Has the same effect as `audit` in `[cloudwatch] exports`."""
    slow_query_log: bool = LOGS.add(False)
    """Enables the slow log."""
    long_query_time_s: float = LOGS.add(10.0, key="long_query_time", between=(0, 365 * _DAY))
    """The slow log records the statements that take more than this many seconds."""
    min_examined_row_limit: int = LOGS.add(0, between=(0, 1 << 62))
    """The slow log omits the statements that examine fewer rows than this."""
    general_log: bool = LOGS.add(False)
    """Enables the general log."""
    query_log_bytes: int = LOGS.add(100_000_000, key="max_bytes", between=(64 << 10, _TIB), heirs=Heirs.ALL)
    """The size limit of each log of each instance, and of each manager's record of API calls."""

    load_sampling: bool = LOAD.add(True, key="enabled")
    """Samples the running and waiting sessions every second."""
    load_retention_s: float = LOAD.add(7 * _DAY, key="retention_s", between=(_HOUR, 731 * _DAY))
    """How long the history is kept."""
    load_history_bytes: int = LOAD.add(200_000_000, key="max_bytes", between=(_MIB, _TIB))
    """The size limit of each instance's history."""

    cloudwatch_exports: str = CLOUDWATCH.add("", key="exports", check=rules.check_log_names)
    """The logs to send: any of `audit`, `slowquery`, `general`, `postgresql`, `error` and `api`. A cluster of the API
    sends those of them that it has [enabled](operate/logs.md#cloudwatch-logs)."""
    cloudwatch_region: str = CLOUDWATCH.add("", key="region")
    """The region of CloudWatch Logs. If it is empty, boto3's default is used."""
    cloudwatch_endpoint: str = CLOUDWATCH.add("", key="endpoint")
    """The URL of a compatible service."""

    manager: bool = MANAGER.add(True, key="enabled")
    """Makes `aurora-mysql start` run the manager."""
    manager_host: str = MANAGER.add(_LOOPBACK, key="host", kind=Kind.HOST)
    """The manager's address. Any address other than loopback requires `tls_cert` and `tls_key`."""
    manager_port: int = MANAGER.add(3309, key="port", between=_PORTS)
    """The manager's port. With 0, or if it isn't set and 3309 is taken, a free port is picked and kept."""
    manager_region: str = MANAGER.add("us-east-1", key="region", check=rules.check_region)
    """The region in ARNs, for which clients must sign their requests."""
    manager_tls_cert: str = MANAGER.add("", key="tls_cert", kind=Kind.FILE)
    """A PEM file with the certificate for HTTPS."""
    manager_tls_key: str = MANAGER.add("", key="tls_key", kind=Kind.FILE)
    """A PEM file with that certificate's private key."""
    iam_authentication: bool = MANAGER.add(False)
    """Turns on [IAM logins](aws/iam.md#log-in-with-a-token) for this file's cluster. The API then can't turn them
    off."""
    provisioning: bool = MANAGER.add(True, is_restored=False)
    """If this is false, the API and the console create no clusters, and don't add, resize or remove instances. The
    Helm chart needs that."""
    cluster_network: str = MANAGER.add("", check=rules.check_cluster_network)
    """The addresses for those of the API's clusters that other machines may reach, such as `"10.78.0.0/24"`."""
    cluster_backups: str = MANAGER.add("", is_restored=False)
    """The place where the API's clusters keep their backups, such as `"s3://backups/clusters"`."""
    snapshot_export_bytes: int = MANAGER.add(50 * _GIB, between=(0, 128 * _TIB))
    """A larger manual snapshot of a cluster with a bucket stays only in that bucket, and is not exported to the
    machines."""
    dns_zone: str = MANAGER.add("", normalize=rules.normalize_zone)
    """Gives the endpoints [DNS names](aws/dns.md) under this zone, such as `"db.example.com"`."""
    dns_host: str = MANAGER.add(_LOOPBACK, kind=Kind.HOST)
    """The address at which the manager answers for that zone, over UDP and TCP."""
    dns_port: int = MANAGER.add(53, between=_PORTS)
    """The port for DNS. With 0, a free port is picked and kept."""
    dns_servers: str = MANAGER.add("")
    """The host names to which the zone is delegated, such as `"db1.example.com, db2.example.com"`."""
    dns_certificates: bool = MANAGER.add(True)
    """If this is false, the clusters keep their generated certificates. Use that until all clients trust
    `manager/ca.pem`."""
    notification_destinations: str = MANAGER.add("", check=parse_destinations)
    """The URLs under which [SNS subscribers](aws/notifications.md) may be, such as `"https://hooks.example.com/db,
    http://10.0.0.5:8080"`. If this is empty, nothing is delivered."""
    notification_ca: str = MANAGER.add("", kind=Kind.FILE)
    """The CA certificates that are trusted for HTTPS subscribers, besides the system's."""

    peers: str = MACHINES.add("", check=parse_peers)
    """The IP addresses or host names of all machines, separated by commas. The first three store one zone each, and
    the others run only readers. Machines with an empty data directory create the cluster together, or join it."""
    secret_file: str = MACHINES.add("", kind=Kind.FILE)
    """A file with the secret that the `peers` share, of at least 32 characters. It admits a machine to the cluster."""
    machine_region: str = MACHINES.add("", key="region", check=rules.check_machine_region)
    """The name of this machine's [region](operate/disaster-recovery.md), like `--region`. It is fixed when the machine
    joins. The default for a new cluster is `main`."""
    primary_peers: str = MACHINES.add("", check=parse_addresses)
    """The addresses of another region's machines, separated by commas. If the `peers` create a cluster, they create a
    secondary of that region's. An existing cluster ignores this setting."""
    headless: bool = MACHINES.add(False)
    """While its region is a secondary, the machine opens neither the cluster endpoint nor the reader endpoint, and
    routes no sessions."""
    remove_lost_after_s: float = MACHINES.add(0.0, between=(0, 365 * _DAY))
    """A machine that stores no zone is removed when it has been lost for this long. If it is one of the `peers`, it
    joins again when it returns. With 0, only `machine remove` removes machines."""
    machine_port: int = MACHINES.add(3310, key="port", between=(1, 65536 - PORTS))
    """The first of five consecutive ports at the machine's `--address`. It is fixed when the machine joins."""
    etcd: str = MACHINES.add("", check=parse_etcd_urls, redact=rules.redact_etcd_urls)
    """The URLs of your own etcd, separated by commas. If this is empty, the cluster runs etcd itself."""
    etcd_user: str = MACHINES.add("")
    """The user, if your etcd has authentication enabled. `USER:PASSWORD@` in a URL overrides it."""
    etcd_password: str = MACHINES.add("", is_secret=True)
    """That user's password."""
    etcd_ca: str = MACHINES.add("", kind=Kind.FILE)
    """The CA certificate for `https` URLs. If it is empty, the system's CAs are used."""
    etcd_cert: str = MACHINES.add("", kind=Kind.FILE)
    """The client certificate for etcd."""
    etcd_key: str = MACHINES.add("", kind=Kind.FILE)
    """The private key of that client certificate."""

    #: The [[instance]] tables.
    instances: tuple[InstanceSpec, ...] = ()
    #: The rules of all [[security_group]] tables, or None if there is no such table.
    security_rules: tuple[Rule, ...] | None = None
    #: The settings that were set explicitly. The others are defaults, or the cluster's previous values.
    said: frozenset[str] = frozenset()
    #: The cluster was restored with its source's settings, and runs on other ports while the source may be running.
    is_beside_source: bool = False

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
            self.chunk_store_conditional_writes,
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

    def load_password_policy(self) -> PasswordPolicy | None:
        """Return the policy of `[passwords]`, if it is enabled. Raises MySQLError if its dictionary can't be read."""
        return load_policy(select_configured(self.to_json()))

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

    def list_inherited(self, *, is_open: bool) -> list[tuple[Setting, Value]]:
        """Return the explicit settings that a cluster of the API takes from this configuration, with their values."""
        heirs = (Heirs.ALL, Heirs.OPEN) if is_open else (Heirs.ALL,)
        given = (setting for name, setting in SETTINGS.items() if name in self.said)
        return [(setting, getattr(self, setting.name)) for setting in given if setting.heirs in heirs]

    def select_initial(self) -> InitialSettings:
        """Return the initial settings that the file or the command line gives."""
        settings = InitialSettings()
        if "engine_version" in self.said:
            settings["engine_version"] = self.engine_version
        if "lower_case_table_names" in self.said:
            settings["lower_case_table_names"] = self.lower_case_table_names
        return settings

    def list_advertised(self, endpoint: EndpointName, port: int) -> list[tuple[str, int]]:
        """Return the advertised hosts and ports of the endpoint that listens on `port`."""
        texts: dict[EndpointName, str] = {
            "cluster": self.advertised,
            "reader": self.advertised_reader,
            "routing": self.advertised_routing,
            "postgresql": self.advertised_postgresql,
            "postgresql_reader": self.advertised_postgresql_reader,
        }
        return parse_advertised(texts[endpoint], port)

    def select_for(self, options_class: type) -> dict[str, Any]:
        """Return the settings for which the dataclass of a lower layer has a field of the same name."""
        names = (field.name for field in dataclasses.fields(options_class))
        return {name: getattr(self, name) for name in names if name in SETTINGS}

    def to_json(self) -> dict[str, Any]:
        """Return the content of run/config.json, which gives the other processes all settings but the secrets."""
        values = dataclasses.asdict(self)
        values.update(data_dir=str(self.data_dir), said=sorted(self.said))
        for name, setting in SETTINGS.items():
            if setting.options.get("is_secret"):
                del values[name]
            elif "redact" in setting.options:
                values[name] = setting.options["redact"](values[name])
        return values

    @classmethod
    def from_json(cls, values: Mapping[str, Any]) -> ClusterConfig:
        known = {field.name for field in dataclasses.fields(cls)}
        kwargs = {name: value for name, value in values.items() if name in known}  # skip a later release's fields
        kwargs["data_dir"] = Path(kwargs["data_dir"])
        kwargs["said"] = frozenset(kwargs["said"])
        kwargs["instances"] = tuple(InstanceSpec(**spec) for spec in kwargs["instances"])
        return cls(**kwargs)


#: The declarations by field name.
SETTINGS = collect_settings(ClusterConfig)
#: The field names by section and key.
SECTIONS = {
    section: {setting.key: name for name, setting in SETTINGS.items() if setting.section.name == section}
    for section in dict.fromkeys(setting.section.name for setting in SETTINGS.values())
}


def connect_address(host: str) -> str:
    """Return an address for connecting to a local server that listens on `host`."""
    return {"0.0.0.0": "127.0.0.1", "::": "::1", "": "127.0.0.1"}.get(host, host)

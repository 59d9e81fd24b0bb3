"""The effect, type, scope and default of each system variable. Defaults follow MySQL 8.0 unless this server differs."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import cache
from typing import Any, Literal

from aurora_mysql import __version__
from aurora_mysql.catalog.engine_versions import DEFAULT_ENGINE_VERSION, MYSQL_80, MYSQL_84, EngineVersion
from aurora_mysql.catalog.model import VariableValue
from aurora_mysql.catalog.password_policy import LEVELS, MEDIUM
from aurora_mysql.sql.context.variables.group_variables import TUNING, UNCHANGEABLE
from aurora_mysql.sql.context.variables.password_variables import COMPONENT_SWITCH, DICTIONARY_FILE
from aurora_mysql.sql.context.variables.tls_policy import OFFERED

Scope = Literal["global", "session", "both"]

_SCOPE_WORDS = ("global", "session", "local", "persist", "persist_only")
#: The variable that turns write forwarding on, and says how fresh the reads of a reader must be.
READ_CONSISTENCY = "aurora_replica_read_consistency"
#: The variables that keep clients from writing or connecting.
SERVER_MODES = ("read_only", "super_read_only", "offline_mode")
#: These variables must survive a failover, so SET GLOBAL persists them, and a backtrack keeps them.
ALWAYS_PERSISTED = (
    "log_bin", "server_id", "gtid_mode", "binlog_row_metadata", "binlog_expire_logs_seconds", "max_binlog_size",
    *SERVER_MODES, "mandatory_roles",
)  # fmt: skip
#: The number of earlier passwords that an account remembers at most.
MAX_PASSWORD_HISTORY = 256
DEFAULT_SQL_MODE = (
    "ONLY_FULL_GROUP_BY,STRICT_TRANS_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE,ERROR_FOR_DIVISION_BY_ZERO,"
    "NO_ENGINE_SUBSTITUTION"
)
_ENGINES = ("InnoDB", "MyISAM", "MEMORY", "ARCHIVE", "BLACKHOLE", "CSV", "MRG_MYISAM")
_OPTIMIZER_SWITCH = (
    "index_merge=on,index_merge_union=on,index_merge_sort_union=on,index_merge_intersection=on,"
    "engine_condition_pushdown=on,index_condition_pushdown=on,mrr=on,mrr_cost_based=on,block_nested_loop=on,"
    "batched_key_access=off,materialization=on,semijoin=on,loosescan=on,firstmatch=on,duplicateweedout=on,"
    "subquery_materialization_cost_based=on,use_index_extensions=on,condition_fanout_filter=on,derived_merge=on,"
    "use_invisible_indexes=off,skip_scan=on,hash_join=on,subquery_to_derived=off,prefer_ordering_index=on,"
    "hypergraph_optimizer=off,derived_condition_pushdown=on"
)


class Effect(Enum):
    """The effect of setting a variable. docs/reference/variables.md lists the variables of each kind."""

    #: The server reads the value and behaves accordingly.
    APPLIED = auto()
    #: The value tunes a part of MySQL that doesn't exist here, and no result depends on it.
    HARMLESS = auto()
    #: The value would change MySQL's behaviour but doesn't change ours, so SET warns unless it assigns the default.
    IGNORED = auto()
    #: Any other value than the default would break clients or change results if it were ignored, so it is refused.
    DEFAULT_ONLY = auto()
    READ_ONLY = auto()


APPLIED, HARMLESS, IGNORED = Effect.APPLIED, Effect.HARMLESS, Effect.IGNORED


@dataclass(frozen=True, slots=True)
class Variable:
    """A variable definition. `low` and `high` bound an integer, and `choices` lists an enumeration's values."""

    effect: Effect
    #: A `VariableValue`. Its type is the variable's type, which the code that names a variable relies on.
    default: Any
    scope: Scope = "both"
    low: int = 0
    high: int = 2**64 - 1
    choices: tuple[str, ...] = ()
    #: Only a parameter group can set it.
    is_static: bool = False
    #: The first engine version that has the variable.
    since: EngineVersion = MYSQL_80

    @property
    def dynamic(self) -> bool:
        """True if SET can change the variable."""
        return self.effect is not Effect.READ_ONLY and not self.is_static


def define_static(effect: Effect, table: str) -> dict[str, Variable]:
    """Return global variables that SET can't change. A line has a name, a default, and ``low..high`` or the choices.

    A range without `high` ends at the largest signed integer, and a line with only a name is a text that starts empty.
    """
    variables = {}
    for line in table.strip().splitlines():
        name, default, allowed = (*line.split(), "", "")[:3]
        low, is_range, high = allowed.partition("..")
        if is_range:
            variables[name] = Variable(effect, int(default), "global", int(low), int(high or 2**63 - 1), is_static=True)
        elif allowed:
            variables[name] = Variable(effect, default, "global", choices=tuple(allowed.split(",")), is_static=True)
        else:
            value = int(default) if default.isdigit() else {"ON": True, "OFF": False}.get(default, default)
            variables[name] = Variable(effect, value, "global", is_static=True)
    return variables


def _static(default: VariableValue) -> Variable:
    return Variable(APPLIED, default, "global", is_static=True)


def _fixed(default: VariableValue, scope: Scope = "global") -> Variable:
    return Variable(Effect.READ_ONLY, default, scope)


def _number(effect: Effect, default: int, low: int = 0, high: int = 2**64 - 1, scope: Scope = "both") -> Variable:
    return Variable(effect, default, scope, low, high)


VARIABLES: dict[str, Variable] = {
    # replication
    "log_bin": Variable(APPLIED, False, "global"),
    "sql_log_bin": Variable(APPLIED, True, "session"),
    "server_id": _number(APPLIED, 1, 1, 2**32 - 1, "global"),
    "gtid_mode": Variable(APPLIED, "ON", "global", choices=("OFF", "ON")),
    "gtid_executed": _fixed(""),
    "gtid_purged": Variable(APPLIED, "", "global"),
    "enforce_gtid_consistency": Variable(HARMLESS, "OFF", "global", choices=("OFF", "ON", "WARN")),
    "binlog_row_metadata": Variable(APPLIED, "MINIMAL", "global", choices=("MINIMAL", "FULL")),
    "binlog_expire_logs_seconds": _number(APPLIED, 30 * 86_400, 0, 2**32 - 1, "global"),
    "max_binlog_size": _number(APPLIED, 128 << 20, 4096, 1 << 30, "global"),
    # identity
    "version": _fixed(DEFAULT_ENGINE_VERSION.server_version),
    "version_comment": _fixed(f"aurora-mysql {__version__}"),
    "version_compile_machine": _fixed("x86_64"),
    "version_compile_os": _fixed("Linux"),
    "aurora_version": _fixed(DEFAULT_ENGINE_VERSION.aurora_version),
    "protocol_version": _fixed(10),
    "license": _fixed("Apache-2.0"),
    "lower_case_table_names": _fixed(0),
    "lower_case_file_system": _fixed(False),
    "system_time_zone": _fixed("UTC"),
    "secure_file_priv": _fixed(None),
    "socket": _fixed(""),
    "protocol_compression_algorithms": _fixed("zlib,zstd,uncompressed"),
    "skip_networking": _fixed(False),
    "have_ssl": _fixed("YES"),
    "have_openssl": _fixed("YES"),
    "have_query_cache": _fixed("NO"),
    "have_profiling": _fixed("NO"),
    "performance_schema": Variable(APPLIED, True, "global"),
    "character_set_system": _fixed("utf8mb3"),
    "character_sets_dir": _fixed(""),
    "innodb_page_size": _fixed(16384),
    "innodb_version": _fixed(DEFAULT_ENGINE_VERSION.server_version),
    "explicit_defaults_for_timestamp": Variable(APPLIED, True),
    "default_authentication_plugin": _fixed("caching_sha2_password"),
    "report_host": _fixed(""),
    "activate_all_roles_on_login": Variable(APPLIED, False, "global"),
    "automatic_sp_privileges": Variable(APPLIED, True, "global"),
    "mandatory_roles": Variable(APPLIED, "", "global"),
    "password_history": _number(APPLIED, 0, 0, MAX_PASSWORD_HISTORY, "global"),
    "password_reuse_interval": _number(APPLIED, 0, 0, 2**32 - 1, "global"),
    "generated_random_password_length": _number(APPLIED, 20, 5, 255),
    COMPONENT_SWITCH: Variable(APPLIED, False, "global"),
    "validate_password.policy": Variable(APPLIED, MEDIUM, "global", choices=LEVELS),
    "validate_password.length": _number(APPLIED, 8, 0, 2**31 - 1, "global"),
    "validate_password.mixed_case_count": _number(APPLIED, 1, 0, 2**31 - 1, "global"),
    "validate_password.number_count": _number(APPLIED, 1, 0, 2**31 - 1, "global"),
    "validate_password.special_char_count": _number(APPLIED, 1, 0, 2**31 - 1, "global"),
    "validate_password.check_user_name": Variable(APPLIED, True, "global"),
    "validate_password.changed_characters_percentage": _number(APPLIED, 0, 0, 100, "global"),
    DICTIONARY_FILE: _fixed(None),
    "skip_show_database": _static(False),
    "ssl_cipher": _static(""),
    "tls_ciphersuites": _static(":".join(OFFERED["tls_ciphersuites"])),
    "tls_version": _static(",".join(OFFERED["tls_version"])),
    # sessions
    "character_set_client_handshake": _static(True),
    "skip_character_set_client_handshake": _static(False),
    READ_CONSISTENCY: Variable(APPLIED, "", choices=("", "EVENTUAL", "SESSION", "GLOBAL")),
    "aurora_fwd_writer_idle_timeout": _number(APPLIED, 60, 1, 86400, "global"),
    "aurora_columnar_copy": Variable(APPLIED, True),
    "aurora_memory_plans": Variable(APPLIED, True),
    "aurora_offload_reads": Variable(APPLIED, False),
    "aurora_pinned_tables": Variable(APPLIED, "", "global"),
    "aurora_wide_decimals": Variable(APPLIED, False),
    "aurora_disable_hash_join": Variable(HARMLESS, False),
    "aurora_parallel_query": Variable(HARMLESS, False),
    "aurora_read_replica_read_committed": Variable(HARMLESS, False),
    "autocommit": Variable(APPLIED, True),
    "auto_increment_increment": _number(APPLIED, 1, 1, 65535),
    "auto_increment_offset": _number(APPLIED, 1, 1, 65535),
    "big_tables": Variable(HARMLESS, False),
    "binlog_format": Variable(HARMLESS, "ROW", choices=("MIXED", "STATEMENT", "ROW", "OFF")),
    "binlog_row_image": Variable(HARMLESS, "FULL", choices=("MINIMAL", "NOBLOB", "FULL")),
    "block_encryption_mode": Variable(
        APPLIED,
        "aes-128-ecb",
        choices=tuple(f"aes-{bits}-{mode}" for bits in (128, 192, 256) for mode in ("ecb", "cbc")),
    ),
    "bulk_insert_buffer_size": _number(HARMLESS, 8388608),
    "character_set_client": Variable(APPLIED, "utf8mb4"),
    "character_set_connection": Variable(APPLIED, "utf8mb4"),
    "character_set_database": Variable(IGNORED, "utf8mb4"),
    "character_set_filesystem": Variable(IGNORED, "binary"),
    "character_set_results": Variable(APPLIED, "utf8mb4"),
    "character_set_server": Variable(APPLIED, "utf8mb4"),
    "collation_connection": Variable(APPLIED, "utf8mb4_0900_ai_ci"),
    "collation_database": Variable(IGNORED, "utf8mb4_0900_ai_ci"),
    "collation_server": Variable(APPLIED, "utf8mb4_0900_ai_ci"),
    "default_collation_for_utf8mb4": Variable(IGNORED, "utf8mb4_0900_ai_ci"),
    "completion_type": Variable(Effect.DEFAULT_ONLY, "NO_CHAIN", choices=("NO_CHAIN",)),
    "connect_timeout": _number(APPLIED, 10, 2, 31536000, "global"),
    "cte_max_recursion_depth": _number(APPLIED, 1000, 0, 2**32 - 1),
    "eq_range_index_dive_limit": _number(HARMLESS, 200, 0, 2**32 - 1),
    "event_scheduler": Variable(APPLIED, "ON", "global", choices=("OFF", "ON")),
    "default_storage_engine": Variable(IGNORED, "InnoDB", choices=_ENGINES),
    "default_tmp_storage_engine": Variable(IGNORED, "InnoDB", choices=_ENGINES),
    "default_week_format": _number(APPLIED, 0, 0, 7),
    "div_precision_increment": _number(APPLIED, 4, 0, 30),
    "foreign_key_checks": Variable(APPLIED, True),
    "group_concat_max_len": _number(APPLIED, 1024, 4),
    "identity": _number(APPLIED, 0, scope="session"),
    "init_connect": Variable(APPLIED, "", "global"),
    "information_schema_stats_expiry": _number(HARMLESS, 86400, 0, 31536000),
    "innodb_flush_log_at_trx_commit": _number(IGNORED, 1, 0, 2, "global"),
    "innodb_deadlock_detect": Variable(APPLIED, True, "global"),
    "innodb_lock_wait_timeout": _number(APPLIED, 50, 1, 1073741824),
    "innodb_online_alter_log_max_size": _number(APPLIED, 128 << 20, 65536, scope="global"),
    "innodb_read_only": _fixed(False),
    "innodb_print_all_deadlocks": Variable(APPLIED, False, "global"),
    "innodb_rollback_on_timeout": _static(False),
    "innodb_stats_auto_recalc": Variable(HARMLESS, True, "global"),
    "innodb_stats_on_metadata": Variable(HARMLESS, False, "global"),
    "innodb_strict_mode": Variable(HARMLESS, True),
    "innodb_table_locks": Variable(HARMLESS, True),
    "insert_id": _number(APPLIED, 0, scope="session"),
    "interactive_timeout": _number(APPLIED, 28800, 1, 31536000),
    "join_buffer_size": _number(HARMLESS, 262144, 128),
    "last_insert_id": _number(APPLIED, 0, scope="session"),
    "lc_messages": Variable(IGNORED, "en_US"),
    "lc_time_names": Variable(APPLIED, "en_US"),
    "local_infile": Variable(APPLIED, True, "global"),
    "lock_wait_timeout": _number(APPLIED, 31536000, 1, 31536000),
    "log_bin_trust_function_creators": Variable(HARMLESS, True, "global"),
    "low_priority_updates": Variable(HARMLESS, False),
    "log_output": Variable(APPLIED, "FILE", "global"),
    "log_queries_not_using_indexes": Variable(APPLIED, False, "global"),
    "log_throttle_queries_not_using_indexes": _number(APPLIED, 0, 0, 2**32 - 1, "global"),
    "general_log": Variable(APPLIED, False, "global"),
    "slow_query_log": Variable(APPLIED, False, "global"),
    "min_examined_row_limit": _number(APPLIED, 0),
    "server_audit_logging": Variable(APPLIED, False, "global"),
    "server_audit_events": Variable(APPLIED, "", "global"),
    "server_audit_incl_users": Variable(APPLIED, "", "global"),
    "server_audit_excl_users": Variable(APPLIED, "", "global"),
    "server_audit_logs_upload": Variable(APPLIED, False, "global"),
    "long_query_time": Variable(APPLIED, 10.0),
    "max_allowed_packet": _number(APPLIED, 67108864, 1024, 1073741824),
    "max_connections": _number(APPLIED, 1000, 1, 100000, "global"),
    "max_error_count": _number(APPLIED, 1024, 0, 1024),
    "max_execution_time": _number(APPLIED, 0, 0, 2**32 - 1),
    "max_join_size": _number(IGNORED, 2**64 - 1, 1),
    "max_prepared_stmt_count": _number(APPLIED, 16382, 0, 4194304, "global"),
    "max_sp_recursion_depth": _number(APPLIED, 0, 0, 255),
    "max_sort_length": _number(HARMLESS, 1024, 4, 8388608),
    "default_password_lifetime": _number(APPLIED, 0, 0, 65535, "global"),
    "max_user_connections": _number(APPLIED, 0, 0, 2**32 - 1),
    "net_buffer_length": _number(HARMLESS, 16384, 1024, 1048576),
    "ngram_token_size": _number(APPLIED, 2, 1, 10, "global"),
    "net_read_timeout": _number(APPLIED, 30, 1, 31536000),
    "net_write_timeout": _number(APPLIED, 60, 1, 31536000),
    "old_alter_table": Variable(HARMLESS, False),
    "optimizer_prune_level": _number(HARMLESS, 1, 0, 1),
    "optimizer_search_depth": _number(HARMLESS, 62, 0, 62),
    "optimizer_switch": Variable(HARMLESS, _OPTIMIZER_SWITCH),
    "optimizer_trace": Variable(IGNORED, "enabled=off,one_line=off"),
    "print_identified_with_as_hex": Variable(IGNORED, False),
    "profiling": Variable(IGNORED, False),
    "profiling_history_size": _number(HARMLESS, 15, 0, 100),
    "pseudo_thread_id": _number(IGNORED, 0, scope="session"),
    "rand_seed1": _number(IGNORED, 0, scope="session"),
    "rand_seed2": _number(IGNORED, 0, scope="session"),
    "read_buffer_size": _number(HARMLESS, 131072, 8192, 2147479552),
    **dict.fromkeys(SERVER_MODES, Variable(APPLIED, False, "global")),
    "read_rnd_buffer_size": _number(HARMLESS, 262144, 1, 2147483647),
    "regexp_stack_limit": _number(HARMLESS, 8_000_000, 0, 2**31 - 1, "global"),
    "regexp_time_limit": _number(APPLIED, 32, 0, 2**31 - 1, "global"),
    "require_secure_transport": _static(False),
    "session_track_gtids": Variable(IGNORED, "OFF", choices=("OFF", "OWN_GTID", "ALL_GTIDS")),
    "session_track_schema": Variable(APPLIED, True),
    "session_track_state_change": Variable(APPLIED, False),
    "session_track_system_variables": Variable(
        APPLIED, "time_zone,autocommit,character_set_client,character_set_results,character_set_connection"
    ),
    "session_track_transaction_info": Variable(APPLIED, "OFF", choices=("OFF", "STATE", "CHARACTERISTICS")),
    "show_create_table_verbosity": Variable(APPLIED, False),
    "sort_buffer_size": _number(HARMLESS, 262144, 32768),
    "sql_auto_is_null": Variable(APPLIED, False),
    "sql_big_selects": Variable(HARMLESS, True),
    "sql_buffer_result": Variable(HARMLESS, False),
    "sql_log_off": Variable(APPLIED, False),
    "sql_mode": Variable(APPLIED, DEFAULT_SQL_MODE),
    "sql_notes": Variable(APPLIED, True),
    "sql_quote_show_create": Variable(APPLIED, True),
    "sql_require_primary_key": Variable(APPLIED, False),
    "sql_safe_updates": Variable(APPLIED, False),
    "sql_select_limit": _number(APPLIED, 2**64 - 1),
    "sql_warnings": Variable(IGNORED, False),
    "sync_binlog": _number(HARMLESS, 1, 0, 2**32 - 1, "global"),
    "table_open_cache": _number(HARMLESS, 4000, 1, 524288, "global"),
    "thread_cache_size": _number(HARMLESS, 9, 0, 16384, "global"),
    "time_zone": Variable(APPLIED, "SYSTEM"),
    "timestamp": Variable(APPLIED, 0, "session"),
    "tmp_table_size": _number(HARMLESS, 16777216, 1024),
    "max_heap_table_size": _number(HARMLESS, 16777216, 16384),
    "transaction_isolation": Variable(
        APPLIED, "REPEATABLE-READ", choices=("READ-UNCOMMITTED", "READ-COMMITTED", "REPEATABLE-READ", "SERIALIZABLE")
    ),
    "transaction_read_only": Variable(APPLIED, False),
    "unique_checks": Variable(HARMLESS, True),
    "updatable_views_with_limit": Variable(IGNORED, True),
    "wait_timeout": _number(APPLIED, 28800, 1, 31536000),
    "windowing_use_high_precision": Variable(HARMLESS, True),
    "xa_detach_on_prepare": Variable(APPLIED, True),
    "explain_format": Variable(APPLIED, "TRADITIONAL", choices=("TRADITIONAL", "JSON", "TREE")),
    "sql_generate_invisible_primary_key": Variable(APPLIED, False),
    # diagnostics and identity of a session
    "error_count": _fixed(0, "session"),
    "warning_count": _fixed(0, "session"),
    "external_user": _fixed(None, "session"),
    "proxy_user": _fixed(None, "session"),
    "gtid_owned": _fixed("", "both"),
    # features of MySQL that don't exist here
    "connection_memory_limit": _number(IGNORED, 2**64 - 1, 2097152),
    "default_table_encryption": Variable(IGNORED, False),
    "innodb_ft_enable_stopword": Variable(IGNORED, True),
    "gtid_next": Variable(APPLIED, "AUTOMATIC", "session"),
    "parser_max_mem_size": _number(IGNORED, 2**64 - 1, 10_000_000),
    "pseudo_replica_mode": Variable(IGNORED, False, "session"),
    "pseudo_slave_mode": Variable(IGNORED, False, "session"),
    "require_row_format": Variable(IGNORED, False, "session"),
    "show_gipk_in_create_table_and_information_schema": Variable(IGNORED, True),
    # tuning of MySQL's optimizer, buffers, engines and replication
    "binlog_direct_non_transactional_updates": Variable(HARMLESS, False),
    "binlog_row_value_options": Variable(HARMLESS, "", choices=("", "PARTIAL_JSON")),
    "binlog_rows_query_log_events": Variable(HARMLESS, False),
    "binlog_transaction_compression": Variable(HARMLESS, False),
    "end_markers_in_json": Variable(HARMLESS, False),
    "group_replication_consistency": Variable(
        HARMLESS, "EVENTUAL", choices=("EVENTUAL", "BEFORE_ON_PRIMARY_FAILOVER", "BEFORE", "AFTER", "BEFORE_AND_AFTER")
    ),
    "histogram_generation_max_mem_size": _number(HARMLESS, 20_000_000, 1_000_000),
    "immediate_server_version": _number(HARMLESS, 999_999, 0, 999_999, "session"),
    "innodb_ddl_buffer_size": _number(HARMLESS, 1048576, 65536, 2**32 - 1),
    "innodb_ddl_threads": _number(HARMLESS, 4, 1, 64),
    "innodb_parallel_read_threads": _number(HARMLESS, 4, 1, 256),
    "internal_tmp_mem_storage_engine": Variable(HARMLESS, "TempTable", choices=("MEMORY", "TempTable")),
    "keep_files_on_create": Variable(HARMLESS, False),
    "max_length_for_sort_data": _number(HARMLESS, 4096, 4, 8388608),
    "max_points_in_geometry": _number(HARMLESS, 65536, 3, 1048576),
    "max_seeks_for_key": _number(HARMLESS, 2**64 - 1, 1),
    "myisam_sort_buffer_size": _number(HARMLESS, 8388608, 4096),
    "net_retry_count": _number(HARMLESS, 10, 1),
    "optimizer_max_subgraph_pairs": _number(HARMLESS, 100_000, 1, 2**31 - 1),
    "optimizer_trace_limit": _number(HARMLESS, 1, 0, 2**63 - 1),
    "optimizer_trace_max_mem_size": _number(HARMLESS, 1048576),
    "optimizer_trace_offset": _number(HARMLESS, -1, -(2**63), 2**63 - 1),
    "original_commit_timestamp": _number(HARMLESS, 2**55, 0, 2**55, "session"),
    "original_server_version": _number(HARMLESS, 999_999, 0, 999_999, "session"),
    "preload_buffer_size": _number(HARMLESS, 32768, 1024, 2**30),
    "query_alloc_block_size": _number(HARMLESS, 8192, 1024, 4294966272),
    "query_prealloc_size": _number(HARMLESS, 8192, 8192),
    "range_alloc_block_size": _number(HARMLESS, 4096, 4096, 4294966272),
    "range_optimizer_max_mem_size": _number(HARMLESS, 8388608),
    "rbr_exec_mode": Variable(HARMLESS, "STRICT", "session", choices=("STRICT", "IDEMPOTENT")),
    "resultset_metadata": Variable(Effect.DEFAULT_ONLY, "FULL", "session", choices=("FULL",)),
    "secondary_engine_cost_threshold": Variable(HARMLESS, 100_000.0),
    "select_into_buffer_size": _number(HARMLESS, 131072, 8192, 2147479552),
    "show_create_table_skip_secondary_engine": Variable(HARMLESS, False, "session"),
    "temptable_max_mmap": _number(HARMLESS, 1 << 30, scope="global"),
    "temptable_max_ram": _number(HARMLESS, 1 << 30, 2 << 20, scope="global"),
    "temptable_use_mmap": Variable(HARMLESS, True, "global"),
    "terminology_use_previous": Variable(APPLIED, "NONE", choices=("NONE", "BEFORE_8_0_26", "BEFORE_8_2_0")),
    "transaction_alloc_block_size": _number(HARMLESS, 8192, 1024, 131072),
    "transaction_prealloc_size": _number(HARMLESS, 4096, 1024, 131072),
    "use_secondary_engine": Variable(HARMLESS, "ON", "session", choices=("OFF", "ON")),
    # added in MySQL 8.4
    "explain_json_format_version": Variable(APPLIED, 1, low=1, high=2, since=MYSQL_84),
    "performance_schema_max_meter_classes": Variable(HARMLESS, 30, "global", high=64, is_static=True, since=MYSQL_84),
    "performance_schema_max_metric_classes": Variable(
        HARMLESS, 600, "global", high=11_000, is_static=True, since=MYSQL_84
    ),
    "restrict_fk_on_non_standard_key": Variable(APPLIED, True, since=MYSQL_84),
    "set_operations_buffer_size": Variable(HARMLESS, 262144, low=16384, since=MYSQL_84),
    "tls_certificates_enforced_validation": Variable(Effect.READ_ONLY, False, "global", since=MYSQL_84),
    # This is older, but on 8.4 it is where clients find the default authentication plugin.
    "authentication_policy": Variable(Effect.READ_ONLY, "*,,", "global", since=MYSQL_84),
}
#: The defaults that MySQL 8.4 has changed. No result depends on them.
_DEFAULTS_OF_84: dict[str, VariableValue] = {
    "group_replication_consistency": "BEFORE_ON_PRIMARY_FAILOVER",
    "innodb_io_capacity": 10_000,
    "innodb_io_capacity_max": 20_000,
    "innodb_log_buffer_size": 64 << 20,
    "innodb_purge_threads": 1,
    "optimizer_switch": _OPTIMIZER_SWITCH + ",hash_set_operations=on",
    "performance_schema_max_memory_classes": 470,
    "performance_schema_max_rwlock_classes": 100,
    "performance_schema_max_statement_classes": 220,
    "temptable_max_mmap": 0,
    "temptable_use_mmap": False,
}
#: Variables whose session values have effects outside the session. Setting them requires SESSION_VARIABLES_ADMIN.
RESTRICTED = frozenset(
    ("binlog_format", "binlog_row_image", "bulk_insert_buffer_size", "character_set_database",
     "character_set_filesystem", "collation_database", "pseudo_thread_id", "sql_log_bin", "sql_log_off",
     "sql_require_primary_key")
)  # fmt: skip
#: Variables that a SET_VAR hint can set. As hints are not checked for privileges, none of them is restricted.
HINTABLE = frozenset(
    ("aurora_columnar_copy", "aurora_memory_plans", "aurora_wide_decimals", "auto_increment_increment",
     "auto_increment_offset", "big_tables", "cte_max_recursion_depth",
     "default_table_encryption", "default_tmp_storage_engine", "div_precision_increment", "end_markers_in_json",
     "eq_range_index_dive_limit", "foreign_key_checks", "group_concat_max_len", "insert_id",
     "internal_tmp_mem_storage_engine", "join_buffer_size", "lock_wait_timeout", "max_error_count",
     "max_execution_time", "max_heap_table_size", "max_join_size", "max_length_for_sort_data", "max_points_in_geometry",
     "max_seeks_for_key", "max_sort_length", "optimizer_max_subgraph_pairs", "optimizer_prune_level",
     "optimizer_search_depth", "optimizer_switch", "range_alloc_block_size", "range_optimizer_max_mem_size",
     "read_buffer_size", "read_rnd_buffer_size", "secondary_engine_cost_threshold", "select_into_buffer_size",
     "sort_buffer_size", "sql_auto_is_null", "sql_big_selects", "sql_buffer_result", "sql_mode", "sql_safe_updates",
     "sql_select_limit", "time_zone", "timestamp", "tmp_table_size", "unique_checks", "updatable_views_with_limit",
     "use_secondary_engine", "windowing_use_high_precision", "set_operations_buffer_size")
)  # fmt: skip
#: Read-only variables that applications and monitoring tools query. Each has this server's real value, or MySQL 8.0's
#: default if the feature does not exist here.
_FIXED = """
    admin_port 33062
    basedir /
    bind_address *
    disabled_storage_engines
    expire_logs_days 0
    general_log_file
    have_compress YES
    have_dynamic_loading NO
    have_geometry YES
    have_rtree_keys NO
    have_statement_timeout YES
    innodb_buffer_pool_instances 1
    innodb_doublewrite ON
    innodb_flush_method O_DIRECT
    innodb_log_buffer_size 16777216
    innodb_log_file_size 50331648
    innodb_log_files_in_group 2
    innodb_read_io_threads 4
    innodb_write_io_threads 4
    large_pages OFF
    log_error stderr
    log_replica_updates OFF
    log_slave_updates OFF
    open_files_limit 1048576
    partial_revokes OFF
    pid_file
    relay_log
    skip_external_locking ON
    skip_name_resolve ON
    slow_query_log_file
    ssl_ca
    ssl_cert
    ssl_key
    thread_handling one-thread-per-connection
    tmpdir /tmp
"""
VARIABLES |= {name: _fixed(one.default) for name, one in define_static(Effect.READ_ONLY, _FIXED).items()}
VARIABLES |= define_static(HARMLESS, TUNING) | define_static(Effect.DEFAULT_ONLY, UNCHANGEABLE)


def split_scope(reference: str) -> tuple[str, str]:
    """Return the scope, or '', and the name in the text after ``@@``. The name itself may have a dot."""
    scope, _, name = reference.partition(".")
    return (scope, name) if name and scope.lower() in _SCOPE_WORDS else ("", reference)


@cache
def list_variables(version: EngineVersion) -> Mapping[str, Variable]:
    """Return the variables of an engine version, with its defaults. No version removes a variable."""
    defaults = _DEFAULTS_OF_84 if version >= MYSQL_84 else {}
    existing = {name: variable for name, variable in VARIABLES.items() if variable.since <= version}
    return existing | {name: replace(existing[name], default=default) for name, default in defaults.items()}

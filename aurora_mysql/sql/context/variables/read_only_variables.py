"""Read-only system variables that applications and monitoring tools query.

Each has this server's real value, or MySQL 8.0's default if the feature does not exist here.
"""

from __future__ import annotations

_TABLE = """
    admin_port 33062
    back_log 151
    basedir /
    bind_address *
    binlog_cache_size 32768
    concurrent_insert AUTO
    delay_key_write ON
    disabled_storage_engines
    expire_logs_days 0
    ft_max_word_len 84
    ft_min_word_len 4
    general_log_file
    have_compress YES
    have_dynamic_loading NO
    have_geometry YES
    have_rtree_keys NO
    have_statement_timeout YES
    host_cache_size 0
    innodb_buffer_pool_instances 1
    innodb_doublewrite ON
    innodb_file_per_table ON
    innodb_flush_method O_DIRECT
    innodb_ft_max_token_size 84
    innodb_ft_min_token_size 3
    innodb_io_capacity 200
    innodb_log_buffer_size 16777216
    innodb_log_file_size 50331648
    innodb_log_files_in_group 2
    innodb_open_files 4000
    innodb_print_all_deadlocks OFF
    innodb_read_io_threads 4
    innodb_stats_persistent ON
    innodb_thread_concurrency 0
    innodb_write_io_threads 4
    key_buffer_size 8388608
    key_cache_block_size 1024
    large_pages OFF
    log_error stderr
    log_queries_not_using_indexes OFF
    log_replica_updates OFF
    log_slave_updates OFF
    max_connect_errors 100
    open_files_limit 1048576
    partial_revokes OFF
    password_history 0
    password_reuse_interval 0
    pid_file
    relay_log
    skip_external_locking ON
    skip_name_resolve ON
    skip_show_database OFF
    slow_launch_time 2
    slow_query_log_file
    ssl_ca
    ssl_cert
    ssl_cipher
    ssl_key
    table_definition_cache 2000
    thread_handling one-thread-per-connection
    thread_stack 1048576
    tmpdir /tmp
"""


def _value(text: str) -> bool | int | str:
    if text in ("ON", "OFF"):
        return text == "ON"
    return int(text) if text.isdigit() else text


#: name -> value; global and read-only.
FIXED: dict[str, bool | int | str] = {
    name: _value(value) for name, _, value in (line.strip().partition(" ") for line in _TABLE.strip().splitlines())
}

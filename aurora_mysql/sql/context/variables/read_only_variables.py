"""Read-only system variables that applications and monitoring tools query.

Each has this server's real value, or MySQL 8.0's default if the feature does not exist here.
"""

from __future__ import annotations

from aurora_mysql.sql.context.variables.group_variables import parse_table

FIXED = parse_table("""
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
""")

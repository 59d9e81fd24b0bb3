"""System variables that a parameter group can set, and SET can't. Ranges and most defaults are those of MySQL 8.0.

`define_static` in `variable_definitions.py` reads these tables.
"""

#: These tune parts of MySQL that don't exist here. `max_connect_errors` needs the host cache, which MySQL doesn't use
#: with `skip_name_resolve` either, and the `ft_*` variables belong to MyISAM.
TUNING = """
    back_log 151 0..65535
    binlog_cache_size 32768 4096..
    binlog_checksum CRC32 NONE,CRC32
    binlog_error_action ABORT_SERVER IGNORE_ERROR,ABORT_SERVER
    binlog_group_commit_sync_delay 0 0..1000000
    binlog_group_commit_sync_no_delay_count 0 0..1000000
    binlog_max_flush_queue_time 0 0..100000
    binlog_order_commits ON
    binlog_stmt_cache_size 32768 4096..
    binlog_transaction_compression_level_zstd 3 1..22
    binlog_transaction_dependency_history_size 25000 1..1000000
    binlog_transaction_dependency_tracking COMMIT_ORDER COMMIT_ORDER,WRITESET,WRITESET_SESSION
    concurrent_insert AUTO NEVER,AUTO,ALWAYS
    delay_key_write ON OFF,ON,ALL
    delayed_insert_limit 100 1..
    delayed_insert_timeout 300 1..31536000
    delayed_queue_size 1000 1..
    flush_time 0 0..31536000
    ft_max_word_len 84 10..84
    ft_min_word_len 4 1..84
    ft_query_expansion_limit 20 0..1000
    ft_stopword_file (built-in)
    gtid_executed_compression_period 0 0..4294967295
    host_cache_size 0 0..65536
    innodb_adaptive_hash_index OFF
    innodb_adaptive_hash_index_parts 8 1..512
    innodb_adaptive_max_sleep_delay 150000 0..1000000
    innodb_autoextend_increment 64 1..1000
    innodb_buffer_pool_size 134217728 5242880..
    innodb_cmp_per_index_enabled OFF
    innodb_commit_concurrency 0 0..1000
    innodb_compression_failure_threshold_pct 5 0..100
    innodb_compression_level 6 0..9
    innodb_compression_pad_pct_max 50 0..75
    innodb_concurrency_tickets 5000 1..4294967295
    innodb_default_row_format dynamic redundant,compact,dynamic
    innodb_file_per_table ON
    innodb_fill_factor 100 10..100
    innodb_ft_aux_table
    innodb_ft_cache_size 8000000 1600000..80000000
    innodb_ft_num_word_optimize 2000 1000..10000
    innodb_ft_result_cache_limit 2000000000 1000000..4294967295
    innodb_ft_sort_pll_degree 2 1..32
    innodb_ft_total_cache_size 640000000 32000000..1600000000
    innodb_io_capacity 200 100..
    innodb_io_capacity_max 2000 100..
    innodb_lru_scan_depth 1024 100..
    innodb_max_purge_lag 0 0..
    innodb_max_purge_lag_delay 0 0..
    innodb_monitor_disable
    innodb_monitor_enable
    innodb_monitor_reset
    innodb_monitor_reset_all
    innodb_old_blocks_pct 37 5..95
    innodb_old_blocks_time 1000 0..4294967295
    innodb_open_files 4000 0..
    innodb_optimize_fulltext_only OFF
    innodb_purge_batch_size 300 1..5000
    innodb_purge_threads 4 1..32
    innodb_random_read_ahead OFF
    innodb_read_ahead_threshold 56 0..64
    innodb_replication_delay 0 0..
    innodb_rollback_segments 128 1..128
    innodb_sort_buffer_size 1048576 65536..67108864
    innodb_spin_wait_delay 6 0..4294967295
    innodb_spin_wait_pause_multiplier 50 0..100
    innodb_stats_include_delete_marked OFF
    innodb_stats_method nulls_equal nulls_equal,nulls_unequal,nulls_ignored
    innodb_stats_persistent ON
    innodb_stats_persistent_sample_pages 20 1..
    innodb_stats_transient_sample_pages 8 1..
    innodb_status_output OFF
    innodb_status_output_locks OFF
    innodb_sync_array_size 1 1..1024
    innodb_sync_spin_loops 30 0..
    innodb_thread_concurrency 0 0..1000
    innodb_thread_sleep_delay 10000 0..1000000
    key_buffer_size 8388608 0..
    key_cache_age_threshold 300 100..
    key_cache_block_size 1024 512..16384
    key_cache_division_limit 100 1..100
    log_bin_use_v1_row_events OFF
    log_error_suppression_list
    log_error_verbosity 2 1..3
    log_slow_admin_statements ON
    log_slow_extra OFF
    log_slow_replica_statements OFF
    log_slow_slave_statements OFF
    master_info_repository TABLE FILE,TABLE
    master_verify_checksum OFF
    max_binlog_cache_size 18446744073709547520 4096..18446744073709551615
    max_binlog_stmt_cache_size 18446744073709547520 4096..18446744073709551615
    max_connect_errors 100 1..
    max_delayed_threads 20 0..16384
    max_digest_length 1024 0..1048576
    max_insert_delayed_threads 20 0..16384
    max_write_lock_count 18446744073709551615 1..18446744073709551615
    myisam_data_pointer_size 6 2..7
    myisam_max_sort_file_size 9223372036853727232 0..
    myisam_mmap_size 18446744073709551615 7..18446744073709551615
    myisam_stats_method nulls_unequal nulls_unequal,nulls_equal,nulls_ignored
    myisam_use_mmap OFF
    optimizer_trace_features greedy_search=on,range_optimizer=on,dynamic_range=on,repeated_subselect=on
    performance_schema_accounts_size -1 -1..1048576
    performance_schema_digests_size 10000 -1..1048576
    performance_schema_error_size 5288 0..1048576
    performance_schema_events_stages_history_long_size 10000 -1..1048576
    performance_schema_events_stages_history_size 10 -1..1024
    performance_schema_events_statements_history_long_size 10000 -1..1048576
    performance_schema_events_statements_history_size 10 -1..1024
    performance_schema_events_transactions_history_long_size 10000 -1..1048576
    performance_schema_events_transactions_history_size 10 -1..1024
    performance_schema_events_waits_history_long_size 10000 -1..1048576
    performance_schema_events_waits_history_size 10 -1..1024
    performance_schema_hosts_size -1 -1..1048576
    performance_schema_max_cond_classes 150 0..1024
    performance_schema_max_cond_instances -1 -1..1048576
    performance_schema_max_digest_length 1024 0..1048576
    performance_schema_max_digest_sample_age 60 0..1048576
    performance_schema_max_file_classes 80 0..1024
    performance_schema_max_file_handles 32768 0..1048576
    performance_schema_max_file_instances -1 -1..1048576
    performance_schema_max_index_stat -1 -1..1048576
    performance_schema_max_memory_classes 450 0..1024
    performance_schema_max_metadata_locks -1 -1..104857600
    performance_schema_max_mutex_classes 350 0..1024
    performance_schema_max_mutex_instances -1 -1..104857600
    performance_schema_max_prepared_statements_instances -1 -1..4194304
    performance_schema_max_program_instances -1 -1..1048576
    performance_schema_max_rwlock_classes 60 0..1024
    performance_schema_max_rwlock_instances -1 -1..104857600
    performance_schema_max_socket_classes 10 0..1024
    performance_schema_max_socket_instances -1 -1..1048576
    performance_schema_max_sql_text_length 1024 0..1048576
    performance_schema_max_stage_classes 175 0..1024
    performance_schema_max_statement_classes 219 0..256
    performance_schema_max_statement_stack 10 1..256
    performance_schema_max_table_handles -1 -1..1048576
    performance_schema_max_table_instances -1 -1..1048576
    performance_schema_max_table_lock_stat -1 -1..1048576
    performance_schema_max_thread_classes 100 0..1024
    performance_schema_max_thread_instances -1 -1..1048576
    performance_schema_session_connect_attrs_size 512 -1..1048576
    performance_schema_setup_actors_size -1 -1..1048576
    performance_schema_setup_objects_size -1 -1..1048576
    performance_schema_show_processlist OFF
    performance_schema_users_size -1 -1..1048576
    query_cache_size 0 0..
    query_cache_type OFF OFF,ON,DEMAND
    relay_log_info_repository TABLE FILE,TABLE
    relay_log_space_limit 0 0..
    replica_checkpoint_group 512 32..524280
    replica_checkpoint_period 300 1..4294967295
    replica_parallel_type LOGICAL_CLOCK DATABASE,LOGICAL_CLOCK
    replica_parallel_workers 0 0..1024
    replica_pending_jobs_size_max 134217728 1024..
    replica_preserve_commit_order ON
    replica_sql_verify_checksum ON
    replica_transaction_retries 10 0..
    rpl_read_size 8192 8192..
    schema_definition_cache 256 256..524288
    slave_checkpoint_group 512 32..524280
    slave_checkpoint_period 300 1..4294967295
    slave_parallel_workers 0 0..1024
    slave_pending_jobs_size_max 134217728 1024..
    slave_sql_verify_checksum ON
    slow_launch_time 2 0..31536000
    source_verify_checksum OFF
    stored_program_cache 256 16..524288
    stored_program_definition_cache 256 256..524288
    sync_master_info 10000 0..4294967295
    sync_relay_log 10000 0..4294967295
    sync_relay_log_info 10000 0..4294967295
    sync_source_info 10000 0..4294967295
    table_definition_cache 2000 400..524288
    table_open_cache_instances 16 1..64
    tablespace_definition_cache 256 256..524288
    thread_stack 1048576 131072..
"""

#: Another value would change results, data or security, and is not implemented.
UNCHANGEABLE = """
    check_proxy_users OFF
    innodb_autoinc_lock_mode 2 0..2
    innodb_ft_max_token_size 84 10..84
    innodb_ft_min_token_size 3 0..16
    innodb_ft_server_stopword_table
    innodb_ft_user_stopword_table
    old_passwords 0 0..2
    password_require_current OFF
    replica_skip_errors OFF OFF
    replica_type_conversions
    slave_skip_errors OFF OFF
"""

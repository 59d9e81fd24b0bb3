"""The views of the sys schema. Views derived from the catalog have rows; those on unmeasured events are empty."""

from __future__ import annotations

from collections import Counter
from decimal import Decimal
from itertools import permutations

from aurora_mysql.catalog.model import ColumnType, Index
from aurora_mysql.catalog.values.converters import INTEGER_RANGES
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.parse.ddl.printer import backtick, type_text
from aurora_mysql.sql.statements.show.scan import Scan
from aurora_mysql.sql.statements.show.system_table_builders import BIGINT, SYS, UBIGINT, text


@SYS.table("schema_object_overview", ["db", "object_type", ("count", BIGINT)])
def _object_overview(scan: Scan) -> list[Row]:
    """Count each database's objects by type. An index counts once per column, as in MySQL."""
    counts: Counter[tuple[str, str]] = Counter()
    for table in scan.list_tables():
        counts[table.database, "BASE TABLE"] += 1
        for index in table.indexes:
            counts[table.database, f"INDEX ({index.kind})"] += len(index.parts)
    for view in scan.list_views():
        counts[view.database, "VIEW"] += 1
    for trigger in scan.catalog.triggers.values():
        counts[trigger.database, "TRIGGER"] += scan.visibility.can_see_triggers(trigger.database, trigger.table)
    for database, _ in scan.catalog.events:
        counts[database, "EVENT"] += scan.visibility.can_see_events(database)
    for routine in scan.catalog.routines.values():
        counts[routine.database, routine.kind] += scan.visibility.can_see_routine(routine)
    return [(database, kind, count) for (database, kind), count in sorted(counts.items()) if count]


@SYS.table("schema_auto_increment_columns", [
    "table_schema", "table_name", "column_name", "data_type", "column_type", ("is_signed", BIGINT),
    ("is_unsigned", BIGINT), ("max_value", UBIGINT), ("auto_increment", UBIGINT),
    ("auto_increment_ratio", ColumnType("decimal", 25, 4)),
])  # fmt: skip
def _auto_increment_columns(scan: Scan) -> list[Row]:
    rows: list[Row] = []
    for (database, name), table in sorted(scan.catalog.tables.items()):
        column = table.auto_increment_column
        if column is None or not scan.visibility.column_privileges(database, name)(column.name):
            continue
        kind, unsigned = column.type.name, column.type.unsigned
        max_value = INTEGER_RANGES[kind, unsigned][1] if (kind, unsigned) in INTEGER_RANGES else 0
        value = scan.services.engine.auto_increment.peek(table)
        ratio = Decimal(f"{value / max_value:.4f}") if max_value and value is not None else None
        rows.append(
            (database, name, column.name, kind, type_text(column.type), int(not unsigned), int(unsigned), max_value,
             value, ratio)
        )  # fmt: skip
    return rows


def _is_redundant(first: Index, second: Index) -> bool:
    """Return True if `second` makes `first` redundant, by the rules of MySQL's sys.schema_redundant_indexes."""
    columns, other_columns = first.columns, second.columns
    if columns == other_columns:
        names = ["" if i.name == "PRIMARY" else i.name for i in (first, second)]
        return (not first.unique, names[0]) > (not second.unique, names[1])
    return (other_columns[: len(columns)] == columns and not first.unique) or (
        columns[: len(other_columns)] == other_columns and second.unique
    )


@SYS.table("schema_redundant_indexes", [
    "table_schema", "table_name", "redundant_index_name", ("redundant_index_columns", text(1024)),
    ("redundant_index_non_unique", BIGINT), "dominant_index_name", ("dominant_index_columns", text(1024)),
    ("dominant_index_non_unique", BIGINT), ("subpart_exists", BIGINT), ("sql_drop_index", text(256)),
])  # fmt: skip
def _redundant_indexes(scan: Scan) -> list[Row]:
    rows: list[Row] = []
    for table in scan.list_tables():
        database, name = table.database, table.name
        may_see_column = scan.visibility.index_column_filter(database, name)
        keys = [index for index in table.indexes if index.kind == "BTREE" and all(map(may_see_column, index.columns))]
        for candidate, other in permutations(keys, 2):
            if _is_redundant(candidate, other):
                prefixes = any(part.length for part in (*candidate.parts, *other.parts))
                drop = f"ALTER TABLE {backtick(database)}.{backtick(name)} DROP INDEX {backtick(candidate.name)}"
                rows.append(
                    (database, name, candidate.name, ",".join(candidate.columns), int(not candidate.unique), other.name,
                     ",".join(other.columns), int(not other.unique), int(prefixes), drop)
                )  # fmt: skip
    return rows


#: Each of these views also exists with the prefix ``x$``, where a column that ends in ``~`` is a number, not text.
_FORMATTED = """
    host_summary host statements# statement_latency~ statement_avg_latency~ table_scans# file_ios# file_io_latency~ current_connections# total_connections# unique_users# current_memory~ total_memory_allocated~
    host_summary_by_file_io host ios# io_latency~
    host_summary_by_file_io_type host event_name total# total_latency~ max_latency~
    host_summary_by_stages host event_name total# total_latency~ avg_latency~
    host_summary_by_statement_latency host total# total_latency~ max_latency~ lock_latency~ rows_sent# rows_examined# rows_affected# full_scans#
    host_summary_by_statement_type host statement total# total_latency~ max_latency~ lock_latency~ rows_sent# rows_examined# rows_affected# full_scans#
    innodb_buffer_stats_by_schema object_schema allocated~ data~ pages# pages_hashed# pages_old# rows_cached#
    innodb_buffer_stats_by_table object_schema object_name allocated~ data~ pages# pages_hashed# pages_old# rows_cached#
    io_by_thread_by_latency user total# total_latency~ min_latency~ avg_latency~ max_latency~ thread_id# processlist_id#
    io_global_by_file_by_bytes file count_read# total_read~ avg_read~ count_write# total_written~ avg_write~ total~ write_pct#
    io_global_by_file_by_latency file total# total_latency~ count_read# read_latency~ count_write# write_latency~ count_misc# misc_latency~
    io_global_by_wait_by_bytes event_name total# total_latency~ min_latency~ avg_latency~ max_latency~ count_read# total_read~ avg_read~ count_write# total_written~ avg_written~ total_requested~
    io_global_by_wait_by_latency event_name total# total_latency~ avg_latency~ max_latency~ read_latency~ write_latency~ misc_latency~ count_read# total_read~ avg_read~ count_write# total_written~ avg_written~
    latest_file_io thread file latency~ operation requested~
    memory_by_host_by_current_bytes host current_count_used# current_allocated~ current_avg_alloc~ current_max_alloc~ total_allocated~
    memory_by_thread_by_current_bytes thread_id# user current_count_used# current_allocated~ current_avg_alloc~ current_max_alloc~ total_allocated~
    memory_by_user_by_current_bytes user current_count_used# current_allocated~ current_avg_alloc~ current_max_alloc~ total_allocated~
    memory_global_by_current_bytes event_name current_count# current_alloc~ current_avg_alloc~ high_count# high_alloc~ high_avg_alloc~
    memory_global_total total_allocated~
    schema_index_statistics table_schema table_name index_name rows_selected# select_latency~ rows_inserted# insert_latency~ rows_updated# update_latency~ rows_deleted# delete_latency~
    schema_tables_with_full_table_scans object_schema object_name rows_full_scanned# latency~
    schema_table_lock_waits object_schema object_name waiting_thread_id# waiting_pid# waiting_account waiting_lock_type waiting_lock_duration waiting_query waiting_query_secs# waiting_query_rows_affected# waiting_query_rows_examined# blocking_thread_id# blocking_pid# blocking_account blocking_lock_type blocking_lock_duration sql_kill_blocking_query sql_kill_blocking_connection
    schema_table_statistics table_schema table_name total_latency~ rows_fetched# fetch_latency~ rows_inserted# insert_latency~ rows_updated# update_latency~ rows_deleted# delete_latency~ io_read_requests# io_read~ io_read_latency~ io_write_requests# io_write~ io_write_latency~ io_misc_requests# io_misc_latency~
    schema_table_statistics_with_buffer table_schema table_name rows_fetched# fetch_latency~ rows_inserted# insert_latency~ rows_updated# update_latency~ rows_deleted# delete_latency~ io_read_requests# io_read~ io_read_latency~ io_write_requests# io_write~ io_write_latency~ io_misc_requests# io_misc_latency~ innodb_buffer_allocated~ innodb_buffer_data~ innodb_buffer_free~ innodb_buffer_pages# innodb_buffer_pages_hashed# innodb_buffer_pages_old# innodb_buffer_rows_cached#
    statements_with_full_table_scans query db exec_count# total_latency~ no_index_used_count# no_good_index_used_count# no_index_used_pct# rows_sent# rows_examined# rows_sent_avg# rows_examined_avg# first_seen@ last_seen@ digest
    statements_with_sorting query db exec_count# total_latency~ sort_merge_passes# avg_sort_merges# sorts_using_scans# sort_using_range# rows_sorted# avg_rows_sorted# first_seen@ last_seen@ digest
    statements_with_temp_tables query db exec_count# total_latency~ memory_tmp_tables# disk_tmp_tables# avg_tmp_tables_per_query# tmp_tables_to_disk_pct# first_seen@ last_seen@ digest
    user_summary user statements# statement_latency~ statement_avg_latency~ table_scans# file_ios# file_io_latency~ current_connections# total_connections# unique_hosts# current_memory~ total_memory_allocated~
    user_summary_by_file_io user ios# io_latency~
    user_summary_by_file_io_type user event_name total# latency~ max_latency~
    user_summary_by_stages user event_name total# total_latency~ avg_latency~
    user_summary_by_statement_latency user total# total_latency~ max_latency~ lock_latency~ rows_sent# rows_examined# rows_affected# full_scans#
    user_summary_by_statement_type user statement total# total_latency~ max_latency~ lock_latency~ rows_sent# rows_examined# rows_affected# full_scans#
    waits_by_host_by_latency host event total# total_latency~ avg_latency~ max_latency~
    waits_by_user_by_latency user event total# total_latency~ avg_latency~ max_latency~
    waits_global_by_latency events total# total_latency~ avg_latency~ max_latency~
    wait_classes_global_by_avg_latency event_class total# total_latency~ min_latency~ avg_latency~ max_latency~
    wait_classes_global_by_latency event_class total# total_latency~ min_latency~ avg_latency~ max_latency~
"""  # noqa: E501
_UNPAIRED = """
    metrics Variable_name Variable_value Type Enabled
    ps_check_lost_instrumentation variable_name variable_value
    schema_unused_indexes object_schema object_name index_name
    session_ssl_status thread_id# ssl_version ssl_cipher ssl_sessions_reused
    sys_config variable value set_time@ set_by
    x$ps_schema_table_statistics_io table_schema table_name count_read# sum_number_of_bytes_read# sum_timer_read# count_write# sum_number_of_bytes_write# sum_timer_write# count_misc# sum_timer_misc#
"""  # noqa: E501


SYS.add_empty(_UNPAIRED)
SYS.add_empty(_FORMATTED.replace("~", ""))
SYS.add_empty(_FORMATTED.replace("~", "#"), prefix="x$")

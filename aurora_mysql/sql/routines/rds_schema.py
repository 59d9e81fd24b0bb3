"""The definitions of Aurora's mysql.rds_* procedures, as clients see them.

They are not in the catalog, and their code is in :mod:`aurora_mysql.sql.statements.admin.rds_procedures` and
:mod:`aurora_mysql.sql.statements.replication.replica_procedures`.
"""

from __future__ import annotations

from collections.abc import Mapping

from aurora_mysql.catalog.stored_programs import Creation, Routine

_LOGIN = "host_name VARCHAR(255), host_port INT, replication_user_name TEXT, replication_user_password TEXT"
_PARAMETERS = {
    "rds_kill": "thread BIGINT",
    "rds_kill_query": "thread BIGINT",
    "rds_rotate_general_log": "",
    "rds_rotate_slow_log": "",
    "rds_set_configuration": "name VARCHAR(30), value INT",
    "rds_show_configuration": "",
    "rds_set_read_only": "mode INT",
    "rds_set_external_source": f"{_LOGIN}, binary_log_file TEXT, binary_log_position BIGINT, ssl_encryption INT",
    "rds_set_external_source_with_auto_position": f"{_LOGIN}, ssl_encryption INT",
    "rds_set_source_auto_position": "auto_position_mode INT",
    "rds_set_binlog_source_ssl": "mode INT",
    "rds_reset_external_source": "",
    "rds_start_replication": "",
    "rds_start_replication_until": "replication_log_file TEXT, replication_stop_point BIGINT",
    "rds_start_replication_until_gtid": "gtid TEXT",
    "rds_stop_replication": "",
    "rds_skip_repl_error": "",
    "rds_skip_transaction_with_gtid": "gtid_to_skip TEXT",
    "rds_gtid_purged": "gtid_set TEXT",
    "rds_next_source_log": "current_log INT",
    "rds_import_binlog_ssl_material": "ssl_material MEDIUMTEXT",
    "rds_remove_binlog_ssl_material": "",
}
#: SHOW CREATE PROCEDURE must print valid SQL. A copy on another server fails, instead of doing nothing.
_BODY = "SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'This procedure is built into aurora-mysql and has no SQL source'"

RDS_PROCEDURES: Mapping[str, Routine] = {
    spelling: Routine("mysql", spelling, "PROCEDURE", parameters, _BODY, creation=Creation("rdsadmin@localhost"))
    for name, parameters in _PARAMETERS.items()
    for spelling in (name, name.replace("source", "master"))
}


def find_rds_procedure(database: str, kind: str, name: str) -> Routine | None:
    return RDS_PROCEDURES.get(name.lower()) if (database.lower(), kind) == ("mysql", "PROCEDURE") else None

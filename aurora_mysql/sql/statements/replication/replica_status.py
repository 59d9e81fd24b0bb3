"""This module builds the result of SHOW REPLICA STATUS. Without a relay log, what is read is what is applied."""

from __future__ import annotations

import math
import time

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.sql.context.plan import Plan
from aurora_mysql.sql.context.replica_control import Activity, Failure, ReplicaState, Until
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import ResultSet, Value
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.statements.admin.action import ActionPlan

_TEXT = ColumnType("varchar", 1024, charset="utf8mb4", collation="utf8mb4_0900_ai_ci")
_NUMBER = ColumnType("bigint", unsigned=True)


def plan_status(services: InstanceServices, *, has_old_names: bool) -> Plan:
    columns = [
        from_type(_to_old_name(name) if has_old_names else name, _TEXT if isinstance(value, str) else _NUMBER)
        for name, value in _build_row(ReplicaState(), Activity(), None, is_running=False).items()
    ]

    async def show(_: SessionContext) -> ResultSet:
        control = services.replica
        if control is None or not (state := await control.read_state()).source.host:
            return ResultSet(columns, [])
        row = _build_row(state, control.activity, control.lag_s, is_running=control.is_running)
        return ResultSet(columns, [tuple(row.values())])

    return ActionPlan(show, columns=columns)


def _to_old_name(name: str) -> str:
    return name.replace("Replica_", "Slave_").replace("Get_Source", "Get_master").replace("Source", "Master")


def _build_row(state: ReplicaState, activity: Activity, lag_s: float | None, *, is_running: bool) -> dict[str, Value]:
    source, filters, position, until = state.source, state.filters, state.position, state.until
    io_error, error = (state.failure, Failure()) if state.failure.is_io else (activity.failure, state.failure)
    remaining_s = math.ceil(source.delay_s - lag_s) if lag_s and lag_s < source.delay_s else None
    io_running, io_state, sql_state = "No", "", ""
    if is_running:
        io_running = "Yes" if activity.is_connected else "Connecting"
        io_state = "Waiting for source to send event" if activity.is_connected else "Connecting to source"
        sql_state = _describe_applier(lag_s, remaining_s)
    gtids = ",\n".join(filter(None, (position.gtids, position.mariadb_gtids)))
    return {
        "Replica_IO_State": io_state, "Source_Host": source.host, "Source_User": source.user,
        "Source_Port": source.port, "Connect_Retry": source.connect_retry_s,
        "Source_Log_File": position.file, "Read_Source_Log_Pos": position.offset,
        "Relay_Log_File": "", "Relay_Log_Pos": 0, "Relay_Source_Log_File": position.file,
        "Replica_IO_Running": io_running, "Replica_SQL_Running": _format_switch(is_running),
        "Replicate_Do_DB": ",".join(filters.do_db), "Replicate_Ignore_DB": ",".join(filters.ignore_db),
        "Replicate_Do_Table": ",".join(filters.do_table), "Replicate_Ignore_Table": ",".join(filters.ignore_table),
        "Replicate_Wild_Do_Table": ",".join(filters.wild_do_table),
        "Replicate_Wild_Ignore_Table": ",".join(filters.wild_ignore_table),
        "Last_Errno": error.errno, "Last_Error": error.message, "Skip_Counter": int(bool(position.skipped)),
        "Exec_Source_Log_Pos": position.offset, "Relay_Log_Space": 0,
        "Until_Condition": _describe_until(until), "Until_Log_File": until.file, "Until_Log_Pos": until.offset,
        "Source_SSL_Allowed": _format_switch(source.ssl), "Source_SSL_CA_File": source.ssl_ca,
        "Source_SSL_CA_Path": source.ssl_capath, "Source_SSL_Cert": source.ssl_cert,
        "Source_SSL_Cipher": source.ssl_cipher, "Source_SSL_Key": source.ssl_key,
        "Seconds_Behind_Source": None if lag_s is None else int(lag_s),
        "Source_SSL_Verify_Server_Cert": _format_switch(source.ssl_verify_server_cert),
        "Last_IO_Errno": io_error.errno, "Last_IO_Error": io_error.message,
        "Last_SQL_Errno": error.errno, "Last_SQL_Error": error.message,
        "Replicate_Ignore_Server_Ids": ", ".join(map(str, source.ignore_server_ids)),
        "Source_Server_Id": activity.source_id, "Source_UUID": activity.source_uuid, "Source_Info_File": "",
        "SQL_Delay": source.delay_s, "SQL_Remaining_Delay": remaining_s, "Replica_SQL_Running_State": sql_state,
        "Source_Retry_Count": source.retry_count, "Source_Bind": source.bind,
        "Last_IO_Error_Timestamp": _format_time(io_error), "Last_SQL_Error_Timestamp": _format_time(error),
        "Source_SSL_Crl": "", "Source_SSL_Crlpath": "",
        "Retrieved_Gtid_Set": gtids, "Executed_Gtid_Set": gtids, "Auto_Position": int(source.auto_position),
        "Replicate_Rewrite_DB": ",".join(f"({old},{new})" for old, new in filters.rewrite_db), "Channel_Name": "",
        "Source_TLS_Version": source.tls_version, "Source_public_key_path": source.public_key_path,
        "Get_Source_public_key": int(source.get_public_key), "Network_Namespace": "",
    }  # fmt: skip


def _describe_applier(lag_s: float | None, remaining_delay_s: int | None) -> str:
    if remaining_delay_s:
        return "Waiting until SOURCE_DELAY seconds after source executed event"
    return "Applying batch of row changes" if lag_s else "Replica has read all relay log; waiting for more updates"


def _describe_until(until: Until) -> str:
    conditions = {"Source": until.file, "SQL_BEFORE_GTIDS": until.before_gtids, "SQL_AFTER_GTIDS": until.after_gtids}
    return next((name for name, value in conditions.items() if value), "None")


def _format_switch(is_on: bool) -> str:
    return "Yes" if is_on else "No"


def _format_time(failure: Failure) -> str:
    return time.strftime("%y%m%d %H:%M:%S", time.gmtime(failure.time_s)) if failure.errno else ""

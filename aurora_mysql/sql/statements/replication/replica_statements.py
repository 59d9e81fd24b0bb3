"""This module plans CHANGE REPLICATION SOURCE and FILTER, and START, STOP, RESET and SHOW REPLICA."""

from __future__ import annotations

import math
import time
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial
from typing import Any

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.replica_control import Activity, Failure, ReplicaControl, ReplicaState, Until
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.ddl.columns import parse_enclosed_list
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.result import ResultSet, Value
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.statements.admin.action import ActionPlan
from aurora_mysql.sql.statements.replication.replica_changes import (
    change_source,
    get_control,
    reset_position,
    reset_source,
)

_ADMIN = "REPLICATION_SLAVE_ADMIN"
_TEXT = ColumnType("varchar", 1024, charset="utf8mb4", collation="utf8mb4_0900_ai_ci")
_NUMBER = ColumnType("bigint", unsigned=True)
#: The type of the value depends on the field that receives it.
_Parser = Callable[[TokenCursor], Any]


def _parse_switch(cur: TokenCursor) -> bool:
    return cur.expect_integer() != 0


def _parse_seconds(cur: TokenCursor) -> float:
    token = cur.peek()
    if token is None or token.kind != "number":
        raise cur.syntax_error()
    return float(cur.next().text)


def _parse_items[T](parse_item: Callable[[TokenCursor], T], cur: TokenCursor) -> tuple[T, ...]:
    return tuple(parse_enclosed_list(cur, lambda: parse_item(cur), allow_empty=True))


_TEXT_OPTIONS = (
    "host", "user", "password", "bind", "log_file", "ssl_ca", "ssl_capath", "ssl_cert", "ssl_key", "ssl_cipher",
    "tls_version", "public_key_path",
)  # fmt: skip
#: Each option's name for `change_source`, and the parser of its value.
_OPTIONS: dict[str, tuple[str, _Parser]] = {
    **{f"SOURCE_{name.upper()}": (name, TokenCursor.expect_string) for name in _TEXT_OPTIONS},
    **{f"SOURCE_{name.upper()}": (name, TokenCursor.expect_integer) for name in ("port", "log_pos", "retry_count")},
    **{f"SOURCE_{name.upper()}": (name, _parse_switch) for name in ("auto_position", "ssl", "ssl_verify_server_cert")},
    "SOURCE_CONNECT_RETRY": ("connect_retry_s", TokenCursor.expect_integer),
    "SOURCE_DELAY": ("delay_s", TokenCursor.expect_integer),
    "SOURCE_HEARTBEAT_PERIOD": ("heartbeat_period_s", _parse_seconds),
    "SOURCE_USE_GTID": ("auto_position", lambda cur: cur.expect_any("SLAVE_POS", "CURRENT_POS", "NO") != "NO"),
    "GET_SOURCE_PUBLIC_KEY": ("get_public_key", _parse_switch),
    "IGNORE_SERVER_IDS": ("ignore_server_ids", partial(_parse_items, TokenCursor.expect_integer)),
}
#: These options are accepted only with the values that describe what this server does anyway.
_FIXED_OPTIONS = {
    "REQUIRE_ROW_FORMAT": ("0", "1"), "GTID_ONLY": ("0",), "PRIVILEGE_CHECKS_USER": ("NULL",),
    "REQUIRE_TABLE_PRIMARY_KEY_CHECK": ("STREAM", "OFF"), "ASSIGN_GTIDS_TO_ANONYMOUS_TRANSACTIONS": ("OFF",),
    "SOURCE_COMPRESSION_ALGORITHMS": ("UNCOMPRESSED",), "SOURCE_ZSTD_COMPRESSION_LEVEL": ("3",),
    "SOURCE_CONNECTION_AUTO_FAILOVER": ("0",), "SOURCE_SSL_CRL": ("",), "SOURCE_SSL_CRLPATH": ("",),
    "SOURCE_TLS_CIPHERSUITES": ("NULL",), "NETWORK_NAMESPACE": ("",), "RELAY_LOG_FILE": (), "RELAY_LOG_POS": (),
}  # fmt: skip


def _parse_options(cur: TokenCursor) -> dict[str, Any]:
    options: dict[str, Any] = {}
    while True:
        token = cur.peek()
        name = "" if token is None else token.upper.replace("MASTER_", "SOURCE_")
        if name not in _OPTIONS and name not in _FIXED_OPTIONS:
            raise cur.syntax_error()
        cur.next()
        cur.expect_op("=")
        if name in _OPTIONS:
            field, parse = _OPTIONS[name]
            options[field] = parse(cur)
        elif str(cur.next().value).upper() not in _FIXED_OPTIONS[name]:
            raise unsupported(f"this value of {name}")
        if not cur.accept_op(","):
            return options


def _parse_end(cur: TokenCursor) -> None:
    if cur.accept_word("FOR", "CHANNEL") and (channel := cur.expect_string()):
        raise mysql_error(ER.REPLICA_CHANNEL_DOES_NOT_EXIST, channel)
    cur.expect_end()


def _plan_action(
    plan_ctx: PlanContext, act: Callable[[ReplicaControl, SessionContext], Awaitable[None]], privilege: str = _ADMIN
) -> Plan:
    plan_ctx.require(privilege)
    return ActionPlan(lambda ctx: act(get_control(plan_ctx.services), ctx), schema=True)


def plan_change_source(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.expect_word("TO")
    options = _parse_options(cur)
    _parse_end(cur)
    return _plan_action(plan_ctx, lambda control, ctx: control.change(ctx, partial(change_source, options=options)))


def _parse_table(cur: TokenCursor) -> str:
    return cur.fold(cur.expect_ident() + cur.expect_op(".") + cur.expect_ident())


def _parse_pattern(cur: TokenCursor) -> str:
    pattern = cur.expect_string()
    if "." not in pattern:
        raise mysql_error(ER.INVALID_RPL_WILD_TABLE_FILTER_PATTERN)
    return cur.fold(pattern)


def _parse_rewrite(cur: TokenCursor) -> tuple[str, ...]:
    pair = _parse_items(TokenCursor.expect_database, cur)
    if len(pair) != 2:
        raise cur.syntax_error()
    return pair


_FILTERS: dict[str, _Parser] = {
    "REPLICATE_DO_DB": TokenCursor.expect_database, "REPLICATE_IGNORE_DB": TokenCursor.expect_database,
    "REPLICATE_DO_TABLE": _parse_table, "REPLICATE_IGNORE_TABLE": _parse_table,
    "REPLICATE_WILD_DO_TABLE": _parse_pattern, "REPLICATE_WILD_IGNORE_TABLE": _parse_pattern,
    "REPLICATE_REWRITE_DB": _parse_rewrite,
}  # fmt: skip


def plan_change_filter(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    def parse_rule() -> tuple[str, tuple[Any, ...]]:
        name = cur.expect_any(*_FILTERS)
        cur.expect_op("=")
        return name.removeprefix("REPLICATE_").lower(), _parse_items(_FILTERS[name], cur)

    rules = dict(cur.parse_list(parse_rule))
    _parse_end(cur)

    async def change(control: ReplicaControl, ctx: SessionContext) -> None:
        await control.change(ctx, lambda state: replace(state, filters=replace(state.filters, **rules)))

    return _plan_action(plan_ctx, change)


def _parse_threads(cur: TokenCursor) -> set[str]:
    names = ("IO_THREAD", "SQL_THREAD")
    return set(cur.parse_list(lambda: cur.expect_any(*names)) if cur.peek_any(*names) else names)


def _parse_until(cur: TokenCursor) -> Until:
    if kind := cur.accept_any("SQL_BEFORE_GTIDS", "SQL_AFTER_GTIDS", "MASTER_GTID_POS"):
        cur.expect_op("=")
        if not (gtids := cur.expect_string().strip()):
            raise mysql_error(ER.BAD_REPLICA_UNTIL_COND)
        return Until(before_gtids=gtids) if kind == "SQL_BEFORE_GTIDS" else Until(after_gtids=gtids)
    options = _parse_options(cur)
    if options.keys() != {"log_file", "log_pos"} or not options["log_file"]:
        raise mysql_error(ER.BAD_REPLICA_UNTIL_COND)
    return Until(options["log_file"], options["log_pos"])


def plan_start(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    if any(token.upper in ("USER", "PASSWORD", "DEFAULT_AUTH", "PLUGIN_DIR") for token in cur.tokens):
        raise unsupported("credentials in START REPLICA; use CHANGE REPLICATION SOURCE TO")
    if "SQL_THREAD" not in _parse_threads(cur):
        raise unsupported("receiving events without applying them")
    until = _parse_until(cur) if cur.accept_word("UNTIL") else Until()
    _parse_end(cur)
    return _plan_action(plan_ctx, lambda control, ctx: control.start_replication(ctx, until))


def plan_stop(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    threads = _parse_threads(cur)
    _parse_end(cur)

    async def stop(control: ReplicaControl, ctx: SessionContext) -> None:
        await control.stop_replication(ctx)
        if len(threads) == 1:
            message = "Both replication threads are stopped, because this server has no relay log"
            ctx.warn("Warning", ER.NOT_SUPPORTED_YET, message)

    return _plan_action(plan_ctx, stop)


def plan_reset(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    reset = reset_source if cur.accept_word("ALL") else reset_position
    if cur.peek_op(","):  # `mysqladmin refresh` of 8.4.2 sends this, and its users don't mean to delete the binary log
        raise unsupported("RESET with several options")
    _parse_end(cur)
    return _plan_action(plan_ctx, lambda control, ctx: control.change(ctx, reset), "RELOAD")


def plan_show_status(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan SHOW REPLICA STATUS. Without a relay log, what is read is what is applied."""
    _parse_end(cur)
    plan_ctx.require("REPLICATION CLIENT")
    has_old_names = cur.tokens[1].upper == "SLAVE"
    columns = [
        from_type(_to_old_name(name) if has_old_names else name, _TEXT if isinstance(value, str) else _NUMBER)
        for name, value in _build_row(ReplicaState(), Activity(), None, is_running=False).items()
    ]

    async def show(_: SessionContext) -> ResultSet:
        control = plan_ctx.services.replica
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
        if remaining_s:
            sql_state = "Waiting until SOURCE_DELAY seconds after source executed event"
        elif lag_s:
            sql_state = "Applying batch of row changes"
        else:
            sql_state = "Replica has read all relay log; waiting for more updates"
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


def _describe_until(until: Until) -> str:
    conditions = {"Source": until.file, "SQL_BEFORE_GTIDS": until.before_gtids, "SQL_AFTER_GTIDS": until.after_gtids}
    return next((name for name, value in conditions.items() if value), "None")


def _format_switch(is_on: bool) -> str:
    return "Yes" if is_on else "No"


def _format_time(failure: Failure) -> str:
    return time.strftime("%y%m%d %H:%M:%S", time.gmtime(failure.time_s)) if failure.errno else ""

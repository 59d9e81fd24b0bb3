"""This module plans CHANGE REPLICATION SOURCE and FILTER, and START, STOP, RESET and SHOW REPLICA."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial
from typing import Any, TypeVar

from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.replica_control import ReplicaControl, Until
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.ddl.columns import parse_enclosed_list
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.statements.admin.action import ActionPlan
from aurora_mysql.sql.statements.replication.replica_changes import (
    change_source,
    get_control,
    reset_position,
    reset_source,
)
from aurora_mysql.sql.statements.replication.replica_status import plan_status

_ADMIN = "REPLICATION_SLAVE_ADMIN"
_T = TypeVar("_T")
#: The type of the value depends on the field that receives it.
_Parser = Callable[[TokenCursor], Any]


def _parse_switch(cur: TokenCursor) -> bool:
    return cur.expect_integer() != 0


def _parse_seconds(cur: TokenCursor) -> float:
    token = cur.peek()
    if token is None or token.kind != "number":
        raise cur.syntax_error()
    return float(cur.next().text)


def _parse_items(parse_item: Callable[[TokenCursor], _T], cur: TokenCursor) -> tuple[_T, ...]:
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


def _parse_option(cur: TokenCursor, options: dict[str, object]) -> None:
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


def _parse_options(cur: TokenCursor) -> dict[str, Any]:
    options: dict[str, object] = {}
    cur.parse_list(lambda: _parse_option(cur, options))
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
            ctx.warn(
                "Warning",
                ER.NOT_SUPPORTED_YET,
                "Both replication threads are stopped, because this server has no relay log",
            )

    return _plan_action(plan_ctx, stop)


def plan_reset(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    reset = reset_source if cur.accept_word("ALL") else reset_position
    if cur.peek_op(","):  # `mysqladmin refresh` of 8.4.2 sends this, and its users don't mean to delete the binary log
        raise unsupported("RESET with several options")
    _parse_end(cur)
    return _plan_action(plan_ctx, lambda control, ctx: control.change(ctx, reset), "RELOAD")


def plan_show_status(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    _parse_end(cur)
    plan_ctx.require("REPLICATION CLIENT")
    return plan_status(plan_ctx.services, has_old_names=cur.tokens[1].upper == "SLAVE")

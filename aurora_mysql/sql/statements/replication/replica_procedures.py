"""This module implements Aurora's mysql.rds_* procedures for replication from an external source."""

from __future__ import annotations

import json
import ssl
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from aurora_mysql.catalog.values.text_format import to_text
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.replica_control import ReplicaControl, ReplicaState, Until
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.statements.admin.action import ActionPlan
from aurora_mysql.sql.statements.admin.rds_procedures import PROCEDURES, build_signal_error, plan_procedure
from aurora_mysql.sql.statements.admin.set_statement import evaluate
from aurora_mysql.sql.statements.replication.replica_changes import change_source, get_control, reset_source
from aurora_mysql.util.redaction import SECRET

_MAX_MATERIAL_CHARS = 1 << 20
_SOURCE_READ_ERRORS = (ER.SOURCE_FATAL_ERROR_READING_BINLOG, ER.SERVER_SOURCE_FATAL_ERROR_READING_BINLOG)
#: A procedure's body takes the control, the session and the arguments by name.
_Body = Callable[..., Awaitable[None]]


async def _set_source(control: ReplicaControl, ctx: SessionContext, **options: int | str) -> None:
    await control.change(ctx, partial(change_source, options=options))


async def _reset(control: ReplicaControl, ctx: SessionContext) -> None:
    if control.is_running:
        await control.stop_replication(ctx)
    await control.change(ctx, reset_source)


async def _start(control: ReplicaControl, ctx: SessionContext, **until: Any) -> None:
    if "" in until.values():
        raise mysql_error(ER.BAD_REPLICA_UNTIL_COND)
    await control.start_replication(ctx, Until(**until))


async def _skip_error(control: ReplicaControl, ctx: SessionContext) -> None:
    def skip(state: ReplicaState) -> ReplicaState:
        if not state.failure.transaction:
            raise build_signal_error("Replication has not stopped at a transaction, so there is nothing to skip")
        return replace(state, position=replace(state.position, skipped=state.failure.transaction))

    if control.is_running:
        raise build_signal_error("Replication is running, so there is nothing to skip")
    await control.change(ctx, skip)
    await control.start_replication(ctx, (await control.read_state()).until)


async def _go_to_next_log(control: ReplicaControl, ctx: SessionContext, number: int) -> None:
    def advance(state: ReplicaState) -> ReplicaState:
        base, _, digits = state.position.file.rpartition(".")
        if state.failure.errno not in _SOURCE_READ_ERRORS or digits.lstrip("0") != str(number):
            raise build_signal_error(f"Replication has not stopped with error 1236 in log number {number}")
        return change_source(state, {"log_file": f"{base}.{number + 1:0{len(digits)}}"})

    await control.change(ctx, advance)
    await control.start_replication(ctx, (await control.read_state()).until)


async def _import_material(control: ReplicaControl, ctx: SessionContext, material: str) -> None:
    if len(material) > _MAX_MATERIAL_CHARS:
        raise build_signal_error("The SSL material is larger than 1 MiB")
    try:
        parts = json.loads(material, strict=False)  # Aurora's manual puts raw line breaks into the strings.
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=parts["ssl_ca"])
        client_pem = parts["ssl_cert"] + "\n" + parts["ssl_key"] if parts.get("ssl_cert") else ""
    except (ValueError, KeyError, TypeError, ssl.SSLError):
        raise build_signal_error(
            "The SSL material must be a JSON object with PEM text in ssl_ca, and optionally in ssl_cert and ssl_key"
        ) from None
    await _store_material(control, ctx, ca_pem=parts["ssl_ca"], client_pem=client_pem)


async def _store_material(control: ReplicaControl, ctx: SessionContext, **pem: Any) -> None:
    await control.change(ctx, lambda state: replace(state, source=replace(state.source, **pem)))


_LOGIN = ("host", "port", "user", "password")
_INTEGERS, _SWITCHES = ("port", "log_pos", "offset", "number"), ("ssl", "auto_position")
_DEFINITIONS: dict[str, tuple[_Body, Sequence[str]]] = {
    "rds_set_external_source": (partial(_set_source, auto_position=False), (*_LOGIN, "log_file", "log_pos", "ssl")),
    "rds_set_external_source_with_auto_position": (partial(_set_source, auto_position=True), (*_LOGIN, "ssl")),
    "rds_set_source_auto_position": (_set_source, ("auto_position",)),
    "rds_set_binlog_source_ssl": (_set_source, ("ssl",)),
    "rds_reset_external_source": (_reset, ()),
    "rds_start_replication": (_start, ()),
    "rds_start_replication_until": (_start, ("file", "offset")),
    "rds_start_replication_until_gtid": (_start, ("after_gtids",)),
    "rds_stop_replication": (lambda control, ctx: control.stop_replication(ctx), ()),
    "rds_skip_repl_error": (_skip_error, ()),
    "rds_skip_transaction_with_gtid": (lambda control, ctx, gtids: control.set_purged(ctx, "+" + gtids), ("gtids",)),
    "rds_gtid_purged": (lambda control, ctx, gtids: control.set_purged(ctx, gtids), ("gtids",)),
    "rds_next_source_log": (_go_to_next_log, ("number",)),
    "rds_import_binlog_ssl_material": (_import_material, ("material",)),
    "rds_remove_binlog_ssl_material": (partial(_store_material, ca_pem="", client_pem=""), ()),
}


def _plan_call(name: str, body: _Body, parameters: Sequence[str], arguments: list[str], plan_ctx: PlanContext) -> Plan:
    async def read_argument(ctx: SessionContext, parameter: str, text: str) -> int | str:
        invalid = mysql_error(ER.WRONG_ARGUMENTS, f"mysql.{name} ({parameter})")
        try:
            value = await evaluate(text, plan_ctx.services, ctx)
            if value is None:
                raise invalid
            if parameter in _SWITCHES:
                return int(value) != 0
            return int(value) if parameter in _INTEGERS else to_text(value)
        except (MySQLError, ValueError, TypeError):
            # The original message may quote a password that lacks its quotes. Digests omit only syntax errors.
            raise (mysql_error(ER.PARSE_ERROR, SECRET, 1) if parameter == "password" else invalid) from None

    async def call(ctx: SessionContext) -> None:
        values = {key: await read_argument(ctx, key, text) for key, text in zip(parameters, arguments, strict=True)}
        await body(get_control(plan_ctx.services), ctx, **values)

    return ActionPlan(call, schema=True)


_ALL_PROCEDURES = PROCEDURES | {
    spelling: (partial(_plan_call, spelling, *definition), "")
    for name, definition in _DEFINITIONS.items()
    for spelling in (name, name.replace("source", "master"))
}


def plan_call(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan the tokens after CALL for any built-in procedure."""
    return plan_procedure(cur, plan_ctx, _ALL_PROCEDURES)

"""The statements that show, purge and reset the binary log, and list its replicas."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import aclosing
from dataclasses import replace

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.replica_control import ReplicaState
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.result import Result, ResultColumn, ResultSet
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.statements.admin.action import ActionPlan
from aurora_mysql.sql.statements.admin.set_statement import evaluate
from aurora_mysql.sql.statements.replication.replica_changes import get_control
from aurora_mysql.sql.statements.show.plan import parse_limit

_NUMBERS = frozenset(("position", "file_size", "pos", "server_id", "end_log_pos", "port", "source_id", "master_id"))


def _define_columns(names: str) -> list[ResultColumn]:
    number, text = ColumnType("bigint"), ColumnType("varchar", 256)
    return [from_type(name, number if name.lower() in _NUMBERS else text) for name in names.split()]


def plan_show_status(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.expect_end()
    plan_ctx.require("REPLICATION CLIENT")
    services = plan_ctx.services
    columns = _define_columns("File Position Binlog_Do_DB Binlog_Ignore_DB Executed_Gtid_Set")

    async def run(ctx: SessionContext) -> Result:
        if (binlog := services.active_binlog) is None:
            return ResultSet(columns, [])
        status = await binlog.read_status(ctx)
        return ResultSet(columns, [(*status.files[-1], "", "", services.add_replicated_gtids(status.gtids))])

    return ActionPlan(run, columns=columns)


def plan_show_files(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.expect_end()
    plan_ctx.require("REPLICATION CLIENT")
    columns = _define_columns("Log_name File_size Encrypted")

    async def run(ctx: SessionContext) -> Result:
        if (binlog := plan_ctx.services.active_binlog) is None:
            raise mysql_error(ER.NO_BINARY_LOGGING)
        status = await binlog.read_status(ctx)
        return ResultSet(columns, [(*file, "Yes" if status.is_encrypted else "No") for file in status.files])

    return ActionPlan(run, columns=columns)


def plan_show_events(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    file = cur.expect_string() if cur.accept_word("IN") else ""
    position = cur.expect_integer() if cur.accept_word("FROM") else 0
    offset, count = parse_limit(cur)
    cur.expect_end()
    plan_ctx.require("REPLICATION SLAVE")
    columns = _define_columns("Log_name Pos Event_type Server_id End_log_pos Info")

    async def stream(ctx: SessionContext) -> AsyncIterator[list[Row]]:
        if (binlog := plan_ctx.services.active_binlog) is None:
            return
        seen = 0
        async with aclosing(binlog.list_events(ctx, file, position)) as batches:
            async for rows in batches:
                yield rows[max(offset - seen, 0) : offset + count - seen]
                seen += len(rows)
                if seen >= offset + count:
                    return

    async def run(ctx: SessionContext) -> Result:
        return ResultSet(columns, stream(ctx))

    return ActionPlan(run, columns=columns)


def plan_show_replicas(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    cur.expect_end()
    plan_ctx.require("REPLICATION SLAVE")
    is_old = cur.tokens[1].upper == "SLAVE"
    headings = "Server_id Host Port Master_id Slave_UUID" if is_old else "Server_Id Host Port Source_Id Replica_UUID"
    services, columns = plan_ctx.services, _define_columns(headings)

    async def run(ctx: SessionContext) -> Result:
        own_id = services.variables.global_value("server_id")
        rows = [
            (*session.client.registered_replica, own_id, _get_replica_uuid(session))
            for session in services.processes
            if session.client.registered_replica is not None
        ]
        return ResultSet(columns, rows)

    return ActionPlan(run, columns=columns)


def _get_replica_uuid(session: SessionContext) -> str:
    return str(session.user_variables.get("replica_uuid", session.user_variables.get("slave_uuid", "")))


def plan_reset(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan RESET BINARY LOGS AND GTIDS. It reuses no numbers, so a consumer can't mistake new events for old ones."""
    if cur.accept_word("TO"):
        raise unsupported("choosing the number of the next binary log file")
    cur.expect_end()
    plan_ctx.require("RELOAD")
    services = plan_ctx.services

    def forget_gtids(state: ReplicaState) -> ReplicaState:
        return replace(state, position=replace(state.position, gtids="", mariadb_gtids=""))

    async def run(ctx: SessionContext) -> None:
        await get_control(services).change(ctx, forget_gtids)
        if (binlog := services.active_binlog) is not None:
            await binlog.rotate(ctx)
            await binlog.purge(ctx, to_file=(await binlog.read_status(ctx)).files[-1][0])
        if services.binlog is not None and services.binlog.get_executed_gtids():
            ctx.warn("Warning", ER.NOT_SUPPORTED_YET, "The cluster's own GTIDs are never reused, and count as purged")

    return ActionPlan(run, schema=True)


def plan_purge(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    plan_ctx.require("BINLOG_ADMIN")
    services, to_file, before = plan_ctx.services, None, ""
    if cur.expect_any("TO", "BEFORE") == "TO":
        to_file = cur.expect_string()
        cur.expect_end()
    else:
        before = cur.rest().rstrip("; ")

    async def run(ctx: SessionContext) -> None:
        if not services.engine.is_writer:
            raise mysql_error(ER.READ_ONLY_MODE)
        before_s = 0
        if to_file is None:
            before_s = await evaluate(f"UNIX_TIMESTAMP(CAST({before}\nAS DATETIME(6)))", services, ctx)
            if before_s is None:
                raise mysql_error(ER.WRONG_ARGUMENTS, "PURGE LOGS BEFORE")
        if (binlog := services.active_binlog) is not None:
            await binlog.purge(ctx, to_file=to_file, before_us=int(before_s * 1_000_000))

    return ActionPlan(run)

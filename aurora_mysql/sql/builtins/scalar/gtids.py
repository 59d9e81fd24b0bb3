"""These functions compare GTID sets, and wait for replication from an external source."""

from __future__ import annotations

import math
import time

from aurora_mysql.binlog.gtid import GtidSet
from aurora_mysql.binlog.wire import BinlogError
from aurora_mysql.catalog.values.text_format import to_text
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.builtins.scalar.information import add_session_call, writer_action
from aurora_mysql.sql.context.replica_control import parse_file_number
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.parameters import STRING
from aurora_mysql.sql.functions.registry import builtin
from aurora_mysql.sql.functions.row_calls import sleep
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.literals import string_double

_POLL_S = 0.01


def _parse(text: str) -> GtidSet:
    try:
        return GtidSet.parse(text)
    except BinlogError:
        raise mysql_error(ER.MALFORMED_GTID_SET_SPECIFICATION, text) from None


@builtin("gtid_subset", args=(STRING, STRING), returns=types.BOOL)
def gtid_subset(subset: str, superset: str) -> bool:
    return _parse(subset).is_subset(_parse(superset))


@builtin("gtid_subtract", args=(STRING, STRING), returns=types.STRING)
def gtid_subtract(gtids: str, removed: str) -> str:
    return str(_parse(gtids).subtract(_parse(removed)))


def _compute_deadline_s(timeout: Value, function: str) -> float:
    timeout_s = 0 if timeout is None else string_double(to_text(timeout))
    if timeout_s < 0:
        raise mysql_error(ER.WRONG_ARGUMENTS, function)
    return time.monotonic() + (timeout_s or math.inf)


async def _wait_for_gtids(services: InstanceServices, ctx: SessionContext, gtids: Value, timeout: Value = 0) -> int:
    if not services.engine.is_writer:
        raise mysql_error(ER.READ_ONLY_MODE)
    wanted = _parse("NULL" if gtids is None else to_text(gtids))
    deadline_s = _compute_deadline_s(timeout, "WAIT_FOR_EXECUTED_GTID_SET")
    while not wanted.is_subset(_parse(str(services.variables.get("gtid_executed", ctx, "global")))):
        if time.monotonic() >= deadline_s:
            return 1
        await sleep(ctx, _POLL_S, alone=False)
    ctx.seen_lsn = services.engine.visible_lsn  # A routed session's next read must see the transactions.
    return 0


async def _wait_for_position(
    services: InstanceServices, ctx: SessionContext, file: Value, offset: Value, timeout: Value = 0, channel: Value = ""
) -> int | None:
    """Return how often the position moved during the wait, -1 after the timeout, or None if replication is stopped."""
    control, deadline_s = services.replica, _compute_deadline_s(timeout, "SOURCE_POS_WAIT")
    if control is None or file is None or offset is None or channel or parse_file_number(to_text(file)) < 0:
        return None
    wanted = parse_file_number(to_text(file)), string_double(to_text(offset))
    position, moves = (await control.read_state()).position, 0
    if not control.is_running:
        return None
    while (parse_file_number(position.file), position.offset) < wanted:
        if not control.is_running or time.monotonic() >= deadline_s:
            return -1 if control.is_running else None
        await sleep(ctx, _POLL_S, alone=False)
        previous, position = position, (await control.read_state()).position
        moves += position != previous
    ctx.seen_lsn = services.engine.visible_lsn
    return moves


add_session_call(writer_action("wait_for_executed_gtid_set", arity=(1, 2)), _wait_for_gtids)
add_session_call(writer_action("source_pos_wait", aliases=("master_pos_wait",), arity=(2, 4)), _wait_for_position)

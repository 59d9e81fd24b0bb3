"""Parse and plan the XA statements. :mod:`aurora_mysql.sql.statements.transactions.xa` has their rules."""

from __future__ import annotations

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.engine.xa.branch import MAX_PART_BYTES, Xid
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.access.privileges import has_global_privilege
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.result import Result, ResultSet
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.statements.admin.action import ActionPlan
from aurora_mysql.sql.statements.transactions import xa

_MAX_FORMAT_ID = 2**63 - 1
#: The clauses that may follow the XID of each statement, longest first.
_OPTIONS = {
    "START": ("JOIN", "RESUME"),
    "BEGIN": ("JOIN", "RESUME"),
    "END": ("SUSPEND FOR MIGRATE", "SUSPEND"),
    "PREPARE": (),
    "COMMIT": ("ONE PHASE",),
    "ROLLBACK": (),
}


def plan_xa(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    """Plan the tokens after XA. Raises 1064."""
    if cur.accept_word("RECOVER"):
        return _plan_recover(cur, plan_ctx)
    verb = cur.expect_any(*_OPTIONS)
    xid = parse_xid(cur)
    option = next((words for words in _OPTIONS[verb] if cur.accept_word(*words.split())), "")
    cur.expect_end()
    services = plan_ctx.services

    async def run(ctx: SessionContext) -> None:
        match verb, option:
            case "START" | "BEGIN", "":
                await xa.start(services, ctx, xid)
            case _, "RESUME":
                xa.resume(ctx, xid)
            case "END", "":
                xa.end(ctx, xid)
            case "PREPARE", _:
                await xa.prepare(services, ctx, xid)
            case "COMMIT", _:
                await xa.commit(services.engine, ctx, xid, one_phase=bool(option))
            case "ROLLBACK", _:
                await xa.rollback(services.engine, ctx, xid)
            case _:
                raise mysql_error(ER.XAER_INVAL)

    return ActionPlan(run)


def parse_xid(cur: TokenCursor) -> Xid:
    gtrid = _parse_part(cur)
    if not cur.accept_op(","):
        return Xid(gtrid)
    bqual = _parse_part(cur)
    if not cur.accept_op(","):
        return Xid(gtrid, bqual)
    token = cur.peek()
    if token is not None and token.kind == "hex":
        format_id = int.from_bytes(cur.next().value)
    else:
        format_id = cur.expect_integer_part()
    if format_id > _MAX_FORMAT_ID:
        raise cur.syntax_error()
    return Xid(gtrid, bqual, format_id)


def _parse_part(cur: TokenCursor) -> bytes:
    token = cur.peek()
    if token is not None and token.kind == "hex":
        part = bytes(cur.next().value)
    elif token is not None and token.kind == "bit":
        part = int(cur.next().value).to_bytes((len(token.text[2:].rstrip("'")) + 7) // 8)
    else:
        part = cur.expect_string().encode("utf-8", "surrogateescape")
    if len(part) > MAX_PART_BYTES:
        raise cur.syntax_error()
    return part


def _plan_recover(cur: TokenCursor, plan_ctx: PlanContext) -> Plan:
    as_hex = cur.accept_word("CONVERT", "XID")
    cur.expect_end()
    engine = plan_ctx.engine
    columns = [from_type(name, ColumnType("bigint", 12)) for name in ("formatID", "gtrid_length", "bqual_length")]
    columns.append(from_type("data", ColumnType("varchar", 4 * MAX_PART_BYTES + 2)))

    def describe(xid: Xid) -> Row:
        data = xid.gtrid + xid.bqual  # Clients need the exact bytes, although the column is declared as text.
        return xid.format_id, len(xid.gtrid), len(xid.bqual), f"0x{data.hex().upper()}" if as_hex else data

    async def run(ctx: SessionContext) -> Result:
        xids = await engine.xa.list_prepared()
        # Earlier releases gave every account the empty result.
        if xids and not has_global_privilege(engine.catalog, ctx, "XA_RECOVER_ADMIN"):
            cause = mysql_error(ER.SPECIFIC_ACCESS_DENIED_ERROR, "XA_RECOVER_ADMIN")
            ctx.warn("Error", cause.errno, cause.message)
            raise mysql_error(ER.XAER_RMERR)
        return ResultSet(columns, [describe(xid) for xid in xids])

    return ActionPlan(run, columns=columns)

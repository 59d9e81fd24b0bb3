"""The SQL statements PREPARE, EXECUTE and DEALLOCATE, which manage a session's named statements."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.context.prepared_statement import StatementSource
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.bound_values import bind
from aurora_mysql.sql.parse.mode_rewrite import split_in_mode
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.parse.tokens.sql_mode import parse_sql_mode
from aurora_mysql.sql.parse.tokens.statement import Statement, split
from aurora_mysql.sql.planning.prepared_plans import record_source, use_origin_of
from aurora_mysql.sql.result import ResultSet, Value, drop_collation
from aurora_mysql.sql.routines import call, invocation
from aurora_mysql.sql.routines.compiled import ProgramRunner
from aurora_mysql.sql.routines.variables import Variables


def parse_prepare(ctx: SessionContext, statement: Statement) -> tuple[str, str]:
    """Return the name and SQL text from ``PREPARE name FROM 'text'|@v``. Raises 1064."""
    tokens = statement.tokens
    if len(tokens) != 4 or tokens[2].upper() != "FROM":
        raise mysql_error(ER.PARSE_ERROR, statement.text[:80], 1)
    source = statement.literals[3][1] if 3 in statement.literals else _user_variable(ctx, tokens[3])
    sql = source.decode(errors="surrogateescape") if isinstance(source, bytes) else str(source)
    return TokenCursor.from_sql(tokens[1]).expect_ident().lower(), sql


def deallocate(ctx: SessionContext, statement: Statement) -> None:
    """Run ``{DEALLOCATE | DROP} PREPARE name``. Raises 1064 or 1243."""
    tokens = statement.tokens
    if len(tokens) != 3:
        raise mysql_error(ER.PARSE_ERROR, statement.text[:80], 1)
    if ctx.prepared_sql.pop(tokens[2].strip("`").lower(), None) is None:
        raise mysql_error(ER.UNKNOWN_STMT_HANDLER, tokens[2], "DEALLOCATE PREPARE")


def is_stored_call(ctx: SessionContext, statement: Statement) -> bool:
    """Return True if EXECUTE calls a stored procedure, which may have several results."""
    source = ctx.prepared_sql.get(statement.tokens[1].strip("`").lower()) if len(statement.tokens) > 1 else None
    return source is not None and call.is_stored_call(_split_source(ctx, source), source.database)


def bind_execute(ctx: SessionContext, statement: Statement) -> tuple[StatementSource, Statement]:
    """Return the source and the bound statement that ``EXECUTE name [USING @a, ...]`` runs. Raises 1243 or 1210."""
    tokens = statement.tokens
    if len(tokens) < 2 or (len(tokens) > 2 and tokens[2].upper() != "USING"):
        raise mysql_error(ER.PARSE_ERROR, " ".join(tokens[2:])[:80], 1)
    source = ctx.prepared_sql.get(tokens[1].strip("`").lower())
    if source is None:
        raise mysql_error(ER.UNKNOWN_STMT_HANDLER, tokens[1], "EXECUTE")
    names = tokens[3::2]
    if len(tokens) % 2 or set(tokens[4::2]) - {","}:
        raise mysql_error(ER.PARSE_ERROR, " ".join(tokens[3:])[:80], 1)
    values = [_user_variable(ctx, name) for name in names]
    bound = bind(_split_source(ctx, source), values, marks_numbers=True)
    if (running := ctx.statement.running) is not None and running.type == "EXECUTE":
        # The logs and digests show the statement that runs, because its name alone says nothing.
        running.sql = source.sql
        running.params = values
        running.type = bound.type
        record_source(ctx, source)
    if bound.type != "CALL":
        return source, bound
    # Pass the variables themselves, because a procedure may assign to OUT parameters.
    variables = dict(zip(sorted(bound.bound_positions), names, strict=True))
    return source, split(" ".join(variables.get(index, token) for index, token in enumerate(bound.tokens)))[0]


def try_call_from_program(
    runner: ProgramRunner, statement: Statement, caller: Variables
) -> AsyncGenerator[ResultSet] | None:
    is_call = statement.type == "EXECUTE" and caller.tx is None and is_stored_call(caller.ctx, statement)
    return _call(runner, caller.ctx, statement) if is_call else None


async def _call(runner: ProgramRunner, ctx: SessionContext, statement: Statement) -> AsyncGenerator[ResultSet]:
    """Run a procedure's EXECUTE of a CALL, whose arguments can't name local variables."""
    source, bound = bind_execute(ctx, statement)
    with use_origin_of(source, runner.services.engine, ctx):
        async with aclosing(invocation.call(runner, bound, Variables(runner, ctx))) as results:
            async for result in results:
                yield result


def _split_source(ctx: SessionContext, source: StatementSource) -> Statement:
    return split_in_mode(source.sql, parse_sql_mode(source.sql_mode), ctx.get_engine_version())[0]


def _user_variable(ctx: SessionContext, token: str) -> Value:
    if not token.startswith("@") or token.startswith("@@"):
        raise mysql_error(ER.PARSE_ERROR, token, 1)
    return drop_collation(ctx.user_variables.get(token[1:].strip("`").lower()))

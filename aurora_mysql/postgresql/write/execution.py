"""Run a write as one statement of the engine, and report its errors as PostgreSQL does."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.query.privileges import check_privileges
from aurora_mysql.postgresql.statement import Needs, Session
from aurora_mysql.postgresql.write.rules import WRITING_SESSION
from aurora_mysql.postgresql.write.violations import (
    RowViolation,
    describe_cascade,
    describe_foreign_key,
    describe_violation,
)
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Ok, Result, ResultColumn, Value
from aurora_mysql.sql.statements.dispatch.autocommit import run_plan
from aurora_mysql.sql.statements.row_writer.cascaded_rows import CascadeViolation
from aurora_mysql.sql.statements.row_writer.foreign_keys import ForeignKeyError


def check_write(session: Session, command: str, needs: Needs) -> None:
    """Raise an error unless the instance, the transaction and the account may run the write."""
    tx = session.ctx.transaction
    if not session.executor.engine.is_writer or (tx is not None and tx.read_only):
        raise PgError("25006", f"cannot execute {command} in a read-only transaction")
    check_privileges(session, needs)


async def run_write[T](session: Session, schema: MirrorSchema, work: Callable[[Transaction], Awaitable[T]]) -> T:
    plan = _EnginePlan(work)
    token = WRITING_SESSION.set(session)
    try:
        await run_plan(session.executor.services, session.ctx, plan, ())
    except RowViolation as error:
        for index in error.table.unique_indexes if error.sqlstate == "23505" else ():
            if index.name == error.name:
                session.transaction.record_duplicate(error.table, index, error.row)
        raise describe_violation(session.ctx, schema, error) from error
    except CascadeViolation as error:
        raise describe_cascade(session.ctx, schema, error) from error
    except ForeignKeyError as error:
        session.transaction.record_violation(error.child, error.key)
        # The row writer postpones the checks of NO ACTION, so only RESTRICT refuses a parent's change here.
        raise describe_foreign_key(session.ctx, schema, error, names_restrict=session.database.version >= 18) from error
    finally:
        WRITING_SESSION.reset(token)
    return plan.result


class _EnginePlan[T]:
    columns: list[ResultColumn] | None = None
    writes = needs_transaction = True
    is_ddl = cacheable = False
    result: T

    def __init__(self, work: Callable[[Transaction], Awaitable[T]]) -> None:
        self._work = work

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        assert tx is not None
        mark = tx.statement_mark()
        try:
            self.result = await self._work(tx)
        except (PgError, RowViolation):
            await tx.go_back_to(mark)  # run_plan would undo these errors' rows without yielding to other sessions
            raise
        return Ok()

"""The session variables that must not change inside a transaction, a stored function or a trigger.

MySQL refuses more. The others do no harm here, so programs may set them at any time.
"""

from __future__ import annotations

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.context.session import SessionContext


def is_in_transaction(ctx: SessionContext) -> bool:
    """Return True inside a transaction, unless it began implicitly and has not used a table."""
    transaction = ctx.transaction
    if transaction is None:
        return False
    return ctx.xa is not None or ctx.autocommit or transaction.uses_tables or transaction.has_writes


def check_changeable(name: str, ctx: SessionContext) -> None:
    """Raise MySQL's error if a change at this point could commit or log only a part of a statement or transaction."""
    if name in ("sql_log_bin", "autocommit") and ctx.is_in_substatement:
        raise mysql_error(
            ER.STORED_FUNCTION_PREVENTS_SWITCH_SQL_LOG_BIN if name == "sql_log_bin" else ER.SP_CANT_SET_AUTOCOMMIT
        )
    if name == "sql_log_bin" and is_in_transaction(ctx):
        raise mysql_error(ER.INSIDE_TRANSACTION_PREVENTS_SWITCH_SQL_LOG_BIN)
    if name == "xa_detach_on_prepare" and is_in_transaction(ctx):
        raise mysql_error(ER.VARIABLE_NOT_SETTABLE_IN_TRANSACTION, name)

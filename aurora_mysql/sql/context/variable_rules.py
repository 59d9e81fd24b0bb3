"""The variables that MySQL refuses to change inside a transaction, a stored function or a trigger."""

from __future__ import annotations

from aurora_mysql.errors import mysql_error
from aurora_mysql.sql.context.session import SessionContext

#: The errors for session values. The messages of 1765 and 1766 name the variable.
_IN_TRANSACTION = {
    "sql_log_bin": 1694,
    "binlog_format": 1679,
    "binlog_direct_non_transactional_updates": 1685,
    **dict.fromkeys(
        ("binlog_row_value_options", "binlog_transaction_compression", "explicit_defaults_for_timestamp",
         "group_replication_consistency", "gtid_next", "pseudo_replica_mode", "pseudo_slave_mode",
         "session_track_gtids", "xa_detach_on_prepare"),
        1766,
    ),
}  # fmt: skip
_IN_FUNCTION = {
    "sql_log_bin": 1695,
    "binlog_format": 1560,
    "binlog_direct_non_transactional_updates": 1686,
    "autocommit": 1445,
    **dict.fromkeys(
        ("binlog_row_value_options", "explicit_defaults_for_timestamp", "gtid_next", "xa_detach_on_prepare"), 1765
    ),
}
_GLOBAL_IN_TRANSACTION = frozenset(
    ("binlog_row_value_options", "enforce_gtid_consistency", "gtid_mode", "gtid_purged", "session_track_gtids",
     "xa_detach_on_prepare")
)  # fmt: skip


def is_in_transaction(ctx: SessionContext) -> bool:
    """Return True inside a transaction, unless it began implicitly and has not used a table."""
    transaction = ctx.transaction
    if transaction is None:
        return False
    return ctx.xa is not None or ctx.autocommit or transaction.uses_tables or transaction.has_writes


def check_changeable(name: str, ctx: SessionContext, scope: str) -> None:
    """Raise MySQL's error if the session can't change the variable at this point, not even to its current value."""
    errno = None
    if scope == "global":
        errno = 1766 if name in _GLOBAL_IN_TRANSACTION and is_in_transaction(ctx) else None
    elif name in _IN_FUNCTION and any(kind in ("FUNCTION", "TRIGGER") for kind, _, _ in ctx.programs):
        errno = _IN_FUNCTION[name]
    elif name in _IN_TRANSACTION and is_in_transaction(ctx):
        errno = _IN_TRANSACTION[name]
    if errno is not None:
        raise mysql_error(errno, name) if errno in (1765, 1766) else mysql_error(errno)

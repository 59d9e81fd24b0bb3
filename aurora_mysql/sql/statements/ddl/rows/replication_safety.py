"""Refuses an ALTER TABLE whose text would give the existing rows other values on a replica than on its source."""

from __future__ import annotations

from aurora_mysql.catalog.model import HIDDEN_KEY, Table
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.functions.lookup import volatility_of
from aurora_mysql.sql.functions.registry import FUNCTIONS, Volatility
from aurora_mysql.sql.parse.ddl.stored_expressions import analyze_expression
from aurora_mysql.sql.statements.ddl.altered_table import AlteredTable
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.ddl.rows import batches
from aurora_mysql.sql.statements.ddl.rows.classification import list_computed_defaults


async def refuse_unrepeatable_defaults(run: DdlRun, altered: AlteredTable) -> None:
    """Raise 1674 if a logged or replicated statement would fill the locked table from a function such as UUID()."""
    is_logged = run.engine.commit_log.binlog is not None and run.ctx.variables.get("sql_log_bin", True)
    if not is_logged and not run.ctx.origin_server_id:
        return
    for position in list_computed_defaults(altered):
        column = altered.table.columns[position]
        varies = any(_may_differ_on_replica(*call) for call in analyze_expression(column.default or "").calls)
        if varies and await batches.count_rows(run, altered.old, 1):
            raise mysql_error(ER.BINLOG_UNSAFE_SYSTEM_FUNCTION, column.name)


async def refuse_unordered_numbering(run: DdlRun, old: Table) -> None:
    """Raise 1674 for a replicated statement that numbers rows without a key, whose order on the source is unknown."""
    if HIDDEN_KEY in old.position and await batches.count_rows(run, old, 2) > 1:
        reason = f"Statement is unsafe because the source may have numbered the rows of '{old.name}' in another order"
        raise MySQLError(ER.BINLOG_UNSAFE_SYSTEM_FUNCTION, "HY000", reason)


def _may_differ_on_replica(name: str, argument_count: int) -> bool:
    return volatility_of(name, argument_count) is not Volatility.IMMUTABLE and not FUNCTIONS[name].is_replication_safe

"""TRUNCATE of the digest table, which is the only system table that a statement can change."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Ok, Result, ResultColumn, Value

DIGEST_TABLE = ("performance_schema", "events_statements_summary_by_digest")


class TruncateDigestsPlan:
    """Clears this instance's digests. It commits like any TRUNCATE, but writes nothing, so it also runs on a reader."""

    columns: list[ResultColumn] | None = None
    is_ddl = True
    writes = needs_transaction = cacheable = False

    def __init__(self, services: InstanceServices) -> None:
        self._services = services

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        self._services.flush_digests().clear()
        return Ok()

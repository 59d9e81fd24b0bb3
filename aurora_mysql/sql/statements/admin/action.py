"""A plan that wraps a single coroutine function."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Ok, Result, ResultColumn, Value

Action = Callable[[SessionContext], Awaitable[Result | None]]


class ActionPlan:
    """A `Plan` that runs `action`.

    `schema` means that it changes the replicated catalog, so it commits the open transaction and runs only on the
    writer. `cacheable` means that `action` holds no state of the session that planned it.
    """

    needs_transaction = False

    def __init__(
        self,
        action: Action,
        *,
        schema: bool = False,
        columns: list[ResultColumn] | None = None,
        cacheable: bool = False,
    ) -> None:
        self._action, self.cacheable = action, cacheable
        self.writes = self.is_ddl = schema
        self.columns = columns

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        return await self._action(ctx) or Ok()

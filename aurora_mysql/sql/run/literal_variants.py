"""Plans whose DuckDB SQL depends on literals that affect nothing else, such as a LIKE pattern."""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Sequence

from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.context.plan import ReadOnlyPlan, ReadPlan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.fingerprint import literal_key
from aurora_mysql.sql.result import Result, ResultColumn, Value

#: The most variants that are cached.
_MAX_VARIANTS = 64


class LiteralVariants(ReadOnlyPlan):
    """The DuckDB fallback of a row store plan. It is rarely needed, so it is compiled on demand for each literal.

    Args:
        first: the plan that was made for `params`. All variants have the same columns.
        literals: the indexes of the literals that the SQL depends on.
        make: compiles the statement for the running session and other values.
    """

    def __init__(
        self,
        first: ReadPlan,
        literals: Collection[int],
        params: Sequence[Value],
        make: Callable[[SessionContext, Sequence[Value]], ReadPlan],
    ) -> None:
        self._literals, self._make = sorted(literals), make
        self._variants: dict[Hashable, ReadPlan] = {self._key(params): first}
        self.columns: list[ResultColumn] | None = first.columns
        self.cacheable = first.cacheable

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        return await self._variant_for(ctx, params).run(ctx, tx, params)

    async def run_packed(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        return await self._variant_for(ctx, params).run_packed(ctx, tx, params)

    def _key(self, params: Sequence[Value]) -> Hashable:
        return tuple([literal_key(params[index]) for index in self._literals])

    def _variant_for(self, ctx: SessionContext, params: Sequence[Value]) -> ReadPlan:
        key = self._key(params)
        plan = self._variants.get(key)
        if plan is None:
            if len(self._variants) >= _MAX_VARIANTS:
                self._variants.clear()
            plan = self._variants[key] = self._make(ctx, params)
        return plan

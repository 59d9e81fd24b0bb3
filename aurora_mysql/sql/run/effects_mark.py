"""Undoes the effects of stored functions, so that the query that has called them can start again."""

from __future__ import annotations

from collections import Counter

from aurora_mysql.sql.bound_tree.python_functions import Run
from aurora_mysql.sql.context.named_locks import release_lock


class EffectsMark:
    """Remembers a session's writes, user variables, named locks and temporary tables, if its query `has_effects`.

    As after any rollback, row locks stay and AUTO_INCREMENT values are not used again.
    """

    __slots__ = ("_ctx", "_mark", "_named_locks", "_temporary", "_tx", "_variables")

    def __init__(self, run: Run, *, has_effects: bool) -> None:
        self._ctx, self._tx = run.ctx, run.tx if has_effects else None
        if self._tx is not None:
            self._mark, self._variables = self._tx.statement_mark(), run.ctx.user_variables.copy()
            self._named_locks, self._temporary = run.ctx.named_locks.copy(), set(run.ctx.temporary.tables)

    async def undo(self) -> None:
        if self._tx is not None:
            self._ctx.user_variables.clear()
            self._ctx.user_variables.update(self._variables)
            for name in (Counter(self._ctx.named_locks) - Counter(self._named_locks)).elements():
                release_lock(self._tx.engine, self._ctx, name)
            await self._tx.go_back_to(self._mark)
            for key in self._ctx.temporary.tables.keys() - self._temporary:
                self._ctx.temporary.remove(key)

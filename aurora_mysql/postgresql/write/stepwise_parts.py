"""Run the parts of a cursor's query as its rows are fetched, so that unread rows have no effects."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Awaitable, Callable, Collection

from aurora_mysql.postgresql.demand import Demand
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.rows.results import open_batches, read_all
from aurora_mysql.postgresql.statement import Outcome, RowBatch, Session, change_write_context
from aurora_mysql.postgresql.translate.call_counts import list_functions, reads_all_input
from aurora_mysql.postgresql.tree import Node
from aurora_mysql.postgresql.write.locking_subquery import LockingSubquery
from aurora_mysql.postgresql.write.with_clause import list_references


async def read_stepwise(
    session: Session, sql: str, run: Callable[[], Awaitable[Outcome]], count_next: Callable[[], int]
) -> AsyncGenerator[RowBatch]:
    """Yield the batches of the query `sql`, which `run` starts. `count_next` returns `Demand.next_rows` for each."""
    demand = Demand(sql, is_stepwise=True, next_rows=count_next())
    with change_write_context(session, demand=demand):
        outcome = await run()
    if not demand.is_deferred and not isinstance(outcome.rows, RowBatch | None):
        outcome.rows = await read_all(session, outcome)  # Other statements may run between two batches.
    async with open_batches(outcome) as batches:
        while (batch := await anext(batches, None)) is not None:
            yield batch
            demand.next_rows = count_next()


def maps_rows(tree: Node, builtins: Builtins, readers: Collection[str], locking: LockingSubquery | None) -> bool:
    """Return True if a query's result for some rows of its part follows its result for the earlier ones."""
    if locking is not None:
        queries = list(locking.readers) if locking.is_result else []
    else:
        main, sources = {**tree, "cteList": None}, [one.get("ctename") for one in tree["rtable"] or ()]
        is_only_use = sum(name in readers for name in list_references(main, -1)) == 1
        queries = [main] if sources == list(readers) and is_only_use else []
    for query in queries:
        if reads_all_input(query) or query["hasTargetSRFs"] or query["limitCount"] or query["limitOffset"]:
            return False
        # Such a subquery would run again for each batch.
        own = [query["targetList"], query["jointree"]]
        if query["hasSubLinks"] and any(function.is_volatile for function in list_functions(own, builtins)):
            return False
    return bool(queries)

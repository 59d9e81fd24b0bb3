"""Run the writes in WITH, and the subqueries that lock rows or call functions with effects, as statements of their own.

A part that the main statement reads runs first, and its rows become a parameter of the rest, which may have further
parts. As in PostgreSQL, the other writes follow the main statement, the last one first. All share one read view.
"""

from __future__ import annotations

import json
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Collection, Sequence
from contextlib import aclosing, nullcontext
from dataclasses import dataclass, replace
from functools import partial
from itertools import accumulate

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.transaction.locking import lock_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.demand import Demand, LateParameter
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.lexer import Token, quote_name
from aurora_mysql.postgresql.messages import TEXT
from aurora_mysql.postgresql.mirror.builtins import Builtins, load_builtins
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.late_calls import calls_code_per_row
from aurora_mysql.postgresql.query.privileges import collect_privileges
from aurora_mysql.postgresql.rows.deferred import deliver, refuse_pause
from aurora_mysql.postgresql.rows.results import decode_texts, open_batches, read_all
from aurora_mysql.postgresql.statement import (
    Batch,
    Outcome,
    RowBatch,
    Session,
    Statement,
    change_write_context,
    get_demand,
)
from aurora_mysql.postgresql.translate.call_counts import (
    has_counted_calls,
    has_effects,
    list_functions,
    reads_all_input,
)
from aurora_mysql.postgresql.tree import DELETE, INSERT, MERGE, SELECT, UPDATE, Node, walk
from aurora_mysql.postgresql.write.events import Event, EventRun, postpone_triggers, use_table
from aurora_mysql.postgresql.write.execution import check_write, run_write
from aurora_mysql.postgresql.write.insert_source import streams_volatile_code
from aurora_mysql.postgresql.write.lazy_queries import QueryUse
from aurora_mysql.postgresql.write.locking_subquery import LockingSubquery
from aurora_mysql.postgresql.write.size_limit import SizeLimit
from aurora_mysql.postgresql.write.stepwise_parts import maps_rows, read_stepwise
from aurora_mysql.postgresql.write.with_clause import WithClause, WithQuery

_STRENGTHS = ("UPDATE", "SHARE", "NO", "KEY")
_COMMANDS = {INSERT: "INSERT", UPDATE: "UPDATE", DELETE: "DELETE"}


@dataclass(frozen=True)
class SubstatementPlan:
    """`before` and `after` are the text around the part `sql`, which begins with the WITH queries that it reads.

    Attributes:
        readers: if the part needs to run only on demand, the names of the WITH queries that depend on it.
        pending: the names of the other WITH queries that are parts.
        outer_writes: the writes that read the part, the outermost first.
        locking: set if the part is the statement's only locking subquery.
        streamed_into: the table of an INSERT whose rows PostgreSQL stores between the calls of the part's functions.
    """

    statement: Statement
    sql: str
    before: str
    after: str
    readers: frozenset[str] = frozenset()
    pending: frozenset[str] = frozenset()
    outer_writes: Sequence[Node] = ()
    locking: LockingSubquery | None = None
    streamed_into: Table | None = None

    async def analyse(self, session: Session) -> tuple[Statement, Statement]:
        """Return the part, and the rest, which takes the part's rows as a further parameter."""
        param_types = self.statement.param_types
        try:
            part = await session.analyse(self.sql, param_types)
        except PgError as error:
            if error.sqlstate not in ("42703", "42P01"):
                raise
            raise unsupported("a locking subquery or a write in WITH that refers to an outer query") from error
        builtins = await load_builtins(session.mirror, part.schema.added)
        columns = [
            f"(r->>{at})::{builtins.get_type(field.type_oid).sql} AS {quote_name(field.name)}"
            for at, field in enumerate(part.fields or ())
        ]
        source = f"SELECT {', '.join(columns)} FROM pg_catalog.jsonb_array_elements(${len(param_types) + 1}) r"
        return part, await session.analyse(self.before + source + self.after, (*param_types, types.JSONB))

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        part, rest = await self.analyse(session)
        demand, tree = get_demand(session, self.statement), self.statement.tree
        assert tree is not None
        if demand.is_stepwise and tree["commandType"] == SELECT and not tree["hasModifyingCTE"]:
            return await deliver(session, demand, self._run_for_cursor(session, part, rest, params, formats, demand))
        async with postpone_triggers(session) as postponed:
            for write in self.outer_writes:
                await self._begin_write(session, write)
            watched = None if self.streamed_into is None else Batch(self.streamed_into, session.write_context.view)

            max_rows = demand.max_rows

            async def compute() -> str:
                with change_write_context(session, batch=watched) if watched else nullcontext():
                    rows = await self._run_part(session, part, rest, params, max_rows)
                if watched:
                    watched.check(len(rows))
                    watched.is_computed = len(rows) > 1
                return json.dumps(rows)

            late = LateParameter(self.readers, compute) if await self._waits_for_conflict(session, rest) else None
            value = "[]" if late else await compute()
            batch = watched if watched and watched.is_computed else session.write_context.batch
            demand = Demand(rest.sql, demand.max_rows, late_parameter=late)
            with change_write_context(session, demand=demand, batch=batch):
                outcome = await session.execute(rest, [*params, value], formats)
            if postponed.work and not isinstance(outcome.rows, RowBatch | None):
                outcome.rows = await read_all(session, outcome)
            return outcome

    async def _run_part(
        self, session: Session, part: Statement, rest: Statement, params: Parameters, max_rows: int
    ) -> list[list[str | None]]:
        if self.locking is not None:
            return await self._lock(session, self.locking, part, params, max_rows)
        if self.readers:
            return await self._run_on_demand(session, part, rest, params, max_rows)
        return await _fetch(session, part, params)

    async def _waits_for_conflict(self, session: Session, rest: Statement) -> bool:
        """Return True if only ON CONFLICT reads the part, and `rest` is an INSERT without further parts."""
        if not self.readers or rest.tree is None or not rest.tree["onConflict"]:
            return False
        clause = WithClause(rest)
        if any(one.name in self.readers for one in clause.list_read({**clause.main_tree, "onConflict": None})):
            return False
        return plan_substatement(rest, await load_builtins(session.mirror, rest.schema.added)) is None

    async def _run_for_cursor(
        self,
        session: Session,
        part: Statement,
        rest: Statement,
        params: Parameters,
        formats: Sequence[int],
        demand: Demand,
    ) -> AsyncIterator[RowBatch]:
        async with aclosing(self._list_inputs(session, part, rest, params, demand)) as inputs:
            async for rows, is_ahead in inputs:
                run = partial(session.execute, rest, [*params, json.dumps(rows)], formats)
                async with aclosing(read_stepwise(session, rest.sql, run, lambda: demand.next_rows)) as batches:
                    async for batch in batches:
                        if is_ahead:
                            refuse_pause(demand, batch)
                        if batch.row_count:
                            yield batch

    async def _list_inputs(
        self, session: Session, part: Statement, rest: Statement, params: Parameters, demand: Demand
    ) -> AsyncGenerator[tuple[list[list[str | None]], bool]]:
        """Yield the part's rows for a cursor: those of each fetch if the rest can take them so, and otherwise all.

        With them comes whether their functions have had effects that PostgreSQL may leave to a later fetch.
        """
        assert self.statement.tree is not None
        builtins = await load_builtins(session.mirror, rest.schema.added)
        if self.pending or not maps_rows(self.statement.tree, builtins, self.readers, self.locking):
            effect_count = session.effect_count
            rows = await self._run_part(session, part, rest, params, 0)
            is_ahead = session.effect_count > effect_count and len(rows) > 1
            assert part.tree is not None
            is_ahead = is_ahead and (calls_code_per_row(part.tree, builtins) or _has_own_effects(part.tree, builtins))
            yield rows, is_ahead and not reads_all_input(self.statement.tree)
            return
        use = QueryUse(rest, builtins, self.readers, self.pending)
        if self.readers and not await use.is_evaluated(session, [*params, "[]"]):
            return
        # The calls of the rest alternate with those of the part.
        is_alternating = has_counted_calls(rest.tree, builtins)
        sql, run = self._prepare_part(session, part, params)
        async with aclosing(
            read_stepwise(session, sql, run, lambda: 1 if is_alternating else demand.next_rows)
        ) as batches:
            async for batch in batches:
                yield decode_texts(batch), False

    def _prepare_part(
        self, session: Session, part: Statement, params: Parameters
    ) -> tuple[str, Callable[[], Awaitable[Outcome]]]:
        """Return the text that identifies the part in a `Demand`, and the function that starts it."""
        formats = [TEXT] * len(part.fields or ())
        if self.locking is None or not self.locking.has_outer_conditions:
            return part.sql, partial(session.execute, part, params, formats)
        query = replace(self.statement, tree=self.locking.query, fields=part.fields)

        async def run() -> Outcome:
            return await (await session.plan(query)).run(session, params, formats)

        return query.sql, run

    async def _begin_write(self, session: Session, write: Node) -> None:
        """Fire the BEFORE triggers of a statement, which precede its first row."""
        relation = self.statement.schema.relations[write["rtable"][write["resultRelation"] - 1]["relid"]]
        if not (isinstance(table := relation.source, Table) and table.postgresql_triggers):
            return
        check_write(session, _COMMANDS.get(write["commandType"], "MERGE"), collect_privileges(self.statement))
        actions = [(one["commandType"], one["targetList"] or ()) for one in write["mergeActionList"] or [write]]
        if write["onConflict"] and write["onConflict"]["onConflictSet"]:
            actions.append((UPDATE, write["onConflict"]["onConflictSet"]))
        updated = [entry for command, entries in actions if command == UPDATE for entry in entries]
        assigned = [relation.attributes[entry["resno"]].name for entry in updated if not entry["resjunk"]]

        async def begin(tx: Transaction) -> None:
            await lock_table(tx, table, "IX")  # a stale plan must be noticed before a trigger fires
            for command, name in _COMMANDS.items():
                if command in dict(actions):
                    await EventRun(session, Event.describe(table, name, assigned=assigned)).begin()

        with use_table(session, table):
            await run_write(session, self.statement.schema, begin)

    async def _lock(
        self, session: Session, locking: LockingSubquery, part: Statement, params: Parameters, max_rows: int
    ) -> list[list[str | None]]:
        if (wanted := await locking.count_wanted(session, self.statement, params, max_rows)) == 0:
            return []
        sql, run = self._prepare_part(session, part, params)
        with change_write_context(session, demand=Demand(sql, wanted or 0)):
            return await _read_rows(await run())

    async def _run_on_demand(
        self, session: Session, part: Statement, rest: Statement, params: Parameters, max_rows: int
    ) -> list[list[str | None]]:
        assert part.tree is not None
        builtins = await load_builtins(session.mirror, rest.schema.added)
        use = QueryUse(rest, builtins, self.readers, self.pending)
        if not await use.is_evaluated(session, [*params, "[]"]):
            return []
        wanted = await use.count_wanted(session, [*params, "[]"], max_rows)
        if wanted is not None and not part.tree["limitCount"]:
            return await _fetch(session, await session.analyse(f"{part.sql} LIMIT {wanted}", part.param_types), params)
        rows = await _fetch(session, part, params, (wanted or 0) if part.tree["rowMarks"] else 0)
        has_calls = len(rows) > 1 and _has_effects(part.tree, builtins)
        if has_calls and await use.is_satisfied(session, [*params, json.dumps(rows[:-1])]):
            feature = "reading only some rows of a WITH query that calls a function with effects"
            raise unsupported(feature, "Move the condition and the LIMIT into the WITH query.")
        return rows


async def _fetch(session: Session, part: Statement, params: Parameters, max_rows: int = 0) -> list[list[str | None]]:
    with change_write_context(session, demand=Demand(part.sql, max_rows)):
        return await _read_rows(await session.execute(part, params, [TEXT] * len(part.fields or ())))


async def _read_rows(outcome: Outcome) -> list[list[str | None]]:
    rows, limit = [], SizeLimit()
    async with open_batches(outcome) as batches:
        async for batch in batches:
            limit.add_text(len(batch.data))
            rows += decode_texts(batch)
    return rows


@dataclass(frozen=True)
class UnreadWritesPlan:
    """`main` is the statement without the `writes` that it doesn't read. The last of those has the others in WITH."""

    statement: Statement
    main: str
    writes: str

    async def analyse(self, session: Session) -> tuple[Statement, Statement]:
        """Return the writes and the main statement."""
        param_types = self.statement.param_types
        return await session.analyse(self.writes, param_types), await session.analyse(self.main, param_types)

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        writes, main = await self.analyse(session)
        async with postpone_triggers(session):
            outcome = await session.execute(main, params, formats)
            if not isinstance(outcome.rows, RowBatch | None):
                outcome.rows = await read_all(session, outcome)
            async with open_batches(await session.execute(writes, params, [TEXT] * len(writes.fields or ()))):
                return outcome


def plan_substatement(statement: Statement, builtins: Builtins) -> SubstatementPlan | UnreadWritesPlan | None:
    """Return the plan for a statement that has such a part, or None."""
    tree = statement.tree
    assert tree is not None
    has_locks = any(node.get("rowMarks") for node in walk(tree) if node is not tree)
    has_source_effects = _has_source_effects(tree, builtins)
    if not (tree["cteList"] or has_locks or has_source_effects):
        return None
    clause, tokens = WithClause(statement), statement.tokens
    read = clause.list_read(clause.main_tree)
    for query in read:
        if has_locks and (locking := _find_locking_subquery(tokens, query.body)) is not None:
            plan = _plan_part(statement, clause, locking, clause.list_read(query.node["ctequery"], 0), query)
            outer = _list_writes([tree, *(one.node["ctequery"] for one in _list_readers(clause, query))])
            return replace(plan, outer_writes=outer, locking=LockingSubquery.find(tree, builtins))
        if query.is_write or _has_effects(query.node["ctequery"], builtins) or query.node["ctequery"]["rowMarks"]:
            return _plan_query(statement, clause, query, builtins)
    if has_locks and (locking := _find_locking_subquery(tokens, clause.main)) is not None:
        plan = _plan_part(statement, clause, locking, read)
        return replace(plan, outer_writes=_list_writes([tree]), locking=LockingSubquery.find(tree, builtins))
    if has_source_effects:
        return replace(_plan_part(statement, clause, _find_source(tokens, clause.main), read), outer_writes=[tree])
    if not (writes := [query for query in clause.queries if query.is_write]):
        return None
    # With RECURSIVE, a write may read a later one.
    dependencies = {one.name for write in writes for one in clause.list_read(write.node["ctequery"], 0)}
    last = next(write for write in reversed(writes) if write.name not in dependencies)
    others = dependencies | {write.name for write in writes if write is not last}
    main = clause.write({query.name for query in read}) + statement.sql[clause.main]
    return UnreadWritesPlan(statement, main, _prepend(clause.write(others), statement, last.body))


def _plan_query(statement: Statement, clause: WithClause, query: WithQuery, builtins: Builtins) -> SubstatementPlan:
    plan = _plan_part(statement, clause, query.body, clause.list_read(query.node["ctequery"], 0), query)
    readers = [one for one in clause.queries if one is query or query in clause.list_read(one.node["ctequery"], 0)]
    outer = [one.node["ctequery"] for one in _list_readers(clause, query) if one is not query]
    plan = replace(plan, outer_writes=_list_writes([clause.main_tree, *outer]))
    if not query.is_write and streams_volatile_code(query.node["ctequery"], builtins):
        plan = replace(plan, streamed_into=_find_inserted_table(statement, plan.outer_writes, readers))
    if any(one.is_write for one in readers):
        return plan
    others = (one for one in clause.queries if one is not query)
    pending = frozenset(one.name for one in others if one.is_write or _has_effects(one.node["ctequery"], builtins))
    return replace(plan, readers=frozenset(one.name for one in readers), pending=pending)


def _find_inserted_table(statement: Statement, writes: Sequence[Node], readers: Sequence[WithQuery]) -> Table | None:
    """Return the table of the innermost of `writes`, if it is an INSERT that stores the rows of `readers` at once."""
    if not writes or (write := writes[-1])["commandType"] != INSERT:
        return None
    if not _streams_from(write, {one.name for one in readers}):
        return None
    source = statement.schema.relations[write["rtable"][write["resultRelation"] - 1]["relid"]].source
    return source if isinstance(source, Table) else None


def _streams_from(query: Node, names: Collection[str]) -> bool:
    return not reads_all_input(query) and any(
        one.get("ctename") in names or (one.get("subquery") and _streams_from(one["subquery"], names))
        for one in query["rtable"] or ()
    )


def _list_readers(clause: WithClause, query: WithQuery) -> list[WithQuery]:
    """Return the WITH queries through which the main statement reads `query`, the outermost first and itself last."""
    read = reversed(clause.list_read(clause.main_tree))
    return [one for one in read if one is query or query in clause.list_read(one.node["ctequery"], 0)]


def _list_writes(trees: Sequence[Node]) -> list[Node]:
    return [tree for tree in trees if tree["commandType"] != SELECT]


def _plan_part(
    statement: Statement, clause: WithClause, body: slice, read: Sequence[WithQuery], outer: WithQuery | None = None
) -> SubstatementPlan:
    sql = _prepend(clause.write({query.name for query in read if query is not outer}), statement, body)
    return SubstatementPlan(statement, sql, statement.sql[: body.start], statement.sql[body.stop :])


def _prepend(prefix: str, statement: Statement, body: slice) -> str:
    if prefix and next(token for token in statement.tokens if token.start >= body.start).keyword == "WITH":
        raise unsupported("a nested WITH around a write or a locking subquery", "Move its queries to the outer WITH.")
    return prefix + statement.sql[body]


def _has_effects(tree: Node, builtins: Builtins) -> bool:
    """Return True if a query has a call with effects as a column or in FROM."""
    nodes = walk([tree["targetList"], [entry.get("functions") for entry in tree["rtable"] or ()]])
    functions = filter(None, (builtins.functions.get(node.get("funcid", 0)) for node in nodes))
    return any(has_effects(one) or (one.is_volatile and one.may_use_tables) for one in functions)


def _has_own_effects(tree: Node, builtins: Builtins) -> bool:
    """Return True if a query calls a built-in function with effects."""
    return any(map(has_effects, list_functions(tree, builtins)))


def _has_source_effects(tree: Node, builtins: Builtins) -> bool:
    """Return True if the source of MERGE is a subquery that has effects."""
    if tree["commandType"] != MERGE:
        return False
    query = tree["rtable"][tree["jointree"]["fromlist"][0]["rtindex"] - 1].get("subquery")
    return query is not None and _has_effects(query, builtins)


def _find_source(tokens: Sequence[Token], span: slice) -> slice:
    """Return the text inside the parentheses that follow USING, in the span of a MERGE."""
    inner = [token for token in tokens if token.start >= span.start]
    start = next((at for at, token in enumerate(inner) if token.keyword == "USING"), 0) + 1
    if inner[start].keyword != "(":
        raise unsupported("a view whose functions have effects as the source of MERGE", "Read it in a subquery.")
    depths = accumulate((token.keyword == "(") - (token.keyword == ")") for token in inner[start:])
    return slice(inner[start].end, inner[start + list(depths).index(0)].start)


def _find_locking_subquery(tokens: Sequence[Token], span: slice) -> slice | None:
    """Return the text inside the parentheses that close first around a locking clause, in a span of the text."""
    inner = [token for token in tokens if span.start <= token.start < span.stop]
    opened, marked = list[int](), set[int]()
    for at, token in enumerate(inner):
        if token.keyword == "(":
            opened.append(token.end)
        elif token.keyword == ")" and (start := opened.pop()) in marked:
            return slice(start, token.start)
        elif opened and token.keyword == "FOR" and inner[at + 1].keyword in _STRENGTHS:
            marked.add(opened[-1])
    return None

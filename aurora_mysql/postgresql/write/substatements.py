"""Run the writes in WITH, and the subqueries that lock rows or call functions with effects, as statements of their own.

The first such part runs, and its rows become a parameter of the rest of the statement, which may have further parts.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from contextlib import nullcontext
from dataclasses import dataclass

from aurora_mysql.catalog.model import Table
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.lexer import Token, quote_name
from aurora_mysql.postgresql.messages import TEXT
from aurora_mysql.postgresql.mirror.builtins import Builtins, load_builtins
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.privileges import find_accesses
from aurora_mysql.postgresql.rows.results import decode_texts, open_batches, read_all
from aurora_mysql.postgresql.statement import Outcome, RowBatch, Session, Statement
from aurora_mysql.postgresql.translate.expressions import has_effects
from aurora_mysql.postgresql.tree import SELECT, walk
from aurora_mysql.postgresql.write.events import postpone_triggers
from aurora_mysql.postgresql.write.size_limit import SizeLimit
from aurora_mysql.postgresql.write.with_writes import track_changes

_WRITES = ("INSERT", "UPDATE", "DELETE")
_STRENGTHS = ("UPDATE", "SHARE", "NO", "KEY")
_INSERT_PERMISSION = 1


@dataclass(frozen=True)
class SubstatementPlan:
    """`before` and `after` are the text around the part `sql`, which begins with the WITH queries that precede it."""

    statement: Statement
    sql: str
    before: str
    after: str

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
        table = _find_reread_table(part, rest)
        async with postpone_triggers(session) as postponed:
            if table is not None and self._can_read_first(rest):
                return await self._read_first(session, part, rest, params, formats)
            with nullcontext() if table is None else track_changes(session, table):
                rows = await self._run_part(session, part, params)
                outcome = await session.execute(rest, [*params, json.dumps(rows)], formats)
                if postponed.work and not isinstance(outcome.rows, RowBatch | None):
                    outcome.rows = await read_all(session, outcome)
            return outcome

    async def _run_part(self, session: Session, part: Statement, params: Parameters) -> list[list[str | None]]:
        rows, limit = [], SizeLimit()
        async with open_batches(await session.execute(part, params, [TEXT] * len(part.fields or ()))) as batches:
            async for batch in batches:
                limit.add_text(len(batch.data))
                rows += decode_texts(batch)
        return rows

    def _can_read_first(self, rest: Statement) -> bool:
        assert self.statement.tree is not None
        assert rest.tree is not None
        writes = [one for one in self.statement.tree["cteList"] if one["ctequery"]["commandType"] != SELECT]
        return rest.tree["commandType"] == SELECT and len(writes) == 1 and not writes[0]["cterefcount"]

    async def _read_first(
        self, session: Session, part: Statement, rest: Statement, params: Parameters, formats: Sequence[int]
    ) -> Outcome:
        """Run the rest before the part, because it must not see the rows that the part writes."""
        outcome = await session.execute(rest, [*params, "[]"], formats)
        rows = await read_all(session, outcome)
        async with open_batches(await session.execute(part, params, [TEXT] * len(part.fields or ()))) as batches:
            async for _ in batches:
                pass
        return Outcome(outcome.tag, rows)


def _find_reread_table(part: Statement, rest: Statement) -> Table | None:
    """Return the table in which the rest would see rows that the part has written, as in PostgreSQL it doesn't."""
    assert part.tree is not None
    if part.tree["commandType"] == SELECT:
        return None
    written = part.tree["rtable"][part.tree["resultRelation"] - 1]["relid"]
    for relation, node in find_accesses(rest):
        if (
            relation.oid == written
            and node["requiredPerms"] != _INSERT_PERMISSION
            and isinstance(relation.source, Table)
        ):
            return relation.source
    return None


def plan_substatement(statement: Statement, builtins: Builtins) -> SubstatementPlan | None:
    """Return the plan for a statement that has such a part, or None."""
    tree = statement.tree
    assert tree is not None
    effects = _locate_effects(statement, builtins)
    has_locks = any(node.get("rowMarks") for node in walk(tree) if node is not tree)
    if not (tree["hasModifyingCTE"] or effects or has_locks):
        return None
    tokens, sql = statement.tokens, statement.sql
    if (found := _find_part(tokens, effects)) is None:
        return None
    start, end = tokens[found[0]].end, tokens[found[1]].start
    prefix, body = _find_prefix(sql, tokens, found[0]), sql[start:end]
    if prefix and tokens[found[0] + 1].keyword == "WITH":
        raise unsupported("a nested WITH around a write or a locking subquery", "Move its queries to the outer WITH.")
    return SubstatementPlan(statement, f"{prefix} {body}", sql[:start], sql[end:])


def _locate_effects(statement: Statement, builtins: Builtins) -> set[int]:
    """Return an offset in each WITH query that is read, and that has a call with effects as a column or in FROM."""
    assert statement.tree is not None
    offsets = set()
    for cte in statement.tree["cteList"] or ():
        query = cte["ctequery"]
        if cte["cterefcount"] and not cte["cterecursive"] and query["commandType"] == SELECT:
            for node in walk([query["targetList"], [entry.get("functions") for entry in query["rtable"] or ()]]):
                function = builtins.functions.get(node.get("funcid", 0))
                has_effect = function is not None and (
                    has_effects(function) or (function.is_volatile and function.may_use_tables)
                )
                if has_effect and 0 <= node["location"] < len(statement.sql.encode()):
                    offsets.add(len(statement.source[: node["location"]].decode()))
    return offsets


def _find_part(tokens: Sequence[Token], effects: Collection[int]) -> tuple[int, int] | None:
    """Return the positions of the parentheses that close first around a write, a locking clause or one of `effects`."""
    words, opened, marked = [token.keyword for token in tokens], list[int](), set[int]()
    for at, word in enumerate(words):
        if word == "(":
            opened.append(at)
        elif word == ")" and (start := opened.pop()) in marked:
            return start, at
        elif opened and tokens[at].start in effects:
            marked.add(opened[0])
        elif opened and word == "FOR" and words[at + 1] in _STRENGTHS:
            marked.add(opened[-1])
        elif (
            len(opened) == 1
            and word in _WRITES
            and words[at - 1] in "()"
            and words[opened[0] - 1] in ("AS", "MATERIALIZED")
        ):
            marked.add(opened[0])
    return None


def _find_prefix(sql: str, tokens: Sequence[Token], position: int) -> str:
    """Return the statement's WITH clause up to the last query that ends before `position`."""
    words, depth, is_query, end = [token.keyword for token in tokens], 0, False, 0
    for at, word in enumerate(words[:position] if words[0] == "WITH" else ()):
        if word == "(" and not depth:
            is_query = words[at - 1] in ("AS", "MATERIALIZED")
        depth += (word == "(") - (word == ")")
        if word == ")" and not depth and is_query:
            end = tokens[at].end
            if words[at + 1] != ",":
                break
    return sql[:end]

"""Runs a long statement on the event loop with the plan of its sample, which serves lists of any length.

The core reads the rows, items and branches, and passes them to the row executor or the row writer. DuckDB reads the
integers or strings of a query's IN lists as list parameters. For any other unit, it needs the whole statement's plan.
A short query is folded too if the lengths of its lists vary.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial

from aurora_mysql.core import _native
from aurora_mysql.core.types import LongStatement
from aurora_mysql.engine.ordering import MAX_BYTES
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.caches.cache_budget import CachedPlan
from aurora_mysql.sql.caches.text_cache import cut
from aurora_mysql.sql.context.plan import Plan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.bound_values import bind
from aurora_mysql.sql.parse.column_names import list_used_params
from aurora_mysql.sql.parse.fingerprint import list_param_tokens
from aurora_mysql.sql.parse.insert_rows import try_read_rows
from aurora_mysql.sql.parse.mode_rewrite import split_in_mode
from aurora_mysql.sql.parse.parser import SHORT_LIST
from aurora_mysql.sql.parse.portability.scan import find_form_warnings
from aurora_mysql.sql.parse.rewrites.list_parameters import may_have_lists
from aurora_mysql.sql.parse.samples import PackedParams, Repetition, Sample
from aurora_mysql.sql.parse.text_patterns import LONGEST_CHARS, same_values
from aurora_mysql.sql.parse.tokens.rewriter import TokenRewriter
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.parse.tokens.statement import (
    LIST_THRESHOLD,
    Statement,
    Units,
    encode_in_slices,
    join_with_hints,
    to_literal,
)
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.row_query import RowQuery
from aurora_mysql.sql.statements.dml.delete import DeletePlan
from aurora_mysql.sql.statements.dml.scanned_insert import ScannedInsert
from aurora_mysql.sql.statements.dml.update import UpdatePlan
from aurora_mysql.sql.statements.select.locking_query import LockingQuery
from aurora_mysql.sql.statements.select.select_plan import SelectPlan

_MAY_HAVE_RUNS = re.compile(r"\s*+(?:SELECT|WITH|UPDATE|DELETE|/\*|--|#)", re.IGNORECASE)
#: A short text with more literals takes many times longer to plan than its sample.
_MAX_UNFOLDED_LITERALS = 200
#: A long text with more literals usually has rows or lists, rather than a few long strings.
_MAX_LONG_LITERALS = 100
#: After this many folded executions, a plan for the exact lengths of a short query's lists is worth its cost.
MAX_FOLDED_USES = 8
_MAX_COUNTED_LENGTHS = 10_000
#: A short query is folded on the event loop, so longer ones are left alone.
_MAX_INLINE_CHARS = 65_536

ReadWhole = Callable[[], Awaitable[Statement]]


class ListLengths:
    """Decides which short queries to fold. It keeps only hashes, because a collision merely changes that decision.

    A sample can't enter the text cache. The first lengths seen for a query, and lengths that recur often, therefore
    get plans of their own.
    """

    def __init__(self) -> None:
        self._queries: set[int] = set()
        self._uses: dict[int, int] = {}

    def should_fold(self, statement: Statement) -> bool:
        """Count an execution of `statement`, and return True if its lists have lengths that are rare for it."""
        tokens = statement.tokens
        literals = statement.literals
        if statement.type != "SELECT" or may_have_lists(statement) or statement.length > _MAX_INLINE_CHARS:
            return False
        if not any([tokens[at - 1] == "(" and tokens[at - 2][:3].upper() == "IN" for at in literals]):
            return False
        if len(self._uses) >= _MAX_COUNTED_LENGTHS:
            self._queries.clear()
            self._uses.clear()
        query = hash(tuple([text for at, text in enumerate(tokens) if at not in literals and text != ","]))
        lengths = hash((query, *literals))
        uses = self._uses.get(lengths, 0) if query in self._queries else MAX_FOLDED_USES
        self._queries.add(query)
        self._uses[lengths] = uses + 1
        return uses < MAX_FOLDED_USES


def is_worth_folding(sql: str) -> bool:
    """Return True for a text that the text cache can't hold, or that may have long lists."""
    if len(sql) > LONGEST_CHARS:
        found = cut(sql)
        return found is None or len(found.literals) > _MAX_LONG_LITERALS or sum(map(len, found.key)) > LONGEST_CHARS
    found = cut(sql) if len(sql) > _MAX_UNFOLDED_LITERALS and _MAY_HAVE_RUNS.match(sql) else None
    return found is not None and len(found.literals) > _MAX_UNFOLDED_LITERALS


async def try_read_sample(ctx: SessionContext, sql: str, read_whole: ReadWhole, *, in_thread: bool) -> Statement | None:
    """Return the sample of a text whose rows, items or branches the core can read."""

    def read() -> Statement | None:
        if _MAY_HAVE_RUNS.match(sql, 0, LONGEST_CHARS):
            return _attach_units(_try_fold(ctx, sql, ctx.settings.sql_mode, None), read_whole)
        return try_read_rows(sql, ctx.settings.sql_mode, ctx.get_engine_version())

    return await asyncio.to_thread(read) if in_thread else read()


def try_fold_tokens(ctx: SessionContext, statement: Statement) -> tuple[Statement, LongStatement] | None:
    """Return the sample and the units of a tokenized statement, whose bound values count as literals."""
    tokens = list(statement.tokens)
    for at, (kind, value) in statement.literals.items():
        if kind == "s" and "\\" in tokens[at]:  # its meaning depends on the sql_mode that it was read with
            _, _, tokens[at] = to_literal(value)
    return _try_fold(ctx, join_with_hints(tokens), SqlMode(0), None)


async def try_bind_sample(
    ctx: SessionContext, sql: str, mode: SqlMode, values: Sequence[Value], read_whole: ReadWhole, *, in_thread: bool
) -> Statement | None:
    """Return the sample of a prepared statement with these values."""
    fold = partial(_try_fold, ctx, sql, mode, tuple(values))
    return _attach_units(await asyncio.to_thread(fold) if in_thread else fold(), read_whole)


def _attach_units(found: tuple[Statement, LongStatement] | None, read_whole: ReadWhole) -> Statement | None:
    return None if found is None else replace(found[0], units=Units(found[1], read_whole))


def _try_fold(
    ctx: SessionContext, sql: str, mode: SqlMode, values: tuple[Value, ...] | None
) -> tuple[Statement, LongStatement] | None:
    max_byte = MAX_BYTES.get(ctx.settings.character_set_connection)
    if max_byte is None or (SqlMode.NO_BACKSLASH_ESCAPES in mode and "\\" in sql):
        return None
    # Only in UTF-8 do the surrogates of a binary string, with the characters between them, give the client's bytes.
    is_utf8 = str(ctx.variables.get("character_set_client", "utf8")).startswith("utf8")
    try:
        text = encode_in_slices(sql, "surrogateescape" if is_utf8 else "strict")
    except UnicodeEncodeError:
        return None
    if (fields := _native.fold_long_statement(text, values, max_byte)) is None:
        return None
    folded = LongStatement(*fields)
    try:
        sample, *others = split_in_mode(folded.sample, mode, ctx.get_engine_version())
    except MySQLError:
        return None  # the whole statement gives the right message
    if others or sample.param_count != len(folded.bound) or may_warn_for_units(sample):
        return None
    sample = bind(sample, folded.bound) if folded.bound else sample
    counts = (0, 0, 0) if folded.rows is None else folded.rows[1]
    sample.sample = Sample(*counts, tuple(map(Repetition.from_starts, folded.runs)))
    return sample, folded


def may_warn_for_units(sample: Statement) -> bool:
    """Return True if a warning about the syntax may belong to a unit, and so depend on their number."""
    return not all("VALUES function" in message for _, message in find_form_warnings(sample))


def try_apply_plan(
    cached: CachedPlan, params: Sequence[Value], folded: LongStatement
) -> tuple[CachedPlan, Sequence[Value]] | None:
    """Return the plan and the parameters for all units, if the plan for the sample's `params` serves them."""
    plan = cached.plan
    if not _has_same_literals(cached, params, folded):
        return None
    if folded.rows is not None:
        insert = ScannedInsert.try_create(plan, folded.rows[0], cached.pinned_params)
        return None if insert is None else (replace(cached, plan=insert), params)
    pinned = cached.pinned_params.union(list_used_params(cached.headings, plan.columns or ()))
    if not _reads_packed_units(plan) or pinned & folded.varying or cached.sized_params & folded.varying_in_size:
        return None
    packed = PackedParams(params, folded.list_work)
    for starts, data in zip(folded.runs, folded.packed, strict=True):
        # The binder pins an expression that it has found equal to another, which holds only for the sample.
        if pinned.issuperset(range(starts[0], starts[-1])):
            return None
        packed[starts[0]] = data
    return cached, packed


def try_bind_lists(
    statement: Statement, sample: Statement, folded: LongStatement, cached: CachedPlan, params: Sequence[Value]
) -> Statement | None:
    """Return `statement` with a list parameter for each IN list that may be one according to the sample's plan.

    `statement` is the whole statement, or else the sample, all of whose runs must then be such lists.
    """
    plan = cached.plan
    # The number of values may decide what is locked.
    is_plain = isinstance(plan, RowQuery) or (isinstance(plan, SelectPlan) and not plan.latest)
    if not is_plain or may_have_lists(statement) or not _has_same_literals(cached, params, folded):
        return None
    if list_used_params(cached.headings, plan.columns or ()):
        return None  # with list parameters, each value of a literal in a column's name would get a plan
    lists = dict(_read_lists(sample, folded, cached.listable_params - cached.pinned_params))
    if not lists or (statement is sample and len(lists) < len(folded.runs)):
        return None
    rewriter = TokenRewriter(statement.tokens, statement.literals)
    # No unit contains IN, so both statements have the same of these keywords.
    for in_sample, keyword in zip(_find_in_keywords(sample), _find_in_keywords(statement), strict=True):
        if in_sample in lists:
            rewriter.replace(keyword + 2, statement.tokens.index(")", keyword), [lists[in_sample]])
    tokens, literals = rewriter.finish()
    return replace(statement, tokens=tokens, literals=literals, sample=Sample())


def _read_lists(
    sample: Statement, folded: LongStatement, listable: frozenset[int]
) -> Iterator[tuple[int, tuple[str, Value]]]:
    """Yield the position of IN and the list parameter for each `listable` run of only integers or only strings."""
    positions = list_param_tokens(sample)
    for starts, data in zip(folded.runs, folded.packed, strict=True):
        # The sample has two items of a list's only form.
        if starts != list(range(starts[0], starts[0] + 3)) or starts[1] not in listable:
            continue
        first = positions[starts[0]]
        kind, _ = sample.literals.get(first, ("", None))
        if kind in ("i", "s") and sample.tokens[first - 1 : first + 4 : 2] == ["(", ",", ")"]:
            units = _native.unpack_units(data)
            if not any(units[::2]):
                values = tuple(units[1::2])
                suffix = SHORT_LIST if len(values) < LIST_THRESHOLD else ""
                yield first - 2, (f"*{kind}{suffix}", values)


def _find_in_keywords(statement: Statement) -> list[int]:
    return [at for at, token in enumerate(statement.tokens) if token[:3].upper() == "IN"]


def _has_same_literals(cached: CachedPlan, params: Sequence[Value], folded: LongStatement) -> bool:
    """Return True if the plan's parameters are the literals that the core has found in the sample."""
    return not cached.numeric_placeholders and cached.follows_text and same_values(params, folded.literals)


def _reads_packed_units(plan: Plan) -> bool:
    """Return True if only a row program reads the plan's literals, and the plan raises StalePlanError otherwise."""
    if not isinstance(plan, RowQuery | LockingQuery | UpdatePlan | DeletePlan) or not plan.cacheable:
        return False
    writes = plan.targets if isinstance(plan, UpdatePlan | DeletePlan) else ()
    return plan.program is not None and not any(call.needs_python for write in writes for call in write.calls)

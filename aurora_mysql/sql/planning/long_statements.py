"""Runs a long statement on the event loop with the plan of its sample, which serves lists of any length.

The core reads the rows, items and branches, and passes them to the row executor or the row writer. DuckDB can't read
them in that form, so the whole statement is planned if the row executor gives up.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable, Sequence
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
from aurora_mysql.sql.parse.insert_rows import try_read_rows
from aurora_mysql.sql.parse.mode_rewrite import split_in_mode
from aurora_mysql.sql.parse.portability.scan import find_form_warnings
from aurora_mysql.sql.parse.samples import PackedParams, Repetition, Sample
from aurora_mysql.sql.parse.text_patterns import LONGEST_CHARS, same_values
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.parse.tokens.statement import Statement, Units, encode_in_slices
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.row_query import RowQuery
from aurora_mysql.sql.statements.dml.delete import DeletePlan
from aurora_mysql.sql.statements.dml.scanned_insert import ScannedInsert
from aurora_mysql.sql.statements.dml.update import UpdatePlan
from aurora_mysql.sql.statements.select.locking_query import LockingQuery

_MAY_HAVE_RUNS = re.compile(r"\s*+(?:SELECT|WITH|UPDATE|DELETE|/\*|--|#)", re.IGNORECASE)
#: A short text with more literals takes many times longer to plan than its sample.
_MAX_UNFOLDED_LITERALS = 200
#: A long text with more literals usually has rows or lists, rather than a few long strings.
_MAX_LONG_LITERALS = 100

ReadWhole = Callable[[], Awaitable[Statement]]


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
            return _try_fold(ctx, sql, ctx.settings.sql_mode, None, read_whole)
        return try_read_rows(sql, ctx.settings.sql_mode, ctx.get_engine_version())

    return await asyncio.to_thread(read) if in_thread else read()


async def try_bind_sample(
    ctx: SessionContext, sql: str, mode: SqlMode, values: Sequence[Value], read_whole: ReadWhole, *, in_thread: bool
) -> Statement | None:
    """Return the sample of a prepared statement with these values."""
    fold = partial(_try_fold, ctx, sql, mode, tuple(values), read_whole)
    return await asyncio.to_thread(fold) if in_thread else fold()


def _try_fold(
    ctx: SessionContext, sql: str, mode: SqlMode, values: tuple[Value, ...] | None, read_whole: ReadWhole
) -> Statement | None:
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
    sample.units = Units(folded, read_whole)
    return sample


def may_warn_for_units(sample: Statement) -> bool:
    """Return True if a warning about the syntax may belong to a unit, and so depend on their number."""
    return not all("VALUES function" in message for _, message in find_form_warnings(sample))


def try_apply_plan(
    cached: CachedPlan, params: Sequence[Value], folded: LongStatement
) -> tuple[CachedPlan, Sequence[Value]] | None:
    """Return the plan and the parameters for all units, if the plan for the sample's `params` serves them."""
    plan = cached.plan
    if cached.numeric_placeholders or not (cached.follows_text and same_values(params, folded.literals)):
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


def _reads_packed_units(plan: Plan) -> bool:
    """Return True if only a row program reads the plan's literals, and the plan raises StalePlanError otherwise."""
    if not isinstance(plan, RowQuery | LockingQuery | UpdatePlan | DeletePlan) or not plan.cacheable:
        return False
    writes = plan.targets if isinstance(plan, UpdatePlan | DeletePlan) else ()
    return plan.program is not None and not any(call.needs_python for write in writes for call in write.calls)

"""Runs a long UPDATE or DELETE on the event loop with the plan of its sample, which serves lists of any length.

The core reads the items and branches, and passes them to the row program. DuckDB can't read them in that form, so the
whole statement is planned if the row program gives up.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import partial

from aurora_mysql.core import _native
from aurora_mysql.core.types import FoldedRuns
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.executor.caches.cache_budget import CachedPlan
from aurora_mysql.sql.parse.bound_values import bind
from aurora_mysql.sql.parse.insert_rows import try_read_rows
from aurora_mysql.sql.parse.mode_rewrite import split_in_mode
from aurora_mysql.sql.parse.portability.scan import find_form_warnings
from aurora_mysql.sql.parse.samples import PackedParams, Repetition, Sample
from aurora_mysql.sql.parse.text_patterns import same_values
from aurora_mysql.sql.parse.tokens.statement import Statement, Units, has_invalid_bytes
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.dml.delete import DeletePlan
from aurora_mysql.sql.statements.dml.update import UpdatePlan

#: Folding holds the GIL, for some milliseconds at this size.
_MAX_CHARS = 1 << 20
_WRITE = re.compile(r"\s*+(?:(?>/\*.*?\*/)\s*+)*+(?:UPDATE|DELETE)\b", re.IGNORECASE | re.DOTALL)
_PLAIN_TYPES = frozenset((int, str, float, Decimal, type(None)))


async def try_read_sample(sql: str, settings: SessionSettings, *, in_thread: bool) -> Statement | None:
    """Return the sample of a write whose rows, items or branches the core can read."""

    def read() -> Statement | None:
        mode = settings.sql_mode
        return try_read_rows(sql, mode) or _try_fold(sql, None, settings, lambda: split_in_mode(sql, mode)[0])

    return await asyncio.to_thread(read) if in_thread else read()


def try_bind_sample(statement: Statement, values: Sequence[Value], settings: SessionSettings) -> Statement | None:
    """Return the sample of a prepared UPDATE or DELETE with these values."""
    if statement.type not in ("UPDATE", "DELETE") or not _PLAIN_TYPES.issuperset(map(type, values)):
        return None
    texts = [value for value in values if isinstance(value, str)]
    if sum(map(len, texts)) > _MAX_CHARS or has_invalid_bytes("".join(texts)):
        return None
    return _try_fold(statement.text, tuple(values), settings, partial(bind, statement, values))


def _try_fold(
    sql: str, values: tuple[Value, ...] | None, settings: SessionSettings, read_whole: Callable[[], Statement]
) -> Statement | None:
    if len(sql) > _MAX_CHARS or not _WRITE.match(sql) or has_invalid_bytes(sql):
        return None
    if settings.character_set_connection != "utf8mb4" or ("\\" in sql and not settings.backslash_escapes):
        return None
    if (fields := _native.fold_runs(sql, values)) is None:
        return None
    folded = FoldedRuns(*fields)
    try:
        sample, *others = split_in_mode(folded.sample, settings.sql_mode)
    except MySQLError:
        return None  # the whole statement gives the right message
    if others or sample.hints or sample.param_count != len(folded.bound) or find_form_warnings(sample):
        return None
    sample = bind(sample, folded.bound) if folded.bound else sample
    sample.sample = Sample(repetitions=tuple(map(Repetition.from_starts, folded.runs)))
    sample.units = Units(folded, read_whole)
    return sample


def try_pack_params(cached: CachedPlan, params: Sequence[Value], folded: FoldedRuns) -> PackedParams | None:
    """Return the parameters of all units, if the plan for the sample's `params` serves them."""
    plan, pinned = cached.plan, cached.pinned_params
    if not isinstance(plan, UpdatePlan | DeletePlan) or plan.program is None or plan.program.needs_python:
        return None
    if any(call.needs_python for target in plan.targets for call in target.calls):
        return None
    if not (plan.cacheable and cached.follows_text and same_values(params, folded.literals)):
        return None
    if cached.numeric_placeholders or pinned & folded.varying or cached.sized_params & folded.varying_in_size:
        return None
    packed = PackedParams(params)
    for starts, data in zip(folded.runs, folded.packed, strict=True):
        # The binder pins an expression that it has found equal to another, which holds only for the sample.
        if pinned.issuperset(range(starts[0], starts[-1])):
            return None
        packed[starts[0]] = data
    return packed

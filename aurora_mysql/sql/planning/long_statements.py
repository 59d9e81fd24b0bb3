"""Runs a long statement on the event loop with the plan of its sample, which serves lists of any length.

The core reads the rows, items and branches, and both executors or the row writer take them as data. A statement has
up to three attempts: the sample of its text, the sample of its tokens, and the whole statement. The second folds only
the long runs, or the plain IN lists of a short query in which their lengths vary.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Literal

from aurora_mysql.core import _native
from aurora_mysql.core.types import LongStatement
from aurora_mysql.engine.ordering import MAX_BYTES
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.caches.cache_budget import CachedPlan
from aurora_mysql.sql.caches.text_cache import cut
from aurora_mysql.sql.context.plan import Plan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse import samples
from aurora_mysql.sql.parse.bound_values import BoundText, bind, try_bind_as_numbers
from aurora_mysql.sql.parse.column_names import list_used_params, literal_texts
from aurora_mysql.sql.parse.fingerprint import list_param_tokens
from aurora_mysql.sql.parse.insert_rows import CONSTANT_KINDS, spell_operators, try_read_rows
from aurora_mysql.sql.parse.mode_rewrite import normalize_names, split_in_mode
from aurora_mysql.sql.parse.portability.scan import find_form_warnings
from aurora_mysql.sql.parse.samples import PackedParams, Repetition, Sample
from aurora_mysql.sql.parse.text_patterns import LONGEST_CHARS
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.parse.tokens.statement import (
    PARAMETERIZED_STATEMENTS,
    BoundBytes,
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

_Selection = Literal["all", "long", "plain_lists"]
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
        if statement.type != "SELECT" or may_have_long_runs(statement) or statement.length > _MAX_INLINE_CHARS:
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


def may_have_long_runs(statement: Statement) -> bool:
    return len(statement.tokens) >= 2 * samples.LONG_UNITS and statement.type in PARAMETERIZED_STATEMENTS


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
            return _try_fold_text(ctx, sql, ctx.settings.sql_mode, None, read_whole)
        return try_read_rows(sql, ctx.settings.sql_mode, ctx.get_engine_version())

    return await asyncio.to_thread(read) if in_thread else read()


def try_fold_tokens(ctx: SessionContext, statement: Statement) -> tuple[Statement, LongStatement] | None:
    """Return the sample and the units of a tokenized statement. The sample keeps the text, which names the columns."""
    tokens = spell_operators(statement.tokens)
    for at, (kind, value) in statement.literals.items():
        if kind not in CONSTANT_KINDS:
            return None
        # A backslash depends on the sql_mode that it was read with, and the core reads no leading zeros.
        if (kind == "s" and "\\" in tokens[at]) or (kind == "i" and tokens[at][0] == "0"):
            _, _, tokens[at] = to_literal(value)
    bound = []  # The binder tells a bound value from a literal, so the sample must have placeholders too.
    for at in sorted(statement.bound_positions):
        if at in statement.literals or isinstance(tokens[at], BoundBytes):
            bound.append(statement.literals[at][1] if at in statement.literals else bytes.fromhex(tokens[at][2:-1]))
            tokens[at] = "?"
    text = encode_in_slices(join_with_hints(tokens), "surrogatepass")
    selection: _Selection = "long" if may_have_long_runs(statement) else "plain_lists"
    if (found := _try_fold(ctx, text, SqlMode.PIPES_AS_CONCAT, tuple(bound) or None, 0xFF, selection)) is None:
        return None
    sample, folded = found
    kept = {name: getattr(sample, name) for name in ("tokens", "literals", "bound_positions", "sample")}
    return replace(statement, **kept), folded


async def try_bind_sample(
    ctx: SessionContext, sql: str, mode: SqlMode, values: Sequence[Value], read_whole: ReadWhole, *, in_thread: bool
) -> Statement | None:
    """Return the sample of a prepared statement with these values."""
    fold = partial(_try_fold_text, ctx, normalize_names(sql, mode), mode, tuple(values), read_whole)
    return await asyncio.to_thread(fold) if in_thread else fold()


def _try_fold_text(
    ctx: SessionContext, sql: str, mode: SqlMode, values: Row | None, read_whole: ReadWhole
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
    found = _try_fold(ctx, text, mode, values, max_byte, "all")
    if found is None or may_warn_for_units(found[0]):
        return None
    return replace(found[0], units=Units(found[1], read_whole))


def _try_fold(
    ctx: SessionContext, text: bytes, mode: SqlMode, values: Row | None, max_byte: int, selection: _Selection
) -> tuple[Statement, LongStatement] | None:
    if (fields := _native.fold_long_statement(text, values, max_byte, samples.LONG_UNITS, selection)) is None:
        return None
    folded = LongStatement(*fields)
    try:
        sample, *others = split_in_mode(folded.sample, mode, ctx.get_engine_version())
    except MySQLError:
        return None  # the whole statement gives the right message
    if others or sample.param_count != len(folded.bound):
        return None
    sample = bind(sample, folded.bound) if folded.bound else sample
    counts = (0, 0, 0) if folded.rows is None else folded.rows[1]
    sample.sample = Sample(*counts, tuple(map(Repetition.from_run, folded.runs)))
    return sample, folded


def may_warn_for_units(sample: Statement) -> bool:
    """Return True if a warning about the syntax may belong to a unit, and so depend on their number."""
    return not all("VALUES function" in message for _, message in find_form_warnings(sample))


def try_convert_placeholders(sample: Statement, numbers: frozenset[int]) -> Statement | None:
    """Return the sample with numbers for the strings at these placeholders, or None if it must be unfolded for that."""
    repetitions = _list_repetitions(sample)
    if not repetitions or not all(one.is_long for one in repetitions):
        return None  # The whole statement is cheap, and its placeholders have the client's numbers.
    positions = list_param_tokens(sample)
    tokens = (sample.tokens[positions[at]] for one in repetitions for at in one.literals)
    if any(isinstance(token, BoundText) and token.number in numbers for token in tokens):
        return None
    return try_bind_as_numbers(sample, numbers) or sample


def _list_repetitions(sample: Statement) -> tuple[Repetition, ...]:
    assert sample.sample is not None
    return sample.sample.repetitions


def try_apply_plan(
    cached: CachedPlan,
    params: Sequence[Value],
    sample: Statement,
    folded: LongStatement,
    on_refusal: Callable[[], None],
) -> tuple[CachedPlan, Sequence[Value]] | None:
    """Return the plan and the parameters for all units, if the plan for the sample's `params` serves them."""
    plan = cached.plan
    if folded.rows is not None:
        insert = ScannedInsert.try_create(plan, folded.rows[0], cached.pinned_params)
        return None if insert is None else (replace(cached, plan=insert), params)
    repetitions = _list_repetitions(sample)
    pinned = cached.pinned_params.union(list_used_params(cached.headings, ()))
    if pinned & folded.varying or cached.sized_params & folded.varying_in_size:
        return None
    # The binder pins an expression that it has found equal to another, which holds only for the sample.
    if any(pinned.issuperset(one.literals) for one in repetitions):
        return None
    is_read = all(not cached.looped_params.isdisjoint(one.literals) for one in repetitions)
    suits_duckdb = is_read and all(one.is_long for one in repetitions)
    is_plain_query = isinstance(plan, SelectPlan) and not (plan.latest or plan.select.calls)
    if not (suits_duckdb or _starts_with_program(plan) or (is_read and is_plain_query)):
        return None
    units = {one.start: data for one, data in zip(repetitions, folded.packed, strict=True)}
    texts = literal_texts(sample) if cached.headings else ()
    packed = PackedParams(units, folded.list_work, texts, suits_duckdb, on_refusal)
    packed += params
    # The length of a result column is that of its widest unit.
    for index in folded.varying.intersection(list_used_params({}, plan.columns or ())):
        values = next(one for one in repetitions if index in one.literals).list_values(index, packed)
        packed[index] = max(values, key=lambda value: (len(str(value)), str(value)))
    return replace(cached, follows_text=False, numeric_placeholders=frozenset()), packed


def _starts_with_program(plan: Plan) -> bool:
    """Return True if a row program reads all literals, and the plan may still refuse when that program gives up."""
    if not isinstance(plan, RowQuery | LockingQuery | UpdatePlan | DeletePlan) or not plan.cacheable:
        return False
    writes = plan.targets if isinstance(plan, UpdatePlan | DeletePlan) else ()
    return plan.program is not None and not any(call.needs_python for write in writes for call in write.calls)

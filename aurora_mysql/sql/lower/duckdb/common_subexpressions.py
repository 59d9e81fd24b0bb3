"""Evaluate a long argument once, even if the SQL of a function repeats it.

Many MySQL functions translate to DuckDB SQL that repeats an argument, so the SQL would double with each level of
``REPLACE(REPLACE(...))``. A function's rule therefore receives a short placeholder for each long argument. A
placeholder used once is replaced by the argument. Otherwise ``f(x, x)`` becomes ``list_transform([x], lambda shared_:
f(shared_, shared_))[1]``, which costs about 50 ns per row.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from aurora_mysql.sql.lower.duckdb.duckdb_forms import is_long
from aurora_mysql.sql.lower.duckdb.expression import BranchText, TypedSql
from aurora_mysql.sql.lower.duckdb.facts import SUBEXPRESSION_MARK, SqlFacts, may_warn
from aurora_mysql.util.recursion_limit import stack_overrun_error

_PLACEHOLDER = re.compile(f"{SUBEXPRESSION_MARK}\\d+{SUBEXPRESSION_MARK}")
#: Up to this many characters may be repeated: DuckDB eliminates the duplicates and can optimize across them.
_MAX_REPEATED = 2000
#: The limit on nested lambdas. DuckDB's planning time is at least quadratic in their depth.
_MAX_LEVELS = 100


def needs_placeholder(e: TypedSql) -> bool:
    """Return True for an operand that the rule of a function must not repeat."""
    return (e.facts.is_random or is_long(e.sql)) and not e.is_literal


class Subexpressions:
    """The long subexpressions of one statement."""

    def __init__(self) -> None:
        #: The SQL for each placeholder, and the reverse.
        self._sqls: dict[str, str] = {}
        self._placeholders: dict[tuple[str, TypedSql | None], str] = {}
        #: The facts about the operand behind each placeholder.
        self._facts: dict[str, SqlFacts] = {}
        #: The lambda depth of each SQL string that has lambdas.
        self._levels: dict[str, int] = {}

    def abbreviate(self, e: TypedSql) -> TypedSql:
        """Return `e` with placeholders for its SQL and its texts, where those are long or random."""

        def shorten(sql: str) -> str:
            if not sql or not (e.facts.is_random or is_long(sql)):
                return sql
            placeholder = f"{SUBEXPRESSION_MARK}{len(self._sqls)}{SUBEXPRESSION_MARK}"
            # Two calls of UUID() have the same text, but not the same value.
            placeholder = self._placeholders.setdefault((sql, e if e.facts.is_random else None), placeholder)
            self._sqls[placeholder], self._facts[placeholder] = sql, e.facts
            return placeholder

        return _rewrite(e, shorten) if e.branch_text or needs_placeholder(e) else e

    def expand(self, e: TypedSql, *, allows_lambda: bool) -> TypedSql:
        """Replace the placeholders in `e`. Raises 1436 if the expression is nested too deeply."""
        if e.branch_text is None and SUBEXPRESSION_MARK not in e.sql + e.narrow_sql + e.fitted_sql:
            return e
        e = _rewrite(e, share := partial(self._share, allows_lambda=allows_lambda))
        e.narrow_sql, e.fitted_sql = share(e.narrow_sql), share(e.fitted_sql)
        return e

    def _share(self, sql: str, *, allows_lambda: bool) -> str:
        if not (uses := Counter(_PLACEHOLDER.findall(sql))):
            return sql
        shared = [one for one, count in uses.items() if count > 1 and self._should_share(one, count)]
        level = max(self._levels.get(self._sqls[one], 0) for one in uses) + bool(shared)
        if level > _MAX_LEVELS:
            raise stack_overrun_error()
        if shared:  # DuckDB doesn't allow a subquery in a lambda.
            shared += [one for one in uses if self._facts[one].has_subquery and one not in shared]
        sql = self._write(sql, shared if allows_lambda else [])
        if level:
            self._levels[sql] = level
        return sql

    def _write(self, sql: str, shared: list[str]) -> str:
        """Pass the `shared` values to a lambda, and write the others in place of their placeholders."""
        if len(shared) == 1:  # without a struct DuckDB plans deep expressions in half the time
            names, value = {shared[0]: "shared_"}, self._sqls[shared[0]]
        else:
            names = {one: f"shared_['v{index}']" for index, one in enumerate(shared)}
            parts = (f"v{index}: {self._sqls[one]}" for index, one in enumerate(shared))
            value = f"{{{', '.join(parts)}}}"
        body = _PLACEHOLDER.sub(lambda mark: names.get(mark[0]) or self._sqls[mark[0]], sql)
        return f"list_transform([{value}], lambda shared_: {body})[1]" if shared else body

    def _should_share(self, placeholder: str, count: int) -> bool:
        """Return True if a value used `count` times should be computed once: it is long or random, or may warn."""
        sql = self._sqls[placeholder]
        return (count - 1) * len(sql) > _MAX_REPEATED or self._facts[placeholder].is_random or may_warn(sql)


def _rewrite(e: TypedSql, change: Callable[[str], str]) -> TypedSql:
    result = replace(e, sql=change(e.sql))
    if e.branch_text is not None:
        result.branch_text = BranchText(change(e.branch_text.shown), change(e.branch_text.stored))
    return result

"""Evaluate a long argument once, even if the translation of a function repeats it.

Many MySQL functions translate to DuckDB SQL that repeats an argument, so the SQL would double with each level of
``REPLACE(REPLACE(...))``. A function's translator therefore receives a short placeholder for each long argument. A
placeholder used once is replaced by the argument. Otherwise ``f(x, x)`` becomes ``list_transform([x], lambda shared_:
f(shared_, shared_))[1]``, which costs about 50 ns per row.
"""

from __future__ import annotations

import re
from collections import Counter
from dataclasses import replace

from aurora_mysql.sql.lower.duckdb.duckdb_forms import SUBEXPRESSION_MARK, is_random
from aurora_mysql.sql.lower.duckdb.expression import WARN, TypedSql, is_long
from aurora_mysql.util.recursion_limit import stack_overrun_error

_PLACEHOLDER = re.compile(f"{SUBEXPRESSION_MARK}(\\d+){SUBEXPRESSION_MARK}")
#: Up to this many characters may be repeated: DuckDB eliminates the duplicates and can optimize across them.
_MAX_REPEATED = 2000
#: The limit on nested lambdas. DuckDB's planning time is at least quadratic in their depth.
_MAX_LEVELS = 100
#: DuckDB doesn't allow subqueries in a lambda.
_SUBQUERY = "SELECT "


class Subexpressions:
    """The long subexpressions of one statement. `accepts_placeholder` is set while the caller can take one."""

    __slots__ = ("_level", "_levels", "_numbers", "_sqls", "accepts_placeholder")

    def __init__(self) -> None:
        self._sqls: list[str] = []
        #: The lambda depth of each SQL string that has lambdas, and of the one being written.
        self._levels: dict[str, int] = {}
        self._level = 0
        self._numbers: dict[str, int] = {}
        self.accepts_placeholder = False

    def finish(self, e: TypedSql, *, marked: bool) -> TypedSql:
        """Expand the placeholders in `e`. With `marked`, return a placeholder for the result if it is long.

        Raises:
            MySQLError: 1436 if the expression is nested too deeply.
        """
        if (text := e.branch_text) is not None:
            shown, stored = (self.finish(TypedSql(sql, e.type), marked=marked).sql for sql in (text.shown, text.stored))
            e = self.finish(replace(e), marked=marked)
            e.branch_text = replace(text, shown=shown, stored=stored)
            return e
        self._level = self._levels.get(e.sql, 0)
        if SUBEXPRESSION_MARK in e.sql or SUBEXPRESSION_MARK in e.narrow_sql or SUBEXPRESSION_MARK in e.fitted_sql:
            e = replace(
                e, sql=self._share(e.sql), narrow_sql=self._share(e.narrow_sql), fitted_sql=self._share(e.fitted_sql)
            )
            if self._level:
                self._levels[e.sql] = self._level
        if marked and is_long(e.sql) and not e.is_literal:
            # Two calls of UUID() have the same text, but not the same value.
            number = len(self._sqls) if is_random(e.sql) else self._numbers.setdefault(e.sql, len(self._sqls))
            if number == len(self._sqls):
                self._sqls.append(e.sql)
            return replace(e, sql=f"{SUBEXPRESSION_MARK}{number}{SUBEXPRESSION_MARK}")
        return e

    def expand(self, sql: str) -> str:
        return _PLACEHOLDER.sub(self._sql_of, sql) if SUBEXPRESSION_MARK in sql else sql

    def _sql_of(self, mark: re.Match[str]) -> str:
        return self._sqls[int(mark[1])]

    def _share(self, sql: str) -> str:
        uses = Counter(_PLACEHOLDER.findall(sql))
        shared = [number for number, count in uses.items() if count > 1 and self._should_share(number, count)]
        subqueries = [number for number in uses if "lambda " in sql and _SUBQUERY in self._sqls[int(number)]]
        levels = [self._levels.get(self._sqls[int(number)], 0) + bool(shared) for number in uses]
        self._level = max(self._level, *levels, 0)
        if self._level > _MAX_LEVELS:
            raise stack_overrun_error()
        if _SUBQUERY in sql or not (shared or subqueries):
            return self.expand(sql)
        shared += [n for n in uses if n not in shared and _SUBQUERY in self._sqls[int(n)]]
        if len(shared) == 1:  # without a struct DuckDB plans deep expressions in half the time
            names, value = {shared[0]: "shared_"}, self._sqls[int(shared[0])]
        else:
            names = {number: f"shared_.v{index}" for index, number in enumerate(shared)}
            parts = (f"v{index}: {self._sqls[int(number)]}" for index, number in enumerate(shared))
            value = f"{{{', '.join(parts)}}}"
        body = _PLACEHOLDER.sub(lambda mark: names.get(mark[1]) or self._sql_of(mark), sql)
        return f"list_transform([{value}], lambda shared_: {body})[1]"

    def _should_share(self, number: str, count: int) -> bool:
        """Return True if a value used `count` times should be computed once: it is long or random, or may warn."""
        text = self._sqls[int(number)]
        return (count - 1) * len(text) > _MAX_REPEATED or WARN in text or is_random(text)

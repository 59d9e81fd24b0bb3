"""Texts seen before: from a statement's text to its cached plan without tokenising it.

The native core cuts the literals out; what is left, verbatim, is the key. An entry is made only after the full
tokeniser has looked at the same text and lifted exactly the same literals, and only if no quote or comment is left in
the key, so another text with this key can't be read in another way.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable, Sequence
from dataclasses import dataclass, field
from typing import Any

from aurora_mysql.sql.context.statement_record import ROW_STORE, FastPathFacts, StatementShape, uses_tables
from aurora_mysql.sql.execution.cache_budget import ENTRY_BYTES, CacheBudget, CachedPlan, GenerationalCache
from aurora_mysql.sql.result import ResultColumn, Value
from aurora_mysql.sql.syntax.lexer import unescape
from aurora_mysql.sql.syntax.portability.window import FormWarning
from aurora_mysql.sql.syntax.statement import (
    PARAMETERIZED_STATEMENTS,
    Statement,
)
from aurora_mysql.sql.syntax.text_patterns import LONGEST_CHARS, Cut, cut_as_written


@dataclass(frozen=True)
class KnownStatement:
    """What serves every text with the same key: a plan, or the `statement` of a verb without one; and its counter.
    `nulls`: where the plan's parameters have a NULL, which is no literal of the text. `columns`: those of the result,
    if the plan's headings depend on literals but the statement's don't. `warnings` are about the text's syntax."""

    found: CachedPlan | None
    verb: str
    counter: str
    statement: Statement | None = None
    nulls: tuple[int, ...] = ()
    columns: list[ResultColumn] | None = None
    warnings: tuple[FormWarning, ...] = field(default=(), kw_only=True)
    shape: StatementShape = field(kw_only=True)

    @property
    def facts(self) -> FastPathFacts:
        """The fields that the records of all executions outside the general path have in common."""
        needs = () if self.found is None else self.found.needs
        privileges = frozenset(privilege for required in needs for privilege in required.privileges)
        return FastPathFacts(self.shape, ROW_STORE if uses_tables(privileges) else "", privileges)

    def params(self, literals: Sequence[Value]) -> Sequence[Value]:
        """The plan's parameters, given the literals of a text."""
        if not self.nulls:
            return literals
        values = list(literals)
        for at in self.nulls:
            values.insert(at, None)
        return values


def cut(sql: str) -> Cut | None:
    """A text's key and its literals; None when it is long (the text would be kept in the cache) or has bytes that
    are no text. Backslashes are taken for escapes."""
    if len(sql) > LONGEST_CHARS:
        return None
    found = cut_as_written(sql)
    if found is None or "\\" not in sql:
        return found
    return found[0], [unescape(v) if v.__class__ is str and "\\" in v else v for v in found[1]]


def nulls_of(lifted: Sequence[Value]) -> tuple[int, ...]:
    """Where a plan's parameters have a NULL."""
    return tuple(at for at, value in enumerate(lifted) if value is None)


class KnownStatements:
    """By their texts' keys, or by a prepared text and the kinds of its values. `environment` is all a plan depends on
    beside that, as in the plan cache's key."""

    def __init__(self, memory: CacheBudget) -> None:
        self._plans: GenerationalCache[tuple[Hashable, Hashable], KnownStatement] = GenerationalCache(
            memory, _weigh, _text
        )
        self.hits = 0

    def get(self, key: Hashable, environment: Hashable) -> KnownStatement | None:
        known = self._plans.get((key, environment))
        if known is not None:
            self.hits += 1
        return known

    def learn(self, key: Hashable, environment: Hashable, statement: KnownStatement) -> None:
        self._plans.put((key, environment), statement)


def _text(key: tuple[Any, Hashable], known: KnownStatement) -> str:
    # SHOW and the like may name no table, and tell of all.
    return (
        " ".join(key[0][::2]) if known.found is None or known.verb in PARAMETERIZED_STATEMENTS else "information_schema"
    )


def _weigh(key: tuple[Any, Hashable], known: KnownStatement) -> tuple[int, Collection[CachedPlan]]:
    size_bytes = 2 * ENTRY_BYTES + sum([len(part) for part in key[0]])
    return size_bytes, () if known.found is None else (known.found,)

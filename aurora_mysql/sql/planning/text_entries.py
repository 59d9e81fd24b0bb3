"""Adds a text that has just run to the text cache."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from aurora_mysql.sql.caches.cache_budget import CachedPlan
from aurora_mysql.sql.caches.environment import Environment
from aurora_mysql.sql.caches.object_sizes import detach_and_measure
from aurora_mysql.sql.caches.text_cache import (
    KnownStatement,
    KnownStatements,
    cut,
    decode_cells,
    find_hex_cells,
    nulls_of,
)
from aurora_mysql.sql.context.execution_hints import read_hints
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.context.statement_record import StatementShape
from aurora_mysql.sql.context.statistics.statement_stats import counter_of
from aurora_mysql.sql.parse.portability.window import FormWarning
from aurora_mysql.sql.parse.text_patterns import has_same_literals
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.result import Value


class ClientText(NamedTuple):
    """A client's whole query, with the session's state before a SET or a SET_VAR hint in it has changed that."""

    sql: str
    environment: Environment
    settings: SessionSettings


def learn_text(
    cache: KnownStatements,
    services: InstanceServices,
    text: ClientText,
    statement: Statement,
    cached: CachedPlan | None,
    extracted: Sequence[Value],
    warnings: tuple[FormWarning, ...] = (),
) -> None:
    """Add `text` to the cache if normalizing it finds exactly the literals that the parser found."""
    if cached is not None and not (cached.plan.cacheable and cached.follows_text):
        return
    if (normalized := cut(text.sql)) is None:
        return
    hex_cells = find_hex_cells(normalized, extracted)
    if not has_same_literals(decode_cells(normalized.literals, hex_cells), extracted):
        return
    if cached is not None and not cached.size_bytes:  # this statement type bypasses the plan cache
        cached.size_bytes = detach_and_measure(cached, (), services)
    entry = KnownStatement(
        cached,
        statement.type,
        counter_of(statement.type),
        statement if cached is None else None,
        nulls_of(extracted),
        warnings=warnings if cached is None else (*warnings, *cached.hint_warnings),
        hints=read_hints(statement) if statement.hints else None,
        shape=StatementShape(
            statement.type,
            text.settings.backslash_escapes,
            text.settings.ansi_quotes,
            version=services.engine_version,
        ),
        hex_cells=hex_cells,
    )
    cache.learn(normalized.key, text.environment, entry, normalized.literals)

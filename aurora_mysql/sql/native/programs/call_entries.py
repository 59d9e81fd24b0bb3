"""Adds CALL statements to the text cache, so that they are compiled for the core when they repeat."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.caches.text_cache import Environment, KnownStatement, KnownStatements, cut_in_mode, nulls_of
from aurora_mysql.sql.context.prepared_statement import Prepared, StatementSource
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.bound_values import list_value_kinds
from aurora_mysql.sql.parse.text_patterns import has_same_literals
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.planning.prepared_plans import make_shape
from aurora_mysql.sql.result import Value

_COUNTER = "Com_call_procedure"


def learn_call(
    ctx: SessionContext, cache: KnownStatements, environment: Environment, source: StatementSource, statement: Statement
) -> None:
    found = cut_in_mode(source.sql, environment.settings)
    if found is None or cache.get(found.key, environment) is not None:
        return
    if has_same_literals(found.literals, [value for _, value in statement.literals.values()]):
        cache.learn(
            found.key, environment, KnownStatement(None, "CALL", _COUNTER, shape=make_shape(ctx, "CALL", source)), ()
        )


def learn_prepared_call(
    ctx: SessionContext, cache: KnownStatements, environment: Environment, prepared: Prepared, params: Sequence[Value]
) -> None:
    if (kinds := list_value_kinds(params)) is not None and cache.get(prepared.make_key(kinds), environment) is None:
        nulls, shape = nulls_of(prepared.values(params)), make_shape(ctx, "CALL", prepared.source)
        entry = KnownStatement(None, "CALL", _COUNTER, nulls=nulls, shape=shape, has_cells=True)
        cache.learn(prepared.make_key(kinds), environment, entry, ())

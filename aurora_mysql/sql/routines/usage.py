"""Finds the tables, user variables and other programs that a stored program may use, directly or not.

Every identifier in a body counts as a possible name, so the results may have too many objects, but never too few.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import NamedTuple

from aurora_mysql.catalog.model import Catalog, View
from aurora_mysql.catalog.name_case import lower_name
from aurora_mysql.catalog.stored_programs import Routine, Trigger
from aurora_mysql.sql.functions.lookup import volatility_of
from aurora_mysql.sql.functions.registry import Volatility
from aurora_mysql.sql.parse.mode_rewrite import escape_backslashes
from aurora_mysql.sql.parse.statement_kinds import Trait, list_keywords
from aurora_mysql.sql.parse.tokens.lexer import Token, tokenize
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode, parse_sql_mode
from aurora_mysql.sql.routines.embedded_sql import find_verb
from aurora_mysql.sql.routines.nodes import Diagnostics, Sql
from aurora_mysql.sql.routines.program import MAX_PARSED_PROGRAMS, routine_program, trigger_program

#: The database and the name of a table, view or routine.
ObjectName = tuple[str, str]
#: Statement types that may have side effects.
_WRITE_STATEMENTS = list_keywords(Trait.SIDE_EFFECTS)
_ROW_WRITES = list_keywords(Trait.ROW_WRITE)


class Usage(NamedTuple):
    """Describes the text of one program or view. The names of user variables are in lower case."""

    has_effects: bool
    writes_rows: bool
    calls_procedure: bool
    #: The `names` that precede a parenthesis.
    calls: frozenset[ObjectName]
    names: frozenset[ObjectName]
    variables: frozenset[str]
    assigned_variables: frozenset[str]


def is_pure(routine: Routine, catalog: Catalog) -> bool:
    """Return True if the function has no side effects and is deterministic within one statement."""
    return not any(body.has_effects for body in walk_bodies(routine, catalog))


def changes_state(routine: Routine, catalog: Catalog) -> bool:
    """Return True if the function may write rows or assign user variables."""
    return any(body.writes_rows or body.assigned_variables for body in walk_bodies(routine, catalog))


def user_variables_of(routine: Routine, catalog: Catalog) -> set[str]:
    """Return the lower-case names of the user variables that the function, or a routine that it calls, mentions."""
    return {name for body in walk_bodies(routine, catalog) for name in body.variables}


def walk_bodies(owner: Routine | Trigger | View, catalog: Catalog) -> Iterator[Usage]:
    """Yield the usage of `owner`, and of each routine and view that it may use."""
    pending = [owner]
    seen = set(pending)
    while pending:
        yield (body := _scan_body(pending.pop(), folds_names=catalog.lower_case_table_names))
        routines = [catalog.routine(database, "FUNCTION", name) for database, name in body.calls]
        if body.calls_procedure:
            routines += [catalog.routine(database, "PROCEDURE", name) for database, name in body.names]
        for used in (*routines, *map(catalog.views.get, body.names)):
            if used is not None and used not in seen:
                seen.add(used)
                pending.append(used)


@lru_cache(maxsize=MAX_PARSED_PROGRAMS)
def _scan_body(owner: Routine | Trigger | View, *, folds_names: bool) -> Usage:
    verbs = set[str]()
    # The variables that the instructions assign are among these tokens.
    targets: list[str] = []
    if isinstance(owner, View):
        tokens = tokenize(owner.definition)
    else:
        mode = parse_sql_mode(owner.creation.sql_mode)
        tokens = tokenize(escape_backslashes(owner.body, mode), ansi_quotes=SqlMode.ANSI_QUOTES in mode)
        program = routine_program(owner) if isinstance(owner, Routine) else trigger_program(owner)
        for instruction in program.flow.instructions:
            if isinstance(task := instruction.task, Sql):
                verbs.add(find_verb(task.statement))
                targets += task.statement.tokens if task.statement.type in ("SET", "CALL") else task.into
            elif isinstance(task, Diagnostics):
                targets += [target for target, _ in task.items]
    assigned = {name[1:].strip("`'\"").lower() for name in targets if name[:1] == "@"}
    has_effects = not verbs.isdisjoint(_WRITE_STATEMENTS)
    calls = set[ObjectName]()
    names = set[ObjectName]()
    for index, token in enumerate(tokens):
        if token.kind == "uservar" and _is_op(tokens, index + 1, ":="):
            assigned.add(str(token.value).lower())
        if token.kind not in ("word", "ident"):
            continue
        database = str(tokens[index - 2].value) if index > 1 and _is_op(tokens, index - 1, ".") else owner.database
        if folds_names:
            database = lower_name(database)
            names.add((database, lower_name(str(token.value))))
        names.add((database, str(token.value)))
        if _is_op(tokens, index + 1, "("):
            has_effects |= volatility_of(token.upper, not _is_op(tokens, index + 2, ")")) >= Volatility.SESSION_STATE
            calls.add((database, str(token.value)))
    variables = frozenset(str(token.value).lower() for token in tokens if token.kind == "uservar")
    return Usage(
        has_effects=has_effects or bool(variables),
        writes_rows=not verbs.isdisjoint(_ROW_WRITES),
        calls_procedure="CALL" in verbs,
        calls=frozenset(calls),
        names=frozenset(names),
        variables=variables,
        assigned_variables=frozenset(assigned),
    )


def _is_op(tokens: Sequence[Token], index: int, text: str) -> bool:
    return index < len(tokens) and tokens[index].kind == "op" and tokens[index].text == text

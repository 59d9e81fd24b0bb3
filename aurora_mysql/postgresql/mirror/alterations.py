"""Write the statements that create the mirror's objects, and those that change a table or an object in place."""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from aurora_mysql.catalog.postgresql import PostgresqlObject
from aurora_mysql.postgresql.code.clock_keywords import pin_clock
from aurora_mysql.postgresql.code.routines import define_routine
from aurora_mysql.postgresql.lexer import quote_name, tokenize
from aurora_mysql.postgresql.mirror.definitions import Definition, Detail
from aurora_mysql.postgresql.mirror.names import truncate_name

ROUTINE_KINDS = ("FUNCTION", "PROCEDURE")


class Alteration(NamedTuple):
    """A table changes in place if its `removed` details are undone, `statements` run, and `added` details follow."""

    removed: list[Detail]
    statements: list[str]
    added: list[Detail]


def plan_alteration(old: Definition, new: Definition) -> Alteration | None:
    """Return None if the relation must be dropped and created again, which gives it a new object id."""
    if old == new:
        return Alteration([], [], [])
    is_extended = old.clauses == new.clauses[: len(old.clauses)] and old.grants == new.grants
    if old.kind != new.kind or not (is_extended if old.kind == "TABLE" else old.creations == new.creations):
        return None
    if old.not_null_names != new.not_null_names:
        return None
    before = [*old.details, *old.foreign_keys]
    after = [*new.details, *new.foreign_keys]
    removed = [one for one in reversed(before) if one not in after]
    if old.grants != new.grants or not all(one.undo for one in removed):
        return None
    actions = [f"ADD {clause}" for clause in new.clauses[len(old.clauses) :]]
    for name, column in new.columns.items():
        if column.nullable != (name not in old.columns or old.columns[name].nullable):
            actions.append(f"ALTER {quote_name(name)} {'DROP' if column.nullable else 'SET'} NOT NULL")
    statements = [f"ALTER TABLE {new.qualified_name} {', '.join(actions)}"] if actions else []
    return Alteration(removed, statements, [one for one in after if one not in before])


def can_replace(old: PostgresqlObject, new: PostgresqlObject) -> bool:
    """Return True if the statements of `new` may change `old` in place."""
    loses_comment = any(one.startswith("COMMENT ON COLUMN ") and one not in new.statements for one in old.statements)
    return old.id == new.id and new.statements[0].startswith("CREATE OR REPLACE ") and not loses_comment


def is_same_object(old: PostgresqlObject, new: PostgresqlObject) -> bool:
    """Return True if at most the position of a sequence differs."""
    return (old.id, old.statements, old.definer) == (new.id, new.statements, new.definer)


def write_object(
    one: PostgresqlObject, account: tuple[str, str], session_names: Collection[str], builtin_names: Collection[str]
) -> list[str]:
    """Return the statements that create an object in the mirror of `account`."""
    first, *rest = one.statements
    if one.kind in ROUTINE_KINDS:
        first = define_routine(first, one.identity, session_names, builtin_names, is_own=one.definer == account)
    elif one.kind == "VIEW":
        first = pin_clock(first)
    elif one.kind == "DOMAIN":  # the session evaluates the default, which comes before the checks
        start = next((token.start for token in tokenize(first) if token.keyword == "CONSTRAINT"), len(first))
        first = first[:start] + pin_clock(first[start:])
    return [first, *rest]


def name_trigger_function(one: PostgresqlObject) -> str:
    """Return the name of the ordinary function that has the body of a trigger function."""
    return f"pg_triggers.{quote_name(truncate_name(one.name, f'_{one.id}'))}"

"""Protects the definitions that depend on what a statement drops or renames, but that its trial couldn't show.

An account's mirror lacks the tables that it can't see, and the views and functions that use those. If one of them may
be affected, the statement is tried again among all tables, and no message of that trial may name them.
"""

from __future__ import annotations

from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.catalog.postgresql_references import list_definitions, mentions_any
from aurora_mysql.errors import StalePlanError
from aurora_mysql.postgresql.ddl.forms import Form
from aurora_mysql.postgresql.ddl.trial import PgTable, Trial, try_statement
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.sql.access.visibility import Visibility

_DEPENDENT_OBJECTS = "2BP01"
_DETAIL = {"D": "An object that the account can't see depends on it."}


def may_have_hidden_dependents(session: Session, schema: MirrorSchema, trial: Trial) -> bool:
    if not (names := _list_withdrawn_names(trial)):
        return False
    visibility = Visibility(schema.catalog, session.ctx)
    hidden = [
        one
        for one in list_definitions(schema.catalog, session.ctx.database)
        if (
            not visibility.can_show_create(one.database, one.name)
            if isinstance(one, Table)
            else one.identity in schema.omitted_objects
        )
    ]
    return any(isinstance(one, Table) for one in hidden) and mentions_any(hidden, names)


async def try_among_all_tables(session: Session, form: Form) -> tuple[MirrorSchema, Trial]:
    """Try a statement that has succeeded among the visible tables. Raises 42501 if it changes one of the others."""
    database = await session.mirrors.acquire_complete_database()
    try:
        async with database.hold(session.ctx) as schema:
            try:
                trial = await try_statement(session, database, schema, form)
            except PgError as error:
                if error.sqlstate.startswith(("08", "53", "57")):
                    raise  # the mirror has failed, or the statement was cancelled
                # PostgreSQL names the dependent objects only in the detail of this error.
                is_safe = error.sqlstate == _DEPENDENT_OBJECTS
                message = error.message if is_safe else "cannot change an object because other objects depend on it"
                raise PgError(error.sqlstate, message, fields=_DETAIL) from None
    finally:
        database.release()
    visibility = Visibility(schema.catalog, session.ctx)
    for oid, old in trial.before.items():
        table = schema.relations[oid].source
        if trial.after.get(oid) != old and not visibility.can_show_create(table.database, table.name):
            raise PgError("42501", "permission denied to change a dependent table", fields=_DETAIL)
    return schema, trial


def require_same_dependencies(tried: Catalog, current: Catalog, database: str, trial: Trial) -> None:
    """Raise StalePlanError if, since the trial, an object has gone, or what the statement withdraws has a new user."""
    if current is tried:
        return
    changes = tried.difference(current)
    has_lost_object = any(one is None and key[0] == database for key, one in changes.objects.items())
    if has_lost_object or mentions_any(list_definitions(changes, database), _list_withdrawn_names(trial)):
        raise StalePlanError


def _list_withdrawn_names(trial: Trial) -> set[str]:
    """Return the names of what the statement drops or renames, and of the tables whose columns or keys it redefines."""
    names = set()
    for oid, one in trial.objects_before.items():
        if oid not in trial.objects_after or trial.objects_after[oid].identity != one.identity:
            names.add(one.name)
    for oid, table in trial.before.items():
        if oid not in trial.after or not _list_usable_parts(table) <= _list_usable_parts(trial.after[oid]):
            names |= {table.name, *(column.sequence_name for column in table.columns if column.sequence_name)}
    return names


def _list_usable_parts(table: PgTable) -> set[object]:
    """Return what other definitions can depend on. A view's GROUP BY may need the primary key."""
    columns = ((column.number, column.name, column.type_name, column.sequence_name) for column in table.columns)
    return {(table.schema, table.name), *columns, *(tuple(one.columns) for one in table.indexes if one.is_primary)}

"""GRANT and REVOKE on tables and columns, and on the objects that have no privileges of their own."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from aurora_mysql.catalog.accounts import GRANT_OPTION, Grant, GrantKey
from aurora_mysql.catalog.model import Catalog, CatalogDelta, Table
from aurora_mysql.catalog.postgresql import TEMPORARY_SCHEMA
from aurora_mysql.postgresql.ddl.execution import run_mysql, send_notice
from aurora_mysql.postgresql.ddl.grant_syntax import GrantStatement, Privilege, find_accounts, read_grant
from aurora_mysql.postgresql.ddl.routine_grants import ROUTINE_KEYWORDS, RoutineGrantPlan
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.mirror.names import PUBLIC
from aurora_mysql.postgresql.mirror.schema import Relation
from aurora_mysql.postgresql.query.privileges import get_source_name
from aurora_mysql.postgresql.statement import Outcome, Plan, Session, Statement
from aurora_mysql.sql.access.privileges import (
    Account,
    accounts_of,
    expand_roles,
    granted_roles,
    grants_of,
    has_privilege,
)
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.parse.ddl.columns import quote_string
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.util.formats import Format

_COLUMN_PRIVILEGES = ("SELECT", "INSERT", "UPDATE", "REFERENCES")
_TABLE_PRIVILEGES = (*_COLUMN_PRIVILEGES, "DELETE", "TRIGGER")
#: MySQL's privilege for each of these allows more than PostgreSQL's.
_WIDER_PRIVILEGES = {"TRUNCATE": "DROP", "MAINTAIN": "ALTER"}
_DEFINING_PRIVILEGES = "CREATE|ALTER|CREATE VIEW|CREATE ROUTINE|CREATE TEMPORARY TABLES"
_HINT = "Grant privileges on the database through the MySQL endpoint."


async def plan_grant(session: Session, statement: Statement) -> Plan:
    parsed = read_grant(statement)
    return RoutineGrantPlan(parsed) if parsed.kind in ROUTINE_KEYWORDS else GrantPlan(parsed)


@dataclass(frozen=True)
class GrantPlan:
    statement: GrantStatement

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        statement = self.statement
        await session.enter_draft(statement.verb)
        found = await self._find_relations(session) if statement.kind == "TABLE" else [None]
        relations = [one for one in found if one is not None]
        if len(relations) < len(found):
            _accept_without_effect(session, statement)
        if relations and statement.is_grant and statement.has_public:
            raise unsupported("granting privileges on a table to PUBLIC", "Name the accounts.")
        changed = [
            (relation, user)
            for user in statement.list_users(session)
            for relation in relations
            if not (user == session.ctx.user.user and self._has_all(session, relation))
        ]
        for relation, user in changed:
            await self._change(session, relation, user)
        if statement.is_grant and changed:
            await self._bind(session, changed)
        return Outcome(statement.verb)

    async def _find_relations(self, session: Session) -> list[Relation | None]:
        """Return the named relations, with None for one that has no privileges of its own, such as a view."""
        statement = self.statement
        await session.mirrors.follow_draft()
        schema = await session.database.refresh(session.ctx)
        found: list[Relation | None] = []
        for item in statement.objects:
            sql = f"SELECT $1::pg_catalog.{'regnamespace' if statement.is_for_all else 'regclass'}::oid"
            ((oid,),) = (await session.mirror.query(sql, ["".join(token.text for token in item)])).decode_rows()
            if statement.is_for_all:
                found += [one for one in schema.relations.values() if one.schema == item[0].name]
            else:
                found.append(schema.relations.get(int(str(oid))))
        # A grant on a temporary table would outlast it, and apply to the tables of other sessions.
        return [None if one and statement.is_grant and one.schema == TEMPORARY_SCHEMA else one for one in found]

    def _list_privileges(self, *, is_own: bool = False) -> list[Privilege]:
        """Return the statement's privileges with MySQL's names."""
        is_grant, listed = self.statement.is_grant, []
        for name, columns in self.statement.privileges:
            if name == "ALL":
                names = _COLUMN_PRIVILEGES if columns else (*_TABLE_PRIVILEGES, *(() if is_grant else ("DROP",)))
                listed += [Privilege(one, columns) for one in names]
            elif name in _WIDER_PRIVILEGES and is_grant and not is_own:
                hint = f"It needs MySQL's {_WIDER_PRIVILEGES[name]}, which allows more than that."
                raise unsupported(f"granting {name}", hint)
            elif name in _TABLE_PRIVILEGES or name in _WIDER_PRIVILEGES:
                listed.append(Privilege(_WIDER_PRIVILEGES.get(name, name), columns))
            else:
                raise PgError("0LP01", f"invalid privilege type {name} for table")
        return listed

    def _has_all(self, session: Session, relation: Relation) -> bool:
        held = Visibility(session.catalog, session.ctx).privileges_on(relation.source.database, relation.source.name)
        return self.statement.is_grant and held >= {one.name for one in self._list_privileges(is_own=True)}

    async def _change(self, session: Session, relation: Relation, user: str) -> None:
        source, catalog, statement = relation.source, session.catalog, self.statement
        if not has_privilege(catalog, accounts_of(catalog, session.ctx), GRANT_OPTION, source.database, source.name):
            raise PgError("42501", f"permission denied for table {relation.name}", hint="It needs GRANT OPTION.")
        accounts = find_accounts(catalog, user)
        privileges = self._list_privileges()
        items = ", ".join(name + _write_columns(relation, columns) for name, columns in privileges)
        table = f"{backtick(source.database)}.{backtick(source.name)}"
        subject = f"{items} ON {table}"
        users = ", ".join(f"{quote_string(name)}@{quote_string(host)}" for name, host in accounts)
        if statement.is_grant:
            await run_mysql(session, f"GRANT {subject} TO {users}{' WITH GRANT OPTION' * statement.has_option}")
            return
        if any(has_privilege(catalog, frozenset(accounts), one.name, source.database, "") for one in privileges):
            raise unsupported("revoking on a table what the account may do in the whole database", _HINT)
        if statement.cascades and self._may_have_passed_on(session, relation, accounts):
            hint = "Grants don't record their grantor. Name all accounts that should lose the privilege."
            raise unsupported("REVOKE ... CASCADE from an account with GRANT OPTION", hint)
        # MySQL has one option for the whole table, which would outlast the privileges that it came with.
        await run_mysql(session, f"REVOKE IF EXISTS {subject} FROM {users}")
        await run_mysql(session, f"REVOKE IF EXISTS GRANT OPTION ON {table} FROM {users}")

    def _may_have_passed_on(self, session: Session, relation: Relation, accounts: Sequence[Account]) -> bool:
        """Return True if an account that the statement doesn't name may have its privileges from `accounts`."""
        level, named = (relation.source.database, relation.source.name), self.statement.list_users(session)
        grants = [grant for key, grant in session.catalog.grants.items() if key[2:] == level]
        has_option = any(grant.grant_option and (grant.user, grant.host) in accounts for grant in grants)
        return has_option and any(grant.user not in named for grant in grants)

    async def _bind(self, session: Session, granted: Sequence[tuple[Relation, str]]) -> None:
        """Make the new grants belong to their tables and columns instead of the names."""
        engine = session.executor.engine
        if not engine.options.formats.is_active(Format.POSTGRESQL_GRANTS):
            message = "the grant stays with the table's name after a drop or a rename; repeat it after the upgrade"
            send_notice(session, message, "WARNING", "01000")
            return
        draft = await session.enter_draft("GRANT")
        async with engine.schema.with_table_exclusive(session.ctx, ()):
            catalog = session.catalog
            grants: dict[GrantKey, Grant | None] = {}
            for relation, user in granted:
                level = relation.source.database, relation.source.name
                parts = [(GRANT_OPTION, "")] if self.statement.has_option else []
                for name, columns in self._list_privileges():
                    parts += [(name, column) for column in _find_columns(relation, columns) or [""]]
                for key in [(*account, *level) for account in find_accounts(catalog, user)]:
                    if (grant := catalog.grants.get(key)) is None or not _is_current(catalog, relation):
                        raise PgError("40001", "could not serialize access due to a concurrent schema change")
                    grants[key] = replace(grant, bound=grant.bound | grant.find_parts(parts))
            await draft.add(CatalogDelta(grants=grants))


def _is_current(catalog: Catalog, relation: Relation) -> bool:
    source = relation.source
    if isinstance(source, Table):
        return (table := catalog.table(source.database, source.name)) is not None and table.id == source.id
    return catalog.views.get((source.database, source.name)) == source


def _find_columns(relation: Relation, names: Sequence[str]) -> list[str]:
    """Return MySQL's names of the columns."""
    numbers = {attribute.name: number for number, attribute in relation.attributes.items()}
    if missing := [name for name in names if name not in numbers]:
        raise PgError("42703", f'column "{missing[0]}" of relation "{relation.name}" does not exist')
    return [get_source_name(relation, numbers[name]) for name in names]


def _write_columns(relation: Relation, names: Sequence[str]) -> str:
    return f" ({', '.join(map(backtick, _find_columns(relation, names)))})" if names else ""


def _accept_without_effect(session: Session, statement: GrantStatement) -> None:
    """Accept a statement about an object without privileges of its own, unless it was meant to keep someone out."""
    users = statement.list_users(session)
    if statement.is_grant:
        if statement.has_public or set(users) != {session.ctx.user.user}:
            message = f"no privileges were granted: only permanent tables and routines have their own. {_HINT}"
            send_notice(session, message, "WARNING", "01007")
    elif users:
        raise unsupported("revoking a privilege on anything but a table or a routine", _HINT)
    elif statement.kind in ("TYPE", "DOMAIN", "LANGUAGE"):
        reason = "every account that may create objects can use it"
        # Any account can use a language in DO, but PostgreSQL checks a type only for a new definition.
        if statement.kind == "LANGUAGE" or _has_author(session.catalog, session.ctx.database, session.ctx.user.user):
            hint = f"It would have no effect, because {reason}. Revoke CREATE and CREATE ROUTINE through MySQL."
            raise unsupported(f"revoking a {statement.kind.lower()} from PUBLIC", hint)
        send_notice(session, f"later grants will also give access: {reason}", "WARNING", "01006")
    elif _revokes_access(statement):
        # PUBLIC never has these privileges here, and a REVOKE from PUBLIC leaves those of single accounts.
        reason = "an account has CONNECT and USAGE as long as it has any privilege in the database, even on one table"
        send_notice(session, f"no account has lost its access: {reason}", "WARNING", "01006")


def _revokes_access(statement: GrantStatement) -> bool:
    """Return True if a REVOKE takes CONNECT or USAGE where PostgreSQL grants it to PUBLIC by default."""
    privileges = {one.name for one in statement.privileges}
    if statement.kind == "DATABASE":
        return bool(privileges & {"ALL", "CONNECT"})
    is_public = statement.kind == "SCHEMA" and any(item[0].name == PUBLIC for item in statement.objects)
    return is_public and bool(privileges & {"ALL", "USAGE"})


def _has_author(catalog: Catalog, database: str, own_user: str) -> bool:
    """Return True if another account, which doesn't administer the database, may define something in it."""
    return any(
        has_privilege(catalog, accounts, _DEFINING_PRIVILEGES, database, table)
        for accounts in _list_other_users(catalog, own_user)
        if not has_privilege(catalog, accounts, GRANT_OPTION, database, "")
        for table in {grant.table for grant in grants_of(catalog, accounts)}
    )


def _list_other_users(catalog: Catalog, own_user: str) -> Iterator[frozenset[Account]]:
    """Yield each account of another user that can log in, together with its roles."""
    for account, user in catalog.users.items():
        if not user.locked and user.user != own_user:
            yield frozenset([account, *expand_roles(catalog, granted_roles(catalog, account))])

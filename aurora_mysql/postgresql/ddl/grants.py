"""GRANT and REVOKE, which change the privileges of the cluster's accounts on tables and columns."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from aurora_mysql.postgresql.code.routines import read_routine
from aurora_mysql.postgresql.ddl.execution import run_mysql, send_notice
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.lexer import Token, split_tokens
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.mirror.schema import Relation
from aurora_mysql.postgresql.query.privileges import get_source_name
from aurora_mysql.postgresql.statement import Outcome, Session, Statement
from aurora_mysql.sql.access.privileges import accounts_of, has_privilege
from aurora_mysql.sql.access.visibility import Visibility
from aurora_mysql.sql.parse.ddl.columns import quote_string
from aurora_mysql.sql.parse.ddl.printer import backtick

_COLUMN_PRIVILEGES = ("SELECT", "INSERT", "UPDATE", "REFERENCES")
_TABLE_PRIVILEGES = (*_COLUMN_PRIVILEGES, "DELETE", "TRIGGER")
_ROUTINES = ("FUNCTION", "PROCEDURE", "ROUTINE", "FUNCTIONS", "PROCEDURES", "ROUTINES")
_OTHER_KINDS = (
    *_ROUTINES,
    *(
        "SEQUENCE",
        "SEQUENCES",
        "SCHEMA",
        "DATABASE",
        "DOMAIN",
        "TYPE",
        "LANGUAGE",
        "TABLESPACE",
        "FOREIGN",
        "LARGE",
        "PARAMETER",
    ),
)
_OWN_NAMES = ("CURRENT_USER", "SESSION_USER", "CURRENT_ROLE")
_HINT = "Grant privileges on the database through the MySQL endpoint."


class _Privilege(NamedTuple):
    name: str
    columns: Sequence[str]


async def plan_grant(session: Session, statement: Statement) -> GrantPlan:
    verb, *tokens = statement.tokens
    is_grant = verb.keyword == "GRANT"
    words = [token.keyword for token in tokens]
    privileges, *rest = split_tokens(tokens, "ON")
    if not rest:
        raise unsupported("granting a role", "Use the MySQL endpoint; the result applies here too.")
    if "GRANTED" in words or words[:2] == ["GRANT", "OPTION"]:
        raise unsupported("GRANTED BY or GRANT OPTION FOR")
    objects, grantees = split_tokens(rest[0], "TO" if is_grant else "FROM")
    return GrantPlan(
        is_grant,
        [one for item in split_tokens(privileges, ",") for one in _read_privileges(item, is_grant=is_grant)],
        objects,
        [item[item[0].keyword == "GROUP"] for item in split_tokens(grantees, ",")],
        has_option=words[-3:] == ["WITH", "GRANT", "OPTION"],
    )


def _read_privileges(item: Sequence[Token], *, is_grant: bool) -> list[_Privilege]:
    start = next((at for at, token in enumerate(item) if token.text == "("), len(item))
    columns = [token.name for token in item[start + 1 : -1 : 2]]
    if item[0].keyword != "ALL":
        return [_Privilege(item[0].keyword, columns)]
    names = _COLUMN_PRIVILEGES if columns else (*_TABLE_PRIVILEGES, *(() if is_grant else ("TRUNCATE",)))
    return [_Privilege(name, columns) for name in names]


@dataclass(frozen=True)
class GrantPlan:
    is_grant: bool
    privileges: Sequence[_Privilege]
    objects: Sequence[Token]
    grantees: Sequence[Token]
    has_option: bool

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        verb = "GRANT" if self.is_grant else "REVOKE"
        await session.enter_draft(verb)
        is_for_all = self.objects[0].keyword == "ALL"
        kind = (
            self.objects[is_for_all].keyword if len(self.objects) > 1 and self.objects[1].text not in (".", ",") else ""
        )
        relations = [None] if kind in _OTHER_KINDS else await self._find_relations(session)
        for grantee in self.grantees:
            is_own = grantee.keyword in _OWN_NAMES or grantee.name == session.database.role
            for relation in relations:
                if relation is None:
                    self._skip(session, kind, grantee, is_own=is_own)
                elif grantee.keyword == "PUBLIC" and self.is_grant:
                    raise unsupported("granting privileges on a table to PUBLIC", "Name the accounts.")
                elif grantee.keyword != "PUBLIC" and not (is_own and self._has_all(session, relation)):
                    await self._change(session, relation, session.ctx.user.user if is_own else grantee.name)
        return Outcome(verb)

    async def _find_relations(self, session: Session) -> list[Relation | None]:
        """Return the named relations, with None for a view or a sequence, which has no privileges of its own."""
        is_for_all = self.objects[0].keyword == "ALL"
        items = split_tokens(self.objects[4 if is_for_all else self.objects[0].keyword == "TABLE" :], ",")
        schema = await session.database.refresh(session.ctx)
        found: list[Relation | None] = []
        for item in items:
            sql = f"SELECT $1::pg_catalog.{'regnamespace' if is_for_all else 'regclass'}::oid"
            ((oid,),) = (await session.mirror.query(sql, ["".join(token.text for token in item)])).decode_rows()
            if is_for_all:
                found += [one for one in schema.relations.values() if one.schema == item[0].name]
            else:
                found.append(schema.relations.get(int(str(oid))))
        return found

    def _skip(self, session: Session, kind: str, grantee: Token, *, is_own: bool) -> None:
        """Accept a statement about an object without privileges of its own, unless it was meant to keep someone out."""
        if self.is_grant:
            if not is_own:
                send_notice(
                    session, f"no privileges were granted: only tables have their own. {_HINT}", "WARNING", "01007"
                )
        elif grantee.keyword != "PUBLIC" or (kind in _ROUTINES and not self._names_only_definers(session)):
            raise unsupported("revoking a privilege on anything but a table", _HINT)

    def _names_only_definers(self, session: Session) -> bool:
        """Return True if the statement names only routines that need EXECUTE on the database anyway."""
        names = {token.name for token in self.objects}
        routines = [
            one
            for one in session.catalog.objects.values()
            if one.database == session.ctx.database and one.kind in _ROUTINES and one.name in names
        ]
        return bool(routines) and all(read_routine(one.statements[0]).is_definer for one in routines)

    def _has_all(self, session: Session, relation: Relation) -> bool:
        held = Visibility(session.catalog, session.ctx).privileges_on(relation.source.database, relation.source.name)
        return self.is_grant and held >= {self._translate(one.name, is_own=True) for one in self.privileges}

    def _translate(self, name: str, *, is_own: bool = False) -> str:
        if name == "TRUNCATE" and self.is_grant and not is_own:
            raise unsupported("granting TRUNCATE", "It needs MySQL's DROP, which also allows dropping the table.")
        if name not in (*_TABLE_PRIVILEGES, "TRUNCATE"):
            raise PgError("0LP01", f"invalid privilege type {name} for table")
        return "DROP" if name == "TRUNCATE" else name

    async def _change(self, session: Session, relation: Relation, user: str) -> None:
        source = relation.source
        catalog = session.catalog
        if not _has_grant_option(session, relation):
            raise PgError("42501", f"permission denied for table {relation.name}", hint="It needs GRANT OPTION.")
        accounts = [account for account in catalog.users if account[0] == user]
        if not accounts:
            raise PgError("42704", f'role "{user}" does not exist')
        names = [self._translate(one.name) for one in self.privileges]
        if not self.is_grant and any(
            has_privilege(catalog, frozenset(accounts), name, source.database, "") for name in names
        ):
            raise unsupported("revoking on a table what the account may do in the whole database", _HINT)
        items = ", ".join(
            name + _write_columns(relation, one.columns) for name, one in zip(names, self.privileges, strict=True)
        )
        table = f"{backtick(source.database)}.{backtick(source.name)}"
        subject = f"{items} ON {table}"
        users = ", ".join(f"{quote_string(name)}@{quote_string(host)}" for name, host in accounts)
        if self.is_grant:
            await run_mysql(session, f"GRANT {subject} TO {users}{' WITH GRANT OPTION' * self.has_option}")
        else:
            # MySQL has one option for the whole table, which would outlast the privileges that it came with.
            await run_mysql(session, f"REVOKE IF EXISTS {subject} FROM {users}")
            await run_mysql(session, f"REVOKE IF EXISTS GRANT OPTION ON {table} FROM {users}")


def _has_grant_option(session: Session, relation: Relation) -> bool:
    catalog = session.catalog
    return has_privilege(
        catalog, accounts_of(catalog, session.ctx), "GRANT OPTION", relation.source.database, relation.source.name
    )


def _write_columns(relation: Relation, names: Sequence[str]) -> str:
    numbers = {attribute.name: number for number, attribute in relation.attributes.items()}
    if missing := [name for name in names if name not in numbers]:
        raise PgError("42703", f'column "{missing[0]}" of relation "{relation.name}" does not exist')
    return f" ({', '.join(backtick(get_source_name(relation, numbers[name])) for name in names)})" if names else ""

"""Bring a mirror database up to date. What can't change in place is dropped with its dependents, and created again.

The definitions contain users' expressions, which PostgreSQL may evaluate, so they run with the account's own role.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.catalog.postgresql import PostgresqlObject
from aurora_mysql.catalog.postgresql_keywords import normalize_identity, quote_keywords
from aurora_mysql.catalog.postgresql_references import list_expressions
from aurora_mysql.postgresql.code.routines import define_trigger_function, read_routine
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.lexer import quote_literal
from aurora_mysql.postgresql.mirror.alterations import (
    Alteration,
    can_replace,
    is_same_object,
    name_trigger_function,
    plan_alteration,
    write_object,
)
from aurora_mysql.postgresql.mirror.connection import MirrorConnection
from aurora_mysql.postgresql.mirror.definitions import Definition
from aurora_mysql.postgresql.mirror.descriptions import RELATION_KINDS, Descriptions, qualify_object
from aurora_mysql.postgresql.mirror.routine_access import Callers, write_callers
from aurora_mysql.postgresql.mirror.schema import MirrorSchema

log = logging.getLogger(__name__)

LOCK_TIMEOUT = "2s"
#: This bounds the locks of one transaction, for which PostgreSQL has a fixed amount of memory.
_BATCH_SIZE = 200
_LOCK_FAILURES = ("55P03", "40P01")
_END_LOCK_HOLDERS = """
SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_class c ON c.oid = relation
WHERE database = (SELECT oid FROM mirror_pg_database WHERE datname = mirror_current_database())
    AND mirror_is_user_schema(relnamespace) AND pid <> pg_backend_pid()"""
#: A type and its array type have these object ids plus twice the id of their definition. The mirror's own stay below.
_FIRST_TYPE_OID = 1_000_000_000
#: An object's key is its kind and identity. That of a table or a MySQL view has this kind, and its qualified name.
_RELATION = "RELATION"
_Key = tuple[str, str]
_KINDS_WITH_TYPES = ("TYPE", "DOMAIN", "EXTENSION")


class Connections(NamedTuple):
    """`denied` has the routines that the account may not call. Triggers, operators and indexes need them anyway."""

    owner: MirrorConnection
    superuser: MirrorConnection
    denied: Sequence[PostgresqlObject] = ()


@dataclass
class _Changes:
    """One update drops what is `obsolete`, creates what is `missing`, and changes the rest in place."""

    obsolete: set[_Key] = field(default_factory=set)
    missing: set[_Key] = field(default_factory=set)
    alterations: dict[str, Alteration] = field(default_factory=dict)
    replaced: set[_Key] = field(default_factory=set)

    def list_touched(self) -> set[_Key]:
        return {*self.obsolete, *self.missing, *self.replaced, *((_RELATION, name) for name in self.alterations)}


class Contents:
    """The relations and objects that one mirror database has. After a failed update, the next one repeats the work."""

    def __init__(self, account: tuple[str, str], session_names: Collection[str], builtin_names: frozenset[str]) -> None:
        self._account = account
        self._session_names, self._builtin_names = session_names, builtin_names
        #: The built-in names that no routine of a user shares.
        self._unshared_names = builtin_names
        self.descriptions = Descriptions()
        self._definitions: Mapping[str, Definition] = {}
        self._objects: Mapping[_Key, PostgresqlObject] = {}
        #: These may be incomplete, so the next update drops them.
        self._doubtful: set[_Key] = set()
        #: The statements that PostgreSQL has rejected, which may succeed once what they use exists.
        self._rejected: dict[_Key, list[str]] = {}
        #: The routines that may lack the default privileges. Their callers are None during an update.
        self._callers: Mapping[str, Callers | None] = {}

    def matches(
        self, wanted: Mapping[str, Definition], objects: Mapping[_Key, PostgresqlObject], callers: Mapping[str, Callers]
    ) -> bool:
        return callers == self._callers and not self._compare(wanted, objects).list_touched()

    async def update(
        self,
        connections: Connections,
        wanted: Mapping[str, Definition],
        objects: Mapping[_Key, PostgresqlObject],
        callers: Mapping[str, Callers],
    ) -> None:
        before = self._callers
        self._callers = dict.fromkeys([*before, *callers])
        remaining = self._callers.keys() & {identity for _, identity in objects}
        if changed := {name: one for name in remaining if (one := callers.get(name, Callers.ALL)) != before.get(name)}:
            self.descriptions.mark_altered(())
            await connections.owner.run_script(write_callers(changed))
        denied = [one for one in objects.values() if callers.get(one.identity) is Callers.NOBODY]
        if await self._update_definitions(connections._replace(denied=denied), wanted, objects) and callers:
            await connections.owner.run_script(write_callers(callers))
        self._callers = callers

    async def _update_definitions(
        self, connections: Connections, wanted: Mapping[str, Definition], objects: Mapping[_Key, PostgresqlObject]
    ) -> bool:
        """Return True if an object may have been created, which then has the default privileges."""
        may_have_created = False
        self._unshared_names = self._builtin_names - {one.name for one in objects.values() if one.kind == "FUNCTION"}
        while touched := (changes := self._compare(wanted, objects)).list_touched():
            if changes.obsolete:
                await self._add_dependents(connections.superuser, changes, wanted, objects)
                touched = changes.list_touched()
            self._doubtful |= touched
            self.descriptions.mark_altered(changes.alterations)
            has_objects = any(kind != _RELATION for kind, _ in (*self._doubtful, *self._rejected))
            may_have_created |= has_objects
            failed = await self._apply(connections, changes, wanted, objects)
            self._definitions = wanted
            self._objects = objects
            names = [name for kind, name in self._doubtful - failed if kind == _RELATION]
            await self.descriptions.update(
                connections.superuser, names, wanted, objects.values() if has_objects else None
            )
            self._doubtful = failed
        return may_have_created

    def build_schema(self, catalog: Catalog, last_oid: int) -> MirrorSchema:
        omitted = {identity for kind, identity in self._rejected if kind != _RELATION}
        denied = {name for name, one in self._callers.items() if one is Callers.NOBODY}
        return self.descriptions.build_schema(catalog, last_oid, omitted, denied)

    def list_unloaded(self) -> Iterator[Table | PostgresqlObject]:
        """Yield the definitions whose stored text PostgreSQL has rejected."""
        for key, statements in self._rejected.items():
            if statements and key in self._objects:
                yield self._objects[key]
            elif (
                key[0] == _RELATION
                and isinstance(table := self._definitions[key[1]].source, Table)
                and any(text in statement for text in list_expressions(table) for statement in statements)
            ):
                yield table

    def _compare(self, wanted: Mapping[str, Definition], objects: Mapping[_Key, PostgresqlObject]) -> _Changes:
        changes = _Changes(obsolete=set(self._doubtful))
        changes.obsolete.update((_RELATION, name) for name in self._definitions.keys() - wanted.keys())
        for name in [name for name, new in wanted.items() if self._definitions.get(name) is not new]:
            if name not in self._definitions:
                changes.missing.add((_RELATION, name))
            elif (alteration := plan_alteration(self._definitions[name], wanted[name])) is None:
                changes.obsolete.add((_RELATION, name))
            else:
                changes.alterations[name] = alteration
        if objects is not self._objects:
            changes.obsolete |= self._objects.keys() - objects.keys()
            for key, new in objects.items():
                if (old := self._objects.get(key)) is None:
                    changes.missing.add(key)
                elif old is not new and not is_same_object(old, new):
                    (changes.replaced if can_replace(old, new) else changes.obsolete).add(key)
        return changes

    async def _add_dependents(
        self,
        connection: MirrorConnection,
        changes: _Changes,
        wanted: Mapping[str, Definition],
        objects: Mapping[_Key, PostgresqlObject],
    ) -> None:
        """Extend the changes by what CASCADE will drop or damage."""
        sql = "SELECT * FROM pg_catalog.mirror_find_dependents($1)"
        seeds = [(kind, quote_keywords(name)) for kind, name in changes.obsolete]
        response = await connection.query_prepared(sql, [json.dumps(seeds)])
        keys = {(kind, normalize_identity(identity)): (kind, identity) for kind, identity in self._objects}
        for kind, identity, relation in response.decode_rows():
            if key := keys.get((str(kind), normalize_identity(str(identity)))):
                changes.obsolete.add(key)
            elif relation is not None and relation in self._definitions:
                changes.obsolete.add((_RELATION, relation))
        for kind, name in changes.obsolete:
            changes.replaced.discard((kind, name))
            changes.alterations.pop(name if kind == _RELATION else "", None)
            if name in wanted if kind == _RELATION else (kind, name) in objects:
                changes.missing.add((kind, name))

    async def _apply(
        self,
        connections: Connections,
        changes: _Changes,
        wanted: Mapping[str, Definition],
        objects: Mapping[_Key, PostgresqlObject],
    ) -> set[_Key]:
        """Make the changes, and return what could not be changed in place."""
        await self._replace_trigger_functions(connections.superuser, changes, objects)
        absent = [key for key in self._rejected if key[0] in _KINDS_WITH_TYPES]
        script = _Script(connections)
        self._add_removals(script, changes)
        new_objects = sorted(
            (objects[key] for key in {*changes.missing, *changes.replaced} & objects.keys()), key=_rank
        )
        for one in new_objects:
            if one.kind != "VIEW":
                self._add_object(script, one, changes)
        created = {name: wanted[name] for kind, name in changes.missing if kind == _RELATION}
        self._add_relations(script, changes, created, wanted)
        for one in new_objects:
            if one.kind == "VIEW":
                self._add_object(script, one, changes)
        self._add_retries(script, [*created, *changes.alterations], has_new_objects=bool(new_objects))
        rejected = await script.run()
        # A materialized view becomes a table only if its query still fails when all else exists.
        for name, new in created.items():
            if new.kind == "MATERIALIZED VIEW" and _Step((_RELATION, name), new.creations[0]) in rejected:
                rejected.remove(_Step((_RELATION, name), new.creations[0]))
                script.add((_RELATION, name), new.creations[1:])
        if script.steps:
            script.steps += rejected
            rejected = await script.run()
        for step in rejected:
            if not step.is_required and not step.statement.startswith(("CREATE TABLE ", "DROP ")):
                self._rejected.setdefault(step.key, []).append(step.statement)
        failed = {step.key for step in rejected if step.is_required}
        if any(key not in self._rejected for key in absent):
            # These tables may have been created with MySQL's types in the place of one that exists now.
            failed.update((_RELATION, name) for name, one in wanted.items() if _has_user_type(one))
        return failed

    async def _replace_trigger_functions(
        self, connection: MirrorConnection, changes: _Changes, objects: Mapping[_Key, PostgresqlObject]
    ) -> None:
        def select(keys: Iterable[_Key], source: Mapping[_Key, PostgresqlObject]) -> list[PostgresqlObject]:
            functions = (source[key] for key in keys if key[0] == "FUNCTION" and key in source)
            return [one for one in functions if read_routine(one.statements[0]).is_trigger]

        new = {name_trigger_function(one): one for one in select([*changes.missing, *changes.replaced], objects)}
        old = set(map(name_trigger_function, select(changes.obsolete, self._objects)))
        statements = [f"DROP FUNCTION IF EXISTS {name}" for name in old - new.keys()]
        statements += [
            define_trigger_function(one.statements[0], name, self._session_names) for name, one in new.items()
        ]
        await _run(Connections(connection, connection), statements)

    def _add_removals(self, script: _Script, changes: _Changes) -> None:
        removed = [((_RELATION, name), one) for name, each in changes.alterations.items() for one in each.removed]
        for key, detail in sorted(removed, key=lambda pair: not pair[1].parent):
            if detail.statement in self._rejected.get(key, ()):
                self._rejected[key].remove(detail.statement)
            else:
                script.add(key, [detail.undo], is_required=True)
        for key in (*changes.obsolete, *changes.replaced):
            self._rejected.pop(key, None)
        for kind, name in changes.obsolete:
            drop = (
                f"CALL mirror_drop({quote_literal(name)})"
                if kind == _RELATION
                else f"DROP {kind} IF EXISTS {name} CASCADE"
            )
            script.add((kind, name), [drop], may_repeat=False)

    def _add_object(self, script: _Script, one: PostgresqlObject, changes: _Changes) -> None:
        key = one.kind, one.identity
        first, *rest = write_object(one, self._account, self._session_names, self._unshared_names)
        if key in changes.replaced:
            first += f"; COMMENT ON {one.kind} {one.identity} IS NULL"
        oid = _FIRST_TYPE_OID + 2 * one.id if one.kind in ("TYPE", "DOMAIN") else 0
        script.steps.append(_Step(key, first, is_required=key in changes.replaced, type_oid=oid))
        script.add(key, rest, is_late=True)

    def _add_relations(
        self, script: _Script, changes: _Changes, created: Mapping[str, Definition], wanted: Mapping[str, Definition]
    ) -> None:
        details = [(name, one) for name, new in created.items() for one in (*new.details, *new.foreign_keys)]
        for name, new in sorted(created.items(), key=lambda item: item[1].kind == "MATERIALIZED VIEW"):
            script.add(
                (_RELATION, name),
                new.creations[: 1 if new.kind == "MATERIALIZED VIEW" else None],
                may_repeat=new.kind != "TABLE",
            )
        for name, alteration in changes.alterations.items():
            script.add((_RELATION, name), alteration.statements, is_required=True)
            details += [(name, one) for one in alteration.added]
        # The keys of other tables were dropped with their parent.
        dropped = {name for name in created if (_RELATION, name) in changes.obsolete}
        for name, child in wanted.items() if dropped else ():
            details += [(name, key) for key in child.foreign_keys if key.parent in dropped]
        restricted = {one.parent for _, one in details if one.parent and wanted[one.parent].grants}
        for name in restricted:
            script.add((_RELATION, name), [f"GRANT REFERENCES ON {name} TO CURRENT_USER"])
        for name, detail in sorted(dict.fromkeys(details), key=lambda pair: bool(pair[1].parent)):
            script.add((_RELATION, name), [detail.statement])
        for name in {*created, *restricted}:
            script.add((_RELATION, name), wanted[name].grants, is_late=True)

    def _add_retries(self, script: _Script, changed_names: Sequence[str], *, has_new_objects: bool) -> None:
        planned = {step.statement for step in script.steps}
        for key, statements in list(self._rejected.items()):
            may_succeed = has_new_objects or key[0] != _RELATION
            if may_succeed or any(name in statement for statement in statements for name in changed_names):
                script.add(key, [one for one in self._rejected.pop(key) if one not in planned])


class _Step(NamedTuple):
    """A statement belongs to the object `key`, which is created again if a step that `is_required` fails."""

    key: _Key
    statement: str
    is_required: bool = False
    may_repeat: bool = True
    #: The object id for the type that the statement creates.
    type_oid: int = 0


class _Script:
    """Runs statements in as few transactions as possible, so that other sessions rarely see a part of an update."""

    def __init__(self, connections: Connections) -> None:
        self._connections = connections
        self.steps: list[_Step] = []
        self._late_steps: list[_Step] = []

    def add(
        self,
        key: _Key,
        statements: Iterable[str],
        *,
        is_required: bool = False,
        may_repeat: bool = True,
        is_late: bool = False,
    ) -> None:
        steps = self._late_steps if is_late else self.steps
        steps += [_Step(key, statement, is_required, may_repeat and not is_required) for statement in statements]

    async def run(self) -> list[_Step]:
        """Return the steps that still fail when no other one succeeds. A view can be older than the views it reads."""
        pending = [*self.steps, *self._late_steps]
        self.steps = []
        self._late_steps = []
        abandoned: list[_Step] = []
        while pending:
            failed = await self._run_once(pending)
            if len(failed) == len(pending):
                break
            abandoned += [step for step in failed if not step.may_repeat]
            pending = [step for step in failed if step.may_repeat]
        if abandoned or pending:
            log.debug("PostgreSQL rejects %d statements of a mirror's update", len(abandoned) + len(pending))
        return [step for step in (*abandoned, *pending) if step.may_repeat or step.is_required]

    async def _run_once(self, steps: Sequence[_Step]) -> list[_Step]:
        failed: list[_Step] = []
        start = 0
        for end, last in enumerate(steps, 1):
            if last.type_oid or end == len(steps):
                numbers = await _run(self._connections, [step.statement for step in steps[start:end]])
                failed += [steps[start + number] for number in numbers]
                start = end
            if last.type_oid and failed[-1:] != [last]:
                sql = "SELECT mirror_renumber_type($1, $2)"
                await self._connections.superuser.query(sql, [quote_keywords(last.key[1]), str(last.type_oid)])
        return failed


def select_objects(catalog: Catalog, database: str, definitions: Collection[str]) -> dict[_Key, PostgresqlObject]:
    """Return the objects of a database, except those whose names MySQL has taken."""
    return {
        key[1:]: one
        for key, one in catalog.objects.items()
        if key[0] == database and (one.kind not in RELATION_KINDS or qualify_object(one) not in definitions)
    }


def _has_user_type(definition: Definition) -> bool:
    return any(one.postgresql is not None and "." in one.postgresql.type_name for one in definition.columns.values())


def _rank(one: PostgresqlObject) -> tuple[bool, int]:
    return one.kind not in ("SCHEMA", "EXTENSION"), one.id  # An older object may have moved into those.


async def _run(connections: Connections, statements: Sequence[str]) -> list[int]:
    """Run statements, and return the positions of those that PostgreSQL rejects."""
    # Identities, types and indexes are stored with the quotes of the version that has printed them.
    valid = [quote_keywords(text).replace("\0", "\ufffd").encode(errors="replace").decode() for text in statements]
    failed = []
    for start in range(0, len(valid), _BATCH_SIZE):
        failed += [start + at for at in await _run_with_privileges(connections, valid[start : start + _BATCH_SIZE])]
    return failed


async def _run_with_privileges(connections: Connections, statements: Sequence[str]) -> list[int]:
    """Allow the routines that a batch names only within its transaction, so that no session can call them."""
    text = " ".join(statements) if connections.denied else ""
    if not (named := [one.identity for one in connections.denied if one.name.replace('"', '""') in text]):
        return await _run_batch(connections, json.dumps(statements))
    allow, deny = (write_callers(dict.fromkeys(named, one)) for one in (Callers.ACCOUNT, Callers.NOBODY))
    failed = await _run_batch(connections, json.dumps([allow, *statements, deny]))
    if 0 in failed or len(statements) + 1 in failed:
        raise PgError("XX000", "the mirror has rejected the privileges on its routines")
    return [at - 1 for at in failed]


async def _run_batch(connections: Connections, batch: str) -> list[int]:
    """Run statements. As on a PostgreSQL standby, sessions whose locks delay them for too long are ended."""
    sql = "SELECT * FROM pg_catalog.mirror_try($1)"
    try:
        response = await connections.owner.query(sql, [batch])
    except PgError as error:
        if error.sqlstate not in _LOCK_FAILURES:
            raise
        await connections.superuser.query(_END_LOCK_HOLDERS)
        response = await connections.owner.query(sql, [batch])
    return [int(str(number)) for (number,) in response.decode_rows()]

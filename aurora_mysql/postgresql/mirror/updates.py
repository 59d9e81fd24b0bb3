"""Bring a mirror database up to date. A changed relation or object is dropped and created again.

The definitions contain users' expressions, which PostgreSQL may evaluate, so they run with the account's own role.
"""

from __future__ import annotations

import json
import logging
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.catalog.postgresql import PostgresqlObject
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.lexer import quote_name
from aurora_mysql.postgresql.mirror.builtins import Builtins, load_user_objects
from aurora_mysql.postgresql.mirror.connection import MirrorConnection
from aurora_mysql.postgresql.mirror.definitions import Definition
from aurora_mysql.postgresql.mirror.schema import Attribute, MirrorSchema, Relation
from aurora_mysql.postgresql.mirror.template import fetch_objects

log = logging.getLogger(__name__)

LOCK_TIMEOUT = "2s"
#: This bounds the locks of one transaction, for which PostgreSQL has a fixed amount of memory.
_BATCH_SIZE = 200
_LOCK_FAILURES = ("55P03", "40P01")
_END_LOCK_HOLDERS = """
SELECT pg_terminate_backend(pid) FROM pg_locks JOIN pg_class c ON c.oid = relation
WHERE database = (SELECT oid FROM mirror_pg_database WHERE datname = mirror_current_database())
    AND mirror_is_user_schema(relnamespace) AND pid <> pg_backend_pid()"""
_DESCRIBE = """
SELECT name, oid::bigint, CASE relkind WHEN 'v' THEN pg_get_viewdef(oid) END AS query,
    ARRAY(SELECT json_build_array(base.oid::bigint, base.typmod, attidentity = 'a', attgenerated <> '',
              format_type(atttypid, atttypmod), atttypid::bigint * (typtype = 'd')::int, pg_get_expr(typdefaultbin, 0))
          FROM pg_attribute JOIN pg_type t ON t.oid = atttypid, mirror_find_base(atttypid, atttypmod) base
          WHERE attrelid = c.oid AND attnum > 0 ORDER BY attnum) AS attributes,
    (SELECT json_object_agg(conname, oid::bigint) FROM pg_constraint
     WHERE conrelid = c.oid AND contype IN ('p', 'u')) AS keys
FROM json_array_elements_text($1) name JOIN pg_class c ON c.oid = mirror_to_regclass(name)"""
#: A type and its array type have these object ids plus twice the id of their definition. The mirror's own stay below.
_FIRST_TYPE_OID = 1_000_000_000
_RELATION_KINDS = ("VIEW", "SEQUENCE")
_Key = tuple[str, str, str]


class Connections(NamedTuple):
    owner: MirrorConnection
    superuser: MirrorConnection


class Contents:
    """The relations and objects that one mirror database has. After a failed update, the next one repeats the work."""

    def __init__(self) -> None:
        self.definitions: dict[str, Definition] = {}
        self._objects: dict[_Key, PostgresqlObject] = {}
        #: The statements that drop what is obsolete or may be incomplete.
        self._drops: set[str] = set()
        self._descriptions: dict[str, dict[str, Any]] = {}
        self._added: Builtins | None = None

    def matches(self, wanted: Mapping[str, Definition], objects: Mapping[_Key, PostgresqlObject]) -> bool:
        has_objects = self._objects.keys() == objects.keys() and not self._list_changed(objects)
        return not self._drops and self.definitions == wanted and has_objects

    async def update(
        self, connections: Connections, wanted: Mapping[str, Definition], objects: Mapping[_Key, PostgresqlObject]
    ) -> None:
        self._forget_obsolete(wanted, objects)
        added = {name: new for name, new in wanted.items() if name not in self.definitions}
        new_objects = [new for key, new in objects.items() if key not in self._objects]
        # A sequence would be dropped with the table that owns it, and take the defaults of other tables along.
        kept_sequences = [one for one in self._objects.values() if one.kind == "SEQUENCE" and len(one.statements) > 1]
        statements = [*(f"ALTER SEQUENCE {one.identity} OWNED BY NONE" for one in kept_sequences), *self._drops]
        self._drops.update(map(_build_drop, added.values()), map(_build_drop, new_objects))
        await _run(connections, statements)
        await _create_objects(connections, new_objects)
        await _run(connections, _list_statements(added, wanted))
        await _complete_objects(connections, objects.values())
        await self._describe(connections.superuser, added.values(), objects.values())
        self.definitions, self._objects = dict(wanted), dict(objects)
        self._drops.clear()

    def _list_changed(self, objects: Mapping[_Key, PostgresqlObject]) -> list[PostgresqlObject]:
        pairs = [(old, objects.get(key)) for key, old in self._objects.items()]
        return [old for old, new in pairs if new is None or (new.id, new.statements) != (old.id, old.statements)]

    def _forget_obsolete(self, wanted: Mapping[str, Definition], objects: Mapping[_Key, PostgresqlObject]) -> None:
        """Add to the drops what has changed, and what may depend on a changed object."""
        obsolete = {name for name, old in self.definitions.items() if wanted.get(name) != old}
        pending = self._list_changed(objects)
        while pending:
            if (old := self._objects.pop(pending.pop().key, None)) is None:
                continue
            self._drops.add(_build_drop(old))
            if old.kind != "VIEW":  # only views depend on views, and every update replaces those
                word = "" if old.kind == "EXTENSION" else re.split("['\"]", old.name)[0]
                obsolete.update(name for name, one in self.definitions.items() if _mentions(one, word))
                pending += [one for one in self._objects.values() if _mentions(one, word)]
        for name in obsolete:
            definition = self.definitions.pop(name)
            self._descriptions.pop(name, None)
            self._descriptions.pop(definition.qualify(definition.sequence_name), None)
            self._drops.add(_build_drop(definition))

    async def _describe(
        self, connection: MirrorConnection, added: Collection[Definition], objects: Collection[PostgresqlObject]
    ) -> None:
        names = [new.qualify(name) for new in added for name in (new.name, new.sequence_name) if name]
        for name in [name for name, description in self._descriptions.items() if description.get("is_object")]:
            del self._descriptions[name]
        relations = [_qualify(one) for one in objects if one.kind in _RELATION_KINDS]
        for is_object, group in ((False, names), (True, relations)):
            for batch in _encode_batches(group):
                for row in await fetch_objects(connection, _DESCRIBE, batch):
                    self._descriptions.setdefault(row["name"], {**row, "is_object": is_object})
        self._added = await load_user_objects(connection) if objects else None

    def build_schema(
        self,
        catalog: Catalog,
        definitions: Mapping[str, Definition],
        objects: Iterable[PostgresqlObject],
        last_oid: int,
    ) -> MirrorSchema:
        relations, views, sequences = {}, {}, dict[int, Table | PostgresqlObject]()
        for name, definition in definitions.items():
            if description := self._descriptions.get(name):
                relations[description["oid"]] = _build_relation(definition, description)
            sequence = self._descriptions.get(definition.qualify(definition.sequence_name))
            if isinstance(definition.source, Table) and sequence:
                sequences[sequence["oid"]] = definition.source
        for one in objects:
            description = self._descriptions.get(_qualify(one)) if one.kind in _RELATION_KINDS else None
            if description and description["is_object"] and one.kind == "VIEW":
                views[description["oid"]] = description["query"]
            elif description and description["is_object"]:
                sequences[description["oid"]] = one
        return MirrorSchema(catalog, relations, sequences, views, self._added, last_oid)


def select_objects(catalog: Catalog, database: str, definitions: Collection[str] = ()) -> dict[_Key, PostgresqlObject]:
    """Return the objects of a database in the order of their creation, except those whose names MySQL has taken."""
    own = sorted((one for key, one in catalog.objects.items() if key[0] == database), key=lambda one: one.id)
    own.sort(key=lambda one: one.kind not in ("SCHEMA", "EXTENSION"))  # an older object may have moved into them
    return {one.key: one for one in own if one.kind not in _RELATION_KINDS or _qualify(one) not in definitions}


def _qualify(definition: PostgresqlObject) -> str:
    return f"{quote_name(definition.schema)}.{quote_name(definition.name)}"


def _mentions(definition: Definition | PostgresqlObject, word: str) -> bool:
    return any(word in statement for statement in definition.statements)


def _build_drop(definition: Definition | PostgresqlObject) -> str:
    name = definition.qualified_name if isinstance(definition, Definition) else definition.identity
    return f"DROP {definition.kind} IF EXISTS {name} CASCADE"


async def _create_objects(connections: Connections, objects: Iterable[PostgresqlObject]) -> None:
    statements = []
    for new in objects:
        if new.kind != "VIEW":
            statements.append(new.statements[0])
        if new.kind in ("TYPE", "DOMAIN"):
            await _run(connections, statements)
            statements = []
            oid = str(_FIRST_TYPE_OID + 2 * new.id)
            await connections.superuser.query("SELECT mirror_renumber_type($1, $2)", [new.identity, oid])
    await _run(connections, statements)


def _list_statements(added: Mapping[str, Definition], wanted: Mapping[str, Definition]) -> list[str]:
    keys = [key for name, child in wanted.items() for key in child.foreign_keys if name in added or key[0] in added]
    restricted = {parent for parent, _ in keys if wanted[parent].grants}
    statements = [statement for new in added.values() for statement in new.statements]
    statements += _list_shared_defaults(added, wanted)
    statements += [f"GRANT REFERENCES ON {name} TO CURRENT_USER" for name in restricted]
    statements += [statement for _, statement in keys]
    return statements + [statement for name in {*added, *restricted} for statement in wanted[name].grants]


def _list_shared_defaults(added: Mapping[str, Definition], wanted: Mapping[str, Definition]) -> list[str]:
    """Return the defaults that use the sequence of an added table. They came before it, or were dropped with it."""
    sequences = [re.split("['\"]", new.sequence_name)[0] for new in added.values() if new.sequence_name]
    calls = [one for table in wanted.values() for one in table.statements if "nextval(" in one] if sequences else []
    defaults = [one for one in calls if one.startswith("ALTER TABLE") and " SET DEFAULT " in one]
    return [default for default in defaults if any(name in default for name in sequences)]


async def _complete_objects(connections: Connections, objects: Collection[PostgresqlObject]) -> None:
    """Create what may have been dropped with a table. A view can be older than the views that it reads."""
    pending = [
        statement for one in objects for statement in one.statements[0 if one.kind in ("VIEW", "FUNCTION") else 1 :]
    ]
    while pending and len(failed := await _run(connections, pending)) < len(pending):
        pending = failed


async def _run(connections: Connections, statements: Sequence[str]) -> list[str]:
    """Run statements, and return those that PostgreSQL rejects."""
    failed = []
    for batch in _encode_batches(statements):
        failed += await _run_batch(connections, batch)
    return failed


def _encode_batches(texts: Sequence[str]) -> list[str]:
    valid = [text.replace("\0", "\ufffd").encode(errors="replace").decode() for text in texts]
    return [json.dumps(valid[start : start + _BATCH_SIZE]) for start in range(0, len(valid), _BATCH_SIZE)]


async def _run_batch(connections: Connections, batch: str) -> list[str]:
    """Run statements. As on a PostgreSQL standby, sessions whose locks delay them for too long are ended."""
    sql = "SELECT * FROM mirror_try($1)"
    try:
        response = await connections.owner.query(sql, [batch])
    except PgError as error:
        if error.sqlstate not in _LOCK_FAILURES:
            raise
        await connections.superuser.query(_END_LOCK_HOLDERS)
        response = await connections.owner.query(sql, [batch])
    rows = response.decode_rows()
    if rows:
        log.info("the mirror omits definitions that PostgreSQL rejects: %s", [sqlstate for _, sqlstate in rows])
    return [str(statement) for statement, _ in rows]


def _build_relation(definition: Definition, description: Mapping[str, Any]) -> Relation:
    columns = zip(definition.columns, definition.positions, description["attributes"], strict=True)
    attributes = {number: Attribute(name, position, *rest) for number, (name, position, rest) in enumerate(columns, 1)}
    source, keys, index_names = definition.source, description["keys"] or {}, definition.index_names
    indexes = source.indexes if isinstance(source, Table) else ()
    constraints = {keys[name]: index for index in indexes if (name := index_names.get(index.name)) in keys}
    return Relation(description["oid"], source, attributes, definition.name, index_names, constraints)

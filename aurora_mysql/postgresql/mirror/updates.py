"""Bring the relations of a mirror database up to date. A changed relation is dropped and created again."""

from __future__ import annotations

import json
import logging
from collections.abc import Mapping, Sequence
from typing import Any

from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.postgresql.errors import PgError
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
    AND relnamespace = 'public'::regnamespace AND pid <> pg_backend_pid()"""
_DESCRIBE = """
SELECT relname AS name, oid::bigint,
    ARRAY(SELECT json_build_array(atttypid::bigint, atttypmod, attidentity = 'a', attgenerated <> '')
          FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 ORDER BY attnum) AS attributes,
    (SELECT json_object_agg(conname, oid::bigint) FROM pg_constraint
     WHERE conrelid = c.oid AND contype IN ('p', 'u')) AS keys
FROM pg_class c
WHERE relnamespace = 'public'::regnamespace AND relname = ANY (ARRAY(SELECT json_array_elements_text($1)::name))"""


class Contents:
    """The relations that one mirror database has. After a failed update, the next one repeats the work."""

    def __init__(self) -> None:
        self.definitions: dict[str, Definition] = {}
        #: The statements that drop the relations which are obsolete or may be incomplete.
        self._drops: set[str] = set()
        self._descriptions: dict[str, dict[str, Any]] = {}

    def matches(self, wanted: Mapping[str, Definition]) -> bool:
        return not self._drops and self.definitions == wanted

    async def update(self, connection: MirrorConnection, wanted: Mapping[str, Definition]) -> None:
        for old in [old for name, old in self.definitions.items() if wanted.get(name) != old]:
            del self.definitions[old.name]
            self._descriptions.pop(old.name, None)
            self._descriptions.pop(old.sequence_name, None)
            self._drops.add(_build_drop(old))
        added = {name: new for name, new in wanted.items() if name not in self.definitions}
        statements = [*self._drops, *(statement for new in added.values() for statement in new.statements + new.grants)]
        for name, child in wanted.items():
            statements += [statement for parent, statement in child.foreign_keys if name in added or parent in added]
        self._drops.update(map(_build_drop, added.values()))
        for batch in _encode_batches(statements):
            await _run_batch(connection, batch)
        for batch in _encode_batches([name for new in added.values() for name in (new.name, new.sequence_name)]):
            self._descriptions |= {row["name"]: row for row in await fetch_objects(connection, _DESCRIBE, batch)}
        self.definitions = dict(wanted)
        self._drops.clear()

    def build_schema(self, catalog: Catalog, definitions: Mapping[str, Definition], last_oid: int) -> MirrorSchema:
        relations, sequences = {}, {}
        for definition in definitions.values():
            if description := self._descriptions.get(definition.name):
                relations[description["oid"]] = _build_relation(definition, description)
            if isinstance(definition.source, Table) and (sequence := self._descriptions.get(definition.sequence_name)):
                sequences[sequence["oid"]] = definition.source
        return MirrorSchema(catalog, relations, sequences, last_oid)


def _build_drop(definition: Definition) -> str:
    return f"DROP {definition.kind} IF EXISTS {definition.qualified_name} CASCADE"


def _encode_batches(texts: Sequence[str]) -> list[str]:
    valid = [text.replace("\0", "\ufffd").encode(errors="replace").decode() for text in texts]
    return [json.dumps(valid[start : start + _BATCH_SIZE]) for start in range(0, len(valid), _BATCH_SIZE)]


async def _run_batch(connection: MirrorConnection, batch: str) -> None:
    """Run statements. As on a PostgreSQL standby, sessions whose locks delay them for too long are ended."""
    try:
        response = await connection.query("SELECT mirror_try($1)", [batch])
    except PgError as error:
        if error.sqlstate not in _LOCK_FAILURES:
            raise
        await connection.query(_END_LOCK_HOLDERS)
        response = await connection.query("SELECT mirror_try($1)", [batch])
    if response.data_rows:
        log.info("the mirror omits definitions that PostgreSQL rejects: %s", response.decode_rows())


def _build_relation(definition: Definition, description: Mapping[str, Any]) -> Relation:
    columns = zip(definition.columns, definition.positions, description["attributes"], strict=True)
    attributes = {number: Attribute(name, position, *rest) for number, (name, position, rest) in enumerate(columns, 1)}
    source, keys, index_names = definition.source, description["keys"] or {}, definition.index_names
    indexes = source.indexes if isinstance(source, Table) else ()
    constraints = {keys[name]: index for index in indexes if (name := index_names.get(index.name)) in keys}
    return Relation(description["oid"], source, attributes, definition.name, index_names, constraints)

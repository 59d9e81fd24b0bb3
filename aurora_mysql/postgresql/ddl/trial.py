"""Run a schema statement in the mirror with the client's role, describe the tables that it locked, and roll it back."""

from __future__ import annotations

import json
import re
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from importlib.resources import files
from typing import Any, NamedTuple

from aurora_mysql.catalog.model import Table, View
from aurora_mysql.postgresql.ddl.forms import Form
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.lexer import quote_literal, quote_name
from aurora_mysql.postgresql.mirror.connection import MirrorConnection, Response
from aurora_mysql.postgresql.mirror.databases import MirrorDatabase
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.mirror.template import fetch_objects
from aurora_mysql.postgresql.rows.storage import write_assignment_cast
from aurora_mysql.postgresql.statement import Session

_DESCRIBE = files(__package__).joinpath("describe.sql").read_text()
_LIST_TOUCHED = files(__package__).joinpath("list_touched.sql").read_text()
_DESCRIBE_OBJECTS = files(__package__).joinpath("describe_objects.sql").read_text()
#: Definitions are stored with qualified names, and their constants must mean the same in every session.
_CANONICAL_SETTINGS = (
    "SET LOCAL search_path = ''; SET LOCAL IntervalStyle = postgres; SET LOCAL quote_all_identifiers = off"
)
#: A trial has these of the session's settings, since they may change what a schema statement means.
_CLIENT_SETTINGS = (
    *("TimeZone", "DateStyle", "IntervalStyle", "timezone_abbreviations", "transform_null_equals", "xmloption"),
    *("check_function_bodies", "client_min_messages", "default_text_search_config"),
    *("plpgsql.extra_errors", "plpgsql.extra_warnings"),
)
_FROM_CURRENT = re.compile(r"\bSET\s+([\w.]+)\s+FROM\s+CURRENT\b", re.IGNORECASE)
_LIST_SEQUENCE_OWNERS = """
    SELECT objid, refobjid FROM pg_catalog.pg_depend JOIN pg_catalog.pg_sequence ON seqrelid = objid
    WHERE classid = refclassid AND classid = 'pg_catalog.pg_class'::pg_catalog.regclass"""
_NEEDS_VALUE = """
    SELECT typdefaultbin IS NOT NULL OR EXISTS (SELECT FROM mirror_try($1)) FROM pg_type WHERE oid = $2::regtype"""
#: The account's other sessions may be waiting for the trial to end.
_LIMITS = {"statement_timeout": "30s"}


@dataclass
class PgColumn:
    """A column. `value` is the text of its constant default or of its sequence's position, after the statement.

    `needs_value` is that of `PostgresqlColumn`, after the statement.
    """

    number: int
    name: str
    type_name: str
    base_name: str
    is_nullable: bool
    #: PostgreSQL 18 gives each NOT NULL constraint a name.
    not_null_name: str | None
    has_c_collation: bool
    expression: str | None
    is_generated: bool
    has_constant_default: bool | None
    identity: str | None
    sequence_name: str | None
    sequence_oid: int | None
    start: int | None
    minimum: int | None
    maximum: int | None
    comment: str
    value: str | None = field(default=None, compare=False)
    needs_value: bool = field(default=False, compare=False)


class KeyType(NamedTuple):
    """A part of a unique index has this base type. The fields of the element are None unless it is an array."""

    oid: int
    name: str
    is_enum: bool
    element_oid: int | None
    has_enum_elements: bool | None


@dataclass
class PgIndex:
    """An index. A change of a column's type gives its indexes and constraints new ids, so ids are not compared.

    Attributes:
        columns: 0 stands for an expression. `keys` has the text of each column or expression.
        definition: the text for `Index.postgresql`, which an index that `is_plain` may not need.
        is_referenced: it is not the primary key, and a foreign key needs it.
        key_types: empty unless the index is unique.
    """

    oid: int = field(compare=False)
    name: str
    is_primary: bool
    is_unique: bool
    is_constraint: bool
    columns: list[int]
    descending: list[bool]
    operator_class: str | None
    comment: str
    definition: str
    is_searchable: bool
    predicate: str | None
    keys: list[str] = field(compare=False)
    expression_columns: list[int]
    is_plain: bool
    has_distinct_nulls: bool
    is_referenced: bool = field(compare=False)
    key_types: list[KeyType] = field(compare=False)

    def __post_init__(self) -> None:
        self.key_types = [KeyType(*one) for one in self.key_types]

    @property
    def read_columns(self) -> list[int]:
        return [number for number in (*self.columns, *self.expression_columns) if number]


@dataclass
class PgConstraint:
    """A check, which has a `condition`, or a foreign key."""

    oid: int = field(compare=False)
    name: str
    condition: str | None
    columns: list[int]
    parent_oid: int
    parent_columns: list[int]
    #: The same columns in the order of the referenced index.
    parent_key: list[int] = field(compare=False)
    on_delete: str
    on_update: str
    deferral: str
    is_validated: bool


@dataclass
class PgTrigger:
    name: str
    definition: str
    is_enabled: bool


@dataclass
class PgObject:
    """Has the fields of `PostgresqlObject`. `sequence` is the increment, minimum, maximum, cycle and start.

    `owner_oid` is the relation that a sequence belongs to.
    """

    oid: int
    kind: str
    identity: str
    schema: str
    name: str
    labels: list[str]
    sequence: list[int] | None
    statements: list[str]
    owner_oid: int | None
    field_numbers: list[int]


@dataclass
class PgTable:
    oid: int
    name: str
    schema: str
    comment: str = ""
    query: str = ""
    has_row_security: bool = False
    #: The comments on constraints and triggers, by "KIND:name".
    part_comments: dict[str, str] = field(default_factory=dict)
    columns: list[PgColumn] = field(default_factory=list)
    indexes: list[PgIndex] = field(default_factory=list)
    constraints: list[PgConstraint] = field(default_factory=list)
    triggers: list[PgTrigger] = field(default_factory=list)


@dataclass(frozen=True)
class Trial:
    """What a statement has done. `positions` has the value of each sequence among the `locked` relations."""

    response: Response
    locked: list[int]
    before: dict[int, PgTable]
    after: dict[int, PgTable]
    objects_before: dict[int, PgObject]
    objects_after: dict[int, PgObject]
    positions: dict[int, int]


@asynccontextmanager
async def open_trial(session: Session, database: MirrorDatabase, sql: str = "") -> AsyncIterator[MirrorConnection]:
    """Return a connection in a transaction that is never committed. The caller holds `database`."""
    names = (*_CLIENT_SETTINGS, *map(str.lower, _FROM_CURRENT.findall(sql)))
    settings = {name: value for name in names if (value := session.settings.get(name))} | _LIMITS
    settings["search_path"] = session.mirrors.search_path
    calls = (
        f"pg_catalog.mirror_set_config('{name}', {quote_literal(value)}, true)" for name, value in settings.items()
    )
    # The session's own connection may be in a transaction with an old snapshot of the catalog.
    async with database.owner.use() as connection:
        session.ctx.on_kill.append(connection.cancel)
        try:
            await connection.run_script(f"BEGIN; SELECT {', '.join(calls)}")
            yield connection
            await connection.run_script("ROLLBACK")
        finally:
            session.ctx.on_kill.remove(connection.cancel)


async def try_statement(session: Session, database: MirrorDatabase, schema: MirrorSchema, form: Form) -> Trial:
    """Raise PostgreSQL's error for an invalid statement, and 0A000 if the result has a feature that MySQL lacks."""
    async with open_trial(session, database, form.sql) as connection:
        owners = [] if form.scope == "locked" else (await connection.query(_LIST_SEQUENCE_OWNERS)).decode_rows()
        response = await connection.query(form.sql)
        await connection.run_script(_CANONICAL_SETTINGS)
        (touched,) = await fetch_objects(connection, _LIST_TOUCHED, form.scope, str(bool(form.table_name)))
        locked: list[int] = touched["locked"]
        # A table that loses a sequence isn't locked, and would be missing afterwards as if it had been dropped.
        former_owners = [int(str(owner)) for sequence, owner in owners if int(str(sequence)) in locked]
        readers: list[int] = touched["readers"]
        relations = [*locked, *readers, *touched["tables"], *former_owners, *_list_following(schema, form, locked)]
        sources = {
            oid: schema.relations[oid].source for oid in (*relations, *touched["objects"]) if oid in schema.relations
        }
        mysql_views = _format_oids(oid for oid, source in sources.items() if isinstance(source, View))
        table_oids = _format_oids(relations)
        object_oids = _format_oids([*locked, *readers, *touched["tables"], *touched["objects"]])
        after = await _describe_tables(connection, table_oids)
        objects = await _describe_objects(connection, mysql_views, object_oids)
        await _compute_values(connection, after.values())
        sequences = [one for one in objects.values() if one.sequence and one.oid in locked]
        positions = {
            one.oid: int(await _select(connection, f"last_value FROM {one.identity}") or 0) for one in sequences
        }
        views = await _describe_mysql_views(connection, mysql_views)
        await _check_views_load(connection, [objects[oid] for oid in {*locked, *readers} & objects.keys()])
        await connection.run_script(f"ROLLBACK; BEGIN; {_CANONICAL_SETTINGS}")
        if await _describe_mysql_views(connection, mysql_views) != views:
            raise unsupported("changing a view of the MySQL endpoint")
        before = await _describe_tables(connection, table_oids)
        objects_before = await _describe_objects(connection, mysql_views, object_oids)
        return Trial(response, locked, before, after, objects_before, objects, positions)


def _list_following(schema: MirrorSchema, form: Form, locked: Iterable[int]) -> Iterable[int]:
    """Return the tables that the statement hasn't locked, but whose definitions may follow a new name."""
    if form.scope != "all":
        return ()
    if form.may_rename or not schema.sequences.keys().isdisjoint(locked):
        return schema.relations
    return [
        oid for oid, one in schema.relations.items() if isinstance(one.source, Table) and one.source.postgresql.query
    ]


def _format_oids(oids: Iterable[int]) -> str:
    return f"{{{','.join(map(str, oids))}}}"


async def _describe_tables(connection: MirrorConnection, oids: str) -> dict[int, PgTable]:
    tables, parts = {}, {"columns": PgColumn, "indexes": PgIndex, "constraints": PgConstraint, "triggers": PgTrigger}
    for row in map(_check_supported, await fetch_objects(connection, _DESCRIBE, oids)):
        for part, build in parts.items():
            row[part] = [build(**_check_supported(item)) for item in row[part]]
        tables[row["oid"]] = PgTable(**row)
    return tables


async def _describe_objects(connection: MirrorConnection, mysql_views: str, oids: str) -> dict[int, PgObject]:
    rows = await fetch_objects(connection, _DESCRIBE_OBJECTS, mysql_views, oids)
    return {row["oid"]: PgObject(**_check_supported(row)) for row in rows}


async def _check_views_load(connection: MirrorConnection, objects: Iterable[PgObject]) -> None:
    """Raise 0A000 for a view whose text PostgreSQL prints but doesn't accept, because every mirror would lose it."""
    if views := [one for one in objects if one.kind == "VIEW"]:
        statements = json.dumps([one.statements[0] for one in views])
        for (at,) in (await connection.query("SELECT * FROM mirror_try($1)", [statements])).decode_rows():
            feature = f"a statement after which the view {views[int(str(at))].name} could not be dumped and restored"
            raise unsupported(feature, "Write the view's query differently, or drop the view first.")


async def _describe_mysql_views(connection: MirrorConnection, views: str) -> object:
    """Return a value that changes whenever one of the `views` does."""
    sql = """SELECT oid::regclass, pg_get_viewdef(oid), relhastriggers, obj_description(oid, 'pg_class') FROM pg_class
        WHERE oid = ANY ($1::oid[]) ORDER BY oid"""
    return None if views == "{}" else (await connection.query(sql, [views])).data_rows


def _check_supported(description: dict[str, Any]) -> dict[str, Any]:
    if refusal := description.pop("refusal"):
        raise unsupported(refusal)
    return description


async def _compute_values(connection: MirrorConnection, tables: Iterable[PgTable]) -> None:
    for table in tables:
        expressions = []
        for column in table.columns:
            if column.base_name not in (column.type_name, "enum"):
                cast = json.dumps([f"SELECT NULL::{column.type_name}"])
                response = await connection.query(_NEEDS_VALUE, [cast, column.type_name])
                column.needs_value = response.decode_rows() == [["t"]]
            if column.identity or column.has_constant_default:
                expressions.append((column, _write_value(table, column)))
        if expressions:
            (values,) = (await connection.query(f"SELECT {', '.join(sql for _, sql in expressions)}")).decode_rows()
            for (column, _), value in zip(expressions, values, strict=True):
                column.value = value


def _write_value(table: PgTable, column: PgColumn) -> str:
    if column.identity:
        return f"(SELECT last_value FROM {quote_name(table.schema)}.{quote_name(str(column.sequence_name))})"
    # An explicit cast would truncate a string that is too long.
    is_string = column.base_name.startswith("char") and not column.base_name.endswith("]")
    type_names = ("text", "text") if is_string else (column.type_name, column.base_name)
    sql = write_assignment_cast(str(column.expression), *type_names)
    has_zone = column.base_name.startswith("timestamp") and column.base_name.endswith("with time zone")
    return sql + (" AT TIME ZONE 'UTC'" if has_zone else "")


async def _select(connection: MirrorConnection, sql: str) -> str | None:
    return (await connection.query(f"SELECT {sql}")).decode_rows()[0][0]

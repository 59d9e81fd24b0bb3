"""The types, functions and operators that query trees refer to by object id."""

from __future__ import annotations

import asyncio
import json
from collections import ChainMap
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, cast

from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.lexer import quote_name
from aurora_mysql.postgresql.mirror.connection import MirrorConnection

_QUERY = """
WITH RECURSIVE bases (oid, base) AS (
    SELECT oid, typbasetype FROM pg_catalog.pg_type WHERE typtype = 'd'
    UNION ALL SELECT b.oid, typbasetype FROM bases b JOIN pg_catalog.pg_type t ON t.oid = base AND typtype = 'd')
SELECT (SELECT json_agg(json_build_array(
            oid::int8, format('%s."%s"', typnamespace::regnamespace, replace(typname, '"', '""')),
            format_type(oid, NULL), CASE WHEN typlen < 0 THEN typelem::int8 ELSE 0 END,
            typarray::int8, typcollation <> 0,
            coalesce((SELECT base FROM bases WHERE oid = t.oid AND base NOT IN (SELECT oid FROM bases)), oid)::int8,
            CASE typtype WHEN 'e'
                THEN ARRAY(SELECT enumlabel FROM pg_enum WHERE enumtypid = t.oid ORDER BY enumsortorder) END,
            CASE typtype WHEN 'c' THEN ARRAY(
                SELECT attname FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0 ORDER BY attnum) END,
            typtypmod >= 0 OR EXISTS (
                SELECT FROM bases b JOIN pg_type d ON d.oid = base WHERE b.oid = t.oid AND d.typtypmod >= 0)))
        FROM pg_catalog.pg_type t WHERE {types}),
       (SELECT json_agg(json_build_array(oid::int8, {prefix}, proname, provolatile = 'v',
            provolatile <> 'i' AND pronamespace <> 'pg_catalog'::regnamespace AND prolang NOT IN (12, 13)))
        FROM pg_catalog.pg_proc, LATERAL (SELECT pronamespace) n (schema) WHERE {others}),
       (SELECT json_agg(json_build_array(oid::int8, {prefix} || oprname))
        FROM pg_catalog.pg_operator, LATERAL (SELECT oprnamespace) n (schema) WHERE {others})
"""
_BUILTIN_QUERY = _QUERY.format(types="oid < 16384", prefix="''", others="schema = 'pg_catalog'::regnamespace")
_USER_QUERY = _QUERY.format(
    types="""oid >= 16384 AND mirror_is_user_schema(typnamespace) AND NOT EXISTS (
        SELECT FROM pg_class c
        WHERE c.oid = (SELECT typrelid FROM pg_type WHERE oid IN (t.oid, t.typelem) AND typrelid <> 0)
            AND relkind <> 'c')""",
    prefix="schema::regnamespace || '.'",
    others="oid >= 16384 AND mirror_is_user_schema(schema)",
)


class Type(NamedTuple):
    """A type. A cast to `sql` implies no modifier; `name` is for messages. `element_oid` is 0 except for arrays.

    `base_oid` is the type's own id unless it is a domain, `labels` is None unless it is an enum, and `fields` is None
    unless it is a composite type. `has_modifier` is set for a domain over a type such as varchar(3).
    """

    sql: str
    name: str
    element_oid: int
    array_oid: int
    is_collatable: bool
    base_oid: int
    labels: Sequence[str] | None
    fields: Sequence[str] | None
    has_modifier: bool = False


class Function(NamedTuple):
    """A function. Unless it is built in, its `name` begins with its schema, as that of an operator does."""

    name: str
    sql: str
    is_volatile: bool
    may_use_tables: bool


class Builtins(NamedTuple):
    types: Mapping[int, Type]
    functions: Mapping[int, Function]
    operators: Mapping[int, str]

    def get_type(self, oid: int) -> Type:
        if oid not in self.types:
            raise unsupported("a value with the row type of a system catalog", "List the columns that you need.")
        return self.types[oid]

    def get_function(self, oid: int) -> Function:
        if oid not in self.functions:
            raise unsupported("this function over rows", "Call it in a query without tables.")
        return self.functions[oid]


_BY_VERSION: dict[str, Builtins] = {}


async def load_builtins(mirror: MirrorConnection, added: Builtins) -> Builtins:
    """Return the built-in objects, which are read once for each version of PostgreSQL, and those in `added`."""
    version = mirror.parameters["server_version"]
    if version not in _BY_VERSION:
        (row,) = (await mirror.query(_BUILTIN_QUERY)).decode_rows()
        _BY_VERSION[version] = await asyncio.to_thread(_decode, row)
    parts: list[Any] = [ChainMap(*pair) for pair in cast(Any, zip(_BY_VERSION[version], added, strict=True))]
    return Builtins(*parts)


async def load_user_objects(mirror: MirrorConnection) -> Builtins:
    """Return the objects of a database that its users and their extensions have defined."""
    return _decode((await mirror.query_prepared(_USER_QUERY, ())).decode_rows()[0])


def describe_row_type(name: str, oid: int, array_oid: int, fields: Sequence[str]) -> dict[int, Type]:
    """Return the type of a relation's rows, and its array type. `name` is qualified and quoted."""
    return {
        oid: Type(name, name, 0, array_oid, False, oid, None, fields),
        array_oid: Type(f"{name}[]", f"{name}[]", oid, 0, False, array_oid, None, None),
    }


def _decode(row: list[str | None]) -> Builtins:
    types, functions, operators = (json.loads(text or "[]") for text in row)
    return Builtins(
        {oid: Type(*fields) for oid, *fields in types},
        {
            oid: Function(prefix + name, (prefix or "pg_catalog.") + quote_name(name), *flags)
            for oid, prefix, name, *flags in functions
        },
        dict(operators),
    )


def qualify_operator(name: str) -> str:
    """Return the SQL for one of `Builtins.operators`."""
    return f" OPERATOR({name if '.' in name else f'pg_catalog.{name}'}) "

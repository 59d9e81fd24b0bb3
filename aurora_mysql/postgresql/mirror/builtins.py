"""The built-in types, functions and operators that query trees refer to by object id."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping
from typing import NamedTuple

from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.mirror.connection import MirrorConnection

_QUERY = """
SELECT (SELECT json_agg(json_build_array(oid::int8, format('%s."%s"', typnamespace::regnamespace, typname),
            format_type(oid, NULL), CASE WHEN typlen < 0 THEN typelem::int8 ELSE 0 END,
            typarray::int8, typcollation <> 0))
        FROM pg_catalog.pg_type WHERE oid < 16384),
       (SELECT json_agg(json_build_array(oid::int8, proname, provolatile = 'v'))
        FROM pg_catalog.pg_proc WHERE pronamespace = 'pg_catalog'::regnamespace),
       (SELECT json_agg(json_build_array(oid::int8, oprname)) FROM pg_catalog.pg_operator)
"""


class Type(NamedTuple):
    """A type. A cast to `sql` implies no modifier; `name` is for messages. `element_oid` is 0 except for arrays."""

    sql: str
    name: str
    element_oid: int
    array_oid: int
    is_collatable: bool


class Function(NamedTuple):
    name: str
    is_volatile: bool

    @property
    def sql(self) -> str:
        return f'pg_catalog."{self.name}"'


class Builtins(NamedTuple):
    types: Mapping[int, Type]
    functions: Mapping[int, Function]
    operators: Mapping[int, str]

    def get_type(self, oid: int) -> Type:
        if oid not in self.types:
            raise unsupported("a whole-row value", "List the columns that you need.")
        return self.types[oid]

    def get_function(self, oid: int) -> Function:
        if oid not in self.functions:
            raise unsupported("this function over rows", "Call it in a query without tables.")
        return self.functions[oid]


_BY_VERSION: dict[str, Builtins] = {}


async def load_builtins(mirror: MirrorConnection) -> Builtins:
    """Return the built-in objects, which are read once for each version of PostgreSQL."""
    version = mirror.parameters["server_version"]
    if version not in _BY_VERSION:
        (row,) = (await mirror.query(_QUERY)).decode_rows()
        _BY_VERSION[version] = await asyncio.to_thread(_decode, row)
    return _BY_VERSION[version]


def _decode(row: list[str | None]) -> Builtins:
    types, functions, operators = (json.loads(str(text)) for text in row)
    return Builtins(
        {oid: Type(*fields) for oid, *fields in types},
        {oid: Function(*fields) for oid, *fields in functions},
        dict(operators),
    )

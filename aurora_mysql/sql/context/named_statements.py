"""Keeps the statements from PREPARE equal in Python and in the core, which holds them among its user variables."""

from __future__ import annotations

import json
from collections.abc import Iterator, MutableMapping

from aurora_mysql.core import _native
from aurora_mysql.sql.context.prepared_statement import StatementSource
from aurora_mysql.sql.context.user_variables import is_native_name

#: `core/native/src/context/session_values.rs` has the same prefix.
_PREFIX = "\0"


def to_native_name(name: str) -> str:
    return _PREFIX + name


def encode_origin(source: StatementSource) -> str:
    """Return all but the text. The core runs a statement only in a program that has the same origin."""
    return json.dumps(source[1:])


class NamedStatements(MutableMapping[str, StatementSource]):
    """Maps lower-case names to statements. A statement stays the same object until it is replaced."""

    __slots__ = ("_native", "_sources")

    def __init__(self, native: _native.SessionValues) -> None:
        self._native = native
        self._sources: dict[str, StatementSource] = {}

    def _fetch(self) -> dict[str, StatementSource]:
        for name, sql, origin in self._native.take_changes(of_statements=True):
            if origin is None:
                self._sources.pop(name.removeprefix(_PREFIX), None)
            else:
                self._sources[name.removeprefix(_PREFIX)] = StatementSource(sql, *json.loads(origin))
        return self._sources

    def __getitem__(self, name: str) -> StatementSource:
        return self._fetch()[name]

    def __setitem__(self, name: str, source: StatementSource) -> None:
        self._sources[name] = source
        if is_native_name(name):
            self._native.set_statement(to_native_name(name), source.sql, encode_origin(source))

    def __delitem__(self, name: str) -> None:
        del self._fetch()[name]
        if is_native_name(name):
            self._native.remove(to_native_name(name))

    def __iter__(self) -> Iterator[str]:
        return iter(self._fetch())

    def __len__(self) -> int:
        return len(self._fetch())

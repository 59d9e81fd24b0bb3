"""Work out the MySQL indexes that a table needs after a change of its PostgreSQL indexes."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from enum import Enum, auto
from itertools import takewhile

from aurora_mysql.catalog.model import FUNCTIONAL_PREFIX, Column, ColumnType, Index, IndexPart, Table
from aurora_mysql.catalog.postgresql import PostgresqlColumn, PostgresqlKey
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.ddl.keys import MAX_KEY_BYTES, is_too_long
from aurora_mysql.postgresql.ddl.trial import KeyType, PgIndex
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.mirror import names
from aurora_mysql.postgresql.mirror.column_types import LONG_TEXT, can_be_key, get_base_name
from aurora_mysql.postgresql.translate.sort_keys import KEY_FUNCTIONS
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.statements.ddl.foreign_keys import find_covering_index
from aurora_mysql.sql.statements.show.create_statements import index_line

#: A character takes up to four bytes.
_MAX_KEY_CHARS = MAX_KEY_BYTES // 4
_PREFIX_CHARS = 191
_DIGEST_TYPE = ColumnType("binary", 32)
_HASHED_TYPES = (types.TEXT, types.VARCHAR, types.BYTEA)
#: The types without a sort key whose values are equal exactly if their texts are.
_TEXT_KEY_TYPES = ("ltree", "macaddr", "macaddr8", "tsvector", "int4range", "int8range", "daterange")

#: Turns one of PostgreSQL's expressions, with the type of its result or None, into MySQL's if that is possible.
Convert = Callable[[str, str | None], str | None]


class KeyKind(Enum):
    """A unique index is stored in one of these ways."""

    #: A MySQL key on the columns or expressions.
    VALUES = auto()
    #: A MySQL key that has the SHA-256 of each string, because the strings may be too long for a key.
    HASHES = auto()
    #: A key on a hidden column that the endpoint fills, because MySQL can't compute or compare the values.
    DIGEST = auto()


def match_indexes(old: Sequence[PgIndex], new: Sequence[PgIndex]) -> dict[str, PgIndex]:
    """Return the old index of each new one whose key is the same, by the new name."""
    return {
        index.name: previous
        for previous in old
        for index in new
        if (index.oid == previous.oid or index == previous) and index.is_primary == previous.is_primary
    }


def choose_key_kind(index: PgIndex, columns: Mapping[int, Column], convert: Convert) -> KeyKind:
    plain = [columns[number] for number in index.columns if number]
    expressions = [convert(key, None) for number, key in zip(index.columns, index.keys, strict=True) if not number]
    expressions += [] if index.predicate is None else [convert(index.predicate, "boolean")]
    if (
        None in expressions
        or not index.has_distinct_nulls
        or not all(can_be_key(get_base_name(c), c.type) for c in plain)
    ):
        return KeyKind.DIGEST
    is_long = is_too_long(columns[number].type for number in index.read_columns)
    can_hash = all(
        kind.oid in _HASHED_TYPES or not (number and is_too_long([columns[number].type]))
        for number, kind in zip(index.columns, index.key_types, strict=True)
    )
    return KeyKind.HASHES if is_long and can_hash and not (index.is_primary or index.is_referenced) else KeyKind.VALUES


def find_key_kind(table: Table, index: Index) -> KeyKind:
    columns = [table.columns[table.position[name.lower()]] for name in index.columns]
    if any(column.postgresql and column.postgresql.key for column in columns):
        return KeyKind.DIGEST
    hidden = (column.generated or "" for column in columns if column.name.startswith(FUNCTIONAL_PREFIX))
    return KeyKind.HASHES if index.postgresql and any("sha2(" in text for text in hidden) else KeyKind.VALUES


def is_functional(index: Index) -> bool:
    return any(name.startswith(FUNCTIONAL_PREFIX) for name in index.columns)


class IndexChange:
    """The indexes of `table` after a change. Those without parts exist only in PostgreSQL's catalogs.

    `columns` are the new ones by attribute number.
    """

    def __init__(self, table: Table, columns: Mapping[int, Column], convert: Convert) -> None:
        self._table, self._columns, self._convert = table, columns, convert
        self.indexes = [*table.indexes, *table.postgresql_indexes]
        #: The expressions of new functional keys, by the names of their parts.
        self._expressions: dict[str, str] = {}
        #: The hidden columns of the keys that the endpoint computes.
        self.key_columns: list[Column] = []
        #: The leading columns of the keys that can't serve searches themselves.
        self._searched: list[tuple[IndexPart, ...]] = []

    def build(self, new: PgIndex, kind: KeyKind) -> Index:
        if kind is KeyKind.DIGEST:
            taken = {column.name for column in (*self._table.columns, *self._columns.values(), *self.key_columns)}
            return self.keep(new, Index(new.name, (IndexPart(names.claim_name("pg_key_", taken)),), True), kind)
        parts = self._list_key_parts(new, kind) if new.is_unique else self._list_search_parts(new)
        return self.keep(new, Index("PRIMARY" if new.is_primary else new.name, tuple(parts), new.is_unique), kind)

    def keep(self, new: PgIndex, index: Index, kind: KeyKind) -> Index:
        """Return `index` with the definition of `new`, and note the hidden columns and indexes that it needs."""
        if kind is KeyKind.DIGEST:
            key = PostgresqlKey(
                tuple(map(_write_key, new.keys, new.key_types, strict=False)),
                new.predicate or "",
                new.has_distinct_nulls,
            )
            self.key_columns.append(
                Column(index.columns[0], _DIGEST_TYPE, invisible=True, postgresql=PostgresqlColumn(key=key))
            )
        if kind is not KeyKind.VALUES and (parts := self._list_search_parts(new)):
            self._searched.append(tuple(parts))
        is_expressed = new.is_plain and kind is KeyKind.VALUES and len(index.parts) == len(new.keys)
        return replace(index, comment=new.comment, postgresql="" if is_expressed else new.definition)

    def _list_key_parts(self, new: PgIndex, kind: KeyKind) -> list[IndexPart]:
        parts: list[IndexPart] = []
        for at, number in enumerate(new.columns):
            plain = backtick(self._columns[number].name) if number else ""
            sql = plain or self._convert(new.keys[at], None)
            if kind is KeyKind.HASHES and new.key_types[at].oid in _HASHED_TYPES:
                sql = f"unhex(sha2({sql}, 256))"
            if new.predicate is not None and not parts:  # a key with a NULL has no duplicates
                sql = f"CASE WHEN {self._convert(new.predicate, 'boolean')} THEN {sql} END"
            name = self._columns[number].name if sql == plain else f"{FUNCTIONAL_PREFIX}new!{len(self._expressions)}"
            if sql != plain:
                self._expressions[name] = str(sql)
            parts.append(IndexPart(name, None, new.descending[at]))
        return parts

    def _list_search_parts(self, new: PgIndex) -> list[IndexPart]:
        """Return the leading columns that MySQL can index. An index with a predicate becomes one of all rows."""
        numbers = list(takewhile(self._can_search, new.columns if new.is_searchable else ()))
        parts, share_chars = [], _MAX_KEY_CHARS // max(len(numbers), 1)
        for number, is_descending in dict(zip(numbers, new.descending, strict=False)).items():
            kind = self._columns[number].type
            is_string = kind.charset or kind.name == "varbinary"
            is_long = kind.name.endswith(("text", "blob")) or (is_string and (kind.length or 0) > share_chars)
            prefix = min(_PREFIX_CHARS, share_chars) if is_long else None
            parts.append(IndexPart(self._columns[number].name, prefix, is_descending))
        return parts

    def _can_search(self, number: int) -> bool:
        return bool(number) and can_be_key(get_base_name(self._columns[number]), self._columns[number].type)

    def keep_support_indexes(self, needed: Sequence[tuple[str, ...]]) -> None:
        """Keep exactly the hidden indexes that MySQL needs for foreign keys, AUTO_INCREMENT and searches."""
        existing = {index.parts: index for index in self.indexes if names.is_support_index(index)}
        taken = {index.name for index in self.indexes}
        self.indexes = [index for index in self.indexes if not names.is_support_index(index)]
        for parts in sorted([*(tuple(map(IndexPart, one)) for one in needed), *self._searched], key=len, reverse=True):
            stored = self._list_stored()
            covering = find_covering_index(replace(self._table, indexes=tuple(stored)), [part.column for part in parts])
            if covering is None and all(index.parts[: len(parts)] != parts for index in stored):
                name = names.claim_name(names.SUPPORT_INDEX_PREFIX + parts[0].column, taken)
                self.indexes.append(existing.get(parts) or Index(name, parts))

    def _list_stored(self) -> list[Index]:
        return [replace(index, postgresql="") for index in self.indexes if index.parts]

    def list_dropped(self) -> list[Index]:
        kept = self._list_stored()
        return [index for index in self._table.indexes if replace(index, postgresql="") not in kept]

    def list_added(self) -> list[tuple[Index, str]]:
        """Return the indexes that MySQL must create, each with its clause in CREATE TABLE."""
        existing = [replace(index, postgresql="") for index in self._table.indexes]
        return [(index, self._write_line(index)) for index in self._list_stored() if index not in existing]

    def _write_line(self, index: Index) -> str:
        hidden = [Column(name, LONG_TEXT, generated=sql) for name, sql in self._expressions.items()]
        return index_line(index, replace(self._table, columns=(*self._table.columns, *hidden)))


def _write_key(expression: str, kind: KeyType) -> str:
    """Return an expression that has a sort key, and whose values are equal exactly if those of `expression` are."""
    if kind.oid in KEY_FUNCTIONS or kind.element_oid in KEY_FUNCTIONS:
        return expression
    if kind.has_enum_elements:
        return f"({expression})::text[]"
    if kind.is_enum or kind.name in _TEXT_KEY_TYPES:
        return f"({expression})::text"
    if kind.name == "citext":
        return f"lower(({expression})::text)"
    raise unsupported(f"a key on a value of type {kind.name}", "Equal values may differ in their text.")

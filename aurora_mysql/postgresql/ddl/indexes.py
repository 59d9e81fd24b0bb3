"""Work out the MySQL indexes that a table needs after a change of its PostgreSQL indexes."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from itertools import takewhile

from aurora_mysql.catalog.model import FUNCTIONAL_PREFIX, Column, Index, IndexPart, Table
from aurora_mysql.postgresql.ddl.keys import MAX_KEY_BYTES
from aurora_mysql.postgresql.ddl.trial import PgIndex
from aurora_mysql.postgresql.mirror import names
from aurora_mysql.postgresql.mirror.column_types import LONG_TEXT, can_be_key, get_base_name
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.statements.ddl.foreign_keys import find_covering_index
from aurora_mysql.sql.statements.show.create_statements import index_line

#: A character takes up to four bytes.
_MAX_KEY_CHARS = MAX_KEY_BYTES // 4
_PREFIX_CHARS = 191


def match_indexes(old: Sequence[PgIndex], new: Sequence[PgIndex]) -> dict[str, PgIndex]:
    """Return the old index of each new one whose key is the same, by the new name."""
    return {
        index.name: previous
        for previous in old
        for index in new
        if (index.oid == previous.oid or index == previous) and index.is_primary == previous.is_primary
        # MySQL can't rename a column that a functional key reads.
        if not (_is_functional(index) and index.definition != previous.definition)
    }


def _is_functional(index: PgIndex) -> bool:
    return index.is_unique and (index.predicate is not None or 0 in index.columns)


class IndexChange:
    """The indexes of `table` after a change. Those without parts exist only in PostgreSQL's catalogs.

    `columns` are the new ones by attribute number, and `convert` turns a key's expression into MySQL's.
    """

    def __init__(self, table: Table, columns: Mapping[int, Column], convert: Callable[[str, str | None], str]) -> None:
        self._table, self._columns, self._convert = table, columns, convert
        self.indexes = [*table.indexes, *table.postgresql_indexes]
        #: The expressions of new functional keys, by the names of their parts.
        self._expressions: dict[str, str] = {}

    def build(self, new: PgIndex) -> Index:
        parts = self._list_key_parts(new) if new.is_unique else self._list_search_parts(new)
        return Index("PRIMARY" if new.is_primary else new.name, tuple(parts), new.is_unique)

    def _list_key_parts(self, new: PgIndex) -> list[IndexPart]:
        parts: list[IndexPart] = []
        for number, key, is_descending in zip(new.columns, new.keys, new.descending, strict=True):
            sql = backtick(self._columns[number].name) if number else self._convert(key, None)
            if new.predicate is not None and not parts:  # a key with a NULL has no duplicates
                sql, number = f"CASE WHEN {self._convert(new.predicate, 'boolean')} THEN {sql} END", 0
            name = self._columns[number].name if number else f"{FUNCTIONAL_PREFIX}new!{len(self._expressions)}"
            if not number:
                self._expressions[name] = sql
            parts.append(IndexPart(name, None, is_descending))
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
        """Keep exactly the hidden indexes that MySQL needs for foreign keys and the AUTO_INCREMENT column."""
        existing = {index.columns: index for index in self.indexes if names.is_support_index(index)}
        taken = {index.name for index in self.indexes}
        self.indexes = [index for index in self.indexes if not names.is_support_index(index)]
        for columns in sorted(needed, key=len, reverse=True):
            if find_covering_index(replace(self._table, indexes=tuple(self._list_stored())), columns) is None:
                name = names.claim_name(names.SUPPORT_INDEX_PREFIX + columns[0], taken)
                self.indexes.append(existing.get(columns) or Index(name, tuple(map(IndexPart, columns))))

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

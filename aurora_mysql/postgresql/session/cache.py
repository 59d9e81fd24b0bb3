"""The instance's cache of analysed statements and their plans."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Hashable
from dataclasses import dataclass
from functools import cache
from weakref import WeakKeyDictionary

from aurora_mysql.catalog.model import Table
from aurora_mysql.postgresql.mirror.databases import MirrorDatabase
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.session.code_variables import Template
from aurora_mysql.postgresql.session.schema_change import has_same_write_rules, list_kept_relations
from aurora_mysql.postgresql.session.searched_values import SearchedValues
from aurora_mysql.postgresql.session.table_locks import Intention
from aurora_mysql.postgresql.statement import Plan, Statement
from aurora_mysql.postgresql.tree import SELECT
from aurora_mysql.sql.context.shape_list import Shape
from aurora_mysql.sql.context.statement_record import StatementShape

MAX_CACHE_BYTES = 64 << 20
ENTRY_OVERHEAD_BYTES = 4096
_MAX_TEMPLATE_CHARS = 1 << 20
_TEMPLATE_OVERHEAD_CHARS = 200

#: The database, the settings, the text and the declared types of the parameters.
CacheKey = tuple[MirrorDatabase, str, str, tuple[int, ...]]


@dataclass(eq=False, slots=True)
class CachedStatement:
    """An analysed statement.

    Attributes:
        text, declared_types, settings_key: the parts of its key in the cache.
        table_oids: the engine's tables and views that it reads or writes.
        has_object_constants: the analysis has looked up a name in a string, as in 'name'::regclass.
        calls_functions: it may call a function that is not built in.
        calls_stable_code: it may call a STABLE function that reads tables.
        locks_rows: it or one of its subqueries has a locking clause.
    """

    statement: Statement
    shape: StatementShape
    size_bytes: int
    table_oids: frozenset[int]
    has_object_constants: bool
    needs_facts: bool
    changes_settings: bool
    calls_functions: bool
    calls_stable_code: bool
    locks_rows: bool = False
    plan: Plan | None = None
    #: For a statement without tables, whether the row executor has been tried.
    is_planned: bool = False
    text: str = ""
    declared_types: tuple[int, ...] = ()
    settings_key: str = ""
    executions: int = 0
    #: The entry for the instance's list of shapes, from the first execution on.
    listed: Shape | None = None
    #: From the first execution at SERIALIZABLE on.
    searches: SearchedValues | None = None
    #: From the first execution on.
    intentions: list[Intention] | None = None

    @property
    def reads_tables(self) -> bool:
        """False for a statement that only the mirror's catalog and functions take part in."""
        return bool(self.table_oids)

    @property
    def only_reads(self) -> bool:
        tree = self.statement.tree
        return tree is not None and tree["commandType"] == SELECT and not tree["hasModifyingCTE"]

    @property
    def has_effects(self) -> bool:
        """True if the statement itself may write or lock, whatever its functions do."""
        if self.statement.keyword == "EXPLAIN":
            return any(token.name in ("analyze", "analyse") for token in self.statement.tokens)
        return self.locks_rows or not self.only_reads


class Templates:
    """Keeps the statements of code whose variables were resolved for one schema, and starts again when it is full."""

    def __init__(self) -> None:
        self._by_key: dict[Hashable, Template] = {}
        self._size_chars = 0

    def get(self, key: Hashable) -> Template | None:
        return self._by_key.get(key)

    def add(self, key: Hashable, template: Template, size_chars: int) -> None:
        self._size_chars += size_chars + _TEMPLATE_OVERHEAD_CHARS
        if self._size_chars > _MAX_TEMPLATE_CHARS:
            self._by_key.clear()
            self._size_chars = 0
        else:
            self._by_key[key] = template


class StatementCache:
    """Evicts the least recently used statements, and those that depend on a changed definition or grant."""

    def __init__(self) -> None:
        self._entries: OrderedDict[CacheKey, CachedStatement] = OrderedDict()
        self._schemas: WeakKeyDictionary[MirrorDatabase, MirrorSchema] = WeakKeyDictionary()
        self._size_bytes = 0
        self.templates: WeakKeyDictionary[MirrorSchema, Templates] = WeakKeyDictionary()

    def __contains__(self, key: CacheKey) -> bool:
        return key in self._entries

    def get(self, key: CacheKey, schema: MirrorSchema) -> CachedStatement | None:
        """Return the statement for `schema`, which must be the newest one of its database."""
        entry = self._entries.get(key)
        if entry is None or entry.statement.schema is not schema:
            self._advance(key[0], schema)
            entry = self._entries.get(key)
        if entry is not None:
            self._entries.move_to_end(key)
        return entry

    def add(self, key: CacheKey, entry: CachedStatement) -> None:
        is_current = entry.statement.schema is self._schemas.get(key[0])
        if not is_current or key in self._entries or entry.size_bytes > MAX_CACHE_BYTES // 2:
            return
        self._entries[key] = entry
        self._size_bytes += entry.size_bytes
        while self._size_bytes > MAX_CACHE_BYTES:
            self._size_bytes -= self._entries.popitem(last=False)[1].size_bytes

    def _advance(self, database: MirrorDatabase, new: MirrorSchema) -> None:
        old = self._schemas.setdefault(database, new)
        if old is new:
            return
        self._schemas[database] = new
        kept_oids = list_kept_relations(old, new)

        @cache
        def is_written_alike(oid: int) -> bool:
            source = old.relations[oid].source
            return not isinstance(source, Table) or has_same_write_rules(source, old.catalog, new.catalog)

        for key, entry in [item for item in self._entries.items() if item[0][0] is database]:
            is_kept = entry.table_oids and entry.table_oids <= kept_oids and not entry.has_object_constants
            if is_kept and (entry.only_reads or all(map(is_written_alike, entry.table_oids))):
                entry.statement.schema = new
            else:
                self._size_bytes -= self._entries.pop(key).size_bytes

"""Decide from a statement's tokens, before it runs, whether a reader can run it.

Anything that is not recognized counts as a write, because the writer can run every statement.
"""

from __future__ import annotations

import asyncio
from collections.abc import Hashable, Sequence
from enum import IntEnum
from functools import reduce
from itertools import pairwise

from aurora_mysql.catalog.engine_versions import EngineVersion
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.catalog.name_case import lower_for_search
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.builtins import select_names
from aurora_mysql.sql.caches.text_cache import cut
from aurora_mysql.sql.context.prepared_statement import StatementSource
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.variables.variable_definitions import VARIABLES, split_scope
from aurora_mysql.sql.parse.mode_rewrite import normalize_names, split_in_mode
from aurora_mysql.sql.parse.statement_kinds import QUERY_TYPES, Trait, list_keywords
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode, parse_sql_mode
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.planning.statement_plans import LONG_SQL_THRESHOLD
from aurora_mysql.sql.statements.ddl.plan import SYSTEM_SCHEMAS


class Access(IntEnum):
    """What a statement needs. Of the first three, a higher one includes the lower ones."""

    #: Reads only replicated data.
    READ = 0
    #: Reads something that differs between instances, such as the process list or a global variable.
    INSTANCE_READ = 1
    #: Writes or locks.
    WRITE = 2
    #: Acts on the session or the instance, and reads no data.
    LOCAL = 3
    #: Begins a transaction in the session's default access mode.
    BEGIN = 4
    BEGIN_READ_ONLY = 5
    #: COMMIT or ROLLBACK of the whole transaction.
    END = 6


_INSTANCE_READS = list_keywords(Trait.INSTANCE_READ)
_LOCAL = list_keywords(Trait.LOCAL)
#: Reserved words that begin a write inside WITH or a stored function, and functions whose state is on the writer.
_WRITE_WORDS = frozenset(("update", "delete", "call", "create", "drop", "lock", "kill", "outfile", "dumpfile"))
_WRITE_WORDS |= select_names(lambda function: function.needs_writer)
#: These are string functions when a parenthesis follows.
_WRITE_WORDS_OR_FUNCTIONS = frozenset(("insert", "replace"))
_WRITE_PAIRS = frozenset((("for", "share"), ("set", "password"), ("default", "role")))
_PERSIST = frozenset(("persist", "persist_only"))
#: Drivers read these to test for a writable server, or for what the writer has replicated.
_WRITER_STATE = frozenset(("read_only", "super_read_only", "gtid_executed"))
#: A longer token is a literal.
_MAX_NAME_CHARS = 140
_MAX_CACHED = 4096
#: Longer SQL text is not worth tokenizing twice.
MAX_CLASSIFIED_CHARS = 1 << 20


class Classifier:
    """Classifies statements, and caches the results until a view or stored function changes."""

    def __init__(self) -> None:
        self._definitions = _Definitions(Catalog())
        self._cache: dict[Hashable, Access] = {}

    def try_classify(self, catalog: Catalog, ctx: SessionContext, source: StatementSource) -> Access | None:
        """Return what `source` needs, or None if it is so long that :meth:`classify` must be used."""
        sql = source.sql
        if len(sql) > LONG_SQL_THRESHOLD:
            return Access.WRITE if len(sql) > MAX_CLASSIFIED_CHARS else None
        definitions = self._get_definitions(catalog)
        # The sql_mode decides what a backslash means.
        normalized = None if "\\" in sql else cut(normalize_names(sql, parse_sql_mode(source.sql_mode)))
        text = sql if normalized is None else normalized.key
        key = (text, source.sql_mode, source.database.lower() in SYSTEM_SCHEMAS)
        access = self._cache.get(key)
        if access is None:
            access, is_cacheable = _classify_text(source, ctx, definitions)
            if is_cacheable:
                if len(self._cache) >= _MAX_CACHED:
                    self._cache.clear()
                self._cache[key] = access
        return access

    async def classify(self, catalog: Catalog, ctx: SessionContext, source: StatementSource) -> Access:
        """Return what `source` needs, tokenizing long text in a thread."""
        access = self.try_classify(catalog, ctx, source)
        if access is None:
            access, _ = await asyncio.to_thread(_classify_text, source, ctx, self._get_definitions(catalog))
        return access

    def _get_definitions(self, catalog: Catalog) -> _Definitions:
        known = self._definitions.catalog
        has_new_version = catalog.major_version != known.major_version
        if has_new_version or catalog.views is not known.views or catalog.routines is not known.routines:
            self._definitions = _Definitions(catalog)
            self._cache.clear()
        return self._definitions


class _Definitions:
    """The views and stored functions of a catalog. Names are compared without their database, which errs safely."""

    def __init__(self, catalog: Catalog) -> None:
        self.catalog = catalog
        #: The text, SQL mode and database of every definition with a name.
        self._texts: dict[str, list[tuple[str, str, str]]] = {}
        for view in catalog.views.values():
            self._texts.setdefault(lower_for_search(view.name), []).append((view.definition, "", view.database))
        for routine in catalog.routines.values():
            if routine.kind == "FUNCTION":
                entry = routine.body, routine.creation.sql_mode, routine.database
                self._texts.setdefault(lower_for_search(routine.name), []).append(entry)
        #: The access of each scanned definition by itself, and the names of the definitions that it uses.
        self._scanned: dict[str, tuple[Access, set[str]]] = {}

    def scan(self, tokens: Sequence[str], database: str) -> Access:
        """Return READ, INSTANCE_READ or WRITE for `tokens` and every definition that they use, directly or not."""
        access, pending = self._scan_tokens(tokens, database)
        seen = set(pending)
        while pending:
            inner, names = self._scan_definition(pending.pop())
            access = max(access, inner)
            pending |= names - seen
            seen |= names
        return access

    def _scan_definition(self, name: str) -> tuple[Access, set[str]]:
        if name not in self._scanned:
            access, names = Access.READ, set[str]()
            for text, mode, database in self._texts[name]:
                statements = _try_split(text, parse_sql_mode(mode), self.catalog.engine_version)
                tokens = [token for statement in statements or () for token in statement.tokens]
                inner, used = self._scan_tokens(tokens, database)
                access, names = max(access, inner) if statements else Access.WRITE, names | used
            self._scanned[name] = access, names
        return self._scanned[name]

    def _scan_tokens(self, tokens: Sequence[str], database: str) -> tuple[Access, set[str]]:
        words = [lower_for_search(token) if len(token) <= _MAX_NAME_CHARS else "" for token in tokens]
        access = Access.INSTANCE_READ if database.lower() in SYSTEM_SCHEMAS else Access.READ
        names = set()
        for word, following in pairwise([*words, ""]):
            name = word[1:-1].replace("``", "`") if word[:1] == "`" else word
            if (
                (name if following == "(" else word) in _WRITE_WORDS
                or (word in _WRITE_WORDS_OR_FUNCTIONS and following != "(")
                or (word, following) in _WRITE_PAIRS
            ):
                return Access.WRITE, set()
            if name in self._texts:
                names.add(name)
            elif (name in SYSTEM_SCHEMAS and following == ".") or (word[:2] == "@@" and _is_per_instance(word[2:])):
                access = Access.INSTANCE_READ
            elif word == "set" and (following == "global" or following in _PERSIST):
                access = Access.WRITE
        return access, names


def _is_per_instance(reference: str) -> bool:
    """Return True if ``@@reference`` reads a value that SET GLOBAL may have changed on the writer alone."""
    scope, name = split_scope(reference)
    variable = VARIABLES.get(name)
    if variable is None or name in _WRITER_STATE:
        return name in _WRITER_STATE or name[-1:] in ("", ".")  # an empty name is followed by a quoted one
    return variable.dynamic and "global" in (scope, variable.scope)


def _try_split(sql: str, mode: SqlMode, version: EngineVersion) -> list[Statement] | None:
    """Return the statements of `sql`, or None if it is invalid. The writer then reports the error."""
    try:
        return split_in_mode(sql, mode, version)
    except MySQLError:
        return None


def _classify_text(source: StatementSource, ctx: SessionContext, definitions: _Definitions) -> tuple[Access, bool]:
    """Return what `source` needs, and whether that is independent of the session."""
    statements = _try_split(source.sql, parse_sql_mode(source.sql_mode), definitions.catalog.engine_version)
    if not statements:
        return Access.WRITE, True
    kinds = [_classify_statement(statement, source.database, ctx, definitions) for statement in statements]
    # In a batch, a statement that changes the session may change where the next one must run.
    access = reduce(lambda first, second: min(max(first, second), Access.WRITE), kinds)
    if len(statements) > 1 and any(statement.type not in QUERY_TYPES for statement in statements):
        access = Access.WRITE
    return access, all(statement.type != "EXECUTE" for statement in statements)


def _classify_statement(statement: Statement, database: str, ctx: SessionContext, definitions: _Definitions) -> Access:
    keyword, tokens = statement.type, statement.tokens
    if keyword in QUERY_TYPES:
        return definitions.scan(tokens, database)
    words = [token.lower() for token in tokens if len(token) <= _MAX_NAME_CHARS]
    if keyword == "EXECUTE":
        source = ctx.prepared_sql.get(words[1].strip("`")) if len(words) > 1 else None
        if source is None or len(source.sql) > LONG_SQL_THRESHOLD:
            return Access.WRITE
        return _classify_text(source, ctx, definitions)[0]
    if keyword == "BEGIN" or words[:2] == ["start", "transaction"]:
        return Access.BEGIN_READ_ONLY if "only" in words else Access.WRITE if "write" in words else Access.BEGIN
    if keyword in ("COMMIT", "ROLLBACK"):
        return Access.WRITE if "to" in words else Access.END
    if keyword in _INSTANCE_READS:
        return Access.INSTANCE_READ
    if keyword in ("EXPLAIN", "DO"):
        return max(definitions.scan(tokens, database), Access.INSTANCE_READ)
    if keyword == "SET":
        return _classify_set(words, tokens, database, definitions)
    return Access.LOCAL if keyword in _LOCAL or words[:2] == ["drop", "prepare"] else Access.WRITE


def _classify_set(words: list[str], tokens: list[str], database: str, definitions: _Definitions) -> Access:
    """Classify SET. SET GLOBAL is local, because it changes only the instance that runs it."""
    if any(word.lstrip("@").partition(".")[0] in _PERSIST for word in words):
        return Access.WRITE
    if tuple(words[:2]) == ("set", "password") or words[1:3] == ["default", "role"]:
        return Access.WRITE
    if words[1:2] == ["role"]:
        return Access.INSTANCE_READ  # it reads the grants
    return max(definitions.scan(tokens[1:], database), Access.INSTANCE_READ) if "(" in words else Access.LOCAL

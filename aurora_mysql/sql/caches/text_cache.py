"""Finds the cached plan of a statement by its text, without tokenizing it.

The key is the text without its literals. An entry is made only after the tokenizer has found the same literals in such
a text. Where a plan depends on some literals or on the types of user variables, each variant has an entry of its own.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence, Sized
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple
from weakref import WeakValueDictionary

from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.sql.caches.cache_budget import ENTRY_BYTES, BudgetedCache, CacheBudget, CachedPlan
from aurora_mysql.sql.caches.object_sizes import measure
from aurora_mysql.sql.context.execution_hints import Hints, read_hints
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.context.statement_record import ROW_STORE, StatementFacts, StatementShape, uses_tables
from aurora_mysql.sql.context.statistics.statement_stats import counter_of
from aurora_mysql.sql.parse.bound_values import to_literals
from aurora_mysql.sql.parse.fingerprint import make_variant_key
from aurora_mysql.sql.parse.mode_rewrite import ansi_to_backticks
from aurora_mysql.sql.parse.portability.window import FormWarning
from aurora_mysql.sql.parse.text_patterns import LONGEST_CHARS, MAX_CACHED_CHARS, Cut, cut_any_length, has_same_literals
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.result import ResultColumn, Value
from aurora_mysql.sql.type_rules.literals import VariableTypes, describe_variables

Key = tuple[Any, ...]


class Environment(NamedTuple):
    """This is what a plan depends on, apart from its text and its `Dependencies`. It is a part of each cache's key."""

    database: str | None
    major_version: str
    lower_case_table_names: int
    settings: SessionSettings
    is_in_program: bool
    reads_lock: bool
    locks_program_reads: bool
    locks_value_reads: bool
    ngram_token_size: Value
    logs_table_scans: Value
    #: The connection's id and the version of its temporary tables, if it has any.
    temporary_tables: tuple[int, int] | None


class ClientText(NamedTuple):
    """A client's whole query, with the session's state before a SET or a SET_VAR hint in it has changed that."""

    sql: str
    environment: Environment


@dataclass(frozen=True)
class KnownStatement:
    """Serves every text with the same key.

    Attributes:
        found: the plan. Transaction control has none, and uses `statement`.
        counter: the status variable that counts its executions.
        nulls: the positions of the plan's parameters that are NULL, and so not literals of the text.
        columns: those of the result, if the plan's headings depend on literals but the statement's don't.
        warnings: those about the text's syntax.
    """

    found: CachedPlan | None
    verb: str
    counter: str
    statement: Statement | None = None
    nulls: tuple[int, ...] = ()
    columns: list[ResultColumn] | None = None
    warnings: tuple[FormWarning, ...] = field(default=(), kw_only=True)
    shape: StatementShape = field(kw_only=True)
    hints: Hints | None = field(default=None, kw_only=True)
    #: See :func:`aurora_mysql.sql.parse.bound_values.to_literals`.
    has_cells: bool = field(default=False, kw_only=True)
    #: The positions of the literals of a text that are hexadecimal cells of an INSERT, whose plan takes their bytes.
    hex_cells: tuple[int, ...] = field(default=(), kw_only=True)
    selector: Selector | None = field(default=None, kw_only=True)

    @property
    def facts(self) -> StatementFacts:
        """The fields that the records of all native executions have in common."""
        needs = () if self.found is None else self.found.needs
        privileges = frozenset(privilege for required in needs for privilege in required.privileges)
        scans_table = self.found is not None and self.found.scans_table
        return StatementFacts(self.shape, ROW_STORE if uses_tables(privileges) else "", privileges, scans_table)

    def params(self, literals: Sequence[Value]) -> Sequence[Value]:
        """Return the plan's parameters, given the literals of a text."""
        return _insert_nulls(decode_cells(literals, self.hex_cells), self.nulls)

    def bind(self, values: Sequence[Value]) -> Sequence[Value]:
        """Return the plan's parameters, given the literals and the bound values of a prepared statement."""
        return self.params(to_literals(values, has_cells=self.has_cells))


def find_hex_cells(found: Cut, lifted: Sequence[Value]) -> tuple[int, ...]:
    """Return the positions of the hexadecimal literals in a text that its fingerprint has as bytes."""
    if "x" not in found.key[1::2]:
        return ()
    pairs = enumerate(zip(found.key[1::2], [value for value in lifted if value is not None], strict=False))
    return tuple([at for at, (kind, value) in pairs if kind == "x" and isinstance(value, BytesLiteral)])


def decode_cells(literals: Sequence[Value], positions: Collection[int]) -> Sequence[Value]:
    if not positions:
        return literals
    return [
        BytesLiteral.from_digits(value) if at in positions and isinstance(value, str) else value
        for at, value in enumerate(literals)
    ]


def _insert_nulls(literals: Sequence[Value], nulls: Sequence[int]) -> Sequence[Value]:
    if not nulls:
        return literals
    values = list(literals)
    for at in nulls:
        values.insert(at, None)
    return values


@dataclass(frozen=True, slots=True, weakref_slot=True)
class Selector:
    """Derives the keys of a text whose plans depend on literals. It lasts as long as an entry with such a key."""

    pinned: list[int]
    sized: list[int]
    nulls: tuple[int, ...]
    has_cells: bool
    #: The strings whose numbers of characters select the variant.
    same_length: Sequence[int] = ()
    #: The user variables whose types select the variant.
    variables: tuple[str, ...] = ()

    def refine(self, key: Key, values: Sequence[Value], variable_types: VariableTypes = ()) -> Key:
        params = _insert_nulls(to_literals(values, has_cells=self.has_cells), self.nulls)
        if any(isinstance(one := params[at], Sized) and len(one) > LONGEST_CHARS for at in self.pinned):
            return key
        lengths = [len(str(params[at])) for at in self.same_length]
        variant = repr((self.pinned, self.sized, lengths, make_variant_key(self.pinned, self.sized, params)))
        return (*key, (variant, variable_types) if variable_types else variant)


def cut(sql: str) -> Cut | None:
    """Return a text's key and literals, or None if the cache can't hold it."""
    return None if len(sql) > MAX_CACHED_CHARS else cut_any_length(sql)


def cut_in_mode(sql: str, settings: SessionSettings) -> Cut | None:
    """Like :func:`cut`, for the text of a session with these settings."""
    if len(sql) > MAX_CACHED_CHARS or (not settings.backslash_escapes and "\\" in sql):
        return None
    return cut_any_length(ansi_to_backticks(sql) if settings.ansi_quotes else sql)


def nulls_of(lifted: Sequence[Value]) -> tuple[int, ...]:
    """Where a plan's parameters have a NULL."""
    return tuple([at for at, value in enumerate(lifted) if value is None])


class KnownStatements:
    """The entries by the key of a text, or by a prepared text and the kinds of its values."""

    def __init__(self, memory: CacheBudget) -> None:
        self._plans: BudgetedCache[tuple[Key, Environment], KnownStatement] = BudgetedCache(memory, _list_plans)
        self._selectors: WeakValueDictionary[tuple[Key, Environment], Selector] = WeakValueDictionary()
        self.hits = 0

    def refine(
        self, key: Key, environment: Environment, values: Sequence[Value], variables: Mapping[str, Value]
    ) -> Key:
        """Return the key of the entry for these literals or bound values, and the session's user variables."""
        if (selector := self._selectors.get((key, environment))) is None:
            return key
        return selector.refine(key, values, describe_variables(selector.variables, variables))

    def get(self, key: Key, environment: Environment) -> KnownStatement | None:
        """Return the entry of a refined key, or of a text whose plan serves all literals."""
        known = self._plans.get((key, environment))
        if known is None:
            return None
        if known.found is not None:
            if not known.found.dependencies.is_current():
                self._plans.remove((key, environment))
                return None
            known.found.note_use(self._plans.memory)
        self.hits += 1
        return known

    def learn(self, key: Key, environment: Environment, statement: KnownStatement, values: Sequence[Value]) -> None:
        cached = statement.found
        if cached is None or not (cached.pinned_params or cached.sized_params or cached.variable_types):
            self._selectors.pop((key, environment), None)
            self._store(key, environment, statement)
            return
        pinned, sized = cached.pinned_params, cached.sized_params
        if (older := self._selectors.get((key, environment))) is not None:
            pinned, sized = pinned.union(older.pinned), sized.union(older.sized)
        names = tuple([name for name, *_ in cached.variable_types])
        selector = Selector(sorted(pinned), sorted(sized - pinned), statement.nulls, statement.has_cells, (), names)
        if older is not None and older == selector:
            selector = older
        self._selectors[key, environment] = selector
        self._plans.remove((key, environment))
        if (refined := selector.refine(key, values, cached.variable_types)) is not key:
            self._store(refined, environment, replace(statement, selector=selector))

    def learn_text(
        self,
        services: InstanceServices,
        text: ClientText,
        statement: Statement,
        cached: CachedPlan | None,
        extracted: Sequence[Value],
        warnings: tuple[FormWarning, ...] = (),
    ) -> None:
        """Add a text that has just run if normalizing it finds exactly the literals that the parser found."""
        if cached is not None and not cached.fits_text_cache:
            return
        if (normalized := cut_in_mode(text.sql, text.environment.settings)) is None:
            return
        hex_cells = find_hex_cells(normalized, extracted)
        if not has_same_literals(decode_cells(normalized.literals, hex_cells), extracted):
            return
        if cached is not None and not cached.size_bytes:  # this statement type bypasses the plan cache
            cached.size_bytes = measure(cached, services, pinned=())
        settings, version = text.environment.settings, services.engine_version
        shape = StatementShape(statement.type, settings.backslash_escapes, settings.ansi_quotes, version=version)
        entry = KnownStatement(
            cached,
            statement.type,
            counter_of(statement.type),
            statement if cached is None else None,
            nulls_of(extracted),
            warnings=warnings if cached is None else (*warnings, *cached.hint_warnings),
            hints=read_hints(statement) if statement.hints else None,
            shape=shape,
            hex_cells=hex_cells,
        )
        self.learn(normalized.key, text.environment, entry, normalized.literals)

    def _store(self, key: Key, environment: Environment, statement: KnownStatement) -> None:
        self._plans.put((key, environment), statement, ENTRY_BYTES + measure((key, statement.statement)))


def _list_plans(known: KnownStatement) -> Collection[CachedPlan]:
    return () if known.found is None else (known.found,)

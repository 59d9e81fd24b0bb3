"""The planner's input, :class:`PlanContext`, and its output, a :class:`Plan` that is reusable with other parameters."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from aurora_mysql.catalog.collations.charsets import NON_UTF8_CODECS
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.dependencies import Dependencies
from aurora_mysql.sql.context.required_privileges import Privilege as Privilege
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges, get_security_context
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.context.tracked_catalog import track_lookups
from aurora_mysql.sql.parse.ast_cleanup import break_cycles, find_partial_trees
from aurora_mysql.sql.parse.column_names import ColumnNameTemplate, Spelling
from aurora_mysql.sql.parse.meta_keys import PARAM
from aurora_mysql.sql.parse.samples import Repetition, list_repeated_params
from aurora_mysql.sql.parse.trees import Node, list_nodes
from aurora_mysql.sql.result import Result, ResultColumn, Value

if TYPE_CHECKING:
    from aurora_mysql.engine.engine import Engine
    from aurora_mysql.engine.transaction.transaction import Transaction
    from aurora_mysql.sql.context.services import InstanceServices

_MAX_WARNINGS = 64


class Cyclic(Protocol):
    """An object that contains reference cycles."""

    def break_cycles(self) -> None:
        """Break the reference cycles."""


@dataclass
class PlanContext:
    """The input and working state for planning one statement.

    Attributes:
        sql_text: the statement as the client wrote it, for result column names and error messages.
        params: values of the extracted literals; a literal node carries its index as `PARAM`.
        pinned_params: indexes of parameters whose values the plan depends on; they become part of its cache key.
        inlined_params: indexes of parameters that affect only the generated SQL text. They are pinned later unless
            a planner handles them. None pins them immediately.
        headings: result column names that depend on literals; the plan's columns have the names for `params`.
        spelling: the part of the text that result column names depend on, apart from its literals.
        sized_params: indexes of literals for which the plan depends on `measure_literal`, but not on the value.
        placeholders: the number of the ``?`` that a `BoundText` has replaced, by the index of that parameter.
        numeric_placeholders: the numbers of those whose context is numeric.
        repeated_params: the repetition of each literal of a sample that has been bound for all units, by its index.
        unread_params: the indexes of those whose units some query's SQL for DuckDB can't read.
        needs: the required privileges. Nested contexts share them; those of a run-time context are not checked.
        plan_bytes: the size of a cacheable plan.
        temporaries: objects whose cycles are broken after planning; see :meth:`planning`.
        single_use: the statement is too large to cache, so its plan need not work for other literals.
        rewrites_literals: `params` differ from the literals of the SQL text in sign or order.
        stores_values: the query's values are stored or computed with, so quotients keep digits that clients don't see.
        assigned_variables: the user variables that may change between planning and the moment they are read.
    """

    catalog: Catalog
    database: str
    ctx: SessionContext
    engine: Engine
    services: InstanceServices
    sql_text: str
    params: Sequence[Value] = ()
    pinned_params: set[int] = field(default_factory=set)
    sized_params: set[int] = field(default_factory=set)
    placeholders: Mapping[int, int] = field(default_factory=dict, kw_only=True)
    numeric_placeholders: set[int] = field(default_factory=set, kw_only=True)
    repeated_params: dict[int, Repetition] = field(default_factory=dict, kw_only=True)
    unread_params: set[int] = field(default_factory=set, kw_only=True)
    needs: RequiredPrivileges = field(kw_only=True)
    headings: dict[int, ColumnNameTemplate] = field(default_factory=dict)
    spelling: Spelling | None = field(default=None, kw_only=True)
    inlined_params: set[int] | None = None
    plan_bytes: int = 0
    temporaries: list[Node | Cyclic] | None = None
    single_use: bool = False
    rewrites_literals: bool = False
    stores_values: bool = False
    assigned_variables: set[str] = field(default_factory=set)
    #: The query defines or describes a view. ONLY_FULL_GROUP_BY applies only when the view is read.
    defines_view: bool = field(default=False, kw_only=True)
    #: A query reads a whole table or index. This is found out only for a `RecordingContext`.
    scans_table: bool = field(default=False, kw_only=True)
    #: The user variables whose types are a part of the plan's cache key.
    typed_variables: frozenset[str] = field(default=frozenset(), kw_only=True)
    #: An item of an `AssigningQuery` has more digits than its result column shows.
    assigns_hidden_digits: bool = field(default=False, kw_only=True)
    #: The number and message of each warning about optimizer hints, which every execution repeats.
    hint_warnings: tuple[tuple[int, str], ...] = field(default=(), kw_only=True)
    #: What the plan has looked up. The `catalog` of a plan that may be cached records its lookups here.
    dependencies: Dependencies = field(default_factory=Dependencies, kw_only=True)

    @property
    def settings(self) -> SessionSettings:
        """The only session variables that a cacheable plan may depend on. They are part of its cache key."""
        return self.ctx.settings

    @property
    def uses_row_store(self) -> bool:
        """True if plans may use the row executor instead of DuckDB (aurora_memory_plans)."""
        return self.ctx.settings.aurora_memory_plans

    @property
    def has_non_utf8_literals(self) -> bool:
        """True if the bytes of the statement's string literals are not UTF-8."""
        return self.ctx.settings.character_set_connection in NON_UTF8_CODECS

    def track_temporary[Part: Node | Cyclic](self, part: Part) -> Part:
        """Register a syntax tree or other object whose cycles are broken after planning, and return it."""
        if self.temporaries is not None:
            self.temporaries.append(part)
        return part

    @contextmanager
    def planning(self) -> Iterator[None]:
        """Break the cycles of objects passed to :meth:`track_temporary` on exit. Trees stay readable top-down. A large
        statement's cycles live long enough for the garbage collector to stop scanning them, and would leak."""
        parts: list[Node | Cyclic] = []
        self.temporaries = parts
        try:
            yield
        except BaseException as error:
            break_cycles(find_partial_trees(error))
            raise
        finally:
            self.temporaries = None
            while parts:
                part = parts.pop()
                if isinstance(part, Node):
                    for node in list_nodes(part):
                        node.parent = None
                else:
                    part.break_cycles()

    def warn_extension(self, error: MySQLError) -> None:
        """Make each execution warn with the `error` that MySQL raises for a form that runs here."""
        warning = error.errno, error.message
        if warning not in self.hint_warnings and len(self.hint_warnings) < _MAX_WARNINGS:
            self.hint_warnings = (*self.hint_warnings, warning)

    def pin_literals(self, node: Node) -> None:
        """Make the plan depend on the value of every extracted literal in `node`."""
        for child in list_nodes(node):
            index = PARAM.get(child)
            if index is not None:
                self.pinned_params.add(index)

    def pin_units(self, node: Node) -> None:
        """Keep a sample's plan from serving other units, because an execution plans `node` without them."""
        self.pinned_params.update(list_repeated_params(node))

    def mark_inlined(self, index: int) -> None:
        """Record that a literal's value affects the generated SQL text, but not the result columns or their types."""
        (self.pinned_params if self.inlined_params is None else self.inlined_params).add(index)

    def catalog_of(self, node: Node) -> Catalog:
        """Return the catalog in which to resolve `node`. A view never sees the session's temporary tables."""
        if not self.ctx.temporary.tables or (get_security_context(node) or self.needs.security_ctx).view is None:
            return self.catalog
        return self.stored_catalog

    @property
    def stored_catalog(self) -> Catalog:
        """The catalog without the session's temporary tables."""
        return track_lookups(self.engine.catalog, self.dependencies)

    def require(self, privilege: str, database: str = "", table: str = "") -> None:
        """Record a privilege that the current security context must hold."""
        self.needs.add(privilege, database, table)

    def require_on_table(self, privilege: str, database: str, table: str) -> None:
        """Require a privilege on an existing table, unless the name refers to a temporary table of the session. Use
        :meth:`require` for a table that is created, renamed or referenced, which is never a temporary one."""
        if not self._is_temporary(database, table):
            self.needs.add(privilege, database, table)

    def require_on_columns(self, privilege: str, database: str, table: str, names: Iterable[str]) -> None:
        """Require a privilege on the table or on the named columns, unless the table is temporary."""
        if not self._is_temporary(database, table):
            self.needs.add_columns((privilege, database, table), names)

    def _is_temporary(self, database: str, table: str) -> bool:
        if self.needs.security_ctx.view is not None:
            return False
        return self.dependencies.look_up_temporary(self.ctx.temporary.tables, (database, table)) is not None


def make_runtime_context(
    services: InstanceServices,
    ctx: SessionContext,
    params: Sequence[Value] = (),
    *,
    dependencies: Dependencies | None = None,
) -> PlanContext:
    """Create a context for planning at execution time. A plan must not keep its original context, because it outlives
    the statement and is shared between sessions. If the plan keeps the result, pass its `dependencies`."""
    engine = services.engine
    if dependencies is None:
        catalog = ctx.overlay_temporary_tables(engine.catalog_of(ctx))
    else:
        catalog = track_lookups(engine.catalog_of(ctx), dependencies, ctx.temporary.tables)
    return PlanContext(
        catalog,
        ctx.database,
        ctx,
        engine,
        services,
        "",
        params,
        needs=RequiredPrivileges(),
        dependencies=dependencies or Dependencies(),
    )


class Plan(Protocol):
    """An executable statement.

    `cacheable` is False for plans that hold the state of one execution. A reader rejects a plan that `writes` (1836).
    An `is_ddl` plan commits implicitly before and after it runs. `needs_transaction` is False for statements that touch
    no data (SET, SHOW STATUS, ...); `tx` may then be None.
    """

    columns: list[ResultColumn] | None
    writes: bool
    is_ddl: bool
    needs_transaction: bool
    cacheable: bool

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result: ...


@runtime_checkable
class ReadPlan(Plan, Protocol):
    """A plan that can return large results as wire-encoded rows."""

    async def run_packed(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        """Run the plan, returning :class:`aurora_mysql.sql.result.EncodedRows` where possible."""
        ...


class ReadOnlyPlan:
    """The base class of the plans of queries, which need a transaction but write nothing themselves."""

    writes = False
    is_ddl = False
    needs_transaction = True

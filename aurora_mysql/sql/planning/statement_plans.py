"""Turn SQL text into a cached plan and check the user's privileges for it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import fields, replace
from functools import partial

from aurora_mysql.catalog.model import Catalog, View
from aurora_mysql.catalog.name_case import lower_for_search
from aurora_mysql.core.types import LongStatement
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.access import privileges
from aurora_mysql.sql.builtins import select_names
from aurora_mysql.sql.caches.cache_budget import CacheBudget, CachedPlan
from aurora_mysql.sql.caches.object_sizes import measure
from aurora_mysql.sql.caches.plan_cache import PlanCache, PlanKey
from aurora_mysql.sql.caches.text_cache import Environment
from aurora_mysql.sql.compiler.queries import RecordingContext
from aurora_mysql.sql.context.dependencies import Dependencies
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_record import uses_tables
from aurora_mysql.sql.context.tracked_catalog import release_snapshot, track_lookups
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.parse.bound_values import bind, try_bind_as_numbers
from aurora_mysql.sql.parse.column_names import add_sized_columns, list_used_params
from aurora_mysql.sql.parse.fingerprint import Fingerprint, parameterize
from aurora_mysql.sql.parse.insert_rows import try_read_token_rows
from aurora_mysql.sql.parse.mode_rewrite import split_in_mode
from aurora_mysql.sql.parse.rewrites.national_strings import introduce_national_strings, list_national_strings
from aurora_mysql.sql.parse.rewrites.nested_calls import may_be_foldable, try_fold
from aurora_mysql.sql.parse.text_patterns import same_values
from aurora_mysql.sql.parse.tokens.lexer import syntax_error
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.parse.tokens.statement import PARAMETERIZED_STATEMENTS, Statement
from aurora_mysql.sql.planning.long_statements import (
    ListLengths,
    may_have_long_runs,
    try_apply_plan,
    try_convert_placeholders,
    try_fold_tokens,
)
from aurora_mysql.sql.planning.read_variables import ReadVariables
from aurora_mysql.sql.planning.threads import PlanningThreads
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.dispatch.planners import plan_text
from aurora_mysql.sql.statements.dispatch.statements import plan_parameterized
from aurora_mysql.sql.statements.dml.scanned_insert import ScannedInsert
from aurora_mysql.sql.statements.select.explain.traditional import scans_table
from aurora_mysql.sql.statements.transactions import statements
from aurora_mysql.sql.type_rules.literals import describe_variables

#: Longer SQL text is tokenized and planned off the event loop (see :mod:`planning_threads`).
LONG_SQL_THRESHOLD = 8_192
#: A statement with more tokens is planned off the event loop. Each token takes about 50 us to parse and plan.
TOKEN_THRESHOLD = 400
#: The length of a view definition with about that many tokens.
_LONG_VIEW_THRESHOLD = 4_096
#: The plan of a statement with more tokens is not cached, because it would evict hundreds of others.
_MAX_CACHED_TOKENS = 50_000
#: Maximum attempts when concurrent changes invalidate a plan while it is being built.
MAX_REPLANS = 20


#: Maximum number of successful privilege checks cached per plan.
MAX_CACHED_CHECKS = 256


#: A plan, and the literals of the statement in the order in which the plan takes them.
Planned = tuple[CachedPlan, Sequence[Value]]

_STRING_TYPES = (str, bytes)
_FOLDABLE_NAMES = select_names(lambda function: function.folds)


class Planning:
    """Builds and caches the plans of one instance, and checks privileges for them."""

    def __init__(self, services: InstanceServices) -> None:
        self.services = services
        self._engine = services.engine
        self.memory = CacheBudget(services.engine.options.plan_cache_bytes, services.statements.flush)
        services.planning_counters.get_cache_bytes = lambda: self.memory.bytes
        self._plans = PlanCache(self.memory)
        self._list_lengths = ListLengths()
        self._threads = PlanningThreads()
        self._variables = ReadVariables(services.engine)
        #: The catalog's views at the last check, and the names of the long ones.
        self._views: object = None
        self._long_views = frozenset[str]()

    @property
    def catalog(self) -> Catalog:
        return self._engine.catalog

    def environment(
        self, ctx: SessionContext, *, reads_lock: bool | None = None, is_shared: bool = False
    ) -> Environment:
        """Return the state in which equal texts have the same plan. `reads_lock` overrides the session's.

        One that `is_shared` leaves out the temporary tables, which the plan cache checks itself.
        """
        catalog, variables = self._engine.catalog, self.services.variables
        return Environment(
            ctx.database,
            catalog.major_version,
            catalog.lower_case_table_names,
            ctx.settings,
            bool(ctx.call_stack.programs),
            statements.reads_lock(self.services, ctx) if reads_lock is None else reads_lock,
            ctx.call_stack.locks_program_reads,
            ctx.call_stack.locks_value_reads and self._engine.is_writer,
            variables.global_value("ngram_token_size"),
            variables.global_value("log_queries_not_using_indexes"),
            (ctx.connection_id, ctx.temporary.version) if ctx.temporary.tables and not is_shared else None,
        )

    def split(self, ctx: SessionContext, sql: str) -> list[Statement]:
        """Split SQL text into statements according to the session's sql_mode."""
        return split_in_mode(sql, ctx.settings.sql_mode, self.catalog.engine_version)

    async def plan_any(self, ctx: SessionContext, statement: Statement, *, folds_lists: bool = True) -> Planned:
        """Plan a statement of any size, in a worker thread if it is expensive.

        As in MySQL, a string for a placeholder in a numeric context counts as a number.
        """
        with Waiting(ctx, Wait.PLANNING):
            has_national = (
                ctx.has_binary_literals
                and statement.type in PARAMETERIZED_STATEMENTS
                and list_national_strings(statement)
            )
            if (units := statement.units) is not None:
                if (
                    statement.may_fold
                    and not has_national
                    and (planned := await self._try_plan_sample(ctx, statement, statement, units.folded))
                ):
                    return planned
                whole = await units.read_whole()
                for field in fields(whole):
                    setattr(statement, field.name, getattr(whole, field.name))
            if has_national:
                if statement.rows is not None:
                    (statement,) = await self.split_in_thread(ctx, statement.text)
                return await self._plan_any(ctx, introduce_national_strings(statement), ())
            cached, params = await self._plan_any_form(ctx, statement, folds_lists=folds_lists and statement.may_fold)
            if cached.numeric_placeholders:
                statement.numeric_placeholders |= cached.numeric_placeholders
                if (converted := try_bind_as_numbers(statement, cached.numeric_placeholders)) is not None:
                    return await self._plan_any_form(ctx, converted, folds_lists=False)
            return cached, params

    async def _try_plan_sample(
        self, ctx: SessionContext, statement: Statement, sample: Statement, folded: LongStatement
    ) -> Planned | None:
        """Return the plan of a statement's sample with the parameters for all units, if it serves them."""
        warning_count = len(ctx.warnings)
        try:
            cached, params = await self._plan_any(ctx, sample, ())
            usable = sample if cached.follows_text and same_values(params, folded.literals) else None
            if usable is not None and cached.numeric_placeholders:
                usable = try_convert_placeholders(sample, cached.numeric_placeholders)
                cached, params = await self._plan_any(ctx, usable or sample, ())
            on_refusal = partial(setattr, statement, "may_fold", False)
            if usable is not None and (planned := try_apply_plan(cached, params, usable, folded, on_refusal)):
                return planned
        except MySQLError:
            if ctx.kill_query:
                raise  # for other errors, plan the original statement to get the right message
        del ctx.warnings[warning_count:]
        return None

    async def _plan_any_form(self, ctx: SessionContext, statement: Statement, *, folds_lists: bool) -> Planned:
        if statement.type in ("INSERT", "REPLACE") and (statement.rows is not None or not statement.sample):
            if (planned := await self._try_plan_rows(ctx, statement)) is not None:
                return planned
            if statement.rows is not None:
                (statement,) = await self.split_in_thread(ctx, statement.text)
        if statement.sample is not None:
            return await self._plan_any(ctx, statement, ())
        if may_be_foldable(statement):
            fold, chars = partial(try_fold, statement, _FOLDABLE_NAMES), statement.length
            short = await self._threads.run(ctx, chars, fold) if chars > LONG_SQL_THRESHOLD else fold()
            if short is not None:
                try:
                    return await self._plan_any(ctx, short.statement, short.levels)
                except MySQLError:
                    if ctx.kill_query:
                        raise  # for other errors, plan the original statement to get the right message
        folded = await self._try_plan_folded(ctx, statement) if folds_lists else None
        return folded or await self._plan_any(ctx, statement, ())

    async def _try_plan_rows(self, ctx: SessionContext, statement: Statement) -> Planned | None:
        """Return the plan for one execution of an INSERT of several rows, which runs the plan of their sample."""
        sample: Statement | None = statement
        # A stored program compiles the plan of a short statement.
        if statement.rows is None and (not ctx.call_stack.programs or len(statement.tokens) > TOKEN_THRESHOLD):
            read = partial(try_read_token_rows, statement)
            sample = await self._threads.run(ctx, statement.length, read) if self._is_expensive(statement) else read()
        if sample is None or sample.rows is None:
            return None
        cached, params = await self._plan_any(ctx, sample, ())
        if (plan := ScannedInsert.try_create(cached.plan, sample.rows, cached.pinned_params)) is None:
            return None
        return replace(cached, plan=plan, variable_types=()), params

    async def _try_plan_folded(self, ctx: SessionContext, statement: Statement) -> Planned | None:
        """Return the plan for lists of any length and its parameters, or None if the statement needs its own."""
        if is_long := may_have_long_runs(statement):
            found = await self._threads.run(ctx, statement.length, partial(try_fold_tokens, ctx, statement))
        elif ctx.call_stack.programs or not self._list_lengths.should_fold(statement):
            return None
        else:
            found = None if statements.reads_lock(self.services, ctx) else try_fold_tokens(ctx, statement)
        planned = None if found is None else await self._try_plan_sample(ctx, statement, *found)
        # A shape that is planned in advance recurs, so it also gets the plan for its own lengths.
        return planned if is_long or not ctx.client.is_background else None

    async def _plan_any(self, ctx: SessionContext, statement: Statement, levels: tuple[int, ...]) -> Planned:
        # Only `plan` knows the types of user variables.
        if self._is_expensive(statement) or (ctx.client.is_background and not self._variables.describe(ctx, statement)):
            return await self._plan_in_thread(ctx, statement, levels)
        return self.plan(ctx, statement, levels)

    def plan(self, ctx: SessionContext, statement: Statement, levels: tuple[int, ...] = ()) -> Planned:
        """Return a statement's plan and its literals in the plan's order. `levels` are its folded nesting levels.

        Raises:
            MySQLError: 1064, 1146 or any other planning error.
        """
        if statement.type not in PARAMETERIZED_STATEMENTS:
            plan_ctx = self._begin_plan(ctx, statement, ())
            return self._cache_plan(plan_ctx, _build_plan(None, statement, plan_ctx, ctx), None), plan_ctx.params
        shape = parameterize(statement)
        variables = self._variables.describe(ctx, statement)
        # The key must differ from that of a program's step with the same variables, whose plan stays `cacheable`.
        key, cached = self._find_plan(ctx, statement, shape, (levels, variables) if variables else (levels,))
        if cached is None:
            plan_ctx = self._begin_plan(ctx, statement, shape.params)
            plan_ctx.typed_variables = statement.typed_variables.union(name for name, *_ in variables)
            cached = self._cache_plan(plan_ctx, _build_plan(shape, statement, plan_ctx, ctx), key)
            if variables and cached.plan.cacheable:
                cached.plan.cacheable, cached.variable_types = False, variables
        return cached, shape.params

    async def split_in_thread(self, ctx: SessionContext, sql: str, mode: SqlMode | None = None) -> list[Statement]:
        """Split long SQL text according to `mode`, which defaults to the session's sql_mode."""
        mode = ctx.settings.sql_mode if mode is None else mode
        return await self._threads.run(ctx, len(sql), partial(split_in_mode, sql, mode, self.catalog.engine_version))

    async def read_statement(self, ctx: SessionContext, sql: str, mode: SqlMode) -> Statement:
        """Tokenize a text of any length. Raises 1064 or 1065 unless it has exactly one statement."""
        if len(sql) > LONG_SQL_THRESHOLD:
            found = await self.split_in_thread(ctx, sql, mode)
        else:
            found = split_in_mode(sql, mode, self.catalog.engine_version)
        if len(found) != 1:
            raise mysql_error(ER.EMPTY_QUERY) if not found else syntax_error(found[1].text, 0)
        return found[0]

    async def bind_any(self, ctx: SessionContext, statement: Statement, values: Sequence[Value]) -> Statement:
        """Bind parameters, in a worker thread if they are too many or too long for the event loop."""
        lengths = [len(value) for value in values if isinstance(value, _STRING_TYPES)]
        if len(values) > TOKEN_THRESHOLD or max(lengths, default=0) > LONG_SQL_THRESHOLD:
            return await self._threads.run(ctx, sum(lengths), partial(bind, statement, values))
        return bind(statement, values)

    def _is_expensive(self, statement: Statement) -> bool:
        """Return True if planning the statement would block the event loop for too long."""
        if len(statement.tokens) > TOKEN_THRESHOLD or max(len(statement.text), statement.length) > LONG_SQL_THRESHOLD:
            return True
        views = self._engine.catalog.views
        if views is not self._views:
            self._views, self._long_views = views, _find_long_views(views.values())
        names = self._long_views
        return bool(names) and any([lower_for_search(token.strip("`")) in names for token in statement.tokens])

    async def _plan_in_thread(self, ctx: SessionContext, statement: Statement, levels: tuple[int, ...]) -> Planned:
        """Plan an expensive statement in a worker thread, retrying if something that it uses changes meanwhile."""
        chars = statement.length
        shape = None
        key: PlanKey | None = None
        if statement.type in PARAMETERIZED_STATEMENTS:
            shape = await self._threads.run(ctx, chars, partial(_parameterize_and_hash, statement))
        for _ in range(MAX_REPLANS):
            environment = self.environment(ctx)
            if shape is not None:
                key, cached = self._find_plan(ctx, statement, shape, (levels,))
                if cached is not None:
                    return cached, shape.params
            plan_ctx = self._begin_plan(ctx, statement, () if shape is None else shape.params)
            plan_ctx.typed_variables = statement.typed_variables
            plan = await self._threads.run(ctx, chars, partial(_build_plan, shape, statement, plan_ctx, ctx))
            if self.environment(ctx) == environment and plan_ctx.dependencies.is_current():
                return self._cache_plan(plan_ctx, plan, key), plan_ctx.params
        raise mysql_error(ER.TABLE_DEF_CHANGED)

    def _find_plan(
        self, ctx: SessionContext, statement: Statement, shape: Fingerprint, details: PlanKey
    ) -> tuple[PlanKey, CachedPlan | None]:
        """Return the key, with a plan that all sessions share, or else one for the session's own temporary tables."""
        targets = statement.into, statement.instant_items
        key = (shape.key, shape.rewrites_literals, *targets, self.environment(ctx, is_shared=True), *details)
        key += describe_variables(sorted(statement.typed_variables), ctx.user_variables)
        temporary = ctx.temporary.tables
        cached = self._plans.get(key, shape.params, statement, temporary)
        if cached is None and temporary:
            cached = self._plans.get((*key, ctx.connection_id), shape.params, statement, temporary)
        return key, cached

    def _begin_plan(self, ctx: SessionContext, statement: Statement, params: Sequence[Value]) -> PlanContext:
        """Return a context that records what the plan depends on."""
        plan_ctx = self.context(ctx, statement.text, params)
        plan_ctx.dependencies = Dependencies(self._engine)
        if statement.type in PARAMETERIZED_STATEMENTS or statement.type == "SET":
            plan_ctx.catalog = track_lookups(self._engine.catalog, plan_ctx.dependencies, ctx.temporary.tables)
        else:  # these planners also read the engine's catalog, and derive new ones
            plan_ctx.dependencies.add_catalog(self._engine.catalog)
        return plan_ctx

    def _cache_plan(self, plan_ctx: PlanContext, plan: Plan, key: PlanKey | None) -> CachedPlan:
        """Wrap `plan` in a CachedPlan, and store it under `key` if it is cacheable."""
        cached = CachedPlan(plan, plan_ctx.needs.collect(), not plan_ctx.single_use, dependencies=plan_ctx.dependencies)
        cached.scans_table, cached.hint_warnings = plan_ctx.scans_table, plan_ctx.hint_warnings
        if key is None or plan_ctx.single_use:
            cached.pinned_params = frozenset(plan_ctx.pinned_params if plan.is_ddl else ())
            return cached
        headings = add_sized_columns(plan_ctx.headings, plan.columns or ())
        if headings and any(isinstance(value, tuple) for value in plan_ctx.params):
            # Adapting the columns to each execution would take time for every level of nested calls.
            plan_ctx.pinned_params.update(list_used_params(headings, plan.columns or ()))
            headings = {}
        plan_ctx.pinned_params |= plan_ctx.inlined_params or set()
        cached.follows_text, cached.headings = not plan_ctx.rewrites_literals, headings
        cached.pinned_params, cached.sized_params = frozenset(plan_ctx.pinned_params), frozenset(plan_ctx.sized_params)
        cached.numeric_placeholders = frozenset(plan_ctx.numeric_placeholders)
        cached.looped_params = frozenset(plan_ctx.repeated_params.keys() - plan_ctx.unread_params)
        cached.spelling = None if plan.columns is None or plan_ctx.stores_values else plan_ctx.spelling
        if plan.cacheable:
            cached.size_bytes = plan_ctx.plan_bytes + measure((cached.needs, cached.dependencies, cached.spelling))
            cached.services = self.services
            if cached.dependencies.uses_temporary:
                key = (*key, plan_ctx.ctx.connection_id)
            self._plans.put(key, plan_ctx.params, plan_ctx.pinned_params, cached, plan_ctx.sized_params)
        return cached

    def context(self, ctx: SessionContext, text: str, params: Sequence[Value]) -> PlanContext:
        """Return a planning context for the statement `text`."""
        catalog = ctx.overlay_temporary_tables(self._engine.catalog)
        logs_scans = self.services.variables.global_value("log_queries_not_using_indexes")
        kind = RecordingContext if logs_scans else PlanContext
        return kind(catalog, ctx.database, ctx, self._engine, self.services, text, params, needs=RequiredPrivileges())

    def check_privileges(self, ctx: SessionContext, cached: CachedPlan) -> None:
        """Raise 1142 or a similar error if the session's user or a view's definer lacks a required privilege.

        The privileges also go into the statement's record, where they identify the tables that it uses. An XA
        transaction that is no longer active may use none (1399).
        """
        if cached.scans_table and ctx.statement.running is not None:
            ctx.statement.running.scans_table = True
        if not cached.needs:
            return
        if ctx.xa is not None and any(uses_tables(required.privileges) for required in cached.needs):
            statements.check_xa_active(ctx.xa)
        if ctx.statement.running is not None:
            for required in cached.needs:
                ctx.statement.running.privileges |= required.privileges
        check_key = (ctx.user.user, ctx.user.host, ctx.roles, self._engine.catalog.version)
        if check_key in cached.allowed_for:
            return
        privileges.check_required(self._engine.catalog, ctx, cached.needs)
        if len(cached.allowed_for) >= MAX_CACHED_CHECKS:
            cached.allowed_for.clear()  # most entries are for older catalog versions
        cached.allowed_for.add(check_key)


def _parameterize_and_hash(statement: Statement) -> Fingerprint:
    shape = parameterize(statement)
    hash(shape.key)  # the string caches its hash, which saves the event loop the work
    return shape


def _build_plan(shape: Fingerprint | None, statement: Statement, plan_ctx: PlanContext, ctx: SessionContext) -> Plan:
    """Build and count a plan. `shape` is the parameterized statement, or None if it has a hand-written parser."""
    catalog = plan_ctx.engine.catalog
    try:
        if shape is None:
            return plan_text(statement, plan_ctx)
        work = partial(_plan_shape, shape, statement, plan_ctx)
        return plan_ctx.services.planning_counters.measure(work, is_background=ctx.client.is_background)
    except MySQLError as error:
        privileges.mask_planning_error(error, catalog, ctx, plan_ctx.needs)
        raise


def _plan_shape(shape: Fingerprint, statement: Statement, plan_ctx: PlanContext) -> Plan:
    plan_ctx.single_use = len(shape.tokens) > _MAX_CACHED_TOKENS
    plan_ctx.inlined_params = None if plan_ctx.single_use else set()
    with plan_ctx.planning():
        plan = plan_parameterized(shape, statement, plan_ctx)
        if isinstance(plan_ctx, RecordingContext):
            row_context = RowContext.from_plan(plan_ctx)
            plan_ctx.scans_table = any(scans_table(*query, row_context) for query in plan_ctx.bound_queries)
            plan_ctx.bound_queries.clear()
    if plan.cacheable and not plan_ctx.single_use:
        release_snapshot(plan_ctx.catalog, plan_ctx.engine)
        pinned = plan_ctx.pinned_params | (plan_ctx.inlined_params or set())
        plan_ctx.plan_bytes = measure(plan, plan_ctx.services, pinned=pinned)
    return plan


def _find_long_views(views: Iterable[View]) -> frozenset[str]:
    """Return the lower-case names of the views that make even a short statement slow to plan, or may read one."""
    names: set[str] = set()
    others: list[View] = []
    for view in views:
        if len(view.definition) > _LONG_VIEW_THRESHOLD:
            names.add(lower_for_search(view.name))
        else:
            others.append(view)
    new = set(names)
    texts = [(lower_for_search(view.name), lower_for_search(view.definition)) for view in others] if new else []
    while new:
        new = {name for name, text in texts if name not in names and any(inner in text for inner in new)}
        names |= new
    return frozenset(names)

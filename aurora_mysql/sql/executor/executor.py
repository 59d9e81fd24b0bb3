"""Execute a session's statements: find or build the plan, check privileges, run it and record the outcome."""

from __future__ import annotations

import asyncio
import datetime as dt
import logging
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Coroutine, Hashable, Sequence
from contextlib import aclosing, nullcontext
from functools import partial
from time import perf_counter

import duckdb

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import ER, MySQLError, StalePlanError, mysql_error
from aurora_mysql.sql.access.privileges import INTERNAL_USER, has_privilege
from aurora_mysql.sql.access.server_modes import ServerModes
from aurora_mysql.sql.context.interruption import is_transaction_outcome
from aurora_mysql.sql.context.plan import make_runtime_context
from aurora_mysql.sql.context.prepared_statement import Prepared, StatementSource
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import RowFunction, SessionContext
from aurora_mysql.sql.context.statistics.statement_stats import counter_of
from aurora_mysql.sql.executor import prepared_plans, session_lifecycle, sql_prepare
from aurora_mysql.sql.executor.autocommit import run_nested_plan, run_plan, writes_stored_tables
from aurora_mysql.sql.executor.caches.text_cache import (
    KnownStatement,
    KnownStatements,
    cut,
)
from aurora_mysql.sql.executor.command_output import ResultFormat
from aurora_mysql.sql.executor.hints import Hints, applying_hints, read_hints
from aurora_mysql.sql.executor.login_cache import LoginCache
from aurora_mysql.sql.executor.long_statements import is_worth_folding, try_read_sample
from aurora_mysql.sql.executor.native_caches import NativeCaches
from aurora_mysql.sql.executor.native_statements import NativeStatements
from aurora_mysql.sql.executor.planning import LONG_SQL_THRESHOLD, MAX_REPLANS, TOKEN_THRESHOLD, Planning
from aurora_mysql.sql.executor.prepared_plans import bind_execution, record_source, use_database_of
from aurora_mysql.sql.executor.programs.cache import ProgramCache
from aurora_mysql.sql.executor.programs.call_entries import learn_call, learn_prepared_call
from aurora_mysql.sql.executor.text_entries import ClientText, learn_text
from aurora_mysql.sql.executor.time_limit import get_time_limit_ms, run_within
from aurora_mysql.sql.executor.wide_retry import needs_wide_decimals, using_wide_decimals
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error
from aurora_mysql.sql.parse.bound_values import bind, convert_numbers
from aurora_mysql.sql.parse.column_names import format_literals, literal_texts, name_result_columns
from aurora_mysql.sql.parse.grammar.statements import check_parameters
from aurora_mysql.sql.parse.portability.scan import find_form_warnings
from aurora_mysql.sql.parse.portability.window import FormWarning
from aurora_mysql.sql.parse.statement_kinds import DYNAMIC_SQL, Trait, list_keywords
from aurora_mysql.sql.parse.text_patterns import Cut
from aurora_mysql.sql.parse.tokens.lexer import syntax_error
from aurora_mysql.sql.parse.tokens.statement import Statement, split
from aurora_mysql.sql.parse.trees import Node
from aurora_mysql.sql.result import EncodedResult, Ok, Result, ResultColumn, ResultSet, Value
from aurora_mysql.sql.routines.call import is_stored_call
from aurora_mysql.sql.routines.invocation import call
from aurora_mysql.sql.routines.variables import Variables
from aurora_mysql.sql.statements.row_expressions.compiled_expression import try_compile_expression
from aurora_mysql.sql.statements.transactions import statements as verbs
from aurora_mysql.util.closing_stream import close
from aurora_mysql.util.recursion_limit import stack_overrun_error
from aurora_mysql.util.redaction import statement_prefix

log = logging.getLogger(__name__)


#: Naming more result columns than this would block the event loop for about 10 ms.
_WIDE_RESULT_THRESHOLD = 1000

_KEEP_WARNINGS = list_keywords(Trait.KEEPS_WARNINGS)


class Executor:
    """Implements the session layer's ExecutorLike over one engine."""

    def __init__(self, services: InstanceServices) -> None:
        self.services, self.engine, self.planning = services, services.engine, Planning(services)
        self._logins = LoginCache(self.engine)
        ServerModes(services).start()
        services.run_inner = self
        self.text_cache = KnownStatements(self.planning.memory)
        self._native_caches = NativeCaches(services, self.planning, self.text_cache)
        self.programs = ProgramCache(services, self.planning)

    # -- sessions -----------------------------------------------------------------------------------------------

    def find_account(self, user: str, host: str) -> User | None:
        return self._logins.find_account(user, host)

    def native_share(self) -> float:
        return self._logins.native_share()

    async def change_database(self, ctx: SessionContext, name: str) -> None:
        self._logins.change_database(ctx, name)

    def begin_session(self, ctx: SessionContext) -> None:
        session_lifecycle.begin_session(self.services, ctx)

    async def reset_session(self, ctx: SessionContext) -> None:
        await session_lifecycle.reset_session(self.services, ctx)

    async def close_session(self, ctx: SessionContext) -> None:
        await session_lifecycle.close_session(self.services, ctx)

    def status_flags(self, ctx: SessionContext) -> int:
        flags = verbs.settings_flags(ctx)
        if ctx.transaction is not None:
            flags |= verbs.transaction_flags(ctx.transaction)
        return flags

    def session_variable(self, ctx: SessionContext, name: str) -> Value:
        return self.services.variables.get(name, ctx)

    def get_max_connections(self) -> int:
        return self.services.variables.max_connections

    def is_administrator(self, user: User) -> bool:
        return has_privilege(self.engine.catalog, frozenset(((user.user, user.host),)), "CONNECTION_ADMIN", "", "")

    async def field_list(self, ctx: SessionContext, table: str, wildcard: str) -> Sequence[ResultColumn]:
        quoted = table.replace("`", "``")
        cached, _ = self.planning.plan(ctx, split(f"SELECT * FROM `{quoted}` LIMIT 0")[0])
        self.planning.check_privileges(ctx, cached)
        return cached.plan.columns or []

    # -- statements ---------------------------------------------------------------------------------------------

    async def execute(self, ctx: SessionContext, sql: str) -> AsyncIterator[Result]:
        """Yield one result per statement in `sql`."""
        long = len(sql) > LONG_SQL_THRESHOLD
        if is_worth_folding(sql):
            read_whole = partial(self.planning.read_statement, ctx, sql, ctx.settings.sql_mode)
            sample = await try_read_sample(ctx, sql, read_whole, in_thread=long)
            if sample is not None:
                yield await self.run(ctx, sample, text=sql)
                return
        statements = await self.planning.split_in_thread(ctx, sql) if long else self.planning.split(ctx, sql)
        if not statements:
            if not sql.strip("; \t\r\n"):
                raise mysql_error(ER.EMPTY_QUERY)
            yield Ok(0)  # only a comment, which is common in dumps
            return
        for statement in statements:
            check_parameters(statement)
        if len(statements) > 1 and not ctx.client.multi_statements:
            raise syntax_error(statements[1].text, 0)
        only = sql if len(statements) == 1 else None
        self.services.status["Questions"] += len(statements) - 1  # the session has counted the command
        for statement in statements:
            if ctx.statement.running is not None:
                if statement is not statements[0]:  # the session has sent the previous statement's rows
                    self.services.statements.end(ctx)
                    self.services.statements.begin(ctx, "Query", statement.text)
                ctx.statement.running.sql, ctx.statement.running.type = only or statement.text, statement.type
            source = None
            if statement.type == "EXECUTE" and sql_prepare.is_stored_call(ctx, statement):
                source, statement = sql_prepare.bind_execute(ctx, statement)
            if source is not None or is_stored_call(statement, ctx.database):
                if source is None and only is not None:
                    learn_call(ctx, self.text_cache, self.planning.environment(ctx), ctx.make_source(only), statement)
                async with aclosing(self._call(ctx, statement, source or ctx.make_source(statement.text))) as results:
                    async for result in results:
                        yield result
            else:
                yield await self.run(ctx, statement, text=only)

    # -- stored programs ------------------------------------------------------------------------------------------

    async def __call__(self, ctx: SessionContext, statement: Statement, tx: Transaction | None) -> Result:
        """Run a statement of a stored program (see :class:`aurora_mysql.sql.context.services.RunInner`).

        Raises:
            MySQLError: the errors of :meth:`run`; 1422 for a statement that would end the enclosing transaction.
        """
        try:
            if tx is None:
                return await self._run(ctx, statement)
            if statement.hints:
                with applying_hints(read_hints(statement), self.services.variables, ctx):
                    return await self._run_in_transaction(ctx, statement, tx)
            return await self._run_in_transaction(ctx, statement, tx)
        except duckdb.InterruptException:
            raise mysql_error(ER.QUERY_INTERRUPTED) from None
        except duckdb.Error as error:
            raise map_duckdb_error(error) from None

    def try_call_dynamic(self, statement: Statement, caller: Variables) -> AsyncGenerator[ResultSet, None] | None:
        return sql_prepare.try_call_from_program(self, statement, caller)

    def compile_function(self, node: Node, table: Table, ctx: SessionContext) -> RowFunction | None:
        compiled = try_compile_expression(node, table, make_runtime_context(self.services, ctx), is_local=True)
        return None if compiled is None or compiled.may_wait else compiled.compute

    async def _run_in_transaction(self, ctx: SessionContext, statement: Statement, tx: Transaction) -> Result:
        if statement.type in verbs.KEYWORDS:
            raise mysql_error(ER.COMMIT_NOT_ALLOWED_IN_SF_OR_TRG)
        for _ in range(MAX_REPLANS):
            cached, params = await self.planning.plan_any(ctx, statement)
            if cached.plan.is_ddl:
                raise mysql_error(ER.COMMIT_NOT_ALLOWED_IN_SF_OR_TRG)
            if writes_stored_tables(cached.plan, ctx):
                # The statement that calls a stored function may be a SELECT, which skipped these checks.
                if not self.engine.is_writer:
                    raise mysql_error(ER.READ_ONLY_MODE)
                if tx.read_only:
                    raise mysql_error(ER.CANT_EXECUTE_IN_READ_ONLY_TRANSACTION)
            self.planning.check_privileges(ctx, cached)
            savepoint, user_variables, warning_count = tx.statement_mark(), ctx.user_variables.copy(), len(ctx.warnings)
            try:
                result = await run_nested_plan(ctx, tx, cached.plan, params)
                return name_result_columns(result, cached.headings, params, literal_texts(statement))
            except StalePlanError:
                continue
            except BaseException as error:
                tx.rollback_to_mark(savepoint)
                if not needs_wide_decimals(ctx, error):
                    raise
            with using_wide_decimals(ctx, user_variables, warning_count):
                return await self._run_in_transaction(ctx, statement, tx)
        raise mysql_error(ER.TABLE_DEF_CHANGED)

    async def _call(
        self, ctx: SessionContext, statement: Statement, source: StatementSource
    ) -> AsyncGenerator[Result, None]:
        """Yield the result sets of a procedure, then its OK."""
        self.engine.collector.collect()  # counters and GTIDs must include every acknowledged commit
        self.services.status["Com_call_procedure"] += 1
        if ctx.statement.running is not None:
            ctx.statement.running.type = "CALL"
        ctx.kill_query, ctx.activity.wire_format, ctx.usage.wait = ctx.killed, "", Wait.CPU
        ctx.warnings.clear()
        ctx.row_count = 0
        try:
            with use_database_of(source, self.engine, ctx):
                results = call(self, statement, Variables(self, ctx))
                try:
                    async for result in results:
                        yield result
                finally:
                    await close(results)  # it restores the database that was current inside this block
        except MySQLError as error:
            ctx.warn("Error", error.errno, error.message)
            ctx.row_count = -1
            raise error from None
        ctx.row_count = max(ctx.row_count, 0)
        yield Ok(ctx.row_count, 0, "", min(len(ctx.warnings), 65535))

    def find_native_statements(
        self, ctx: SessionContext, results: ResultFormat
    ) -> tuple[NativeStatements, NativeStatements]:
        self.programs.add_result_format(ctx, results)
        find = self._native_caches.find
        return find(ctx, results, reads_lock=False), find(ctx, results, reads_lock=self.engine.is_writer)

    def get_native_version(self) -> Hashable:
        return self._native_caches.get_version()

    def try_run_cached(
        self, ctx: SessionContext, sql: str, normalized: Cut | None
    ) -> Coroutine[object, None, Result] | None:
        """Return a coroutine that runs `sql` if its `normalized` form is in the text cache, else None."""
        if normalized is None:
            return None
        (key, literals, has_unusual_spelling), environment = normalized, self.planning.environment(ctx)
        entry = self.text_cache.get(self.text_cache.refine(key, environment, literals), environment)
        if entry is None or (entry.found is not None and entry.found.headings and has_unusual_spelling):
            return None  # a column name may show how a literal is written
        if entry.verb == "CALL":
            return None  # it may have several results
        if entry.hex_cells and "" in literals:
            return None  # x'' is not a cell
        work = self._run_cached(ctx, entry, entry.params(literals), lambda: self.planning.split(ctx, sql)[0])
        return self._run_tracked(ctx, entry.verb, entry.counter, sql, work, entry.hints)

    async def _run_cached(
        self, ctx: SessionContext, entry: KnownStatement, params: Sequence[Value], statement: Callable[[], Statement]
    ) -> Result:
        """Run a text cache entry. If its plan is stale, plan `statement()` again."""
        if ctx.statement.running is not None:
            ctx.statement.running.shape = entry.shape
        if entry.found is None:
            assert entry.statement is not None
            return await verbs.run_transaction_control(self.services, ctx, statement() if params else entry.statement)
        self.planning.check_privileges(ctx, entry.found)
        user_variables, warning_count = ctx.user_variables.copy(), len(ctx.warnings)
        try:
            with applying_hints(entry.hints, self.services.variables, ctx) if entry.hints else nullcontext():
                _warn_about_forms(ctx, entry.warnings)
                result = await run_plan(self.services, ctx, entry.found.plan, params)
            self._allow_rerun(ctx, result, statement)
            headings = entry.found.headings
            if not headings or not isinstance(result, ResultSet | EncodedResult):
                return result
            if entry.columns is None:
                return name_result_columns(result, headings, params, format_literals(params))
            result.columns = entry.columns
            return result
        except StalePlanError:  # the table changed during the wait for its lock
            del ctx.warnings[warning_count:]
            return await self._run(ctx, statement())
        except (MySQLError, duckdb.Error) as error:
            if not needs_wide_decimals(ctx, error):
                raise
        with using_wide_decimals(ctx, user_variables, warning_count):
            return await self._run(ctx, statement())

    async def run(self, ctx: SessionContext, statement: Statement, *, text: str | None = None) -> Result:
        """Run one statement; a large result is streamed. Pass `text` if the statement was the client's whole query.

        Raises:
            MySQLError: the statement failed and changed nothing. The transaction stays open, except after 1213.
        """
        keyword, hints = statement.type, read_hints(statement) if statement.hints else None
        work = self._run(ctx, statement, text)
        return await self._run_tracked(ctx, keyword, counter_of(keyword), statement.text, work, hints)

    async def _run_tracked(
        self,
        ctx: SessionContext,
        keyword: str,
        counter: str,
        text: str,
        work: Coroutine[object, None, Result],
        hints: Hints | None,
    ) -> Result:
        """Await `work` with the per-statement bookkeeping: counters, diagnostics, time limit and error translation."""
        self.engine.collector.collect()  # counters and GTIDs must include every acknowledged commit
        self.services.status[counter] += 1
        began_s = perf_counter()
        if ctx.statement.running is not None:
            ctx.statement.running.type = keyword
        ctx.kill_query, ctx.usage.wait = ctx.killed, Wait.CPU
        ctx.statement.start_time = dt.datetime.now(dt.UTC)
        if ctx.warnings and keyword not in _KEEP_WARNINGS:
            ctx.clear_warnings()
        try:
            limit_ms = get_time_limit_ms(ctx, keyword, hints)
            result = await (run_within(self.services, ctx, limit_ms, work) if limit_ms else work)
        except (MySQLError, RecursionError) as failed:
            # Don't bind the error to a local: its traceback holds this frame, and the cycle would retain the statement.
            raise _record_error(ctx, failed) from None
        except TimeoutError:
            self.services.status["Max_execution_time_exceeded"] += 1
            raise _record_error(ctx, mysql_error(ER.QUERY_TIMEOUT)) from None
        except duckdb.InterruptException:
            raise mysql_error(ER.QUERY_INTERRUPTED) from None
        except duckdb.Error as error:
            log.warning("%s: %s", statement_prefix(text), error)
            raise map_duckdb_error(error) from None
        finally:
            ctx.statement.start_time, ctx.statement.previous_warnings = None, ()
            if ctx.user is not INTERNAL_USER:  # the console's polling would distort the clients' latency
                self.services.times.record(counter, began_s)
        warning_count = min(len(ctx.warnings), 65535) if keyword not in _KEEP_WARNINGS else 0
        if isinstance(result, Ok):
            ctx.row_count = result.affected_rows
            result.warnings = warning_count
        elif isinstance(result, ResultSet | EncodedResult):
            ctx.row_count = -1
            result.warnings = warning_count
        return result

    def _allow_rerun(self, ctx: SessionContext, result: Result, get_statement: Callable[[], Statement]) -> None:
        if isinstance(result, EncodedResult):
            result.rerun = lambda tx: self(ctx, get_statement(), tx)

    def _run(
        self, ctx: SessionContext, statement: Statement, sql: str | None = None
    ) -> Coroutine[object, None, Result]:
        text = None if sql is None else ClientText(sql, self.planning.environment(ctx), ctx.settings)
        return self._run_hinted(ctx, statement, text) if statement.hints else self._plan_and_run(ctx, statement, text)

    async def _run_hinted(self, ctx: SessionContext, statement: Statement, text: ClientText | None) -> Result:
        with applying_hints(read_hints(statement), self.services.variables, ctx):
            return await self._plan_and_run(ctx, statement, text)

    async def _plan_and_run(self, ctx: SessionContext, statement: Statement, text: ClientText | None) -> Result:
        keyword = statement.type
        if verbs.is_transaction_control(statement) or verbs.sets_transaction(statement):
            ok = await verbs.run_transaction_control(self.services, ctx, statement)
            if text is not None and not statement.literals:
                names = found.literals if keyword in verbs.SAVEPOINT_KEYWORDS and (found := cut(text.sql)) else ()
                learn_text(self.text_cache, self.services, text, statement, None, names)
            return ok
        if keyword in DYNAMIC_SQL:
            return await self._sql_prepared(ctx, statement)
        if keyword == "DROP" and len(statement.tokens) > 1 and statement.tokens[1].upper() == "PREPARE":
            return await self._sql_prepared(ctx, statement)
        # In a stored program, the warnings would start its handlers.
        warnings = () if ctx.call_stack.programs else find_form_warnings(statement)
        user_variables, warning_count = ctx.user_variables.copy(), len(ctx.warnings)
        _warn_about_forms(ctx, warnings)
        for _ in range(MAX_REPLANS):
            cached, params = await self.planning.plan_any(ctx, statement)
            self.planning.check_privileges(ctx, cached)
            if cached.hint_warnings and not ctx.call_stack.programs:
                _warn_about_forms(ctx, cached.hint_warnings)
            catalog = self.engine.catalog
            try:
                result = await run_plan(self.services, ctx, cached.plan, params, statement.text)
            except StalePlanError:
                del ctx.warnings[warning_count + len(warnings) :]
                continue
            except (MySQLError, duckdb.Error) as error:
                if not needs_wide_decimals(ctx, error):
                    raise
                with using_wide_decimals(ctx, user_variables, warning_count):
                    return await self._plan_and_run(ctx, statement, None)
            self._allow_rerun(ctx, result, lambda: statement)
            if text is not None and statement.sample is None and self.engine.catalog is catalog:
                learn_text(self.text_cache, self.services, text, statement, cached, params, warnings)
            if len(cached.headings) > _WIDE_RESULT_THRESHOLD:
                return await asyncio.to_thread(
                    name_result_columns, result, cached.headings, params, literal_texts(statement)
                )
            return (
                name_result_columns(result, cached.headings, params, literal_texts(statement))
                if cached.headings
                else result
            )
        raise mysql_error(ER.TABLE_DEF_CHANGED)

    # -- prepared statements ------------------------------------------------------------------------------------

    async def prepare(self, ctx: SessionContext, source: StatementSource) -> Prepared:
        """Validate a statement in the database and sql_mode of `source`, and determine its result columns."""
        with use_database_of(source, self.engine, ctx), Waiting(ctx, Wait.PLANNING):
            return await prepared_plans.prepare(self.planning, ctx, source)

    def call_prepared(
        self, ctx: SessionContext, prepared: Prepared, params: Sequence[Value]
    ) -> AsyncIterator[Result] | None:
        """Return the results of a prepared CALL of a stored procedure, or None for any other statement."""
        if not is_stored_call(prepared.statement, prepared.source.database):
            return None
        record_source(ctx, prepared.source)
        if prepared.source.database == ctx.database:
            learn_prepared_call(ctx, self.text_cache, self.planning.environment(ctx), prepared, params)
        return self._call(ctx, bind(prepared.statement, params), prepared.source)

    async def execute_prepared(self, ctx: SessionContext, prepared: Prepared, params: Sequence[Value]) -> Result:
        record_source(ctx, prepared.source)
        with use_database_of(prepared.source, self.engine, ctx):
            return await self._bind_and_run(ctx, prepared, params)

    async def _bind_and_run(self, ctx: SessionContext, prepared: Prepared, params: Sequence[Value]) -> Result:
        params = convert_numbers(params, prepared.numeric_placeholders)
        kinds = prepared_plans.list_cached_kinds(prepared, params)
        if kinds is None:
            statement = await bind_execution(self.planning, ctx, prepared, params)
            result = await self.run(ctx, statement)
            if statement.units is None and len(params) > TOKEN_THRESHOLD:
                prepared.numeric_placeholders |= statement.numeric_placeholders
            return result
        environment, catalog, values = self.planning.environment(ctx), self.engine.catalog, prepared.values(params)
        entry = self.text_cache.get(self.text_cache.refine(prepared.make_key(kinds), environment, values), environment)
        if entry is not None:
            work = self._run_cached(ctx, entry, entry.bind(values), lambda: bind(prepared.statement, params))
            return await self._run_tracked(ctx, entry.verb, entry.counter, prepared.sql, work, entry.hints)
        statement = await bind_execution(self.planning, ctx, prepared, params)
        result = await self.run(ctx, statement)
        # The statement, or a function that it called, may have changed what a plan depends on.
        if statement.units or self.engine.catalog is not catalog or self.planning.environment(ctx) != environment:
            return result
        await prepared_plans.learn_execution(self.planning, self.text_cache, ctx, prepared, statement, params)
        return result

    async def _sql_prepared(self, ctx: SessionContext, statement: Statement) -> Result:
        """PREPARE name FROM 'text'|@v, EXECUTE name [USING @a, ...], DEALLOCATE|DROP PREPARE name."""
        if statement.type == "EXECUTE":
            source, bound = sql_prepare.bind_execute(ctx, statement)
            limit_ms = 0 if ctx.call_stack.programs else get_time_limit_ms(ctx, bound.type, read_hints(bound))
            with use_database_of(source, self.engine, ctx):
                work = self._run(ctx, bound)
                return await (run_within(self.services, ctx, limit_ms, work) if limit_ms else work)
        if statement.type == "PREPARE":
            name, sql = sql_prepare.parse_prepare(ctx, statement)
            ctx.prepared_sql.pop(name, None)  # also if the new statement is invalid
            ctx.prepared_sql[name] = (await self.prepare(ctx, ctx.make_source(sql))).source
            if ctx.statement.running is not None and ctx.statement.running.type == "PREPARE":
                ctx.statement.running.privileges.clear()  # no table has been used yet
            return Ok(info="Statement prepared")
        sql_prepare.deallocate(ctx, statement)
        return Ok()


def _warn_about_forms(ctx: SessionContext, warnings: Sequence[FormWarning]) -> None:
    for number, message in warnings:
        ctx.warn("Warning", number, message)


def _record_error(ctx: SessionContext, failed: MySQLError | RecursionError) -> MySQLError:
    """Record a statement's failure in the diagnostics area and return the error for the client."""
    error = stack_overrun_error() if isinstance(failed, RecursionError) else failed
    if ctx.kill_query and error.errno != ER.QUERY_INTERRUPTED and not is_transaction_outcome(error.errno):
        error = mysql_error(ER.QUERY_INTERRUPTED)
    ctx.warn("Error", error.errno, error.message)
    ctx.row_count = -1
    return error

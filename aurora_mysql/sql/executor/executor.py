"""Turns what a session sends, a text or the execution of a prepared statement, into requests for the runner."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Coroutine, Hashable, Sequence
from contextlib import aclosing
from functools import partial
from typing import Any

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.access.privileges import has_privilege
from aurora_mysql.sql.access.server_modes import ServerModes
from aurora_mysql.sql.caches.text_cache import ClientText, KnownStatements
from aurora_mysql.sql.context.plan import make_runtime_context
from aurora_mysql.sql.context.prepared_statement import Prepared, StatementSource
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import RowFunction, SessionContext
from aurora_mysql.sql.executor import sql_prepare
from aurora_mysql.sql.executor.bookkeeping import track_call, track_statement
from aurora_mysql.sql.executor.runner import Request, Runner, make_request
from aurora_mysql.sql.logins import session_lifecycle
from aurora_mysql.sql.logins.login_cache import LoginCache
from aurora_mysql.sql.native.command_output import ResultFormat
from aurora_mysql.sql.native.native_statements import NativeCaches, NativeStatements
from aurora_mysql.sql.native.programs.cache import ProgramCache
from aurora_mysql.sql.native.programs.call_entries import learn_call, learn_prepared_call
from aurora_mysql.sql.parse.bound_values import bind, convert_numbers
from aurora_mysql.sql.parse.grammar.statements import check_parameters
from aurora_mysql.sql.parse.mode_rewrite import has_same_syntax, normalize_names
from aurora_mysql.sql.parse.text_patterns import Cut
from aurora_mysql.sql.parse.tokens.lexer import syntax_error
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.parse.tokens.statement import Statement, split
from aurora_mysql.sql.parse.trees import Node
from aurora_mysql.sql.planning import prepared_plans
from aurora_mysql.sql.planning.long_statements import is_worth_folding, try_read_sample
from aurora_mysql.sql.planning.prepared_plans import bind_execution, keep_parameter_bytes, record_source, use_origin_of
from aurora_mysql.sql.planning.statement_plans import LONG_SQL_THRESHOLD, TOKEN_THRESHOLD, Planning
from aurora_mysql.sql.result import Ok, Result, ResultColumn, ResultSet, Value
from aurora_mysql.sql.routines.call import is_stored_call
from aurora_mysql.sql.routines.variables import Variables
from aurora_mysql.sql.statements.row_expressions.compiled_expression import try_compile_expression
from aurora_mysql.sql.statements.transactions import statements as verbs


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
        self._runner = Runner(services, self.planning, self.text_cache)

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
        if is_worth_folding(normalized := normalize_names(sql, ctx.settings.sql_mode)):
            read_whole = partial(self.planning.read_statement, ctx, sql, ctx.settings.sql_mode)
            sample = await try_read_sample(ctx, normalized, read_whole, in_thread=long)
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
        mode = ctx.settings.sql_mode
        for number in range(len(statements)):
            if not has_same_syntax(mode, ctx.settings.sql_mode):
                statements[number:] = await self._split_rest_again(ctx, sql, statements, number, mode)
                mode = ctx.settings.sql_mode
            statement = statements[number]
            if ctx.statement.running is not None:
                if number:  # the session has sent the previous statement's rows
                    self.services.statements.end(ctx)
                    self.services.statements.begin(ctx, "Query", statement.text)
                ctx.statement.running.sql, ctx.statement.running.type = only or statement.text, statement.type
            source = None
            if statement.type == "EXECUTE" and sql_prepare.is_stored_call(ctx, statement):
                source, statement = sql_prepare.bind_execute(ctx, statement)
            if source is not None or is_stored_call(statement, ctx.database):
                if source is None and only is not None:
                    learn_call(ctx, self.text_cache, self.planning.environment(ctx), ctx.make_source(only), statement)
                source = source or ctx.make_source(statement.text)
                async with aclosing(track_call(self, ctx, statement, source)) as results:
                    async for result in results:
                        yield result
            else:
                yield await self.run(ctx, statement, text=only)

    async def _split_rest_again(
        self, ctx: SessionContext, sql: str, statements: Sequence[Statement], start: int, old_mode: SqlMode
    ) -> list[Statement]:
        """Read the statements from `start` on in the sql_mode that an earlier one has set. Raises 1064 or 1235."""
        mode, escapes = ctx.settings.sql_mode, SqlMode.NO_BACKSLASH_ESCAPES
        refusal = unsupported("a change of sql_mode between strings with backslashes in one command")
        # The whole text is split again, so the earlier statements must end where they did.
        if escapes in mode ^ old_mode and any("\\" in one.text for one in statements[:start]):
            if any("\\" in one.text for one in statements[start:]):
                raise refusal
            mode ^= escapes
        again = await self.planning.split_in_thread(ctx, sql, mode)
        if len(again) != len(statements):
            raise refusal
        for statement in again[start:]:
            check_parameters(statement)
        return again[start:]

    # -- stored programs ------------------------------------------------------------------------------------------

    def __call__(
        self, ctx: SessionContext, statement: Statement, tx: Transaction | None
    ) -> Coroutine[Any, Any, Result]:
        """Run a statement of a stored program (see :class:`aurora_mysql.sql.context.services.RunInner`).

        Raises:
            MySQLError: the errors of :meth:`run`; 1422 for a statement that would end the enclosing transaction.
        """
        return self._runner.run_inner(ctx, statement, tx)

    def try_call_dynamic(self, statement: Statement, caller: Variables) -> AsyncGenerator[ResultSet] | None:
        return sql_prepare.try_call_from_program(self, statement, caller)

    def compile_function(self, node: Node, table: Table, ctx: SessionContext) -> RowFunction | None:
        compiled = try_compile_expression(node, table, make_runtime_context(self.services, ctx), is_local=True)
        return None if compiled is None or compiled.may_wait else compiled.compute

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
        entry = self.text_cache.get(self.text_cache.refine(key, environment, literals, ctx.user_variables), environment)
        if entry is None or (entry.found is not None and entry.found.headings and has_unusual_spelling):
            return None  # a column name may show how a literal is written
        if entry.verb == "CALL":
            return None  # it may have several results
        if entry.hex_cells and "" in literals:
            return None  # x'' is not a cell
        request = Request(
            entry.verb, lambda: self.planning.split(ctx, sql)[0], entry.hints, entry, entry.params(literals)
        )
        return track_statement(self.services, ctx, self._runner, request, sql)

    async def run(self, ctx: SessionContext, statement: Statement, *, text: str | None = None) -> Result:
        """Run one statement; a large result is streamed. Pass `text` if the statement was the client's whole query.

        Raises:
            MySQLError: the statement failed and changed nothing. The transaction stays open, except after 1213.
        """
        whole = None if text is None else ClientText(text, self.planning.environment(ctx))
        return await track_statement(
            self.services, ctx, self._runner, make_request(statement, text=whole), statement.text
        )

    # -- prepared statements ------------------------------------------------------------------------------------

    async def prepare(self, ctx: SessionContext, source: StatementSource) -> Prepared:
        return await self._runner.prepare(ctx, source)

    def call_prepared(
        self, ctx: SessionContext, prepared: Prepared, params: Sequence[Value]
    ) -> AsyncIterator[Result] | None:
        """Return the results of a prepared CALL of a stored procedure, or None for any other statement."""
        if not is_stored_call(prepared.statement, prepared.source.database):
            return None
        record_source(ctx, prepared.source)
        params = keep_parameter_bytes(ctx, prepared.source, params)
        if prepared.source.database == ctx.database and not ctx.has_become_binary(prepared.source):
            learn_prepared_call(ctx, self.text_cache, self.planning.environment(ctx), prepared, params)
        return track_call(self, ctx, bind(prepared.statement, params), prepared.source)

    async def execute_prepared(self, ctx: SessionContext, prepared: Prepared, params: Sequence[Value]) -> Result:
        record_source(ctx, prepared.source)
        with use_origin_of(prepared.source, self.engine, ctx):
            return await self._bind_and_run(ctx, prepared, keep_parameter_bytes(ctx, prepared.source, params))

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
        key = self.text_cache.refine(prepared.make_key(kinds), environment, values, ctx.user_variables)
        if (entry := self.text_cache.get(key, environment)) is not None:
            request = Request(
                entry.verb, lambda: bind(prepared.statement, params), entry.hints, entry, entry.bind(values)
            )
            return await track_statement(self.services, ctx, self._runner, request, prepared.sql)
        statement = await bind_execution(self.planning, ctx, prepared, params)
        result = await self.run(ctx, statement)
        # The statement, or a function that it called, may have changed what a plan depends on.
        if statement.units or self.engine.catalog is not catalog or self.planning.environment(ctx) != environment:
            return result
        await prepared_plans.learn_execution(self.planning, self.text_cache, ctx, prepared, statement, params)
        return result

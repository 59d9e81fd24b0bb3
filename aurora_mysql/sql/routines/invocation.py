"""Runs a stored program on the event loop. Its frame in the core decides what runs next, and runs most of it.

Python compiles an instruction when the frame first stops at it. If the frame stops there again, the core has undone the
instruction, and Python runs it as a plain statement.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Hashable, Sequence
from contextlib import aclosing

from aurora_mysql.catalog.values.json_tags import strip_tags
from aurora_mysql.core import _native
from aurora_mysql.core.types import ProgramOptions, RaisedCondition
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.session_parts import Warning_
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.result import Ok, OutParameters, Result, ResultColumn, ResultSet, Value
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.routines import conditions
from aurora_mysql.sql.routines.call import is_stored_call, resolve_call
from aurora_mysql.sql.routines.compiled import CompiledProgram, ProgramRunner, StepKind
from aurora_mysql.sql.routines.embedded_sql import shows_diagnostics
from aurora_mysql.sql.routines.instants import build_cursor_query, read_variable, select_instants
from aurora_mysql.sql.routines.nodes import (
    Assign,
    CursorUse,
    Declare,
    Diagnostics,
    Fail,
    Return,
    Signal,
    Sql,
    Task,
    Test,
)
from aurora_mysql.sql.routines.program import Program, enter_routine, routine_program
from aurora_mysql.sql.routines.trigger_rows import TriggerRows
from aurora_mysql.sql.routines.value_rules import (
    check_selected_values,
    clears_set_target,
    find_bad_value,
    is_from_select_list,
)
from aurora_mysql.sql.routines.variables import Variables, fetch_rows
from aurora_mysql.sql.type_rules.result_coercion import format_temporal
from aurora_mysql.sql.type_rules.truth import is_true

#: Limits the memory that one session's cursor can use.
_MAX_CURSOR_ROWS = 1_000_000
_CURSOR_VALUES_PER_SLICE = 2000


class Invocation(Variables):
    """One run of a program.

    `tx` is the invoking statement's transaction. It is None for a procedure called by a client, whose statements then
    use transactions as if the client had sent them. Messages call a function's result `result_name`.
    """

    frame: _native.Frame
    runner: ProgramRunner

    def __init__(
        self,
        runner: ProgramRunner,
        ctx: SessionContext,
        tx: Transaction | None,
        program: Program,
        rows: TriggerRows | None = None,
        *,
        result_name: str = "",
    ) -> None:
        frame = _native.Frame(program.flow.native, runner.services.engine.native.core, ctx.session_id, tx is not None)
        super().__init__(runner, ctx, tx, frame, rows)
        self._program = program
        self._result_name = result_name
        self._has_tried_return = False
        #: The column types of the cursors that Python has opened, by their numbers.
        self._cursor_types: dict[int, Hashable] = {}
        self.time_slice = TimeSlice(ctx)

    @property
    def has_result(self) -> bool:
        """True after a RETURN, also one that has led into a handler."""
        return self.frame.has_returned or self._has_tried_return

    def list_unhandled(self) -> Sequence[Warning_]:
        """Return the warnings and notes of the last statement, unless a handler has caught one."""
        count = self.frame.unhandled_count
        return self.ctx.warnings[-count:] if count else ()

    async def run(self) -> AsyncGenerator[ResultSet]:
        """Yield the program's result sets, each of which the caller must consume first. Raises any unhandled error."""
        while (kind := await self._run_until_declined()) is not None:
            position = self.frame.position
            task = self._program.flow.instructions[position].task
            assert task is not None
            try:
                if kind in ("read", "write") and await self._try_run_alone(writes=kind == "write"):
                    continue
                if isinstance(task, Sql):
                    async with aclosing(self._run_sql(task, is_typed=kind == "result")) as results:
                        async for result in results:
                            yield result
                else:
                    await self._run_task(task)
            except MySQLError as error:
                self.ctx.row_count = -1
                raised = RaisedCondition("Error", error.errno, error.sqlstate, error.message)
                if error.errno == ER.QUERY_INTERRUPTED or not self.frame.try_handle(position, raised):
                    raise

    async def _run_until_declined(self) -> StepKind | None:
        """Return the kind of the step that the core has declined, or None once the program has ended."""
        ctx, programs, compiled_key = self.ctx, self.runner.programs, None
        while True:
            if ctx.kill_query or self.time_slice.is_over():
                await self.time_slice.yield_now()
            # After any wait, the catalog may be another one.
            compiled, options = self._find_compiled(), programs.describe_session(ctx)
            stop = self._run_frame(compiled, options, self.tx or ctx.transaction, is_single=False)
            if stop == "ended":
                return None
            if stop == "paused":
                await self.time_slice.yield_now()
                continue
            key = self.frame.position, options.read_locks
            self.names = self._program.flow.instructions[key[0]].names
            if (variant := compiled.native.find_variant(*key, options.values)) is not None:
                return compiled.steps[key][variant]
            if key == compiled_key:
                return "python"
            await programs.compile_step(compiled, compiled_key := key, self)

    def _find_compiled(self) -> CompiledProgram:
        cursors = frozenset(self._cursor_types.items()) if self._cursor_types else None
        return self.runner.programs.find(self.ctx, self._program, self.rows, cursors)

    def _run_frame(
        self, compiled: CompiledProgram, options: ProgramOptions, tx: Transaction | None, *, is_single: bool
    ) -> str:
        ctx = self.ctx
        scope = tx.handle if tx is not None else (ctx.get_variable("transaction_isolation"), ctx.autocommit)
        results = ctx.row_count, ctx.found_rows, ctx.last_insert_id % (1 << 64)
        stop, results = self.frame.run(compiled.native, scope, options, results, is_single)
        ctx.row_count, ctx.found_rows, ctx.last_insert_id = results
        if tx is not None:
            ctx.seen_lsn = max(ctx.seen_lsn, tx.snapshot_lsn)
        conditions.apply_diagnostics(self.frame, ctx)
        return stop

    async def _try_run_alone(self, *, writes: bool) -> bool:
        """Give a step the transaction that it has lacked. Return False if it had one, or has declined again."""
        ctx, programs = self.ctx, self.runner.programs
        if self.tx is not None or ctx.transaction is not None:
            return False
        options = programs.describe_session(ctx)

        def run(tx: Transaction) -> bool:
            compiled = self._find_compiled()
            return self._run_frame(compiled, options, tx, is_single=True) != "declined"

        return await programs.try_run_alone(ctx, run, writes=writes)

    def _proceed(self, warnings: Sequence[Warning_], *, is_true: bool = True) -> None:
        """End the instruction, and enter the handler for the most recent of its `warnings` that has one."""
        position = self.frame.position
        if not any(self.frame.try_handle(position, conditions.to_condition(one)) for one in reversed(warnings)):
            self.frame.proceed(is_true, len(warnings))

    async def _run_task(self, task: Task) -> None:
        warning_count = len(self.ctx.warnings)
        if isinstance(task, Test):
            value = await self.evaluate(self.build_condition(task))
            self._proceed(self.ctx.warnings[warning_count:], is_true=is_true(value))
            return
        if isinstance(task, Signal):
            condition = await conditions.build_signal(task, self)
            self.ctx.row_count = 0 if condition.level != "Error" or condition.sqlstate.startswith("01") else -1
            if condition.level == "Error" and self.frame.try_handle(self.frame.position, condition):
                return
            conditions.report_unhandled(condition, self.ctx)
            self.frame.proceed(True, len(self.ctx.warnings) - warning_count)
            return
        if isinstance(task, Diagnostics):
            await conditions.read_diagnostics(task, self)
            self.frame.proceed(True, self.frame.unhandled_count)
            return
        if isinstance(task, Declare):
            value = await self.evaluate(task.default, None if task.is_condition else task.variables[0].type)
            for variable in task.variables:
                self.store(variable, value)
        elif isinstance(task, Assign):
            await self._assign(task)
        elif isinstance(task, Return):
            result = self._program.result._replace(name=self._result_name)
            self._has_tried_return = True
            self.store(result, None)
            self.store(result, await self.evaluate(task.value, result.type))
            # As in MySQL, the result of a function is a local time.
            self.frame.set(result.number, read_variable(self.frame, result, self.ctx.settings))
        elif isinstance(task, CursorUse):
            await self._use_cursor(task)
        elif isinstance(task, Fail):
            raise mysql_error(task.errno)
        raised = self.ctx.warnings[warning_count:]
        if raised and isinstance(task, Assign | Declare) and self.frame.handled is None:
            del self.ctx.warnings[:warning_count]
        self._proceed(raised)

    async def _assign(self, task: Assign) -> None:
        row = task.row.lower()
        kind = self.look_up((row, task.name.lower()))[0]
        try:
            value = await self.evaluate(task.value, kind)
        except MySQLError as error:
            if clears_set_target(error):
                self.assign_name((row, task.name), None)
            raise
        self.assign_name((row, task.name), value)

    async def _run_sql(self, task: Sql, *, is_typed: bool) -> AsyncGenerator[ResultSet]:
        """Run a statement. A query that `is_typed` uses its step's plan, so its columns are the same as in the core."""
        ctx, statement = self.ctx, select_instants(task.statement, self.names, self.ctx.settings)
        dynamic = self.runner.try_call_dynamic(statement, self)
        if dynamic is not None or is_stored_call(statement, ctx.database):
            ctx.warnings.clear()
            async with aclosing(dynamic or call(self.runner, statement, self)) as results:
                async for nested in results:
                    yield nested
            self._proceed(ctx.call_stack.callee_warnings)
            return
        if not (keeps_warnings := shows_diagnostics(statement)):
            ctx.clear_warnings()
        try:
            result: Result = Ok()
            if not self.try_set_user_variable(statement):
                bound = self.bind(statement, is_compiled=is_typed and not task.into and statement.type != "EXECUTE")
                result = await self.runner(ctx, bound, self.tx)
        except MySQLError as error:
            if len(task.into) == 1 and self.names.get(task.into[0]) and is_from_select_list(error, statement):
                self.assign(task.into[0], None)
            raise
        finally:
            ctx.statement.previous_warnings = ()
        if isinstance(result, Ok):
            ctx.row_count = result.affected_rows
        elif isinstance(result, ResultSet):
            ctx.row_count = -1
            if task.into:
                await self._select_into(task, result)
            else:
                yield result
        self._proceed(() if keeps_warnings else ctx.warnings)

    async def _select_into(self, task: Sql, result: ResultSet) -> None:
        targets, rows = task.into, await fetch_rows(result, 2)
        if len(targets) != len(result.columns):
            raise mysql_error(ER.WRONG_NUMBER_OF_COLUMNS_IN_SELECT)
        if rows:
            if not any(name.startswith("@") for name in targets):
                self._check_selected_row(task, rows[0], result.columns)
            self.assign_row(targets, rows[0], result.columns)
            if len(rows) > 1:
                raise mysql_error(ER.TOO_MANY_ROWS)
        else:
            self.ctx.warn("Warning", ER.SP_FETCH_NO_DATA, mysql_error(ER.SP_FETCH_NO_DATA).message)
        self.ctx.row_count = len(rows)

    def _check_selected_row(self, task: Sql, row: Sequence[Value], columns: Sequence[ResultColumn]) -> None:
        """Raise the error of a bad value. If it is clear which one is bad, assign the earlier ones, and NULL for it."""
        try:
            check_selected_values(self.ctx, task.statement)
        except MySQLError as error:
            if (bad := find_bad_value(error, row)) is not None:
                self.assign_row(task.into[: bad + 1], [*row[:bad], None], columns[: bad + 1])
            raise

    async def _use_cursor(self, use: CursorUse) -> None:
        columns = self.frame.get_cursor_columns(use.number)
        if (use.action == "OPEN") != (columns is None):
            raise mysql_error(ER.SP_CURSOR_NOT_OPEN if columns is None else ER.SP_CURSOR_ALREADY_OPEN)
        if columns is None:
            await self._open_cursor(use)
        elif (row := self.frame.fetch(use.number)) is None:
            raise mysql_error(ER.SP_FETCH_NO_DATA)
        elif len(row) != len(use.into):
            raise mysql_error(ER.SP_WRONG_NO_OF_FETCH_ARGS)
        else:
            self.assign_row(use.into, row, columns)

    async def _open_cursor(self, use: CursorUse) -> None:
        query = build_cursor_query(use, self._program.flow, self.ctx.settings)
        result = await self.runner(self.ctx, self.bind(query), self.tx)
        assert isinstance(result, ResultSet)
        rows, time_slice = await fetch_rows(result, _MAX_CURSOR_ROWS + 1), TimeSlice(self.ctx)
        if len(rows) > _MAX_CURSOR_ROWS:
            raise mysql_error(ER.RECORD_FILE_FULL, f"cursor {use.name}")
        self._cursor_types[use.number] = tuple(map(_describe_type, result.columns))
        count = _CURSOR_VALUES_PER_SLICE // len(result.columns) + 1
        for start in range(0, len(rows) + 1, count):
            self.frame.add_cursor_rows(use.number, result.columns, list(map(tuple, rows[start : start + count])))
            if time_slice.is_over():
                await time_slice.yield_now()


def _describe_type(one: ResultColumn) -> Hashable:
    """Return what decides how a variable takes the values of a column. Its name and length may vary with literals."""
    return one.type_code, one.flags, one.decimals, one.byte_codec, bool(one.members), one.source_collation


async def call(runner: ProgramRunner, statement: Statement, caller: Variables) -> AsyncGenerator[ResultSet]:
    """Run a procedure, and yield its result sets.

    Raises:
        MySQLError: 1305, 1318, 1370, 1414, and any error that the procedure does not handle.
    """
    ctx, catalog = caller.ctx, runner.services.engine.catalog
    routine, arguments = resolve_call(statement, ctx, catalog)
    program = routine_program(routine)
    callee, outputs = Invocation(runner, ctx, caller.tx, program), []
    if isinstance(caller, Invocation):
        callee.time_slice = caller.time_slice  # Otherwise a descending recursion would never yield.
    for parameter, variable, argument in zip(program.parameters, program.flow.variables, arguments, strict=False):
        if parameter.mode != "IN":
            if not (argument.is_placeholder or argument.is_user_variable or caller.find_target(argument.source)):
                raise mysql_error(ER.SP_NOT_VAR_ARG, variable.number + 1, f"{routine.database}.{routine.name}")
            outputs.append((variable, argument))
        if parameter.mode != "OUT":
            value = await caller.evaluate(argument.source, variable.type) if argument.value is None else argument.value
            callee.store(variable, value, variable.number + 1)
    with enter_routine(routine, ctx, catalog):
        async with aclosing(callee.run()) as results:
            async for result in results:
                if caller.tx is not None:
                    raise mysql_error(
                        ER.SP_NO_RETSET, "function" if ctx.call_stack.programs[0][0] == "FUNCTION" else "trigger"
                    )
                yield result
    unhandled = callee.list_unhandled()
    warning_count = len(ctx.warnings)
    if ctx.database in catalog.databases and ctx.database not in runner.services.engine.catalog.databases:
        ctx.database = ""
    for variable, argument in outputs:
        if not argument.is_placeholder:
            name = caller.find_target(argument.source) or ("", argument.source.strip("`").lower())
            value, target = read_variable(callee.frame, variable, ctx.settings), caller.look_up(name)[0]
            if variable.type.name == "json" and isinstance(value, str) and (target is None or target.name != "json"):
                value = strip_tags(value)
            caller.assign_name(name, value if target else format_temporal(value, variable.type.scale or 0))
    ctx.call_stack.callee_warnings = [*unhandled, *ctx.warnings[warning_count:]]
    if returned := [variable for variable, argument in outputs if argument.is_placeholder]:
        columns = [from_type(variable.name, variable.type) for variable in returned]
        yield OutParameters(columns, [[read_variable(callee.frame, one, ctx.settings) for one in returned]])

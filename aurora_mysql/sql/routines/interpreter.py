"""Interpret a stored program's control flow, handlers and cursors. The statement executor runs its SQL statements."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.values.json_tags import strip_tags
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ERRORS, MySQLError, mysql_error
from aurora_mysql.sql.context.services import RunInner
from aurora_mysql.sql.context.session import SessionContext, Warning_
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.result import Ok, OutParameters, ResultSet, Value
from aurora_mysql.sql.result_types import from_type
from aurora_mysql.sql.routines.call import is_stored_call, procedure_name, resolve_call
from aurora_mysql.sql.routines.nodes import (
    Assign,
    Block,
    Case,
    Condition,
    CursorStep,
    Diagnostics,
    Handler,
    Jump,
    Loop,
    Node,
    Return,
    Signal,
    Sql,
)
from aurora_mysql.sql.routines.program import program_context, routine_program
from aurora_mysql.sql.routines.variables import RowAccess, Scope, Variable, Variables, fetch_rows, new_variable

#: Limits the memory that one session's cursor can use.
_MAX_CURSOR_ROWS = 1_000_000


class _JumpSignal(Exception):
    def __init__(self, jump: Jump) -> None:
        self.jump = jump


class _ExitSignal(Exception):
    """Raised after an EXIT handler has run, to leave the block of `scope`."""

    def __init__(self, scope: Scope) -> None:
        self.scope = scope


class ReturnSignal(Exception):
    """Raised by a function's RETURN to carry its value to the caller."""

    def __init__(self, value: Value) -> None:
        self.value = value


class Interpreter(Variables):
    """Executes one invocation of a stored program.

    `tx` is the invoking statement's transaction. It is None for a procedure called by a client, whose statements then
    use transactions as if the client had sent them. `returns` is a function's return type.
    """

    def __init__(
        self,
        run_inner: RunInner,
        ctx: SessionContext,
        tx: Transaction | None,
        parameters: Mapping[str, Variable],
        rows: RowAccess | None = None,
        returns: ColumnType | None = None,
    ) -> None:
        super().__init__(run_inner, ctx, tx, parameters, rows)
        self._returns = returns
        self._handler_error: tuple[MySQLError, int] | None = None
        #: The conditions whose handlers are running, each with its severity level.
        self._handling: list[tuple[MySQLError, str]] = []
        self._time_slice = TimeSlice(ctx)

    async def run(self, node: Node) -> AsyncIterator[ResultSet]:
        """Run a body or statement and yield its result sets. The caller must consume each before requesting the next.

        Raises:
            ReturnSignal: for a function's RETURN.
            MySQLError: any unhandled error.
        """
        depth = len(self._scopes)
        try:
            async for result in self._dispatch(node):
                yield result
        except MySQLError as error:
            del self._scopes[depth:]
            async for result in self._handle(error):
                yield result

    async def _dispatch(self, node: Node) -> AsyncIterator[ResultSet]:
        if self._ctx.kill_query:
            raise mysql_error(1317)
        if isinstance(node, Sql):
            async for result in self._run_sql(node):
                yield result
        elif isinstance(node, Block):
            async for result in self._run_block(node):
                yield result
        elif isinstance(node, Case):
            branch = await self._choose_branch(node)
            for child in branch:
                async for result in self.run(child):
                    yield result
        elif isinstance(node, Loop):
            async for result in self._run_loop(node):
                yield result
        elif isinstance(node, Assign | CursorStep):
            old_warnings = set(map(id, self._ctx.warnings))
            await (self._assign(node) if isinstance(node, Assign) else self._run_cursor_step(node))
            async for result in self._handle_warnings(w for w in self._ctx.warnings if id(w) not in old_warnings):
                yield result
        elif isinstance(node, Signal):
            await self._signal(node)
        elif isinstance(node, Diagnostics):
            await self._diagnostics(node)
        elif isinstance(node, Return):
            raise ReturnSignal(await self.evaluate(node.value, self._returns))
        else:
            raise _JumpSignal(node)

    async def _run_block(self, block: Block) -> AsyncIterator[ResultSet]:
        scope = Scope(queries={c.name: c.query for c in block.cursors}, handlers=block.handlers)
        self._scopes.append(scope)
        try:
            for declared in block.variables:
                value = await self.evaluate(declared.default, declared.type)
                for name in declared.names:
                    scope.variables[name] = new_variable(name, declared.type, self._ctx, value)
            for child in block.body:
                async for result in self.run(child):
                    yield result
        except _ExitSignal as exited:
            if exited.scope is not scope:
                raise
        except _JumpSignal as jumped:
            if not jumped.jump.leave or jumped.jump.label != block.label:
                raise
        finally:
            if scope in self._scopes:
                del self._scopes[self._scopes.index(scope) :]

    async def _choose_branch(self, node: Case) -> Sequence[Node]:
        operand = None
        if node.operand is not None:
            # Unlike the CASE expression, the statement keeps only the text of an ENUM or SET value.
            operand = f"CONCAT({node.operand})" if self.is_member(node.operand) else node.operand
        for condition, body in node.branches:
            if await self._is_true(condition if operand is None else f"({operand}) = ({condition})"):
                return body
        if node.otherwise is None:
            raise mysql_error(1339)
        return node.otherwise

    async def _run_loop(self, loop: Loop) -> AsyncIterator[ResultSet]:
        while loop.kind != "WHILE" or await self._is_true(loop.condition):
            if self._time_slice.is_over():
                await self._time_slice.yield_now()
            try:
                for child in loop.body:
                    async for result in self.run(child):
                        yield result
            except _JumpSignal as jumped:
                if jumped.jump.label != loop.label or not loop.label:
                    raise
                if jumped.jump.leave:
                    return
                continue
            if loop.kind == "REPEAT" and await self._is_true(loop.condition):
                return

    async def _run_sql(self, node: Sql) -> AsyncIterator[ResultSet]:
        ctx = self._ctx
        ctx.clear_warnings()
        statement = node.statement
        if is_stored_call(statement, ctx.database):
            ctx.previous_warnings = ()
            async for nested in call(self._run_inner, statement, ctx, self._tx, self):
                yield nested
            return
        try:
            result = await self._run_inner(ctx, self._bind(statement), self._tx)
        finally:
            ctx.previous_warnings = ()
        if isinstance(result, Ok):
            ctx.row_count = result.affected_rows
        elif isinstance(result, ResultSet):
            ctx.row_count = -1
            if not node.into:
                yield result
            else:
                rows = await fetch_rows(result, 2)
                await self._select_into(node.into, rows, result)
                ctx.row_count = len(rows)
        async for nested in self._handle_warnings(ctx.warnings):
            yield nested

    async def _handle_warnings(self, warnings: Iterable[Warning_]) -> AsyncIterator[ResultSet]:
        """Run the handler for the most recent of `warnings` that has one."""
        for warning in reversed(list(warnings)):
            raised = MySQLError(warning.errno, ERRORS.get(warning.errno, ("HY000",))[0], warning.message)
            if self._find_handler(raised, warning.level) is not None:
                async for nested in self._handle(raised, warning.level):
                    yield nested
                return

    async def _select_into(self, targets: Sequence[str], rows: Sequence[Sequence[Value]], result: ResultSet) -> None:
        if len(targets) != len(result.columns):
            raise mysql_error(1222)
        if len(rows) > 1:
            raise mysql_error(1172)
        if not rows:
            self._ctx.warn("Warning", 1329, mysql_error(1329).message)
            return
        self._assign_row(targets, rows[0], result.columns)

    async def _assign(self, node: Assign) -> None:
        value = await self.evaluate(node.value, self._lookup((node.row.lower(), node.name.lower()))[0])
        if node.row:
            await self.assign_new(node.name, value)
        else:
            self.assign(node.name, value)

    # --- cursors -----------------------------------------------------------------------------------------------

    async def _run_cursor_step(self, step: CursorStep) -> None:
        scope = next(s for s in reversed(self._scopes) if step.name in s.queries)
        columns, rows = scope.open.get(step.name, ((), None))
        if step.action == "OPEN":
            if rows is not None:
                raise mysql_error(1325)
            saved_scopes, self._scopes = self._scopes, self._scopes[: self._scopes.index(scope) + 1]
            try:
                query = self._bind(scope.queries[step.name])
            finally:
                self._scopes = saved_scopes
            result = await self._run_inner(self._ctx, query, self._tx)
            assert isinstance(result, ResultSet)
            fetched = await fetch_rows(result, _MAX_CURSOR_ROWS + 1)
            if len(fetched) > _MAX_CURSOR_ROWS:
                raise mysql_error(1114, f"cursor {step.name}")
            scope.open[step.name] = result.columns, fetched[::-1]
            return
        if rows is None:
            raise mysql_error(1326)
        if step.action == "CLOSE":
            del scope.open[step.name]
            return
        if not rows:
            raise mysql_error(1329)
        row = rows.pop()
        if len(row) != len(step.into):
            raise mysql_error(1328)
        self._assign_row(step.into, row, columns)

    # --- conditions --------------------------------------------------------------------------------------------

    def _find_handler(self, error: MySQLError, level: str = "Error") -> tuple[int, Handler] | None:
        """Return the scope index and most specific matching handler of the innermost block that handles `error`."""
        limit = len(self._scopes)
        if self._handler_error is not None and self._handler_error[0] is error:
            limit = min(limit, self._handler_error[1])
        for number in range(limit - 1, -1, -1):
            best: tuple[int, Handler] | None = None
            for handler in self._scopes[number].handlers:
                for condition in handler.conditions:
                    rank = _match_rank(condition, error, level)
                    if rank and (best is None or rank < best[0]):
                        best = (rank, handler)
            if best is not None:
                return number, best[1]
        return None

    async def _handle(self, error: MySQLError, level: str = "Error") -> AsyncIterator[ResultSet]:
        """Run the handler for `error`, or raise `error` if there is none."""
        match = None if error.errno == 1317 else self._find_handler(error, level)
        if match is None:
            raise error
        number, handler = match
        scope = self._scopes[number]
        # A handler runs in the scope that declares it, and other handlers of that scope do not catch its errors.
        saved_scopes, self._scopes = self._scopes, [*self._scopes[:number], replace(scope, handlers=[])]
        self._handling.append((error, level))
        self._ctx.warnings.clear()
        self._ctx.warn(level if not error.sqlstate.startswith(("01", "02")) else "Warning", error.errno, error.message)
        handled = self._ctx.warnings[-1]
        try:
            async for result in self.run(handler.body):
                yield result
        except MySQLError as raised:
            self._handler_error = (raised, number)
            raise
        finally:
            self._scopes = saved_scopes
            self._handling.pop()
        self._ctx.warnings[:] = [w for w in self._ctx.warnings if w is not handled]
        if handler.exits:
            raise _ExitSignal(scope)

    async def _signal(self, node: Signal) -> None:
        current, level = self._handling[-1] if self._handling else (None, "Error")
        if node.resignal and current is None:
            raise mysql_error(1645)
        state = node.condition.value if node.condition is not None else (current.sqlstate if current else "45000")
        errno, message = (1642, "Unhandled user-defined warning condition") if state[:2] == "01" else (
            (1643, "Unhandled user-defined not found condition")
            if state[:2] == "02"
            else (1644, "Unhandled user-defined exception condition")
        )  # fmt: skip
        if node.resignal and current is not None and node.condition is None:
            errno, message = current.errno, current.message
        for name, source in node.items.items():
            value = await self.evaluate(source)
            if name == "MESSAGE_TEXT":
                message = str(value)
            elif name == "MYSQL_ERRNO":
                errno = int(value)
        error = MySQLError(errno, state, message)
        if state[:2] == "01" and self._find_handler(error) is None:
            level = "Warning"
        elif node.condition is not None:
            level = "Error"
        if level != "Error":  # A resignaled warning stays a warning.
            self._ctx.warn(level, errno, message)
            return
        raise error

    async def _diagnostics(self, node: Diagnostics) -> None:
        warnings = self._ctx.warnings
        if not node.number:
            information = {"NUMBER": len(warnings), "ROW_COUNT": self._ctx.row_count}
            for target, item in node.items:
                self.assign(target, information.get(item))
            return
        number = int(await self.evaluate(node.number) or 0)
        if not 1 <= number <= len(warnings):
            raise mysql_error(1758)
        condition = warnings[number - 1]
        handled = self._handling[-1][0] if self._handling else None
        state = ERRORS.get(condition.errno, ("HY000",))[0]
        if handled is not None and handled.errno == condition.errno:
            state = handled.sqlstate
        values: dict[str, Any] = {
            "MYSQL_ERRNO": condition.errno,
            "MESSAGE_TEXT": condition.message,
            "RETURNED_SQLSTATE": state,
            "CLASS_ORIGIN": "ISO 9075",
            "SUBCLASS_ORIGIN": "ISO 9075",
        }
        for target, item in node.items:
            self.assign(target, values.get(item, ""))


def _match_rank(condition: Condition, error: MySQLError, level: str) -> int:
    """Return how specifically `condition` matches `error`: from 1 (most specific) to 3, or 0 for no match."""
    state = error.sqlstate
    if condition.kind == "errno":
        return 1 if int(condition.value) == error.errno else 0
    if condition.kind == "sqlstate":
        return 2 if condition.value == state else 0
    kinds = set()
    if state[:2] == "01" or level == "Warning":
        kinds.add("SQLWARNING")
    if state[:2] == "02":
        kinds.add("NOT FOUND")
    elif level == "Error" and not kinds:
        kinds.add("SQLEXCEPTION")
    return 3 if condition.kind in kinds else 0


async def call(
    run_inner: RunInner,
    statement: Statement,
    ctx: SessionContext,
    tx: Transaction | None,
    caller: Interpreter | None,
) -> AsyncIterator[ResultSet]:
    """Run a procedure. `caller` is the calling stored program, or None for a client's CALL.

    Raises:
        MySQLError: 1305, 1318, 1370, 1414, and any error that the procedure does not handle.
    """
    catalog = run_inner.services.engine.catalog
    routine, sources, placeholders = resolve_call(statement, ctx, catalog)
    program, database, name = routine_program(routine), *procedure_name(statement, ctx.database)
    evaluator = caller or Interpreter(run_inner, ctx, tx, {})
    parameters: dict[str, Variable] = {}
    for number, (parameter, source) in enumerate(zip(program.parameters, sources, strict=True), start=1):
        if parameter.mode != "IN" and not (placeholders[number - 1] or _is_assignable(source, caller)):
            raise mysql_error(1414, number, f"{database}.{name}")
        value = None if parameter.mode == "OUT" else await evaluator.evaluate(source, parameter.type)
        parameters[parameter.name] = new_variable(parameter.name, parameter.type, ctx, value, number)
    interpreter = Interpreter(run_inner, ctx, tx, parameters)
    key = ("PROCEDURE", database, routine.name)
    with program_context(ctx, catalog, key, routine.creation, as_definer=routine.security == "DEFINER"):
        async for result in interpreter.run(program.body):
            if tx is not None:
                raise mysql_error(1415, "function" if ctx.programs[0][0] == "FUNCTION" else "trigger")
            yield result
    out_parameters = []
    for parameter, source, is_placeholder in zip(program.parameters, sources, placeholders, strict=True):
        if parameter.mode != "IN" and is_placeholder:
            out_parameters.append(parameter)
        elif parameter.mode != "IN":
            name, value = source.strip("`").lower(), parameters[parameter.name].value
            if parameter.type.name == "json" and isinstance(value, str):
                target = evaluator.target_type(source)
                value = value if target is not None and target.name == "json" else strip_tags(value)
            if column := evaluator.find_new_column(source):
                await evaluator.assign_new(column, value)
            else:
                evaluator.assign(name, value)
    if out_parameters:
        columns = [from_type(parameter.name, parameter.type) for parameter in out_parameters]
        yield OutParameters(columns, [[parameters[parameter.name].value for parameter in out_parameters]])


def _is_assignable(source: str, caller: Interpreter | None) -> bool:
    if source.startswith("@") and not source.startswith("@@"):
        return True
    return caller is not None and caller.target_type(source) is not None

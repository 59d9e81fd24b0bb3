"""Compiles one instruction of a stored program. `core/native/src/command/routine/step.rs` has the format."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from mysql_mimic.types import ColumnType as WireType

from aurora_mysql.catalog.model import Column, ColumnType
from aurora_mysql.core.programs import routines as native
from aurora_mysql.core.types import ProgramStep, StepPart, Template
from aurora_mysql.sql.context.execution_hints import read_hints
from aurora_mysql.sql.context.fallback_reasons import NotNativeError, PythonReason, require
from aurora_mysql.sql.context.named_statements import to_native_name
from aurora_mysql.sql.context.plan import Plan, make_runtime_context
from aurora_mysql.sql.context.user_variables import is_native_name
from aurora_mysql.sql.lower.rows.program import RowProgram
from aurora_mysql.sql.native.command_output import ResultFormat, describe_columns, describe_output, require_spelling
from aurora_mysql.sql.native.commands import (
    Command,
    build_command,
    find_max_byte,
    get_program,
    list_into_names,
    look_up_procedure,
    wrap_program,
)
from aurora_mysql.sql.native.programs.dynamic_sql import (
    DynamicSql,
    describe_shape,
    require_same_literals,
    try_read_dynamic_sql,
)
from aurora_mysql.sql.native.user_targets import describe_user_target
from aurora_mysql.sql.parse.bound_values import bind
from aurora_mysql.sql.parse.column_names import literal_texts, name_columns
from aurora_mysql.sql.parse.tokens.statement import PARAMETERIZED_STATEMENTS, Statement
from aurora_mysql.sql.parse.variable_references import Name, find_references, referenced_names, unquote
from aurora_mysql.sql.planning.statement_plans import Planned, Planning
from aurora_mysql.sql.result import ResultColumn, Value
from aurora_mysql.sql.routines.call import is_stored_call, resolve_call
from aurora_mysql.sql.routines.compiled import CompiledProgram, StepKind
from aurora_mysql.sql.routines.instants import build_cursor_query, select_instants
from aurora_mysql.sql.routines.local_expressions import try_parse_local
from aurora_mysql.sql.routines.nodes import Assign, CursorUse, Declare, Return, Sql, Task, Test
from aurora_mysql.sql.routines.program import routine_program
from aurora_mysql.sql.routines.value_rules import locking_subqueries
from aurora_mysql.sql.routines.variable_scope import try_bind_parameters
from aurora_mysql.sql.routines.variables import Variables
from aurora_mysql.sql.statements.row_expressions.compiled_expression import try_compile_expression
from aurora_mysql.sql.statements.transactions.statements import classify_native
from aurora_mysql.sql.type_rules.literals import find_variable_type
from aurora_mysql.sql.type_rules.result_coercion import find_converters
from aurora_mysql.sql.type_rules.types import from_column_type

_CONTROLS: dict[str, native.Action] = {"BEGIN": "Begin", "COMMIT": "Commit"}
#: The parser gives each assignment its own SET. A longer name gets a warning.
_USER_ASSIGNMENT = re.compile(r"SET @(`?)(?P<name>[\w$.]{1,64})\1\s*:?=\s*(?P<source>.+)", re.DOTALL)
_BYTES_PER_TOKEN = 200
#: The core invokes programs recursively on threads with small stacks, so Python makes the calls beyond this depth.
_MAX_NATIVE_DEPTH = 16


class _Variable(int):
    """Marks a variable's place among the parameters of a plan. Its value suits LIMIT."""

    number: int


class _Planned(NamedTuple):
    part: StepPart
    columns: Sequence[ResultColumn]
    program: RowProgram | None


class StepCompiler:
    """Compiles in the context of the invocation that has reached the instruction.

    The methods raise NotNativeError if only Python can run it, and MySQLError if it would fail.
    """

    def __init__(
        self, planning: Planning, compiled: CompiledProgram, variables: Variables, results: ResultFormat | None
    ) -> None:
        self._planning, self._compiled, self._variables, self._results = planning, compiled, variables, results
        self._ctx, self._services = variables.ctx, variables.runner.services
        self.kind: StepKind = "other"
        self.size_bytes = 0
        #: The outcome holds only for the current types of these.
        self.user_variables: set[str] = set()
        #: For dynamic SQL, the outcome also holds only for the texts that these rules describe.
        self.shape: str | None = None

    async def compile(self, task: Task | None) -> ProgramStep:
        if isinstance(task, Test):
            return _make_step("Test", (await self._compile_value(self._variables.build_condition(task), None))[0])
        if isinstance(task, Declare):
            numbers = [one.number for one in task.variables]
            return await self._compile_assignment(task.default, numbers, task.variables[0].type)
        if isinstance(task, Assign):
            number, kind = self._resolve_target((task.row.lower(), task.name.lower()))
            return await self._compile_assignment(task.value, [number], kind)
        if isinstance(task, Return):
            result = self._compiled.program.result
            return await self._compile_assignment(task.value, [result.number], result.type)
        if isinstance(task, CursorUse):
            return await self._compile_cursor_use(task)
        if isinstance(task, Sql):
            return await self._compile_sql(task)
        raise NotNativeError(PythonReason.STATEMENT_TYPE)

    def _resolve_target(self, name: Name | None) -> tuple[int, ColumnType]:
        if name is None or (found := self._variables.resolve(name)) is None:
            raise NotNativeError(PythonReason.SESSION_STATE)  # a user variable
        if name[0] and self._variables.rows is not None:
            self._variables.rows.check_assignment(name[1])
        return found[:2]

    async def _compile_assignment(self, source: str, numbers: Sequence[int], kind: ColumnType) -> ProgramStep:
        part, is_json = await self._compile_value(source, kind)
        return _make_step({"Assign": [(number, is_json) for number in numbers]}, part)

    async def _compile_value(self, source: str, target: ColumnType | None) -> tuple[StepPart, bool]:
        """Compile an expression as `Variables.evaluate` reads it. Also return whether its value is a document."""
        variables, ansi_quotes = self._variables, self._ctx.settings.ansi_quotes
        query = variables.build_query(source, target)
        reads = self._add_user_variables(query)
        operands = [variables.resolve(name) for name in referenced_names(source, ansi_quotes)]
        if parsed := try_parse_local(source, ansi_quotes, [one[1] if one else None for one in operands], target):
            plan_ctx = make_runtime_context(self._services, self._ctx, dependencies=self._compiled.dependencies)
            plan_ctx.typed_variables = reads
            local = try_compile_expression(*parsed, plan_ctx, is_local=True)
            if local is not None and not local.may_wait:
                require(not local.program.needs_python, PythonReason.FUNCTION)
                self.size_bytes += local.program.size_bytes
                numbers = [one[0] if (one := operands[at]) else None for at in local.positions]
                scope = self._ctx.describe_scope(reads)
                return StepPart(wrap_program(local.program), numbers, (None,) * len(numbers), scope), local.is_json
        with locking_subqueries(self._ctx):
            planned = await self._plan(query)
        return planned.part, target is not None and _list_documents(planned.columns, [target])[0]

    def _add_user_variables(self, statement: Statement) -> frozenset[str]:
        names = _list_user_variables(statement.tokens)
        self.user_variables |= names
        require(all(find_variable_type(self._ctx.user_variables.get(name)) for name in names), PythonReason.DATA_TYPE)
        return names

    async def _compile_user_assignment(self, name: str, source: str) -> ProgramStep:
        query = self._variables.build_query(source, None)
        _require_fixed_scale(query.tokens, self._variables)
        with locking_subqueries(self._ctx):
            part, columns, program = await self._plan(query)
        if program is not None and not (program.tables or program.functions):
            self.kind = "other"
        target = describe_user_target(name, columns[0])
        if len(query.tokens) == 4 and 1 in query.literals:
            target["collation"] = None  # As in a plain SET, a literal by itself takes no collation.
        return _make_step({"Set": target}, part)

    async def _compile_cursor_use(self, use: CursorUse) -> ProgramStep:
        if use.action == "OPEN":
            part, columns, _ = await self._plan(
                build_cursor_query(use, self._compiled.program.flow, self._ctx.settings)
            )
            return _make_step({"Open": len(columns)}, part)._replace(columns=columns)
        assert self._variables.frame is not None
        if any(name.startswith("@") for name in use.into):
            # The collations of the columns could differ after the next OPEN.
            require(not any(token.startswith("@") for token in use.query.tokens), PythonReason.SESSION_STATE)
        return _make_step(self._describe_into(use.into, self._variables.frame.get_cursor_columns(use.number) or ()))

    def _describe_into(self, names: Sequence[str], columns: Sequence[ResultColumn]) -> native.Action:
        require(len(columns) == len(names), PythonReason.ERROR_OR_WARNING)
        local_targets = []
        user_targets = []
        for at, (name, column) in enumerate(zip(names, columns, strict=True)):
            if name.startswith("@"):
                user_targets.append((at, describe_user_target(name[1:].strip("`"), column)))
            else:
                number, kind = self._resolve_target(("", name))
                local_targets.append((at, (number, _list_documents([column], [kind])[0])))
        return {"Into": native.RowTargets(local_targets, user_targets)}

    async def _compile_sql(self, task: Sql) -> ProgramStep:
        statement = select_instants(task.statement, self._variables.names, self._ctx.settings)
        if is_stored_call(statement, self._ctx.database):
            return await self._compile_call(statement)
        if found := _USER_ASSIGNMENT.fullmatch(statement.text):
            return await self._compile_user_assignment(found["name"].lower(), found["source"])
        if (dynamic := try_read_dynamic_sql(statement)) is not None:
            return await self._compile_dynamic_sql(dynamic)
        if statement.type not in PARAMETERIZED_STATEMENTS:
            if (control := _CONTROLS.get(str(classify_native(statement)))) is None:
                raise NotNativeError(PythonReason.STATEMENT_TYPE)
            return _make_step(control)
        if ":=" in statement.tokens or any(name.startswith("@") for name in task.into):
            _require_fixed_scale(statement.tokens, self._variables)
        return self._make_sql_step(await self._plan(statement), task.into)

    def _make_sql_step(self, planned: _Planned, into: Sequence[str]) -> ProgramStep:
        part, columns, program = planned
        if into or not columns:
            return _make_step(self._describe_into(into, columns) if into else "Write", part)
        self.kind = "result"
        if self._results is None or program is None:
            raise NotNativeError(PythonReason.SESSION_STATE)
        charset = self._results.charset
        encoding: native.ResultFormat = {
            "outputs": [
                describe_output(columns, program.text_results, charset, is_binary=one) for one in (False, True)
            ],
            "header": list(self._results.encode_header(columns)[0]),
            "max_byte": find_max_byte(self._ctx, charset),
        }
        return _make_step({"Send": encoding}, part)

    async def _compile_dynamic_sql(self, dynamic: DynamicSql) -> ProgramStep:
        ctx, planning = self._ctx, self._planning
        may_scan = ctx.settings.backslash_escapes and not ctx.has_binary_literals
        require(self._variables.tx is None and self._compiled.uses_tables and may_scan, PythonReason.SESSION_STATE)
        if dynamic.verb == "DEALLOCATE":
            return _make_step({"Deallocate": to_native_name(dynamic.name)})
        self.user_variables.update(dynamic.reads)
        if (source := dynamic.describe_source(ctx)) is not None:
            self.shape = describe_shape(source)
        sql = dynamic.get_text(ctx)
        statement = await planning.read_statement(ctx, sql, ctx.settings.sql_mode)
        require(statement.type in PARAMETERIZED_STATEMENTS and not statement.hints, PythonReason.STATEMENT_TYPE)
        statement = bind(statement, dynamic.list_arguments(ctx, statement.param_count), marks_numbers=True)
        reads = self._add_user_variables(statement)
        statement = replace(statement, typed_variables=reads)
        cached, params = await self._find_plan(statement)
        plan, columns = cached.plan, cached.plan.columns or []
        require(plan.cacheable and cached.follows_text and not statement.numeric_placeholders, PythonReason.NOT_CACHED)
        planning.check_privileges(ctx, cached)
        has_unusual_spelling = source is not None and require_same_literals(source, ctx, params)
        rules = Template(tuple(params), pinned=[*cached.pinned_params], sized=[*cached.sized_params])
        if dynamic.verb == "PREPARE":
            step = _make_step(dynamic.describe_prepare(ctx))
        else:
            require(not (cached.headings and has_unusual_spelling), PythonReason.TEXT)
            command = self._build_command(plan, params)
            rules = rules._replace(pinned=[*rules.pinned, *command.pinned], sized=[*rules.sized, *command.sized])
            columns, rules = describe_columns(columns, cached.headings, statement, rules, 0)
            require_spelling(cached.spelling, statement, sql, rules)
            part = StepPart(command.native, [None] * len(params), tuple(params), ctx.describe_scope(reads))
            into = [f"@{name.lower()}" for name in list_into_names(plan)]
            step = self._make_sql_step(_Planned(part, columns, get_program(plan)), into)
        self.size_bytes += _BYTES_PER_TOKEN * len(statement.tokens)
        if source is not None:
            self.shape = describe_shape(source, params, [*rules.pinned, *rules.same_length], rules.sized)
        return step

    async def _compile_call(self, statement: Statement) -> ProgramStep:
        ctx = self._ctx
        routine, arguments = resolve_call(statement, ctx, self._planning.catalog)
        # The limit of recursion differs between the sessions that share the step.
        require(
            ("PROCEDURE", routine.database, routine.name) not in ctx.call_stack.programs, PythonReason.SESSION_STATE
        )
        program, parts, inputs, outputs = routine_program(routine), [], [], []
        for number, (parameter, argument) in enumerate(zip(program.parameters, arguments, strict=True)):
            if parameter.mode != "IN":
                target, kind = self._resolve_target(self._variables.find_target(argument.source))
                require(parameter.type.name != "json" or kind.name == "json", PythonReason.DATA_TYPE)
                outputs.append((number, (target, parameter.type.name == "json")))
            if parameter.mode != "OUT":
                part, is_json = await self._compile_value(argument.source, parameter.type)
                parts.append(part)
                inputs.append((number, is_json))
        callee = look_up_procedure(routine, self._services, ctx)
        self._add_callees([callee])
        self.kind = "other"  # Each statement of the procedure needs its own transaction.
        return _make_step({"Call": native.Arguments(inputs, outputs)}, *parts)._replace(callee=callee.native)

    def _add_callees(self, callees: Sequence[CompiledProgram]) -> None:
        depth = len(set(self._ctx.call_stack.programs))
        require(not callees or depth < _MAX_NATIVE_DEPTH, PythonReason.SESSION_STATE)
        self._compiled.callees += callees
        for callee in callees:
            self._compiled.dependencies.include(callee.dependencies)

    def _mark(self, name: Name) -> tuple[int, ColumnType, Value] | None:
        if (found := self._variables.resolve(name)) is None:
            return None
        marker = _Variable(1)
        marker.number = found[0]
        return found[0], found[1], marker

    async def _find_plan(self, statement: Statement) -> Planned:
        cached, params = await self._planning.plan_any(self._ctx, statement, folds_lists=False)
        require(not cached.dependencies.uses_temporary, PythonReason.SESSION_STATE)
        self._compiled.dependencies.include(cached.dependencies)
        return cached, params

    def _build_command(self, plan: Plan, params: Sequence[Value]) -> Command:
        command = build_command(plan, self._ctx, params, None, 0, is_binary=False)
        self._add_callees([link.program for link in command.links])
        self.kind = "write" if plan.writes else "read"
        return command

    async def _plan(self, statement: Statement) -> _Planned:
        ctx, planning = self._ctx, self._planning
        changes_session = bool(statement.hints) and read_hints(statement).changes_session
        require(self._compiled.uses_tables and not changes_session, PythonReason.SESSION_STATE)
        typed = try_bind_parameters(statement, self._mark, has_rows=self._variables.rows is not None)
        if typed is None:
            raise NotNativeError(PythonReason.DATA_TYPE)
        reads = self._add_user_variables(statement)
        cached, params = await self._find_plan(replace(typed, typed_variables=reads))
        plan, numbers = cached.plan, [one.number if isinstance(one, _Variable) else None for one in params]
        marked = [(kind, one.number) for kind, one in typed.literals.values() if isinstance(one, _Variable)]
        require(plan.cacheable and len(marked) == len(numbers) - numbers.count(None), PythonReason.CLAUSE)
        planning.check_privileges(ctx, cached)
        constants = tuple([1 if isinstance(one, _Variable) else one for one in params])
        command = self._build_command(plan, constants)
        fixed = command.pinned | command.sized | cached.pinned_params | cached.sized_params
        require(all(numbers[at] is None for at in fixed), PythonReason.LITERAL)
        if marked and (scanned := _list_scanned(plan)):
            # Only a literal may allow an index, as the pattern of LIKE does. Only an invocation has the values.
            require(not ctx.client.is_background, PythonReason.INDEX)
            plain, _ = await planning.plan_any(ctx, self._variables.bind(statement))
            require(scanned <= _list_scanned(plain.plan), PythonReason.INDEX)
        self.size_bytes += _BYTES_PER_TOKEN * len(typed.tokens)
        columns = plan.columns or []
        if cached.headings:
            columns = name_columns(columns, cached.headings, constants, literal_texts(typed))
        limits = [number for kind, number in marked if kind == "i"]
        part = StepPart(command.native, numbers, constants, ctx.describe_scope(reads), limits)
        return _Planned(part, columns, get_program(plan))


def _make_step(action: native.Action, *parts: StepPart) -> ProgramStep:
    return ProgramStep(json.dumps(action), parts)


def _list_scanned(plan: Plan) -> set[int]:
    program = get_program(plan)
    return set() if program is None else {use.table.id for use in program.tables if use.is_scanned}


def _list_documents(columns: Sequence[ResultColumn], types: Sequence[ColumnType]) -> list[bool]:
    """Return which columns are JSON. Raises NotNativeError unless their values alone say how variables store them."""
    require(len(columns) == len(types), PythonReason.ERROR_OR_WARNING)
    require(not find_converters(columns, [Column("", kind) for kind in types]), PythonReason.DATA_TYPE)
    return [column.type_code == WireType.JSON for column in columns]


def _list_user_variables(tokens: Sequence[str]) -> frozenset[str]:
    """Return the lower-case names. A name that is written as a string is missing, so its step is not compiled."""
    names = (unquote(token[1:]).lower() for token in tokens if token[0] == "@" and token[1:2] not in ("", "@"))
    return frozenset(filter(is_native_name, names))


def _require_fixed_scale(tokens: Sequence[str], variables: Variables) -> None:
    """Refuse a query if a local variable's value may decide the scale of a result, which a user variable keeps."""
    words = [token.upper() for token in tokens]
    for one in find_references(tokens, variables.names.get, has_rows=variables.rows is not None).names:
        before = words[: one.span.start]
        kind = variables.look_up(one.name)[0]
        may_be_places = before[-1] == "," and ("ROUND" in before or "TRUNCATE" in before)
        is_parsed = before[-2:] == ["UNIX_TIMESTAMP", "("] and kind is not None and from_column_type(kind).textual
        require(not (may_be_places or is_parsed), PythonReason.LITERAL)

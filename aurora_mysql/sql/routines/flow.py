"""Compiles the control flow of a stored program to a flat list of instructions.

`core/programs/routines.py` has the format. Names and handlers are resolved here, so a frame has no scopes.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.core import _native
from aurora_mysql.core.programs import routines as native
from aurora_mysql.core.programs.routines import Label
from aurora_mysql.errors import ER
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.routines import nodes


class Local(NamedTuple):
    """A parameter or a local variable, with its number in the frame."""

    number: int
    name: str
    type: ColumnType


@dataclass(frozen=True, slots=True)
class Names:
    """The variables that an instruction sees: those of its block whose numbers are below `end`, and the outer ones."""

    block: Mapping[str, Local] = field(default_factory=dict)
    end: int = 0
    outer: Names | None = None

    def get(self, name: str) -> Local | None:
        names: Names | None = self
        while names is not None:
            if (found := names.block.get(name)) is not None and found.number < names.end:
                return found
            names = names.outer
        return None


class Declare(NamedTuple):
    variables: Sequence[Local]
    default: str
    #: The value chooses a branch, so strict mode treats it as a condition.
    is_condition: bool = False


class Test(NamedTuple):
    """The condition of a branch or a loop. A simple CASE compares it with its `operand`."""

    condition: str
    operand: str | None = None


class Fail(NamedTuple):
    errno: int


class CursorUse(NamedTuple):
    step: nodes.CursorStep
    number: int
    query: Statement


#: The work of an instruction. An instruction without a task never needs Python.
Task = Declare | Test | Fail | CursorUse | nodes.Assign | nodes.Return | nodes.Signal | nodes.Diagnostics | nodes.Sql


class Instruction(NamedTuple):
    task: Task | None
    names: Names


@dataclass(frozen=True, slots=True)
class _Scope:
    """The declarations that a statement sees. `handlers` is the number of the innermost block that has some."""

    names: Names
    cursors: Mapping[str, tuple[int, Statement, Names]] = field(default_factory=dict)
    #: The targets of ITERATE and LEAVE.
    labels: Mapping[str, tuple[Label, Label]] = field(default_factory=dict)
    handlers: int | None = None


class Flow:
    """The instructions of a body. A frame has the `variables`, and then the `columns` of NEW and OLD."""

    def __init__(
        self, body: nodes.Node, parameters: Sequence[nodes.Parameter], columns: Iterable[tuple[str, str]]
    ) -> None:
        self.instructions: list[Instruction] = []
        self.variables: list[Local] = []
        self._operations: list[native.Instruction] = []
        self._scopes: list[native.Scope] = []
        self._cursor_count = 0
        scope = _Scope(Names({one.name: self._declare(one.name, one.type) for one in parameters}, len(parameters)))
        self._compile([body], scope)
        self._emit("Halt", scope)
        self.columns = {name: number for number, name in enumerate(columns, len(self.variables))}
        code: native.Code = {
            "instructions": self._operations,
            "scopes": self._scopes,
            "variable_count": len(self.variables) + len(self.columns),
            "cursor_count": self._cursor_count,
        }
        self.native = _native.ControlFlow(json.dumps(code, default=lambda label: label.position))
        del self._operations, self._scopes

    def _declare(self, name: str, kind: ColumnType) -> Local:
        self.variables.append(Local(len(self.variables), name, kind))
        return self.variables[-1]

    def _emit(
        self, operation: native.Operation, scope: _Scope, task: Task | None = None, resume: Label | None = None
    ) -> None:
        self.instructions.append(Instruction(task, scope.names))
        following = resume or len(self.instructions)
        self._operations.append({"operation": operation, "scope": scope.handlers, "resume": following})

    def _place(self, label: Label) -> Label:
        label.position = len(self.instructions)
        return label

    def _compile(self, body: Iterable[nodes.Node], scope: _Scope) -> None:
        for node in body:
            if isinstance(node, nodes.Block):
                self._compile_block(node, scope)
            elif isinstance(node, nodes.Case):
                self._compile_case(node, scope)
            elif isinstance(node, nodes.Loop):
                self._compile_loop(node, scope)
            elif isinstance(node, nodes.Jump):
                self._emit({"Jump": scope.labels[node.label][node.leave]}, scope)
            elif isinstance(node, nodes.CursorStep):
                number, query, names = scope.cursors[node.name]
                own = replace(scope, names=names) if node.action == "OPEN" else scope
                self._emit(_describe_cursor_step(node, number), own, CursorUse(node, number, query))
            else:
                self._emit("Return" if isinstance(node, nodes.Return) else "Run", scope, node)

    def _compile_block(self, block: nodes.Block, scope: _Scope) -> None:
        groups = [[self._declare(name, one.type) for name in one.names] for one in block.variables]
        variables, outer = {one.name: one for group in groups for one in group}, scope.names
        cursors = dict(enumerate(block.cursors, self._cursor_count))
        self._cursor_count += len(cursors)
        if groups or cursors:
            self._emit({"Reset": native.Declarations([one.number for one in variables.values()], list(cursors))}, scope)
        for group, declared in zip(groups, block.variables, strict=True):
            if _may_have_effects(declared.default):
                for variable in group:
                    self._emit("Run", scope, Declare([variable], declared.default))
            elif declared.default != "NULL":
                self._emit("Run", scope, Declare(group, declared.default))
            scope = replace(scope, names=Names(variables, group[-1].number + 1, outer))
        end, own = Label(), {one.name: (number, one.query, scope.names) for number, one in cursors.items()}
        scope = replace(scope, cursors={**scope.cursors, **own}, labels={**scope.labels, block.label: (end, end)})
        self._compile(block.body, self._compile_handlers(block.handlers, scope, end) if block.handlers else scope)
        self._place(end)

    def _compile_handlers(self, handlers: Sequence[nodes.Handler], scope: _Scope, end: Label) -> _Scope:
        """Return the scope in which the handlers apply. They don't catch each other's conditions."""
        body = Label()
        described: list[native.Handler] = []
        self._emit({"Jump": body}, scope)
        for handler in handlers:
            start = len(self.instructions)
            self._compile([handler.body], scope)
            self._emit({"EndHandler": end if handler.exits else None}, scope)
            patterns = list(map(_describe_pattern, handler.conditions))
            described.append({"patterns": patterns, "body": {"start": start, "end": len(self.instructions)}})
        self._place(body)
        self._scopes.append({"parent": scope.handlers, "handlers": described})
        return replace(scope, handlers=len(self._scopes) - 1)

    def _compile_case(self, case: nodes.Case, scope: _Scope) -> None:
        end = Label()
        tests = [Test(condition, case.operand) for condition, _ in case.branches]
        if len(tests) > 1 and case.operand is not None and _may_change(case.operand, case):
            # The operand is evaluated only once, by an expression that finds the number of the branch.
            branch = self._declare("#branch", ColumnType("int"))
            choices = "".join(f" WHEN ({test.condition}) THEN {number}" for number, test in enumerate(tests))
            self._emit("Run", scope, Declare([branch], f"CASE ({case.operand}){choices} END", is_condition=True), end)
            scope = replace(scope, names=Names({branch.name: branch}, branch.number + 1, scope.names))
            tests = [Test(f"`{branch.name}` = {number}") for number in range(len(tests))]
        for test, (_, body) in zip(tests, case.branches, strict=True):
            following = Label()
            self._emit({"JumpUnless": following}, scope, test, end)
            self._compile(body, scope)
            self._emit({"Jump": end}, scope)
            self._place(following)
        if case.otherwise is None:
            self._emit("Run", scope, Fail(ER.SP_CASE_NOT_FOUND))
        self._compile(case.otherwise or (), scope)
        self._place(end)

    def _compile_loop(self, loop: nodes.Loop, scope: _Scope) -> None:
        start, end = self._place(Label()), Label()
        if loop.kind == "WHILE":
            self._emit({"JumpUnless": end}, scope, Test(loop.condition), end)
        self._compile(loop.body, replace(scope, labels={**scope.labels, loop.label: (start, end)}))
        if loop.kind == "REPEAT":
            self._emit({"JumpUnless": start}, scope, Test(loop.condition))
        else:
            self._emit({"Jump": start}, scope)
        self._place(end)


def _may_change(operand: str, case: nodes.Case) -> bool:
    """Return True if the operand has effects, or reads a user variable that a value after WHEN may assign."""
    may_be_assigned = "@" in operand and any(_may_have_effects(value) for value, _ in case.branches)
    return may_be_assigned or _may_have_effects(operand)


def _may_have_effects(expression: str) -> bool:
    """Return False if the expression clearly has no call, subquery or assignment, and so always gives one value."""
    return "(" in expression or ":=" in expression


def _describe_cursor_step(step: nodes.CursorStep, cursor: int) -> native.Operation:
    return (
        {"Open": cursor}
        if step.action == "OPEN"
        else {"Fetch": cursor}
        if step.action == "FETCH"
        else {"Close": cursor}
    )


def _describe_pattern(condition: nodes.Condition) -> native.Pattern:
    match condition.kind:
        case "errno":
            return {"errno": condition.value}
        case "sqlstate":
            return {"sqlstate": condition.value}
        case condition_class:
            return condition_class

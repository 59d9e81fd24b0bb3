"""Compiles the control flow of a stored program to a flat list of instructions, while the parser reads it.

`core/programs/routines.py` has the format. Names and handlers are resolved here, so a frame has no scopes.
"""

from __future__ import annotations

import json
from collections import ChainMap
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.core import _native
from aurora_mysql.core.programs import routines as native
from aurora_mysql.core.programs.routines import Label
from aurora_mysql.errors import ER
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.routines.nodes import Declare, Fail, Local, Task, Test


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


class Instruction(NamedTuple):
    task: Task | None
    names: Names


#: Instructions in the forms for Python and for the core, and between them the targets of jumps.
Code = list[tuple[Instruction, native.Instruction] | Label]


@dataclass(slots=True)
class Block:
    """The declarations that a statement sees. The first map of each chain has those of the block itself."""

    names: Names
    conditions: ChainMap[str, native.Pattern] = field(default_factory=ChainMap)
    #: The number and the query of each cursor, and the variables that the query sees.
    cursors: ChainMap[str, tuple[int, Statement, Names]] = field(default_factory=ChainMap)
    #: The number of the innermost block whose handlers apply.
    scope: int | None = None
    variables: dict[str, Local] = field(default_factory=dict)
    #: The block's own handlers, each with the start and the end of its body.
    handlers: list[tuple[list[native.Pattern], Label, Label]] = field(default_factory=list)

    def emit(self, operation: native.Operation, task: Task | None = None, resume: Label | None = None) -> Code:
        """Return one instruction. A CONTINUE handler returns to `resume`, or else to the next instruction."""
        following = Label()
        described: native.Instruction = {"operation": operation, "scope": self.scope, "resume": resume or following}
        return [(Instruction(task, self.names), described), following]


class Flow:
    """The instructions of a body. A frame has the `variables`, and then the `columns` of NEW and OLD."""

    def __init__(self) -> None:
        self.instructions: list[Instruction] = []
        self.variables: list[Local] = []
        self.cursor_count = 0
        #: The blocks that have handlers, each with the scope around it.
        self._scopes: list[tuple[Block, int | None]] = []

    def add_variable(self, name: str, kind: ColumnType) -> Local:
        self.variables.append(Local(len(self.variables), name, kind))
        return self.variables[-1]

    def compile_variables(self, block: Block, names: Iterable[str], kind: ColumnType, default: str) -> Code:
        """Declare variables in `block`. Their default doesn't see them."""
        group = [self.add_variable(name, kind) for name in names]
        code: Code = []
        if _may_have_effects(default):
            for variable in group:
                code += block.emit("Run", Declare([variable], default))
        elif default != "NULL":
            code = block.emit("Run", Declare(group, default))
        outer = block.names.outer if block.variables else block.names
        block.variables.update((one.name, one) for one in group)
        block.names = Names(block.variables, len(self.variables), outer)
        return code

    def compile_declarations(self, block: Block, defaults: Code, handlers: Code) -> Code:
        """Return the start of a block. Its handlers apply only from then on, so they don't catch each other."""
        code = defaults
        variables = [one.number for one in block.variables.values()]
        cursors = [number for number, _, _ in block.cursors.maps[0].values()]
        if variables or cursors:
            code = block.emit({"Reset": native.Declarations(variables, cursors)}) + code
        if handlers:
            body = Label()
            code += [*block.emit({"Jump": body}), *handlers, body]
            self._scopes.append((block, block.scope))
            block.scope = len(self._scopes) - 1
        return code

    def compile_case(
        self, block: Block, operand: str | None, branches: Sequence[tuple[str, Code]], otherwise: Code | None
    ) -> Code:
        """Compile IF or CASE from its conditions and bodies. Without `otherwise`, it fails if no branch matches."""
        code: Code = []
        end = Label()
        tests = [Test(condition, operand) for condition, _ in branches]
        if len(tests) > 1 and operand is not None and _may_change(operand, tests):
            # The operand is evaluated only once, by an expression that finds the number of the branch.
            branch = self.add_variable("#branch", ColumnType("int"))
            choices = "".join(f" WHEN ({test.condition}) THEN {number}" for number, test in enumerate(tests))
            code = block.emit("Run", Declare([branch], f"CASE ({operand}){choices} END", is_condition=True), end)
            block = Block(Names({branch.name: branch}, branch.number + 1, block.names), scope=block.scope)
            tests = [Test(f"`{branch.name}` = {number}") for number in range(len(tests))]
        for test, (_, body) in zip(tests, branches, strict=True):
            following = Label()
            code += [*block.emit({"JumpUnless": following}, test, end), *body, *block.emit({"Jump": end}), following]
        code += block.emit("Run", Fail(ER.SP_CASE_NOT_FOUND)) if otherwise is None else otherwise
        return [*code, end]

    def assemble(self, code: Code, columns: Iterable[tuple[str, str]]) -> None:
        """Place the labels of the whole body, and give its instructions to the core."""
        operations: list[native.Instruction] = []
        for item in code:
            if isinstance(item, Label):
                item.position = len(operations)
            else:
                self.instructions.append(item[0])
                operations.append(item[1])
        self.columns = {name: number for number, name in enumerate(columns, len(self.variables))}
        described: native.Code = {
            "instructions": operations,
            "scopes": [{"parent": parent, "handlers": _describe_handlers(block)} for block, parent in self._scopes],
            "variable_count": len(self.variables) + len(self.columns),
            "cursor_count": self.cursor_count,
        }
        self.native = _native.ControlFlow(json.dumps(described, default=lambda label: label.position))
        del self._scopes


def _describe_handlers(block: Block) -> list[native.Handler]:
    return [
        {"patterns": patterns, "body": {"start": start.position, "end": end.position}}
        for patterns, start, end in block.handlers
    ]


def _may_change(operand: str, tests: Sequence[Test]) -> bool:
    """Return True if the operand has effects, or reads a user variable that a value after WHEN may assign."""
    may_be_assigned = "@" in operand and any(_may_have_effects(test.condition) for test in tests)
    return may_be_assigned or _may_have_effects(operand)


def _may_have_effects(expression: str) -> bool:
    """Return False if the expression clearly has no call, subquery or assignment, and so always gives one value."""
    return "(" in expression or ":=" in expression

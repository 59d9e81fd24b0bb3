"""A stored program with its compiled steps, and the interface of the compiler in `sql/native/programs/`."""

from __future__ import annotations

import json
from collections.abc import AsyncGenerator, Callable, Hashable, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple, Protocol, cast

from aurora_mysql.core import _native
from aurora_mysql.core.programs.routines import Site
from aurora_mysql.core.types import ProgramOptions
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.context.dependencies import Dependencies
from aurora_mysql.sql.context.services import InstanceServices, RunInner
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.result import ResultSet
from aurora_mysql.sql.routines.program import Program
from aurora_mysql.sql.routines.trigger_rows import TriggerRows
from aurora_mysql.sql.routines.variables import Variables

#: Only Python runs a "python" step, and a "result" step has rows for the client. A "read" or a "write" may need a
#: transaction of its own.
StepKind = Literal["python", "result", "read", "write", "other"]


@dataclass(eq=False)
class CompiledProgram:
    """A program for one account, set of settings and chain of callers.

    Attributes:
        uses_tables: its steps may read and write tables. Otherwise, only its expressions are compiled.
        dependencies: those of its definition, its privilege checks, its steps and its callees.
        steps: the instructions that invocations have reached, by position and `ProgramOptions.read_locks`. Each has
            a variant for each combination of its user variables' types.
        callees: keeps the programs that its steps invoke in the cache.
    """

    program: Program
    native: _native.Routine
    uses_tables: bool
    is_on_writer: bool
    dependencies: Dependencies
    steps: dict[tuple[int, int], list[StepKind]] = field(default_factory=dict)
    callees: list[CompiledProgram] = field(default_factory=list)
    size_bytes: int = 0

    def list_with_callees(self) -> list[CompiledProgram]:
        """Return this program and all others that it keeps alive."""
        programs = [self]
        for program in programs:
            programs += set(program.callees).difference(programs)
        return programs


class Link(NamedTuple):
    """A program of a statement. `documents` says which arguments are JSON values."""

    site: Site
    documents: Sequence[bool]
    program: CompiledProgram


class ProgramCompiler(Protocol):
    def find(
        self, ctx: SessionContext, program: Program, rows: TriggerRows | None = None, cursors: Hashable = None
    ) -> CompiledProgram:
        """Return the compiled form of the program whose context the session has entered.

        `cursors` describes the columns of the cursors that Python has opened. The steps of FETCH depend on them, and
        the program has no plan that would record their tables.
        """
        ...

    def describe_session(self, ctx: SessionContext) -> ProgramOptions: ...

    async def compile_step(self, compiled: CompiledProgram, key: tuple[int, int], variables: Variables) -> None:
        """Add the step of the instruction that an invocation has reached."""
        ...

    async def try_run_alone(self, ctx: SessionContext, run: Callable[[Transaction], bool], *, writes: bool) -> bool:
        """Call `run` like a client's statement outside a transaction, and return its result."""
        ...


class ProgramRunner(RunInner, Protocol):
    @property
    def programs(self) -> ProgramCompiler: ...

    def try_call_dynamic(self, statement: Statement, caller: Variables) -> AsyncGenerator[ResultSet] | None:
        """Return the results if `statement` is the EXECUTE of a stored procedure's CALL."""


def get_runner(services: InstanceServices) -> ProgramRunner:
    return cast(ProgramRunner, services.run_inner)


def build_links(links: Sequence[Link]) -> _native.Links:
    return _native.Links([(json.dumps(link.site), link.documents, link.program.native) for link in links])

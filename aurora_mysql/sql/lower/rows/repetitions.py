"""Compiles the IN, the CASE and the UNION of a sample, for any number of units (see `sql/parse/samples.py`).

Units that compare one key with constants are sorted once, and then looked up. Others are tested in a loop.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

from aurora_mysql.core.programs import instructions, opcodes
from aurora_mysql.core.programs.operands import BufferId, Label, Register
from aurora_mysql.sql.bound_tree.conversions import CollationKey
from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.bound_tree.predicates import InList, RepeatedOr
from aurora_mysql.sql.lower.rows.assembler import Assembler
from aurora_mysql.sql.lower.rows.nodes import RepeatedCase
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB
from aurora_mysql.sql.parse.samples import Repetition
from aurora_mysql.sql.plan.repeated_keys import RepeatedKeys, list_tests, match_keys


class _Compiler(Protocol):
    code: Assembler
    is_repeated: bool

    def compile(self, expr: Expr) -> Register: ...

    def jump_unless(self, conditions: Iterable[Expr], label: Label) -> None: ...


@dataclass(slots=True)
class RepetitionState:
    """Has the buffers that a program's prologue fills, and the registers of the current unit's literals."""

    units: dict[Repetition, BufferId] = field(default_factory=dict)
    values: dict[RepeatedKeys, BufferId] = field(default_factory=dict)
    keys: dict[RepeatedKeys, BufferId] = field(default_factory=dict)
    literals: dict[int, Register] = field(default_factory=dict)


class RepetitionCompiler(NamedTuple):
    compiler: _Compiler
    state: RepetitionState

    def get_literal(self, index: int) -> Register:
        if index not in self.state.literals:
            raise NeedsDuckDB  # the planner has moved the literal out of its unit
        return self.state.literals[index]

    def list_values(self, keys: RepeatedKeys) -> BufferId:
        """Return a buffer with the constants of each unit, for the search of an index."""
        if keys not in self.state.values:
            self.state.values[keys] = self._evaluate(keys.repetition, [part.values for part in keys.parts])
        return self.state.values[keys]

    def compile_test(self, expr: InList | RepeatedOr, repetition: Repetition) -> Register:
        code, tests = self.compiler.code, list_tests(expr)
        if (keys := match_keys(tests, repetition)) is not None:
            return self._find(keys, [])
        if isinstance(expr, InList):
            raise NeedsDuckDB  # the loop would evaluate the subject again for each unit
        result = code.make_variable(0)
        with code.skippable() as end, self._scan(repetition) as unit:
            for number in self._dispatch(repetition, unit):
                code.emit(
                    instructions.call(result, opcodes.Logic.OR, [result, self.compiler.compile(tests[number])], None)
                )
                code.emit(instructions.jump_if("True", result, end))
        return result

    def compile_case(self, expr: RepeatedCase) -> Register:
        compiler, code, repetition = self.compiler, self.compiler.code, expr.repetition
        conditions, values, result = expr.args[:-1:2], expr.args[1::2], code.allocate()
        keys = match_keys(conditions, repetition)
        with code.skippable() as end:
            with self._scan(repetition) if keys is None else self._if_found(keys) as unit, code.skippable() as skip:
                for number in self._dispatch(repetition, unit):
                    compiler.jump_unless([conditions[number]] if keys is None else (), skip)
                    code.emit(instructions.copy(result, compiler.compile(values[number])))
                    code.emit(instructions.jump(end))
            code.emit(instructions.copy(result, compiler.compile(expr.args[-1])))
        return result

    def repeat(self, repetition: Repetition, emit_body: Callable[[], None]) -> None:
        """Emit a loop over the units of a repetition that has one form."""
        with self._scan(repetition) as unit:
            for _ in self._dispatch(repetition, unit):
                self.compiler.is_repeated = True
                emit_body()

    @contextmanager
    def _scan(self, repetition: Repetition) -> Iterator[list[Register]]:
        """Run the block for each unit."""
        code, units = self.compiler.code, self.state.units
        if repetition not in units:
            units[repetition] = code.in_prologue(code.make_buffer)
            unpack = instructions.unpack(units[repetition], repetition.start, repetition.row_width)
            code.in_prologue(lambda: code.emit(unpack))
        with code.scan(units[repetition], unit := code.allocate_list(repetition.row_width)):
            yield unit

    @contextmanager
    def _if_found(self, keys: RepeatedKeys) -> Iterator[list[Register]]:
        """Run the block for the first unit whose key matches."""
        code = self.compiler.code
        with code.skippable() as end:
            code.emit(
                instructions.jump_if(
                    "NotTrue", self._find(keys, unit := code.allocate_list(keys.repetition.row_width)), end
                )
            )
            yield unit

    def _dispatch(self, repetition: Repetition, unit: list[Register]) -> Iterator[int]:
        """Yield the number of each form. What the caller then emits runs if `unit` has that form."""
        compiler, code = self.compiler, self.compiler.code
        # Otherwise, what depends only on literals would be computed for the first unit alone.
        was_repeated, compiler.is_repeated = compiler.is_repeated, False
        with code.skippable() as end:
            for number, indexes in enumerate(repetition.forms):
                with code.skippable() as next_form:
                    is_other = (
                        code.compute(instructions.compare, "<>", unit[0], code.add_constant(number))
                        if number
                        else unit[0]
                    )
                    code.emit(instructions.jump_if("True", is_other, next_form))
                    self.state.literals = dict(zip(indexes, unit[1:], strict=False))
                    yield number
                    code.emit(instructions.jump(end))
        compiler.is_repeated, self.state.literals = was_repeated, {}

    def _evaluate(
        self, repetition: Repetition, columns: list[tuple[Expr, ...]], *, with_unit: bool = False
    ) -> BufferId:
        """Return a buffer with a row for each unit: the values that `columns` have for its form, and maybe the unit.

        This is a part of the prologue, because MySQL reports an invalid literal even if no row is compared with it.
        """
        code = self.compiler.code

        def fill() -> BufferId:
            buffer = code.make_buffer()
            with self._scan(repetition) as unit:
                for number in self._dispatch(repetition, unit):
                    values = [self.compiler.compile(one[number]) for one in columns]
                    code.emit(instructions.append(buffer, values + unit if with_unit else values))
            return buffer

        return code.in_prologue(fill)

    def _find(self, keys: RepeatedKeys, unit: list[Register]) -> Register:
        if keys not in self.state.keys:
            columns = [tuple(_to_key(value, part.collation) for value in part.values) for part in keys.parts]
            self.state.keys[keys] = self._evaluate(keys.repetition, columns, with_unit=bool(unit))
        subjects = [self.compiler.compile(_to_key(part.subject, part.collation)) for part in keys.parts]
        return self.compiler.code.compute(instructions.find, self.state.keys[keys], subjects, unit)


def _to_key(value: Expr, collation: str | None) -> Expr:
    return value if collation is None else CollationKey(value.type, (value,), collation=collation, is_sorted=False)

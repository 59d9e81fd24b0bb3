"""Collects the instructions, registers and constants of one program."""

from __future__ import annotations

import json
import zoneinfo
from collections.abc import Callable, Hashable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import tzinfo
from functools import cache, partial
from importlib import resources
from itertools import count
from pathlib import Path
from typing import Concatenate

from aurora_mysql.catalog.model import Table
from aurora_mysql.core import _native
from aurora_mysql.core.programs import instructions
from aurora_mysql.core.programs.instructions import Code, Instruction
from aurora_mysql.core.programs.operands import (
    BufferId,
    CallId,
    CollationId,
    ComparisonOperator,
    CursorId,
    Label,
    Register,
)
from aurora_mysql.core.programs.searches import Search
from aurora_mysql.engine.ordering import load_collation
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, Requested, RowProgram, TableUse
from aurora_mysql.sql.parse.fingerprint import literal_key
from aurora_mysql.sql.result import Value

#: This bounds the time of compiling, also where subqueries are repeated within each other.
MAX_INSTRUCTIONS = 20_000
RESULT = BufferId(0)
#: Code names its tables by placeholders, so that the core can share it between databases. No table has such an id.
_FIRST_PLACEHOLDER = 1 << 62
_ENCODER = json.JSONEncoder(check_circular=False)


@dataclass(slots=True)
class _Skippable:
    """A context manager that is cheaper than a generator, because a program has dozens of them."""

    code: list[Instruction | Label]
    end: Label

    def __enter__(self) -> Label:
        return self.end

    def __exit__(self, *_: object) -> None:
        self.code.append(self.end)


class Assembler:
    """The first registers hold the `parameter_count` literals of the statement."""

    def __init__(self, parameter_count: int, zone: tzinfo) -> None:
        self._zone, self._register_count = zone, parameter_count
        #: Instructions, and the labels between them. Those of the prologue run first, and label 0 starts them.
        self._body: list[Instruction | Label] = []
        self._prologue: list[Instruction | Label] = [Label(0)]
        self._code = self._body
        #: Adds an instruction. This is the most frequent step, so only `compute` and `finish` check the limit.
        self.emit: Callable[[Instruction], None] = self._code.append
        self.make_label: Callable[[], Label] = partial(next, map(Label, count(1)))
        self.make_cursor: Callable[[], CursorId] = partial(next, map(CursorId, count()))
        self._buffers = map(BufferId, count(RESULT + 1))
        self._constants: dict[Register, Value] = {}
        self._constant_registers: dict[Hashable, Register] = {}
        self._collations: dict[str, CollationId] = {}
        self._calls: list[Requested] = []
        self._tables: dict[int, TableUse] = {}
        #: The ids of the tables that the program must scan, whichever candidates it chooses.
        self.scanned_tables: set[int] = set()
        self._scanned_instead: dict[int, tuple[Table, ...]] = {}
        self.needs_python = self.is_locking = False
        self.found_rows: Register | None = None

    def compute[**Operands](
        self,
        build: Callable[Concatenate[Register, Operands], Instruction],
        *operands: Operands.args,
        **named: Operands.kwargs,
    ) -> Register:
        """Emit an instruction whose result goes to a new register, and return that register."""
        if len(self._code) > MAX_INSTRUCTIONS:
            raise NeedsDuckDB
        result = self._register_count
        self._register_count += 1
        self.emit(build(result, *operands, **named))
        return result

    def jump_when(self, left: Register, operator: ComparisonOperator, right: Register, target: Label) -> None:
        """Jump if a comparison is true."""
        self.emit(instructions.jump_if("True", self.compute(instructions.compare, operator, left, right), target))

    def allocate(self, number: int = 1) -> Register:
        """Reserve consecutive registers, and return the first."""
        self._register_count += number
        return self._register_count - number

    def allocate_list(self, number: int) -> list[Register]:
        return list(range(self.allocate(number), self._register_count))

    def place(self, label: Label) -> Label:
        self._code.append(label)
        return label

    def skippable(self) -> _Skippable:
        """Provide a label that is placed after the block's instructions."""
        return _Skippable(self._code, self.make_label())

    @contextmanager
    def once(self) -> Iterator[None]:
        """Run the block's instructions only the first time."""
        with self.skippable() as end:
            self.emit(instructions.once(self.allocate(), end))
            yield

    def in_prologue[Result](self, emit_body: Callable[[], Result]) -> Result:
        """Run the instructions of `emit_body` first. Those of a nested call precede those of the enclosing one."""
        outer, self._code = self._code, []
        self.emit = self._code.append
        try:
            result = emit_body()
            self._prologue += self._code
        finally:
            self._code = outer
            self.emit = outer.append
        return result

    @property
    def length(self) -> int:
        return len(self._code)

    def truncate(self, length: int) -> None:
        """Remove the instructions that were emitted since the code had this `length`."""
        del self._code[length:]

    def read_rows(
        self, cursor: CursorId, searches: list[Search], registers: list[Register], body: Callable[[], object]
    ) -> None:
        """Run `body` for each row of the smallest of `searches`, with the row's first columns in `registers`."""
        start = self.make_label()
        end = self.make_label()
        self.emit(instructions.seek_best(cursor, searches) if searches[1:] else instructions.seek(cursor, searches[0]))
        self._code.append(start)
        self.emit(instructions.next_row(cursor, registers[0] if registers else 0, len(registers), end))
        body()
        self.emit(instructions.jump(start))
        self._code.append(end)

    def pad_with_nulls(self, registers: Iterable[Register], is_padded: Register, body: Label) -> None:
        """Jump to the `body` of an outer join with its row of NULLs, and set the flag `is_padded`."""
        for register in registers:
            self.emit(instructions.copy(register, self.add_constant(None)))
        self.emit(instructions.copy(is_padded, self.add_constant(1)))
        self.emit(instructions.jump(body))

    def make_buffer(self) -> BufferId:
        """Return a new buffer, which is empty whenever execution passes this point."""
        buffer = next(self._buffers)
        self.emit(instructions.clear(buffer))
        return buffer

    @contextmanager
    def scan(self, buffer: BufferId, registers: list[Register]) -> Iterator[None]:
        """Run the block for each row of a buffer."""
        cursor = self.make_cursor()
        self.emit(instructions.scan(cursor, buffer))
        end = self.make_label()
        start = self.make_label()
        self._code += start, instructions.next_buffered(cursor, registers, end)
        yield
        self._code += instructions.jump(start), end

    def add_constant(self, value: Value) -> Register:
        key = literal_key(value)
        if (register := self._constant_registers.get(key)) is None:
            register = self._constant_registers[key] = self.allocate()
            self._constants[register] = value
        return register

    def make_variable(self, value: Value) -> Register:
        """Return a new register, which gets `value` whenever execution passes this point."""
        return self.compute(instructions.copy, self.add_constant(value))

    def add_collation(self, name: str) -> CollationId:
        return self._collations.setdefault(name, CollationId(len(self._collations)))

    def add_call(self, target: Requested) -> CallId:
        self._calls.append(target)
        return CallId(len(self._calls) - 1)

    def use_table(self, use: TableUse) -> None:
        if (earlier := self._tables.get(use.table.id)) is not None:
            is_fetched = earlier.is_fetched and use.is_fetched
            use = TableUse(use.table, is_fetched=is_fetched, has_terms=earlier.has_terms or use.has_terms)
        self._tables[use.table.id] = use

    def offer_scans(self, avoided: set[int], scanned: set[int]) -> None:
        """Record that a candidate which scans some tables needs no scan of the `avoided` ones."""
        for table_id in avoided - scanned:
            self._scanned_instead[table_id] = tuple(self._tables[one].table for one in scanned)

    def finish(
        self, text_results: frozenset[int] = frozenset(), *, is_repeatable: bool = False, is_dump: bool = False
    ) -> RowProgram:
        if len(self._body) > MAX_INSTRUCTIONS:
            raise NeedsDuckDB
        emitted: list[Instruction] = []
        labels = [0] * self.make_label()
        for item in self._prologue + self._body:
            if isinstance(item, int):
                labels[item] = len(emitted)
            else:
                emitted.append(item)
        emitted.append(instructions.HALT)
        placeholders = dict(zip(self._tables, count(_FIRST_PLACEHOLDER)))
        code: Code = {
            "instructions": emitted,
            "labels": labels,
            "register_count": self._register_count,
            "cursor_count": self.make_cursor(),
            "buffer_count": next(self._buffers),
            "constants": list(self._constants),
            "tables": list(placeholders.values()),
            "is_locking": self.is_locking,
            "found_rows": self.found_rows,
        }
        text = _ENCODER.encode(code)
        for table_id, placeholder in placeholders.items():
            # This can't match inside a JSON string, where quotes are escaped.
            text = text.replace(f'"table": {table_id},', f'"table": {placeholder},')
        try:
            native = _native.Program(
                text,
                tuple(self._constants.values()),
                list(map(load_collation, self._collations)),
                describe_zone(self._zone),
                list(map(_bind_if_pure, self._calls)),
                list(placeholders),
            )
        except ValueError as error:
            if "\\ud" not in text:
                raise
            raise NeedsDuckDB from error  # a separator with bytes that are not UTF-8
        uses = dict(self._tables)
        for at in self.scanned_tables:
            uses[at] = replace(uses[at], is_scanned=True, scanned_instead=self._scanned_instead.get(at, ()))
        functions = []
        has_effects = False
        for call in self._calls:
            if isinstance(call, PythonFunction):
                functions += [call.stored] if call.stored else []
                has_effects |= call.runs_query and (call.stored is None or not call.stored.is_pure)
        tables = tuple(uses.values())
        calls = tuple(self._calls)
        return RowProgram(
            native,
            tables,
            calls,
            self.needs_python,
            text_results,
            is_repeatable,
            is_dump,
            tuple(functions),
            has_effects,
        )


def describe_zone(zone: tzinfo) -> bytes | int:
    """Return the file of a named time zone, or a fixed offset in seconds."""
    if isinstance(zone, zoneinfo.ZoneInfo):
        return _read_zone_file(zone.key)
    offset = zone.utcoffset(None)
    return 0 if offset is None else int(offset.total_seconds())


@cache
def _read_zone_file(name: str) -> bytes:
    """Read the file from where `zoneinfo` has found it."""
    for path in (Path(directory, name) for directory in zoneinfo.TZPATH):
        if path.is_file():
            return path.read_bytes()
    return resources.files("tzdata.zoneinfo").joinpath(name).read_bytes()


def _bind_if_pure(target: Requested) -> Callable[..., Value] | None:
    return partial(target.call, None) if isinstance(target, PythonFunction) and target.is_pure else None

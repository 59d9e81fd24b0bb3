"""The instructions of the row executor. `core/native/src/exec/plan.rs` defines what each one does.

The register `to` receives an instruction's result.
"""

from collections.abc import Sequence
from typing import NewType, TypedDict

from aurora_mysql.core.programs.opcodes import Opcode
from aurora_mysql.core.programs.operands import (
    Aggregate,
    AggregateFunction,
    BufferId,
    CallId,
    CollationId,
    ComparisonOperator,
    CursorId,
    Label,
    Order,
    Register,
    Test,
    TextMode,
    Window,
)
from aurora_mysql.core.programs.searches import Choice, Index, Search

Instruction = NewType("Instruction", object)


class Code(TypedDict):
    instructions: list[Instruction]
    labels: list[int]
    register_count: int
    cursor_count: int
    buffer_count: int
    constants: list[Register]
    tables: list[int]
    is_locking: bool
    found_rows: Register | None


def copy(to: Register, source: Register) -> Instruction:
    return Instruction({"Copy": (to, source)})


def increment(to: Register, step: int) -> Instruction:
    return Instruction({"Increment": (to, step)})


def call(to: Register, function: Opcode, arguments: Sequence[Register], fallback: CallId | None) -> Instruction:
    return Instruction({"Call": (to, function, arguments, fallback)})


def compare(to: Register, comparison: ComparisonOperator, left: Register, right: Register) -> Instruction:
    return Instruction({"Compare": (to, comparison, left, right)})


def equality_key(to: Register, source: Register, collation: CollationId) -> Instruction:
    return Instruction({"EqualityKey": (to, source, collation)})


def sort_key(to: Register, source: Register, collation: CollationId) -> Instruction:
    return Instruction({"SortKey": (to, source, collation)})


def now(to: Register, digits: int, call: CallId) -> Instruction:
    return Instruction({"Now": (to, digits, call)})


def random(to: Register) -> Instruction:
    return Instruction({"Random": to})


def request(to: Register, call: CallId, arguments: Sequence[Register]) -> Instruction:
    return Instruction({"Request": (to, call, arguments)})


def invoke(to: Register, name: str, call: CallId, arguments: Sequence[Register]) -> Instruction:
    return Instruction({"Invoke": (to, name, call, arguments)})


def jump(target: Label) -> Instruction:
    return Instruction({"Jump": target})


def jump_if(test: Test, value: Register, target: Label) -> Instruction:
    return Instruction({"JumpIf": (test, value, target)})


def once(flag: Register, target: Label) -> Instruction:
    return Instruction({"Once": (flag, target)})


def on_failure(target: Label | None) -> Instruction:
    return Instruction({"OnFailure": target})


def choose(choice: Choice) -> Instruction:
    return Instruction({"Choose": choice})


END_CHOICE = Instruction("EndChoice")
HALT = Instruction("Halt")


def seek(cursor: CursorId, search: Search) -> Instruction:
    return Instruction({"Seek": (cursor, search)})


def seek_best(cursor: CursorId, searches: Sequence[Search]) -> Instruction:
    return Instruction({"SeekBest": (cursor, searches)})


def next_row(cursor: CursorId, first: Register, width: int, end: Label) -> Instruction:
    return Instruction({"NextRow": (cursor, first, width, end)})


def lock_match(cursor: CursorId, skipped: Label) -> Instruction:
    return Instruction({"LockMatch": (cursor, skipped)})


def text_search(to: Register, index: Index, mode: TextMode, query: Register, refusal: CallId) -> Instruction:
    return Instruction({"TextSearch": (to, index, mode, query, refusal)})


def relevance(to: Register, search: Register, columns: Sequence[Register]) -> Instruction:
    return Instruction({"Relevance": (to, search, columns)})


def clear(buffer: BufferId) -> Instruction:
    return Instruction({"Clear": buffer})


def append(buffer: BufferId, values: Sequence[Register]) -> Instruction:
    return Instruction({"Append": (buffer, values)})


def load(buffer: BufferId, call: CallId, arguments: Sequence[Register]) -> Instruction:
    return Instruction({"Load": (buffer, call, arguments)})


def unpack(buffer: BufferId, source: Register, width: int) -> Instruction:
    return Instruction({"Unpack": (buffer, source, width)})


def find(to: Register, buffer: BufferId, key: Sequence[Register], others: Sequence[Register]) -> Instruction:
    return Instruction({"Find": (to, buffer, key, others)})


def append_by_key(buffer: BufferId, key: Sequence[Register], values: Sequence[Register]) -> Instruction:
    return Instruction({"AppendByKey": (buffer, key, values)})


def gather(buffer: BufferId, source: BufferId, key: Sequence[Register]) -> Instruction:
    return Instruction({"Gather": (buffer, source, key)})


def sort(buffer: BufferId, order: Order) -> Instruction:
    return Instruction({"Sort": (buffer, order)})


def scan(cursor: CursorId, buffer: BufferId) -> Instruction:
    return Instruction({"Scan": (cursor, buffer)})


def next_buffered(cursor: CursorId, values: Sequence[Register], end: Label) -> Instruction:
    return Instruction({"NextBuffered": (cursor, values, end)})


def count_key(to: Register, buffer: BufferId, key: Sequence[Register], step: int) -> Instruction:
    return Instruction({"CountKey": (to, buffer, key, step)})


def group(buffer: BufferId, key: Sequence[Register], saved: Sequence[Register], aggregate_count: int) -> Instruction:
    return Instruction({"Group": (buffer, key, saved, aggregate_count)})


def accumulate(buffer: BufferId, number: int, aggregate: Aggregate) -> Instruction:
    return Instruction({"Accumulate": (buffer, number, aggregate)})


def finish_groups(buffer: BufferId, functions: Sequence[AggregateFunction]) -> Instruction:
    return Instruction({"FinishGroups": (buffer, functions)})


def window(buffer: BufferId, window: Window) -> Instruction:
    return Instruction({"Window": (buffer, window)})

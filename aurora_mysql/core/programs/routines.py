"""The control flow and the steps of stored programs. `core/native/src/command/routine/` explains them."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal, NamedTuple, NotRequired, TypedDict

from aurora_mysql.core.programs.commands import Output, UserTarget
from aurora_mysql.core.programs.writes import Storage


@dataclass(slots=True)
class Label:
    """A position that a jump may use before it is known. The encoder of the JSON replaces it with `position`."""

    position: int = 0


class Declarations(NamedTuple):
    variables: list[int]
    cursors: list[int]


class _OperationWithOperands(TypedDict, total=False):
    JumpUnless: Label
    Open: int
    Fetch: int
    Close: int
    Jump: Label
    Reset: Declarations
    EndHandler: Label | None


Operation = Literal["Run", "Return", "Halt"] | _OperationWithOperands


class Instruction(TypedDict):
    operation: Operation
    scope: int | None
    resume: Label | int


class _ExactPattern(TypedDict, total=False):
    errno: str
    sqlstate: str


ConditionClass = Literal["SQLWARNING", "NOT FOUND", "SQLEXCEPTION"]
Pattern = ConditionClass | _ExactPattern


class _Positions(TypedDict):
    start: int
    end: int


class Handler(TypedDict):
    patterns: list[Pattern]
    body: _Positions


class Scope(TypedDict):
    parent: int | None
    handlers: list[Handler]


class Code(TypedDict):
    instructions: list[Instruction]
    scopes: list[Scope]
    variable_count: int
    cursor_count: int


class Variable(TypedDict):
    name: NotRequired[str | None]
    storage: Storage
    column: NotRequired[tuple[bool, int]]


class ResultFormat(TypedDict):
    header: list[int]
    outputs: list[Output]
    max_byte: int


#: The number of a variable, and whether the value that it gets is a JSON document.
Target = tuple[int, bool]


class RowTargets(NamedTuple):
    """The variables that get a row, each with the position of its column."""

    locals: Sequence[tuple[int, Target]]
    users: Sequence[tuple[int, UserTarget]]


class Arguments(NamedTuple):
    inputs: Sequence[Target]
    outputs: Sequence[tuple[int, Target]]


class TextSource(TypedDict):
    variable: str
    using: list[str] | None
    has_ansi_quotes: bool


class ShapeRules(TypedDict):
    source: TextSource
    pinned: list[int]
    sized: list[int]


class PreparedText(TypedDict, total=False):
    Variable: str
    Constant: str


class _Preparation(TypedDict):
    name: str
    text: PreparedText
    origin: str


class _ActionWithOperands(TypedDict, total=False):
    Assign: list[Target]
    Into: RowTargets
    Set: UserTarget
    Open: int
    Send: ResultFormat
    Call: Arguments
    Prepare: _Preparation
    Deallocate: str


#: What a step does with the results of its commands.
Action = Literal["Test", "Write", "Begin", "Commit"] | _ActionWithOperands


class TriggerEvent(NamedTuple):
    table: int
    timing: str
    event: str


class Site(TypedDict, total=False):
    """The place at which a statement invokes a stored program."""

    Call: str
    Trigger: TriggerEvent

"""The operands of the row executor's instructions, apart from searches. See `core/native/src/exec/plan.rs`."""

from collections.abc import Sequence
from typing import Literal, NamedTuple, NewType, TypedDict

#: The number of a parameter is also that of its register, so this is a plain integer.
Register = int
Label = NewType("Label", int)
CursorId = NewType("CursorId", int)
BufferId = NewType("BufferId", int)
CollationId = NewType("CollationId", int)
#: Identifies a Python function in a request.
CallId = NewType("CallId", int)

ComparisonOperator = Literal["=", "<>", "<", "<=", ">", ">=", "<=>"]
Test = Literal["True", "NotTrue", "False", "Null", "NotNull"]
TextMode = Literal["natural", "boolean", "expansion"]
#: Registers or columns, each with whether it sorts in descending order.
Order = Sequence[tuple[int, bool]]


class _JoinedTexts(TypedDict):
    #: The separator.
    join: str


AggregateFunction = (
    Literal["count", "sum", "first", "bit_and", "bit_or", "bit_xor", "var_pop", "var_samp"] | _JoinedTexts
)


class Aggregate(TypedDict):
    """Its numbers are registers, or in a window the columns of a row."""

    function: AggregateFunction
    value: int
    distinct: list[int]
    order: Order


class _FrameDistance(TypedDict, total=False):
    Rows: int
    Value: int


FrameBound = Literal["Unbounded", "Peers"] | _FrameDistance


class OtherRow(NamedTuple):
    value: int
    distance: int
    default: int


class FrameRow(NamedTuple):
    value: int
    position: int


class _WindowCall(TypedDict, total=False):
    ntile: int
    lag: OtherRow
    lead: OtherRow
    nth_value: FrameRow
    last_value: int
    aggregate: Aggregate


Ranking = Literal["row_number", "rank", "dense_rank", "percent_rank", "cume_dist"]
WindowFunction = Ranking | _WindowCall


class Window(TypedDict):
    """Its numbers are columns of the buffer."""

    partition: list[int]
    order: Order
    start: FrameBound
    end: FrameBound
    function: WindowFunction

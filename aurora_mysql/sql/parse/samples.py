"""Describes a *sample*: a statement whose rows, list items or branches stand for any number of the same forms.

`core/native/src/folding/` and `core/native/src/text_rows/values_list.rs` make samples.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from sqlglot import exp

from aurora_mysql.core._native import unpack_units
from aurora_mysql.errors import StalePlanError, unsupported
from aurora_mysql.sql.parse.meta_keys import PARAM, MetaKey
from aurora_mysql.sql.result import Value

#: The meta key of the root that has its `Sample`.
SAMPLE = MetaKey["Sample"]("sample")
#: The meta key of an IN, a CASE or a SELECT that has its `Repetition`, and of the literals within that.
REPETITION = MetaKey["Repetition"]("repetition")


class Repetition(NamedTuple):
    """The items of IN, or the branches of CASE or UNION. Each of the `forms` has the literals with some indexes.

    The parameter `start` has the units of an execution as encoded rows: the number of a form, and the unit's literals.
    """

    forms: tuple[range, ...]

    @classmethod
    def from_starts(cls, starts: Sequence[int]) -> Repetition:
        return cls(tuple(range(*pair) for pair in pairwise(starts)))

    @property
    def start(self) -> int:
        return self.forms[0].start

    @property
    def literals(self) -> range:
        return range(self.start, self.forms[-1].stop)

    @property
    def row_width(self) -> int:
        return 1 + max(map(len, self.forms))

    def list_values(self, index: int, params: PackedParams) -> list[Value]:
        """Return what the units have in the place of the sample's literal with this index."""
        number = next(number for number, form in enumerate(self.forms) if index in form)
        offset = 1 + index - self.forms[number].start
        values = unpack_units(params[self.start])
        return [values[at + offset] for at in range(0, len(values), self.row_width) if values[at] == number]


class Sample(NamedTuple):
    """The numbers of rows, literals and columns in the sample of a VALUES list, or another statement's repetitions."""

    row_count: int = 0
    row_literals: int = 0
    column_count: int = 0
    repetitions: tuple[Repetition, ...] = ()


class PackedParams(list[Value]):
    """The literals of a sample, with the units of each `Repetition` at its start. Only a row program can read them."""

    def __init__(self, literals: Sequence[Value], list_work: int) -> None:
        super().__init__(literals)
        self.list_work = list_work


def get_list_work(params: Sequence[Value]) -> int:
    """Return `LongStatement.list_work` for the parameters of a sample, and otherwise 0."""
    return params.list_work if isinstance(params, PackedParams) else 0


def require_unpacked(params: Sequence[Value]) -> Sequence[Value]:
    """Return parameters that DuckDB can read. Raises StalePlanError if it needs the plan of the whole statement."""
    if isinstance(params, PackedParams):
        raise StalePlanError
    return params


def _list_units(node: exp.Expression) -> Sequence[exp.Expression]:
    if not isinstance(node, exp.Select):
        return node.args.get("ifs") or node.expressions
    branch = node.parent if isinstance(node.parent, exp.Subquery) else node
    is_later_branch = isinstance(branch.parent, exp.Union) and branch.parent.expression is branch
    return [node.args["where"]] if is_later_branch and node.args.get("where") else ()


def mark_sample(tree: exp.Expression, sample: Sample, literals: Sequence[exp.Expression]) -> None:
    """Mark the nodes of a sample. Raises 1235 if the parser has read a repetition differently than the core."""
    SAMPLE.set(tree, sample)
    for repetition in sample.repetitions:
        is_known = repetition.start < len(literals)
        node = literals[repetition.start].find_ancestor(exp.In, exp.Case, exp.Select) if is_known else None
        units = () if node is None else _list_units(node)
        found = [sorted(PARAM.read(part) for part in unit.walk() if PARAM.is_on(part)) for unit in units]
        if node is None or found != list(map(list, repetition.forms)):
            raise unsupported("folding this list")
        for marked in (node, *(literals[at] for at in repetition.literals)):
            REPETITION.set(marked, repetition)

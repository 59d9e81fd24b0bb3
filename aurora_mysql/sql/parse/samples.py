"""Describes a *sample*: a statement whose rows, list items or branches stand for any number of the same forms.

`core/native/src/folding/` and `core/native/src/text_rows/values_list.rs` make samples.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import NamedTuple, NoReturn

from sqlglot import exp

from aurora_mysql.core._native import unpack_units
from aurora_mysql.core.types import Run
from aurora_mysql.errors import StalePlanError, unsupported
from aurora_mysql.sql.parse.meta_keys import PARAM, MetaKey
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.result import Value

#: A run of this many units is *long*. Planning it unit by unit would take far longer than running the statement.
LONG_UNITS = 1_000
#: The meta key of an INSERT's root that has the `Sample` of its rows.
SAMPLE = MetaKey["Sample"]("sample")
#: The meta key of an IN, a CASE or a SELECT that has its `Repetition`, and of the literals within that.
REPETITION = MetaKey["Repetition"]("repetition")


class Repetition(NamedTuple):
    """The items of IN, or the branches of CASE or UNION. Each of the `forms` has the literals with some indexes.

    The register `start` has the units of an execution as encoded rows: the number of a form, and the unit's literals.
    """

    forms: tuple[range, ...]
    #: The forms that have units. The sample has a second item of an IN list's only form.
    form_count: int
    is_long: bool
    #: The statement has a chain of `=` or `<>`, so the items of IN are compared as by those operators.
    is_chain: bool = False

    @classmethod
    def from_run(cls, run: Run) -> Repetition:
        starts, form_count, unit_count, is_chain = run
        return cls(tuple(range(*pair) for pair in pairwise(starts)), form_count, unit_count >= LONG_UNITS, is_chain)

    @property
    def start(self) -> int:
        return self.forms[0].start

    @property
    def literals(self) -> range:
        return range(self.start, self.forms[-1].stop)

    @property
    def row_width(self) -> int:
        return 1 + max(map(len, self.forms))

    def list_positions(self, form: int, params: PackedParams) -> Sequence[int]:
        """Return the positions of the units that have a form."""
        numbers = params.unpack(self)[:: self.row_width]
        return range(len(numbers)) if self.form_count == 1 else [at for at, one in enumerate(numbers) if one == form]

    def list_values(self, index: int, params: PackedParams) -> Sequence[Value]:
        """Return what the units have in the place of the sample's literal with this index."""
        form = next(number for number, indexes in enumerate(self.forms) if index in indexes)
        if form >= self.form_count:
            return ()
        column = params.unpack(self)[1 + index - self.forms[form].start :: self.row_width]
        return column if self.form_count == 1 else [column[at] for at in self.list_positions(form, params)]


class Sample(NamedTuple):
    """The numbers of rows, literals and columns in the sample of a VALUES list, or another statement's repetitions."""

    row_count: int = 0
    row_literals: int = 0
    column_count: int = 0
    repetitions: tuple[Repetition, ...] = ()


@dataclass(eq=False)
class PackedParams(list[Value]):
    """These are the literals of a sample, together with the units of one execution."""

    #: The encoded units of each `Repetition`, by its start.
    packed: Mapping[int, bytes]
    #: See `LongStatement.list_work`.
    list_work: int
    #: The source text of each of the sample's literals, if the name of a result column needs it.
    texts: Sequence[str]
    #: All runs are long, and DuckDB can read them in each query of the plan.
    suits_duckdb: bool
    #: Keeps the statement's next attempt from being folded in the same way.
    on_refusal: Callable[[], None]
    _unpacked: dict[int, Sequence[Value]] = field(default_factory=dict)

    def unpack(self, repetition: Repetition) -> Sequence[Value]:
        if repetition.start not in self._unpacked:
            self._unpacked[repetition.start] = unpack_units(self.packed[repetition.start])
        return self._unpacked[repetition.start]

    def refuse(self) -> NoReturn:
        """Raise StalePlanError, because the sample's plan can't go on."""
        self.on_refusal()
        raise StalePlanError


def get_list_work(params: Sequence[Value]) -> int:
    """Return `LongStatement.list_work` for the parameters of a sample, and otherwise 0."""
    return params.list_work if isinstance(params, PackedParams) else 0


def _list_units(node: exp.Expression) -> Sequence[exp.Expression]:
    if not isinstance(node, exp.Select):
        return node.args.get("ifs") or node.expressions
    branch = node.parent if isinstance(node.parent, exp.Subquery) else node
    is_later_branch = isinstance(branch.parent, exp.Union) and branch.parent.expression is branch
    unit = node.args.get("where") if node.args.get("from_") else node
    return [unit] if is_later_branch and unit else ()


def mark_sample(tree: exp.Expression, sample: Sample, literals: Sequence[exp.Expression]) -> None:
    """Mark the nodes of a sample. Raises 1235 if the parser has read a repetition differently than the core."""
    if sample.row_count:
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


def list_repeated_params(node: exp.Expression) -> list[int]:
    """Return the indexes of the literals in `node` that belong to a repetition."""
    return [PARAM.read(part) for part in list_nodes(node) if PARAM.is_on(part) and REPETITION.is_on(part)]

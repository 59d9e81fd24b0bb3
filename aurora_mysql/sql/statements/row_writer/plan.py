"""Describes to the row writer what a statement does to one table."""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import islice

from aurora_mysql.catalog.model import Column
from aurora_mysql.core import _native
from aurora_mysql.core.programs import writes
from aurora_mysql.errors import unsupported
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bound_tree.python_functions import FunctionSite, Run
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.row_expressions.row_expression import PYTHON_ONLY, RowExpression
from aurora_mysql.sql.statements.row_writer.description import TableDescription
from aurora_mysql.sql.statements.row_writer.postgresql_columns import refuse_unchecked
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter

#: Computes a value from the input row and the table's row so far.
Computation = Callable[[Row, Row, Run], Awaitable[Value]]


@dataclass(frozen=True, slots=True)
class Assignment:
    """Gives a column a value. A number takes it from the input row, and None is DEFAULT.

    `sets_insert_id` stands for ``LAST_INSERT_ID()`` around the value.
    """

    position: int
    source: int | RowExpression | Computation | None
    sets_insert_id: bool = False

    @property
    def needs_python(self) -> bool:
        source = self.source
        return self.sets_insert_id or (source.needs_python if isinstance(source, RowExpression) else callable(source))


@dataclass(eq=False)
class WritePlan:
    """The attributes are those of `Rules` in `core/native/src/write/description.rs`, except for these:

    Attributes:
        targets: the columns for which an input row of INSERT has values.
        view_checks: the name of each view, and where an input row says whether the changed row stays in it.
        inserts: the plan is that of MySQL's INSERT, REPLACE or LOAD DATA.
        choices_start: set if `new_rows` are alternatives. From here on, an input row chooses one for each target.
    """

    writer: TableWriter
    targets: Sequence[Column] = ()
    new_rows: Sequence[Sequence[Assignment]] = ()
    assignments: Sequence[Assignment] | None = None
    replace: bool = False
    ignore: bool = False
    start: int = 0
    view_checks: Sequence[tuple[str, int]] = ()
    has_repeated_rows: bool = False
    checks_nulls_last: bool = False
    writes_unchanged_rows: bool = False
    checks_parents_last: bool = False
    uses_sequence: bool = False
    sequence_maximum: int | None = None
    has_documents: bool = False
    inserts: bool = False
    choices_start: int | None = None
    _native_plans: dict[TableDescription, _native.WritePlan] = field(default_factory=dict, init=False)

    def __post_init__(self) -> None:
        if self.writer.checks_postgresql_types:
            if self.writer.table.has_postgresql_rules and (self.inserts or self.targets or self.assignments):
                raise unsupported("writing a table whose rows only the PostgreSQL endpoint can check or compute")
            refuse_unchecked([*self.targets, *[self.writer.columns[one.position] for one in self.assignments or ()]])
            if self.inserts:
                refuse_unchecked(one for one in self.writer.columns if one.postgresql and one.postgresql.needs_value)

    @cached_property
    def positions(self) -> list[int]:
        return [self.writer.table.position[column.name.lower()] for column in self.targets]

    @cached_property
    def calls(self) -> list[Assignment]:
        """All assignments, by the numbers in the writer's requests. Those of SET come first."""
        given = [Assignment(position, at) for at, position in enumerate(self.positions)]
        return [*(self.assignments or ()), *given, *[one for row in self.new_rows for one in row]]

    def list_expressions(self) -> list[RowExpression]:
        return [one.source for one in self.calls if isinstance(one.source, RowExpression)]

    @cached_property
    def functions(self) -> list[FunctionSite]:
        return [site for expression in self.list_expressions() for site in expression.functions]

    def _merge_choices(self, rows: list[list[writes.Assignment]]) -> list[list[writes.Assignment]]:
        if self.choices_start is None:
            return rows
        merged: list[writes.Assignment] = []
        for at, options in enumerate(zip(*rows, strict=True), self.choices_start):
            source: writes.Source = {"OneOf": writes.Alternatives(at, options)}
            merged.append({"position": options[0]["position"], "source": source, "call": options[0]["call"]})
        return [merged]

    def get_native(self, description: TableDescription, ctx: SessionContext) -> _native.WritePlan:
        """Return the plan for any literals. Python computes the values whose programs depend on the literals."""
        if description not in self._native_plans:
            self._native_plans[description] = self.build_native(description, ctx, None)
        return self._native_plans[description]

    def build_native(
        self, description: TableDescription, ctx: SessionContext, params: Sequence[Value] | None
    ) -> _native.WritePlan:
        """Build the plan, with `params` for the literals that the programs of its expressions depend on."""
        programs, constants = list[_native.Program](), list[Value]()

        def describe_source(one: Assignment) -> writes.Source:
            source = one.source
            if one.sets_insert_id or callable(source):
                return {"Computed": PYTHON_ONLY}
            if not isinstance(source, RowExpression):
                return "Default" if source is None else {"Input": source}
            if source.is_literal and not source.needs_python:
                constants.append(source.literal_value)
                return {"Literal": min(source.literals)} if source.literals else {"Constant": len(constants) - 1}
            return {"Computed": source.describe(programs, None if params is None else (params, ctx))}

        described: list[writes.Assignment] = [
            {"position": one.position, "source": describe_source(one), "call": at} for at, one in enumerate(self.calls)
        ]
        calls = iter(described)
        rules: writes.Rules = {
            "assignments": None if self.assignments is None else list(islice(calls, len(self.assignments))),
            "given": list(islice(calls, len(self.targets))),
            "new_rows": self._merge_choices([list(islice(calls, len(row))) for row in self.new_rows]),
            "omitted": sorted(set(range(len(self.writer.columns))).difference(self.positions)),
            "is_replace": self.replace,
            "zero_generates_id": ctx.settings.zero_generates_id,
            "start": self.start,
            "view_checks": [at for _, at in self.view_checks],
            "has_repeated_rows": self.has_repeated_rows,
            "checks_nulls_last": self.checks_nulls_last,
            "writes_unchanged_rows": self.writes_unchanged_rows,
            "checks_parents_last": self.checks_parents_last,
            "uses_sequence": self.uses_sequence,
            "sequence_maximum": self.sequence_maximum,
            "has_documents": self.has_documents,
        }
        return _native.WritePlan(description.native, json.dumps(rules), programs, tuple(constants))

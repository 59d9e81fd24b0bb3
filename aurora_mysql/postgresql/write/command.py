"""Build the commands with which the core runs writes and locking queries by itself.

`core/native/src/command/postgresql.rs` has the format. Every function here raises NeedsDuckDB for a statement that only
the event loop can run.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from aurora_mysql.core import _native
from aurora_mysql.core.programs.postgresql import Action, InsertedRows
from aurora_mysql.core.types import LockMode
from aurora_mysql.postgresql.bind.comparisons import NULL
from aurora_mysql.postgresql.bind.queries import (
    add_row,
    enter_query,
    finish_query,
    list_stored,
    list_targets,
    start_binding,
)
from aurora_mysql.postgresql.bind.scope import RowScope
from aurora_mysql.postgresql.bind.value_types import find_zone
from aurora_mysql.postgresql.bind.values import write_stored
from aurora_mysql.postgresql.rows.expressions import Scope
from aurora_mysql.postgresql.rows.row_query import MAX_BOUND_CHARS, describe_command
from aurora_mysql.postgresql.rows.storage import ColumnCodec
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.postgresql.tree import DELETE, Node
from aurora_mysql.postgresql.write.conflict import OnConflict
from aurora_mysql.postgresql.write.defaults import bind_default
from aurora_mysql.postgresql.write.rules import has_rules
from aurora_mysql.postgresql.write.target import Assignments, Target, is_default
from aurora_mysql.postgresql.write.violations import is_exact
from aurora_mysql.sql.bound_tree.expressions import Expr, Parameter
from aurora_mysql.sql.bound_tree.groups import Block
from aurora_mysql.sql.bound_tree.queries import Select, SetOperation
from aurora_mysql.sql.bound_tree.query_base import OutputColumn
from aurora_mysql.sql.bound_tree.sources import TableSource
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, RowProgram
from aurora_mysql.sql.plan.locks import Lock
from aurora_mysql.sql.statements.row_writer.description import describe_table
from aurora_mysql.sql.statements.row_writer.plan import Assignment, WritePlan
from aurora_mysql.sql.type_rules.types import from_column_type


def build_locking_query(scope: Scope, mode: LockMode, *, skips: bool, waits: bool) -> _native.PostgresqlCommand:
    level, select = enter_query(_start(scope), {**scope.tree, "rowMarks": None})
    items = level.bind_all(list_targets(scope.tree))
    select = finish_query(level, select, [item.expr for item in items])
    # Sorting would lock the rows beyond LIMIT too.
    order = (*select.order, *select.input_order)
    if level.binding.planner.plan(select).count_sorted(order) < len(order):
        raise NeedsDuckDB
    program, _ = _compile_locking(level, select, scope.index, mode, skips=skips, waits=waits)
    columns = [item.type.describe_result() for item in items]
    return _native.PostgresqlCommand(describe_command(level.binding, [program], columns, "Select"), program.native)


def build_change(
    session: Session, target: Target, assignments: Assignments | None, mode: LockMode
) -> _native.PostgresqlCommand:
    """Return the command of UPDATE, or without `assignments` of DELETE."""
    scope, builder = target.scope, _Builder(session, target)
    level, select = enter_query(builder.root, scope.tree)
    values, plan = builder.bind_assignments(level, assignments)
    select = replace(select, items=(*list_stored(level.tables[scope.index]), *values))
    program, may_wait = _compile_locking(level, select, scope.index, mode, skips=False, waits=True)
    return builder.finish("Delete" if assignments is None else "Update", program, plan, may_wait=may_wait)


def build_insert(
    session: Session,
    target: Target,
    codecs: Sequence[ColumnCodec],
    rows: Sequence[Sequence[Node]],
    clause: OnConflict | None,
) -> _native.PostgresqlCommand:
    """Return the command of INSERT. Each of `rows` has a node for each of `codecs`."""
    builder, node = _Builder(session, target), target.scope.tree
    columns = [*codecs, *(codec for codec in target.generating_codecs if codec not in codecs)]
    has_list = any("values_lists" in entry for entry in node["rtable"])
    level, select = enter_query(
        builder.root, {**node, "jointree": {"fromlist": None, "quals": None}} if has_list else node
    )
    branches: list[Select] = []
    defaults: list[list[int]] = []
    for row in rows:
        values = [
            write_stored(codec.column, level.bind(row[at]))
            if at < len(row) and not is_default(row[at])
            else bind_default(level.binding, codec)
            for at, codec in enumerate(columns)
        ]
        branches.append(replace(select, block=Block(), items=tuple(value or NULL for value in values)))
        defaults.append([at for at, value in enumerate(values) if value is None])
    outputs = [OutputColumn("", item.type) for item in branches[0].items]
    query = branches[0] if len(branches) == 1 else SetOperation(columns=outputs, operator="union", branches=branches)
    arbiters = [] if clause is None else clause.arbiters
    if not all(is_exact(target.table, index) for index in arbiters):
        raise NeedsDuckDB
    program = level.binding.compile(query)
    action: InsertedRows = {
        "defaults": defaults,
        "id": next((at for at, codec in enumerate(columns) if codec.column.auto_increment), None),
        "arbiters": list(map(target.claimed.index, arbiters)),
        "conflict_mode": "S" if clause is None else clause.mode,
    }
    on_conflict = builder.bind_conflict(clause) if clause is not None and clause.updates else None
    plan = replace(target.get_plan(columns), has_documents=True)
    return builder.finish({"Insert": action}, program, plan, on_conflict, may_wait=not program.tables)


def _start(scope: Scope) -> RowScope:
    if len(scope.statement.source) > MAX_BOUND_CHARS:
        raise NeedsDuckDB
    return start_binding(scope.statement, scope.builtins, find_zone(scope.time_zone))


def _compile_locking(
    level: RowScope, select: Select, index: int, mode: LockMode, *, skips: bool, waits: bool
) -> tuple[RowProgram, bool]:
    """Compile a query that locks the matching rows of its only table, and return whether its statement may wait.

    After a wait, the core runs the whole program again. That gives PostgreSQL's result only for a lookup of one primary
    key, so the other statements decline instead of waiting, also for the lock of a parent, a child or a unique key.
    """
    binding, source = level.binding, level.tables.get(index)
    if not isinstance(source, TableSource) or select.sources is not source:
        raise NeedsDuckDB
    search = binding.planner.plan(select).loops.loops[0].search
    may_wait = (
        waits and len(binding.tables) == 1 and search is not None and search.is_one_row and search.index.is_primary
    )
    lock = Lock(mode, "Skip" if skips else "Wait" if may_wait else "Fail", at_read_committed=True, only_matches=True)
    return binding.compile(select, locks={**dict.fromkeys(binding.tables, Lock()), source: lock}), may_wait


class _Builder:
    def __init__(self, session: Session, target: Target) -> None:
        table = target.table
        runs_rules = has_rules(table) and target.scope.tree["commandType"] != DELETE
        has_triggers = target.triggers or table.postgresql_triggers or target.keys.timing.fires_triggers
        if has_triggers or table.postgresql.query or runs_rules:
            raise NeedsDuckDB
        self._ctx, self._target, self.root = session.ctx, target, _start(target.scope)
        self._width = len(target.table.columns)

    def _enter_rows(self, *indexes: int) -> tuple[RowScope, list[Expr]]:
        """Return a scope in which these range table entries are the program's input rows, and those rows."""
        scope, binding = self._target.scope, self.root.binding
        level = self.root.enter(scope.tree)
        columns = enumerate(scope.table.columns * len(indexes), binding.first_input)
        inputs: list[Expr] = [Parameter(from_column_type(column.type), index=at) for at, column in columns]
        for number, index in enumerate(indexes):
            add_row(level, index, scope.relation.oid, inputs[number * self._width :])
        return level, inputs

    def _compile_on_rows(self, select: Select, inputs: Sequence[Expr]) -> RowProgram:
        program = self.root.binding.compile(select, len(inputs))
        if program.tables:
            raise NeedsDuckDB
        return program

    def bind_assignments(self, level: RowScope, assignments: Assignments | None) -> tuple[list[Expr], WritePlan]:
        """Return the values that follow the stored row in an input of the plan, and that plan."""
        if assignments is None:
            return [], self._target.get_plan()
        if any(codec.column.auto_increment for codec in assignments.defaulted):
            raise NeedsDuckDB
        pairs = zip(assignments.computed, level.bind_all(assignments.nodes), strict=True)
        values: dict[int, Expr | None] = {
            codec.attribute.position: write_stored(codec.column, one) for codec, one in pairs
        }
        values |= {codec.attribute.position: bind_default(level.binding, codec) for codec in assignments.defaulted}
        sources = [
            Assignment(position, None if values[position] is None else at)
            for at, position in enumerate(values, self._width)
        ]
        return [value or NULL for value in values.values()], replace(
            self._target.get_plan(), assignments=sources, has_documents=True
        )

    def bind_conflict(self, clause: OnConflict) -> tuple[RowProgram, WritePlan]:
        scope = self._target.scope
        node = scope.tree["onConflict"]
        level, inputs = self._enter_rows(scope.index, node["exclRelIndex"])
        values, plan = self.bind_assignments(level, clause.assignments)
        select = Select(where=level.bind_conditions(node["onConflictWhere"]), items=(*inputs[: self._width], *values))
        return self._compile_on_rows(select, inputs), plan

    def finish(
        self,
        action: Action,
        program: RowProgram,
        plan: WritePlan,
        on_conflict: tuple[RowProgram, WritePlan] | None = None,
        *,
        may_wait: bool,
    ) -> _native.PostgresqlCommand:
        scope, table = self._target.scope, describe_table(self._target, self._ctx)
        level, inputs = self._enter_rows(scope.index)
        items = level.bind_all(list_targets(scope.tree, "returningList"))
        returning = self._compile_on_rows(Select(items=tuple(item.expr for item in items)), inputs)
        columns = [item.type.describe_result() for item in items]
        programs, has_order = [program, returning, *(on_conflict or ())[:1]], self._target.keys.timing.has_order
        return _native.PostgresqlCommand(
            describe_command(
                level.binding, programs, columns, action, depends_on_key_order=has_order, may_wait=may_wait
            ),
            program.native,
            plan.get_native(table, self._ctx),
            returning.native if items else None,
            None if on_conflict is None else (on_conflict[0].native, on_conflict[1].get_native(table, self._ctx)),
        )

"""An expression over one row, compiled for the row executor: a value to store, a CHECK, or a step of a program."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from sqlglot import exp

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bind.clauses.from_clause import bind_stored_table
from aurora_mysql.sql.bind.output import bind_item, describe_item
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bind.statement import StatementBinder
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, RestartInDuckDB, Run
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.column_coercion import INSTANT, target_of
from aurora_mysql.sql.lower.rows.attempt import compute_now
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB, RowProgram
from aurora_mysql.sql.lower.rows.queries import compile_function
from aurora_mysql.sql.parse.meta_keys import PARAM
from aurora_mysql.sql.parse.samples import REPETITION
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.parse.typed_literals import VARIABLE_PARAMETER
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.row_runner import compute_waiting


@dataclass(frozen=True, slots=True)
class CompiledExpression:
    """The program takes the statement's `literals` with these indexes, and then the columns at `positions`.

    Attributes:
        pinned: the literals whose values the program depends on; `sized`, those whose numbers of digits it does.
        is_constant: all rows of a statement get one value, as from NOW() but not from UUID().
        may_wait: every evaluation asks DuckDB, a slow function or a stored one.
    """

    program: RowProgram
    literals: tuple[int, ...]
    positions: tuple[int, ...]
    pinned: frozenset[int]
    sized: frozenset[int]
    is_constant: bool
    may_wait: bool
    is_json: bool

    def compute(self, row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
        """Return the value. Raises RestartInDuckDB, without an effect, instead of waiting, warning or failing."""
        warning_count = len(ctx.warnings)
        try:
            value = compute_now(self.program, self._list_inputs(row, params), Run(ctx, None, params))
            if len(ctx.warnings) == warning_count:
                return value
        except MySQLError as error:
            raise RestartInDuckDB from error
        finally:
            del ctx.warnings[warning_count:]
        raise RestartInDuckDB

    async def evaluate(self, row: Row, params: Sequence[Value], ctx: SessionContext, tx: Transaction | None) -> Value:
        """Return the value, with MySQL's warnings and errors. Raises RestartInDuckDB for a rare value."""
        warning_count = len(ctx.warnings)
        try:
            return await compute_waiting(self.program, self._list_inputs(row, params), Run(ctx, tx, params))
        except RestartInDuckDB:
            del ctx.warnings[warning_count:]
            raise

    def _list_inputs(self, row: Row, params: Sequence[Value]) -> Row:
        return (*[params[at] for at in self.literals], *[row[at] for at in self.positions])


def try_compile_expression(
    node: exp.Expression, table: Table, plan_ctx: PlanContext, *, is_local: bool = False
) -> CompiledExpression | None:
    """Compile `node` over a stored row of `table`. A TIMESTAMP result is in the session's time zone.

    Return None if only a query can evaluate it, which also reports its errors: it reads a table, or a user variable
    whose type the plan must not depend on.
    An expression that `is_local` to a stored program has no table, so aurora_memory_plans doesn't apply to it.
    """
    nodes = list_nodes(node)
    literals = tuple(sorted({PARAM.read(part) for part in nodes if PARAM.is_on(part)}))
    literals += tuple(VARIABLE_PARAMETER.read(part)[0] for part in nodes if VARIABLE_PARAMETER.is_on(part))
    has_list = any(isinstance(plan_ctx.params[at], tuple) for at in literals)
    has_list |= any(REPETITION.is_on(part) for part in nodes)  # a query sorts the units once for all rows
    is_allowed = is_local or plan_ctx.uses_row_store or isinstance(node, exp.Column | exp.Literal)
    is_allowed |= target_of(node) == INSTANT  # A query would get the column as a local time.
    is_allowed &= all(part.name.lower() in plan_ctx.typed_variables for part in nodes if type(part) is exp.Parameter)
    if has_list or not is_allowed or any(isinstance(part, exp.Query) for part in nodes):
        return None
    own = replace(plan_ctx, sql_text="", pinned_params=set(), sized_params=set(), inlined_params=None, headings={})
    own.stores_values = True
    queries, scope = StatementBinder(node, own), Scope()
    queries.context.is_for_rows_only = True
    relation = bind_stored_table(queries.context, table, table.name).relation
    scope.add(plan_ctx.track_temporary(relation))
    warning_count = len(plan_ctx.ctx.warnings)
    try:
        e = queries.binder.bind(node, scope)
        value = bind_item(e, describe_item("", e, merged=True))
        inputs = queries.planner.dependencies.find(value)
        columns = sorted((one for one in inputs if one[0] is relation.source), key=lambda one: one[1])
        row_context = RowContext.from_plan(own, node_count=queries.context.node_count)
        program = compile_function(value, literals, columns, queries.planner, row_context)
    except (MySQLError, NeedsDuckDB):
        return None
    finally:
        del plan_ctx.ctx.warnings[warning_count:]
    if not queries.context.cacheable:
        return None
    calls = [call for call in program.calls if isinstance(call, PythonFunction)]
    return CompiledExpression(
        program,
        literals,
        tuple(position for _, position in columns),
        frozenset(own.pinned_params),
        frozenset(own.sized_params),
        is_constant=not inputs,
        may_wait=bool(program.functions)
        or (program.needs_python and any(call.may_wait or call.is_slow for call in calls)),
        is_json=value.type.kind == "json",
    )

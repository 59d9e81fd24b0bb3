"""Plans INSERT, UPDATE and DELETE of one base table."""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.dml.rows.table_writer import parse_default_literal
from aurora_mysql.sql.native.builder import PlanBuilder
from aurora_mysql.sql.native.calls import compile_now
from aurora_mysql.sql.native.expressions import ExpressionCompiler
from aurora_mysql.sql.native.indexes import find_positions
from aurora_mysql.sql.native.joins import plan_locked_table
from aurora_mysql.sql.native.limits import MAX_NODES
from aurora_mysql.sql.native.operands import TEXT, Data, Operand, Source, describe_type, require, require_only
from aurora_mysql.sql.native.scope import Scope, find_table, make_table_source
from aurora_mysql.sql.native.targets import compile_stored_expression, describe_children, describe_target
from aurora_mysql.sql.query.locking import LockClause

_MAX_INSERTED_ROWS = 100
#: The other kinds of values that a column of each kind accepts, besides NULL and text literals.
_CONVERTIBLE_KINDS = {
    "int": ("decimal",),
    "decimal": ("int",),
    "double": ("int", "decimal"),
    "text": ("int", "enum"),
    "date": ("datetime",),
    "datetime": ("date",),
}


def plan_update(builder: PlanBuilder, node: exp.Expression) -> Data:
    require_only(node, "this", "expressions", "where")
    table, source = _open_target(builder, node.this)
    # The loop comes first, so that it decodes only the columns of the condition.
    loop = _plan_search(builder, source, node)
    assignments = _compile_assignments(Scope(builder, sources=[source]), table, node.expressions)
    written = {position for group in assignments.values() for position, _ in group}
    return {"Update": [describe_target(builder, source, written), loop, assignments]}


def plan_delete(builder: PlanBuilder, node: exp.Expression) -> Data:
    require_only(node, "this", "where")
    table, source = _open_target(builder, node.this)
    return {"Delete": [_plan_search(builder, source, node), describe_children(builder, table)]}


def plan_insert(builder: PlanBuilder, node: exp.Expression) -> Data:
    require_only(node, "this", "expression", "conflict")
    require(
        isinstance(node.expression, exp.Values) and not (node.meta.get("tail_params") or node.meta.get("row_columns")),
        PythonReason.CLAUSE,
    )
    require_only(node.expression, "expressions")
    table, source = _open_target(builder, node.this.this if isinstance(node.this, exp.Schema) else node.this)
    auto = table.auto_increment_column
    require(table.key_index is not None and (auto is None or table.key_columns == (auto.name,)), PythonReason.TABLE)
    rows = _compile_rows(builder, table, node)
    insert: dict[str, Data] = {
        "rows": rows,
        "auto_position": None if auto is None else table.key_positions[0],
        "zero_generates_id": builder.plan_ctx.settings.zero_generates_id,
    }
    if conflict := node.args.get("conflict"):
        require(len(rows) == 1, PythonReason.CLAUSE)
        proposed = make_table_source(builder, table, node.meta.get("row_alias") or "")
        scope = Scope(builder, sources=[source], proposed=proposed)
        insert["on_duplicate"] = [proposed.first_slot, _compile_assignments(scope, table, conflict.expressions)]
        # The core doesn't generate an id for a row that it doesn't insert.
        require(auto is None or table.key_positions[0] not in proposed.used_positions, PythonReason.CLAUSE)
    return {"Insert": [describe_target(builder, source, set(range(len(table.columns)))), insert]}


def _open_target(builder: PlanBuilder, node: exp.Expression) -> tuple[Table, Source]:
    table = find_table(builder, node)
    require((table.database, table.name) not in builder.plan_ctx.catalog.triggers_of, PythonReason.TABLE)
    return table, make_table_source(builder, table, node.alias_or_name)


def _plan_search(builder: PlanBuilder, source: Source, node: exp.Expression) -> Data:
    conditions = ExpressionCompiler(Scope(builder, sources=[source])).compile_conjuncts(node.args.get("where"))
    return plan_locked_table(builder, source, conditions, LockClause("X"))


def _compile_assignments(
    scope: Scope, table: Table, nodes: Sequence[exp.Expression]
) -> dict[str, list[tuple[int, Data]]]:
    compiler, explicit = ExpressionCompiler(scope), []
    for node in nodes:
        require(
            type(node) is exp.EQ and isinstance(node.this, exp.Column) and table.column(node.this.name),
            PythonReason.CLAUSE,
        )
        position = table.position[node.this.name.lower()]
        explicit.append((position, _check_storable(table.columns[position], compiler.compile(node.expression))))
    automatic = [
        (position, compile_now(scope.builder, column.type.scale or 0).data)
        for position, column in enumerate(table.columns)
        if column.on_update is not None and position not in dict(explicit)
    ]
    return {"explicit": explicit, "automatic": automatic}


def _compile_rows(builder: PlanBuilder, table: Table, node: exp.Expression) -> list[list[Data]]:
    """Return a value for every column of every row."""
    names = [column.name for column in node.this.expressions or table.visible_columns]
    require(all(map(table.column, names)), PythonReason.CLAUSE)
    positions, per_row = find_positions(table, names), node.meta.get("params_per_row", 0)
    tuples = node.expression.expressions * (len(builder.literal_types) // per_row if per_row else 1)
    require(0 < len(tuples) <= min(_MAX_INSERTED_ROWS, MAX_NODES // len(table.columns)), PythonReason.TOO_LARGE)
    compiler, defaults, rows = ExpressionCompiler(Scope(builder)), dict[int, Data](), []
    for number, values in enumerate(tuples):
        require(isinstance(values, exp.Tuple) and len(values.expressions) == len(positions), PythonReason.CLAUSE)
        compiler.literal_offset = number * per_row
        given = {
            position: _check_storable(table.columns[position], compiler.compile(value))
            for position, value in zip(positions, values.expressions, strict=True)
            if not (isinstance(value, exp.Var) and value.name.upper() == "DEFAULT")
        }
        for position, column in enumerate(table.columns):
            if position not in given and position not in defaults:
                defaults[position] = _compile_default(builder, column)
        rows.append([value for _, value in sorted((defaults | given).items())])
    return rows


def _compile_default(builder: PlanBuilder, column: Column) -> Data:
    if column.default is None:
        require(column.auto_increment or (column.nullable and not column.default_dropped), PythonReason.TABLE)
        return "Null"
    if column.default_is_expr:
        return _check_storable(column, compile_stored_expression(Scope(builder), column.default))
    value = parse_default_literal(column)
    require(not isinstance(value, bytes), PythonReason.DATA_TYPE)
    return "Null" if value is None else _check_storable(column, Operand({"Text": str(value)}, TEXT))


def _check_storable(column: Column, value: Operand) -> Data:
    """Return the data of `value`, if the core converts its kind to the column's type as Python does."""
    kind = describe_type(column.type).kind
    is_convertible = value.type == TEXT or value.kind in (kind, *_CONVERTIBLE_KINDS.get(kind, ()))
    require(value.kind == "null" or (is_convertible and kind != "opaque"), PythonReason.DATA_TYPE)
    return value.data

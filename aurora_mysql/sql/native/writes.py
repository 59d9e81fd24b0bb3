"""Plans INSERT, UPDATE and DELETE of one base table."""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.sql.bind.conversions import to_datetime
from aurora_mysql.sql.bind.dates import to_local, to_utc
from aurora_mysql.sql.bind.nodes import constant
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.dml.rows.table_writer import parse_default_literal
from aurora_mysql.sql.expressions import tree, types
from aurora_mysql.sql.expressions.query_tree import Select
from aurora_mysql.sql.expressions.scope import Scope
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.native.builder import CommandBuilder, find_positions
from aurora_mysql.sql.native.refusal import require, require_only
from aurora_mysql.sql.native.targets import classify, describe_children, describe_target, parse_stored
from aurora_mysql.sql.query.locking import LockClause
from aurora_mysql.sql.rows.assembler import Data, Register

_MAX_INSERTED_ROWS, _MAX_INSERTED_VALUES = 100, 2000
#: The alias through which VALUES() reads the proposed row. No statement can spell it.
_PROPOSED = "\0"
#: The other kinds of values that a column of each kind accepts, besides NULL and text literals.
_CONVERTIBLE_KINDS = {
    "int": ("decimal",),
    "decimal": ("int",),
    "double": ("int", "decimal"),
    "text": ("int", "enum"),
    "date": ("datetime",),
    "datetime": ("date",),
}


def plan_update(builder: CommandBuilder, node: exp.Expression) -> Data:
    require_only(node, "this", "expressions", "where")
    table = _find_target(builder, node.this)
    scope, first = builder.open_scope(table, node.this.alias_or_name)
    search = _plan_search(builder, scope, first, node)
    assignments = _compile_assignments(builder, scope, table, node.expressions)
    written = {position for group in assignments.values() for position, _ in group}
    return {"Update": [describe_target(builder, table, scope, first, written), search, assignments]}


def plan_delete(builder: CommandBuilder, node: exp.Expression) -> Data:
    require_only(node, "this", "where")
    table = _find_target(builder, node.this)
    scope, first = builder.open_scope(table, node.this.alias_or_name)
    return {"Delete": [_plan_search(builder, scope, first, node), describe_children(builder, table)]}


def plan_insert(builder: CommandBuilder, node: exp.Expression) -> Data:
    require_only(node, "this", "expression", "conflict")
    require(
        isinstance(node.expression, exp.Values) and not (node.meta.get("tail_params") or node.meta.get("row_columns")),
        PythonReason.CLAUSE,
    )
    require_only(node.expression, "expressions")
    table = _find_target(builder, node.this.this if isinstance(node.this, exp.Schema) else node.this)
    auto = table.auto_increment_column
    require(table.key_index is not None and (auto is None or table.key_columns == (auto.name,)), PythonReason.TABLE)
    rows = _compile_rows(builder, table, node)
    insert: dict[str, Data] = {
        "rows": rows,
        "auto_position": None if auto is None else table.key_positions[0],
        "zero_generates_id": builder.plan_ctx.settings.zero_generates_id,
    }
    conflict, alias = node.args.get("conflict"), node.meta.get("row_alias") or _PROPOSED
    proposed, first_proposed = builder.open_scope(table, alias) if conflict else (None, 0)
    scope, first = builder.open_scope(table, table.name, proposed)
    if conflict:
        require(len(rows) == 1, PythonReason.CLAUSE)
        assignments = [
            builder.plan_ctx.track_temporary(one.transform(_read_proposed, alias)) for one in conflict.expressions
        ]
        insert["on_duplicate"] = [first_proposed, _compile_assignments(builder, scope, table, assignments)]
        # The core doesn't generate an id for a row that it doesn't insert.
        read = {
            one.name.lower()
            for item in assignments
            for one in item.find_all(exp.Column)
            if one.table.lower() == alias.lower()
        }
        require(auto is None or auto.name.lower() not in read, PythonReason.CLAUSE)
    return {"Insert": [describe_target(builder, table, scope, first, set(range(len(table.columns)))), insert]}


def _read_proposed(node: exp.Expression, alias: str) -> exp.Expression:
    return exp.column(node.expressions[0].name, alias, quoted=True) if call_name(node) == "values" else node


def _find_target(builder: CommandBuilder, node: exp.Expression) -> Table:
    table = builder.find_table(node)
    require((table.database, table.name) not in builder.plan_ctx.catalog.triggers_of, PythonReason.TABLE)
    return table


def _plan_search(builder: CommandBuilder, scope: Scope, first: Register, node: exp.Expression) -> Data:
    where = node.args.get("where")
    conditions = () if where is None else (builder.bind_condition(where.this, scope),)
    return builder.describe_locked_search(Select(sources=scope.sources, where=conditions), first, LockClause("X"))


def _compile_assignments(
    builder: CommandBuilder, scope: Scope, table: Table, nodes: Sequence[exp.Expression]
) -> dict[str, list[tuple[int, Data]]]:
    explicit = []
    for node in nodes:
        require(
            type(node) is exp.EQ and isinstance(node.this, exp.Column) and table.column(node.this.name),
            PythonReason.CLAUSE,
        )
        position, value = table.position[node.this.name.lower()], node.expression
        is_default = isinstance(value, exp.Var | exp.Column) and value.name.upper() == "DEFAULT"
        require(not is_default, PythonReason.CLAUSE)
        explicit.append((position, _compile_value(builder, table.columns[position], builder.bind(value, scope))))
    automatic = [
        (position, _compile_value(builder, column, _bind_now(builder, column)))
        for position, column in enumerate(table.columns)
        if column.on_update is not None and position not in dict(explicit)
    ]
    return {"explicit": explicit, "automatic": automatic}


def _bind_now(builder: CommandBuilder, column: Column) -> tree.Expr:
    return to_local(tree.CurrentTime(types.datetime(column.type.scale or 0)), builder.plan_ctx.settings)


def _compile_rows(builder: CommandBuilder, table: Table, node: exp.Expression) -> list[list[Data]]:
    """Return a value for every column of every row."""
    names = [column.name for column in node.this.expressions or table.visible_columns]
    require(all(map(table.column, names)), PythonReason.CLAUSE)
    positions, per_row = find_positions(table, names), node.meta.get("params_per_row", 0)
    tuples = node.expression.expressions * (len(builder.plan_ctx.params) // per_row if per_row else 1)
    require(
        0 < len(tuples) <= min(_MAX_INSERTED_ROWS, _MAX_INSERTED_VALUES // len(table.columns)), PythonReason.TOO_LARGE
    )
    scope, defaults, rows = Scope(database=builder.plan_ctx.database), dict[int, Data](), []
    for number, values in enumerate(tuples):
        require(isinstance(values, exp.Tuple) and len(values.expressions) == len(positions), PythonReason.CLAUSE)
        # The translator knows only the first row's literals.
        has_operands = any(part.meta.get("param") is not None and part.parent is not values for part in values.walk())
        require(not (number and per_row and has_operands), PythonReason.CLAUSE)
        builder.compiler.parameter_offset = number * per_row
        given = {
            position: _compile_value(builder, table.columns[position], builder.bind(value, scope))
            for position, value in zip(positions, values.expressions, strict=True)
            if not (isinstance(value, exp.Var) and value.name.upper() == "DEFAULT")
        }
        for position, column in enumerate(table.columns):
            if position not in given and position not in defaults:
                defaults[position] = _compile_default(builder, column, scope)
        rows.append([value for _, value in sorted((defaults | given).items())])
    return rows


def _compile_default(builder: CommandBuilder, column: Column, scope: Scope) -> Data:
    if column.default is None:
        require(column.auto_increment or (column.nullable and not column.default_dropped), PythonReason.TABLE)
        return builder.compile_fragment(constant(None))
    if column.default_is_expr:
        return _compile_value(builder, column, builder.bind(parse_stored(builder, column.default), scope))
    value = parse_default_literal(column)
    require(not isinstance(value, bytes), PythonReason.DATA_TYPE)
    # The default of a TIMESTAMP is stored in UTC.
    return _compile_value(builder, column, constant(None if value is None else str(value)), is_utc=True)


def _compile_value(builder: CommandBuilder, column: Column, value: tree.Expr, *, is_utc: bool = False) -> Data:
    """Compile the value for a column, if the core converts its kind to the column's type as Python does."""
    wanted, kind, settings = (
        classify(types.from_column_type(column.type)),
        classify(value.type),
        builder.plan_ctx.settings,
    )
    is_literal_text = kind == "text" and value.type.collation is None
    is_convertible = is_literal_text or kind in (wanted, *_CONVERTIBLE_KINDS.get(wanted, ()))
    require(kind == "null" or (is_convertible and wanted != "other"), PythonReason.DATA_TYPE)
    if column.type.name == "timestamp" and settings.zone_name != "UTC" and not is_utc:
        value = to_utc(value if isinstance(value, tree.LocalTime) else to_datetime(value), settings)
    return builder.compile_fragment(value)

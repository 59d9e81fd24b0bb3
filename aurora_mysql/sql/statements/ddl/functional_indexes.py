"""Functional key parts: each expression becomes a hidden generated column, which the key then indexes."""

from __future__ import annotations

import itertools
from dataclasses import replace

from sqlglot import exp

from aurora_mysql.catalog.model import FUNCTIONAL_PREFIX, Catalog, ColumnType, Database, Table
from aurora_mysql.catalog.type_names import GEOMETRY_TYPES
from aurora_mysql.catalog.values.converters import TEXT_BYTES
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.compiler.queries import describe_query
from aurora_mysql.sql.parse.ddl.alter import AlterAction, AlterSpec
from aurora_mysql.sql.parse.ddl.array_cast import try_parse_array_cast
from aurora_mysql.sql.parse.ddl.nodes import EXPRESSION_PREFIX, ColumnSpec, KeySpec, TableSpec
from aurora_mysql.sql.parse.ddl.printer import backtick
from aurora_mysql.sql.parse.ddl.stored_expressions import analyze_expression
from aurora_mysql.sql.parse.parser import parse_one_mysql
from aurora_mysql.sql.statements.ddl.alter_definition import apply_column_clauses
from aurora_mysql.sql.statements.ddl.create import build_table
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.ddl.table_builder import finish_table, generate_index_name, normalize_expression
from aurora_mysql.sql.type_rules.types import result_type


def _is_functional(key: KeySpec) -> bool:
    return any(column.startswith(EXPRESSION_PREFIX) for column, _, _ in key.parts)


def add_functional_columns(run: DdlRun, spec: TableSpec, database: Database) -> TableSpec:
    """Return `spec` with a hidden column for each functional key part."""
    if not any(map(_is_functional, spec.keys)):
        return spec
    automatic = [KeySpec("KEY", "", [(column.name, None, False)]) for column in spec.columns if column.auto_increment]
    bare = replace(spec, keys=automatic, foreign_keys=[], checks=[])
    base = build_table(bare, database, Catalog(next_table_id=1), run.zone, fk_checked=False)
    taken = [key.name for key in spec.keys]
    columns = list(spec.columns)
    keys = [_extract_hidden_columns(run, base, key, taken, columns) for key in spec.keys]
    return replace(spec, keys=keys, columns=columns)


def expand_functional_keys(run: DdlRun, table: Table, spec: AlterSpec) -> AlterSpec:
    """Return `spec` with each functional key part replaced by an added hidden column."""
    if not any(map(_is_functional, spec.keys)):
        return spec
    bare = apply_column_clauses(table, spec, Catalog(), run.zone).table
    taken = [index.name for index in bare.indexes] + [key.name for key in spec.keys]
    # The expressions need only the columns, and the keys may not be valid before all of them are added.
    columns = tuple(replace(column, auto_increment=False) for column in bare.columns)
    base = finish_table(replace(bare, columns=columns, indexes=(), foreign_keys=(), checks=()))
    added: list[ColumnSpec] = []
    actions = [
        replace(action, key=_extract_hidden_columns(run, base, action.key, taken, added)) if action.key else action
        for action in spec.actions
    ]
    return replace(spec, actions=actions + [AlterAction("add column", column=column) for column in added])


def _extract_hidden_columns(
    run: DdlRun, table: Table, key: KeySpec, taken: list[str], columns: list[ColumnSpec]
) -> KeySpec:
    """Return `key` with its expressions replaced by hidden columns, which are added to `columns`.

    `table` has the columns that the expressions may read. `taken` lists the key names in use, and gets the new one.

    Raises:
        MySQLError: 1054, 3756, 3757, 3762, and errors in the expression.
    """
    if not _is_functional(key):
        return key
    if key.kind == "PRIMARY":
        raise mysql_error(ER.FUNCTIONAL_INDEX_PRIMARY_KEY)
    name = key.name or generate_index_name("functional_index", taken)
    taken.append(name)
    parts = []
    for number, (column, length, descending) in enumerate(key.parts):
        if column.startswith(EXPRESSION_PREFIX):
            columns.append(_build_hidden_column(run, table, name, number, column.removeprefix(EXPRESSION_PREFIX)))
            column = columns[-1].name
        parts.append((column, length, descending))
    return replace(key, name=name, parts=parts)


def _build_hidden_column(run: DdlRun, table: Table, key: str, number: int, expression: str) -> ColumnSpec:
    names = (f"{FUNCTIONAL_PREFIX}{key}!{number}!{attempt}" for attempt in itertools.count())
    name = next(name for name in names if table.column(name) is None)  # a renamed index keeps its columns
    facts = analyze_expression(expression)
    array_cast = try_parse_array_cast(expression) if facts.has_array_cast else None
    expression, array_type = array_cast or (expression, None)
    if facts.has_subquery or any(call.name == "values" for call in facts.calls):
        raise mysql_error(ER.FUNCTIONAL_INDEX_FUNCTION_IS_NOT_ALLOWED, key)
    text = normalize_expression(expression, table, "functional index")
    root = parse_one_mysql(f"SELECT ({text})").expressions[0].unnest()
    if isinstance(root, exp.Tuple):
        raise mysql_error(ER.FUNCTIONAL_INDEX_ROW_VALUE_IS_NOT_ALLOWED, key)
    if array_type is not None:
        infer_expression_type(run, table, text)  # This reports the errors in the expression.
        return ColumnSpec(name, array_type, generated=text, invisible=True)
    if isinstance(root, exp.Column) and not text.startswith("+"):
        raise mysql_error(ER.FUNCTIONAL_INDEX_ON_FIELD)
    kind = infer_expression_type(run, table, text)
    if kind.name in GEOMETRY_TYPES:
        raise mysql_error(ER.SPATIAL_FUNCTIONAL_INDEX)
    if kind.name == "json":
        raise mysql_error(ER.FUNCTIONAL_INDEX_ON_JSON_OR_GEOMETRY_FUNCTION)
    if kind.name in TEXT_BYTES:
        raise mysql_error(ER.FUNCTIONAL_INDEX_ON_LOB)
    return ColumnSpec(
        name,
        kind,
        charset=None if kind.collation else kind.charset,  # the collation implies the character set
        collation=kind.collation,
        generated=text,
        invisible=True,
    )


def infer_expression_type(run: DdlRun, table: Table, expression: str) -> ColumnType:
    """Return the type of `expression` over the columns of `table`."""
    sql = f"SELECT {expression} FROM {backtick(table.name)}"
    catalog = Catalog(tables={(table.database, table.name): table})
    plan_ctx = run.make_context(catalog, sql, table.database)
    (output,) = describe_query(parse_one_mysql(sql), plan_ctx)
    return result_type(output.type)

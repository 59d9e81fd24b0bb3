"""Read the columns of tables and MySQL views as values of their PostgreSQL types.

A column is converted where it is used, so a value that PostgreSQL lacks fails only the queries that reach its row.
"""

from __future__ import annotations

from aurora_mysql.catalog.duckdb_schema import duckdb_collation, duckdb_type
from aurora_mysql.catalog.model import ColumnType, Table
from aurora_mysql.catalog.values import wide_decimal
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.mirror.schema import Attribute
from aurora_mysql.postgresql.translate.scope import SqlScope
from aurora_mysql.postgresql.translate.values import MAX_DIGITS, Digits, Value, compose, fail_if, is_ordinary_date
from aurora_mysql.postgresql.tree import Node


def translate_relation(scope: SqlScope, index: int, entry: Node) -> str:
    """Add the columns of a table or view to the scope, and return its item of FROM."""
    translation = scope.translation
    if entry.get("tablesample"):
        raise unsupported("TABLESAMPLE", "Filter by a key instead, such as id % 100 = 0.")
    relation, alias = translation.statement.schema.relations[entry["relid"]], translation.make_name()
    if not isinstance(table := relation.source, Table):
        select, numbers = translation.views[relation.oid]
        translation.tables.update({table.id: table for table in select.tables})
        for at, number in enumerate(numbers, 1):
            scope.add_column(index, number, _convert(relation.attributes[number], f"{alias}.c{at}", None))
        scope.markers[index] = f"{alias}.is_present"
        return f"(SELECT *, true AS is_present FROM ({select.sql})) {alias}"
    translation.tables[table.id], scope.table_aliases[index] = table, alias
    scope.markers[index] = f"{alias}.c{table.key_positions[0]}"
    for number, attribute in relation.attributes.items():
        stored = table.columns[attribute.position].type
        scope.add_column(index, number, _convert(attribute, f"{alias}.c{attribute.position}", stored))
    return f"{table.physical_name} {alias}({', '.join(f'c{at}' for at in range(len(table.columns)))})"


def translate_stored_column(scope: SqlScope, node: Node) -> Value:
    """Return a column as the engine stores it, for the STORED nodes that writes add to a target list."""
    return Value(types.UNKNOWN, f"{scope.table_aliases[node['varno']]}.c{node['position']}")


def _convert(attribute: Attribute, sql: str, stored: ColumnType | None) -> Value:
    """Return the value of a column. `stored` is None for a view, whose DuckDB types are unknown."""
    type_oid = attribute.type_oid
    if type_oid in types.STRINGS:
        sql = f"(CAST({sql} AS VARCHAR) COLLATE C)" if stored is None or duckdb_collation(stored) else sql
        return Value(type_oid, sql, width=types.decode_length(attribute.typmod) if type_oid == types.BPCHAR else None)
    if stored is not None and stored.charset is not None:  # it is PostgreSQL's text
        value = Value(type_oid, f"({sql} COLLATE C)" if duckdb_collation(stored) else sql)
        is_final = type_oid in (types.UUID, types.JSON, types.NUMERIC, types.TIME) or stored.name == "varchar"
        return value if is_final else compose(type_oid, value)  # other texts may depend on the session's settings
    if type_oid == types.NUMERIC:
        return _convert_decimal(attribute, sql)
    if type_oid == types.JSONB:  # the mirror normalizes MySQL's text
        return compose(type_oid, Value(type_oid, f"(CAST({sql} AS VARCHAR) COLLATE C)"))
    if type_oid == types.INTERVAL:
        return compose(type_oid, Value(type_oid, f"(epoch_us({sql}) || ' microseconds')"))
    value = Value(type_oid, sql)
    if stored is None or duckdb_type(stored) != ("BIGINT" if type_oid in types.INTEGERS else value.duckdb_type):
        value = value.with_sql(f"CAST({sql} AS {value.duckdb_type})")
    if type_oid == types.BOOL:
        return fail_if(f"{sql} < 0 OR {sql} > 1", value, "22003", "a TINYINT(1) other than 0 or 1 is not a boolean")
    if type_oid in types.DATETIMES:
        return fail_if(
            f"NOT {is_ordinary_date(value.sql)}", value, "22008", "a zero or invalid MySQL date is out of range"
        )
    return value


def _convert_decimal(attribute: Attribute, sql: str) -> Value:
    precision, scale = types.decode_precision(attribute.typmod) or (wide_decimal.MAX_WIDE_DIGITS, wide_decimal.SCALE)
    digits = Digits(precision - scale, scale)
    if digits.precision <= MAX_DIGITS:
        return Value(types.NUMERIC, f"CAST({sql} AS {digits.sql})", digits=digits)
    # A view computes some of its wide columns as DECIMAL.
    exponent = f"CASE typeof({sql}) WHEN 'BIGNUM' THEN 'e-{wide_decimal.SCALE}' ELSE '' END"
    number = Value(types.NUMERIC, f"(CAST({sql} AS VARCHAR) || {exponent})")
    return compose(types.NUMERIC, "pg_catalog.round(", number, f", {scale})")

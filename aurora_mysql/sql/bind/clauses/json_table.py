"""Binds JSON_TABLE: its document, the types of its columns, and its specification for the `my_json_table` UDF."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import get_charset, get_collation
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.values.converters import INTEGER_RANGES
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.bind.output import check_column_names
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.relations import Relation, RelationColumn
from aurora_mysql.sql.bound_tree.sources import JsonTable
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType

_STRING_TYPES = {"VARCHAR": "varchar", "CHAR": "char", "NCHAR": "char", "NVARCHAR": "varchar", "TEXT": "text"}
_STRING_TYPES |= {"MEDIUMTEXT": "mediumtext", "LONGTEXT": "longtext", "TINYTEXT": "tinytext"}
_INTEGERS = {"TINYINT": "tinyint", "SMALLINT": "smallint", "MEDIUMINT": "mediumint", "INT": "int", "BIGINT": "bigint"}


def bind_json_table(binder: Binder, node: exp.JSONTable, alias: str, scope: Scope) -> JsonTable:
    """Bind the table. `scope` holds the preceding tables, which the document may reference.

    Raises:
        MySQLError: 3667 without an alias, 1060 for a duplicate column, 1235 for an unsupported type.
    """
    if not alias:
        raise mysql_error(ER.TF_MUST_HAVE_ALIAS)
    context = binder.context
    context.pin_literals(node.args["path"])
    context.pin_literals(node.args["schema"])
    columns: list[tuple[str, SqlType]] = []
    specification: list[object] = [node.args["path"].name, _columns(node.args["schema"], columns, context.settings)]
    check_column_names([name for name, _ in columns], len(columns))
    for name, _ in columns:
        if name.endswith(" "):
            context.warn_extension(mysql_error(ER.WRONG_COLUMN_NAME, name))
    table = JsonTable(alias, binder.bind(node.this, scope), specification, is_lateral=bool(scope.relations))
    table.relation = Relation(alias, "", [RelationColumn(name, t) for name, t in columns], source=table)
    return table


def _columns(
    schema: exp.Expression, out: list[tuple[str, SqlType]], settings: SessionSettings
) -> list[dict[str, object]]:
    """Return the column specification for the UDF, and append the visible columns to `out`."""
    items: list[dict[str, object]] = []
    for column in schema.expressions:
        nested = column.args.get("nested_schema")
        path = column.args.get("path")
        if nested:
            inner = _columns(nested, out, settings)
            items.append({"name": "", "kind": "nested", "path": path.name, "columns": inner})
            continue
        name = column.this.name
        if column.args.get("ordinality"):
            items.append({"name": name, "kind": "ordinality"})
            out.append((name, SqlType("int")))
            continue
        t, item = _type(column.args["kind"])
        if t.kind == "string":
            t = _declare_string(column, _read_length(column.args["kind"]), settings.collation_connection)
        item |= {"name": name, "path": path.name}
        if t.temporal and settings.zone_name != "UTC":
            item["time_zone"] = settings.zone_name
        if column.args.get("exists"):
            item["kind"] = "exists"
        for key in ("on_empty", "on_error"):
            action = column.args.get(key)
            if action is not None:
                item[key] = action.name.lower() if isinstance(action, exp.Var) else ["default", action.name]
        items.append(item)
        out.append((name, t))
    return items


def _read_length(kind: exp.DataType) -> int:
    return int(kind.expressions[0].name) if kind.expressions else 0


def _declare_string(column: exp.Expression, length: int, connection: str) -> SqlType:
    name, own = _STRING_TYPES[column.args["kind"].this.value], _collation(column)
    collation = own or connection
    declared = ColumnType(name, length, charset=collation.partition("_")[0], collation=collation)
    return SqlType("string", collation=own, declared=declared if length and name.endswith("char") else None)


def _collation(column: exp.Expression) -> str | None:
    """Return the column's collation, or None for the connection's. Raises 1115, 1273."""
    if column.args.get("collation"):
        return get_collation(column.args["collation"]).name
    return get_charset(column.args["charset"]).default_collation if column.args.get("charset") else None


def _type(kind: exp.DataType) -> tuple[SqlType, dict[str, object]]:
    name = kind.this.value if isinstance(kind.this, exp.DataType.Type) else str(kind.this)
    arguments = [int(p.name) for p in kind.expressions]
    unsigned = name.startswith("U") and name[1:] in _INTEGERS
    base = name[1:] if unsigned else name
    if base in _INTEGERS:
        declared = ColumnType(_INTEGERS[base], unsigned=unsigned)
        low, high = INTEGER_RANGES[declared.name, unsigned]
        t = types.from_column_type(declared)
        return t, {"kind": t.kind, "low": low, "high": high}
    if base == "BOOLEAN":
        return SqlType("int"), {"kind": "int", "low": -128, "high": 127}
    if base == "DECIMAL":
        precision = arguments[0] if arguments else 10
        scale = arguments[1] if len(arguments) > 1 else 0
        if precision > types.MAX_DIGITS:
            raise unsupported(f"DECIMAL with more than {types.MAX_DIGITS} digits")
        return SqlType("decimal", precision, scale), {"kind": "decimal", "length": precision, "scale": scale}
    if base in ("DOUBLE", "FLOAT"):
        return types.DOUBLE, {"kind": "double"}
    if base in _STRING_TYPES:
        return SqlType("string"), {"kind": "string", "length": _read_length(kind)}
    if base.endswith(("BINARY", "BLOB")):
        length = (arguments[0] if arguments else int(base == "BINARY")) if base.endswith("BINARY") else 0
        if length > (limit := 255 if base == "BINARY" else 65_535):
            raise mysql_error(ER.TOO_BIG_FIELDLENGTH, "", limit)
        t = types.from_column_type(ColumnType(base.lower(), length or None))
        return t, {"kind": "binary" if base == "BINARY" else "varbinary", "length": length}
    if base == "JSON":
        return types.JSON, {"kind": "json"}
    if base == "DATE":
        return types.DATE, {"kind": "date"}
    if base in ("DATETIME", "TIMESTAMP", "TIMESTAMPTZ"):
        return types.datetime(arguments[0] if arguments else 0), {"kind": "datetime"}
    if base == "TIME":
        return types.time(arguments[0] if arguments else 0), {"kind": "time"}
    raise unsupported(f"JSON_TABLE column of type {base}")

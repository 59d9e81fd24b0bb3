"""Binds JSON_TABLE: its document, the types of its columns, and its specification for the `my_json_table` UDF."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import get_charset, get_collation
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.type_names import INTEGER_BITS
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

_STRING_TYPES = ("char", "varchar", "tinytext", "text", "mediumtext", "longtext")
_UNSIZED_TYPES = {"double": types.DOUBLE, "float": types.DOUBLE, "json": types.JSON, "date": types.DATE}
_SYNONYMS = {"nchar": "char", "nvarchar": "varchar", "timestamp": "datetime", "timestamptz": "datetime"}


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
        t, item = _describe_type(column, settings)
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


def _declare_string(column: exp.Expression, name: str, length: int, connection: str) -> SqlType:
    """Return the type of a string column. Raises 1115 or 1273 for an unknown character set or collation."""
    own = None
    if column.args.get("collation"):
        own = get_collation(column.args["collation"]).name
    elif column.args.get("charset"):
        own = get_charset(column.args["charset"]).default_collation
    collation = own or connection
    declared = ColumnType(name, length, charset=collation.partition("_")[0], collation=collation)
    return SqlType("string", collation=own, declared=declared if length and name.endswith("char") else None)


def _describe_type(column: exp.Expression, settings: SessionSettings) -> tuple[SqlType, dict[str, object]]:
    """Return the type of a column, and the part of its specification that describes this type."""
    kind = column.args["kind"]
    written = kind.this.value if isinstance(kind.this, exp.DataType.Type) else str(kind.this)
    name = _SYNONYMS.get(written.lower(), written.lower())
    sizes = [int(size.name) for size in kind.expressions]
    size = sizes[0] if sizes else {"decimal": 10, "binary": 1}.get(name, 0)
    if name.removeprefix("u") in INTEGER_BITS:
        declared = ColumnType(name.removeprefix("u"), unsigned=name.startswith("u"))
        low, high = INTEGER_RANGES[declared.name, declared.unsigned]
        t = types.from_column_type(declared)
        return t, {"kind": t.kind, "low": low, "high": high}
    if name == "boolean":
        return types.INT, {"kind": "int", "low": -128, "high": 127}
    if name == "decimal":
        scale = sizes[1] if len(sizes) > 1 else 0
        if size > types.MAX_DIGITS:
            raise unsupported(f"DECIMAL with more than {types.MAX_DIGITS} digits")
        return SqlType("decimal", size, scale), {"kind": "decimal", "length": size, "scale": scale}
    if name in _STRING_TYPES:
        return _declare_string(column, name, size, settings.collation_connection), {"kind": "string", "length": size}
    if name.endswith(("binary", "blob")):
        length = size if name.endswith("binary") else 0
        if length > (limit := 255 if name == "binary" else 65_535):
            raise mysql_error(ER.TOO_BIG_FIELDLENGTH, "", limit)
        t = types.from_column_type(ColumnType(name, length or None))
        return t, {"kind": "binary" if name == "binary" else "varbinary", "length": length}
    if name in ("datetime", "time"):
        return (types.time if name == "time" else types.datetime)(size), {"kind": name}
    if name not in _UNSIZED_TYPES:
        raise unsupported(f"JSON_TABLE column of type {written}")
    return _UNSIZED_TYPES[name], {"kind": _UNSIZED_TYPES[name].kind}

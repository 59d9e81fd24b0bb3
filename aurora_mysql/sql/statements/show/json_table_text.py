"""Format JSON_TABLE as MySQL 8.0 prints it in a view."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import resolve
from aurora_mysql.sql.parse.ddl.columns import parse_type
from aurora_mysql.sql.parse.ddl.printer import backtick, type_text
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.statements.show.expression_text import Printer


def json_table_text(p: Printer, node: exp.JSONTable) -> str:
    return f"json_table({p.expr(node.this)}, {_format_columns(p, node.args['path'], node.args['schema'])})"


def _format_columns(p: Printer, path: exp.Expression, schema: exp.Expression) -> str:
    return f"{p.expr(path)} columns ({', '.join(_format_column(p, column) for column in schema.expressions)})"


def _format_column(p: Printer, column: exp.Expression) -> str:
    args = column.args
    if args.get("nested_schema"):
        return f"nested path {_format_columns(p, args['path'], args['nested_schema'])}"
    if args.get("ordinality"):
        return f"{backtick(column.name)} for ordinality"
    declared = parse_type(TokenCursor.from_sql(args["kind"].sql(dialect="mysql")))
    text = f"{backtick(column.name)} {type_text(declared)}"
    if declared.charset and declared.collation:
        charset, collation = resolve(args.get("charset"), args.get("collation"), (declared.charset, declared.collation))
        text += f" character set {charset}" + (f" collate {collation}" if args.get("collation") else "")
    text += f"{' exists' if args.get('exists') else ''} path {p.expr(args['path'])}"
    for event in ("empty", "error"):
        if (action := args.get(f"on_{event}")) is not None:
            text += f" {action.name.lower() if isinstance(action, exp.Var) else f'default {p.expr(action)}'} on {event}"
    return text

"""Parse JSON_TABLE."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.parse.grammar.cursor import INTEGER, STRING, GrammarCursor, is_word
from aurora_mysql.sql.parse.grammar.data_types import accept_charset, parse_charset_name, parse_column_type
from aurora_mysql.sql.parse.grammar.expressions import parse_expression
from aurora_mysql.sql.parse.trees import Node, make_node


def parse_json_table(cursor: GrammarCursor) -> Node:
    """Consume ``JSON_TABLE(document, path COLUMNS (...))``."""
    cursor.expect("JSON_TABLE", "(")
    document = parse_expression(cursor)
    cursor.expect(",")
    node = make_node(exp.JSONTable, this=document, path=_parse_text(cursor), schema=_parse_columns(cursor))
    cursor.expect(")")
    return node


def _parse_text(cursor: GrammarCursor) -> Node:
    """Consume a path or a default. The statement's text is already decoded, so an introducer of UTF-8 has no effect."""
    if cursor.peek() == STRING and cursor.symbol.upper() in ("_UTF8", "_UTF8MB3", "_UTF8MB4"):
        cursor.advance()
    return cursor.literal(STRING)


def _parse_columns(cursor: GrammarCursor) -> Node:
    cursor.expect("COLUMNS")
    return make_node(exp.JSONSchema, expressions=cursor.enclosed_list(_parse_column))


def _parse_column(cursor: GrammarCursor) -> Node:
    if cursor.peek() in ("PATH", STRING) and cursor.accept("NESTED"):
        cursor.accept("PATH")
        return make_node(exp.JSONColumnDef, path=_parse_text(cursor), nested_schema=_parse_columns(cursor))
    name = cursor.name()
    if cursor.accept("FOR", "ORDINALITY"):
        return make_node(exp.JSONColumnDef, this=name, ordinality=True)
    column = make_node(exp.JSONColumnDef, this=name, kind=parse_column_type(cursor))
    if charset := accept_charset(cursor):
        column.args["charset"] = charset.name
    if cursor.accept("COLLATE"):
        column.args["collation"] = parse_charset_name(cursor).name
    while cursor.symbol not in ("EXISTS", "PATH"):  # Other attributes of the type, such as ZEROFILL.
        if cursor.symbol == "(":
            cursor.enclosed_list(lambda _: cursor.expect(INTEGER))
        else:
            cursor.require(is_word(cursor.symbol))
            cursor.advance()
        cursor.refuse()
    column.args["exists"] = cursor.accept("EXISTS")
    cursor.expect("PATH")
    column.args["path"] = _parse_text(cursor)
    while word := cursor.accept_any(("DEFAULT", "NULL", "ERROR")):
        action = _parse_text(cursor) if word == "DEFAULT" else exp.Var(this=word)
        cursor.expect("ON")
        column.args["on_" + cursor.expect_any(("EMPTY", "ERROR")).lower()] = action
    return column

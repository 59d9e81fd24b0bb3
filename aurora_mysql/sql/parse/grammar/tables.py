"""Parse table references, joins and JSON_TABLE."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.sql.parse.grammar.cursor import END, INTEGER, STRING, GrammarCursor, is_word
from aurora_mysql.sql.parse.grammar.data_types import accept_charset, parse_charset_name, parse_column_type
from aurora_mysql.sql.parse.grammar.expressions import parse_expression
from aurora_mysql.sql.parse.grammar.operands import make_column, starts_query
from aurora_mysql.sql.parse.joins import is_comma
from aurora_mysql.sql.parse.tokens.keywords import word_set
from aurora_mysql.sql.parse.trees import Node, make_node

_JOINS = word_set("JOIN INNER CROSS STRAIGHT_JOIN LEFT RIGHT NATURAL")
#: These most often end the tables of a statement, and spare the tests for aliases, hints and joins.
AFTER_TABLES = frozenset(("WHERE", "SET", "ORDER", "LIMIT", END))


def parse_table_name(cursor: GrammarCursor, max_parts: int = 2) -> Node:
    parts = cursor.dotted_name(max_parts)
    return make_node(exp.Table, this=parts[-1], db=parts[-2] if len(parts) > 1 else None)


def parse_alias(cursor: GrammarCursor) -> Node | None:
    if cursor.accept("AS") or (cursor.is_name and (cursor.symbol != "WINDOW" or cursor.peek(2) != "AS")):
        return cursor.name()
    return None


def parse_alias_with_columns(cursor: GrammarCursor, name: Node) -> Node:
    columns = cursor.enclosed_list(GrammarCursor.name) if cursor.symbol == "(" else None
    return make_node(exp.TableAlias, this=name, columns=columns)


def add_alias(cursor: GrammarCursor, table: Node) -> None:
    if name := parse_alias(cursor):
        table.args["alias"] = make_node(exp.TableAlias, this=name)


def add_partitions(cursor: GrammarCursor, table: Node) -> None:
    if cursor.accept("PARTITION"):
        names = [make_column([name]) for name in cursor.enclosed_list(GrammarCursor.name)]
        table.args["partition"] = make_node(exp.Partition, expressions=names)


def add_joins(cursor: GrammarCursor, owner: Node) -> Node:
    """Consume the tables after the first, and return `owner`, which is their SELECT or the first table."""
    joins, is_mixed = _parse_joins(cursor), False
    while cursor.accept(","):
        comma, later = make_node(exp.Join, this=parse_table(cursor)), _parse_joins(cursor)
        joins += (comma, *later)
        is_mixed = is_mixed or bool(later)
    if joins:
        owner.args["joins"] = joins
    if is_mixed:
        cursor.mixed_joins.append(owner)
    return owner


def _parse_joins(cursor: GrammarCursor) -> list[Node]:
    joins: list[Node] = []
    #: The indexes of the joins that have no condition yet. Joins nest: ``a JOIN b JOIN c ON x ON y``.
    open_joins: list[int] = []
    while True:
        if cursor.symbol in _JOINS:
            open_joins += [] if cursor.symbol == "NATURAL" else [len(joins)]
            joins.append(_parse_join(cursor))
        elif (
            open_joins and cursor.symbol in ("ON", "USING") and (cursor.peek(), cursor.peek(2)) != ("DUPLICATE", "KEY")
        ):
            index, key = open_joins.pop(), cursor.advance().lower()
            joins[index].args[key] = (
                parse_expression(cursor) if key == "on" else cursor.enclosed_list(GrammarCursor.name)
            )
            if nested := joins[index + 1 :]:
                joins[index].this.args["joins"] = nested
                del joins[index + 1 :]
        else:
            break
    for index in open_joins:
        cursor.require(not joins[index].args["side"])
        if is_comma(joins[index]):
            joins[index].args["kind"] = "CROSS"
    return joins


def _parse_join(cursor: GrammarCursor) -> Node:
    if cursor.accept("STRAIGHT_JOIN"):
        return make_node(exp.Join, this=parse_table(cursor), side=None, kind="STRAIGHT_JOIN")
    method, side = cursor.accept_any(("NATURAL",)), cursor.accept_any(("LEFT", "RIGHT"))
    kind = cursor.accept_any(("OUTER",) if side else ("INNER",) if method else ("INNER", "CROSS"))
    cursor.expect("JOIN")
    return make_node(exp.Join, this=parse_table(cursor), method=method, side=side, kind=kind)


def parse_table(cursor: GrammarCursor) -> Node:
    return _parse_table_or_query(cursor)[0]


def _parse_table_or_query(cursor: GrammarCursor) -> tuple[Node, bool]:
    """Consume a table factor. Also return True for a query without an alias, which may start a longer query."""
    if cursor.symbol == "(":
        return _parse_enclosed_tables(cursor)
    if cursor.symbol == "LATERAL" and cursor.peek() == "(":
        cursor.advance()
        table, is_query = _parse_enclosed_tables(cursor)
        alias = table.args.pop("alias", None)
        table = make_node(exp.Subquery, this=table) if isinstance(table, exp.Values) else table
        return make_node(exp.Lateral, this=table, alias=alias), is_query
    if cursor.symbol == "JSON_TABLE" and cursor.peek() == "(":
        table = make_node(exp.Table, this=_parse_json_table(cursor))
        add_alias(cursor, table)
        return table, False
    table = parse_table_name(cursor)
    if cursor.symbol in AFTER_TABLES:
        return table, False
    add_partitions(cursor, table)
    add_alias(cursor, table)
    while hint := cursor.accept_any(("USE", "FORCE", "IGNORE")):
        table.args.setdefault("hints", []).append(_parse_index_hint(cursor, hint))
    return table, False


def _parse_enclosed_tables(cursor: GrammarCursor) -> tuple[Node, bool]:
    """Consume a derived table, or tables in parentheses."""
    cursor.expect("(")
    is_values = cursor.symbol == "VALUES"
    if is_query := is_values or starts_query(cursor):
        inner = cursor.rules.query(cursor)
    else:
        inner, is_query = _parse_table_or_query(cursor)
        if isinstance(inner, exp.Values) and not is_query:
            inner = make_node(exp.Table, this=inner, alias=inner.args.pop("alias"))
        inner = cursor.rules.rest_of_query(cursor, inner) if is_query else add_joins(cursor, inner)
    cursor.expect(")")
    has_only_rows = is_values and inner.args.keys() == {"expressions"}
    table = inner if has_only_rows else make_node(exp.Subquery, this=inner)
    if is_query and (name := parse_alias(cursor)):
        table.args["alias"] = parse_alias_with_columns(cursor, name)
        return table, False
    return table, is_query


def _parse_index_hint(cursor: GrammarCursor, hint: str) -> Node:
    cursor.expect_any(("INDEX", "KEY"))
    target = cursor.expect_any(("JOIN", "ORDER", "GROUP")) if cursor.accept("FOR") else None
    if target in ("ORDER", "GROUP"):
        cursor.expect("BY")
        target = f"{target} BY"
    names = cursor.enclosed_list(lambda _: cursor.name(("PRIMARY",)), allow_empty=hint == "USE")
    return make_node(exp.IndexTableHint, this=hint, target=target, expressions=names)


def _parse_json_table(cursor: GrammarCursor) -> Node:
    """Consume ``JSON_TABLE(document, path COLUMNS (...))``."""
    cursor.expect("JSON_TABLE", "(")
    document = parse_expression(cursor)
    cursor.expect(",")
    node = make_node(exp.JSONTable, this=document, path=_parse_json_text(cursor), schema=_parse_json_columns(cursor))
    cursor.expect(")")
    return node


def _parse_json_text(cursor: GrammarCursor) -> Node:
    """Consume a path or a default. The statement's text is already decoded, so an introducer of UTF-8 has no effect."""
    if cursor.peek() == STRING and cursor.symbol.upper() in ("_UTF8", "_UTF8MB3", "_UTF8MB4"):
        cursor.advance()
    return cursor.literal(STRING)


def _parse_json_columns(cursor: GrammarCursor) -> Node:
    cursor.expect("COLUMNS")
    return make_node(exp.JSONSchema, expressions=cursor.enclosed_list(_parse_json_column))


def _parse_json_column(cursor: GrammarCursor) -> Node:
    if cursor.peek() in ("PATH", STRING) and cursor.accept("NESTED"):
        cursor.accept("PATH")
        return make_node(exp.JSONColumnDef, path=_parse_json_text(cursor), nested_schema=_parse_json_columns(cursor))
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
    column.args["path"] = _parse_json_text(cursor)
    while word := cursor.accept_any(("DEFAULT", "NULL", "ERROR")):
        action = _parse_json_text(cursor) if word == "DEFAULT" else exp.Var(this=word)
        cursor.expect("ON")
        column.args["on_" + cursor.expect_any(("EMPTY", "ERROR")).lower()] = action
    return column

"""Parse complete queries and DML statements, and report syntax errors as error 1064."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import NoReturn

from sqlglot import exp

from aurora_mysql.catalog.name_case import lower_name
from aurora_mysql.errors import unsupported
from aurora_mysql.sql.parse.grammar.calls import parse_call
from aurora_mysql.sql.parse.grammar.cursor import (
    END,
    OFFSET,
    VARIABLE,
    GrammarCursor,
    RecursiveRules,
    UnexpectedTokenError,
)
from aurora_mysql.sql.parse.grammar.expressions import parse_expression, parse_rest_of_expression
from aurora_mysql.sql.parse.grammar.operands import make_column, parse_column, parse_variable
from aurora_mysql.sql.parse.grammar.queries import (
    add_order_and_limit,
    add_where,
    attach_ctes,
    attach_hints,
    parse_query,
    parse_rest_of_query,
    parse_row_value,
    parse_rows,
    parse_select_item,
    parse_value,
    parse_with_clause,
)
from aurora_mysql.sql.parse.grammar.tables import (
    add_alias,
    add_joins,
    add_partitions,
    parse_alias_with_columns,
    parse_table,
    parse_table_name,
)
from aurora_mysql.sql.parse.meta_keys import IGNORES, REPLACES
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor, syntax_error
from aurora_mysql.sql.parse.tokens.statement import Statement, split
from aurora_mysql.sql.parse.trees import Node, list_nodes, make_node

_NON_ASSIGNMENTS = frozenset(
    ("NAMES", "CHARACTER", "CHARSET", "TRANSACTION", "PASSWORD", "ROLE", "DEFAULT", "RESOURCE", "ISOLATION", "READ")
)
_RULES = RecursiveRules(parse_expression, parse_rest_of_expression, parse_call, parse_query, parse_rest_of_query)


def make_cursor(tokens: Sequence[str], literals: Mapping[int, Node], *, is_stored: bool = False) -> GrammarCursor:
    """Return a cursor at the first of `tokens`, for any rule of the grammar."""
    return GrammarCursor(_RULES, tokens, literals, is_stored=is_stored)


def build_tree(cursor: GrammarCursor) -> Node:
    """Consume all tokens, and return the unlinked tree of their query or write."""
    tree = _parse_query_or_write(cursor)
    cursor.require(cursor.symbol == END)
    if cursor.refused is None:
        return tree
    if cursor.symbols[cursor.refused - 1 : cursor.refused + 1] == ["FROM", "LAST"]:
        raise unsupported("FROM LAST")
    raise UnexpectedTokenError(cursor.refused)


def parse_statement(cursor: GrammarCursor) -> None:
    """Consume a query, a write, CALL or DO."""
    if cursor.accept("CALL"):
        cursor.dotted_name(2)
        if cursor.symbol == "(":
            cursor.enclosed_list(parse_expression, allow_empty=True)
    elif cursor.accept("DO"):
        cursor.comma_list(parse_select_item)
    else:
        _parse_query_or_write(cursor)


def _parse_query_or_write(cursor: GrammarCursor) -> Node:
    if cursor.symbol in ("INSERT", "REPLACE"):
        return _parse_insert(cursor)
    if cursor.symbol == "SELECT":
        return parse_query(cursor)
    ctes = parse_with_clause(cursor)
    cursor.require(cursor.symbol != "WITH")
    if word := cursor.accept_any(("UPDATE", "DELETE")):
        parse_write = _parse_update if word == "UPDATE" else _parse_delete
        return attach_ctes(ctes, attach_hints(cursor, cursor.position - 1, parse_write(cursor)))
    return attach_ctes(ctes, parse_query(cursor))


def parse_setting(cursor: GrammarCursor) -> None:
    """Consume one assignment of a SET. Other forms (NAMES, TRANSACTION) are left to their own parsers."""
    cursor.accept_any(("GLOBAL", "SESSION", "LOCAL", "PERSIST", "PERSIST_ONLY"))
    if cursor.symbol in _NON_ASSIGNMENTS:
        while cursor.symbol != END:
            cursor.advance()
        return
    if cursor.symbol in (VARIABLE, "@"):
        parse_variable(cursor)
    else:
        cursor.dotted_name(2)
    cursor.expect_any(("=", ":="))
    if cursor.peek() != END or not cursor.accept_any(("ON", "ALL", "BINARY")):
        parse_value(cursor)


def _parse_insert(cursor: GrammarCursor) -> Node:
    replaces = cursor.advance().upper() == "REPLACE"
    cursor.accept_any(("LOW_PRIORITY", "DELAYED", "HIGH_PRIORITY"))
    ignores = not replaces and cursor.accept("IGNORE")
    cursor.accept("INTO")
    target = parse_table_name(cursor)
    add_partitions(cursor, target)
    if cursor.accept("SET"):
        pairs = cursor.comma_list(lambda _: _parse_assignment(cursor, _parse_inserted_column, parse_row_value))
        target = make_node(exp.Schema, this=target, expressions=[pair.this for pair in pairs])
        row = make_node(exp.Tuple, expressions=[pair.expression for pair in pairs])
        source = make_node(exp.Values, expressions=[row])
    else:
        if cursor.symbol == "(" and cursor.peek() not in ("SELECT", "WITH", "TABLE", "VALUES", "("):
            columns = cursor.enclosed_list(_parse_inserted_column, allow_empty=True)
            target = make_node(exp.Schema, this=target, expressions=columns)
        source = parse_rows(cursor) if cursor.accept_any(("VALUES", "VALUE")) else parse_query(cursor)
    if cursor.accept("AS"):
        if not isinstance(source, exp.Values | exp.Subquery):
            cursor.refuse()
        source.args["alias"] = parse_alias_with_columns(cursor, cursor.name())
    insert = make_node(exp.Insert, this=target, expression=source)
    if replaces or ignores:
        (REPLACES if replaces else IGNORES).set(insert, True)
    if not replaces and cursor.accept("ON", "DUPLICATE", "KEY", "UPDATE"):
        changes, action = _parse_assignments(cursor), exp.Var(this="UPDATE")
        insert.args["conflict"] = make_node(exp.OnConflict, duplicate=True, expressions=changes, action=action)
    return insert


def _parse_inserted_column(cursor: GrammarCursor) -> Node:
    parts = cursor.dotted_name()
    return make_column(parts) if len(parts) > 1 else parts[0]


def _parse_assignments(cursor: GrammarCursor) -> list[Node]:
    return cursor.comma_list(lambda _: _parse_assignment(cursor, parse_column, parse_value))


def _parse_assignment(
    cursor: GrammarCursor, target: Callable[[GrammarCursor], Node], value: Callable[[GrammarCursor], Node]
) -> Node:
    column = target(cursor)
    cursor.expect_any(("=", ":="))
    return make_node(exp.EQ, this=column, expression=value(cursor))


def _parse_update(cursor: GrammarCursor) -> Node:
    cursor.accept("LOW_PRIORITY")
    ignores = cursor.accept("IGNORE")
    tables = add_joins(cursor, parse_table(cursor))
    cursor.expect("SET")
    update = make_node(exp.Update, this=tables, expressions=_parse_assignments(cursor))
    add_where(cursor, update)
    add_order_and_limit(cursor, update)
    if ignores:
        IGNORES.set(update, True)
    return update


def _parse_delete(cursor: GrammarCursor) -> Node:
    delete = make_node(exp.Delete)
    while word := cursor.accept_any(("LOW_PRIORITY", "QUICK", "IGNORE")):
        if word == "IGNORE":
            IGNORES.set(delete, True)
    is_from = cursor.accept("FROM")
    first, *others = cursor.comma_list(_parse_deleted_table)
    if is_single := is_from and not others and cursor.symbol != "USING":
        add_alias(cursor, first)
        add_partitions(cursor, first)
        delete.args["this"] = first
    elif is_from:
        cursor.expect("USING")
        first.args["joins"] = [make_node(exp.Join, this=table) for table in others] or None
        delete.args.update(this=first, using=[add_joins(cursor, parse_table(cursor))])
    else:
        cursor.expect("FROM")
        delete.args.update(tables=[first, *others], this=add_joins(cursor, parse_table(cursor)))
    add_where(cursor, delete)
    if is_single:
        add_order_and_limit(cursor, delete)
    return delete


def _parse_deleted_table(cursor: GrammarCursor) -> Node:
    table = parse_table_name(cursor)
    cursor.accept(".", "*")
    return table


def _find_bad_token(tokens: Sequence[str], rule: Callable[[GrammarCursor], object]) -> int | None:
    """Return the index of the first token that `rule` rejects (the token count if input ends early), or None."""
    cursor = make_cursor(tokens, {})
    try:
        rule(cursor)
        cursor.require(cursor.symbol == END)
    except UnexpectedTokenError as error:
        return error.position
    return None


def raise_syntax_error(text: str) -> NoReturn:
    """Raise 1064 for a statement whose rewritten tokens have no tree. Its `text` is parsed to locate the error."""
    _check(text, build_tree)
    raise syntax_error(text, 0)


def check_tokens(tokens: Sequence[str], text: str) -> None:
    """Raise 1064 unless `tokens` form a statement. They derive from `text`, but may be rewritten or parameterized."""
    if _find_bad_token(tokens, parse_statement) is not None:
        check_text(text)
        raise syntax_error(text, 0)


def check_text(text: str) -> None:
    """Raise 1064 unless `text` is a valid query or DML statement."""
    _check(text, parse_statement)


def check_expression(text: str) -> None:
    """Raise 1064 unless `text` is a valid expression."""
    _check(text, parse_expression)


def check_setting(text: str) -> None:
    """Raise 1064 unless `text` is valid after SET."""
    _check(text, parse_setting)


def parse_enclosed_expression(cursor: TokenCursor) -> str:
    """Consume and validate a parenthesized expression, and return its SQL text. Raises 1064."""
    source = cursor.skip_parentheses()
    check_expression(source)
    return _fold_qualifiers(source) if cursor.folds_names else source


def _fold_qualifiers(expression: str) -> str:
    """Return a valid `expression` with the databases and tables before its columns in lower case."""
    offsets: list[int] = []
    cursor = make_cursor(split(expression, starts=offsets)[0].tokens, {})
    cursor.offsets = offsets
    parts = []
    end = 0
    columns = [node for node in list_nodes(parse_expression(cursor)) if isinstance(node, exp.Column) and node.table]
    for start, stop in sorted((OFFSET.read(column.parts[0]), OFFSET.read(column.this)) for column in columns):
        parts += [expression[end:start], lower_name(expression[start:stop])]
        end = stop
    return "".join(parts) + expression[end:]


def _check(text: str, rule: Callable[[GrammarCursor], object]) -> None:
    starts: list[int] = []
    statements = split(text, starts=starts)
    index = _find_bad_token(statements[0].tokens if statements else (), rule)
    if index is not None:
        raise syntax_error(text, starts[index] if index < len(starts) else len(text))


def check_parameters(statement: Statement) -> None:
    """Raise 1064 for a ``?`` in a statement that is not prepared."""
    if statement.param_count:
        starts: list[int] = []
        tokens = split(statement.text, starts=starts)[0].tokens
        raise syntax_error(statement.text, starts[tokens.index("?") if "?" in tokens else 0])
